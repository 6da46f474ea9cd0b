//! `x IN ()` as a term of ORDER BY or GROUP BY is a constant, not the position of a column.
//!
//! ```sql
//! SELECT a, b FROM t ORDER BY b NOT IN (), b
//! SELECT a, b FROM t ORDER BY b NOT IN () = 1, b
//! ```
//!
//! The engine's parser replaces the expression with 0 or 1, so the AST does not show the difference. The statement is
//! parsed again from an edited text.

use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use limbo_core::schema::View;
use turso_parser::ast::{Cmd, Select, Stmt};

use crate::parser::balance_and_or;

/// The tokens that may follow a term, or the parentheses around it.
const AFTER_TERM: &[&str] = &[
    ",",
    ")",
    ";",
    "asc",
    "collate",
    "desc",
    "except",
    "having",
    "intersect",
    "limit",
    "nulls",
    "on",
    "order",
    "returning",
    "union",
    "window",
];

/// Whether the text may contain `IN ()`.
pub fn may_apply(sql: &str) -> bool {
    sql.match_indices(')').any(|(at, _)| {
        let before = sql.get(..at).unwrap_or_default().trim_ascii_end();
        let before = before
            .strip_suffix('(')
            .unwrap_or_default()
            .trim_ascii_end();
        matches!(before.as_bytes(), [.., b'i' | b'I', b'n' | b'N'])
    })
}

/// The position within one level of parentheses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Query,
    /// After the BY of a query.
    Terms,
    Elsewhere,
}

/// Parses a statement that has such a term. Returns `None` if it has none.
pub fn parse(sql: &str) -> Option<Cmd> {
    let tokens: Vec<Lexeme<'_>> = Scanner::new(sql).collect();
    let (mut place, mut enclosing) = (Place::Elsewhere, Vec::new());
    let (mut edited, mut done) = (String::new(), 0);
    let mut rest = tokens.as_slice();
    while let [token, following @ ..] = rest {
        if token.is("(") {
            enclosing.push(place);
            if place == Place::Query {
                place = Place::Elsewhere;
            }
        } else if token.is(")") {
            place = enclosing.pop()?;
        } else if token.is("select") {
            place = Place::Query;
        } else if token.is("by") && place == Place::Query {
            place = Place::Terms;
        } else if let [open, close, after @ ..] = following
            && place == Place::Terms
            && token.is("in")
            && open.is("(")
            && close.is(")")
            && after.first().is_none_or(|next| next.is_any(AFTER_TERM))
        {
            edited.push_str(sql.get(done..close.end())?);
            edited.push_str(" = 1 ");
            done = close.end();
        }
        rest = following;
    }
    if done == 0 {
        return None;
    }
    edited.push_str(sql.get(done..)?);
    balance_and_or::parse(&edited).ok()?.0
}

/// Returns the query of a view. The engine loads views without the dialect.
pub fn query_of(view: &View) -> Select {
    match may_apply(&view.sql).then(|| parse(&view.sql)).flatten() {
        Some(Cmd::Stmt(Stmt::CreateView { select, .. })) => select,
        _ => view.select_stmt.clone(),
    }
}
