//! A string with an extreme exponent has one value, wherever it is converted.

use ferrolite_sql::{Session, Step, ValueRef};

use super::replace_text;
use crate::support::{open, opened, play, run};

/// The engine's own conversions miss the last bit of each.
const STRINGS: [&str; 4] = [
    "1e-300",
    " -1e-300 ",
    "6.63123685e-316",
    "5.092378652511186e-308",
];

/// Runs a statement with one parameter. Returns the number of its rows, and of the instructions that it has executed.
fn bound(session: &mut Session, sql: &str, value: ValueRef<'_>) -> (usize, u64) {
    let mut statement = session.prepare(sql).unwrap().unwrap();
    statement.bind([value].into_iter()).unwrap();
    if session.lacks_write_lock(&statement) {
        session.take_write_lock(session.database().write_queue().try_take().unwrap());
    }
    let mut rows = 0;
    while session.step(&mut statement).unwrap() == Step::Row {
        rows += 1;
    }
    let instructions = statement.instructions();
    drop(statement);
    session.settle(drop);
    (rows, instructions)
}

#[test]
fn a_row_is_found_by_the_string_that_stored_it() {
    for schema in [
        "CREATE TABLE t(k, r REAL)",
        "CREATE TABLE t(k, r INTEGER)",
        "CREATE TABLE t(k, r NUMERIC UNIQUE)",
        "CREATE TABLE t(k, r REAL PRIMARY KEY) WITHOUT ROWID",
        "CREATE TABLE t(k, r REAL); CREATE INDEX i ON t(r) WHERE k = 1; CREATE INDEX j ON t(r * 2)",
        "CREATE TABLE t(k, r REAL, g REAL AS (r) UNIQUE)",
        "CREATE TABLE t(k ANY, r REAL) STRICT; CREATE TRIGGER g BEFORE INSERT ON t BEGIN SELECT NEW.r;END",
    ] {
        let (_directory, _database, mut session) = open();
        for sql in schema.split("; ") {
            run(&mut session, sql).unwrap();
        }
        for (text, is_bound) in STRINGS.into_iter().flat_map(|it| [(it, true), (it, false)]) {
            let exact = format!("r = {text}");
            for condition in [
                exact.as_str(),
                "r = ?1",
                "r IS ?1",
                "r IN (7, ?1)",
                "NOT r NOT IN (?1, 7, 8, 9)",
                "r IN (SELECT ?1)",
                "r BETWEEN ?1 AND ?1",
                "r >= ?1 AND r <= ?1",
                "(k, r) = (1, ?1)",
                "CASE r WHEN ?1 THEN 1 END",
                "r = ?1 + 0",
                "r = CAST(?1 AS REAL)",
            ] {
                for sql in [
                    "INSERT INTO t(k, r) VALUES (1, ?1) RETURNING 1".to_owned(),
                    format!("SELECT 1 FROM t WHERE {condition} AND ?1 NOTNULL"),
                    format!("UPDATE t SET r = ?1 WHERE {condition} RETURNING 1"),
                    format!("DELETE FROM t WHERE {condition} AND ?1 NOTNULL RETURNING 1"),
                ] {
                    let rows = match is_bound {
                        true => bound(&mut session, &sql, ValueRef::Text(text)).0,
                        false => {
                            let sql = sql.replace("?1", &format!("'{text}'"));
                            run(&mut session, &sql).unwrap().len()
                        }
                    };
                    assert_eq!(rows, 1, "{schema}: {sql} with {text}, bound: {is_bound}");
                }
            }
            assert_eq!(run(&mut session, "PRAGMA integrity_check").unwrap(), "ok");
        }
    }
}

#[test]
fn a_parameter_is_not_tested_for_each_row() {
    let (_directory, _database, mut session) = open();
    run(&mut session, "CREATE TABLE t(r REAL)").unwrap();
    let fill = "INSERT INTO t WITH RECURSIVE c(n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM c LIMIT 1000) SELECT n FROM c";
    run(&mut session, fill).unwrap();
    for condition in ["r = ?1", "r + ?1 < 0", "r BETWEEN ?1 AND 0", "r IN (?1, 0)"] {
        let sql = format!("SELECT 1 FROM t WHERE {condition}");
        let (_, with_parameter) = bound(&mut session, &sql, ValueRef::Text("0.5"));
        let sql = format!("{} LIMIT ?1", sql.replace("?1", "0.5"));
        let (_, with_literal) = bound(&mut session, &sql, ValueRef::Integer(1));
        assert!(
            with_parameter < with_literal + 20,
            "{condition}: {with_parameter}, {with_literal}"
        );
    }
}

