//! Statements that need a compatibility rewrite, with SQLite's results.

use crate::support::{open, play};

/// Double-quoted strings work in statements and triggers. Many applications use them at startup.
#[test]
fn double_quoted_strings() {
    play(
        r#"CREATE TABLE t(a, b)
        CREATE TABLE seen(what)
        CREATE TRIGGER g AFTER INSERT ON t WHEN NEW.a != "no" BEGIN INSERT INTO seen VALUES (upper("x") || NEW.b); END
        INSERT INTO t VALUES (strftime("%Y", '2026-05-01'), "left" || "right")
        INSERT INTO t VALUES ("no", 1)
        SELECT * FROM t => 2026|leftright no|1
        SELECT * FROM seen => Xleftright"#,
    );
}

/// Declared types pass through views, so that drivers recognize times and booleans.
#[test]
fn declared_types_come_through() {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE t(id INTEGER PRIMARY KEY, at DATETIME, done BOOLEAN)",
        "CREATE VIEW v(one, two) AS SELECT at, done FROM t",
    ] {
        crate::support::run(&mut session, sql).unwrap();
    }
    for (sql, declared) in [
        (
            "SELECT two, one, 1 FROM v",
            [Some("BOOLEAN"), Some("DATETIME"), None],
        ),
        (
            "WITH w AS (SELECT * FROM v) SELECT w.one, (SELECT done FROM t), one || '' FROM w",
            [Some("DATETIME"), Some("BOOLEAN"), None],
        ),
        (
            "SELECT x.rowid, id, at FROM t AS x",
            [Some("INTEGER"), Some("INTEGER"), Some("DATETIME")],
        ),
    ] {
        let mut statement = session.prepare(sql).unwrap().unwrap();
        let found = statement.columns();
        let found: Vec<Option<&str>> = found.declared.iter().map(Option::as_deref).collect();
        assert_eq!(found, declared, "{sql}");
    }
}

/// A temporary table shadows a permanent table of the same name, also in a subquery.
#[test]
fn temporary_tables_shadow_permanent_ones() {
    play(
        "CREATE TABLE t(a, b)
        INSERT INTO t VALUES (1, 2)
        SELECT * FROM (SELECT * FROM t) => 1|2
        CREATE TEMP TABLE t(b, a, c)
        INSERT INTO temp.t VALUES (3, 4, 5)
        SELECT * FROM (SELECT * FROM t) => 3|4|5",
    );
}

/// Regression test: the engine panicked on an upsert whose target constraint has ON CONFLICT REPLACE.
#[test]
fn upsert_overrides_a_conflict_clause() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, up UNIQUE ON CONFLICT REPLACE, a UNIQUE, n NOT NULL DEFAULT 0)
        CREATE TABLE u(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, a UNIQUE)
        CREATE TRIGGER g AFTER INSERT ON u BEGIN INSERT INTO t VALUES (NEW.id, 1, NEW.id, 5) ON CONFLICT(up) DO UPDATE SET n = n + 100; END
        INSERT INTO t VALUES (1, 1, 1, 0), (2, 2, 2, 0)
        INSERT INTO t VALUES (3, 1, 3, 0) ON CONFLICT(up) DO NOTHING
        INSERT INTO t VALUES (3, 1, 3, 0) ON CONFLICT(up) DO UPDATE SET n = n + 1
        INSERT INTO t VALUES (3, 1, 3, 0) ON CONFLICT(a) DO NOTHING ON CONFLICT(up) DO UPDATE SET n = n + 1
        INSERT INTO t VALUES (1, 5, 5, 0) ON CONFLICT(up) DO NOTHING => !UNIQUE constraint failed: t.id
        SELECT * FROM t => 1|1|1|2 2|2|2|0
        INSERT INTO u VALUES (7, 7)
        INSERT INTO u VALUES (7, 8) ON CONFLICT(id) DO UPDATE SET a = 9
        SELECT * FROM u => 7|9
        SELECT n FROM t WHERE id = 1 => 102
        REPLACE INTO t VALUES (4, 1, 4, 0)
        INSERT INTO t VALUES (5, 4, 5, 0), (6, 4, 6, 0)
        SELECT id FROM t => 2 4 6
        CREATE TABLE w(up UNIQUE ON CONFLICT REPLACE, a UNIQUE ON CONFLICT IGNORE)
        INSERT INTO w VALUES (1, 1), (1, 2), (2, 1) ON CONFLICT(up) DO NOTHING
        SELECT * FROM w => 1|1
        CREATE TABLE x(up UNIQUE ON CONFLICT REPLACE, a NOT NULL ON CONFLICT IGNORE)
        INSERT INTO x VALUES (1, 1) ON CONFLICT(up) DO NOTHING => !have their own conflict resolution",
    );
}

/// Square brackets quote identifiers, as in queries written for Access or SQL Server. The engine's parser would recurse
/// into them until its stack overflowed.
#[test]
fn brackets_are_quotes() {
    play(
        "CREATE TABLE [My Table] ([a b] [int] DEFAULT (3), b [varchar] (20), c AS (b) , CHECK ([a b] < 9))
        INSERT INTO [My Table] ([a b], b) VALUES (1, 'x')
        SELECT [a b] [one], b[two], 3 [it's], [m].b FROM [My Table] [m] ORDER BY [one] => 1|x|3|x
        CREATE VIEW v AS SELECT [a b] [one], b [`two] FROM [My Table]
        SELECT [one], [`two], max(one) [ONE] FROM v => 1|x|1
        SELECT type FROM pragma_table_info('My Table') LIMIT 1 => INT
        SELECT 1 [a => !unrecognized token: \"[a\"
        SELECT count(*) [;] FROM v; SELECT 2 => 1",
    );
    for (begin, end, is_name) in [
        ("SELECT 1[", "", false),
        ("SELECT 1[", "]", true),
        ("SELECT 1 ['a]b' ", "]", false),
        ("CREATE TABLE t AS SELECT 1[", "]", true),
    ] {
        let (_directory, _database, mut session) = open();
        let sql = format!("{begin}{}{end}", "(SELECT * FROM ".repeat(20_000));
        let ran = crate::support::run(&mut session, &sql);
        assert_eq!(ran.is_ok(), is_name, "{begin}…{end}");
    }
}
