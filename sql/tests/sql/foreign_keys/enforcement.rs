//! Foreign keys that are violated temporarily, and foreign keys that are never checked.

use crate::support::{open, play, run};

/// Rows of a self-referencing table can be deleted in any order, and a table may be reached from a parent by two paths.
#[test]
fn a_statement_may_violate_a_key_temporarily() {
    for (begin, end) in [("SELECT 1 => 1", "SELECT 1 => 1"), ("BEGIN", "COMMIT")] {
        play(&format!(
            "CREATE TABLE tree(id INTEGER PRIMARY KEY, up INTEGER REFERENCES tree(id))
            CREATE INDEX ups ON tree(up)
            INSERT INTO tree VALUES (1, NULL), (2, 1), (3, 2), (4, NULL), (5, 4)
            {begin}
            DELETE FROM tree WHERE id IN (1, 2) => !FOREIGN KEY constraint failed
            DELETE FROM tree WHERE id < 4
            SELECT changes() => 3
            UPDATE tree SET id = id + 10, up = up + 10
            UPDATE tree SET id = id + 10 => !FOREIGN KEY constraint failed
            {end}
            SELECT * FROM tree => 14|NULL 15|14
            WITH RECURSIVE d(id) AS (SELECT 14 UNION ALL SELECT tree.id FROM tree JOIN d ON up = d.id) DELETE FROM tree WHERE id IN (SELECT id FROM d)
            SELECT count(*), changes() FROM tree => 0|2
            INSERT INTO tree VALUES (1, NULL), (2, 1)
            DROP TABLE tree"
        ));
        play(&format!(
            "CREATE TABLE orders(id INTEGER PRIMARY KEY)
            CREATE TABLE parcels(id INTEGER PRIMARY KEY, o REFERENCES orders ON DELETE CASCADE)
            CREATE TABLE items(id INTEGER PRIMARY KEY, o REFERENCES orders ON DELETE CASCADE, p REFERENCES parcels)
            INSERT INTO orders VALUES (1), (2)
            INSERT INTO parcels VALUES (1, 1), (2, 2)
            INSERT INTO items VALUES (1, 1, 1), (2, 2, 2), (3, 1, 2)
            {begin}
            DELETE FROM orders WHERE id = 1
            DELETE FROM parcels => !FOREIGN KEY constraint failed
            {end}
            SELECT (SELECT count(*) FROM parcels), count(*) FROM items => 1|1
            PRAGMA foreign_key_check"
        ));
    }
}

/// Rows may replace or update earlier rows of the same statement.
#[test]
fn later_rows_resolve_earlier_violations() {
    play(
        "CREATE TABLE parent(id INTEGER PRIMARY KEY)
        CREATE TABLE child(id INTEGER PRIMARY KEY, p REFERENCES parent(id))
        INSERT INTO parent VALUES (1)
        REPLACE INTO child VALUES (1, 7), (1, 1)
        INSERT INTO child VALUES (2, 7), (2, NULL) ON CONFLICT DO UPDATE SET p = excluded.p
        REPLACE INTO child VALUES (3, 1), (3, 7) => !FOREIGN KEY constraint failed
        SELECT * FROM child => 1|1 2|NULL
        INSERT INTO parent VALUES (1), (1) ON CONFLICT DO UPDATE SET id = 5
        SELECT * FROM parent => 1 5
        PRAGMA foreign_key_check",
    );
}

/// Orphans from before foreign keys were enforced do not block other statements.
#[test]
fn old_orphans_block_nothing() {
    play(
        "CREATE TABLE tree(id INTEGER PRIMARY KEY, up REFERENCES tree(id))
        PRAGMA foreign_keys = OFF
        INSERT INTO tree VALUES (1, 77), (2, NULL), (3, 2)
        PRAGMA foreign_keys = ON
        DELETE FROM tree WHERE id = 2 => !FOREIGN KEY constraint failed
        DELETE FROM tree WHERE id > 1
        SELECT * FROM tree => 1|77",
    );
}

