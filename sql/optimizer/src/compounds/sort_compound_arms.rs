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

use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use turso_parser::ast::{Expr, OneSelect, Select};

use super::arms::Arms;
use super::columns;
use crate::affinity::Tables;

pub(crate) struct SortCompoundArms<'t> {
    tables: &'t Tables,
    /// The queries of the enclosing INs.
    listed: Vec<*const Select>,
    /// The number of changes.
    pub(crate) done: usize,
}

impl<'t> SortCompoundArms<'t> {
    pub(crate) fn new(tables: &'t Tables) -> Self {
        Self {
            tables,
            listed: Vec::new(),
            done: 0,
        }
    }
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
    let others = query.body.compounds.iter().map(|arm| &arm.select);
    std::iter::once(&query.body.select)
        .chain(others)
        .any(|arm| {
            let OneSelect::Select {
                from: Some(_),
                where_clause,
                ..
            } = arm
            else {
                return false;
            };
            let mut terms = Vec::new();
            if let Some(condition) = where_clause {
                properties::parts(condition, &mut terms);
            }
            !terms.into_iter().any(|term| {
                properties::sides(term).is_some() || matches!(term, Expr::InList { not: false, .. })
            })
        })
}
