//! Column usage: how the outer query refers to the columns of a subquery.

use std::collections::HashMap;

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use turso_parser::ast::{Expr, Name};

/// The uses of columns, by table name and column name.
pub(super) type Uses = HashMap<String, HashMap<String, Use>>;

#[derive(Default, Clone, Copy)]
pub(super) struct Use {
    pub(super) count: usize,
    /// It is a term of GROUP BY.
    pub(super) is_group: bool,
    /// It is compared with an operand that may determine the collation.
    pub(super) is_compared: bool,
}

/// Counts the column references in expressions.
#[derive(Default)]
pub(super) struct Counted(pub(super) Uses);

impl Counted {
    pub(super) fn used(&mut self, table: &Name, column: &Name) -> &mut Use {
        let columns = self.0.entry(table.as_str().to_owned()).or_default();
        columns.entry(column.as_str().to_owned()).or_default()
    }

    /// Records that these expressions are compared with each other. Literals and parameters have no collation.
    fn compare<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Box<Expr>>) {
        let is_value = |expr: &Expr| matches!(expr, Expr::Literal(_) | Expr::Variable(_));
        let others: Vec<&Expr> = exprs
            .into_iter()
            .map(|expr| &**expr)
            .filter(|expr| !is_value(expr))
            .collect();
        if others.len() > 1 {
            others.into_iter().for_each(|expr| self.mark(expr));
        }
    }

    fn mark(&mut self, expr: &Expr) {
        match expr {
            Expr::Qualified(table, column) => self.used(table, column).is_compared = true,
            Expr::Parenthesized(inner) => inner.iter().for_each(|inner| self.mark(inner)),
            _ => {}
        }
    }
}

impl Visitor for Counted {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        match &*expr {
            Expr::Qualified(table, column) => self.used(table, column).count += 1,
            Expr::Binary(left, operator, right) if operator.is_comparison() => {
                self.compare([left, right]);
            }
            Expr::InList { lhs, rhs, .. } => self.compare(std::iter::once(lhs).chain(rhs)),
            Expr::Between {
                lhs, start, end, ..
            } => self.compare([lhs, start, end]),
            Expr::InSelect { lhs, .. } | Expr::InTable { lhs, .. } => self.mark(lhs),
            Expr::Case {
                base: Some(base),
                when_then_pairs,
                ..
            } => {
                let whens = when_then_pairs.iter().map(|(when, _)| when);
                self.compare(std::iter::once(base).chain(whens));
            }
            // Some functions compare their arguments.
            Expr::FunctionCall { args, .. } => self.compare(args),
            _ => {}
        }
        Ok(Descend::Yes)
    }
}
