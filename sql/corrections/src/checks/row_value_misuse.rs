//! A row value is allowed only in a comparison, and in an assignment to several columns.
//!
//! ```sql
//! INSERT INTO t(a) VALUES ((1, 2))         -- row value misused
//! SELECT (1, (SELECT 2, 3)) = (1, 2)       -- sub-select returns 2 columns - expected 1
//! ```
//!
//! In several other places the engine accepts a row too. It then uses the first value, and writes the others over
//! unrelated registers.

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::row_values::{may_be_row, unwrapped, values, width};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::upserts;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor, refuse};
use turso_parser::ast::{Expr, Set, Stmt};

pub(crate) fn check(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut check = Misuse::default();
    let mut allow = |set: &Set| {
        if set.col_names.len() > 1 || values(&set.expr).is_some() {
            check.allow(&set.expr);
        }
    };
    match stmt {
        Stmt::Update(update) => update.sets.iter().for_each(allow),
        _ => upserts::assignments(stmt).for_each(|set| allow(set)),
    }
    visit::statement(stmt, scope, &mut check)
}

#[derive(Default)]
struct Misuse {
    /// The addresses of the rows that are in a valid position.
    allowed: HashSet<*const Expr>,
}

impl Misuse {
    fn allow(&mut self, operand: &Expr) {
        let operand = unwrapped(operand);
        if may_be_row(operand) {
            self.allowed.insert(operand);
        }
    }

    fn allow_operands(&mut self, expr: &Expr) {
        match expr {
            Expr::Binary(left, operator, right) if operator.is_comparison() => {
                self.allow(left);
                self.allow(right);
            }
            Expr::Between {
                lhs, start, end, ..
            } => [lhs, start, end].into_iter().for_each(|it| self.allow(it)),
            Expr::Case {
                base: Some(base),
                when_then_pairs,
                ..
            } => {
                self.allow(base);
                when_then_pairs.iter().for_each(|it| self.allow(&it.0));
            }
            Expr::InSelect { lhs, .. } | Expr::InTable { lhs, .. } => self.allow(lhs),
            Expr::InList { lhs, rhs, .. } if rhs.is_empty() || values(lhs).is_some() => {
                self.allow(lhs);
                let rows = rhs.iter().filter(|row| values(row).is_some());
                rows.for_each(|row| self.allow(row));
            }
            _ => {}
        }
    }
}

impl Visitor for Misuse {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        self.allow_operands(expr);
        if !may_be_row(expr) || self.allowed.remove(&std::ptr::from_ref(expr)) {
            return Ok(Descend::Yes);
        }
        let message = match (width(expr, scope), &*expr) {
            (None | Some(1), _) => return Ok(Descend::Yes),
            (Some(width), Expr::Subquery(_)) => {
                format!("sub-select returns {width} columns - expected 1")
            }
            _ => "row value misused".to_owned(),
        };
        refuse(message)
    }
}
