//! Bracketed identifiers: `[name]` is always a name.
//!
//! ```sql
//! SELECT a [b c] FROM t
//! SELECT a `b c` FROM t
//! ```
//!
//! SQLite treats square brackets as quotes. After an expression, the engine treats them as an array subscript and
//! parses their content, which can overflow its stack if the content is deeply nested queries. In that position the
//! brackets are replaced by backquotes, also in the stored text of views and triggers. The type of a column is not such
//! a position.

use limbo_core::LimboError;

use super::balance_and_or::EditedText;
use crate::guard::Words;

/// Reserved keywords that cannot end an expression.
const BEFORE_NAMES: &[&str] = &[
    "all",
    "and",
    "as",
    "by",
    "collate",
    "create",
    "distinct",
    "else",
    "except",
    "exists",
    "from",
    "having",
    "in",
    "index",
    "insert",
    "intersect",
    "into",
    "join",
    "limit",
    "not",
    "on",
    "or",
    "references",
    "returning",
    "select",
    "set",
    "table",
    "then",
    "union",
    "update",
    "using",
    "values",
    "when",
    "where",
];

/// Where column types may appear.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Types {
    Nowhere,
    /// At this depth of parentheses.
    In(usize),
}

/// Returns the text of a statement with the brackets replaced that the engine would misread, or `None` if there are
/// none.
///
/// # Errors
/// Returns an "unrecognized token" error if a bracket is not closed.
pub(crate) fn with_quotes(sql: &str) -> Result<Option<EditedText>, LimboError> {
    if !sql.contains('[') {
        return Ok(None);
    }
    let mut types = types(sql);
    let mut changed = EditedText::default();
    let (mut done, mut open, mut follows_expression) = (0, 0_usize, false);
    let mut words = Words::of(sql);
    loop {
        let rest = words.next_on();
        let Some(word) = words.next() else {
            break;
        };
        let (start, end) = (sql.len() - rest.len(), sql.len() - words.rest().len());
        if rest.starts_with('[') {
            let is_closed = end == start + word.len() + 2;
            if !is_closed {
                let message = format!("unrecognized token: \"{rest}\"");
                return Err(LimboError::ParseError(message));
            }
            if follows_expression && types != Types::In(open) {
                changed.push(sql.get(done..start).unwrap_or_default(), start);
                changed.push(&format!(" `{}`", word.replace('`', "``")), end);
                done = end;
            }
        }
        if !words.is_quoted() {
            match word {
                "(" => open += 1,
                ")" => open = open.saturating_sub(1),
                // CREATE TABLE … AS has no column types.
                word if open == 0 && word.eq_ignore_ascii_case("as") => types = Types::Nowhere,
                _ => {}
            }
        }
        follows_expression = words.is_quoted() || ends_expression(word);
    }
    if done == 0 {
        return Ok(None);
    }
    changed.push(sql.get(done..).unwrap_or_default(), sql.len());
    Ok(Some(changed))
}

fn types(sql: &str) -> Types {
    let mut words = Words::of(sql).skip_while(|word| {
        let before = ["explain", "query", "plan"];
        before.iter().any(|one| word.eq_ignore_ascii_case(one))
    });
    let mut next = || words.next().unwrap_or_default().to_ascii_lowercase();
    match next().as_str() {
        "alter" => Types::In(0),
        "create" => match next().as_str() {
            "temp" | "temporary" if next() == "table" => Types::In(1),
            "table" => Types::In(1),
            _ => Types::Nowhere,
        },
        _ => Types::Nowhere,
    }
}

fn ends_expression(word: &str) -> bool {
    let is_word = word.starts_with(|c: char| c.is_alphanumeric() || "_$:@?".contains(c));
    matches!(word, ")" | "]")
        || is_word
            && !BEFORE_NAMES
                .iter()
                .any(|known| word.eq_ignore_ascii_case(known))
}
