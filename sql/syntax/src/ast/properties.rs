//! Properties of queries and expressions, and small builders for ASTs.

use std::collections::HashSet;

use ferrolite_sql_functions as functions;
use limbo_core::Func;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, Expr, FromClause, FunctionTail, GroupBy, JoinConstraint, JoinOperator, JoinType,
    JoinedSelectTable, Literal, Name, OneSelect, Operator, ResultColumn, Select, SelectBody,
    SelectTable, SortedColumn, Stmt, UnaryOperator, Update, WindowDef, With,
};

use super::aggregates::contents;
use super::patterns::is_one_of;
use super::scope::Scope;
use super::visit::{self, Descend, Result, Visitor};
use super::{chains, clauses, from_clause};
use crate::edits::build;

/// The join operator that fixes the join order.
pub const CROSS: JoinOperator =
    JoinOperator::TypedJoin(Some(JoinType::INNER.union(JoinType::CROSS)));

/// Functions that may return a different value on each call.
const VOLATILE: [&str; 5] = [
    "random",
    "randomblob",
    "changes",
    "total_changes",
    "last_insert_rowid",
];

/// What an expression contains. Names must be qualified.
#[derive(Debug, Default)]
pub struct ExprProperties {
    /// An aggregate of the query that contains the expression.
    pub aggregates: bool,
    /// An aggregate that is not inside a subquery.
    pub direct_aggregates: bool,
    pub windows: bool,
    /// A function that is nondeterministic or unknown.
    pub volatile: bool,
    /// A function that is known to be nondeterministic.
    pub nondeterministic: bool,
    pub queries: bool,
    pub collates: bool,
    /// A WITH clause.
    pub defines: bool,
    /// The tables whose columns the expression refers to.
    pub tables: HashSet<String>,
    pub size: usize,
    /// The tables of its subqueries.
    own: HashSet<String>,
    depth: usize,
}

impl ExprProperties {
    pub fn at<'e>(exprs: impl IntoIterator<Item = &'e mut Expr>, schema: &Schema) -> Result<Self> {
        let mut look = Self::default();
        let scope = Scope::of(schema);
        for expr in exprs {
            visit::expr(expr, &scope, &mut look)?;
        }
        look.tables.retain(|table| !look.own.contains(table));
        Ok(look)
    }

    /// Returns the properties of a query. `tables` are the outer tables that it refers to.
    pub fn inside(query: &mut Select, schema: &Schema) -> Result<Self> {
        let mut look = Self::default();
        visit::select(query, &Scope::of(schema), &mut look)?;
        look.tables.retain(|table| !look.own.contains(table));
        Ok(look)
    }

    /// Whether the expression has no column, subquery, aggregate or volatile function.
    pub fn is_constant(&self) -> bool {
        self.tables.is_empty() && !self.queries && !self.aggregates && !self.volatile
    }

    fn call(&mut self, name: &Name, arguments: usize, tail: &FunctionTail, of: &HashSet<String>) {
        let function = functions::resolve(name.as_str(), arguments);
        let is_outside = self.depth > 0 && of.iter().all(|table| !self.own.contains(table));
        let defined = functions::application::find(name.as_str());
        self.nondeterministic |= match &defined {
            Some(defined) => defined.is_volatile(),
            None if functions::library::is_volatile(name.as_str()) => true,
            None => is_one_of(name.as_str(), &VOLATILE),
        };
        self.volatile |= self.nondeterministic;
        match function {
            _ if tail.over_clause.is_some() => self.windows |= self.depth == 0,
            Ok(Some(Func::Agg(_))) => {
                self.aggregates |= self.depth == 0 || is_outside;
                self.direct_aggregates |= self.depth == 0;
            }
            Ok(Some(Func::Window(_))) => self.windows |= self.depth == 0,
            Ok(Some(Func::External(_))) if defined.is_some() => {}
            Ok(Some(Func::External(_)) | None) | Err(_) => self.volatile = true,
            Ok(Some(_)) => {}
        }
    }
}