/// Keys are compared by their values, although both have the same text.
#[test]
fn an_old_orphan_hides_no_new_one_at_commit() {
    play(
        "CREATE TABLE parent(k REAL PRIMARY KEY)
        CREATE TABLE child(p REAL REFERENCES parent DEFERRABLE INITIALLY DEFERRED)
        PRAGMA foreign_keys = OFF
        INSERT INTO child VALUES (1.0)
        PRAGMA foreign_keys = ON
        BEGIN
        UPDATE child SET p = 1.0000000000000002
        COMMIT => !FOREIGN KEY constraint failed",
    );
}

/// A statement that needs the comparison is refused if the old orphans do not fit in memory.
#[test]
fn too_many_old_orphans_are_reported() {
    play(
        "CREATE TABLE tree(id INTEGER PRIMARY KEY, up REFERENCES tree(id))
        PRAGMA foreign_keys = OFF
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40) INSERT INTO tree SELECT i, zeroblob(1000000) FROM n
        PRAGMA foreign_keys = ON
        INSERT INTO tree VALUES (50, NULL), (51, 50)
        DELETE FROM tree WHERE id >= 50 => !PRAGMA foreign_key_check
        DELETE FROM tree WHERE id < 40
        DELETE FROM tree WHERE id >= 50
        SELECT id FROM tree => 40",
    );
}

/// REPLACE and DROP TABLE succeed despite an invalid foreign key where SQLite does not check that key.
#[test]
fn invalid_keys_that_are_never_checked() {
    play(
        "CREATE TABLE top(id INTEGER PRIMARY KEY, a)
        CREATE TABLE middle(b, t REFERENCES top ON DELETE CASCADE)
        CREATE TABLE low(m REFERENCES middle(b))
        REPLACE INTO top(a) VALUES (1)
        REPLACE INTO top VALUES (1, 2) => !foreign key mismatch
        CREATE TABLE own(a, b REFERENCES own(a))
        CREATE TABLE other(a REFERENCES own(a))
        DROP TABLE own
        SELECT count(*) FROM sqlite_schema WHERE name = 'own' => 0",
    );
}

/// A parent table can be replaced within a transaction if its children's keys are deferred.
#[test]
fn a_table_with_deferred_children_is_dropped() {
    play(
        "CREATE TABLE parent(id INTEGER PRIMARY KEY)
        CREATE TABLE child(p REFERENCES parent DEFERRABLE INITIALLY DEFERRED)
        INSERT INTO parent VALUES (1)
        INSERT INTO child VALUES (1)
        DROP TABLE parent => !FOREIGN KEY constraint failed
        BEGIN
        DROP TABLE parent
        CREATE TABLE parent(id INTEGER PRIMARY KEY)
        COMMIT => !FOREIGN KEY constraint failed
        INSERT INTO parent VALUES (1)
        COMMIT
        SELECT * FROM parent => 1",
    );
}

/// COMMIT fails if a parent was deleted and only some of its children were deleted afterwards.
#[test]
fn remaining_orphans_prevent_the_commit() {
    for index in ["CREATE INDEX by_parent ON child(p)", "SELECT 1 => 1"] {
        for (declared, begin) in [
            ("DEFERRABLE INITIALLY DEFERRED", "SELECT 1 => 1"),
            ("", "PRAGMA defer_foreign_keys = ON"),
        ] {
            let schema = format!(
                "CREATE TABLE parent(id INTEGER PRIMARY KEY)
                CREATE TABLE child(id INTEGER PRIMARY KEY, p INTEGER REFERENCES parent(id) {declared})
                {index}
                INSERT INTO parent VALUES (1), (2)
                INSERT INTO child VALUES (1, 1), (2, 1), (3, 2)
                BEGIN
                {begin}"
            );
            play(&format!(
                "{schema}
                DELETE FROM parent
                DELETE FROM child WHERE p = 1
                COMMIT => !FOREIGN KEY constraint failed
                DELETE FROM child
                COMMIT
                SELECT count(*) FROM parent => 0"
            ));
            play(&format!(
                "{schema}
                UPDATE parent SET id = id + 10
                UPDATE child SET p = 11 WHERE p = 1
                COMMIT => !FOREIGN KEY constraint failed
                ROLLBACK
                SELECT sum(id), (SELECT sum(p) FROM child) FROM parent => 3|4"
            ));
            play(&format!(
                "{schema}
                INSERT INTO child VALUES (4, 5), (5, 5), (6, 5)
                UPDATE parent SET id = 5 WHERE id = 2
                UPDATE child SET p = 5 WHERE p = 2
                COMMIT
                SELECT count(*) FROM child WHERE p = 5 => 4
                INSERT INTO child VALUES (7, 6) => !FOREIGN KEY constraint failed
                PRAGMA foreign_key_check"
            ));
        }
    }
}

