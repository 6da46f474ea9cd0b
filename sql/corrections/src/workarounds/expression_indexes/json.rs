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
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{Expr, OneSelect, Stmt};

use super::{Keys, disguise_all};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let keys = Keys::of(stmt, scope)?;
    visit::statement(stmt, scope, &mut Readers(&keys))
}

struct Readers<'a>(&'a Keys);

impl Visitor for Readers<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if reads_subtype(expr)
            && let Expr::FunctionCall { args, .. } = expr
        {
            for argument in args {
                compute(argument, scope, self.0)?;
            }
        }
        Ok(Descend::Yes)
    }
}

/// Disguises the indexed expressions in a value, including the results of its scalar subqueries.
fn compute(value: &mut Expr, scope: &Scope<'_>, keys: &Keys) -> Result {
    disguise_all(value, scope, keys, &|_| false)?;
    visit::expr(value, scope, &mut ScalarSubqueries(keys))
}

struct ScalarSubqueries<'a>(&'a Keys);

impl Visitor for ScalarSubqueries<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let Expr::Subquery(query) = expr else {
            return Ok(Descend::Yes);
        };
        if query.body.compounds.is_empty()
            && let OneSelect::Select { columns, .. } = &mut query.body.select
        {
            for value in properties::shown(columns) {
                compute(value, scope, self.0)?;
            }
        }
        Ok(Descend::No)
    }
}
