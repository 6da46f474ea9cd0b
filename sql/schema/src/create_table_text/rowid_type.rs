//! Rowid aliases: a primary key is the rowid exactly when it is in SQLite.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER(11) PRIMARY KEY)      CREATE TABLE t(id "INTEGER" PRIMARY KEY)
//! CREATE TABLE t(id INT(11) PRIMARY KEY)          CREATE TABLE t(id INTEGER PRIMARY KEY)
//! ```
//!
//! SQLite ignores quotes around the type, and treats a type with a length as a different type. The engine does the
//! opposite in both cases, so the two would disagree on whether the key has an index. The stored spelling means the
//! same to both.

use super::{Edits, Part, TableText, Word};

pub(super) fn edit(table: &TableText<'_>, edits: &mut Edits) {
    let has_rowid = !table.has_option("without");
    let Some(column) = only_key_column(table) else {
        return;
    };
    let mut words = column.outer().skip(1);
    let Some(kind) = words
        .next()
        .filter(|it| it.value().eq_ignore_ascii_case("integer"))
    else {
        return;
    };
    if words.next().is_some_and(|next| next.is("(")) {
        // A STRICT table is rejected for the length, and the error has the type as it was written.
        if !table.has_option("strict") {
            edits.replace(kind.start..kind.end(), "INT");
        }
    } else if has_rowid && kind.text.starts_with(['"', '\'', '`']) {
        edits.replace(kind.start..kind.end(), bare(table, kind));
    }
}

/// The word without its quotes, separated from its neighbours.
fn bare(table: &TableText<'_>, word: &Word<'_>) -> String {
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '$' || !c.is_ascii();
    let gap = |is_adjacent: bool| if is_adjacent { " " } else { "" };
    let before = table.text(0..word.start).ends_with(is_in_word);
    let after = table
        .text
        .get(word.end()..)
        .is_some_and(|it| it.starts_with(is_in_word));
    format!("{}{}{}", gap(before), word.value(), gap(after))
}

/// The column of a primary key that has only one.
fn only_key_column<'w, 't>(table: &'w TableText<'t>) -> Option<&'w Part<'t>> {
    let primary = |part: &'w Part<'t>| part.outer().find(|word| word.is("primary"));
    if let Some(column) = table.columns.iter().find(|it| primary(it).is_some()) {
        return Some(column);
    }
    let mut constraints = table.constraints.iter();
    let (key, word) = constraints.find_map(|part| Some((part, primary(part)?)))?;
    let names: Vec<&Word<'_>> = key.inner_lists(word.start).collect();
    let [name] = names.as_slice() else {
        return None;
    };
    table.column(name)
}
