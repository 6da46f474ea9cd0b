//! Unused definitions in a WINDOW clause: their expressions are ignored.
//!
//! ```sql
//! SELECT a FROM t WINDOW w AS (ORDER BY missing)
//! SELECT a FROM t WINDOW w AS (ORDER BY NULL)
//! ```
//!
//! SQLite resolves the names in a definition only where a function uses it. The definition itself remains, because
//! SQLite checks how it extends another.

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{Expr, Literal, Name, OneSelect, Over, Select};

pub(crate) struct UnusedWindows;

impl Visitor for UnusedWindows {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        for (one, order_by) in contents::arms(select) {
            let mut used = Used::default();
            contents::each(one, order_by, &mut |expr, _| {
                visit::expr(expr, outer, &mut used)
            })?;
            let OneSelect::Select { window_clause, .. } = one else {
                continue;
            };
            // A definition can only extend an earlier one.
            for definition in window_clause.iter_mut().rev() {
                if used.0.contains(&key(&definition.name)) {
                    used.0.extend(definition.window.base.as_ref().map(key));
                    continue;
                }
                for term in properties::window_terms(std::slice::from_mut(definition)) {
                    *term = Expr::Literal(Literal::Null);
                }
            }
        }
        Ok(())
    }
}

fn key(name: &Name) -> String {
    name.as_str().to_ascii_lowercase()
}

/// Collects the names of the windows that the functions of one query use.
#[derive(Default)]
struct Used(HashSet<String>);

impl Visitor for Used {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match contents::call(expr).and_then(|(_, _, tail)| tail.over_clause.as_deref()) {
            Some(Over::Name(name)) => self.0.extend([key(name)]),
            Some(Over::Window(window)) => self.0.extend(window.base.as_ref().map(key)),
            None => {}
        }
        if let Expr::InSelect { lhs, .. } = expr {
            visit::expr(lhs, scope, self)?;
        }
        Ok(match contents::is_subquery(expr) {
            true => Descend::No,
            false => Descend::Yes,
        })
    }
}
