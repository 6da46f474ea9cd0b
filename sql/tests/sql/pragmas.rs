//! PRAGMAs return the same results as in SQLite, and their settings take effect.

use crate::support::{open, play, run};
use ferrolite_sql::{Step, ValueRef, error::code};

/// Schema PRAGMAs, also after schema changes.
#[test]
fn the_schema() {
    play(
        "CREATE TABLE t(id integer PRIMARY KEY, a TEXT NOT NULL DEFAULT 'x', b, c REAL DEFAULT 1.50, d AS (a || 'y'), e DEFAULT ( 1 + 1 ))
        PRAGMA table_info(t) => 0|id|INTEGER|0|NULL|1 1|a|TEXT|1|'x'|0 2|b||0|NULL|0 3|c|REAL|0|1.50|0 4|e||0|1 + 1|0
        SELECT name, hidden FROM pragma_table_xinfo('t') WHERE hidden => d|2
        SELECT name FROM pragma_table_info('t', 'main') WHERE pk => id
        PRAGMA table_info(nope)
        PRAGMA table_info
        ALTER TABLE t ADD COLUMN g
        SELECT count(*) FROM pragma_table_info('t') => 6
        CREATE TEMP TABLE mine(a DEFAULT 7)
        PRAGMA temp.table_info(mine) => 0|a||0|7|0
        PRAGMA table_info(mine) => 0|a||0|7|0
        CREATE TABLE c(a REFERENCES t, b REFERENCES t(id) ON DELETE CASCADE)
        PRAGMA foreign_key_list(c) => 0|0|t|b|id|NO ACTION|CASCADE|NONE 1|0|t|a|NULL|NO ACTION|NO ACTION|NONE
        CREATE TABLE Up(Id INTEGER PRIMARY KEY, Top REFERENCES Up(Id))
        PRAGMA foreign_key_list(up) => 0|0|Up|Top|Id|NO ACTION|NO ACTION|NONE
        DROP TABLE up
        SELECT m.name, f.\"from\" FROM sqlite_schema AS m, pragma_foreign_key_list(m.name) AS f => c|b c|a
        PRAGMA collation_list => 0|RTRIM 1|NOCASE 2|BINARY",
    );
}