#[test]
fn computed_keys_are_exact() {
    for (key, value) in [
        ("s + 0", "1e-300"),
        ("abs(s)", "1e-300"),
        ("CAST(s AS REAL)", "1e-300"),
        ("g", "1e-300"),
        ("m * 1", "1e-300"),
        ("r = s", "1"),
        ("r = '1e-300'", "1"),
    ] {
        play(&format!(
            "CREATE TABLE t(id INTEGER PRIMARY KEY, s TEXT, r REAL, m REAL DEFAULT '1e-300 m', g REAL AS (s))
            INSERT INTO t(id, s, r) VALUES (1, '1e-300', '1e-300')
            CREATE INDEX i ON t({key})
            INSERT INTO t(id, s, r) VALUES (2, '1e-300', '1e-300'), (3, '', 0)
            UPDATE t SET s = '1e-300', r = '1e-300' WHERE id = 3
            INSERT INTO t(id, s, r) VALUES (1, '1e-300', '1e-300') ON CONFLICT DO UPDATE SET s = excluded.s, r = excluded.r
            PRAGMA integrity_check => ok
            SELECT count(*) FROM t INDEXED BY i WHERE ({key}) = {value} => 3
            DELETE FROM t WHERE ({key}) = {value} RETURNING 1 => 1 1 1
            PRAGMA integrity_check => ok"
        ));
    }
}

#[test]
fn writes_convert_strings_with_a_suffix_exactly() {
    play(
        "CREATE TABLE t(r REAL, p)
        INSERT INTO t VALUES ('1e-300 m', 0), ('1e-300 m', 1)
        UPDATE t SET p = printf('%!.20e', r) = printf('%!.20e', 1e-300), r = r * 1 WHERE p = 0
        SELECT r = 1e-300, p FROM t WHERE rowid = 1 => 1|1
        DELETE FROM t WHERE abs(r) = 1e-300 RETURNING 1 => 1 1",
    );
}

#[test]
fn strings_in_rows_are_exact_too() {
    play(
        "CREATE TABLE o(s TEXT, u)
        INSERT INTO o VALUES ('1e-300', '1e-300')
        SELECT s + 0 = 1e-300, -u = -1e-300, abs(s) = 1e-300, pow(u, 1) = 1e-300, sum(s) = 1e-300, s FROM o => 1|1|1|1|1|1e-300
        CREATE TABLE t(k, r REAL, g REAL AS (r), h REAL AS (k))
        CREATE INDEX i ON t(g)
        INSERT INTO t SELECT s, u FROM o
        SELECT r = 1e-300, h = 1e-300 FROM t JOIN o ON r = s => 1|1
        DELETE FROM t WHERE r IN (SELECT s FROM o) RETURNING 1 => 1
        ALTER TABLE o ADD COLUMN a INT DEFAULT '1e-300'
        ALTER TABLE o ADD COLUMN b DEFAULT 6.63123685e-316
        ALTER TABLE o ADD COLUMN c DEFAULT '1e-300'
        SELECT a = 1e-300, b = CAST('6.63123685e-316' AS NUMERIC), typeof(c) FROM o => 1|1|text",
    );
}

#[test]
fn a_new_column_type_converts_exactly() {
    play(
        "CREATE TABLE t(a TEXT)
        INSERT INTO t VALUES ('1e-300')
        ALTER TABLE t ALTER COLUMN a TO a REAL
        SELECT a = 1e-300, a = '1e-300' FROM t => 1|1",
    );
}

#[test]
fn an_index_on_a_default_that_a_release_misread_is_rebuilt() {
    const MISREAD: &str = "9.999999999999999e-301";
    for default in ["1e-300", "'1e-300'"] {
        let (directory, database, mut session) = open();
        for sql in [
            "CREATE TABLE t(k)",
            "INSERT INTO t VALUES (1), (2)",
            &format!("ALTER TABLE t ADD COLUMN r REAL DEFAULT {MISREAD}"),
            "CREATE INDEX i ON t(r)",
        ] {
            run(&mut session, sql).unwrap();
        }
        drop(session);
        replace_text(&directory, &database, MISREAD, default);

        let database = opened(&directory);
        let (lock, transactions) = database.migrate().unwrap().unwrap();
        assert_eq!(transactions.len(), 1);
        drop(lock);
        assert!(database.migrate().unwrap().is_none());
        let mut session = database.connect().unwrap();
        assert_eq!(run(&mut session, "PRAGMA integrity_check").unwrap(), "ok");
        let delete = format!("DELETE FROM t WHERE r = {default} RETURNING k");
        assert_eq!(run(&mut session, &delete).unwrap(), "1 2");
    }
}
