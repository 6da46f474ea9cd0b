//! A session that has not asked for foreign key actions loses no child rows.

use ferrolite_sql_text::settings::ForeignKeyActions;

use crate::support::{open, play, run, run_prepared};

const REFUSE: &str = "PRAGMA ferrolite_foreign_key_actions = refuse";
const REFUSED: &str = "!FOREIGN KEY action refused";

/// Parent 1 has a child, and parents 0 and 2 have none.
fn schema(child_column: &str) -> String {
    format!(
        "CREATE TABLE p(id INTEGER PRIMARY KEY, name UNIQUE ON CONFLICT REPLACE)
        CREATE TABLE c({child_column})
        CREATE TABLE deleting(id)
        CREATE TABLE replacing(id)
        CREATE TRIGGER d AFTER INSERT ON deleting BEGIN DELETE FROM p WHERE id = NEW.id; END
        CREATE TRIGGER r AFTER INSERT ON replacing BEGIN REPLACE INTO p VALUES (NEW.id, 'new'); END
        INSERT INTO p VALUES (0, 'zero'), (1, 'one'), (2, 'two')
        INSERT INTO c VALUES (1)"
    )
}

/// Each statement is refused, is undone as a whole, and leaves its transaction open.
#[test]
fn every_spelling() {
    let statements = [
        "DROP TABLE p",
        "DELETE FROM p",
        "DELETE FROM p WHERE id = 1",
        "DELETE FROM p RETURNING id",
        "REPLACE INTO p VALUES (0, 'first'), (1, 'new')",
        "WITH v AS (SELECT 1, 'new') INSERT OR REPLACE INTO p SELECT * FROM v",
        "INSERT INTO p VALUES (7, 'seven'), (8, 'one')",
        "UPDATE OR REPLACE p SET id = 1 WHERE id = 2",
        "UPDATE p SET name = 'one' WHERE id = 2",
        "INSERT INTO deleting VALUES (0), (1)",
        "INSERT OR FAIL INTO deleting VALUES (1)",
        "INSERT OR IGNORE INTO deleting VALUES (0), (1)",
        "INSERT INTO replacing VALUES (1)",
    ];
    let state = "SELECT group_concat(name), (SELECT * FROM c), (SELECT count(*) FROM deleting) FROM (SELECT name FROM p ORDER BY id) => zero,one,two|1|0";
    let checks = statements.map(|sql| format!("{sql} => {REFUSED}\n{state}"));
    let checks = checks.join("\n");
    for column in [
        "p REFERENCES p ON DELETE CASCADE",
        "p UNIQUE REFERENCES p ON DELETE SET NULL",
        "p DEFAULT 2 REFERENCES p ON DELETE SET DEFAULT",
        "p TEXT REFERENCES p ON DELETE CASCADE",
        "p REFERENCES p ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED",
    ] {
        play(&format!(
            "{}
            {REFUSE}
            {checks}
            BEGIN
            PRAGMA foreign_keys = OFF
            PRAGMA foreign_keys = ON
            {checks}
            PRAGMA defer_foreign_keys = ON
            {checks}
            COMMIT
            PRAGMA recursive_triggers = ON
            {checks}",
            schema(column)
        ));
    }
}

#[test]
fn statements_that_lose_no_child_row_run() {
    play(&format!(
        "{}
        {REFUSE}
        DELETE FROM p WHERE id = 0
        REPLACE INTO p VALUES (2, 'again')
        INSERT INTO p VALUES (1, 'new') ON CONFLICT (id) DO UPDATE SET name = 'new'
        UPDATE p SET id = 5 WHERE id = 1
        SELECT * FROM c => 5
        INSERT INTO c VALUES (9) => !FOREIGN KEY constraint failed
        DELETE FROM c
        DROP TABLE p",
        schema("p REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE")
    ));
}

#[test]
fn the_pragma_decides() {
    for (value, children) in [("ON", 0), ("OFF", 1)] {
        play(&format!(
            "{}
            {REFUSE}
            PRAGMA foreign_keys = {value}
            DROP TABLE p
            SELECT count(*) FROM c => {children}",
            schema("p REFERENCES p ON DELETE CASCADE")
        ));
    }
}

#[test]
fn only_drop_table() {
    for column in ["p", "p TEXT"] {
        play(&format!(
            "{}
            PRAGMA ferrolite_foreign_key_actions = refuse_in_drop
            DROP TABLE p => {REFUSED}
            DELETE FROM p
            SELECT count(*) FROM c => 0",
            schema(&format!("{column} REFERENCES p ON DELETE CASCADE"))
        ));
    }
}

#[test]
fn other_kinds_of_tables() {
    for (kind, child, options) in [
        ("TEMP", "p", ""),
        ("", "p", "WITHOUT ROWID"),
        ("", r#""""p""#, ""),
    ] {
        play(&format!(
            "CREATE {kind} TABLE p(id INT PRIMARY KEY) {options}
            CREATE {kind} TABLE c({child} INT PRIMARY KEY REFERENCES p ON DELETE CASCADE) {options}
            INSERT INTO p VALUES (1)
            INSERT INTO c VALUES (1)
            {REFUSE}
            DELETE FROM p => {REFUSED}
            DROP TABLE p => !FOREIGN KEY
            SELECT count(*) FROM c, p => 1"
        ));
    }
}

/// The rows of a dropped table are meant to go.
#[test]
fn a_tree() {
    play(&format!(
        "CREATE TABLE tree(id INTEGER PRIMARY KEY, up REFERENCES tree ON DELETE CASCADE)
        CREATE INDEX ups ON tree(up)
        INSERT INTO tree SELECT value, nullif(value / 2, 0) FROM generate_series(1, 1100)
        {REFUSE}
        DELETE FROM tree WHERE id < 3 => {REFUSED}
        REPLACE INTO tree VALUES (2, 1) => {REFUSED}
        SELECT count(*) FROM tree => 1100
        DROP TABLE tree"
    ));
}

#[test]
fn a_prepared_statement_follows_the_setting() {
    let (_directory, _database, mut session) = open();
    for sql in schema("p REFERENCES p ON DELETE CASCADE").lines() {
        run(&mut session, sql).unwrap();
    }
    let mut delete = session.prepare("DELETE FROM p").unwrap().unwrap();
    session.set_foreign_key_actions(ForeignKeyActions::Refuse);
    session.take_write_lock(session.database().write_queue().try_take().unwrap());
    let error = session.step(&mut delete).unwrap_err();
    assert!(error.to_string().contains("rows of c."), "{error}");
    session.settle(drop);
    session.set_foreign_key_actions(ForeignKeyActions::Run);
    run_prepared(&mut session, &mut delete);
    assert_eq!(run(&mut session, "SELECT count(*) FROM c").unwrap(), "0");
}
