//! Transactions and compilations during which another session changes the schema.

use std::collections::VecDeque;

use ferrolite_sql::{Session, Statement, Step, ValueRef};

use crate::support::{open, run};

fn first_value(session: &mut Session, statement: &mut Statement) -> i64 {
    assert_eq!(session.step(statement), Ok(Step::Row));
    let Some(ValueRef::Integer(value)) = statement.row().next() else {
        panic!("the value is not an integer");
    };
    assert_eq!(session.step(statement), Ok(Step::Done));
    statement.reset().unwrap();
    value
}

#[test]
fn an_outdated_statement_is_compiled_for_the_schema_of_the_snapshot() {
    let (_directory, database, mut writer) = open();
    let mut reader = database.connect().unwrap();
    let mut change = |sql| run(&mut writer, sql).unwrap();
    change("CREATE TABLE t(a)");
    change("INSERT INTO t VALUES (1)");
    let mut query = reader.prepare("SELECT a FROM t").unwrap().unwrap();
    change("CREATE TABLE u(a)");
    run(&mut reader, "BEGIN").unwrap();
    assert_eq!(run(&mut reader, "SELECT count(*) FROM u").unwrap(), "0");
    change("DROP TABLE t");
    change("CREATE TABLE t(b, a)");
    change("INSERT INTO t VALUES (2, 3)");

    assert_eq!(first_value(&mut reader, &mut query), 1);
    assert_eq!(run(&mut reader, "SELECT * FROM t").unwrap(), "1");
    run(&mut reader, "COMMIT").unwrap();
    assert_eq!(first_value(&mut reader, &mut query), 3);
    run(&mut reader, "INSERT INTO t VALUES (4, 5)").unwrap();
    assert_eq!(run(&mut writer, "SELECT * FROM t").unwrap(), "2|3 4|5");
}

#[test]
fn no_statement_moves_a_transaction_to_a_newer_schema() {
    for sql in [
        "SELECT DISTINCT a FROM t WHERE a IN (SELECT a FROM t) ORDER BY 1",
        "EXPLAIN QUERY PLAN SELECT 1",
        "SAVEPOINT s",
    ] {
        let (_directory, database, mut writer) = open();
        let mut reader = database.connect().unwrap();
        let mut change = |sql| run(&mut writer, sql).unwrap();
        change("CREATE TABLE t AS SELECT 1 AS a");
        let mut outdated = reader.prepare(sql).unwrap().unwrap();
        change("CREATE TABLE u(a)");
        run(&mut reader, "BEGIN").unwrap();
        run(&mut reader, "SELECT * FROM u").unwrap();
        change("DROP TABLE t");

        while reader.step(&mut outdated).unwrap() == Step::Row {}
        assert_eq!(run(&mut reader, "SELECT * FROM t").unwrap(), "1", "{sql}");
    }
}

#[test]
fn a_pragma_that_shows_the_schema_takes_the_snapshot() {
    for pragma in [
        "PRAGMA table_info(t)",
        "PRAGMA table_list",
        "PRAGMA index_list(t)",
        "SELECT name FROM pragma_table_info('t')",
    ] {
        let (_directory, database, mut writer) = open();
        let mut reader = database.connect().unwrap();
        run(&mut writer, "CREATE TABLE t AS SELECT 1 AS a").unwrap();
        run(&mut reader, "BEGIN").unwrap();
        let before = run(&mut reader, pragma).unwrap();
        run(&mut writer, "ALTER TABLE t ADD COLUMN b").unwrap();
        run(&mut writer, "CREATE INDEX i ON t(b)").unwrap();
        assert_eq!(
            run(&mut reader, "SELECT * FROM t").unwrap(),
            "1",
            "{pragma}"
        );
        assert_eq!(run(&mut reader, pragma).unwrap(), before);
    }
}

/// Runs `act` again and again while another thread runs `change`, and returns its last results.
fn beside_change<T>(writer: &mut Session, change: &[&str], mut act: impl FnMut() -> T) -> Vec<T> {
    std::thread::scope(|scope| {
        let changing = scope.spawn(|| {
            for sql in change {
                run(writer, sql).unwrap();
            }
        });
        let mut results = VecDeque::new();
        while !changing.is_finished() {
            results.truncate(20);
            results.push_front(act());
        }
        results.into()
    })
}

#[test]
fn a_statement_that_is_compiled_during_a_change_sees_the_new_view() {
    let (_directory, database, mut writer) = open();
    let mut reader = database.connect().unwrap();
    run(&mut writer, "CREATE TABLE t AS SELECT 0 AS a").unwrap();
    run(&mut writer, "CREATE VIEW v AS SELECT a FROM t").unwrap();
    let sql = "SELECT x.a FROM v AS x JOIN v AS y ON x.a = y.a WHERE y.a >= 0";
    let mut kept = reader.prepare(sql).unwrap().unwrap();
    for round in 1..=200 {
        let create = format!("CREATE VIEW v AS SELECT a + {round} AS a FROM t");
        let change = ["BEGIN", "DROP VIEW v", &create, "COMMIT"];
        if round % 2 == 0 {
            let prepare = || reader.prepare(sql).unwrap().unwrap();
            for mut statement in beside_change(&mut writer, &change, prepare) {
                assert_eq!(first_value(&mut reader, &mut statement), round);
            }
        } else {
            // The setting makes each run compile the statement again.
            beside_change(&mut writer, &change, || {
                run(&mut reader, "PRAGMA foreign_keys = OFF").unwrap();
                first_value(&mut reader, &mut kept);
                first_value(&mut reader, &mut kept)
            });
            assert_eq!(first_value(&mut reader, &mut kept), round);
        }
    }
}

#[test]
fn a_write_that_is_compiled_during_a_change_finds_its_view() {
    let (_directory, database, mut writer) = open();
    let reader = database.connect().unwrap();
    for sql in [
        "CREATE TABLE t(a)",
        "CREATE VIEW v AS SELECT a FROM t",
        "CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NEW.a); END",
    ] {
        run(&mut writer, sql).unwrap();
    }
    for _ in 0..100 {
        for change in ["CREATE TABLE u(a)", "DROP TABLE u"] {
            beside_change(&mut writer, &[change], || {
                reader.prepare("INSERT INTO v VALUES (1)").unwrap()
            });
        }
    }
}
