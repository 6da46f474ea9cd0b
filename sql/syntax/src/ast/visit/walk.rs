//! The traversal itself. It calls its visitor through a trait object: a copy for each of the many visitors would add
//! megabytes to the program.

use turso_parser::ast::{
    AlterTable, AlterTableBody, ColumnConstraint, ColumnDefinition, CreateTableBody, Expr,
    FrameBound, FromClause, FunctionTail, GroupBy, InsertBody, JoinConstraint, Limit, OneSelect,
    Over, QualifiedName, ResultColumn, Select, SelectTable, Set, SortedColumn, Stmt,
    TableConstraint, Update, Upsert, UpsertDo, Window, With,
};

use super::{Descend, Result, Visitor};
use crate::ast::scope::{self, Bindings, Scope};
use crate::ast::{properties, work_limit};

/// The methods of a [`Visitor`], whose constants keep it from being a trait object.
trait Callbacks {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend>;
    fn check(&mut self, condition: &mut Expr, scope: &Scope<'_>) -> Result;
    fn filter(&mut self, condition: &mut Expr, scope: &Scope<'_>) -> Result;
    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result;
    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result;
}

impl<V: Visitor> Callbacks for V {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        Visitor::expr(self, expr, scope)
    }

    fn check(&mut self, condition: &mut Expr, scope: &Scope<'_>) -> Result {
        Visitor::check(self, condition, scope)
    }

    fn filter(&mut self, condition: &mut Expr, scope: &Scope<'_>) -> Result {
        Visitor::filter(self, condition, scope)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        Visitor::select(self, select, outer)
    }

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        Visitor::select_done(self, select, outer)
    }
}

/// What a traversal puts into its scopes, and where it goes. A [`Visitor`] declares that with its constants.
#[derive(Clone, Copy)]
pub struct Mode {
    names: bool,
    changes_columns: bool,
    defined: bool,
    cte_names: bool,
    cte_copies: bool,
    aliases_in_on: bool,
    subqueries: bool,
}

impl Mode {
    /// Adds nothing to the scopes, which is fastest.
    pub const SYNTAX: Self = Self {
        names: false,
        changes_columns: false,
        defined: false,
        cte_names: false,
        cte_copies: false,
        aliases_in_on: false,
        subqueries: true,
    };
    /// Like [`SYNTAX`](Self::SYNTAX), and does not enter the subqueries of expressions.
    pub const SHALLOW: Self = Self {
        subqueries: false,
        ..Self::SYNTAX
    };
    /// Adds the common table expressions, with their columns.
    pub const CTES: Self = Self {
        defined: true,
        ..Self::SYNTAX
    };
    /// Adds all that is needed to resolve column names.
    pub const NAMES: Self = Self {
        names: true,
        ..Self::CTES
    };
    /// Like [`NAMES`](Self::NAMES), with the aliases of the result in scope in ON.
    pub const NAMES_IN_ON: Self = Self {
        aliases_in_on: true,
        ..Self::NAMES
    };
}

pub struct Walk<'v> {
    visitor: &'v mut dyn Callbacks,
    mode: Mode,
}

impl<'v> Walk<'v> {
    pub(super) fn new<V: Visitor>(visitor: &'v mut V) -> Self {
        let mode = Mode {
            names: V::NEEDS_NAMES,
            changes_columns: V::CHANGES_COLUMNS,
            defined: V::NEEDS_DEFINED,
            cte_names: V::NEEDS_CTE_NAMES,
            cte_copies: V::NEEDS_CTE_COPIES,
            aliases_in_on: V::ALIASES_IN_ON,
            subqueries: true,
        };
        Self { visitor, mode }
    }

    /// Ignores the constants of the visitor.
    pub(super) fn with(visitor: &'v mut impl Visitor, mode: Mode) -> Self {
        Self { visitor, mode }
    }
}

