//! Query splitting: moves the first [stage](Stage) of a query into a subquery in FROM.
//!
//! ```sql
//! SELECT dev, (SELECT name FROM u WHERE u.at = max(t.at)) FROM t GROUP BY dev
//! SELECT g.c0 AS dev, (SELECT name FROM u WHERE u.at = g.c1) FROM (SELECT dev AS c0, max(t.at) AS c1 FROM t GROUP BY dev) AS g
//! ```
//!
//! FROM, WHERE and GROUP BY move, and so does each reference to their columns. DISTINCT, ORDER BY and LIMIT stay. The
//! result keeps its column names, and each value its affinity, collation and JSON subtype.

use ferrolite_sql_functions as functions;
use turso_parser::ast::{
    As, Expr, GroupBy, Literal, Name, OneSelect, Operator, ResultColumn, Select, SortOrder,
    SortedColumn,
};

use super::build::{self, column};
use crate::ast::aggregates::contents::{self, Clause, Contents, Shape};
use crate::ast::aggregates::ownership::{Position, Query, Role};
use crate::ast::json::{self, may_have_subtype};
use crate::ast::patterns::{extreme, is_one_of};
use crate::ast::scope::{Scope, aliased_in, collation};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::ast::{chains, equivalence, properties};
use crate::edits::result_columns::{show_each, spell_out};

/// What the subquery computes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The groups and their aggregates.
    Groups,
    /// The subqueries in the operands of window functions. The query must have no aggregates.
    WindowOperands,
    /// The window functions. The query must have no aggregates.
    Windows,
}

/// Determines the stage at which a query has to be split, if any. It must not return that stage for either half.
type Choose = fn(&mut OneSelect, &mut [SortedColumn], &Scope<'_>) -> Result<Option<Stage>>;

/// Splits queries, the enclosing ones first.
pub struct Split {
    /// The prefix of the subqueries' names. Each rule has its own, so that no subquery hides another.
    prefix: &'static str,
    choose: Choose,
    count: usize,
}

impl Split {
    pub fn new(prefix: &'static str, choose: Choose) -> Self {
        Self {
            prefix,
            choose,
            count: 0,
        }
    }
}

impl Visitor for Split {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_query(select, outer);
        let mut is_needed = false;
        for (one, order_by) in contents::arms(select) {
            is_needed |= (self.choose)(one, order_by, &scope)?.is_some();
        }
        if !is_needed {
            return Ok(());
        }
        sort_compound_by_position(select);
        for (one, order_by) in contents::arms(select) {
            while let Some(stage) = (self.choose)(one, order_by, &scope)?
                && let Some(query) = Query::of(one, &scope)
                && resolve_result_references(one, order_by, &query)?
            {
                self.count += 1;
                let name = Name::exact(format!("{}_{}", self.prefix, self.count));
                split(one, order_by, &query, stage, name)?;
            }
        }
        Ok(())
    }
}

/// Returns the same value in a form that has no collation, and is not a column position.
fn opaque(value: Expr) -> Expr {
    functions::expr("coalesce", vec![value, Expr::Literal(Literal::Null)])
}

/// Returns a copy of a result column's expression for use in another clause.
pub fn copied(shown: &Expr) -> Expr {
    match shown {
        _ if contents::position(shown).is_some() => opaque(shown.clone()),
        Expr::Unary(_, inner) if contents::position(inner).is_some() => opaque(shown.clone()),
        _ => shown.clone(),
    }
}

/// Replaces each term of a compound query's ORDER BY that repeats an expression of the result with its position.
pub fn sort_compound_by_position(select: &mut Select) {
    if select.body.compounds.is_empty() {
        return;
    }
    let mut order_by = std::mem::take(&mut select.order_by);
    for term in &mut order_by {
        let term = contents::unwrapped(&mut term.expr);
        if matches!(term, Expr::Id(_) | Expr::Name(_) | Expr::Literal(_)) {
            continue;
        }
        let index = properties::members(select).find_map(|one| match one {
            OneSelect::Select { columns, .. } if !contents::has_star(columns) => {
                properties::shown(columns).position(|shown| shown == term)
            }
            _ => None,
        });
        if let Some(index) = index {
            *term = build::number(index + 1);
        }
    }
    select.order_by = order_by;
}

