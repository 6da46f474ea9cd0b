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

use ferrolite_sql_syntax::ast::aggregates::contents::{is_aggregate, is_grouped};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::{Scope, aliased_in, has_aliases};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use limbo_core::LimboError;
use turso_parser::ast::{Expr, JoinConstraint, Literal, Name, OneSelect, ResultColumn, Select};

pub(crate) struct ResultAliasInSubquery;

/// Whether an ON of a query has a name that is also an alias of its result.
pub(crate) fn may_be_in_on(select: &mut Select, scope: &Scope<'_>) -> Result<bool> {
    for member in properties::members(select).filter(|it| has_aliases(it)) {
        let OneSelect::Select {
            columns,
            from: Some(from),
            ..
        } = member
        else {
            continue;
        };
        let mut uses = UsesAlias {
            columns,
            found: false,
        };
        for join in &mut from.joins {
            if let Some(JoinConstraint::On(condition)) = &mut join.constraint {
                visit::expr(condition, scope, &mut uses)?;
            }
        }
        if uses.found {
            return Ok(true);
        }
    }
    Ok(false)
}

struct UsesAlias<'c> {
    columns: &'c [ResultColumn],
    found: bool,
}

impl Visitor for UsesAlias<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::Id(name) | Expr::Name(name) = expr {
            self.found |= aliased_in(self.columns, name.as_str()).is_some();
        }
        Ok(Descend::Yes)
    }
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
        visit::expr(condition, scope, &mut InlineOwnAliases(scope))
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
    let mut scope = Scope::within(outer);
    from.iter().for_each(|from| scope.add_from(from));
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
            **term = Expr::Literal(Literal::Numeric((index + 1).to_string()));
        }
    }
}

/// Replaces an alias of the query `around` with its expression in the query `to`, unless the expression would change
/// meaning there. Returns whether it did. Fails if the engine would read an outer column instead.
fn put(expr: &mut Expr, named: &Expr, around: &Scope<'_>, to: &Scope<'_>) -> Result<bool> {
    let mut named = named.clone();
    let mut moved = MovedExpr {
        around,
        to,
        has_aggregate: false,
        keeps_columns: true,
    };
    visit::expr(&mut named, around, &mut moved)?;
    // The rules for grouped queries resolve such an alias.
    if moved.has_aggregate {
        return Ok(false);
    }
    if moved.keeps_columns {
        *expr = in_place(named);
    } else if to.column(expr).is_some() {
        return Err(LimboError::ParseError(format!(
            "the result alias {expr} is not supported here, because an enclosing query has a column of that name; \
             rename the alias"
        )));
    }
    Ok(moved.keeps_columns)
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
struct InlineOwnAliases<'s>(&'s Scope<'s>);

impl Visitor for InlineOwnAliases<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::Id(name) | Expr::Name(name) = &*expr
            && std::ptr::eq(scope, self.0)
            && scope.means_alias(name.as_str())
            && let Some((around, named)) = scope.aliased(name.as_str())
            && std::ptr::eq(around, scope)
            && put(expr, named, around, scope)?
        {
            return Ok(Descend::No);
        }
        Ok(Descend::Yes)
    }
}

fn has_window(expr: &Expr) -> bool {
    match expr {
        Expr::FunctionCall { filter_over, .. } | Expr::FunctionCallStar { filter_over, .. } => {
            filter_over.over_clause.is_some()
        }
        _ => false,
    }
}

/// Qualifies an expression that moves into a subquery.
struct MovedExpr<'s> {
    around: &'s Scope<'s>,
    to: &'s Scope<'s>,
    /// It has an aggregate or a window function.
    has_aggregate: bool,
    keeps_columns: bool,
}

impl Visitor for MovedExpr<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        self.has_aggregate |= is_aggregate(expr) || has_window(expr);
        let Some(found) = scope.column(expr) else {
            return Ok(Descend::Yes);
        };
        // Its own subqueries may have tables of their own.
        if self.around.has(found.source) {
            let (table, column) = (found.source.name.as_str(), found.name());
            let is_same = |table| {
                let there = self.to.find(table, column);
                there.is_some_and(|there| std::ptr::eq(there.source, found.source))
            };
            // A subquery without an alias cannot qualify its columns.
            if table.is_empty() && is_same(None) && !self.to.means_alias(column) {
                return Ok(Descend::No);
            }
            self.keeps_columns &= is_same(Some(table));
            *expr = Expr::Qualified(
                Name::exact(table.to_owned()),
                Name::exact(column.to_owned()),
            );
        }
        Ok(Descend::No)
    }
}
