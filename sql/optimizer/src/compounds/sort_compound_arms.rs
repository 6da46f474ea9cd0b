//! The arms of a large compound query without LIMIT are sorted, so that they can be [merged](super::merge_compound).
//!
//! ```sql
//! SELECT a FROM t UNION SELECT b FROM u
//! SELECT a FROM (SELECT a FROM t ORDER BY 1 LIMIT -1) UNION SELECT b FROM (SELECT b FROM u ORDER BY 1 LIMIT -1) ORDER BY 1
//! ```
//!
//! A sort is faster than inserting each row into an ephemeral index, and an index may make it unnecessary. A query that
//! reads only the first rows, as EXISTS does, then stops early. The query of IN is left alone, because its rows end in an
//! index anyway.
//!
//! Names must be [qualified](crate::qualify_names).

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, properties};
use turso_parser::ast::{Expr, Select, Stmt};

use super::arms::Arms;
use super::columns;
use crate::affinity::Tables;
use crate::conditions::conjuncts_of;

/// Returns the number of changes.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, tables: &Tables) -> Result<usize> {
    let mut rule = SortCompoundArms {
        tables,
        listed: Vec::new(),
        done: 0,
    };
    visit::statement(stmt, scope, &mut rule)?;
    Ok(rule.done)
}

struct SortCompoundArms<'t> {
    tables: &'t Tables,
    /// The queries of the enclosing INs.
    listed: Vec<*const Select>,
    done: usize,
}

impl Visitor for SortCompoundArms<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::InSelect { rhs, .. } = expr {
            let query: &Select = rhs;
            self.listed.push(query);
        }
        Ok(Descend::Yes)
    }

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let listed = self.listed.pop_if(|it| std::ptr::eq(*it, query));
        if listed.is_none()
            && query.limit.is_none()
            && super::may_apply(query)
            && let Some(keys) = columns::own_keys(query, self.tables)
            && let Some(arms) = Arms::of(query, keys, None, self.tables, outer.schema)?
        {
            arms.sort(query);
            self.done += 1;
        }
        Ok(())
    }
}

/// Whether an arm of a query reads a table without an equality or IN in its WHERE.
pub(super) fn may_be_large(query: &Select) -> bool {
    let mut arms = clauses::arms(query).filter(|arm| clauses::from(arm).is_some());
    arms.any(|arm| {
        let mut terms = conjuncts_of(clauses::condition(arm)).into_iter();
        !terms.any(|term| {
            properties::sides(term).is_some() || matches!(term, Expr::InList { not: false, .. })
        })
    })
}
