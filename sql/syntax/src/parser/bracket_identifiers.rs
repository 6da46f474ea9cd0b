//! Bracketed identifiers: `[name]` is always a name.
//!
//! ```sql
//! SELECT a [b c] FROM t
//! SELECT a `b c` FROM t
//! ```
//!
//! SQLite treats square brackets as quotes. After an expression, the engine treats them as an array subscript and
//! parses their content, which can overflow its stack if the content is deeply nested queries. In that position the
//! brackets are replaced by backquotes, also in the stored text of views and triggers. The type of a column, the name
//! after a keyword and the alias of a table are not such positions.

use ferrolite_sql_runtime::guard::Words;
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::LimboError;

use super::balance_and_or::EditedText;
use crate::ast::patterns::is_one_of;
use crate::ast::visit::refuse;

/// Reserved keywords that cannot end an expression.
const BEFORE_NAMES: &[&str] = &[
    "add",
    "all",
    "and",
    "as",
    "between",
    "by",
    "case",
    "collate",
    "constraint",
    "create",
    "distinct",
    "drop",
    "else",
    "escape",
    "except",
    "exists",
    "from",
    "having",
    "in",
    "index",
    "insert",
    "intersect",
    "into",
    "is",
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
    "to",
    "union",
    "update",
    "using",
    "values",
    "when",
    "where",
];

/// Keywords that can also be names. After an expression they are keywords.
const AFTER_EXPRESSION: &[&str] = &["glob", "like", "match", "regexp"];

/// Other such keywords, each with the words after which it is a keyword.
const AFTER_WORDS: &[(&str, &[&str])] = &[
    ("abort", &["or"]),
    ("fail", &["or"]),
    ("ignore", &["or"]),
    ("of", &["update"]),
    ("replace", &["or"]),
    ("rollback", &["or"]),
    ("recursive", &["with"]),
    ("trigger", &["create", "drop", "temp", "temporary"]),
    ("view", &["create", "drop", "temp", "temporary"]),
];

/// Reserved keywords after which a FROM clause has certainly ended.
const AFTER_TABLES: &[&str] = &[
    "group",
    "having",
    "limit",
    "order",
    "returning",
    "select",
    "set",
    "values",
    "where",
    "window",
];

/// A name of this length cannot nest deeply enough to overflow the stack.
const MAX_PLAIN_BYTES: usize = 64;

/// Stands for any word in quotes.
const QUOTED: &str = "'";

/// The position within one pair of parentheses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Clause {
    Other,
    /// Among the tables of a FROM clause.
    Tables,
    /// In the ON of a join.
    Condition,
}

/// Determines from the words so far whether an expression may have just ended.
struct Position<'a> {
    clause: Clause,
    /// The clauses around the open parentheses.
    enclosing: Vec<Clause>,
    previous: &'a str,
    follows_operand: bool,
    /// The last OR was an operator, not the start of a conflict clause.
    is_in_condition: bool,
}

impl<'a> Position<'a> {
    /// Whether the engine may read a name in brackets as a subscript. In an invalid statement, any keyword that can be a
    /// name may be an expression, so a name that could be nested deeply is never left to that risk.
    fn may_misread(&self, name: &str) -> bool {
        match name.len() > MAX_PLAIN_BYTES {
            true => self.previous == QUOTED || ends_expression(self.previous),
            false => self.follows_operand && self.clause != Clause::Tables,
        }
    }

    fn pass_quoted(&mut self) {
        (self.previous, self.follows_operand) = (QUOTED, true);
    }

    fn pass(&mut self, word: &'a str) {
        let is = |known: &str| word.eq_ignore_ascii_case(known);
        let follows = |known: &str| self.previous.eq_ignore_ascii_case(known);
        let is_operator = self.follows_operand && AFTER_EXPRESSION.iter().any(|it| is(it));
        let is_keyword = is_operator
            || AFTER_WORDS
                .iter()
                .any(|(it, before)| is(it) && before.iter().any(|it| follows(it)))
                && !(follows("or") && self.is_in_condition)
            || is("with") && (follows("") || follows("(") || follows("as"));
        if is("or") {
            self.is_in_condition = !follows("update");
        }
        self.clause = match self.clause {
            clause if word == "(" => {
                self.enclosing.push(clause);
                Clause::Other
            }
            _ if word == ")" => self.enclosing.pop().unwrap_or(Clause::Other),
            _ if is("join") || is("from") && !follows("distinct") => Clause::Tables,
            Clause::Tables if is("on") => Clause::Condition,
            Clause::Condition if word == "," => Clause::Tables,
            _ if word == ";" || AFTER_TABLES.iter().any(|it| is(it)) => Clause::Other,
            clause => clause,
        };
        (self.previous, self.follows_operand) = (word, !is_keyword && ends_expression(word));
    }
}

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
pub fn with_quotes(sql: &str) -> Result<Option<EditedText>, LimboError> {
    if !sql.contains('[') {
        return Ok(None);
    }
    let mut types = types(sql);
    let mut changed = EditedText::default();
    let mut position = Position {
        clause: Clause::Other,
        enclosing: Vec::new(),
        previous: "",
        follows_operand: false,
        is_in_condition: false,
    };
    let mut done = 0;
    // A trigger has several commands.
    for token in Scanner::new(sql) {
        let (word, start, end) = (token.inner(), token.start, token.end());
        let rest = sql.get(start..).unwrap_or_default();
        if rest.starts_with('[') {
            let is_closed = end == start + word.len() + 2;
            if !is_closed {
                return refuse(format!("unrecognized token: \"{rest}\""));
            }
            if position.may_misread(word) && types != Types::In(position.enclosing.len()) {
                changed.push(sql.get(done..start).unwrap_or_default(), start);
                changed.push(&format!(" `{}`", word.replace('`', "``")), end);
                done = end;
            }
        }
        if token.is_quoted() {
            position.pass_quoted();
            continue;
        }
        // CREATE TABLE … AS has no column types.
        if position.enclosing.is_empty() && word.eq_ignore_ascii_case("as") {
            types = Types::Nowhere;
        }
        position.pass(word);
    }
    if done == 0 {
        return Ok(None);
    }
    changed.push(sql.get(done..).unwrap_or_default(), sql.len());
    Ok(Some(changed))
}

fn types(sql: &str) -> Types {
    let mut words =
        Words::of(sql).skip_while(|word| is_one_of(word, &["explain", "query", "plan"]));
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
    matches!(word, ")" | "]") || is_word && !is_one_of(word, BEFORE_NAMES)
}
