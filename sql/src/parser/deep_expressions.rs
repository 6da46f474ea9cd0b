//! Deeply nested expressions, up to the depth that SQLite accepts.
//!
//! ```sql
//! SELECT 1 + (2 + (3 + (… (99 + (100 + (101)))…)))
//! ```
//!
//! The engine's parser stops at 100 levels. Its compiler is limited only by the stack. Deeply nested parts are
//! therefore parsed separately and spliced into the AST of the surrounding text, in which a placeholder name that no
//! client can write represents them.
//!
//! This applies only to queries and DML. The engine's parser must be able to read the schema on its own.

use limbo_core::{Dialect, SqliteDialect};
use turso_parser::ast::{As, Cmd, Expr, Name, OneSelect, ResultColumn, Select, SelectBody, Stmt};
use turso_parser::token::TokenType;

use super::balance_and_or::{EditedText, Reader, is_too_deep};
use crate::ast::scope::{EMPTY_SCHEMA, Scope};
use crate::ast::visit::{self, Descend, Result, Visitor};

/// The first character of a placeholder name.
const MARK: char = '\u{1}';
/// The number of parentheses that remain around a part that is parsed separately. There may be several operators
/// between two of them.
const LEVELS: usize = 12;

/// Parses the first statement of a text that is too deep for the engine's parser. Returns `None` if that fails too.
pub(crate) fn parse(sql: &str) -> Option<(Cmd, usize)> {
    if sql.contains(MARK) {
        return None;
    }
    let numbered = numbered(sql)?;
    let (cmd, end) = statement(&numbered.text)?;
    Some((cmd, numbered.origin(end)))
}

/// Numbers all parameters, because a part of the text does not show which parameter a `?` is.
fn numbered(sql: &str) -> Option<EditedText> {
    let mut reader = Reader { sql, at: 0 };
    let mut changed = EditedText::default();
    let (mut names, mut last) = (Vec::<(&str, u32)>::new(), 0_u32);
    loop {
        let from = reader.at;
        let Some((kind, text)) = reader.word()? else {
            changed.push(sql.get(from..reader.at)?, reader.at);
            return Some(changed);
        };
        let blank = text.len() - text.trim_start().len();
        match (kind, text.get(blank..)?) {
            (TokenType::TK_VARIABLE, variable) => {
                let written = variable.strip_prefix('?');
                let written = written.and_then(|number| number.parse::<u32>().ok());
                let known = names.iter().find(|(name, _)| *name == variable);
                let number = match written.or(known.map(|(_, number)| *number)) {
                    Some(number) => number,
                    None => last.checked_add(1)?,
                };
                last = last.max(number);
                if !variable.starts_with('?') {
                    names.push((variable, number));
                }
                changed.push(text.get(..blank)?, from + blank);
                changed.push(&format!("?{number}"), reader.at);
            }
            // Numbering restarts in the next statement.
            (TokenType::TK_SEMI, _) => {
                changed.push(sql.get(from..)?, sql.len());
                return Some(changed);
            }
            _ => changed.push(text, reader.at),
        }
    }
}

fn statement(sql: &str) -> Option<(Cmd, usize)> {
    let cut = Cut::of(sql)?;
    let (cmd, end) = SqliteDialect.parse(&cut.around.text).ok()?;
    let mut cmd = cmd?;
    let (Cmd::Stmt(stmt) | Cmd::Explain(stmt) | Cmd::ExplainQueryPlan { stmt, .. }) = &mut cmd;
    if !matches!(
        stmt,
        Stmt::Select(_) | Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. }
    ) {
        return None;
    }
    let mut splice = Splice {
        parts: &cut.parts,
        is_whole: true,
    };
    visit::statement(stmt, &Scope::of(&EMPTY_SCHEMA), &mut splice).ok()?;
    // A placeholder may have been in a position that is not an expression.
    let is_whole = splice.is_whole && !stmt.to_string().contains(MARK);
    is_whole.then(|| (cmd, cut.around.origin(end)))
}

/// Parses an expression separately.
fn expression(sql: &str) -> Option<Expr> {
    let sql = format!("SELECT {sql}");
    let parsed = match SqliteDialect.parse(&sql) {
        Ok((cmd, _)) => cmd?,
        Err(error) if is_too_deep(&error) => statement(&sql)?.0,
        Err(_) => return None,
    };
    let Cmd::Stmt(Stmt::Select(Select {
        body:
            SelectBody {
                select: OneSelect::Select { mut columns, .. },
                ..
            },
        ..
    })) = parsed
    else {
        return None;
    };
    match (columns.pop(), columns.pop()) {
        (Some(ResultColumn::Expr(expr, _)), None) => Some(*expr),
        _ => None,
    }
}

