//! Subqueries in HAVING that refer to the group.
//!
//! ```sql
//! SELECT count(*) FROM t GROUP BY a HAVING a IN (SELECT b FROM u)
//! SELECT g.c0 FROM (SELECT count(*) AS c0, a AS c1 FROM t GROUP BY a) AS g WHERE g.c1 IN (SELECT b FROM u)
//! ```
//!
//! The engine runs such a subquery at a point where only the result columns of the group are available; all other
//! columns read as NULL. The groups are therefore computed [in a separate query](crate::compat::split_aggregate).
//! Result aliases are in scope in HAVING as well.

use turso_parser::ast::{Expr, GroupBy, OneSelect, ResultColumn, Select, SortedColumn};

use crate::ast::properties;
use crate::ast::scope::{Scope, aliased_in};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::compat::min_max_bare_columns::{
    is_aggregate, is_own_column, owns, show_each, spell_out,
};
use crate::compat::split_aggregate;

pub(crate) struct HavingSubquery;

/// Whether a query has a HAVING clause.
pub(crate) fn may_apply(select: &Select) -> bool {
    let has_having = |one: &OneSelect| match one {
        OneSelect::Select { group_by, .. } => {
            let having = group_by.as_ref().map(|group| group.having.is_some());
            having.unwrap_or_default()
        }
        OneSelect::Values(_) => false,
    };
    let mut others = select.body.compounds.iter();
    has_having(&select.body.select) || others.any(|part| has_having(&part.select))
}

impl Visitor for HavingSubquery {
    const CHANGES_COLUMNS: bool = true;

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if !may_apply(select) {
            return Ok(());
        }
        let mut scope = Scope::within(outer);
        if let Some(with) = &select.with {
            scope.define(with);
        }
        properties::sorted_members(select).try_for_each(|(part, order_by)| {
            one_select(part, order_by.unwrap_or(&mut Vec::new()), &scope)
        })
    }
}

fn one_select(one: &mut OneSelect, order_by: &mut [SortedColumn], outer: &Scope<'_>) -> Result {
    let OneSelect::Select {
        columns,
        from: Some(from),
        group_by: Some(GroupBy {
            exprs,
            having: Some(having),
        }),
        ..
    } = one
    else {
        return Ok(());
    };
    let mut scope = Scope::within(outer);
    scope.add_from(from);
    let mut asks = FindSubquery {
        columns,
        found: false,
    };
    visit::expr(having, &Scope::of(outer.schema), &mut asks)?;
    if !asks.found {
        return Ok(());
    }
    show_each(columns, &scope);
    for term in &mut *exprs {
        spell_out(term, columns, &scope);
    }
    let terms: Vec<Expr> = exprs.iter().map(|term| (**term).clone()).collect();
    split_aggregate::split(one, order_by, &scope, |expr, at| {
        let is_here = std::ptr::eq(at, &scope);
        let is_of_group = is_here && terms.contains(expr)
            || is_own_column(&scope, expr, at)
            || is_aggregate(expr) && (is_here || owns(&scope, expr, at)?);
        Ok(is_of_group.then(|| expr.clone()))
    })
}

/// Looks for a subquery in a condition, and in the result aliases that it refers to.
struct FindSubquery<'c> {
    columns: &'c [ResultColumn],
    found: bool,
}

impl Visitor for FindSubquery<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        self.found |= matches!(
            expr,
            Expr::Exists(_) | Expr::InSelect { .. } | Expr::Subquery(_)
        );
        if let Expr::Id(name) | Expr::Name(name) = &*expr
            && let Some(named) = aliased_in(self.columns, name.as_str())
        {
            let mut asks = FindSubquery {
                columns: &[],
                found: false,
            };
            visit::expr(&mut named.clone(), scope, &mut asks)?;
            self.found |= asks.found;
        }
        Ok(if self.found {
            Descend::No
        } else {
            Descend::Yes
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::dialect::tests::check;

    #[test]
    fn aggregation_moves_into_a_subquery() {
        check(
            &["CREATE TABLE t(a, b)", "CREATE TABLE u(c)"],
            &[
                (
                    "SELECT count(*) FROM t GROUP BY a HAVING a IN (SELECT c FROM u)",
                    "SELECT ferrolite_grouped.c0 AS \"count(*)\" FROM (SELECT count (*) AS c0, a AS c1 FROM t GROUP BY a) AS ferrolite_grouped \
                     WHERE ferrolite_grouped.c1 IN (SELECT c FROM u)",
                ),
                (
                    "SELECT count(*) FROM t GROUP BY a HAVING a > 1",
                    "SELECT count (*) FROM t GROUP BY a HAVING a > 1",
                ),
            ],
        );
    }
}
