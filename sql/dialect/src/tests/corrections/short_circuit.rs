//! Tests of `short_circuit`.
#![allow(clippy::indexing_slicing)]

use std::sync::Arc;

use ferrolite_sql_runtime::context::SessionContext;

use crate::tests::{check, database};

#[test]
fn fallible_operands_are_guarded() {
    check(
        &["CREATE TABLE t(a, b)"],
        &[
            (
                "SELECT CASE WHEN json_valid(a) AND json_type(a) = 'array' THEN 1 END FROM t",
                "SELECT CASE WHEN CASE WHEN (json_valid (a)) IS NOT TRUE THEN 0 ELSE json_type (a) = 'array' END THEN 1 END FROM t",
            ),
            (
                "SELECT a FROM t WHERE a = 1 AND abs(b) = 1 OR NOT (b OR abs(a))",
                "SELECT a FROM t WHERE a = 1 AND abs (b) = 1 OR CASE WHEN (NOT (b)) IS NOT TRUE THEN 0 ELSE NOT (abs (a)) END",
            ),
            (
                "SELECT a AND abs(b), CASE WHEN a AND b = 1 THEN abs(b) END FROM t",
                "SELECT a AND abs (b), CASE WHEN a AND b = 1 THEN abs (b) END FROM t",
            ),
        ],
    );
}

/// Generates a condition on three columns. The calls of abs() count as fallible, but do not fail.
fn condition(rng: &mut fastrand::Rng, depth: u32) -> String {
    if depth == 0 || rng.u8(..4) == 0 {
        let leaves = [
            "a",
            "b",
            "c",
            "abs(a)",
            "abs(b)",
            "abs(c) = 1",
            "NULL",
            "abs(1)",
            "0",
        ];
        return leaves[rng.usize(..leaves.len())].to_owned();
    }
    let mut part = || condition(rng, depth - 1);
    let parts = [part(), part(), part()];
    match rng.u8(..6) {
        0 | 1 => format!("({})", parts.join(" AND ")),
        2 | 3 => format!("({})", parts.join(" OR ")),
        4 => format!("NOT ({} AND {})", parts[0], parts[1]),
        _ => format!("NOT {} OR {}", parts[0], parts[1]),
    }
}

/// True, false and NULL keep their meaning after the rewrite, in every kind of condition.
#[test]
fn conditions_keep_their_truth() {
    let connection = database(&[
        "CREATE TABLE v(x)",
        "INSERT INTO v VALUES (0), (1), (NULL)",
        "CREATE TABLE t AS SELECT a.x AS a, b.x AS b, c.x AS c FROM v AS a, v AS b, v AS c",
    ]);
    let client = SessionContext::new(Arc::clone(&connection), Arc::default());
    let mut rng = fastrand::Rng::with_seed(7);
    for round in 0..300 {
        let it = condition(&mut rng, 3);
        let sql = match round % 5 {
            0 => format!("SELECT rowid FROM t WHERE {it}"),
            1 => format!("SELECT CASE WHEN {it} THEN 1 ELSE 2 END FROM t"),
            2 => format!("SELECT a, count(*) FILTER (WHERE {it}) FROM t GROUP BY a"),
            3 => format!("SELECT a, b, c FROM t GROUP BY a, b, c HAVING {it}"),
            _ => format!("SELECT t.rowid, v.x FROM t LEFT JOIN v ON v.x = a AND {it}"),
        };
        let rows = || {
            connection
                .prepare(&sql)
                .and_then(|mut it| it.run_collect_rows())
        };
        let (understood, _) = crate::with_context(&client, sql.as_ptr().addr(), rows);
        assert_eq!(understood.unwrap(), rows().unwrap(), "{sql}");
    }
}