/// Where a traversal can start.
pub trait Node {
    fn walk(&mut self, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result;
}

impl Node for Stmt {
    fn walk(&mut self, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
        statement(self, scope, walk)
    }
}

impl Node for Select {
    fn walk(&mut self, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
        select(self, scope, walk)
    }
}

impl Node for Expr {
    fn walk(&mut self, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
        expr(self, scope, walk)
    }
}

pub(super) fn statement(stmt: &mut Stmt, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    match stmt {
        Stmt::Select(query) => select(query, scope, walk),
        Stmt::Insert {
            with,
            tbl_name,
            body,
            returning,
            ..
        } => {
            let outside = definitions(with.as_mut(), Scope::within(scope), walk)?;
            let target = target(tbl_name, &outside, walk);
            if let InsertBody::Select(query, upsert) = body {
                select(query, &outside, walk)?;
                upserts(upsert.as_deref_mut(), &target, walk)?;
            }
            results(returning, &target, walk)
        }
        Stmt::Update(Update {
            with,
            tbl_name,
            sets,
            from,
            where_clause,
            returning,
            ..
        }) => {
            let outside = definitions(with.as_mut(), Scope::within(scope), walk)?;
            let target = target(tbl_name, &outside, walk);
            changes(
                sets,
                from.as_mut(),
                where_clause.as_deref_mut(),
                &target,
                walk,
            )?;
            results(returning, &target, walk)
        }
        Stmt::Delete {
            with,
            tbl_name,
            where_clause,
            returning,
            ..
        } => {
            let outside = definitions(with.as_mut(), Scope::within(scope), walk)?;
            let target = target(tbl_name, &outside, walk);
            each(where_clause.as_deref_mut(), &target, walk)?;
            results(returning, &target, walk)
        }
        Stmt::CreateTable { tbl_name, body, .. } => match body {
            CreateTableBody::AsSelect(query) => select(query, scope, walk),
            CreateTableBody::ColumnsAndConstraints {
                columns,
                constraints,
                ..
            } => {
                let mut table = Scope::within(scope);
                let names = columns
                    .iter()
                    .map(|column| column.col_name.as_str().to_owned());
                // A CHECK may also name the rowid.
                let rowid = scope::ROWID.map(str::to_owned);
                table.add_derived(tbl_name.name.as_str(), names.chain(rowid));
                for column in columns {
                    self::column(column, &table, walk)?;
                }
                for constraint in constraints {
                    if let TableConstraint::Check { expr, .. } = &mut constraint.constraint {
                        walk.visitor.check(expr, &table)?;
                        self::expr(expr, &table, walk)?;
                    }
                }
                Ok(())
            }
        },
        Stmt::AlterTable(AlterTable {
            name,
            body: AlterTableBody::AddColumn(column),
        }) => {
            let mut table = Scope::within(scope);
            table.add_target(name);
            let added = column.col_name.as_str().to_owned();
            table.add_derived(name.name.as_str(), std::iter::once(added));
            self::column(column, &table, walk)
        }
        Stmt::CreateIndex {
            idx_name,
            tbl_name,
            columns,
            where_clause,
            ..
        } => {
            let mut table = Scope::within(scope);
            table.add_target(&QualifiedName {
                name: tbl_name.clone(),
                ..idx_name.clone()
            });
            sorted(columns, &table, walk)?;
            each(where_clause.as_deref_mut(), &table, walk)
        }
        // The body of a view or trigger is rewritten when it is used.
        _ => Ok(()),
    }
}

/// Returns the scope of the table that a statement changes.
fn target<'a>(table: &QualifiedName, outside: &'a Scope<'a>, walk: &Walk<'_>) -> Scope<'a> {
    match walk.mode.names {
        true => Scope::for_target(table, outside),
        false => Scope::within(outside),
    }
}