/// A text with its deeply nested parts cut out.
#[derive(Default)]
struct Cut<'a> {
    around: EditedText,
    parts: Vec<&'a str>,
}

impl<'a> Cut<'a> {
    fn of(sql: &'a str) -> Option<Self> {
        let mut cut = Self::default();
        let mut reader = Reader { sql, at: 0 };
        // The offset and depth at which the part that is being cut out began.
        let (mut depth, mut open) = (0_usize, None::<(usize, usize)>);
        let mut copied = 0;
        let mut before = (TokenType::TK_NONE, 0);
        while let Some((kind, text)) = reader.word()? {
            let from = reader.at - text.trim_start().len();
            match kind {
                TokenType::TK_LP => {
                    depth += 1;
                    if open.is_none() && depth > LEVELS {
                        open = begin(before, from).map(|from| (from, depth));
                    }
                }
                TokenType::TK_RP => {
                    if let Some((from, its)) = open
                        && its == depth
                    {
                        cut.around.push(sql.get(copied..from)?, from);
                        let name = format!("\"{MARK}{}\"", cut.parts.len());
                        cut.around.push(&name, reader.at);
                        cut.parts.push(sql.get(from..reader.at)?);
                        copied = reader.at;
                        open = None;
                    }
                    depth = depth.checked_sub(1)?;
                }
                _ => {}
            }
            before = (kind, from);
        }
        cut.around.push(sql.get(copied..)?, sql.len());
        (!cut.parts.is_empty()).then_some(cut)
    }
}

/// Returns the start of the expression that this parenthesis belongs to: the name of its function, or the parenthesis
/// itself. Returns `None` if the parenthesis does not open an expression.
fn begin((kind, from): (TokenType, usize), bracket: usize) -> Option<usize> {
    use TokenType::{
        TK_AS, TK_EXISTS, TK_FILTER, TK_FROM, TK_IN, TK_JOIN, TK_OVER, TK_USING, TK_VALUES,
    };
    match kind {
        TK_AS | TK_EXISTS | TK_FILTER | TK_FROM | TK_IN | TK_JOIN | TK_OVER | TK_USING
        | TK_VALUES => None,
        kind if kind.fallback_id_if_ok() == TokenType::TK_ID => Some(from),
        _ => Some(bracket),
    }
}

/// Replaces the placeholders with their parts.
struct Splice<'a> {
    parts: &'a [&'a str],
    is_whole: bool,
}

impl Splice<'_> {
    fn part(&self, name: &Name) -> Option<&str> {
        let number = name.as_str().strip_prefix(MARK)?;
        self.parts.get(number.parse::<usize>().ok()?).copied()
    }
}

impl Visitor for Splice<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::Id(name) | Expr::Name(name) = expr
            && let Some(part) = self.part(name)
        {
            match expression(part) {
                Some(part) => *expr = part,
                None => self.is_whole = false,
            }
            return Ok(Descend::No);
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        if let OneSelect::Select { columns, .. } = &mut select.body.select {
            for column in columns {
                let ResultColumn::Expr(_, Some(As::ImplicitColumnName(name))) = column else {
                    continue;
                };
                // The column is named after its text.
                let mut text = name.as_str().to_owned();
                for (nth, part) in self.parts.iter().enumerate() {
                    text = text.replace(&format!("\"{MARK}{nth}\""), part);
                }
                *name = Name::exact(text);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// The AST equals that of the whole text, for each kind of nesting.
    #[test]
    fn deep_expressions_are_parsed() {
        for (open, close) in [
            ("1 + (", ")"),
            ("replace(", ", 'a', ?)"),
            ("CASE WHEN (", ") THEN 1 END"),
            ("(SELECT ", ")"),
            ("NOT coalesce(:c, ", ")"),
            ("x IN (?, ", ")"),
        ] {
            let nested = |n: usize| {
                let (open, close) = (open.repeat(n), close.repeat(n));
                format!("SELECT a, {open}?{close} FROM t WHERE b = ? AND c = :c ; ")
            };
            // The engine's parser is the reference, at a depth that it accepts.
            let sql = nested(16);
            let whole = numbered(&sql).map(|sql| SqliteDialect.parse(&sql.text).unwrap());
            let (whole, _) = whole.unwrap();
            let parsed = parse(&sql);
            if open.ends_with(" IN (?, ") {
                assert!(parsed.is_none(), "no expression begins there");
                continue;
            }
            assert_eq!(parsed, whole.map(|cmd| (cmd, sql.len())), "{sql}");
            assert!(parse(&nested(150)).is_some(), "{open}");
        }
    }
}
