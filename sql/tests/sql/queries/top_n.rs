//! Top-N queries: ORDER BY with a small LIMIT.

use std::fmt::Write as _;

use crate::support::{open, run};
use fastrand::Rng;
use ferrolite_sql::{Session, Step, ValueRef};

const KEYS: [&str; 8] = ["NULL", "0", "-1", "2.5", "'a'", "'B'", "'b'", "x'00'"];

fn fill(session: &mut Session, rng: &mut Rng, rows: usize) {
    run(
        session,
        "CREATE TABLE t(id INTEGER PRIMARY KEY, k, n TEXT COLLATE NOCASE, f INT)",
    )
    .unwrap();
    run(session, "CREATE TABLE u(t_id INT, w)").unwrap();
    run(session, "CREATE INDEX u_t ON u(t_id)").unwrap();
    run(session, "CREATE INDEX t_f ON t(f)").unwrap();
    run(session, "CREATE VIEW both AS SELECT t.id, t.f, t.k, u.w, u.rowid AS u FROM u JOIN t ON t.id = u.t_id").unwrap();
    let mut values = [String::new(), String::new()];
    for row in 0..rows {
        let key = if rng.bool() {
            (*rng.choice(&KEYS).unwrap()).to_owned()
        } else {
            rng.i32(-99..99).to_string()
        };
        let comma = if row == 0 { "" } else { ", " };
        write!(values[0], "{comma}({row}, {key}, {key}, {})", rng.u8(0..4)).unwrap();
        write!(values[1], "{comma}({}, {key})", rng.usize(0..rows)).unwrap();
    }
    for (table, values) in ["t", "u"].iter().zip(values) {
        run(session, &format!("INSERT INTO {table} VALUES {values}")).unwrap();
    }
}

fn rows(session: &Session, sql: &str, params: &[i64]) -> Vec<String> {
    let mut statement = session.prepare(sql).unwrap().unwrap();
    let mut rows = Vec::new();
    // State from the first run must not affect the second.
    for _ in 0..2 {
        rows.clear();
        statement
            .bind(params.iter().map(|param| ValueRef::Integer(*param)))
            .unwrap();
        while session.step(&mut statement).unwrap() == Step::Row {
            rows.push(format!("{:?}", statement.row().collect::<Vec<_>>()));
        }
        statement.reset().unwrap();
    }
    rows
}

