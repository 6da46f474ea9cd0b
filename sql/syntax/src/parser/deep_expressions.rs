//! Deeply nested expressions and long operator chains, up to the depth that SQLite accepts.
//!
//! ```sql
//! SELECT 1 + (2 + (3 + (… (99 + (100 + (101)))…)))
//! SELECT 1 + 2 + 3 + … + 99 + 100 + 101
//! ```
//!
//! The engine's parser stops at 100 levels. Its compiler is limited only by the stack. [Parts](cuts) of the text are
//! therefore parsed separately and spliced into the AST of the surrounding text, in which a placeholder name that no
//! client can write represents them. The result is the AST of the whole text, so the order of evaluation is unchanged.
//!
//! This applies only to queries and DML. The engine's parser must be able to read the schema on its own.

mod cuts;

use std::ops::Range;

use ferrolite_sql_text::lexer::Scanner;
use limbo_core::Dialect;
use limbo_core::SqliteDialect;
use turso_parser::ast::{
    As, Cmd, CreateTableBody, Expr, Name, OneSelect, ResultColumn, Select, Stmt, Update,
};
use turso_parser::token::TokenType;

use super::balance_and_or::{EditedText, Reader, is_too_deep};
use crate::ast::properties;
use crate::ast::scope::{EMPTY_SCHEMA, Scope};
use crate::ast::visit::{self, Descend, Result, Visitor};
use cuts::Cut;

/// The first character of a placeholder name.
const MARK: char = '\u{1}';

/// Parses the first statement of a text that is too deep for the engine's parser. Returns `None` if that fails too.
pub(crate) fn parse(sql: &str) -> Option<(Cmd, usize)> {
    if sql.contains(MARK) {
        return None;
    }
    let numbered = numbered(sql)?;
    let (cmd, end) = statement(&numbered.text)?;
    Some((cmd, numbered.origin(end)))
}

/// Returns the engine's tokens with their byte ranges. An invalid token is `None`.
pub(super) fn tokens(sql: &str) -> impl Iterator<Item = Option<(TokenType, Range<usize>)>> {
    let mut reader = Reader { sql, at: 0 };
    std::iter::from_fn(move || {
        let from = reader.at;
        let Some(word) = reader.word() else {
            return Some(None);
        };
        let (kind, text) = word?;
        let space = Scanner::new(text).next().map_or(0, |token| token.start);
        Some(Some((kind, from + space..reader.at)))
    })
}

/// Numbers all parameters, because a part of the text does not show which parameter a `?` is.
fn numbered(sql: &str) -> Option<EditedText> {
    let mut changed = EditedText::default();
    let (mut names, mut last, mut copied) = (Vec::<(&str, u32)>::new(), 0_u32, 0);
    for token in tokens(sql) {
        match token? {
            (TokenType::TK_VARIABLE, range) => {
                let variable = sql.get(range.clone())?;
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
                changed.push(sql.get(copied..range.start)?, range.start);
                changed.push(&format!("?{number}"), range.end);
                copied = range.end;
            }
            // Numbering restarts in the next statement.
            (TokenType::TK_SEMI, _) => break,
            _ => {}
        }
    }
    changed.push(sql.get(copied..)?, sql.len());
    Some(changed)
}

fn statement(sql: &str) -> Option<(Cmd, usize)> {
    let cuts = cuts::of(sql).filter(|cuts| !cuts.is_empty())?;
    let (mut around, mut copied) = (EditedText::default(), 0);
    for (nth, Cut { range, .. }) in cuts.iter().enumerate() {
        around.push(sql.get(copied..range.start)?, range.start);
        around.push(&format!("\"{MARK}{nth}\""), range.end);
        copied = range.end;
    }
    around.push(sql.get(copied..)?, sql.len());
    let (cmd, end) = SqliteDialect.parse(&around.text).ok()?;
    let mut cmd = cmd?;
    let (Cmd::Stmt(stmt) | Cmd::Explain(stmt) | Cmd::ExplainQueryPlan { stmt, .. }) = &mut cmd;
    let mut splice = Splice {
        sql,
        cuts: &cuts,
        is_whole: true,
    };
    match stmt {
        Stmt::Select(_)
        | Stmt::CreateTable {
            body: CreateTableBody::AsSelect(_),
            ..
        } => {}
        Stmt::Insert { returning, .. }
        | Stmt::Update(Update { returning, .. })
        | Stmt::Delete { returning, .. } => splice.restore_names(returning),
        _ => return None,
    }
    visit::statement(stmt, &Scope::of(&EMPTY_SCHEMA), &mut splice).ok()?;
    // A placeholder may have been in a position that is not an expression.
    let is_whole = splice.is_whole && !stmt.to_string().contains(MARK);
    is_whole.then(|| (cmd, around.origin(end)))
}