impl Visitor for ExprProperties {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        self.size += 1;
        match expr {
            Expr::Qualified(table, _) => {
                self.tables.insert(table.as_str().to_owned());
            }
            Expr::Collate(..) => self.collates = true,
            Expr::FunctionCall {
                name,
                args,
                filter_over,
                ..
            } => {
                let mut of = HashSet::new();
                let function = || functions::resolve(name.as_str(), args.len());
                // Only an aggregate needs the tables of its arguments, and each nested traversal doubles the work.
                if self.depth > 0 && matches!(function(), Ok(Some(Func::Agg(_)))) {
                    let args = args.iter_mut().map(|arg| &mut **arg);
                    of = Self::at(args, scope.schema)?.tables;
                }
                self.call(name, args.len(), filter_over, &of);
            }
            // count(*) belongs to the query that directly contains it.
            Expr::FunctionCallStar { name, filter_over } if self.depth == 0 => {
                self.call(name, 0, filter_over, &HashSet::new());
            }
            Expr::FunctionCallStar { name, .. } => {
                let defined = functions::application::find(name.as_str());
                let is_volatile = || functions::library::is_volatile(name.as_str());
                self.volatile |= defined.map_or_else(is_volatile, |it| it.is_volatile());
            }
            Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } | Expr::InTable { .. } => {
                self.queries = true;
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        self.defines |= select.with.is_some();
        self.depth += 1;
        self.size += 1;
        from_clause::each_table(select, |table| {
            if let Some(name) = called(table) {
                self.own.insert(name.as_str().to_owned());
            }
        });
        Ok(())
    }

    fn select_done(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.depth -= 1;
        Ok(())
    }
}

/// Returns the name that qualifies the columns of a table in FROM.
pub fn called(table: &SelectTable) -> Option<&Name> {
    match table {
        SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias) => {
            Some(alias.as_ref().map_or(&name.name, As::name))
        }
        SelectTable::Select { alias, .. } | SelectTable::Sub(_, alias) => {
            alias.as_ref().map(As::name)
        }
    }
}

/// Whether a query only filters, joins and projects: no row is counted, grouped or omitted because of other rows. ORDER
/// BY is allowed.
pub fn is_plain(query: &mut Select, schema: &Schema) -> Result<bool> {
    if query.with.is_some() || query.limit.is_some() || !query.body.compounds.is_empty() {
        return Ok(false);
    }
    is_plain_part(&mut query.body.select, &mut query.order_by, schema)
}

/// Like [`is_plain`], for one arm of a compound query.
pub fn is_plain_part(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    schema: &Schema,
) -> Result<bool> {
    let OneSelect::Select {
        distinctness: None | Some(turso_parser::ast::Distinctness::All),
        columns,
        from: Some(from),
        group_by: None,
        window_clause,
        ..
    } = one
    else {
        return Ok(false);
    };
    if !window_clause.is_empty() || has_right(from) {
        return Ok(false);
    }
    let sorted = order_by.iter_mut().map(|term| &mut *term.expr);
    let look = ExprProperties::at(shown(columns).chain(sorted), schema)?;
    Ok(!look.aggregates && !look.windows && !look.volatile)
}

/// Returns the expressions of the result columns.
pub fn shown(columns: &mut [ResultColumn]) -> impl Iterator<Item = &mut Expr> {
    columns.iter_mut().filter_map(|column| match column {
        ResultColumn::Expr(expr, _) => Some(&mut **expr),
        ResultColumn::Star | ResultColumn::TableStar(_) => None,
    })
}

/// Whether a join keeps unmatched rows of its right side.
pub fn is_right(operator: JoinOperator) -> bool {
    matches!(operator, JoinOperator::TypedJoin(Some(kind))
        if kind.contains(JoinType::RIGHT) || kind.contains(JoinType::OUTER) && !kind.contains(JoinType::LEFT))
}

