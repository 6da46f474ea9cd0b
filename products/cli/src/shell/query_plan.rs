//! The plan of a query as a tree, as sqlite3 draws it.

use ferrolite_wire::Value;

use crate::sql::lexer::tokens;

/// Whether a statement asks for a plan.
pub(super) fn is_query_plan(sql: &str) -> bool {
    explains(sql) == Some(true)
}

/// Whether a statement asks for the program that the engine makes of another.
pub(super) fn is_program(sql: &str) -> bool {
    explains(sql) == Some(false)
}

/// Whether it is the plan that is explained, if anything is.
fn explains(sql: &str) -> Option<bool> {
    let mut tokens = tokens(sql);
    let begins = tokens.next()?.is_keyword(sql, "EXPLAIN");
    begins.then(|| {
        let next = tokens.next();
        next.is_some_and(|token| token.is_keyword(sql, "QUERY"))
    })
}

/// Draws the rows of an `EXPLAIN QUERY PLAN`: each has a number, the number of the one that it belongs to, and a text.
pub(super) fn draw(rows: &[Vec<Value>]) -> String {
    let steps: Vec<(i64, i64, &str)> = rows
        .iter()
        .filter_map(|row| match row.as_slice() {
            [
                Value::Integer(id),
                Value::Integer(parent),
                ..,
                Value::Text(detail),
            ] => Some((*id, *parent, detail.as_str())),
            _ => None,
        })
        .collect();
    let mut text = "QUERY PLAN\n".to_owned();
    // What is still to be drawn, the next step last. A step belongs to one before it, so that no circle is possible.
    let below = |from: usize, parent: i64, indent: &str| {
        let children = steps.iter().enumerate().skip(from);
        let children = children.filter(|(_, step)| step.1 == parent);
        let mut found: Vec<(usize, String, bool)> = children
            .map(|(index, _)| (index, indent.to_owned(), false))
            .collect();
        if let Some(last) = found.last_mut() {
            last.2 = true;
        }
        found.reverse();
        found
    };
    let mut open = below(0, 0, "");
    while let Some((index, indent, is_last)) = open.pop() {
        let Some((id, _, detail)) = steps.get(index) else {
            continue;
        };
        let (branch, next) = if is_last {
            ("`--", "   ")
        } else {
            ("|--", "|  ")
        };
        text.push_str(&format!("{indent}{branch}{detail}\n"));
        let next = format!("{indent}{next}");
        open.extend(below(index.saturating_add(1), *id, &next));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Protects: what belongs to what in a plan.
    #[test]
    fn plans_are_trees() {
        let step = |id: i64, parent: i64, text: &str| {
            vec![id.into(), parent.into(), 0.into(), text.into()]
        };
        let rows = [
            step(3, 0, "SCAN a"),
            step(7, 0, "LIST SUBQUERY 1"),
            step(9, 7, "SCAN t"),
            step(20, 0, "USE TEMP B-TREE FOR ORDER BY"),
        ];
        assert_eq!(
            draw(&rows),
            "QUERY PLAN\n|--SCAN a\n|--LIST SUBQUERY 1\n|  `--SCAN t\n`--USE TEMP B-TREE FOR ORDER BY\n"
        );
        assert_eq!(draw(&[]), "QUERY PLAN\n");
        assert!(is_query_plan("explain query plan select 1"));
        assert!(!is_query_plan("explain select 1") && !is_query_plan("select 1"));
        assert!(is_program("EXPLAIN SELECT 1") && !is_program("explain query plan select 1"));
        assert!(!is_program("SELECT 1"));
    }
}
