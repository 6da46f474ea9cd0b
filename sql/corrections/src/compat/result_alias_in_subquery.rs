//! Result aliases in conditions, and in the subqueries of conditions.
//!
//! ```sql
//! SELECT id, a + b AS total FROM t WHERE EXISTS (SELECT 1 FROM u WHERE u.x < total)
//! SELECT id, a + b AS total FROM t WHERE EXISTS (SELECT 1 FROM u WHERE u.x < (t.a + t.b))
//! ```
//!
//! In ON, WHERE, GROUP BY, HAVING and ORDER BY, a name that matches no column refers to a result alias; in SQLite this
//! includes subqueries there. The engine resolves an alias only in the query itself, and not in ON. Even in the query
//! itself the alias must refer to the expression as it was before the rewrite of
//! [bare columns](super::min_max_bare_columns), so it is also inlined in WHERE. In a subquery, the engine
//! also prefers a column of an enclosing query to the alias.
//!
//! An alias is not inlined where its expression would change meaning: an aggregate would belong to the subquery, and so
//! would a column whose table has the same name as a table there.

use ferrolite_sql_syntax::ast::aggregates::contents::{is_aggregate, is_grouped, is_window};
use ferrolite_sql_syntax::ast::scope::{Scope, aliased_in, has_aliases};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor, refuse};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Expr, JoinConstraint, OneSelect, ResultColumn, Select};

pub(crate) struct ResultAliasInSubquery;

/// Whether an ON of a query has a name that is also an alias of its result.
pub(crate) fn may_be_in_on(select: &mut Select, scope: &Scope<'_>) -> Result<bool> {
    for member in properties::members(select).filter(|it| has_aliases(it)) {
        let Some((columns, from, _)) = from_clause::of_arm(member) else {
            continue;
        };
        let mut found = false;
        for join in &mut from.joins {
            if let Some(JoinConstraint::On(condition)) = &mut join.constraint {
                visit::all_exprs(&mut **condition, scope, Mode::SYNTAX, |expr, _| {
                    if let Expr::Id(name) | Expr::Name(name) = expr {
                        found |= aliased_in(columns, name.as_str()).is_some();
                    }
                })?;
            }
        }
        if found {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Visitor for ResultAliasInSubquery {
    const ALIASES_IN_ON: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if outer.has_tables() && properties::members(select).any(|one| is_grouped(one)) {
            let scope = Scope::for_query(select, outer);
            properties::members(select).for_each(|one| number_group_terms(one, &scope));
        }
        Ok(())
    }

    fn filter(&mut self, condition: &mut Expr, scope: &Scope<'_>) -> Result {
        inline_own_aliases(condition, scope)
    }

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let (Expr::Id(name) | Expr::Name(name)) = &*expr else {
            return Ok(Descend::Yes);
        };
        if !scope.means_alias(name.as_str()) {
            return Ok(Descend::No);
        }
        if let Some((around, named)) = scope.aliased(name.as_str())
            && !std::ptr::eq(around, scope)
        {
            put(expr, named, around, scope)?;
        }
        Ok(Descend::No)
    }
}

/// Replaces each term of GROUP BY that is an alias, and hides an outer column, with the number of its result column.
fn number_group_terms(one: &mut OneSelect, outer: &Scope<'_>) {
    let OneSelect::Select {
        columns,
        from,
        group_by: Some(group_by),
        ..
    } = one
    else {
        return;
    };
    let mut scope = Scope::for_from(from.as_ref(), outer);
    scope.add_aliases(columns);
    for term in &mut group_by.exprs {
        let (Expr::Id(name) | Expr::Name(name)) = &**term else {
            continue;
        };
        let name = name.as_str();
        let mut before_stars = columns
            .iter()
            .take_while(|it| matches!(it, ResultColumn::Expr(..)));
        if !outer.lacks(name)
            && scope.means_alias(name)
            && let Some(index) =
                before_stars.position(|it| aliased_in(std::slice::from_ref(it), name).is_some())
        {
            **term = build::number(index + 1);
        }
    }
}

/// Replaces an alias of the query `around` with its expression in the query `to`, unless the expression would change
/// meaning there. Returns whether it did. Fails if the engine would read an outer column instead.
fn put(expr: &mut Expr, named: &Expr, around: &Scope<'_>, to: &Scope<'_>) -> Result<bool> {
    let mut named = named.clone();
    // Qualify its columns. A window function counts as an aggregate.
    let (mut has_aggregate, mut keeps_columns) = (false, true);
    visit::exprs(&mut named, around, Mode::NAMES, |expr, scope| {
        has_aggregate |= is_aggregate(expr) || is_window(expr);
        let Some(found) = scope.column(expr) else {
            return Ok(Descend::Yes);
        };
        // Its own subqueries may have tables of their own.
        if around.has(found.source) {
            let (table, column) = (found.source.name.as_str(), found.name());
            let is_same = |table| {
                let there = to.find(table, column);
                there.is_some_and(|there| std::ptr::eq(there.source, found.source))
            };
            // A subquery without an alias cannot qualify its columns.
            if table.is_empty() && is_same(None) && !to.means_alias(column) {
                return Ok(Descend::No);
            }
            keeps_columns &= is_same(Some(table));
            *expr = build::qualified(table, column);
        }
        Ok(Descend::No)
    })?;
    // The rules for grouped queries resolve such an alias.
    if has_aggregate {
        return Ok(false);
    }
    if keeps_columns {
        *expr = in_place(named);
    } else if to.column(expr).is_some() {
        return refuse(format!(
            "the result alias {expr} is not supported here, because an enclosing query has a column of that name; \
             rename the alias"
        ));
    }
    Ok(keeps_columns)
}

/// Parenthesizes the replacement of a name if necessary.
fn in_place(named: Expr) -> Expr {
    match named {
        // Without parentheses an index can be used.
        Expr::Id(_) | Expr::Qualified(..) | Expr::Literal(_) | Expr::Variable(_) => named,
        _ => Expr::Parenthesized(vec![Box::new(named)]),
    }
}

/// Inlines a query's aliases in its own condition.
fn inline_own_aliases(condition: &mut Expr, own: &Scope<'_>) -> Result {
    visit::exprs(condition, own, Mode::NAMES, |expr, scope| {
        if let Expr::Id(name) | Expr::Name(name) = &*expr
            && std::ptr::eq(scope, own)
            && scope.means_alias(name.as_str())
            && let Some((around, named)) = scope.aliased(name.as_str())
            && std::ptr::eq(around, scope)
            && put(expr, named, around, scope)?
        {
            return Ok(Descend::No);
        }
        Ok(Descend::Yes)
    })
}