/// Whether a join keeps unmatched rows of its left side.
pub fn is_left(operator: JoinOperator) -> bool {
    matches!(operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::LEFT))
}

/// Whether a join requires its left side to be the outer loop.
pub fn is_cross(operator: JoinOperator) -> bool {
    matches!(operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::CROSS))
}

/// Whether a join merges all columns that share a name.
pub fn is_natural(operator: JoinOperator) -> bool {
    matches!(operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::NATURAL))
}

/// Whether a FROM clause contains a RIGHT or FULL JOIN.
pub fn has_right(from: &FromClause) -> bool {
    let is_it =
        |table: &SelectTable| matches!(table, SelectTable::Sub(group, _) if has_right(group));
    is_it(&from.select)
        || from
            .joins
            .iter()
            .any(|join| is_right(join.operator) || is_it(&join.table))
}

/// Whether a FROM clause contains a LEFT, RIGHT or FULL JOIN.
pub fn has_outer(from: &FromClause) -> bool {
    let is_it =
        |table: &SelectTable| matches!(table, SelectTable::Sub(group, _) if has_outer(group));
    let mut joins = from.joins.iter();
    is_it(&from.select)
        || joins.any(|it| is_left(it.operator) || is_right(it.operator) || is_it(&it.table))
}

/// An expression without the COLLATE around it.
pub fn without_collation(expr: &Expr) -> &Expr {
    match expr {
        Expr::Collate(inner, _) => without_collation(inner),
        expr => expr,
    }
}

/// A condition that no row meets.
pub fn nothing() -> Expr {
    Expr::Literal(Literal::Numeric("0".to_owned()))
}

/// Returns the same condition in a form that the engine uses no index for.
pub fn not_indexed(condition: Expr) -> Expr {
    Expr::Unary(UnaryOperator::Positive, bracketed(condition))
}

/// Returns the conjunction of two optional conditions.
pub fn both(one: Option<Box<Expr>>, other: Option<Box<Expr>>) -> Option<Box<Expr>> {
    match (one, other) {
        (Some(one), Some(other)) => {
            let mut terms = chains::terms(*one, Operator::And);
            terms.extend(chains::terms(*other, Operator::And));
            chains::chain(terms, Operator::And).map(Box::new)
        }
        (one, other) => one.or(other),
    }
}

/// Parenthesizes an expression for use as an operand. The AST does not need the parentheses, but its SQL text does.
pub fn bracketed(expr: Expr) -> Box<Expr> {
    Box::new(match expr {
        Expr::Binary(..)
        | Expr::Unary(..)
        | Expr::Between { .. }
        | Expr::InList { .. }
        | Expr::InSelect { .. }
        | Expr::InTable { .. }
        | Expr::IsNull(_)
        | Expr::NotNull(_)
        | Expr::Like { .. } => Expr::Parenthesized(vec![Box::new(expr)]),
        expr => expr,
    })
}

/// Returns the tables of a FROM clause as a list, each with its join to the tables on its left. The first has no
/// constraint.
pub fn flatten_joins(from: FromClause) -> Vec<JoinedSelectTable> {
    let first = build::join(JoinOperator::Comma, from.select);
    std::iter::once(first).chain(from.joins).collect()
}

/// Iterates over the tables of a FROM clause in place, each with its join operator.
pub fn tables(from: &mut FromClause) -> impl Iterator<Item = (&mut SelectTable, JoinOperator)> {
    let joined = from
        .joins
        .iter_mut()
        .map(|join| (&mut *join.table, join.operator));
    std::iter::once((&mut *from.select, JoinOperator::Comma)).chain(joined)
}