fn column(column: &mut ColumnDefinition, table: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    for constraint in &mut column.constraints {
        if let ColumnConstraint::Check { expr, .. } = &mut constraint.constraint {
            walk.visitor.check(expr, table)?;
        }
        if let ColumnConstraint::Check { expr: one, .. }
        | ColumnConstraint::Default(one)
        | ColumnConstraint::Generated { expr: one, .. } = &mut constraint.constraint
        {
            expr(one, table, walk)?;
        }
    }
    Ok(())
}

pub(super) fn select(query: &mut Select, outer: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    work_limit::step()?;
    walk.visitor.select(query, outer)?;
    let Select {
        with,
        body,
        order_by,
        limit,
    } = query;
    let mut scope = Scope::within(outer);
    scope.query_depth += 1;
    let scope = definitions(with.as_mut(), scope, walk)?;
    if body.compounds.is_empty() {
        one_select(&mut body.select, order_by, &scope, walk)?;
    } else {
        one_select(&mut body.select, &mut [], &scope, walk)?;
        for part in &mut body.compounds {
            one_select(&mut part.select, &mut [], &scope, walk)?;
        }
        // ORDER BY names result columns, here those of the first arm.
        let mut results = Scope::within(&scope);
        if walk.mode.names && !order_by.is_empty() {
            if let OneSelect::Select { columns, from, .. } = &body.select {
                from.iter().for_each(|from| results.add_from(from));
                results.add_aliases(columns);
            }
            // It may also name a column of a later arm.
            results.add_unknown("");
        }
        sorted(order_by, &results, walk)?;
    }
    if let Some(Limit {
        expr: count,
        offset,
    }) = limit
    {
        expr(count, &scope, walk)?;
        each(offset.as_deref_mut(), &scope, walk)?;
    }
    walk.visitor.select_done(query, outer)
}

/// Traverses the common table expressions of a WITH, and adds them to an empty scope.
fn definitions<'a>(
    with: Option<&mut With>,
    mut scope: Scope<'a>,
    walk: &mut Walk<'_>,
) -> Result<Scope<'a>> {
    if let Some(with) = with {
        if walk.mode.defined {
            scope.define(with);
        } else if walk.mode.cte_copies {
            scope.declare_copies(with);
        } else if walk.mode.cte_names {
            scope.declare(with);
        }
        for table in &mut with.ctes {
            select(&mut table.select, &scope, walk)?;
        }
        if walk.mode.changes_columns {
            scope.ctes = Bindings::default();
            scope.define(with);
        }
    }
    Ok(scope)
}

fn one_select(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    outer: &Scope<'_>,
    walk: &mut Walk<'_>,
) -> Result {
    match one {
        OneSelect::Values(rows) => {
            for value in rows.iter_mut().flatten() {
                expr(value, outer, walk)?;
            }
            sorted(order_by, outer, walk)
        }
        OneSelect::Select {
            columns,
            from,
            where_clause,
            group_by,
            window_clause,
            ..
        } => {
            let mut scope = Scope::within(outer);
            if let Some(from) = from {
                tables(from, outer, walk)?;
                if walk.mode.names {
                    scope.add_from(from);
                }
                if !walk.mode.aliases_in_on {
                    conditions(from, &scope, walk)?;
                }
            }
            results(columns, &scope, walk)?;
            if walk.mode.names {
                scope.add_aliases(columns);
            }
            if let Some(from) = from.as_mut().filter(|_| walk.mode.aliases_in_on) {
                conditions(from, &scope, walk)?;
            }
            if let Some(condition) = where_clause {
                walk.visitor.filter(condition, &scope)?;
                expr(condition, &scope, walk)?;
            }
            if let Some(GroupBy { exprs, having }) = group_by {
                for term in exprs {
                    if !matches!(**term, Expr::Id(_) | Expr::Name(_)) {
                        walk.visitor.filter(term, &scope)?;
                    }
                    expr(term, &scope, walk)?;
                }
                each(having.as_deref_mut(), &scope, walk)?;
            }
            for definition in window_clause {
                window(&mut definition.window, &scope, walk)?;
            }
            sorted(order_by, &scope, walk)
        }
    }
}