/// Names keep their spelling. Tools such as migrations compare them with the names that they created.
#[test]
fn names_as_they_were_written() {
    play(
        "CREATE TABLE \"User\"(\"Id\" INTEGER PRIMARY KEY, \"eMail\" UNIQUE, Top REFERENCES USER(ID))
        CREATE INDEX \"User_Top\" ON user(top, email)
        PRAGMA index_list(USER) => 0|User_Top|0|c|0 1|sqlite_autoindex_User_1|1|u|0
        PRAGMA index_info(user_top) => 0|2|Top 1|1|eMail
        SELECT i.name, c.name FROM pragma_index_list('user') AS i, pragma_index_xinfo(i.name) AS c WHERE c.key AND i.\"unique\" => sqlite_autoindex_User_1|eMail
        PRAGMA foreign_key_list(user) => 0|0|USER|Top|ID|NO ACTION|NO ACTION|NONE
        CREATE TABLE Pair(\"A\" REFERENCES User, b PRIMARY KEY, FOREIGN KEY (B) REFERENCES \"user\"(\"Email\")) WITHOUT ROWID
        PRAGMA foreign_key_list(pair) => 0|0|user|b|Email|NO ACTION|NO ACTION|NONE 1|0|User|A|NULL|NO ACTION|NO ACTION|NONE
        CREATE VIEW \"AllOf\" AS SELECT * FROM Pair
        SELECT schema, name, type, ncol, wr, strict FROM pragma_table_list WHERE name NOT LIKE 'sqlite%' ORDER BY name => main|AllOf|view|2|0|0 main|Pair|table|2|1|0 main|User|table|3|0|0
        PRAGMA table_list(PAIR) => main|Pair|table|2|1|0
        SELECT name FROM pragma_table_list('allof') => AllOf
        PRAGMA foreign_keys = OFF
        INSERT INTO pair VALUES (7, 8)
        PRAGMA foreign_key_check => Pair|NULL|user|0 Pair|NULL|User|1",
    );
}

/// A prepared PRAGMA returns current values each time it runs.
#[test]
fn a_pragma_is_evaluated_for_each_run() {
    let (_directory, _database, mut session) = open();
    run(&mut session, "CREATE TABLE t(a)").unwrap();
    let prepare = |sql| session.prepare(sql).unwrap().unwrap();
    let mut columns = prepare("PRAGMA table_info(t)");
    let mut indexes = prepare("PRAGMA index_list(t)");
    let mut triggers = prepare("PRAGMA recursive_triggers");
    for wanted in [[1, 0, 0], [2, 1, 1]] {
        let mut found = [0, 0, 0];
        for (statement, found) in [&mut columns, &mut indexes].into_iter().zip(&mut found) {
            while session.step(statement).unwrap() == Step::Row {
                *found += 1;
            }
        }
        assert_eq!(session.step(&mut triggers).unwrap(), Step::Row);
        if let Some(ferrolite_sql::ValueRef::Integer(is)) = triggers.row().next() {
            found[2] = is;
        }
        triggers.reset().unwrap();
        assert_eq!(found, wanted);
        for sql in [
            "ALTER TABLE t ADD COLUMN b",
            "CREATE INDEX i ON t(b)",
            "PRAGMA recursive_triggers = ON",
        ] {
            let _ = run(&mut session, sql);
        }
    }
}

/// With `query_only`, writes fail with SQLite's error message.
#[test]
fn query_only() {
    let (_directory, _database, mut session) = open();
    run(&mut session, "CREATE TABLE t(a)").unwrap();
    run(&mut session, "PRAGMA query_only = ON").unwrap();
    for sql in [
        "INSERT INTO t VALUES (1)",
        "CREATE TABLE u(a)",
        "PRAGMA user_version = 5",
        "BEGIN IMMEDIATE",
        "VACUUM",
    ] {
        let error = run(&mut session, sql).unwrap_err();
        assert_eq!(error.code(), code::READONLY, "{sql}");
        assert_eq!(error.to_string(), "attempt to write a readonly database");
    }
    assert_eq!(run(&mut session, "SELECT count(*) FROM t").unwrap(), "0");
    run(&mut session, "PRAGMA query_only = 0").unwrap();
    run(&mut session, "INSERT INTO t VALUES (1)").unwrap();
}

/// Clients use `data_version` to cache rows until another client changes the database.
#[test]
fn data_version() {
    let (_directory, database, mut session) = open();
    let ask = |session: &mut _| run(session, "PRAGMA data_version").unwrap();
    let first = ask(&mut session);
    run(&mut session, "CREATE TABLE t(a)").unwrap();
    run(&mut session, "INSERT INTO t VALUES (1)").unwrap();
    assert_eq!(ask(&mut session), first);
    let mut other = database.connect().unwrap();
    run(&mut other, "INSERT INTO t VALUES (1)").unwrap();
    let second = ask(&mut session);
    assert_ne!(second, first);
    assert_eq!(ask(&mut session), second);
    let mut next = database.connect().unwrap();
    next.apply_settings(&session.settings());
    assert_ne!(ask(&mut next), second);
}

/// Settings that change the behaviour of statements.
#[test]
fn settings_that_matter() {
    play(
        "CREATE TABLE t(a CHECK (a > 0))
        PRAGMA ignore_check_constraints = ON
        PRAGMA ignore_check_constraints => 1
        INSERT INTO t VALUES (-1)
        PRAGMA ignore_check_constraints = OFF
        INSERT INTO t VALUES (-2) => !CHECK constraint failed: a > 0
        SELECT 'ABC' LIKE 'a%', 'x' NOT LIKE 'X' => 1|0
        PRAGMA case_sensitive_like = ON
        SELECT 'ABC' LIKE 'a%', 'x' NOT LIKE 'X', like('A_C', 'ABC'), NULL LIKE 'a' => 0|1|1|NULL
        SELECT 'a%' LIKE 'a!%' ESCAPE '!', 'ab' LIKE 'a!%' ESCAPE '!' => 1|0
        PRAGMA case_sensitive_like = OFF
        SELECT 'ABC' LIKE 'a%' => 1
        PRAGMA busy_timeout = 5000 => 5000
        PRAGMA busy_timeout => 5000
        SELECT timeout FROM pragma_busy_timeout => 5000
        SELECT j.journal_mode, f.foreign_keys FROM pragma_journal_mode AS j, pragma_foreign_keys AS f => wal|1
        SELECT count(*) FROM pragma_compile_options WHERE compile_options LIKE 'ENABLE_FTS%' => 4
        SELECT min(sqlite_compileoption_used(compile_options)) FROM pragma_compile_options => 1",
    );
}

/// Foreign keys are deferred for one transaction, and only in that session.
#[test]
fn defer_foreign_keys() {
    play(
        "CREATE TABLE p(id INTEGER PRIMARY KEY)
        CREATE TABLE c(a REFERENCES p(id))
        BEGIN
        PRAGMA defer_foreign_keys = ON
        INSERT INTO c VALUES (5)
        PRAGMA defer_foreign_keys => 1
        COMMIT => !FOREIGN KEY constraint failed
        INSERT INTO p VALUES (5)
        COMMIT
        PRAGMA defer_foreign_keys => 0
        BEGIN
        INSERT INTO c VALUES (6) => !FOREIGN KEY constraint failed
        COMMIT
        PRAGMA defer_foreign_keys = ON
        BEGIN
        INSERT INTO c VALUES (6)
        ROLLBACK
        BEGIN
        PRAGMA defer_foreign_keys = ON
        DROP TABLE p
        CREATE TABLE p(id INTEGER PRIMARY KEY, z)
        INSERT INTO p VALUES (5, 2)
        COMMIT
        SELECT * FROM p => 5|2
        BEGIN
        PRAGMA defer_foreign_keys = ON
        DROP TABLE p
        COMMIT => !FOREIGN KEY constraint failed
        ROLLBACK
        INSERT INTO c VALUES (6) => !FOREIGN KEY constraint failed
        SELECT * FROM c => 5",
    );
    let (_directory, database, mut session) = open();
    run(&mut session, "CREATE TABLE p(id INTEGER PRIMARY KEY)").unwrap();
    run(&mut session, "BEGIN").unwrap();
    run(&mut session, "PRAGMA defer_foreign_keys = ON").unwrap();
    run(&mut session, "CREATE TABLE c(a REFERENCES p(id))").unwrap();
    run(&mut session, "INSERT INTO c VALUES (NULL)").unwrap();
    run(&mut session, "COMMIT").unwrap();
    let mut other = database.connect().unwrap();
    run(&mut other, "BEGIN").unwrap();
    for session in [&mut other, &mut session] {
        let error = run(session, "INSERT INTO c VALUES (1)").unwrap_err();
        assert_eq!(error.code(), code::CONSTRAINT_FOREIGNKEY);
        let _ = run(session, "ROLLBACK");
    }
}

/// Rows with missing parents are found, however their keys are written.
#[test]
fn foreign_key_check() {
    play(
        "CREATE TABLE p(id INTEGER PRIMARY KEY, u, UNIQUE (u))
        CREATE TABLE c(id INTEGER PRIMARY KEY, a TEXT REFERENCES p, b REFERENCES p(u))
        CREATE TABLE d(a REFERENCES gone(x), b, FOREIGN KEY (a, b) REFERENCES gone(x, y))
        PRAGMA foreign_keys = OFF
        INSERT INTO p VALUES (1, 'x')
        INSERT INTO c VALUES (3, 5, 'x'), (4, NULL, 'y'), (5, '01', NULL)
        INSERT INTO d VALUES (1, 2), (1, NULL), (NULL, 2)
        PRAGMA foreign_key_check(c) => c|4|p|0 c|3|p|1
        SELECT rowid, fkid FROM pragma_foreign_key_check('d') => 1|0 1|1 2|1
        SELECT count(*) FROM pragma_foreign_key_check => 5
        PRAGMA foreign_key_check(nope) => !no such table: nope",
    );
}

/// The order of indexes does not change when another table is altered. Schema comparison tools depend on it.
#[test]
fn indexes_keep_their_order() {
    crate::support::play(
        "CREATE TABLE t(a UNIQUE, b, UNIQUE (b, a))
        CREATE TABLE u(a)
        CREATE INDEX first ON t(b)
        CREATE INDEX last ON t(a, b)
        PRAGMA index_list(t) => 0|last|0|c|0 1|first|0|c|0 2|sqlite_autoindex_t_2|1|u|0 3|sqlite_autoindex_t_1|1|u|0
        ALTER TABLE u RENAME TO v
        PRAGMA index_list(t) => 0|last|0|c|0 1|first|0|c|0 2|sqlite_autoindex_t_2|1|u|0 3|sqlite_autoindex_t_1|1|u|0",
    );
}

/// SQLite runs these statements. The calls of LIKE that must ignore case cannot be told from those that must not.
#[test]
fn case_sensitive_like_refuses_like_in_both_an_index_and_a_condition() {
    crate::support::play(
        "CREATE TABLE checked(a CHECK (a NOT LIKE 'X%'))
        CREATE INDEX by_initial ON checked(a LIKE 'a%')
        CREATE TABLE watched(a, b AS (a LIKE 'a%'))
        CREATE TRIGGER watch AFTER INSERT ON watched WHEN NEW.a LIKE 'X%' BEGIN SELECT 1; END
        PRAGMA case_sensitive_like = ON
        INSERT INTO checked VALUES ('a') => !use GLOB in the constraint or trigger
        INSERT INTO watched VALUES ('a') => !use GLOB in the constraint or trigger
        PRAGMA case_sensitive_like = OFF
        INSERT INTO checked VALUES ('a')
        INSERT INTO watched VALUES ('a')",
    );
}

/// The definitions that these functions cache follow other sessions' changes and rollbacks, also in a prepared statement.
#[test]
fn introspection_follows_the_schema() {
    let (_directory, database, mut own) = open();
    let mut other = database.connect().unwrap();
    let sql = "SELECT (SELECT group_concat(dflt_value) FROM pragma_table_info('t'))
        || ' ' || (SELECT group_concat(name) FROM pragma_index_info('i'))
        || ' ' || (SELECT count(*) FROM pragma_foreign_key_check)";
    let mut statement = own.prepare(sql).unwrap().unwrap();
    let setup = "CREATE TABLE t(a DEFAULT 1.0 REFERENCES missing)";
    run(&mut other, setup).unwrap();
    run(&mut own, "PRAGMA foreign_keys = OFF").unwrap();
    for (is_own, sql, expected) in [
        (false, "CREATE INDEX i ON t(a)", "1.0 a 0"),
        (true, "BEGIN", "1.0 a 0"),
        (true, "ALTER TABLE t ADD b DEFAULT 2.00", "1.0,2.00 a 0"),
        (true, "INSERT INTO t DEFAULT VALUES", "1.0,2.00 a 1"),
        (true, "ROLLBACK", "1.0 a 0"),
        (false, "ALTER TABLE t ADD c DEFAULT 3.0", "1.0,3.0 a 0"),
        (false, "ALTER TABLE t RENAME a TO Z", "1.0,3.0 Z 0"),
    ] {
        run(if is_own { &mut own } else { &mut other }, sql).unwrap();
        assert_eq!(own.step(&mut statement).unwrap(), Step::Row);
        let value = statement.row().next();
        assert_eq!(value, Some(ValueRef::Text(expected)), "after {sql}");
        statement.reset().unwrap();
    }
}

#[test]
fn a_request_for_another_layout_gets_the_value_that_applies() {
    play(
        "PRAGMA journal_mode = DELETE => wal
        PRAGMA locking_mode = EXCLUSIVE => normal
        PRAGMA page_size = 8192
        PRAGMA auto_vacuum = FULL
        PRAGMA page_size => 4096
        PRAGMA auto_vacuum => 0
        PRAGMA secure_delete = ON => !not authorized",
    );
}