/// Returns the arms of a compound query, or the only arm of a simple one.
pub fn members(query: &mut Select) -> impl Iterator<Item = &mut OneSelect> {
    let others = query.body.compounds.iter_mut().map(|part| &mut part.select);
    std::iter::once(&mut query.body.select).chain(others)
}

/// Like [`members`], with the ORDER BY that refers to the arm's tables. The ORDER BY of a compound query names result
/// columns and belongs to no arm.
pub fn sorted_members(
    query: &mut Select,
) -> impl Iterator<Item = (&mut OneSelect, Option<&mut Vec<SortedColumn>>)> {
    let SelectBody { select, compounds } = &mut query.body;
    let order_by = compounds.is_empty().then_some(&mut query.order_by);
    let others = compounds.iter_mut().map(|part| (&mut part.select, None));
    std::iter::once((select, order_by)).chain(others)
}

/// Returns the place of the WITH that precedes an INSERT, UPDATE or DELETE.
pub fn with_of(stmt: &mut Stmt) -> Option<&mut Option<With>> {
    match stmt {
        Stmt::Insert { with, .. }
        | Stmt::Update(Update { with, .. })
        | Stmt::Delete { with, .. } => Some(with),
        _ => None,
    }
}

/// Returns the RETURNING clause of an INSERT, UPDATE or DELETE.
pub fn returning(stmt: &mut Stmt) -> Option<&mut Vec<ResultColumn>> {
    match stmt {
        Stmt::Update(Update { returning, .. })
        | Stmt::Insert { returning, .. }
        | Stmt::Delete { returning, .. } => Some(returning),
        _ => None,
    }
}

/// Builds a query with a single arm.
pub fn alone(select: OneSelect) -> Select {
    Select {
        with: None,
        body: SelectBody {
            select,
            compounds: Vec::new(),
        },
        order_by: Vec::new(),
        limit: None,
    }
}

/// Builds `SELECT columns FROM from`.
pub fn plain(columns: Vec<ResultColumn>, from: Option<FromClause>) -> OneSelect {
    build::filtered(columns, from, None)
}

/// Builds `SELECT expr`.
pub fn select_value(expr: Expr) -> Select {
    build::select([expr], None, None)
}

/// Builds a FROM clause from a list of tables.
pub fn joined(tables: Vec<JoinedSelectTable>) -> Option<FromClause> {
    let mut tables = tables.into_iter();
    Some(FromClause {
        select: tables.next()?.table,
        joins: tables.collect(),
    })
}

/// Returns the ON condition of a join, if any.
pub fn on(constraint: Option<JoinConstraint>) -> Option<Box<Expr>> {
    match constraint {
        Some(JoinConstraint::On(condition)) => Some(condition),
        Some(JoinConstraint::Using(_)) | None => None,
    }
}

/// The clause in which an expression appears.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Clause {
    Shown,
    /// A whole term of GROUP BY, where a number is the position of a result column.
    Grouped,
    Elsewhere,
}

/// Calls `act` for each expression of a query, except in ORDER BY and in the subqueries of FROM.
pub fn each(one: &mut OneSelect, act: &mut dyn FnMut(&mut Expr, Clause) -> Result) -> Result {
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
    for expr in shown(columns) {
        act(expr, Clause::Shown)?;
    }
    if let Some(from) = from {
        conditions(from, act)?;
    }
    if let Some(condition) = where_clause {
        act(condition, Clause::Elsewhere)?;
    }
    if let Some(GroupBy { exprs, having }) = group_by {
        for term in exprs {
            act(term, Clause::Grouped)?;
        }
        if let Some(condition) = having {
            act(condition, Clause::Elsewhere)?;
        }
    }
    window_terms(window_clause).try_for_each(|term| act(term, Clause::Elsewhere))
}

/// Whether the result of a query's first arm has a `*`.
pub fn has_star(query: &Select) -> bool {
    contents::has_star(clauses::columns(&query.body.select))
}