/// A child row with a non-numeric key can be deleted although the parent key is numeric.
#[test]
fn a_child_whose_key_is_a_word_is_deleted() {
    play(
        "CREATE TABLE parent(id INTEGER PRIMARY KEY)
        CREATE TABLE child(p REFERENCES parent(id) DEFERRABLE INITIALLY DEFERRED)
        BEGIN
        INSERT INTO child VALUES ('word'), (1)
        DELETE FROM child WHERE p = 'word'
        COMMIT => !FOREIGN KEY constraint failed
        INSERT INTO parent VALUES (1)
        COMMIT
        SELECT p FROM child => 1
        SAVEPOINT s
        INSERT INTO child VALUES ('word')
        RELEASE s => !FOREIGN KEY constraint failed
        DELETE FROM child WHERE p = 'word'
        COMMIT
        SAVEPOINT s
        INSERT INTO child VALUES ('word')
        DELETE FROM child WHERE p = 'word'
        RELEASE s
        SELECT p FROM child => 1
        INSERT INTO child VALUES ('word') => !FOREIGN KEY constraint failed",
    );
}

/// The actions of one deferred key do not hide the orphans of another.
#[test]
fn actions_hide_no_orphan() {
    for action in ["ON DELETE CASCADE", "ON DELETE SET NULL"] {
        for index in ["CREATE INDEX by_parent ON child(p)", "SELECT 1 => 1"] {
            let schema = format!(
                "CREATE TABLE parent(id INTEGER PRIMARY KEY, name UNIQUE)
                CREATE TABLE follower(p INTEGER REFERENCES parent(id) {action} DEFERRABLE INITIALLY DEFERRED)
                CREATE TABLE child(id INTEGER PRIMARY KEY, p INTEGER REFERENCES parent(id) DEFERRABLE INITIALLY DEFERRED)
                {index}
                INSERT INTO parent VALUES (1, 'a'), (2, 'b'), (3, 'c')
                INSERT INTO follower VALUES (1), (1), (1), (2)
                INSERT INTO child VALUES (1, 3), (2, 3)"
            );
            play(&format!(
                "{schema}
                BEGIN
                INSERT INTO follower VALUES (99)
                DELETE FROM parent WHERE id = 1
                COMMIT => !FOREIGN KEY constraint failed
                INSERT INTO parent VALUES (99, 'z')
                COMMIT
                BEGIN
                INSERT INTO child VALUES (3, 3), (4, 77)
                DELETE FROM parent WHERE id = 2
                COMMIT => !FOREIGN KEY constraint failed
                UPDATE child SET id = 5, p = 78 WHERE id = 4
                COMMIT => !FOREIGN KEY constraint failed
                DELETE FROM child WHERE id = 5
                COMMIT
                PRAGMA foreign_key_check"
            ));
            play(&format!(
                "{schema}
                INSERT INTO follower VALUES (3), (3), (3)
                DELETE FROM parent WHERE id = 3 => !FOREIGN KEY constraint failed
                DELETE FROM parent WHERE id = 3 RETURNING id => !FOREIGN KEY constraint failed
                REPLACE INTO parent VALUES (4, 'c') => !FOREIGN KEY constraint failed
                SELECT count(*), count(p) FROM follower => 7|7
                DELETE FROM parent WHERE id < 3 RETURNING name => a b
                SELECT changes(), (SELECT count(p) FROM follower) => 2|3
                PRAGMA foreign_key_check"
            ));
        }
    }
}