/// Traverses the subqueries of a FROM clause. The other tables of that clause are not in their scope.
fn tables(from: &mut FromClause, outer: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    let joined = from.joins.iter_mut().map(|join| &mut join.table);
    for table in std::iter::once(&mut from.select).chain(joined) {
        match &mut **table {
            SelectTable::Select { select: query, .. } => select(query, outer, walk)?,
            SelectTable::Sub(inner, _) => tables(inner, outer, walk)?,
            SelectTable::Table(..) | SelectTable::TableCall(..) => {}
        }
    }
    Ok(())
}

/// Traverses the expressions of a FROM clause: ON, and the arguments of table-valued functions, which may refer to
/// other tables.
fn conditions(from: &mut FromClause, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    let table = |table: &mut SelectTable, walk: &mut Walk<'_>| match table {
        SelectTable::TableCall(_, arguments, _) => all(arguments, scope, walk),
        SelectTable::Sub(inner, _) => conditions(inner, scope, walk),
        SelectTable::Table(..) | SelectTable::Select { .. } => Ok(()),
    };
    table(&mut from.select, walk)?;
    for join in &mut from.joins {
        table(&mut join.table, walk)?;
        if let Some(JoinConstraint::On(condition)) = &mut join.constraint {
            if walk.mode.aliases_in_on {
                walk.visitor.filter(condition, scope)?;
            }
            expr(condition, scope, walk)?;
        }
    }
    Ok(())
}

fn changes(
    sets: &mut [Set],
    from: Option<&mut FromClause>,
    where_clause: Option<&mut Expr>,
    target: &Scope<'_>,
    walk: &mut Walk<'_>,
) -> Result {
    let mut scope = Scope::within(target);
    if let Some(from) = from {
        tables(from, target, walk)?;
        if walk.mode.names {
            scope.add_from(from);
        }
        conditions(from, &scope, walk)?;
    }
    for set in sets {
        expr(&mut set.expr, &scope, walk)?;
    }
    each(where_clause, &scope, walk)
}

fn upserts(mut upsert: Option<&mut Upsert>, target: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    let mut scope = Scope::within(target);
    if let Some(table) = target.sources.first().and_then(|source| source.table()) {
        scope.add_row("excluded", std::sync::Arc::clone(table));
    }
    while let Some(one) = upsert {
        if let Some(index) = &mut one.index {
            sorted(&mut index.targets, target, walk)?;
            each(index.where_clause.as_deref_mut(), target, walk)?;
        }
        if let UpsertDo::Set { sets, where_clause } = &mut one.do_clause {
            for set in sets {
                expr(&mut set.expr, &scope, walk)?;
            }
            each(where_clause.as_deref_mut(), &scope, walk)?;
        }
        upsert = one.next.as_deref_mut();
    }
    Ok(())
}

fn results(columns: &mut [ResultColumn], scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    each(properties::shown(columns), scope, walk)
}

fn sorted(terms: &mut [SortedColumn], scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    terms
        .iter_mut()
        .try_for_each(|term| expr(&mut term.expr, scope, walk))
}

fn each<'e>(
    exprs: impl IntoIterator<Item = &'e mut Expr>,
    scope: &Scope<'_>,
    walk: &mut Walk<'_>,
) -> Result {
    exprs
        .into_iter()
        .try_for_each(|each| expr(each, scope, walk))
}

fn all(list: &mut [Box<Expr>], scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    each(list.iter_mut().map(|one| &mut **one), scope, walk)
}

pub(super) fn window(window: &mut Window, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    all(&mut window.partition_by, scope, walk)?;
    sorted(&mut window.order_by, scope, walk)?;
    let Some(frame) = &mut window.frame_clause else {
        return Ok(());
    };
    for bound in std::iter::once(&mut frame.start).chain(&mut frame.end) {
        if let FrameBound::Following(rows) | FrameBound::Preceding(rows) = bound {
            expr(rows, scope, walk)?;
        }
    }
    Ok(())
}

