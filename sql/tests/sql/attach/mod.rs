//! ATTACH and DETACH.

mod replay;

use ferrolite_sql::error::code;
use ferrolite_sql::{Error, Step, ValueRef};

use crate::support::{open, run};

/// Like [`play`](crate::support::play), in a session that can attach the database `other`. A line that begins with `@`
/// runs in a session of that database. `~` introduces a part of the expected rows.
fn play(script: &str) {
    let ((_first, _, mut session), (_second, other, mut owner)) = (open(), open());
    let mut failures = Vec::new();
    for line in script.lines().map(str::trim).filter(|it| !it.is_empty()) {
        let (sql, wanted) = line.split_once(" => ").unwrap_or((line, ""));
        session.offer_attachment("other", &other);
        let answer = match sql.strip_prefix('@') {
            Some(sql) => run(&mut owner, sql),
            None => run(&mut session, sql),
        };
        let fits = match (&answer, wanted.split_at_checked(1)) {
            (Err(error), Some(("!", part))) => error.to_string().contains(part),
            (Ok(rows), Some(("~", part))) => rows.contains(part),
            (answer, _) => answer.as_deref() == Ok(wanted),
        };
        if !fits {
            failures.push(format!("{line}\n  {answer:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    let lock = other.write_queue().try_take().unwrap();
    assert!(
        other.restart_wal(&lock).unwrap(),
        "a snapshot is still held"
    );
}

const TABLES: &str = "
    @CREATE TABLE t(id INTEGER PRIMARY KEY, b TEXT COLLATE NOCASE, c AS (id * 2) STORED)
    @CREATE INDEX ByB ON t(b)
    @INSERT INTO t VALUES (1, 'x'), (2, 'Y'), (3, 'y')
    @CREATE TABLE W(k PRIMARY KEY, v DEFAULT (1+2)) WITHOUT ROWID
    @INSERT INTO w VALUES ('b', 1), ('a', 2)
    @CREATE VIEW v AS SELECT main.t.b FROM main.t WHERE id > 1
    CREATE TABLE t(a, b TEXT UNIQUE, id)
    INSERT INTO t VALUES (10, 'y', 1), (20, 'z', 4)
    ATTACH 'other' AS Aux";

#[test]
fn names_resolve_as_in_sqlite() {
    play(&format!(
        "{TABLES}
        SELECT * FROM aux.t WHERE b = 'y' => 2|Y|4 3|y|6
        SELECT count(DISTINCT b) FROM AUX.T => 2
        SELECT a FROM t => 10 20
        SELECT * FROM w => a|2 b|1
        SELECT rowid FROM w => !no such column
        SELECT * FROM v => Y y
        SELECT * FROM main.w => !no such table: main.w
        SELECT * FROM aux.none => !no such table: aux.none
        SELECT main.w.k FROM w => !no such column: main.w.k
        SELECT aux.w.k FROM w LIMIT 1 => a
        SELECT main.t.b, aux.t.b, t.a, t.c FROM t JOIN aux.t ON main.t.id = aux.t.id => y|x|10|2
        SELECT t.b FROM t, aux.t => !ambiguous column name: t.b
        SELECT t.* FROM aux.t WHERE t.id IN (SELECT t.id FROM main.t) => 1|x|2
        SELECT a FROM t WHERE NOT EXISTS (SELECT 1 FROM aux.t WHERE aux.t.id = main.t.id) => 20
        SELECT id FROM aux.t WHERE EXISTS (SELECT 1 FROM t WHERE t.id = aux.t.id) => 1
        SELECT t.id FROM t UNION SELECT t.id FROM aux.t ORDER BY t.id => 1 2 3 4
        WITH t(id) AS (VALUES (7)), w AS (SELECT max(id) FROM aux.t) SELECT * FROM t, w => 7|3
        SELECT 'Y' IN aux.v, 'x' IN v => 1|0
        SELECT value FROM aux.json_each('[5]') => 5
        EXPLAIN QUERY PLAN SELECT id FROM aux.t WHERE b LIKE 'x%' => ~SEARCH
        SELECT id FROM aux.t INDEXED BY byb WHERE b = 'X' => 1
        UPDATE t SET a = aux.t.c FROM aux.t WHERE aux.t.id = main.t.id RETURNING a => 2
        INSERT INTO t VALUES (0, 'y', 0) ON CONFLICT DO UPDATE SET a = (SELECT sum(c) FROM aux.t) RETURNING a => 12
        CREATE TABLE copy AS SELECT * FROM w
        INSERT INTO copy SELECT * FROM aux.w
        SELECT count(*) FROM copy => 4
        CREATE VIEW bad AS SELECT * FROM aux.t => !cannot reference objects in database aux
        CREATE VIEW unbound AS SELECT k FROM w
        SELECT * FROM unbound => !no such table
        CREATE TEMP VIEW both AS SELECT t.id FROM t UNION ALL SELECT t.id FROM aux.t UNION ALL SELECT v FROM w
        CREATE TEMP VIEW starred AS SELECT * FROM aux.t
        CREATE TEMP VIEW bare AS SELECT * FROM w
        SELECT sum(id) FROM both => 14
        SELECT max(c), max(k) FROM starred, bare => 6|b
        SELECT name FROM pragma_table_info('starred') => id b c
        CREATE TEMP TRIGGER r AFTER DELETE ON copy BEGIN SELECT * FROM starred; END
        DELETE FROM copy => !a trigger cannot read an attached database
        CREATE TEMP TABLE w(z)
        SELECT count(*) FROM w => 0
        DETACH aux
        SELECT * FROM starred => !no such table: aux.t"
    ));
}

#[test]
fn introspection() {
    play(&format!(
        "{TABLES}
        @PRAGMA user_version = 7
        ATTACH '' AS mem
        PRAGMA database_list => 0|main|a 2|Aux|other 3|mem|
        SELECT name FROM aux.sqlite_master WHERE sql NOT NULL => t ByB W v
        SELECT count(*) FROM sqlite_master => 2
        PRAGMA aux.table_info(t) => 0|id|INTEGER|0|NULL|1 1|b|TEXT|0|NULL|0
        SELECT dflt_value FROM pragma_table_info('w') => NULL 1+2
        PRAGMA aux.index_list(t) => 0|ByB|0|c|0
        SELECT schema, name, wr FROM pragma_table_list('w') => Aux|W|1
        SELECT count(*) FROM aux.sqlite_schema s, pragma_table_info(s.name, 'aux') => 5
        PRAGMA aux.table_list(t) => Aux|t|table|3|0|0
        PRAGMA AUX.table_list(t) => Aux|t|table|3|0|0
        PRAGMA aux.user_version => 7
        PRAGMA aux.schema_version => 4
        PRAGMA aux.page_count => 5
        @CREATE TABLE dropped(a)
        @DROP TABLE dropped
        PRAGMA aux.freelist_count => 1
        PRAGMA mem.user_version = 3
        PRAGMA mem.user_version => 3
        PRAGMA user_version => 0
        PRAGMA aux.integrity_check => ok
        PRAGMA integrity_check => ok
        PRAGMA aux.foreign_key_check"
    ));
}

#[test]
fn writes_are_refused() {
    let writes = [
        "INSERT INTO aux.t(b) VALUES (1)",
        "REPLACE INTO w VALUES (1, 1)",
        "WITH c AS (SELECT 1) UPDATE w SET v = 0",
        "DELETE FROM aux.t",
        "CREATE TABLE aux.n(a)",
        "CREATE INDEX aux.n ON t(b)",
        "CREATE VIEW aux.n AS SELECT 1",
        "CREATE VIRTUAL TABLE aux.n USING fts5(a)",
        "CREATE TRIGGER aux.n AFTER INSERT ON t BEGIN SELECT 1; END",
        "CREATE TEMP TRIGGER n AFTER INSERT ON aux.t BEGIN SELECT 1; END",
        "DROP TABLE IF EXISTS w",
        "DROP VIEW v",
        "DROP INDEX byb",
        "ALTER TABLE aux.t RENAME TO u",
        "ALTER TABLE w ADD COLUMN z",
        "ALTER TABLE aux.t ALTER b SET NOT NULL",
        "ANALYZE aux",
        "REINDEX aux.t",
        "REINDEX",
        "VACUUM aux",
        "PRAGMA aux.user_version = 1",
    ];
    let writes = writes.map(|sql| format!("{sql} => !Aux is attached read-only\n"));
    play(&format!(
        "{TABLES}
        {}
        @BEGIN IMMEDIATE
        ANALYZE
        REINDEX main.t
        VACUUM
        ALTER TABLE t ADD COLUMN z
        CREATE TEMP TRIGGER r AFTER DELETE ON t BEGIN DELETE FROM w; END
        DELETE FROM t => !no such table
        @COMMIT
        BEGIN IMMEDIATE
        @INSERT INTO w VALUES ('c', 3)
        SELECT count(*) FROM w => 3
        COMMIT",
        writes.concat()
    ));
}

#[test]
fn arguments_are_checked() {
    let many = (0..9).map(|nth| format!("ATTACH other AS a{nth}\n"));
    play(&format!(
        "ATTACH '/tmp/x.db' AS x => !a path or a URI
        ATTACH 'file:other?mode=ro' AS x => !a path or a URI
        ATTACH 'C:\\x.db' AS x => !a path or a URI
        ATTACH 'ferrolite-registry/0' AS x => !unable to open database
        ATTACH ':memory:x' AS x => !unable to open database
        ATTACH other AS x KEY 'k' => !KEY is not supported
        SELECT \"attach\"('', 'x', NULL) => !no such function
        ATTACH other AS MAIN => !database MAIN is already in use
        DETACH main => !cannot detach database main
        DETACH x => !no such database: x
        BEGIN
        CREATE TABLE t(a)
        ATTACH 'x.db' AS x => !unable to open database: x.db
        ATTACH DATABASE 'oth' || 'er' AS \"It's É\"
        SELECT count(*) FROM t, \"it's É\".sqlite_master => 0
        COMMIT
        {}
        ATTACH '' AS x => !too many attached databases - max 10
        DETACH DATABASE 'IT''S É'",
        String::from_iter(many)
    ));
}

#[test]
fn transactions_keep_their_snapshot() {
    play(&format!(
        "{TABLES}
        BEGIN
        SELECT count(*) FROM t => 2
        @CREATE TABLE n AS SELECT 5
        SELECT * FROM n => 5
        @DELETE FROM n
        SAVEPOINT s
        DELETE FROM t
        ROLLBACK TO s
        SELECT * FROM n => 5
        DETACH aux => !database Aux is locked
        @DROP TABLE n
        SELECT * FROM w => a|2 b|1
        SELECT * FROM n => 5
        COMMIT
        BEGIN IMMEDIATE
        SELECT count(*) FROM w => 2
        @CREATE INDEX ByV ON w(v)
        SELECT * FROM w => !changed during this transaction
        COMMIT
        SELECT * FROM n => !no such table
        SELECT count(*) FROM w, t => 4"
    ));
}

#[test]
fn private_databases_are_writable() {
    play(&format!(
        "{TABLES}
        ATTACH ':memory:' AS mem
        CREATE TABLE mem.t(id INTEGER PRIMARY KEY AUTOINCREMENT, b UNIQUE)
        INSERT INTO mem.t(b) SELECT t.b FROM t UNION SELECT b FROM aux.t WHERE id = 1
        SELECT * FROM mem.t ORDER BY id => 1|x 2|y 3|z
        SELECT * FROM mem.sqlite_sequence => t|3
        BEGIN
        UPDATE mem.t SET b = main.t.a FROM main.t WHERE main.t.id = mem.t.id
        INSERT INTO mem.t(b) VALUES ('new'), ('y') => !UNIQUE constraint failed: t.b
        SAVEPOINT s
        CREATE TABLE mem.n AS SELECT value FROM json_each('[1]')
        SELECT * FROM n, pragma_table_info('n') => ~1|0|value
        ROLLBACK TO s
        SELECT * FROM n => !no such table
        SELECT b FROM mem.t ORDER BY id => 10 y z
        ROLLBACK
        INSERT INTO mem.t(b) VALUES ('x') ON CONFLICT DO UPDATE SET b = (SELECT max(a) FROM t) RETURNING * => 1|20
        CREATE VIEW mem.Ids AS SELECT id FROM t
        CREATE VIEW mem.own AS SELECT id FROM mem.t
        CREATE VIEW mem.bad AS SELECT id FROM main.t => !cannot reference
        SELECT sum(id) FROM ids => 6
        DROP VIEW ids
        BEGIN
        CREATE VIEW mem.n AS SELECT count(*) FROM t
        SELECT \"count(*)\" FROM n => 3
        COMMIT
        CREATE TRIGGER mem.r AFTER INSERT ON t BEGIN SELECT 1; END => !CREATE TRIGGER is not supported
        CREATE TABLE mem.child(p REFERENCES t)
        INSERT INTO child VALUES (9) => !foreign keys is not supported
        DELETE FROM mem.sqlite_master => !may not be modified
        DROP TABLE mem.t => !foreign keys is not supported
        DROP TABLE child
        DROP TABLE mem.t
        SELECT count(*) FROM t => 2
        DETACH mem
        ATTACH '' AS mem
        SELECT count(*) FROM mem.sqlite_master => 0"
    ));
}

/// The main database has virtual tables with the same names and other rows.
#[test]
fn virtual_tables_read_their_own_database() {
    let tables = [
        "f USING fts5(a)",
        "g USING fts4(a)",
        "r USING rtree(id, x, y)",
        "v USING fts5vocab(f, row)",
    ];
    let tables =
        tables.map(|it| format!("CREATE VIRTUAL TABLE {it}\n@CREATE VIRTUAL TABLE {it}\n"));
    play(&format!(
        "{}
        INSERT INTO f VALUES ('red main')
        @INSERT INTO f VALUES ('blue'), ('red other')
        @INSERT INTO g VALUES ('green tea')
        @INSERT INTO r VALUES (7, 1, 2)
        @CREATE VIEW source AS SELECT rowid AS id, a FROM f WHERE f MATCH 'red'
        @CREATE VIRTUAL TABLE e USING fts5(a, content=source, content_rowid=id)
        @INSERT INTO e(e) VALUES ('rebuild')
        ATTACH other AS aux
        SELECT * FROM aux.f => blue red other
        SELECT count(*) FROM aux.f => 2
        SELECT rowid, highlight(f, 0, '[', ']') FROM aux.f WHERE f MATCH 'red' ORDER BY rank => 2|[red] other
        SELECT highlight(f, 0, rowid, '') FROM aux.f('red') => 2red other
        SELECT main.f.a, aux.f.a FROM f('red'), aux.f WHERE aux.f.f MATCH 'red' => red main|red other
        SELECT a FROM f('red') UNION ALL SELECT a FROM aux.f WHERE f MATCH 'red' => red main red other
        SELECT m.a, o.a FROM f m LEFT JOIN aux.f o ON o.a > 'c' => red main|red other
        SELECT o.a FROM f m RIGHT JOIN aux.f o ON o.a > 'c' ORDER BY 1 => blue red other
        SELECT o.a FROM aux.f o FULL JOIN f m ON o.a > 'c' ORDER BY 1 => blue red other
        SELECT snippet(g) FROM aux.g WHERE g MATCH 'tea' => green <b>tea</b>
        SELECT id FROM aux.r WHERE x < 5 => 7
        SELECT rtreecheck('aux', 'r') => ok
        SELECT term FROM aux.v => blue other red
        SELECT a FROM e('other') => red other
        SELECT * FROM aux.vector_top_k('i', '[1]', 1) => !vector_top_k is not supported
        PRAGMA aux.table_info(f) => 0|a||0|NULL|0
        PRAGMA aux.integrity_check => ok
        INSERT INTO e(e) VALUES ('rebuild') => !attached read-only
        ATTACH '' AS mem
        CREATE TABLE mem.hits AS SELECT a FROM f WHERE f MATCH 'red'
        INSERT INTO hits SELECT a FROM aux.f('blue')
        SELECT * FROM hits => red main blue
        BEGIN
        INSERT INTO f SELECT a FROM aux.f
        @DELETE FROM f
        SELECT count(*) FROM aux.f('red') => 1
        SELECT count(*) FROM f('red') => 2
        COMMIT
        SELECT count(*) FROM aux.f('red') => 0
        EXPLAIN SELECT * FROM aux.f => ~Transaction|2",
        tables.concat()
    ));
}

#[test]
fn a_read_transaction_keeps_the_schema_of_its_snapshot() {
    for (begin, end) in [("BEGIN", "COMMIT"), ("SAVEPOINT s", "ROLLBACK")] {
        for first in ["SELECT 1 FROM aux.w LIMIT 0", "PRAGMA aux.index_info(none)"] {
            play(&format!(
                "{TABLES}
                {begin}
                {first}
                @CREATE TABLE u(a)
                SELECT count(*) FROM aux.t => 3
                @DROP VIEW v
                @ALTER TABLE w ADD COLUMN x
                @DROP INDEX ByB
                @DELETE FROM t WHERE id = 3
                @VACUUM
                SELECT * FROM aux.v => Y y
                SELECT * FROM aux.w => a|2 b|1
                SELECT id FROM aux.t INDEXED BY ByB WHERE b = 'y' => 2 3
                SELECT * FROM aux.u => !no such table
                {end}
                SELECT * FROM aux.w => a|2|NULL b|1|NULL
                BEGIN
                SELECT json(b) FROM aux.t => !malformed JSON
                SELECT json(b) FROM aux.t => !malformed JSON
                SELECT count(*) FROM aux.u, aux.t => 0
                COMMIT
                DETACH aux"
            ));
        }
    }
}

/// A prepared statement follows schema changes, suspension, replacement and DETACH.
#[test]
fn prepared_statements_follow_the_attachment() {
    let ((_first, _, mut session), (_second, other, mut owner)) = (open(), open());
    run(&mut owner, "CREATE TABLE t AS SELECT 1").unwrap();
    let mut attach = session.prepare("ATTACH ? AS ?").unwrap().unwrap();
    attach
        .bind(["other", "aux"].map(ValueRef::Text).into_iter())
        .unwrap();
    assert_eq!(
        session.step(&mut attach).unwrap_err().code(),
        code::CANTOPEN
    );
    let name = session.take_requested_attachment().unwrap();
    session.offer_attachment(&name, &other);
    assert_eq!(session.step(&mut attach), Ok(Step::Done));

    let mut query = session.prepare("SELECT * FROM t").unwrap().unwrap();
    let mut value = |session: &ferrolite_sql::Session| {
        session.step(&mut query)?;
        let value = format!("{:?}", query.row().next().unwrap());
        query.reset().map(|()| value)
    };
    assert_eq!(value(&session).unwrap(), "Integer(1)");
    run(&mut owner, "ALTER TABLE t RENAME TO u").unwrap();
    run(&mut owner, "CREATE TABLE t AS SELECT 2").unwrap();
    assert_eq!(value(&session).unwrap(), "Integer(2)");
    let reason = Error::Refused("suspended".to_owned());
    session
        .set_attachment("aux", "other", Err(reason.clone()))
        .unwrap();
    assert_eq!(value(&session), Err(reason));
    session.set_attachment("aux", "other", Ok(&other)).unwrap();
    assert_eq!(value(&session).unwrap(), "Integer(2)");
    run(&mut session, "CREATE TABLE t AS SELECT 3").unwrap();
    assert_eq!(value(&session).unwrap(), "Integer(3)");
    run(&mut session, "DROP TABLE t").unwrap();
    assert_eq!(value(&session).unwrap(), "Integer(2)");
    other.close();
    assert_eq!(value(&session).unwrap_err().code(), code::BUSY_SNAPSHOT);
    run(&mut session, "DETACH aux").unwrap();
    assert_eq!(value(&session).unwrap_err().to_string(), "no such table: t");
}
