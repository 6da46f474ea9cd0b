//! A session's copy of its temporary schema, and its optimizer setting. `tests/sql` compares the answers with SQLite's.

use ferrolite_sql::{Session, Statement, Step, ValueRef};

use crate::support::{open, play, run};

/// Runs a prepared query again and returns its first value.
fn first(session: &Session, query: &mut Statement) -> String {
    assert_eq!(session.step(query).unwrap(), Step::Row);
    let value = match query.row().next().unwrap() {
        ValueRef::Text(text) => text.to_owned(),
        other => panic!("{other:?}"),
    };
    query.reset().unwrap();
    value
}

/// Protects: prepared statements, which are compiled again whenever a temporary table appears or disappears.
#[test]
fn a_prepared_statement_follows_the_temporary_schema() {
    let (_directory, _database, mut session) = open();
    run(&mut session, "CREATE TABLE t AS SELECT 'permanent' AS a").unwrap();
    let mut query = session.prepare(r#"SELECT "b" FROM t"#).unwrap().unwrap();
    let create = "CREATE TEMP TABLE t AS SELECT 'temporary' AS b";
    for (sql, wanted) in [
        ("SELECT 1", "b"),
        (create, "temporary"),
        ("BEGIN", "temporary"),
        ("DROP TABLE t", "b"),
        ("ROLLBACK", "temporary"),
        ("SAVEPOINT s", "temporary"),
        ("ALTER TABLE t RENAME b TO c", "b"),
        ("ROLLBACK TO s", "temporary"),
        ("RELEASE s", "temporary"),
        ("DROP TABLE t", "b"),
        ("BEGIN", "b"),
        (create, "temporary"),
        ("ROLLBACK", "b"),
    ] {
        run(&mut session, sql).unwrap();
        assert_eq!(first(&session, &mut query), wanted, "after {sql}");
    }
}

/// Protects: a deferred transaction, which cannot write if compiling its first statement has taken a snapshot.
#[test]
fn reading_the_temporary_schema_takes_no_snapshot() {
    let (_directory, database, mut session) = open();
    let mut other = database.connect().unwrap();
    for sql in [
        "CREATE TABLE t(a)",
        "CREATE TEMP TABLE s AS SELECT 7 AS b",
        "BEGIN",
    ] {
        run(&mut session, sql).unwrap();
    }
    run(&mut other, "CREATE TABLE u(c)").unwrap();
    let insert = r#"INSERT INTO t SELECT "b" FROM s"#;
    session.prepare(insert).unwrap();
    assert!(!session.has_snapshot());
    run(&mut other, "INSERT INTO u VALUES (8)").unwrap();
    run(&mut session, insert).unwrap();
    run(&mut session, "COMMIT").unwrap();
    assert_eq!(
        run(&mut session, r#"SELECT "a", "c" FROM t, u"#).unwrap(),
        "7|8"
    );
    assert!(run(&mut other, "SELECT * FROM s").is_err());
}

/// Protects: a query that is half read while another statement of its session is compiled.
#[test]
fn reading_the_temporary_schema_leaves_an_open_query_alone() {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE t AS SELECT value FROM generate_series(1, 5000)",
        "CREATE TEMP TABLE s AS SELECT 7 AS b",
    ] {
        run(&mut session, sql).unwrap();
    }
    let mut query = session.prepare("SELECT * FROM t, s").unwrap().unwrap();
    assert_eq!(session.step(&mut query).unwrap(), Step::Row);
    // A changed setting makes the session read its temporary schema again.
    run(&mut session, "PRAGMA case_sensitive_like = ON").unwrap();
    assert_eq!(run(&mut session, r#"SELECT "b" FROM s"#).unwrap(), "7");
    let rest =
        std::iter::from_fn(|| (session.step(&mut query).unwrap() == Step::Row).then_some(()));
    assert_eq!(rest.count(), 4999);
}

/// Protects: ORMs, which look for a temporary table before they create a permanent one. The lookup opens an empty temporary database.
#[test]
fn schema_statements_work_beside_an_empty_temporary_database() {
    for (begin, end) in [("SELECT 1 => 1", "SELECT 1 => 1"), ("BEGIN", "COMMIT")] {
        play(&format!(
            "{begin}
            PRAGMA temp.table_info(t) =>
            CREATE TABLE t(id INTEGER PRIMARY KEY, a, parent REFERENCES t ON DELETE CASCADE)
            CREATE INDEX i ON t(a)
            CREATE VIEW v AS SELECT id FROM t
            CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END
            ALTER TABLE t ADD b
            ALTER TABLE t RENAME a TO c
            ALTER TABLE t DROP b
            ALTER TABLE t RENAME TO u
            INSERT INTO u VALUES (1, 2, NULL)
            DELETE FROM u
            DROP VIEW v
            DROP TABLE u
            CREATE TEMP TABLE s(a)
            {end}
            SELECT name FROM sqlite_temp_schema => s"
        ));
    }
}

/// Protects: the schema tables, which the engine guards only under their permanent names.
#[test]
fn the_temporary_schema_table_is_read_only() {
    play(
        "CREATE TABLE t(a)
        CREATE TEMP TABLE s(a)
        DELETE FROM sqlite_temp_master => !table sqlite_temp_master may not be modified
        DELETE FROM main.sqlite_temp_master => !may not be modified
        DELETE FROM temp.sqlite_master => !may not be modified
        UPDATE SQLITE_TEMP_SCHEMA SET sql = '' => !may not be modified
        INSERT INTO sqlite_temp_schema VALUES (1, 2, 3, 4, 5) => !may not be modified
        CREATE TRIGGER g AFTER INSERT ON t BEGIN DELETE FROM sqlite_temp_master; END => !may not be modified
        SELECT name FROM sqlite_master UNION ALL SELECT name FROM sqlite_temp_master => t s",
    );
}

/// Protects: the `unoptimized` form of `tests/sql`, which compares nothing if the setting has no effect.
#[test]
fn the_optimizer_can_be_switched_off() {
    for kind in ["", "TEMP"] {
        let (_directory, _database, mut session) = open();
        for sql in [
            format!("CREATE {kind} TABLE t(id INTEGER PRIMARY KEY)"),
            format!("CREATE {kind} VIEW v AS SELECT id FROM t UNION ALL SELECT id FROM t"),
            "CREATE TABLE copy(id)".to_owned(),
            "INSERT INTO t SELECT value FROM generate_series(1, 1000)".to_owned(),
        ] {
            run(&mut session, &sql).unwrap();
        }
        for sql in [
            "SELECT * FROM v WHERE id = 7",
            "INSERT INTO copy SELECT * FROM v WHERE id = 7",
        ] {
            let mut statement = session.prepare(sql).unwrap().unwrap();
            for (setting, reads_all) in [("ON", false), ("OFF", true), ("ON", false)] {
                run(
                    &mut session,
                    &format!("PRAGMA ferrolite_optimizer = {setting}"),
                )
                .unwrap();
                // The node runs the writes of such a session in that session.
                assert_eq!(session.settings().matter(), reads_all);
                session.take_write_lock(session.database().write_queue().try_take().unwrap());
                while session.step(&mut statement).unwrap() == Step::Row {}
                statement.reset().unwrap();
                session.settle(drop);
                // A change of the setting recompiles the statement, which restarts its counter.
                let instructions = statement.instructions();
                assert_eq!(
                    instructions > 2000,
                    reads_all,
                    "{kind} {sql}: {instructions}"
                );
            }
        }
    }
}
