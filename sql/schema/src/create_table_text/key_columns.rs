//! The columns of PRIMARY KEY and UNIQUE may be in parentheses, and the last of several COLLATE clauses applies.
//!
//! ```sql
//! CREATE TABLE t(a, b, UNIQUE((a), (b COLLATE RTRIM) COLLATE NOCASE))
//! CREATE TABLE t(a, b, UNIQUE(a, b COLLATE NOCASE))
//! ```
//!
//! The engine accepts only a name with one COLLATE. It loads the schema in the same way, so the edited text is stored.

use std::borrow::Cow;

use super::{Edits, TableText, Word};

/// Returns the text with plain key columns. This edit precedes the others, which read those columns.
pub(super) fn plain(sql: &str) -> Cow<'_, str> {
    let Some(table) = TableText::of(sql) else {
        return Cow::Borrowed(sql);
    };
    let mut edits = Edits::default();
    for constraint in &table.constraints {
        let keys = constraint
            .outer()
            .filter(|it| it.is_any(&["primary", "unique"]));
        for key in keys {
            let list: Vec<_> = constraint.inner_from(key.start).collect();
            for column in list.split(|word| word.depth == 1 && word.is(",")) {
                edit(column, &mut edits);
            }
        }
    }
    match edits.0.is_empty() {
        true => Cow::Borrowed(sql),
        false => Cow::Owned(edits.apply(sql)),
    }
}

fn edit(column: &[&Word<'_>], edits: &mut Edits) {
    let opened = column.iter().take_while(|word| word.is("(")).count();
    let (Some(first), Some([name, rest @ ..])) = (column.first(), column.get(opened..)) else {
        return;
    };
    let (mut rest, mut last, mut closed) = (rest, name, 0);
    let mut collations = Vec::new();
    loop {
        match rest {
            [close, more @ ..] if close.is(")") => (rest, last, closed) = (more, close, closed + 1),
            [collate, collation, more @ ..] if collate.is("collate") => {
                collations.push(format!(" {} {}", collate.text, collation.text));
                (rest, last) = (more, collation);
            }
            _ => break,
        }
    }
    let is_suffix = |word: &&Word<'_>| word.is_any(&["asc", "desc", "autoincrement"]);
    if closed == opened && (opened > 0 || collations.len() > 1) && rest.iter().all(is_suffix) {
        let is_touching = rest.first().is_some_and(|next| next.start == last.end());
        let collation = collations.pop().unwrap_or_default();
        let gap = if is_touching { " " } else { "" };
        edits.replace(
            first.start..last.end(),
            format!("{}{collation}{gap}", name.text),
        );
    }
}