/// Parses an expression separately.
fn expression(sql: &str) -> Option<Expr> {
    let sql = format!("SELECT {sql}");
    let parsed = match SqliteDialect.parse(&sql) {
        Ok((cmd, _)) => cmd?,
        Err(error) if is_too_deep(&error) => statement(&sql)?.0,
        Err(_) => return None,
    };
    let Cmd::Stmt(Stmt::Select(query)) = parsed else {
        return None;
    };
    let OneSelect::Select { mut columns, .. } = query.body.select else {
        return None;
    };
    match (columns.pop(), columns.pop()) {
        (Some(ResultColumn::Expr(expr, None | Some(As::ImplicitColumnName(_)))), None) => {
            Some(*expr)
        }
        _ => None,
    }
}

/// Replaces the placeholders with their parts.
struct Splice<'a> {
    sql: &'a str,
    cuts: &'a [Cut],
    is_whole: bool,
}

impl<'a> Splice<'a> {
    fn cut(&self, expr: &Expr) -> Option<&'a Cut> {
        let (Expr::Id(name) | Expr::Name(name)) = expr else {
            return None;
        };
        let number = name.as_str().strip_prefix(MARK)?;
        self.cuts.get(number.parse::<usize>().ok()?)
    }

    /// Replaces the placeholder on the right of a binary operator with the operands and operators that it stands for.
    fn extend_chain(&self, chain: &mut Expr, cut: &Cut) -> Option<()> {
        let operators = cut.operators.iter();
        let starts = std::iter::once(cut.range.start).chain(operators.clone().map(|it| it.end));
        let ends = operators.clone().map(|it| it.start).chain([cut.range.end]);
        let mut operands = starts
            .zip(ends)
            .map(|(start, end)| expression(self.sql.get(start..end)?));
        let Expr::Binary(_, _, right) = chain else {
            return None;
        };
        **right = operands.next()??;
        for (operator, operand) in operators.zip(operands) {
            let operator = self.sql.get(operator.clone())?;
            let Expr::Binary(_, operator, _) = expression(&format!("a {operator} b"))? else {
                return None;
            };
            let left = std::mem::take(chain);
            *chain = Expr::Binary(Box::new(left), operator, Box::new(operand?));
        }
        Some(())
    }

    /// A column without an alias is named after its text.
    fn restore_names(&self, columns: &mut [ResultColumn]) {
        for column in columns {
            let ResultColumn::Expr(_, Some(As::ImplicitColumnName(name))) = column else {
                continue;
            };
            let start = format!("\"{MARK}");
            let mut pieces = name.as_str().split(&start);
            let mut text = pieces.next().unwrap_or_default().to_owned();
            for (number, rest) in pieces.filter_map(|piece| piece.split_once('"')) {
                let cut = number
                    .parse()
                    .ok()
                    .and_then(|nth: usize| self.cuts.get(nth));
                text.extend(cut.and_then(|cut| self.sql.get(cut.range.clone())));
                text.push_str(rest);
            }
            *name = Name::exact(text);
        }
    }
}

impl Visitor for Splice<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::Binary(_, _, right) = expr
            && let Some(cut) = self.cut(right).filter(|cut| !cut.operators.is_empty())
        {
            self.is_whole &= self.extend_chain(expr, cut).is_some();
        } else if let Some(cut) = self.cut(expr) {
            let text = self.sql.get(cut.range.clone());
            match text
                .filter(|_| cut.operators.is_empty())
                .and_then(expression)
            {
                Some(part) => *expr = part,
                None => self.is_whole = false,
            }
            return Ok(Descend::No);
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        for one in properties::members(select) {
            if let OneSelect::Select { columns, .. } = one {
                self.restore_names(columns);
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
            ("CASE WHEN end THEN /* c */ ? ELSE ", " END"),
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

    /// The same for chains, with every kind of operand and in every position.
    #[test]
    fn long_chains_are_parsed() {
        for link in [
            " + a",
            " - -t.a * 2 / ~b",
            " || f(a, b) COLLATE nocase -> '$.x'",
            "<<1|/* c */ ?&(a + b)",
            " + CASE a WHEN 1 THEN end ELSE -1 END - EXISTS (SELECT * FROM t)",
            " + sum(a) FILTER (WHERE b) OVER w + CAST(:c AS INT)",
            " = a < b + 1 <> NULL",
        ] {
            let text = |n: usize| {
                let chain = link.repeat(n);
                format!(
                    "SELECT -1{chain}, * FROM t WHERE NOT a{chain} BETWEEN 1{chain} AND 2{chain} \
                     AND b LIKE -c{chain} ORDER BY -a{chain} DESC LIMIT 1 OFFSET -1{chain} ; "
                )
            };
            let sql = text(12);
            let whole = numbered(&sql).map(|sql| SqliteDialect.parse(&sql.text).unwrap());
            let (whole, _) = whole.unwrap();
            assert_eq!(parse(&sql), whole.map(|cmd| (cmd, sql.len())), "{link}");
            assert!(parse(&text(110)).is_some(), "{link}");
        }
    }

    /// A comment before a parameter is not part of its name.
    #[test]
    fn parameters_are_numbered_in_order() {
        let numbered = numbered("SELECT /* c */ ?, /* c */ ?, :a, -- c\n:a; SELECT ?").unwrap();
        assert_eq!(
            numbered.text,
            "SELECT /* c */ ?1, /* c */ ?2, ?3, -- c\n?3; SELECT ?"
        );
    }
}
