//! Rendering of query plans as trees, as in sqlite3.

use ferrolite_wire::Value;

use crate::sql::lexer::tokens;

/// Whether the statement is an `EXPLAIN QUERY PLAN`.
pub(super) fn is_query_plan(sql: &str) -> bool {
    explains(sql) == Some(true)
}

/// Whether the statement is a plain `EXPLAIN`, which lists bytecode.
pub(super) fn is_program(sql: &str) -> bool {
    explains(sql) == Some(false)
}

/// For an EXPLAIN statement, returns whether it is `EXPLAIN QUERY PLAN`. Returns `None` for other statements.
fn explains(sql: &str) -> Option<bool> {
    let mut tokens = tokens(sql);
    let begins = tokens.next()?.is_keyword(sql, "EXPLAIN");
    begins.then(|| {
        let next = tokens.next();
        next.is_some_and(|token| token.is_keyword(sql, "QUERY"))
    })
}

/// Draws the rows of an `EXPLAIN QUERY PLAN`. Each row has an id, a parent id and a description.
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
    // Traverse with a stack that has the next step on top. Children are searched only after their parent, which rules
    // out cycles.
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

    /// Steps are nested under their parents.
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
