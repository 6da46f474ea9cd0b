//! The forms of ALTER TABLE that the engine's parser lacks, or accepts only in part.
//!
//! ```sql
//! ALTER TABLE t ALTER [COLUMN] a SET NOT NULL [ON CONFLICT …]
//! ALTER TABLE t ALTER [COLUMN] a DROP NOT NULL
//! ALTER TABLE t ADD [CONSTRAINT c] CHECK (…) [ON CONFLICT …]
//! ALTER TABLE t DROP CONSTRAINT c
//! ALTER TABLE t ALTER COLUMN a TO a …      -- libSQL
//! ```
//!
//! They are recognized by their tokens, and the engine parses a stand-in for the same table. Expressions and column
//! definitions are parsed later, as part of the table's new text.

use ferrolite_sql_runtime::guard::statement_end;
use ferrolite_sql_syntax::parser::balance_and_or::EditedText;
use ferrolite_sql_text::lexer::{Lexeme, LexemeKind, Scanner};

use super::Change;

/// Returns the text that the engine parses instead of such a statement, and `None` for other statements.
pub(crate) fn stand_in(sql: &str) -> Option<EditedText> {
    let (table_end, _) = parse(sql)?;
    let mut edited = EditedText::default();
    let text = format!("{} RENAME TO sqlite_stand_in", sql.get(..table_end)?);
    edited.push(&text, statement_end(Scanner::new(sql)));
    Some(edited)
}

/// Returns the change that such a statement makes.
pub(super) fn change(sql: &str) -> Option<Change> {
    parse(sql).map(|(_, change)| change)
}

/// Returns the end of the table's name, and the change.
fn parse(sql: &str) -> Option<(usize, Change)> {
    let mut tokens = Scanner::new(sql);
    if !tokens.next()?.is("alter") || !tokens.next()?.is("table") {
        return None;
    }
    let tokens: Vec<Lexeme<'_>> = tokens.take_while(|token| !token.is(";")).collect();
    let (table, verb, rest) = match tokens.as_slice() {
        [_, dot, table, verb, rest @ ..] if dot.is(".") => (table, verb, rest),
        [table, verb, rest @ ..] => (table, verb, rest),
        _ => return None,
    };
    let end = tokens.last()?.end();
    let from = |first: &Lexeme<'_>| Some(sql.get(first.start..end)?.to_owned());
    let change = if verb.is("drop") {
        let [name] = after(rest, &["constraint"])? else {
            return None;
        };
        Change::DropConstraint {
            name: identifier(name)?,
        }
    } else if verb.is("add") {
        let (name, check) = match after(rest, &["constraint"]) {
            Some([name, check @ ..]) => (Some(identifier(name)?), check),
            _ => (None, rest),
        };
        let condition = after(check, &["check", "("])?;
        let (close, tail) = condition.get(list_element(condition)?..)?.split_first()?;
        // SQLite ignores the conflict clause of a CHECK, and the engine cannot parse it.
        let text = sql.get(rest.first()?.start..close.end())?.to_owned();
        (close.is(")") && is_conflict_clause(tail)).then_some(Change::AddCheck { name, text })?
    } else if verb.is("alter") {
        let with_keyword = after(rest, &["column"]);
        let (column, action) = with_keyword.unwrap_or(rest).split_first()?;
        let column = identifier(column)?;
        if let Some(tail) = after(action, &["set", "not", "null"]) {
            let text = Some(from(action.get(1)?)?);
            is_conflict_clause(tail).then_some(Change::NotNull { column, text })?
        } else if let Some([]) = after(action, &["drop", "not", "null"]) {
            Change::NotNull { column, text: None }
        } else {
            let definition = with_keyword.and(after(action, &["to"]))?;
            let name = definition.first()?;
            (list_element(definition)? == definition.len()).then_some(Change::RedefineColumn {
                old: column,
                new: identifier(name)?,
                text: from(name)?,
            })?
        }
    } else {
        return None;
    };
    Some((table.end(), change))
}

/// Returns the tokens after these leading words.
fn after<'a, 't>(tokens: &'a [Lexeme<'t>], words: &[&str]) -> Option<&'a [Lexeme<'t>]> {
    let (first, rest) = tokens.split_at_checked(words.len())?;
    let mut pairs = first.iter().zip(words);
    pairs.all(|(token, word)| token.is(word)).then_some(rest)
}

fn identifier(token: &Lexeme<'_>) -> Option<String> {
    matches!(token.kind, LexemeKind::Word | LexemeKind::Quoted).then(|| token.value().into_owned())
}

/// Returns the number of tokens before a comma or parenthesis that would end an element of a list. Returns `None` if a
/// parenthesis or quote remains open.
fn list_element(tokens: &[Lexeme<'_>]) -> Option<usize> {
    let mut open = 0_usize;
    for (nth, token) in tokens.iter().enumerate() {
        match token.text {
            "," | ")" if open == 0 => return Some(nth),
            "(" => open += 1,
            ")" => open -= 1,
            _ if token.kind == LexemeKind::UnclosedQuote => return None,
            _ => {}
        }
    }
    (open == 0).then_some(tokens.len())
}

/// Whether the tokens are an optional ON CONFLICT clause.
fn is_conflict_clause(tokens: &[Lexeme<'_>]) -> bool {
    let actions = ["rollback", "abort", "fail", "ignore", "replace"];
    tokens.is_empty()
        || matches!(after(tokens, &["on", "conflict"]), Some([action]) if action.is_any(&actions))
}
