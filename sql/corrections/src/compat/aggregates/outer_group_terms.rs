//! Columns of an enclosing query in the GROUP BY of a subquery.
//!
//! ```sql
//! SELECT (SELECT count(*) FROM u GROUP BY u.n > t.n) FROM t
//! SELECT (SELECT count(*) FROM u CROSS JOIN (SELECT t.n AS c0) AS o GROUP BY u.n > o.c0) FROM t
//! ```
//!
//! The engine does not look up outer columns in GROUP BY, so the subquery joins a single row that contains them. The
//! optimizer can also put them there, by flattening.

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Clause};
use ferrolite_sql_syntax::ast::aggregates::ownership::{Query, Role};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use ferrolite_sql_syntax::edits::{build, split};
use turso_parser::ast::{Expr, Name, OneSelect, Select, SortedColumn};

use super::outer_aggregates::group_terms;

#[derive(Default)]
pub(crate) struct OuterGroupTerms {
    /// A subquery in an expression has been reached. No earlier query can refer to outer columns.
    is_nested: bool,
    /// The number of rows that have been joined.
    count: usize,
}

impl Visitor for OuterGroupTerms {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.is_nested |= contents::is_subquery(expr);
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if !self.is_nested || !properties::members(select).any(|one| contents::is_grouped(one)) {
            return Ok(());
        }
        let scope = Scope::for_query(select, outer);
        contents::arms(select).try_for_each(|(one, order_by)| self.one(one, order_by, &scope))
    }
}

impl OuterGroupTerms {
    fn one(
        &mut self,
        one: &mut OneSelect,
        order_by: &mut [SortedColumn],
        outer: &Scope<'_>,
    ) -> Result {
        let Some(query) = Query::of(one, outer) else {
            return Ok(());
        };
        let mut is_needed = false;
        for term in &mut group_terms(one, &query.scope) {
            query.walk(term, Clause::GroupBy, |_, role, _| {
                is_needed |= role == Role::OuterName;
                Ok(Descend::Yes)
            })?;
        }
        if !is_needed || !split::resolve_result_references(one, order_by, &query)? {
            return Ok(());
        }
        let OneSelect::Select {
            from,
            group_by: Some(group),
            ..
        } = one
        else {
            return Ok(());
        };
        self.count += 1;
        let name = Name::exact(format!("ferrolite_outer_{}", self.count));
        let mut values = Vec::new();
        for term in &mut group.exprs {
            query.walk(term, Clause::GroupBy, |expr, role, _| {
                if role == Role::OuterName {
                    let column = Expr::Qualified(name.clone(), build::column(values.len()));
                    values.push(std::mem::replace(expr, column));
                }
                Ok(Descend::Yes)
            })?;
        }
        if values.is_empty() {
            return Ok(());
        }
        let row = properties::alone(properties::plain(build::columns(values), None));
        let row = build::from_subquery(row, name);
        match from {
            Some(from) => from.joins.push(build::join(properties::CROSS, row.select)),
            None => *from = Some(row),
        }
        Ok(())
    }
}