/// A parent that REPLACE deletes leaves no orphans.
#[test]
fn a_replaced_parent_leaves_no_orphan() {
    play(
        "CREATE TABLE parent(id INTEGER PRIMARY KEY, name UNIQUE)
        CREATE TABLE child(id INTEGER PRIMARY KEY, p INTEGER REFERENCES parent(id) DEFERRABLE INITIALLY DEFERRED)
        CREATE INDEX by_parent ON child(p)
        INSERT INTO parent VALUES (1, 'a'), (2, 'b')
        INSERT INTO child VALUES (1, 1), (2, 1)
        BEGIN
        REPLACE INTO parent VALUES (3, 'a')
        DELETE FROM child WHERE id = 1
        COMMIT => !FOREIGN KEY constraint failed
        UPDATE child SET p = 3
        REPLACE INTO parent VALUES (3, 'a')
        UPDATE OR REPLACE parent SET name = 'a' WHERE id = 2
        UPDATE child SET p = 2
        COMMIT
        SELECT * FROM parent => 2|a
        INSERT INTO parent VALUES (3, 'c')
        INSERT INTO child VALUES (3, 2), (4, 3)
        REPLACE INTO parent VALUES (2, 'c') => !FOREIGN KEY constraint failed
        REPLACE INTO parent VALUES (2, 'd')
        BEGIN
        INSERT INTO child VALUES (9, 99)
        REPLACE INTO parent VALUES (2, 'e')
        COMMIT => !FOREIGN KEY constraint failed
        ROLLBACK
        PRAGMA foreign_key_check",
    );
}

/// Releasing the savepoint that began a transaction checks deferred keys like COMMIT.
#[test]
fn the_first_savepoint_is_released_like_a_commit() {
    for (begin, end) in [
        ("SAVEPOINT s", "RELEASE SAVEPOINT \"S\""),
        ("BEGIN", "COMMIT"),
    ] {
        play(&format!(
            "CREATE TABLE parent(id INTEGER PRIMARY KEY)
            CREATE TABLE child(id INTEGER PRIMARY KEY, p INTEGER REFERENCES parent(id) DEFERRABLE INITIALLY DEFERRED)
            CREATE INDEX by_parent ON child(p)
            INSERT INTO parent VALUES (1)
            INSERT INTO child VALUES (1, 1), (2, 1)
            {begin}
            SAVEPOINT s
            DELETE FROM parent
            DELETE FROM child WHERE id = 1
            RELEASE s
            SAVEPOINT t
            ROLLBACK TO t
            {end} => !FOREIGN KEY constraint failed
            DELETE FROM child
            {end}
            SELECT count(*) FROM parent => 0"
        ));
    }
}

/// Keys are still enforced in a self-referencing table that is large enough for the other deletion strategy.
#[test]
fn rows_of_large_trees() {
    for index in ["CREATE INDEX ups ON tree(up)", "SELECT 1 => 1"] {
        for (begin, end) in [("SELECT 1 => 1", "SELECT 1 => 1"), ("BEGIN", "COMMIT")] {
            play(&format!(
                "CREATE TABLE tree(id INTEGER PRIMARY KEY, up INTEGER REFERENCES tree(id))
                CREATE TABLE leaf(t INTEGER REFERENCES tree(id))
                {index}
                INSERT INTO tree SELECT value, CASE WHEN value > 1 THEN value / 2 END FROM generate_series(1, 1100)
                INSERT INTO leaf VALUES (1099)
                {begin}
                DELETE FROM tree WHERE id = 5 => !FOREIGN KEY constraint failed
                DELETE FROM tree WHERE id = 1099 => !FOREIGN KEY constraint failed
                DELETE FROM tree WHERE id = 1100
                SELECT changes() => 1
                DELETE FROM tree WHERE id IN (549, 1098) => !FOREIGN KEY constraint failed
                DELETE FROM tree WHERE id IN (548, 1096, 1097)
                SELECT changes(), count(*) FROM tree => 3|1096
                INSERT INTO tree VALUES (1100, 1097) => !FOREIGN KEY constraint failed
                DELETE FROM tree => !FOREIGN KEY constraint failed
                DELETE FROM leaf
                DELETE FROM tree
                SELECT changes(), count(*) FROM tree => 1096|0
                {end}
                PRAGMA foreign_key_check"
            ));
        }
    }
}