fn tail(tail: &mut FunctionTail, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    each(tail.filter_clause.as_deref_mut(), scope, walk)?;
    match tail.over_clause.as_deref_mut() {
        Some(Over::Window(over)) => window(over, scope, walk),
        Some(Over::Name(_)) | None => Ok(()),
    }
}

pub(super) fn expr(whole: &mut Expr, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    let mut next = whole;
    // A chain of operators is left-deep and may be long, so the left operand is not visited by recursion.
    loop {
        work_limit::step()?;
        if walk.visitor.expr(next, scope)? == Descend::No {
            return Ok(());
        }
        match next {
            Expr::Binary(left, _, right) => {
                expr(right, scope, walk)?;
                next = left;
            }
            other => return parts(other, scope, walk),
        }
    }
}

fn parts(whole: &mut Expr, scope: &Scope<'_>, walk: &mut Walk<'_>) -> Result {
    match whole {
        Expr::Between {
            lhs, start, end, ..
        } => each([&mut **lhs, start, end], scope, walk),
        Expr::Binary(left, _, right) => each([&mut **left, right], scope, walk),
        Expr::Case {
            base,
            when_then_pairs,
            else_expr,
        } => {
            each(base.as_deref_mut(), scope, walk)?;
            for (when, then) in when_then_pairs {
                each([&mut **when, then], scope, walk)?;
            }
            each(else_expr.as_deref_mut(), scope, walk)
        }
        Expr::Cast { expr: one, .. }
        | Expr::Collate(one, _)
        | Expr::IsNull(one)
        | Expr::NotNull(one)
        | Expr::Unary(_, one)
        | Expr::FieldAccess { base: one, .. } => expr(one, scope, walk),
        Expr::Exists(_) | Expr::Subquery(_) if !walk.mode.subqueries => Ok(()),
        Expr::InSelect { lhs, .. } if !walk.mode.subqueries => expr(lhs, scope, walk),
        Expr::Exists(query) | Expr::Subquery(query) => select(query, scope, walk),
        Expr::FunctionCall {
            args,
            order_by,
            within_group,
            filter_over,
            ..
        } => {
            all(args, scope, walk)?;
            sorted(order_by, scope, walk)?;
            sorted(within_group, scope, walk)?;
            tail(filter_over, scope, walk)
        }
        Expr::FunctionCallStar { filter_over, .. } => tail(filter_over, scope, walk),
        Expr::InList { lhs, rhs, .. } => {
            expr(lhs, scope, walk)?;
            all(rhs, scope, walk)
        }
        Expr::InSelect { lhs, rhs, .. } => {
            expr(lhs, scope, walk)?;
            select(rhs, scope, walk)
        }
        Expr::InTable { lhs, args, .. } => {
            expr(lhs, scope, walk)?;
            all(args, scope, walk)
        }
        Expr::Like {
            lhs, rhs, escape, ..
        } => {
            each([&mut **lhs, rhs], scope, walk)?;
            each(escape.as_deref_mut(), scope, walk)
        }
        Expr::Parenthesized(list) | Expr::MergedColumn(list) => all(list, scope, walk),
        Expr::Array { elements } => all(elements, scope, walk),
        Expr::Subscript { base, index } => each([&mut **base, index], scope, walk),
        Expr::Raise(_, message) => each(message.as_deref_mut(), scope, walk),
        Expr::Column { .. }
        | Expr::Default
        | Expr::DoublyQualified(..)
        | Expr::Id(_)
        | Expr::Literal(_)
        | Expr::Name(_)
        | Expr::Qualified(..)
        | Expr::Register(_)
        | Expr::RowId { .. }
        | Expr::SubqueryResult { .. }
        | Expr::Variable(_) => Ok(()),
    }
}
