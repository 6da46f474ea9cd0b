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
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use turso_parser::ast::{Expr, Literal, Name, OneSelect, Over, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects(stmt, scope, Mode::SYNTAX, |select, outer| {
        for (one, order_by) in contents::arms(select) {
            let mut used = HashSet::new();
            contents::each(one, order_by, &mut |expr, _| {
                add_used(expr, outer, &mut used)
            })?;
            let OneSelect::Select { window_clause, .. } = one else {
                continue;
            };
            // A definition can only extend an earlier one.
            for definition in window_clause.iter_mut().rev() {
                if used.contains(&key(&definition.name)) {
                    used.extend(definition.window.base.as_ref().map(key));
                    continue;
                }
                for term in properties::window_terms(std::slice::from_mut(definition)) {
                    *term = Expr::Literal(Literal::Null);
                }
            }
        }
        Ok(())
    })
}

fn key(name: &Name) -> String {
    name.as_str().to_ascii_lowercase()
}

/// Collects the names of the windows that the functions of one query use.
fn add_used(expr: &mut Expr, scope: &Scope<'_>, used: &mut HashSet<String>) -> Result {
    visit::all_exprs(expr, scope, Mode::SHALLOW, |expr, _| {
        let over = contents::call(expr).and_then(|(_, _, tail)| tail.over_clause.as_deref());
        used.extend(over.and_then(|over| match over {
            Over::Name(name) => Some(key(name)),
            Over::Window(window) => window.base.as_ref().map(key),
        }));
    })
}