/// EXPLAIN works for a DELETE from a large self-referencing table.
#[test]
fn a_large_tree_is_explained() {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE tree(id INTEGER PRIMARY KEY, up INTEGER REFERENCES tree(id))",
        "INSERT INTO tree(id) SELECT value FROM generate_series(1, 1100)",
    ] {
        run(&mut session, sql).unwrap();
    }
    for explain in ["EXPLAIN", "EXPLAIN QUERY PLAN"] {
        let answer = run(&mut session, &format!("{explain} DELETE FROM tree")).unwrap();
        assert!(!answer.is_empty(), "{explain}");
    }
    let count = run(&mut session, "SELECT count(*) FROM tree").unwrap();
    assert_eq!(count, "1100");
}

/// Regression test: the analysis of a REPLACE that triggers SET DEFAULT in the same table did not terminate.
#[test]
fn a_key_with_a_default_that_replaces() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, up INT DEFAULT 2 UNIQUE ON CONFLICT REPLACE REFERENCES t(id) ON DELETE SET DEFAULT)
        INSERT INTO t VALUES (1, NULL), (2, 1), (3, 2), (4, 3)
        REPLACE INTO t VALUES (4, 9) => !FOREIGN KEY constraint failed
        INSERT INTO t VALUES (2, 1) ON CONFLICT(id) DO UPDATE SET up = 9 => !FOREIGN KEY constraint failed
        SELECT count(*) FROM t => 4",
    );
}

/// Regression test: rows of a statement that SQLite rolls back remained as orphans.
#[test]
fn a_key_that_is_no_number_undoes_the_rows_before_it() {
    for (begin, end) in [("SELECT 1 => 1", "SELECT 1 => 1"), ("BEGIN", "COMMIT")] {
        play(&format!(
            "CREATE TABLE t(id INTEGER PRIMARY KEY, up REFERENCES t DEFERRABLE INITIALLY DEFERRED)
            {begin}
            INSERT OR FAIL INTO t VALUES (1, 31), (1.5, 1) => !datatype mismatch
            INSERT OR FAIL INTO t VALUES (1, 1), (1.5, 1) => !datatype mismatch
            SELECT count(*) FROM t => 0
            INSERT OR FAIL INTO t VALUES (1, 1), (1, 2) => !UNIQUE constraint failed: t.id
            {end}
            SELECT count(*) FROM t => 1"
        ));
    }
}

