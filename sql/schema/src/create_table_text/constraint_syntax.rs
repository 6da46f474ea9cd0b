//! Constraint syntax that SQLite accepts and the engine does not.
//!
//! ```sql
//! CREATE TABLE t(a REFERENCES p UNIQUE DEFERRABLE, CONSTRAINT c, CHECK (main.t.a > 0) ON CONFLICT IGNORE)
//! CREATE TABLE t(a REFERENCES p DEFERRABLE UNIQUE, CHECK (t.a > 0))
//! ```
//!
//! A DEFERRABLE clause may stand among the constraints of any column, and belongs to the last foreign key before it. It
//! is moved there. The other words have no effect in SQLite and are removed: a name that no constraint follows, the
//! conflict clause of a table's CHECK, and the schema of a column in a CHECK. The engine loads the schema with the same
//! parser, so the edited text is stored.

use std::ops::Range;

use ferrolite_sql_syntax::parser::balance_and_or::EditedText;
use ferrolite_sql_syntax::parser::{references_not_null, schema_text};
use ferrolite_sql_text::lexer::Scanner;

use super::{Edits, Part, TableText, Word};

pub(super) fn edit(table: &TableText<'_>, edits: &mut Edits) {
    deferrable_clauses(table, edits);
    for part in table.columns.iter().chain(&table.constraints) {
        unused_names(table, part, edits);
        schema_qualifiers(part, edits);
    }
    for constraint in &table.constraints {
        let words: Vec<_> = constraint.outer().collect();
        for window in words.windows(6) {
            if let [check, _, close, on, conflict, action] = window
                && check.is("check")
                && on.is("on")
                && conflict.is("conflict")
                && action.is_any(&["abort", "fail", "ignore", "replace", "rollback"])
            {
                edits.replace(close.end()..action.end(), "");
            }
        }
    }
}

/// Returns the edited text of an ALTER TABLE that adds a column, or `None` if it needs none of these edits.
pub fn in_added_column(sql: &str) -> Option<EditedText> {
    const START: &str = "CREATE TABLE t(";

    let is_alter = Scanner::new(sql).next()?.is("alter");
    let column = is_alter.then(|| schema_text::added_column(sql))??;
    let written = format!("{START}{column})");
    let table = TableText::of(&written).filter(|table| table.constraints.is_empty())?;
    let mut edits = Edits::default();
    edit(&table, &mut edits);
    super::array_types::edit(&table, &mut edits);
    let text = Some(edits.apply(&written)).filter(|text| *text != written)?;
    let start = column.as_ptr().addr() - sql.as_ptr().addr();
    let end = start + column.len();
    let column = text.strip_prefix(START)?.strip_suffix(')')?;
    let mut edited = EditedText::default();
    edited.push(sql.get(..start)?, start);
    edited.push(&references_not_null::spelled_out(column.to_owned()), end);
    edited.push(sql.get(end..)?, sql.len());
    Some(edited)
}

fn deferrable_clauses(table: &TableText<'_>, edits: &mut Edits) {
    // The end of the last foreign key, and the clauses since then, each with the space before it.
    let (mut key, mut clauses) = (None, Vec::new());
    for column in &table.columns {
        let words: Vec<_> = column.outer().collect();
        for (nth, word) in words.iter().enumerate() {
            if word.is("references") {
                move_last(table, key, &std::mem::take(&mut clauses), edits);
                let mut rest = words.iter().skip(nth + 1).map(|it| it.lexeme).peekable();
                key = references_not_null::end_of_clause(&mut rest);
            } else if word.is("deferrable") {
                clauses.extend(deferrable_clause(&words, nth));
            }
        }
    }
    move_last(table, key, &clauses, edits);
}

/// Returns the clause around the keyword DEFERRABLE, from the end of the word before it.
fn deferrable_clause(words: &[&Word<'_>], keyword: usize) -> Option<Range<usize>> {
    let start = match words.get(..keyword)? {
        [.., before, not] if not.is("not") => before.end(),
        before => before.last()?.end(),
    };
    let end = match words.get(keyword..)? {
        [_, initially, mode, ..]
            if initially.is("initially") && mode.is_any(&["deferred", "immediate"]) =>
        {
            mode.end()
        }
        rest => rest.first()?.end(),
    };
    Some(start..end)
}

/// Moves the last of a foreign key's clauses to its end, and removes the others.
fn move_last(
    table: &TableText<'_>,
    key: Option<usize>,
    clauses: &[Range<usize>],
    edits: &mut Edits,
) {
    let Some(last) = clauses.last().filter(|last| Some(last.start) != key) else {
        return;
    };
    if let Some(key) = key {
        edits.insert(key, format!(" {}", table.text(last.clone()).trim_start()));
    }
    for clause in clauses {
        edits.replace(clause.clone(), "");
    }
}

fn unused_names(table: &TableText<'_>, part: &Part<'_>, edits: &mut Edits) {
    let mut words = part.outer().peekable();
    let is_column = table.columns.iter().any(|it| std::ptr::eq(it, part));
    let mut before = None;
    while let Some(word) = words.next() {
        if !word.is("constraint") {
            before = Some(word.end());
            continue;
        }
        let Some(name) = words.next() else {
            return;
        };
        let mut next = words.clone().skip_while(|it| it.is("not"));
        match (next.next(), before) {
            (Some(next), _) if next.is("constraint") => edits.replace(word.start..next.start, ""),
            (Some(next), _) if next.is("deferrable") => edits.replace(word.start..name.end(), ""),
            (Some(_), _) => {}
            // The engine accepts one such name at the end of a column.
            (None, _) if is_column => {}
            (None, Some(_)) => edits.replace(word.start..name.end(), ""),
            (None, None) => {
                edits.replace(word.start..name.end(), "");
                let comma = Scanner::new(table.text(0..part.range().start)).last();
                if let Some(comma) = comma {
                    edits.replace(comma.start..comma.end(), "");
                }
            }
        }
    }
}

/// SQLite ignores the schema in the name of a column in a CHECK.
fn schema_qualifiers(part: &Part<'_>, edits: &mut Edits) {
    for check in part.outer().filter(|word| word.is("check")) {
        let words: Vec<_> = part.inner_from(check.start).collect();
        for window in words.windows(4) {
            if let [schema, first, table, second] = window
                && first.is(".")
                && second.is(".")
            {
                edits.replace(schema.start..table.start, "");
            }
        }
    }
}
