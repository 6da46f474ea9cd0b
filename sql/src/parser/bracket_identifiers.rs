//! A name in brackets is a name.
//!
//! ```sql
//! SELECT a [b c] FROM t
//! SELECT a `b c` FROM t
//! ```
//!
//! To SQLite brackets are quotes. Behind an expression the engine takes them for an index into an array, and reads on in them: so deep, where
//! they hold queries in queries, that its stack ends. There they get other quotes, in what is kept of views and triggers as well. The type
//! of a column is none of those places.

use super::balance_and_or::EditedText;
use crate::error::{Error, code};
use crate::guard::Words;

/// Words that are nothing but keywords, and that no expression ends with.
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

/// Where the types of columns may stand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Types {
    Nowhere,
    /// In as many brackets.
    In(usize),
}

/// The text of a statement without brackets that the engine would misunderstand. None if there are none.
///
/// # Errors
/// When a bracket is not closed.
pub(crate) fn with_quotes(sql: &str) -> Result<Option<EditedText>, Error> {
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
                return Err(Error::statement(code::ERROR, message));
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
                // A query says what the table is.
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
