//! A missing function in the result of an EXISTS subquery is an error.
//!
//! ```sql
//! SELECT EXISTS (SELECT missing(a) FROM t)
//! SELECT EXISTS (SELECT * FROM (SELECT missing(a) FROM t))    -- no such function: missing
//! ```
//!
//! The engine does not compile that result, and treats the function as a scalar one. If it is an aggregate that this node
//! lacks, EXISTS is false here and true on the other nodes. The engine does compile a subquery in FROM. This rule cannot
//! return the error itself, because a trigger whose rewrite fails is compiled as written.

use ferrolite_sql_functions as functions;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::edits::nesting::nest;
use limbo_core::{WalkControl, walk_expr_mut};
use turso_parser::ast::{Expr, OneSelect, Select, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::exprs(stmt, scope, Mode::SYNTAX, |expr, _| {
        if let Expr::Exists(query) = expr
            && returns_missing_call(query)?
        {
            nest(query);
        }
        Ok(Descend::Yes)
    })
}

/// A compound query is [nested in any case](crate::compat::queries::compound_subquery), so only the first arm matters.
fn returns_missing_call(query: &mut Select) -> Result<bool> {
    let OneSelect::Select { columns, .. } = &mut query.body.select else {
        return Ok(false);
    };
    let mut found = false;
    for column in properties::shown(columns) {
        // This traversal does not enter subqueries, which the engine compiles.
        walk_expr_mut(column, &mut |expr| {
            found |= contents::call(expr).is_some_and(|(name, arguments, _)| {
                !functions::function_exists(name)
                    && matches!(functions::resolve(name, arguments), Ok(None))
            });
            Ok(WalkControl::Continue)
        })?;
    }
    Ok(found)
}