/// Returns the terms of PARTITION BY and ORDER BY in a WINDOW clause.
pub fn window_terms(definitions: &mut [WindowDef]) -> impl Iterator<Item = &mut Expr> {
    definitions.iter_mut().flat_map(|definition| {
        let window = &mut definition.window;
        let parts = window.partition_by.iter_mut().map(|part| &mut **part);
        parts.chain(window.order_by.iter_mut().map(|term| &mut *term.expr))
    })
}

/// Calls `act` for each ON of a FROM clause, and for the arguments of its table-valued functions.
pub fn conditions(
    from: &mut FromClause,
    act: &mut dyn FnMut(&mut Expr, Clause) -> Result,
) -> Result {
    let mut inside = |table: &mut SelectTable| match table {
        SelectTable::TableCall(_, arguments, _) => arguments
            .iter_mut()
            .try_for_each(|argument| act(argument, Clause::Elsewhere)),
        SelectTable::Sub(group, _) => conditions(group, act),
        SelectTable::Table(..) | SelectTable::Select { .. } => Ok(()),
    };
    inside(&mut from.select)?;
    for join in &mut from.joins {
        inside(&mut join.table)?;
    }
    for join in &mut from.joins {
        if let Some(JoinConstraint::On(condition)) = &mut join.constraint {
            act(condition, Clause::Elsewhere)?;
        }
    }
    Ok(())
}

/// Returns the conjuncts of WHERE and of every ON. Returns `None` if USING or NATURAL adds implicit conditions.
pub fn all_parts<'e>(from: &'e FromClause, condition: Option<&'e Expr>) -> Option<Vec<&'e Expr>> {
    let mut found = condition.map(conjuncts).unwrap_or_default();
    for join in &from.joins {
        match &join.constraint {
            Some(JoinConstraint::Using(_)) => return None,
            _ if is_natural(join.operator) => return None,
            Some(JoinConstraint::On(on)) => parts(on, &mut found),
            None => {}
        }
    }
    Some(found)
}

/// Returns the conditions that hold for every row of a query: the conjuncts of WHERE and of the ON of inner joins.
pub fn known(from: &FromClause, condition: Option<&Expr>) -> Vec<Expr> {
    let mut known = Vec::new();
    for join in &from.joins {
        if let (Some(JoinConstraint::On(on)), false) = (&join.constraint, is_left(join.operator)) {
            parts(on, &mut known);
        }
    }
    if let Some(condition) = condition {
        parts(condition, &mut known);
    }
    known.into_iter().cloned().collect()
}

/// Returns the conjuncts of a condition, without their parentheses.
pub fn conjuncts(condition: &Expr) -> Vec<&Expr> {
    let mut found = Vec::new();
    parts(condition, &mut found);
    found
}

/// Appends the conjuncts of a condition to `all`.
pub fn parts<'e>(condition: &'e Expr, all: &mut Vec<&'e Expr>) {
    match condition {
        Expr::Binary(left, Operator::And, right) => {
            parts(left, all);
            parts(right, all);
        }
        Expr::Parenthesized(inner) if inner.len() == 1 => {
            inner.iter().for_each(|inner| parts(inner, all));
        }
        condition => all.push(condition),
    }
}

/// Returns the operands of `=`.
pub fn sides(condition: &Expr) -> Option<(&Expr, &Expr)> {
    match condition {
        Expr::Binary(left, Operator::Equals, right) => Some((left, right)),
        _ => None,
    }
}

/// Builds `SELECT * FROM table`.
pub fn all_of(table: SelectTable) -> Select {
    let from = build::from_table(table);
    alone(plain(vec![ResultColumn::Star], Some(from)))
}

/// Whether a FROM clause has a join in parentheses.
pub fn has_nested_join(from: &FromClause) -> bool {
    let is_nested = |table: &SelectTable| matches!(table, SelectTable::Sub(..));
    is_nested(&from.select) || from.joins.iter().any(|join| is_nested(&join.table))
}
