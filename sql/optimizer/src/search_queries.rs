//! Queries on virtual tables: the conditions, order and auxiliary functions that a table evaluates become its
//! [request](ferrolite_sql_runtime::virtual_tables::request).
//!
//! ```sql
//! SELECT d.title, bm25(f) FROM doc AS d JOIN f ON f.rowid = d.id WHERE f MATCH ? ORDER BY rank
//! SELECT d.title, +f.ferrolite_result_0
//!     FROM f(ferrolite_arguments('match', 2, ?, 'by rank', 'call', 'bm25', ferrolite_arguments()))
//!     CROSS JOIN doc AS d WHERE f.rowid = d.id
//! ```
//!
//! For each FROM clause, the rule finds the [`filters`] that each table could apply, chooses the [`join_order`], and
//! passes each table the filters whose values are known by then. A MATCH that remains fails when it is evaluated, as in
//! SQLite. MATCH cannot work without this rule, so it also runs with the optimizer off, and needs no qualified names.

mod calls;
mod filters;
mod join;
mod join_order;
pub(crate) mod match_spellings;
mod normalize;
mod sort_order;

use ferrolite_sql_functions as functions;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_runtime::virtual_tables::{self, request};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use ferrolite_sql_syntax::expansion::Measured;
use turso_parser::ast::{
    Expr, FromClause, LikeOperator, Literal, OneSelect, ResultColumn, Select, SelectTable,
    SortedColumn, Stmt, UnaryOperator, Update,
};

use super::qualify_names;
use super::subqueries::subqueries_of_changes;
use join::Join;

/// Returns whether a table in FROM is a full-text or spatial table.
pub(crate) fn is_searched(table: &SelectTable, scope: &Scope<'_>) -> bool {
    matches!(table, SelectTable::Table(name, ..) | SelectTable::TableCall(name, ..)
        if scope.table(name).is_some_and(|it| virtual_tables::of(&it).is_some()))
}

fn has_searched(from: &mut FromClause, scope: &Scope<'_>) -> bool {
    let mut found = false;
    from_clause::tables(from, &mut |table| found |= is_searched(table, scope));
    found
}

/// Returns whether an expression is MATCH or NOT MATCH.
pub(crate) fn is_match(expr: &Expr) -> bool {
    matches!(expr, Expr::Like { op, .. } if *op == LikeOperator::Match)
}

/// Returns whether an expression needs this rule even without a virtual table in the statement.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    is_match(expr) || calls::is_check(expr)
}

/// Runs the optimizer although it is off, if a MATCH reaches its table only once a subquery is flattened.
pub(crate) fn flatten(stmt: &mut Stmt, scope: &Scope<'_>, measured: Measured) -> Result {
    if !match_spellings::has_indirect_match(stmt, scope)? || temporary::hides_tables(scope.schema) {
        return Ok(());
    }
    match subqueries_of_changes::may_apply(stmt) {
        true => subqueries_of_changes::rewrite(stmt, scope, measured, None),
        false => super::rewrite(stmt, scope, measured, None),
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if merges_columns(stmt, scope)? {
        // This turns USING into ON, without which the tables keep their written order.
        let mut qualified = stmt.clone();
        if qualify_names::name(&mut qualified, scope).is_ok() {
            *stmt = qualified;
        }
    }
    if let Stmt::Update(update) = stmt {
        plan_update(update, scope)?;
    }
    visit::statement(stmt, scope, &mut Planner)
}

/// Returns whether a join of a virtual table has USING or NATURAL.
fn merges_columns(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<bool> {
    let mut found = false;
    visit::selects_done(stmt, scope, Mode::SYNTAX, |select, _| {
        for from in from_clause::froms(select) {
            found |= properties::all_parts(from, None).is_none() && has_searched(from, scope);
        }
        Ok(())
    })?;
    Ok(found)
}

struct Planner;

impl Visitor for Planner {
    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if !from_clause::froms(select).any(|from| has_searched(from, outer)) {
            return Ok(());
        }
        if !select.body.compounds.is_empty() {
            // The term would no longer equal its result column.
            for term in &mut select.order_by {
                qualify_names::expression_to_position(&mut term.expr, &select.body.select);
            }
        }
        let scope = Scope::for_query(select, outer);
        properties::sorted_members(select).try_for_each(|(one, order_by)| {
            plan_select(one, order_by.unwrap_or(&mut Vec::new()), &scope)
        })
    }

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        calls::rewrite_check(expr)?;
        if let Expr::Like {
            lhs,
            not,
            op: LikeOperator::Match,
            rhs,
            escape,
        } = expr
        {
            let operands = [rhs, lhs].into_iter().chain(escape);
            let call = functions::expr(
                "match",
                operands.map(|it| std::mem::take(&mut **it)).collect(),
            );
            *expr = if *not {
                Expr::Unary(UnaryOperator::Not, Box::new(call))
            } else {
                call
            };
        }
        Ok(Descend::Yes)
    }
}

