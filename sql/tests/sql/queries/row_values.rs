//! The cost of row values and of IN, and the statements that are rejected rather than run wrongly.

use ferrolite_sql::{Session, Step};

use crate::support::{open, run};

const ROWS: u64 = 2_000;

fn instructions(session: &Session, sql: &str) -> u64 {
    let mut statement = session.prepare(sql).unwrap().unwrap();
    while session.step(&mut statement).unwrap() == Step::Row {}
    statement.instructions()
}

fn fill(session: &mut Session) {
    for sql in [
        "CREATE TABLE t(a INT, b INT, PRIMARY KEY (a, b))",
        "CREATE TABLE u(p, q)",
        &format!(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {ROWS})
             INSERT INTO t SELECT i / 4, i FROM n"
        ),
        "INSERT INTO u SELECT -a - 1, -b FROM t",
    ] {
        run(session, sql).unwrap();
    }
}

#[test]
fn a_row_is_found_through_an_index() {
    let (_directory, _database, mut session) = open();
    fill(&mut session);
    for condition in [
        "(a, b) = (400, 1601)",
        "(a, b) = (SELECT 400, 1601)",
        "(a, b) > (400, 1601) ORDER BY a, b LIMIT 3",
        "(a, b) BETWEEN (400, 1601) AND (401, 0)",
        "(a, b) IN ((400, 1601), (3, 12))",
        "(a, b) IN (VALUES (400, 1601), (3, 12))",
    ] {
        let needed = instructions(&session, &format!("SELECT * FROM t WHERE {condition}"));
        assert!(needed < ROWS / 2, "{needed} instructions: {condition}");
    }
}

#[test]
fn in_does_not_scan_its_subquery_for_each_row() {
    let (_directory, _database, mut session) = open();
    fill(&mut session);
    for condition in [
        "b NOT IN (SELECT q FROM u)",
        "(a, b) IN (SELECT p, q FROM u)",
        "(a, b) NOT IN u",
        "(SELECT a, b) NOT IN (SELECT p, q FROM u)",
    ] {
        let needed = instructions(&session, &format!("SELECT {condition} FROM t"));
        assert!(needed < 100 * ROWS, "{needed} instructions: {condition}");
    }
}

#[test]
fn nested_row_subqueries_are_not_copied_without_limit() {
    let (_directory, _database, mut session) = open();
    let nest = |inner, _| format!("(1, 1, 1, 1) = (SELECT {inner}, 1, 1, 1 WHERE 1)");
    let sql = format!("SELECT {}", (0..12).fold("1".to_owned(), nest));
    let error = run(&mut session, &sql).unwrap_err().to_string();
    assert!(error.contains("too complex"), "{error}");
}

#[test]
fn or_ignore_does_not_skip_the_upsert_of_a_trigger() {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE t(a)",
        "CREATE TABLE counts(a PRIMARY KEY, n)",
        "CREATE TRIGGER g AFTER UPDATE ON t BEGIN
             INSERT INTO counts VALUES (new.a, 1) ON CONFLICT DO UPDATE SET n = n + 1;
         END",
    ] {
        run(&mut session, sql).unwrap();
    }
    let error = run(&mut session, "UPDATE OR IGNORE t SET a = 1").unwrap_err();
    assert!(error.to_string().contains("remove OR IGNORE"), "{error}");
}
