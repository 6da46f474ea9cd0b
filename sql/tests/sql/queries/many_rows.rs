//! Windows, recursive queries and index builds that avoid B-tree operations.

use crate::support::{open, run};
use ferrolite_sql::{Session, Step};

/// Fills tables with duplicates, NULLs, and values that are equal but distinguishable.
fn fill(session: &mut Session, rows: usize) {
    for sql in [
        "CREATE TABLE t(id INTEGER PRIMARY KEY, k, n TEXT COLLATE NOCASE, f INT)",
        &format!(
            "INSERT INTO t SELECT value, CASE value % 5 WHEN 0 THEN NULL WHEN 1 THEN value % 9 * 1.0
                WHEN 2 THEN 'k' || (value % 4) ELSE value % 9 END, char(65 + value % 3 + value % 2 * 32), value % 7
            FROM generate_series(1, {rows})"
        ),
        "CREATE INDEX t_k ON t(k, f)",
        "CREATE INDEX t_n ON t(n)",
    ] {
        run(session, sql).unwrap();
    }
}

/// Returns the rows of a query with their types, and its number of instructions.
fn measure(session: &Session, sql: &str) -> (Vec<String>, u64) {
    let mut statement = session.prepare(sql).unwrap().unwrap();
    let mut rows = Vec::new();
    while session.step(&mut statement).unwrap() == Step::Row {
        rows.push(format!("{:?}", statement.row().collect::<Vec<_>>()));
    }
    (rows, statement.instructions())
}

/// Asserts that the optimizer changes neither the rows nor their order, and returns the instructions with it.
fn compare(session: &mut Session, sql: &str) -> u64 {
    run(session, "PRAGMA ferrolite_optimizer = OFF").unwrap();
    let (expected, _) = measure(session, sql);
    run(session, "PRAGMA ferrolite_optimizer = ON").unwrap();
    let (rows, instructions) = measure(session, sql);
    assert_eq!(rows, expected, "{sql}");
    instructions
}

#[test]
fn each_frame_has_the_same_rows() {
    let (_directory, _database, mut session) = open();
    fill(&mut session, 30);
    let bounds = [
        "UNBOUNDED PRECEDING",
        "3 PRECEDING",
        "1 PRECEDING",
        "CURRENT ROW",
        "2 FOLLOWING",
        "UNBOUNDED FOLLOWING",
    ];
    for unit in ["ROWS", "RANGE", "GROUPS"] {
        for (nth, start) in bounds[..5].iter().enumerate() {
            for end in &bounds[nth.max(1)..] {
                let frame = format!("{unit} BETWEEN {start} AND {end}");
                let sql = format!(
                    "SELECT id, group_concat(id) OVER w, max(f) OVER w FROM t
                    WINDOW w AS (PARTITION BY id % 2 ORDER BY k {frame})"
                );
                let instructions = compare(&mut session, &sql);
                assert!(instructions < 8000, "{instructions}: {sql}");
            }
        }
    }
    for sql in [
        "SELECT count(*) OVER () FROM t",
        "SELECT row_number() OVER (), rank() OVER (ORDER BY n), ntile(4) OVER (PARTITION BY f) FROM t",
        "SELECT sum(f) OVER (ORDER BY id ROWS BETWEEN 1 PRECEDING AND 2 PRECEDING) FROM t",
        "SELECT count(*) OVER (PARTITION BY f), k FROM t WHERE id < 0",
        "SELECT (SELECT sum(id) OVER (ORDER BY f) FROM t WHERE id > o.id LIMIT 1 OFFSET 2) FROM t AS o",
    ] {
        compare(&mut session, sql);
    }
}

#[test]
fn a_recursion_keeps_its_order() {
    let (_directory, _database, mut session) = open();
    fill(&mut session, 60);
    for sql in [
        "WITH RECURSIVE r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 9) SELECT i FROM r",
        "WITH RECURSIVE r(i, k) AS (VALUES (3, 0), (2, 0) UNION ALL SELECT id, t.k FROM r JOIN t ON id / 3 = i) SELECT * FROM r",
        "WITH RECURSIVE r(i) AS (SELECT 1 UNION SELECT i * 2 % 29 FROM r UNION SELECT i * 3 % 29 FROM r) SELECT i FROM r",
        "WITH RECURSIVE r(i) AS (SELECT 1 WHERE 0 UNION ALL SELECT i FROM r) SELECT i FROM r",
        "SELECT (WITH RECURSIVE r(i) AS (SELECT f UNION ALL SELECT i + 1 FROM r UNION ALL SELECT i * 2 FROM r LIMIT 5 OFFSET 1)
            SELECT group_concat(i) FROM r) FROM t",
    ] {
        let instructions = compare(&mut session, sql);
        assert!(instructions < 40_000, "{instructions}: {sql}");
    }
}

/// The engine's sort is not stable once it spills.
#[test]
fn sorts_that_spill_keep_their_ties_in_order() {
    let (_directory, _database, mut session) = open();
    fill(&mut session, 600);
    run(&mut session, "PRAGMA cache_size = 1").unwrap();
    let wide = "printf('%2000s', n) COLLATE NOCASE";
    compare(
        &mut session,
        &format!("SELECT id, count({wide}) OVER (ORDER BY id ROWS 200 PRECEDING) FROM t"),
    );
    compare(
        &mut session,
        &format!(
            "WITH RECURSIVE r(i, w) AS (SELECT id, {wide} FROM t UNION ALL SELECT -i, w FROM r WHERE i > 0) SELECT i FROM r"
        ),
    );
    for definition in [
        format!("INDEX a ON t({wide})"),
        format!("INDEX b ON t(k DESC, {wide}) WHERE f > 1"),
        format!("UNIQUE INDEX c ON t({wide}, nullif(id % 2, 0) * id DESC)"),
    ] {
        run(&mut session, &format!("CREATE {definition}")).unwrap();
    }
    run(&mut session, "REINDEX t_n").unwrap();
    assert_eq!(run(&mut session, "PRAGMA integrity_check").unwrap(), "ok");
    assert!(run(&mut session, "CREATE UNIQUE INDEX d ON t(n)").is_err());
}