/// A query with LIMIT returns a prefix of the rows of the query without it.
#[test]
fn the_first_rows_are_those_of_all_rows() {
    let mut rng = Rng::with_seed(7);
    for size in [3, 40, 300] {
        let (_directory, _database, mut session) = open();
        fill(&mut session, &mut rng, size);
        for query in [
            "SELECT id, k FROM t ORDER BY k, id",
            "SELECT id, k AS s FROM t WHERE f > 0 ORDER BY s DESC, id",
            "SELECT k, id FROM t ORDER BY 1, 2 DESC",
            "SELECT id FROM t ORDER BY n, id",
            "SELECT id, k FROM t ORDER BY k NULLS LAST, id",
            "SELECT DISTINCT k, f FROM t ORDER BY k, f",
            "SELECT f, max(k) AS k FROM t GROUP BY f ORDER BY k, f",
            "SELECT t.id, u.w FROM t JOIN u ON u.t_id = t.id AND u.w > t.f ORDER BY t.k, t.id, u.rowid",
            "SELECT t.id, u.w FROM t JOIN u ON u.t_id = t.id WHERE t.f <> 2 ORDER BY u.w DESC, t.id, u.rowid",
            "SELECT t.id, u.w FROM t LEFT JOIN u ON u.t_id = t.id ORDER BY u.w, t.id, u.rowid",
            "SELECT t.id, u.w FROM t LEFT JOIN u ON u.t_id = t.id ORDER BY t.k DESC, t.id, u.rowid",
            "SELECT id, k FROM t WHERE k IN (SELECT w FROM u) ORDER BY f, id",
            "SELECT id, k FROM t WHERE f = 1 ORDER BY id DESC",
            "SELECT -id AS id, k FROM t WHERE f = 1 ORDER BY id",
            "SELECT * FROM both ORDER BY u",
            "SELECT * FROM both WHERE f = 2 ORDER BY u DESC",
            "SELECT * FROM both WHERE f <> 2 ORDER BY k, u",
            "SELECT t.id, t.f, u.w FROM t, u WHERE u.t_id = t.id AND t.k > 'a' ORDER BY t.f DESC, t.id, u.rowid",
            "SELECT id, (SELECT w FROM u ORDER BY w, rowid LIMIT 1) FROM t ORDER BY k, id",
            "SELECT id, k FROM t ORDER BY f",
            "SELECT id FROM t ORDER BY n DESC NULLS FIRST, k COLLATE NOCASE",
            "SELECT id FROM t ORDER BY -id",
            "SELECT id FROM t ORDER BY CASE WHEN f > 1 THEN k ELSE 0 END, 'constant', id DESC",
            "SELECT DISTINCT k FROM t ORDER BY -id",
            "SELECT k, count(*) FROM t GROUP BY k ORDER BY 2 DESC",
            "SELECT k, count(*) + (SELECT count(*) FROM u WHERE w = k) FROM t GROUP BY k ORDER BY -min(id)",
            "SELECT id, sum(id) OVER (ORDER BY k, id) AS s FROM t ORDER BY s DESC, id",
            "SELECT t.id, u.w FROM u RIGHT JOIN t ON u.t_id = t.id ORDER BY t.k, t.id, u.rowid",
            "SELECT t.id, u.w FROM t FULL JOIN u ON u.w = t.id ORDER BY t.k DESC, t.id, u.rowid",
            "SELECT id, (SELECT max(w) FROM u WHERE t_id = id), (SELECT count(*) FROM u WHERE t_id = id) AS c FROM t ORDER BY c DESC, id",
            "SELECT t.id, EXISTS (SELECT 1 FROM u WHERE t_id = t.f) FROM t LEFT JOIN u ON u.t_id = t.id ORDER BY u.w DESC, t.id, u.rowid",
            "WITH c AS (SELECT id, f AS k FROM t) SELECT id, k FROM c ORDER BY k, id",
        ] {
            let all = rows(&session, query, &[]);
            for (limit, offset) in [
                (0, 0),
                (1, 0),
                (5, 0),
                (7, 3),
                (-1, 2),
                (5, -1),
                (20_000, 0),
            ] {
                let skipped = usize::try_from(offset).unwrap_or(0);
                let wanted = usize::try_from(limit).unwrap_or(usize::MAX);
                let wanted: Vec<_> = all.iter().skip(skipped).take(wanted).cloned().collect();
                let some = rows(
                    &session,
                    &format!("{query} LIMIT ? OFFSET ?"),
                    &[limit, offset],
                );
                assert_eq!(some, wanted, "{query}: {limit}, {offset}");
                let some = rows(
                    &session,
                    &format!("{query} LIMIT {limit} OFFSET {offset}"),
                    &[],
                );
                assert_eq!(some, wanted, "{query}: {limit}, {offset}");
            }
        }
    }
}

/// A top-N query does not sort all rows.
#[test]
fn few_rows_are_sorted_for_a_few() {
    let (_directory, _database, mut session) = open();
    run(
        &mut session,
        "CREATE TABLE t(id INTEGER PRIMARY KEY, at INT, name TEXT)",
    )
    .unwrap();
    run(&mut session, "INSERT INTO t SELECT value, value * 7919 % 10007, 'n' || value FROM generate_series(1, 3000)").unwrap();
    let instructions = |sql: &str| {
        let mut statement = session.prepare(sql).unwrap().unwrap();
        while session.step(&mut statement).unwrap() == Step::Row {}
        statement.instructions()
    };
    let one = instructions("SELECT count(*) FROM t WHERE length(name) = 0");
    for order in ["at", "at DESC", "2, id"] {
        let sorted = instructions(&format!(
            "SELECT id, at, name FROM t ORDER BY {order} LIMIT 5"
        ));
        // Sorting a row takes at least five more instructions.
        assert!(sorted < one + 3000 / 2, "{order}: {sorted} and {one}");
    }
}

/// 1,000 items in a scattered order, and 1,000 notes on 10 of them.
fn fill_items(session: &mut Session) {
    for sql in [
        "CREATE TABLE item(id INTEGER PRIMARY KEY, kind INT, at INT, name TEXT COLLATE NOCASE)",
        "INSERT INTO item SELECT value, value % 10, value * 7919 % 1009, 'n' || (value * 31 % 997) FROM generate_series(1, 1000)",
        "CREATE TABLE note(item INT)",
        "INSERT INTO note SELECT kind FROM item",
        "CREATE INDEX note_item ON note(item)",
    ] {
        run(session, sql).unwrap();
    }
}

