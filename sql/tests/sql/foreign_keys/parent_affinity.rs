//! Child keys are matched with the affinity of the parent column, as in SQLite.

use crate::support::play;

/// The type of a parent key, the type of a child key, and values that match the key 1 under those types.
const TYPES: [(&str, &str, &str); 8] = [
    ("INTEGER PRIMARY KEY", "TEXT", "('1'), (1), ('01'), ('1.0')"),
    ("INTEGER PRIMARY KEY", "", "('1'), (1), ('01'), (1.0)"),
    ("INT PRIMARY KEY", "TEXT", "('1'), (1), ('01'), ('1.0')"),
    ("INT UNIQUE", "BLOB", "('1'), (1), ('01'), (1.0)"),
    ("REAL PRIMARY KEY", "TEXT", "('1'), (1), ('01'), ('1.0')"),
    ("REAL PRIMARY KEY", "", "('1'), (1), ('01'), (1.0)"),
    ("TEXT PRIMARY KEY", "", "('1'), (1), ('1'), (1)"),
    ("TEXT PRIMARY KEY", "INTEGER", "('1'), (1), ('1'), (1)"),
];

/// Runs a script for all types, with and without an index on the child key.
fn play_all(action: &str, script: &str) {
    for (parent, child, ones) in TYPES {
        for index in ["CREATE INDEX by_key ON child(k)", "SELECT 1 => 1"] {
            play(&format!(
                "CREATE TABLE parent(id {parent}, name)
                CREATE TABLE child(k {child} DEFAULT 3 REFERENCES parent(id) {action})
                {index}
                INSERT INTO parent VALUES (1, 'a'), (2, 'b'), (3, 'c')
                INSERT INTO child VALUES {ones}, (2), (NULL)
                {script}
                PRAGMA foreign_key_check
                PRAGMA integrity_check => ok"
            ));
        }
    }
}

/// No child is orphaned, whichever statement deletes its parent.
#[test]
fn deleted_parents() {
    for delete in [
        "DELETE FROM parent WHERE name = 'a'",
        "REPLACE INTO parent VALUES (1, 'd')",
        "UPDATE OR REPLACE parent SET id = 1 WHERE name = 'c'",
    ] {
        play_all(
            "ON DELETE CASCADE",
            &format!(
                "{delete}
                SELECT count(*), count(k) FROM child => 2|1"
            ),
        );
        play_all(
            "ON DELETE SET NULL",
            &format!(
                "{delete}
                SELECT count(*), count(k) FROM child => 6|1"
            ),
        );
    }
    play_all(
        "ON DELETE SET DEFAULT",
        "DELETE FROM parent WHERE name = 'a'
        SELECT count(*), count(k), sum(k) FROM child => 6|5|14",
    );
}

/// A parent that still has children cannot be deleted or changed.
#[test]
fn parents_that_have_to_stay() {
    for action in [
        "",
        "ON DELETE RESTRICT ON UPDATE RESTRICT",
        "DEFERRABLE INITIALLY DEFERRED",
    ] {
        play_all(
            action,
            "DELETE FROM child WHERE rowid <> 3
            DELETE FROM parent WHERE name = 'a' => !FOREIGN KEY constraint failed
            UPDATE parent SET id = 7 WHERE name = 'a' => !FOREIGN KEY constraint failed
            DELETE FROM parent WHERE name = 'b'
            SELECT count(*) FROM parent => 2",
        );
    }
}

/// ON UPDATE actions reach all children.
#[test]
fn parents_that_change() {
    play_all(
        "ON UPDATE CASCADE",
        "UPDATE parent SET id = 7 WHERE name = 'a'
        UPDATE parent SET name = 'e' WHERE name = 'b'
        SELECT count(*), count(k), sum(k) FROM child => 6|5|30",
    );
    play_all(
        "ON UPDATE SET NULL",
        "UPDATE parent SET id = id + 10 WHERE name = 'a'
        SELECT count(*), count(k) FROM child => 6|1",
    );
}

/// DROP TABLE acts like deleting all rows, but fires no triggers.
#[test]
fn dropped_parents() {
    play_all(
        "ON DELETE CASCADE",
        "CREATE TABLE seen(a)
        CREATE TRIGGER gone AFTER DELETE ON parent BEGIN INSERT INTO seen VALUES (1); END
        DROP TABLE parent
        SELECT count(*), count(k) FROM child => 1|0
        SELECT count(*) FROM seen => 0
        CREATE TABLE parent(id PRIMARY KEY)",
    );
}

/// A name with a doubled quote is not mistaken for the table that its first part names.
#[test]
fn dropping_a_table_empties_no_other_table() {
    play(
        r#"CREATE TABLE a(id INTEGER PRIMARY KEY, up REFERENCES a)
        CREATE TABLE "a""b"(x)
        INSERT INTO a VALUES (1, NULL)
        DROP TABLE "a""b"
        SELECT id FROM a => 1"#,
    );
}

/// Child keys are not rewritten when foreign keys are off or the parent key does not change.
#[test]
fn keys_stay_as_they_are_written() {
    play(
        "CREATE TABLE parent(id INTEGER PRIMARY KEY, name)
        CREATE TABLE child(k TEXT REFERENCES parent(id))
        INSERT INTO parent VALUES (1, 'a')
        INSERT INTO child VALUES ('01')
        UPDATE parent SET name = 'b', id = 1
        INSERT INTO parent VALUES (2, 'c')
        DELETE FROM parent WHERE id = 1 => !FOREIGN KEY constraint failed
        SELECT k FROM child => 01
        PRAGMA foreign_keys = OFF
        DELETE FROM parent WHERE id = 1
        SELECT k FROM child => 01
        PRAGMA foreign_key_check => child|1|parent|0",
    );
}

/// Composite keys and self-referencing tables.
#[test]
fn composite_and_self_referencing_keys() {
    play(
        "CREATE TABLE p(a INT, b TEXT, c, PRIMARY KEY (a, b))
        CREATE TABLE c(x TEXT, y, z, FOREIGN KEY (x, y) REFERENCES p(a, b) ON DELETE CASCADE)
        INSERT INTO p VALUES (1, '1', 1), (1, '2', 2)
        INSERT INTO c VALUES ('01', 1, 1), ('1', 1, 2), (1, '1', 3), ('01', '2', 4)
        DELETE FROM p WHERE c = 1
        SELECT z FROM c => 4
        CREATE TABLE tree(id INTEGER PRIMARY KEY, up REFERENCES tree(id) ON DELETE CASCADE)
        INSERT INTO tree VALUES (1, '1'), (2, '1'), (3, 2), (4, '3'), (5, NULL)
        DELETE FROM tree WHERE id = 1
        SELECT id FROM tree => 5",
    );
}