/// Expands `*`, and replaces the aliases and positions that would mean something else after a split. Returns false if
/// the query is invalid, and has to be left to the engine.
pub fn resolve_result_references(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    query: &Query<'_>,
) -> Result<bool> {
    let OneSelect::Select {
        columns, group_by, ..
    } = one
    else {
        return Ok(false);
    };
    show_each(columns, &query.scope);
    if contents::has_star(columns) {
        return Ok(false);
    }
    for term in group_by.iter_mut().flat_map(|group| &mut group.exprs) {
        if contents::position(term).is_some() {
            spell_out(term, columns, &query.scope);
        }
        if contents::position(term).is_some() {
            return Ok(false);
        }
    }
    for term in &mut *order_by {
        let term = contents::unwrapped(&mut term.expr);
        if let Expr::Id(name) | Expr::Name(name) = term
            && let Some(index) = columns
                .chunks(1)
                .position(|column| aliased_in(column, name.as_str()).is_some())
        {
            *term = build::number(index + 1);
        }
    }
    let columns = columns.clone();
    contents::each(one, order_by, &mut |expr, clause| {
        query.walk(expr, clause, |expr, role, at| {
            if role == Role::Alias
                && !at.is_in_subquery
                && let Some(shown) = aliased(&columns, expr)
            {
                *expr = *properties::bracketed(copied(shown));
                return Ok(Descend::No);
            }
            Ok(Descend::Yes)
        })
    })?;
    Ok(true)
}

fn aliased<'c>(columns: &'c [ResultColumn], name: &Expr) -> Option<&'c Expr> {
    match name {
        Expr::Id(name) | Expr::Name(name) => aliased_in(columns, name.as_str()),
        _ => None,
    }
}

fn split(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    query: &Query<'_>,
    stage: Stage,
    name: Name,
) -> Result {
    let has_windows = Shape::of(one, order_by)?.all.window;
    let OneSelect::Select {
        columns,
        from,
        where_clause,
        group_by,
        window_clause,
        ..
    } = one
    else {
        return Ok(());
    };
    let mut lift = Lift {
        query,
        stage,
        name: &name,
        // SQLite also loses the subtype of an aggregate in a query with windows.
        keeps_subtype: stage == Stage::Windows || !has_windows,
        lifted: Vec::new(),
        result: &[],
        clause: Clause::Result,
        is_in_window: false,
    };
    for shown in properties::shown(columns) {
        visit::expr(shown, &query.scope, &mut lift)?;
    }
    lift.pin_names(columns, false);
    let inner_windows = match stage {
        Stage::Windows => std::mem::take(window_clause),
        Stage::Groups | Stage::WindowOperands => Vec::new(),
    };
    for term in properties::window_terms(window_clause) {
        lift.is_in_window = stage == Stage::WindowOperands;
        visit::expr(term, &query.scope, &mut lift)?;
    }
    lift.is_in_window = false;
    lift.result = columns;
    lift.clause = Clause::OrderBy;
    for term in &mut *order_by {
        visit::expr(&mut term.expr, &query.scope, &mut lift)?;
    }
    let mut having = group_by.as_mut().map(take_having).transpose()?.flatten();
    if let Some(having) = &mut having {
        lift.clause = Clause::Having;
        visit::expr(having, &query.scope, &mut lift)?;
    }

    let mut lifted = lift.lifted;
    if lifted.is_empty() {
        lifted.push(Expr::Literal(Literal::Null));
    }
    let mut group_by = group_by.take().filter(|group| !group.exprs.is_empty());
    let group_order = match &mut group_by {
        Some(group) if !has_windows => group_order(group, order_by)?,
        _ => Vec::new(),
    };
    let mut select = properties::alone(OneSelect::Select {
        distinctness: None,
        columns: build::columns(lifted),
        from: from.take(),
        where_clause: std::mem::replace(where_clause, having.map(Box::new)),
        group_by,
        window_clause: inner_windows,
    });
    select.order_by = group_order;
    *from = Some(build::from_subquery(select, name));
    Ok(())
}

/// Takes the conditions of HAVING that the outer query evaluates. The others stay with GROUP BY, where they can use an
/// index.
fn take_having(group: &mut GroupBy) -> Result<Option<Expr>> {
    let Some(having) = group.having.take() else {
        return Ok(None);
    };
    let (mut inner, mut outer) = (Vec::new(), Vec::new());
    for mut term in chains::terms(*having, Operator::And) {
        let found = Contents::of(&mut term)?;
        if group.exprs.is_empty() || found.subquery || found.window {
            outer.push(term);
        } else {
            inner.push(term);
        }
    }
    group.having = chains::chain(inner, Operator::And).map(Box::new);
    Ok(chains::chain(outer, Operator::And))
}

/// Returns the ORDER BY that produces the groups in SQLite's order, which decides ties. If GROUP BY and ORDER BY have
/// the same number of terms, SQLite groups in the directions of ORDER BY.
fn group_order(group: &mut GroupBy, order_by: &[SortedColumn]) -> Result<Vec<SortedColumn>> {
    let descends = order_by.iter().any(|it| it.order == Some(SortOrder::Desc));
    if !descends || group.exprs.len() != order_by.len() {
        return Ok(Vec::new());
    }
    let mut terms = Vec::new();
    for (expr, sorted) in group.exprs.iter_mut().zip(order_by) {
        // The engine cannot sort groups by a subquery.
        if Contents::of(expr)?.subquery {
            return Ok(Vec::new());
        }
        terms.push(build::sorted(expr.clone(), sorted.order));
    }
    Ok(terms)
}

