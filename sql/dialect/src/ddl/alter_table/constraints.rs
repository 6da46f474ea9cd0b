//! Adding and dropping NOT NULL and CHECK constraints, as in SQLite 3.53 and later.

use std::ops::Range;

use ferrolite_sql_schema::create_table_text::{Part, TableText, Word};
use ferrolite_sql_syntax::ast::tables::{MARK, has_rowid};
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::LimboError;

use super::editor::Editor;
use super::table_rows::Constraint;
use super::{Result, refuse};

/// A constraint in the text of a table.
struct Clause {
    /// Its name, and the range of `CONSTRAINT name`.
    name: Option<(String, Range<usize>)>,
    /// Its first keyword in lowercase. It is empty if only a name was written.
    keyword: String,
    range: Range<usize>,
}

/// Splits a column definition or an element of the table constraints into its constraints.
fn clauses(part: &Part<'_>) -> Vec<Clause> {
    let words: Vec<&Word<'_>> = part.outer().collect();
    let mut clauses: Vec<Clause> = Vec::new();
    for (nth, word) in words.iter().enumerate() {
        let previous = nth.checked_sub(1).and_then(|it| words.get(it));
        let follows = |any: &[&str]| previous.is_some_and(|it| it.is_any(any));
        let precedes = |keyword: &str| words.get(nth + 1).is_some_and(|it| it.is(keyword));
        let keyword = word.text.to_ascii_lowercase();
        let begins = match keyword.as_str() {
            "constraint" | "primary" | "unique" | "check" | "collate" | "foreign" => true,
            "not" => precedes("null"),
            "null" => !follows(&["not", "set", "default", "+", "-"]),
            "default" => !follows(&["set"]),
            "references" => clauses.last().is_none_or(|it| it.keyword != "foreign"),
            "generated" => precedes("always"),
            "as" => !follows(&["always"]),
            _ => false,
        };
        let is_named = clauses.last().is_some_and(|it| it.keyword.is_empty());
        if begins && (word.is("constraint") || !is_named) {
            clauses.push(Clause {
                name: None,
                keyword: String::new(),
                range: word.start..word.end(),
            });
        }
        let Some(clause) = clauses.last_mut() else {
            continue;
        };
        clause.range.end = word.end();
        if follows(&["constraint"]) {
            clause.name = Some((word.value().into_owned(), clause.range.clone()));
        } else if begins && !word.is("constraint") {
            clause.keyword = keyword;
        }
    }
    clauses
}

fn named(table: &TableText<'_>, name: &str) -> Option<Clause> {
    let mut all = table
        .columns
        .iter()
        .chain(&table.constraints)
        .flat_map(clauses);
    all.find(|clause| {
        clause.name.as_ref().is_some_and(|(own, _)| {
            let own = match own
                .strip_suffix(MARK)
                .filter(|_| clause.keyword == "primary")
            {
                Some(prefix) => prefix.trim_end().trim_end_matches(" integer"),
                None => own,
            };
            own.eq_ignore_ascii_case(name)
        })
    })
}

/// Returns the text without a clause, the space around it, and a comma that would be left over.
fn without(text: &str, clause: Range<usize>) -> Option<String> {
    let previous = Scanner::new(text.get(..clause.start)?).last()?;
    let rest = text.get(clause.end..)?;
    let next = Scanner::new(rest).next()?;
    let (end, space) = match (previous.is(","), next.is_any(&[",", ")"])) {
        (true, true) => (previous.start, ""),
        (false, true) => (previous.end(), ""),
        (_, false) => (previous.end(), " "),
    };
    Some([text.get(..end)?, space, rest.get(next.start..)?].concat())
}

/// Replaces the NOT NULL constraint of a column by the clause `new`, or removes it.
pub(super) fn set_not_null(editor: &Editor<'_>, column: &str, new: Option<&str>) -> Result {
    let Some((nth, _)) = editor.table.get_column(column) else {
        return refuse(format!("no such column: {column}"));
    };
    // The key of a WITHOUT ROWID table is never NULL.
    let is_in_key = ferrolite_sql_schema::composite_key::contains(&editor.table, column);
    if new.is_none() && is_in_key && !has_rowid(&editor.table) {
        return Ok(());
    }
    let edit = |table: TableText<'_>| {
        let mut old = clauses(table.columns.get(nth)?).into_iter();
        let mut text = match old.find(|clause| clause.keyword == "not") {
            Some(clause) => without(editor.text(), clause.range)?,
            None => editor.text().to_owned(),
        };
        if let Some(new) = new {
            let end = TableText::of(&text)?.columns.get(nth)?.range().end;
            let separator = end + Scanner::new(text.get(end..)?).next()?.start;
            text.insert_str(separator, &format!(" {new}"));
        }
        Some(text)
    };
    store(editor, edit(editor.parts()?))
}

pub(super) fn add_check(editor: &Editor<'_>, name: Option<&str>, check: &str) -> Result {
    let table = editor.parts()?;
    if let Some(name) = name.filter(|name| named(&table, name).is_some()) {
        return refuse(format!("constraint {name} already exists"));
    }
    let halves = editor.text().split_at_checked(table.list_end - 1);
    store(
        editor,
        halves.map(|(list, end)| format!("{list}, {check}{end}")),
    )
}

pub(super) fn remove(editor: &Editor<'_>, name: &str) -> Result {
    let Some(clause) = named(&editor.parts()?, name) else {
        return refuse(format!("no such constraint: {name}"));
    };
    let range = match clause.keyword.as_str() {
        "primary" | "unique" => return refuse(format!("constraint may not be dropped: {name}")),
        "check" | "not" | "references" | "foreign" => Some(clause.range),
        // These are not constraints on values, so only their name is dropped.
        _ => clause.name.map(|(_, range)| range),
    };
    store(
        editor,
        range.and_then(|range| without(editor.text(), range)),
    )
}

/// Stores the table's new text. Fails if a row violates a new constraint.
fn store(editor: &Editor<'_>, text: Option<String>) -> Result {
    let (text, _) = editor.validate(&text.ok_or_else(|| editor.unreadable())?)?;
    for constraint in Constraint::added(editor, &text) {
        if constraint.is_violated(editor, false)? {
            return Err(LimboError::Constraint("constraint failed".to_owned()));
        }
    }
    editor.store_table(&text)
}