fn plan_select(one: &mut OneSelect, order_by: &mut Vec<SortedColumn>, outer: &Scope<'_>) -> Result {
    let Some((columns, from, _)) = from_clause::of_arm(one) else {
        return Ok(());
    };
    if !has_searched(from, outer) {
        return Ok(());
    }
    normalize::remove_parentheses(from);
    let written = columns.clone();
    let mut scope = Scope::for_from(Some(from), outer);
    scope.add_aliases(&written);
    let mut join = Join::new(from, &scope);
    let expanded = expand_stars(&written, &scope);
    let order = sort_order::requested(one, order_by, expanded.as_deref(), &join)?;
    properties::each(one, &mut |expr, _| calls::rewrite(expr, &mut join))?;
    for term in &mut *order_by {
        calls::rewrite(&mut term.expr, &mut join)?;
    }
    let OneSelect::Select {
        columns,
        from: Some(from),
        where_clause,
        group_by,
        ..
    } = one
    else {
        return Ok(());
    };
    join.analyze(from, where_clause.as_deref())?;
    let steps = join_order::choose(&join, from, where_clause.as_deref());
    // The engine then finds an order that provides the values of the requests.
    join.is_fixed |= expanded.is_none() && !steps.is_sorted();
    join.push_filters(&steps);
    if let Some(order) = order
        && sort_order::push(order, &mut join, &steps)?
    {
        order_by.clear();
    }
    if group_by.is_none() && order_by.is_empty() {
        push_count(columns, &mut join);
        sort_order::push_extreme(columns, &mut join, &steps)?;
    }
    if !steps.is_sorted()
        && let Some(expanded) = expand_stars(columns, &scope)
    {
        *columns = expanded;
    }
    join.prevent_hash_joins(None)?;
    join.finish(&steps, from, where_clause);
    Ok(())
}

fn plan_update(update: &mut Update, outer: &Scope<'_>) -> Result {
    let Some(from) = &mut update.from else {
        return Ok(());
    };
    if !has_searched(from, outer) {
        return Ok(());
    }
    normalize::remove_parentheses(from);
    let mut scope = Scope::for_with(update.with.as_ref(), outer);
    scope.add_from(from);
    scope.add_target(&update.tbl_name);
    let mut join = Join::new(from, &scope);
    let values = update.sets.iter_mut().map(|set| &mut set.expr);
    for expr in values.chain(&mut update.where_clause) {
        calls::rewrite(expr, &mut join)?;
    }
    properties::conditions(from, &mut |expr, _| calls::rewrite(expr, &mut join))?;
    join.plan(from, Some(&mut update.where_clause))
}

/// Returns the result columns without `*`, whose meaning depends on the order of the tables, if that is possible.
fn expand_stars(columns: &[ResultColumn], scope: &Scope<'_>) -> Option<Vec<ResultColumn>> {
    let mut expanded = Vec::new();
    for column in columns {
        match column {
            ResultColumn::Star if scope.has_distinct_names() => {
                expanded.extend(scope.starred(None))
            }
            column => expanded.push(column.clone()),
        }
    }
    (!expanded.contains(&ResultColumn::Star)).then_some(expanded)
}

/// Lets the table count its rows if a query needs nothing else.
fn push_count(columns: &mut [ResultColumn], join: &mut Join<'_>) {
    if let ([ResultColumn::Expr(expr, Some(_))], [table]) = (columns, &mut *join.tables)
        && let Expr::FunctionCallStar { name, filter_over } = &**expr
        && name.as_str().eq_ignore_ascii_case("count")
        && (&filter_over.filter_clause, &filter_over.over_clause) == (&None, &None)
        && join.terms.iter().all(|term| term.condition.is_none())
        && let Some(rowid) = table.rowid()
    {
        table.request.push(string(request::COUNT));
        // It remains an aggregate, which the engine's rewrites of subqueries rely on.
        **expr = functions::expr("sum", vec![rowid]);
    }
}

/// Builds a string literal from a word without quotes.
fn string(word: &str) -> Expr {
    Expr::Literal(Literal::String(format!("'{word}'")))
}