/// Replaces the expressions that the subquery computes with its columns.
struct Lift<'l> {
    query: &'l Query<'l>,
    stage: Stage,
    /// The name of the subquery.
    name: &'l Name,
    keeps_subtype: bool,
    lifted: Vec<Expr>,
    /// The result columns of the outer query, once they are rewritten.
    result: &'l [ResultColumn],
    clause: Clause,
    is_in_window: bool,
}

impl Visitor for Lift<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let at = Position {
            clause: self.clause,
            scope,
            is_in_subquery: scope.depth_below(&self.query.scope) > 0,
        };
        let is_window = !at.is_in_subquery && contents::is_window(expr);
        match self.query.role(expr, at)? {
            Role::Column => *expr = self.lift(expr),
            Role::Aggregate | Role::OuterAggregate => *expr = self.lift_call(expr),
            Role::Alias if at.is_in_subquery => {
                if let Some(mut shown) = aliased(self.result, expr).map(copied)
                    && !Contents::of(&mut shown)?.window
                {
                    *expr = *properties::bracketed(shown);
                }
            }
            _ if is_window && self.stage == Stage::Windows => *expr = self.lift_call(expr),
            _ if is_window && self.stage == Stage::WindowOperands => {
                if self.is_in_window {
                    return Ok(Descend::Yes);
                }
                self.is_in_window = true;
                visit::expr(expr, scope, self)?;
                self.is_in_window = false;
            }
            // A column has no subtype, so a JSON function stays, and only its arguments move.
            _ if self.is_in_window && !is_json(expr) && Contents::of(expr)?.subquery => {
                *expr = self.lift(expr);
            }
            _ => return Ok(Descend::Yes),
        }
        Ok(Descend::No)
    }

    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        for one in properties::members(select) {
            if let OneSelect::Select { columns, .. } = one {
                self.pin_names(columns, true);
            }
        }
        Ok(())
    }
}

impl Lift<'_> {
    /// Adds an expression to the subquery, and returns a reference to it.
    fn lift(&mut self, expr: &Expr) -> Expr {
        let known = self.lifted.iter().position(|known| known == expr);
        let index = known.unwrap_or_else(|| {
            self.lifted.push(expr.clone());
            self.lifted.len() - 1
        });
        Expr::Qualified(self.name.clone(), column(index))
    }

    /// Like [`lift`](Self::lift), for an aggregate or a window function. Unlike a column, a call may have a subtype,
    /// and has no collation unless an argument has an explicit one.
    fn lift_call(&mut self, call: &mut Expr) -> Expr {
        let reference = self.lift(call);
        let has_subtype = self.keeps_subtype && extreme(call).is_some() && may_have_subtype(call);
        let name = contents::call(call).map_or("", |(name, ..)| name);
        let value = if is_one_of(name, &["count", "sum", "avg", "total"]) {
            reference
        } else if self.keeps_subtype && is_one_of(name, &["json_group_array", "json_group_object"])
        {
            functions::expr("json", vec![reference])
        } else if has_subtype {
            let subtype = self.lift(&functions::expr("subtype", vec![call.clone()]));
            functions::expr(functions::subtype::WITH_SUBTYPE, vec![reference, subtype])
        } else {
            opaque(reference)
        };
        match collation::explicit(call).cloned() {
            Some(collation) => Expr::Collate(Box::new(value), collation),
            None => value,
        }
    }

    /// Gives each result column that has become a column of the subquery its former name as an alias.
    fn pin_names(&self, columns: &mut [ResultColumn], is_in_subquery: bool) {
        for shown in columns {
            let ResultColumn::Expr(shown, alias) = shown else {
                continue;
            };
            let Expr::Qualified(table, name) = contents::unwrapped(shown) else {
                continue;
            };
            if table != self.name || alias.as_ref().is_some_and(As::is_explicit) {
                continue;
            }
            let mut lifted = self.lifted.iter().enumerate();
            let former = lifted.find_map(|(index, expr)| (column(index) == *name).then_some(expr));
            // `show_each` has named the columns of the query itself.
            let former = former.filter(|_| is_in_subquery || alias.is_none());
            let name = former.and_then(equivalence::column).map(|(_, name)| name);
            *alias = name.or(alias.as_ref().map(As::name)).cloned().map(As::As);
        }
    }
}

/// Whether an expression may return a value with the JSON subtype.
fn is_json(expr: &Expr) -> bool {
    contents::call(expr).is_some_and(|(name, ..)| json::is_json(name))
        || matches!(expr, Expr::Binary(_, Operator::ArrowRight, _))
}
