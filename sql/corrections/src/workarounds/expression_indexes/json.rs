//! Indexed JSON: a document remains JSON when it is embedded in another one.
//!
//! ```sql
//! CREATE INDEX i ON t(doc -> 'tags');
//! SELECT json_object('tags', doc -> 'tags') FROM t
//! SELECT json_object('tags', +doc -> 'tags') FROM t
//! ```
//!
//! An index stores a value without its subtype, which tells JSON from a string. The engine reads the value from the
//! index all the same. Indexed expressions are therefore computed in the arguments of functions that read the subtype.

use ferrolite_sql_syntax::ast::json::reads_subtype;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use turso_parser::ast::{Expr, OneSelect, Stmt};

use super::{Keys, disguise_all};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let keys = Keys::of(stmt, scope)?;
    visit::exprs(stmt, scope, Mode::SYNTAX, |expr, scope| {
        if reads_subtype(expr)
            && let Expr::FunctionCall { args, .. } = expr
        {
            for argument in args {
                compute(argument, scope, &keys)?;
            }
        }
        Ok(Descend::Yes)
    })
}

/// Disguises the indexed expressions in a value, including the results of its scalar subqueries.
fn compute(value: &mut Expr, scope: &Scope<'_>, keys: &Keys) -> Result {
    disguise_all(value, scope, keys, &|_| false)?;
    visit::exprs(value, scope, Mode::SYNTAX, |expr, scope| {
        let Expr::Subquery(query) = expr else {
            return Ok(Descend::Yes);
        };
        if query.body.compounds.is_empty()
            && let OneSelect::Select { columns, .. } = &mut query.body.select
        {
            for value in properties::shown(columns) {
                compute(value, scope, keys)?;
            }
        }
        Ok(Descend::No)
    })
}
