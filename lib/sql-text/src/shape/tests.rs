#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
use proptest::prelude::*;

use super::*;

fn outline(sql: &str) -> Outline<'_> {
    Outline::of(sql, |token| token == "'kept'").unwrap()
}

/// The statement, with its slots in braces.
fn marked(sql: &str) -> String {
    let (outline, mut marked) = (outline(sql), sql.to_owned());
    for place in outline.slots.iter().rev().map(|it| outline.place(it)) {
        marked.insert(place.end, '}');
        marked.insert(place.start, '{');
    }
    marked
}

#[test]
fn slots() {
    for expected in [
        "SELECT 1, (SELECT a FROM u WHERE b = 2 LIMIT 3) FROM t WHERE a = {4} GROUP BY 1 ORDER BY 2, a = 5 LIMIT {6} OFFSET {7}",
        "SELECT a IS DISTINCT FROM (SELECT 1 WHERE 2), count(*) FILTER (WHERE a = 3) FROM t",
        "WITH c AS (SELECT 1 FROM t WHERE a = {2}) SELECT * FROM (SELECT 3 FROM c LIMIT {4}) JOIN f(5) ON a = {6}",
        "SELECT a FROM t GROUP BY a HAVING (max(b = 1) > {2} AND min(b) < {3})",
        "SELECT a FROM t WHERE a LIKE 'x' || lower('%') ESCAPE '!' AND b = {1} OR glob('y*', c) OR d MATCH 'z'",
        "INSERT INTO t VALUES ({1}, {'it''s'}, {x'0aFF'}, {-2.50}, NULL, ?) ON CONFLICT DO UPDATE SET a = {3} RETURNING 4",
        "UPDATE t SET a = a -{1}, b = - {2}, c = - 0.0, d = 'kept' WHERE e BETWEEN {-9223372036854775808} AND {-3}",
        "DELETE FROM t WHERE a = 1e-3 OR a = 1.e+3 OR a = .5 OR a = 5. OR a = 0x10 OR a = 1_000 OR a = 1.5x",
        "DELETE FROM t WHERE a = 9223372036854775808 OR a = x'1' OR a = x'zz' OR a = \"1\" OR t1.a2 = 'a'{1}",
        "DELETE FROM t WHERE a IN ({1, -2,'x' , ?}) AND b IN ({?}) AND c IN () AND d = ?",
        "DELETE FROM t WHERE a IN ({1}, b) AND b IN ({1}, {2} + {3}) AND c IN ({1}, 'kept') AND d IN (({1}, {2}))",
        "DELETE FROM t WHERE a IN (SELECT 1) AND b IN (VALUES ({1}, {2})) /* 3 */; DELETE FROM t WHERE a = 4",
    ] {
        assert_eq!(marked(&expected.replace(['{', '}'], "")), expected);
    }
}

#[test]
fn statements_without_an_outline() {
    let long = format!("SELECT '{}'", "x".repeat(MAX_BYTES));
    for sql in [
        "",
        "EXPLAIN SELECT 1",
        "CREATE VIEW v AS SELECT 1 WHERE 2",
        "SELECT 1 WHERE a = ?1",
        "SELECT :a WHERE a = 1",
        "SELECT 1 WHERE a = 'open",
        "SELECT 1 WHERE a = x'open",
        &long,
    ] {
        assert!(Outline::of(sql, |_| false).is_none(), "{sql}");
    }
}

#[test]
fn keys() {
    let key = |condition| outline(&format!("SELECT a FROM t WHERE {condition}")).key();
    assert_eq!(key("a = 1"), key("a = -22"));
    assert_eq!(key("a IN (1, 2, 3, 4, 5)"), key("a IN (1,2,3,4,5,6)"));
    assert_ne!(key("a IN (?, ?)"), key("a IN (?, ?, ?)"));
    for other in ["b = 1", "a = '1'", "a = 1.0", "a = 'kept'", "a = ?"] {
        assert_ne!(key("a = 1"), key(other));
    }
}

#[test]
fn own_parameters_keep_their_order() {
    let outline =
        outline("SELECT ? FROM t WHERE a = 1 AND b IN (?, 2) AND c = 3 LIMIT ?; SELECT ?");
    let shape = outline.shape(|slot| slot != 1);
    let expected = "SELECT ? FROM t WHERE a = ? AND b IN (?, 2) AND c = ? LIMIT ?;";
    let (own, integer) = (Operand::Parameter, Operand::Integer);
    assert_eq!((&*shape.sql, outline.parameter_count()), (expected, 3));
    assert_eq!(
        shape.operands,
        [own(0), integer(1), own(1), integer(3), own(2)]
    );
}

proptest! {
    /// Whatever the text, a shape has one value for each of its parameters.
    #[test]
    fn parameters_have_values(rest in r"( IN \(|LIMIT |[-(),?;'.1xeé ]){0,40}", variable: u8) {
        let sql = format!("SELECT a WHERE {rest}");
        if let Some(outline) = Outline::of(&sql, |_| false) {
            prop_assert_eq!(outline.shape(|_| false).sql, outline.statement());
            let shape = outline.shape(|slot| variable >> (slot % 8) & 1 == 1);
            prop_assert_eq!(crate::Parameters::of(&shape.sql).count(), shape.operands.len());
        }
    }
}
