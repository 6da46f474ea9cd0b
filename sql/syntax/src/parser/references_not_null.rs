//! NOT NULL after REFERENCES.
//!
//! ```sql
//! CREATE TABLE t(a REFERENCES p(id) NOT NULL)
//! CREATE TABLE t(a REFERENCES p(id) NOT DEFERRABLE NOT NULL)
//! ```
//!
//! The engine's parser reads a NOT in that position as the start of NOT DEFERRABLE. Inserting NOT DEFERRABLE, which is
//! the default, avoids that. The engine loads the schema with the same parser, so the inserted words are stored.

use ferrolite_sql_text::lexer::{Lexeme, Scanner};

use super::balance_and_or::EditedText;

const SPELLED_OUT: &str = " NOT DEFERRABLE";

/// Returns the text of a table with the words inserted.
pub fn spelled_out(text: String) -> String {
    changed(&text).map_or(text, |changed| changed.text)
}

/// The same for an ALTER TABLE. Returns `None` if it needs no change.
pub fn in_alter(sql: &str) -> Option<EditedText> {
    let begins = Scanner::new(sql).next()?.is("alter");
    begins.then(|| changed(sql)).flatten()
}

fn changed(sql: &str) -> Option<EditedText> {
    let places = places(sql);
    let mut changed = EditedText::default();
    let mut done = 0;
    for place in &places {
        changed.push(sql.get(done..*place)?, *place);
        changed.push(SPELLED_OUT, *place);
        done = *place;
    }
    changed.push(sql.get(done..)?, sql.len());
    (!places.is_empty()).then_some(changed)
}

/// Returns the offsets at which the words are missing.
fn places(sql: &str) -> Vec<usize> {
    let mut places = Vec::new();
    let mut tokens = Scanner::new(sql).peekable();
    while let Some(token) = tokens.next() {
        if token.is("references")
            && let Some(end) = end_of_clause(&mut tokens)
            && tokens.next_if(|token| token.is("not")).is_some()
            && !tokens.peek().is_some_and(|token| token.is("deferrable"))
        {
            places.push(end);
        }
    }
    places
}

/// Consumes a REFERENCES clause, except for DEFERRABLE, and returns its end.
pub fn end_of_clause<'t>(
    tokens: &mut std::iter::Peekable<impl Iterator<Item = Lexeme<'t>>>,
) -> Option<usize> {
    let mut end = tokens.next()?.end();
    if tokens.next_if(|token| token.is("(")).is_some() {
        end = tokens.find(|token| token.is(")"))?.end();
    }
    while let Some(word) = tokens.next_if(|token| token.is("on") || token.is("match")) {
        if word.is("on") {
            let _event = tokens.next()?;
        }
        let action = tokens.next()?;
        end = action.end();
        if word.is("on") && (action.is("set") || action.is("no")) {
            end = tokens.next()?.end();
        }
    }
    Some(end)
}