/// Regression test: OR FAIL left orphans when a later row failed.
#[test]
fn or_fail_keeps_no_row_that_violates_a_key() {
    let hurt = "!FOREIGN KEY constraint failed";
    for (begin, end) in [("SELECT 1 => 1", "SELECT 1 => 1"), ("BEGIN", "COMMIT")] {
        play(&format!(
            "CREATE TABLE p(id INTEGER PRIMARY KEY)
            CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p(id), n NOT NULL)
            CREATE TABLE k(id UNIQUE, p REFERENCES p(id))
            INSERT INTO p VALUES (1), (2), (5)
            {begin}
            INSERT OR FAIL INTO c VALUES (1, 7, 1), (2, 1, 1), (1, 1, 1) => {hurt}
            INSERT OR FAIL INTO c VALUES (1, 7, 1), (2, 1, NULL) RETURNING id => {hurt}
            INSERT OR FAIL INTO k VALUES (1, 7), (1, 1) => {hurt}
            SELECT (SELECT count(*) FROM c) + (SELECT count(*) FROM k) => 0
            INSERT OR FAIL INTO c VALUES (1, 1, 1), (2, 2, 1), (1, 1, 1) => !UNIQUE constraint failed: c.id
            SELECT id FROM c => 1 2
            UPDATE OR FAIL p SET id = id + 3 => {hurt}
            SELECT id FROM p => 1 2 5
            PRAGMA foreign_keys = OFF
            {end}"
        ));
    }
    play(
        "CREATE TABLE p(id INTEGER PRIMARY KEY)
        CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p(id))
        PRAGMA foreign_keys = OFF
        INSERT INTO c VALUES (1, 7)
        PRAGMA foreign_keys = ON
        INSERT INTO p VALUES (2)
        INSERT OR FAIL INTO c VALUES (3, 2), (1, 2), (4, 2) => !UNIQUE constraint failed: c.id
        SELECT id FROM c => 1 3",
    );
}

/// Regression test: a migration could not commit if it dropped a child table after changing the parent.
#[test]
fn a_child_is_dropped_before_the_commit() {
    play(
        "CREATE TABLE p(id INTEGER PRIMARY KEY, a)
        CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p(id) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED)
        CREATE TABLE d(p REFERENCES p(id) DEFERRABLE INITIALLY DEFERRED)
        INSERT INTO p VALUES (1, 1), (2, 2)
        INSERT INTO c VALUES (1, 1)
        BEGIN
        UPDATE p SET id = id + 7
        DROP TABLE c
        COMMIT
        SELECT id FROM p => 8 9
        INSERT INTO d VALUES (8)
        BEGIN
        UPDATE p SET id = id + 7
        ALTER TABLE d RENAME COLUMN p TO q
        COMMIT => !FOREIGN KEY constraint failed
        ROLLBACK
        SELECT id FROM p => 8 9",
    );
}

/// The program that the statement had when its run began needed no savepoint.
#[test]
fn a_recompiled_statement_keeps_no_orphan_after_fail() {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE parent(id INTEGER PRIMARY KEY)",
        "CREATE TABLE child(p REFERENCES parent)",
    ] {
        run(&mut session, sql).unwrap();
    }
    let insert = session.prepare("INSERT INTO child VALUES (5), (NULL)");
    let mut insert = insert.unwrap().unwrap();
    let trigger = "CREATE TRIGGER g AFTER INSERT ON child WHEN NEW.p IS NULL BEGIN SELECT RAISE(FAIL, 'stop'); END";
    run(&mut session, trigger).unwrap();
    session.take_write_lock(session.database().write_queue().try_take().unwrap());
    let error = session.step(&mut insert).unwrap_err();
    session.settle(drop);
    assert_eq!(error.to_string(), "FOREIGN KEY constraint failed");
    assert_eq!(run(&mut session, "SELECT * FROM child").unwrap(), "");
}

#[test]
fn other_sessions_do_not_inherit_deferred_keys() {
    let (_directory, database, mut session) = open();
    for sql in [
        "CREATE TABLE parent(id INTEGER PRIMARY KEY)",
        "SAVEPOINT migration",
        "PRAGMA defer_foreign_keys = ON",
        "CREATE TABLE child(p REFERENCES parent ON DELETE RESTRICT)",
        "INSERT INTO child VALUES (NULL)",
        "RELEASE migration",
    ] {
        run(&mut session, sql).unwrap();
    }
    let mut other = database.connect().unwrap();
    let action = run(
        &mut other,
        "SELECT on_delete FROM pragma_foreign_key_list('child')",
    );
    assert_eq!(action.unwrap(), "RESTRICT");
    run(&mut other, "BEGIN").unwrap();
    let error = run(&mut other, "INSERT INTO child VALUES (1)").unwrap_err();
    assert_eq!(error.to_string(), "FOREIGN KEY constraint failed");
}