/// Returns the instructions of a query, after checking that the optimizer does not change its rows.
fn checked_instructions(session: &mut Session, sql: &str) -> u64 {
    run(session, "PRAGMA ferrolite_optimizer = OFF").unwrap();
    let expected = run(session, sql).unwrap();
    run(session, "PRAGMA ferrolite_optimizer = ON").unwrap();
    assert_eq!(run(session, sql).unwrap(), expected, "{sql}");
    let mut statement = session.prepare(sql).unwrap().unwrap();
    while session.step(&mut statement).unwrap() == Step::Row {}
    statement.instructions()
}

/// The subquery takes over 300 instructions, so 300,000 if it runs for each item.
#[test]
fn subqueries_run_only_for_rows_that_can_be_in_the_result() {
    let (_directory, _database, mut session) = open();
    fill_items(&mut session);
    let notes = "(SELECT count(*) FROM note WHERE item = i.kind)";
    for sql in [
        format!("SELECT id, {notes} FROM item i ORDER BY at LIMIT 3"),
        format!("SELECT id, {notes} FROM item i ORDER BY kind, name DESC LIMIT 2 OFFSET 1"),
        format!("SELECT {notes} + 1 FROM item i ORDER BY coalesce(at, 0) NULLS LAST LIMIT 1 + 2"),
        format!(
            "SELECT {notes} FROM item i ORDER BY (SELECT at FROM item WHERE id = i.at) DESC LIMIT 3"
        ),
        format!(
            "SELECT {notes} FROM item i LEFT JOIN item j ON j.id = i.at ORDER BY j.name DESC LIMIT 3"
        ),
        format!("SELECT (SELECT {notes} FROM item i ORDER BY at DESC)"),
        format!("SELECT kind, {notes}, count(*) FROM item i GROUP BY kind"),
        format!("SELECT kind, {notes} FROM item i GROUP BY kind ORDER BY kind DESC LIMIT 3"),
        format!("SELECT {notes}, sum(at) AS s FROM item i GROUP BY id ORDER BY s LIMIT 3"),
    ] {
        let instructions = checked_instructions(&mut session, &sql);
        assert!(instructions < 100_000, "{sql}: {instructions}");
    }
}

/// Each item joins 100 notes.
#[test]
fn a_join_looks_up_nothing_for_a_late_row() {
    let (_directory, _database, mut session) = open();
    fill_items(&mut session);
    for join in ["CROSS JOIN", "LEFT JOIN"] {
        let sql = format!(
            "SELECT id, note.rowid FROM item {join} note ON item = kind ORDER BY name DESC, 2 LIMIT 5"
        );
        let instructions = checked_instructions(&mut session, &sql);
        assert!(instructions < 60_000, "{sql}: {instructions}");
    }
}

/// An index provides the first key. The rows that tie in it need no subquery, and the scan still ends early.
#[test]
fn a_partial_sort_is_bounded_too() {
    let (_directory, _database, mut session) = open();
    fill_items(&mut session);
    run(&mut session, "CREATE INDEX item_kind ON item(kind, at)").unwrap();
    run(
        &mut session,
        "UPDATE item SET kind = -1, at = 2000 WHERE id = 1",
    )
    .unwrap();
    for (sql, most) in [
        (
            "SELECT (SELECT count(*) FROM note WHERE item = kind) FROM item ORDER BY kind DESC, name LIMIT 1",
            15_000,
        ),
        (
            "SELECT id FROM item WHERE kind IN (-1, 2) ORDER BY at DESC LIMIT 3",
            300,
        ),
    ] {
        let instructions = checked_instructions(&mut session, sql);
        assert!(instructions < most, "{sql}: {instructions}");
    }
}

/// The bound of one run of a subquery does not affect the next.
#[test]
fn a_correlated_sort_starts_afresh() {
    let (_directory, _database, mut session) = open();
    fill_items(&mut session);
    checked_instructions(
        &mut session,
        "SELECT (SELECT id FROM item WHERE kind = i.kind AND at > 50 * i.id ORDER BY at LIMIT 1 OFFSET 2) FROM item i WHERE id < 12",
    );
}

#[test]
fn a_correlated_compound_query_applies_bound_limits_to_each_row() {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE item(id INTEGER PRIMARY KEY, box)",
        "INSERT INTO item VALUES (1, 'a'), (2, 'a'), (3, 'a'), (4, 'b'), (5, 'b'), (6, 'b')",
    ] {
        run(&mut session, sql).unwrap();
    }
    let sql = "SELECT id FROM item AS x \
               WHERE id IN (SELECT id FROM item WHERE box = x.box UNION SELECT 9 ORDER BY 1 LIMIT ? OFFSET ?)";
    assert_eq!(
        rows(&session, sql, &[1, 1]),
        ["[Integer(2)]", "[Integer(5)]"]
    );
}
