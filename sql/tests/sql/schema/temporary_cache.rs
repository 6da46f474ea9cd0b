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

/// Prepared statements are recompiled whenever a temporary table appears or disappears.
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

/// A deferred transaction could not write if compiling its first statement took a snapshot.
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

/// A partly read query is unaffected when its session compiles another statement.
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

/// ORMs look for a temporary table before they create a permanent one. The lookup opens an empty temporary database.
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

/// The engine protects the schema tables only under their permanent names.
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

/// The `unoptimized` form of `tests/sql` would test nothing if the setting had no effect.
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
                assert_eq!(session.settings().affect_statements(), reads_all);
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

/// The engine by itself compares and counts the foreign keys of temporary tables incorrectly.
#[test]
fn temporary_tables_keep_no_orphans() {
    play(
        "CREATE TEMP TABLE p(id INTEGER PRIMARY KEY, name UNIQUE)
        CREATE TEMP TABLE typed(p TEXT REFERENCES p ON DELETE CASCADE)
        CREATE TEMP TABLE later(p INTEGER REFERENCES p DEFERRABLE INITIALLY DEFERRED)
        CREATE INDEX by_parent ON later(p)
        INSERT INTO p VALUES (1, 'a'), (2, 'b'), (3, 'c')
        INSERT INTO typed VALUES ('01'), ('03')
        INSERT INTO later VALUES (2), (2)
        DELETE FROM p WHERE id = 1
        REPLACE INTO p VALUES (4, 'c')
        SELECT count(*) FROM typed => 0
        BEGIN
        DELETE FROM p WHERE id = 2
        DELETE FROM later WHERE rowid = 1
        COMMIT => !FOREIGN KEY constraint failed
        ROLLBACK
        CREATE TEMP TABLE defaulted(p INTEGER DEFAULT 2 REFERENCES p ON DELETE SET DEFAULT)
        INSERT INTO defaulted VALUES (4)
        DELETE FROM later
        DROP TABLE p => !FOREIGN KEY constraint failed
        PRAGMA temp.foreign_key_check =>
        SELECT name FROM sqlite_temp_schema WHERE type = 'trigger' =>",
    );
}

/// Keys are enforced in temporary tables that only a trigger on a permanent table writes to.
#[test]
fn a_trigger_on_a_permanent_table_keeps_no_orphans() {
    play(
        "CREATE TABLE gone(id)
        CREATE TEMP TABLE p(id INTEGER PRIMARY KEY)
        INSERT INTO p VALUES (1)
        CREATE TEMP TABLE c(p TEXT REFERENCES p ON DELETE CASCADE)
        INSERT INTO c VALUES ('01')
        CREATE TEMP TRIGGER g AFTER INSERT ON gone BEGIN DELETE FROM p WHERE id = new.id; END
        BEGIN
        INSERT INTO gone VALUES (1)
        COMMIT
        SELECT count(*) FROM c => 0",
    );
}

/// A rollback resets the engine's temporary schema to what was loaded earlier.
#[test]
fn corrections_follow_rollbacks() {
    play(
        "CREATE TEMP TABLE p(id INTEGER PRIMARY KEY)
        CREATE TEMP TABLE c(p INTEGER REFERENCES p)
        CREATE TEMP VIEW v AS SELECT id FROM p
        BEGIN
        PRAGMA defer_foreign_keys = ON
        INSERT INTO c VALUES (1)
        CREATE TEMP TABLE more(a)
        INSERT INTO p VALUES (1)
        COMMIT
        BEGIN
        CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO p VALUES (new.id); END
        INSERT INTO v VALUES (2)
        SELECT * FROM v => 1 2
        ROLLBACK
        INSERT INTO v VALUES (2) => !cannot modify v because it is a view
        BEGIN
        INSERT INTO c VALUES (7) => !FOREIGN KEY constraint failed
        INSERT INTO c VALUES (json('bad')) => !malformed JSON
        INSERT INTO more VALUES (1)
        COMMIT
        SELECT * FROM c, more => 1|1
        PRAGMA temp.integrity_check => ok",
    );
}

/// A view in a temporary trigger is rewritten like any other, and follows the changes of this and other sessions.
#[test]
fn a_temporary_trigger_reads_the_current_view() {
    let (_directory, database, mut session) = open();
    let mut other = database.connect().unwrap();
    // Without the rules, the concatenation of two blobs is a blob.
    let define = |session: &mut Session, kind: &str, digit: u8| {
        run(session, "DROP VIEW IF EXISTS v").unwrap();
        let view = format!("CREATE {kind} v AS SELECT x'76' || x'3{digit}' AS a");
        run(session, &view).unwrap();
    };
    let fire = |session: &mut Session| {
        run(session, "INSERT INTO t VALUES (1)").unwrap();
        run(session, "SELECT a FROM log ORDER BY rowid DESC LIMIT 1").unwrap()
    };
    define(&mut session, "VIEW", 1);
    for sql in [
        "CREATE TABLE t(a)",
        "CREATE TABLE log(a)",
        "CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log SELECT a FROM \"V\"; END",
    ] {
        run(&mut session, sql).unwrap();
    }
    assert_eq!(fire(&mut session), "v1");
    define(&mut other, "VIEW", 2);
    assert_eq!(fire(&mut session), "v2");

    run(&mut session, "BEGIN").unwrap();
    define(&mut other, "VIEW", 3);
    assert_eq!(fire(&mut session), "v3");
    define(&mut session, "VIEW", 4);
    assert_eq!(fire(&mut session), "v4");
    run(&mut session, "ROLLBACK").unwrap();
    assert_eq!(fire(&mut session), "v3");

    define(&mut session, "TEMP VIEW", 5);
    assert_eq!(fire(&mut session), "v5");
    run(&mut session, "ALTER TABLE log RENAME TO history").unwrap();
    run(&mut session, "ALTER TABLE history RENAME TO log").unwrap();
    let text = run(
        &mut session,
        "SELECT sql FROM sqlite_temp_schema WHERE name = 'g'",
    );
    assert!(text.unwrap().ends_with("FROM \"V\"; END"));
    run(&mut session, "DROP VIEW v").unwrap();
    let error = run(&mut session, "INSERT INTO t VALUES (1)").unwrap_err();
    assert!(error.to_string().contains("no such table"), "{error}");
}
