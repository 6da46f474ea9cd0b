//! Changing a parent row does not scan its child tables if an index begins with their key.

use ferrolite_sql::{Session, Step};

use crate::support::{open, run};

const CHILDREN: u64 = 600;

/// Returns the outcome of a write and its number of instructions, and rolls it back.
fn attempt(session: &mut Session, sql: &str) -> (Result<Step, String>, u64) {
    run(session, "BEGIN IMMEDIATE").unwrap();
    let mut statement = session.prepare(sql).unwrap().unwrap();
    let outcome = session.step(&mut statement).map_err(|it| it.to_string());
    let instructions = statement.instructions();
    drop(statement);
    run(session, "ROLLBACK").unwrap();
    (outcome, instructions)
}

/// Checks that writes to the parent 7, which has children, and to the parent 0, which has none, end as they do
/// with a scan. Returns the largest number of instructions.
fn cost(key: &str, child: &str, index: &str) -> u64 {
    let (_directory, _database, mut session) = open();
    for sql in [
        &format!("CREATE TABLE p(k {key}, j INT, UNIQUE (k, j))"),
        &format!("CREATE TABLE c{child}"),
        index,
        &format!(
            "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < {CHILDREN}) \
             INSERT INTO p SELECT i, i FROM n"
        ),
        "INSERT INTO c SELECT j, j FROM p WHERE j > 0",
    ] {
        run(&mut session, sql).unwrap();
    }
    let mut most = 0;
    for (sql, succeeds) in [
        ("REPLACE INTO p VALUES (7, 7)", true),
        ("DELETE FROM p WHERE k = 0", true),
        ("DELETE FROM p WHERE k = 7", false),
        ("UPDATE p SET k = -1 WHERE k = 0", true),
        ("UPDATE p SET k = -1 WHERE k = 7", false),
    ] {
        session.trace_rules(&["child_index"]).unwrap();
        let (scanned, _) = attempt(&mut session, sql);
        session.trace_rules(&[]).unwrap();
        let (outcome, instructions) = attempt(&mut session, sql);
        assert_eq!(outcome, scanned, "{sql} with {child}");
        assert_eq!(outcome.is_ok(), succeeds, "{sql} with {child}");
        most = most.max(instructions);
    }
    most
}

#[test]
fn children_are_found_by_a_prefix_of_an_index() {
    const ROWID: &str = "INTEGER PRIMARY KEY";
    for (key, child, index) in [
        (
            ROWID,
            "(k INT REFERENCES p, j)",
            "CREATE INDEX i ON c(k, j)",
        ),
        (
            ROWID,
            "(k REAL REFERENCES p, j)",
            "CREATE INDEX i ON c(k DESC, j)",
        ),
        (ROWID, "(k INTEGER PRIMARY KEY REFERENCES p, j)", "SELECT 1"),
        (
            ROWID,
            "(k INT REFERENCES p, j, PRIMARY KEY (k, j)) WITHOUT ROWID",
            "SELECT 1",
        ),
        (
            "TEXT COLLATE NOCASE PRIMARY KEY",
            "(k TEXT REFERENCES p, j)",
            "CREATE INDEX i ON c(k COLLATE NOCASE, j)",
        ),
        (
            ROWID,
            "(k INT, j INT, FOREIGN KEY (k, j) REFERENCES p(k, j))",
            "CREATE INDEX i ON c(j, k)",
        ),
        (
            ROWID,
            "(k INT, j INT, FOREIGN KEY (k, j) REFERENCES p(k, j))",
            "CREATE INDEX i ON c(j)",
        ),
    ] {
        let instructions = cost(key, child, index);
        assert!(instructions < CHILDREN, "{instructions}: {child}, {index}");
    }
}

#[test]
fn children_in_the_same_table_are_found_by_an_index() {
    for columns in ["up", "up, n"] {
        let (_directory, _database, mut session) = open();
        for sql in [
            "CREATE TABLE t(id INTEGER PRIMARY KEY, up INT REFERENCES t, n)",
            &format!("CREATE INDEX i ON t({columns})"),
            &format!(
                "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {CHILDREN}) \
                 INSERT INTO t SELECT i, nullif(i / 2, 0), i FROM n"
            ),
        ] {
            run(&mut session, sql).unwrap();
        }
        for (sql, succeeds) in [
            ("REPLACE INTO t VALUES (7, 1, 0)", true),
            ("DELETE FROM t WHERE id = 500", true),
            ("DELETE FROM t WHERE id = 7", false),
        ] {
            let (outcome, instructions) = attempt(&mut session, sql);
            assert_eq!(outcome.is_ok(), succeeds, "{sql}");
            assert!(instructions < CHILDREN, "{instructions}: {sql}");
        }
    }
}

#[test]
fn an_index_that_may_miss_children_is_not_used() {
    for (key, child, index) in [
        (
            "INTEGER PRIMARY KEY",
            "(k TEXT REFERENCES p, j)",
            "CREATE INDEX i ON c(k, j)",
        ),
        (
            "INT PRIMARY KEY",
            "(k INT REFERENCES p, j)",
            "CREATE INDEX i ON c(k, j) WHERE j > 9",
        ),
        (
            "TEXT COLLATE NOCASE PRIMARY KEY",
            "(k TEXT REFERENCES p, j)",
            "CREATE INDEX i ON c(k, j)",
        ),
    ] {
        assert!(cost(key, child, index) > CHILDREN, "{child}, {index}");
    }
}
