//! AST visitor: traverses every expression and query of a statement, each with its [`Scope`].

use limbo_core::LimboError;
use turso_parser::ast::{
    AlterTable, AlterTableBody, ColumnConstraint, ColumnDefinition, CreateTableBody, Expr,
    FrameBound, FromClause, FunctionTail, GroupBy, InsertBody, JoinConstraint, Limit, OneSelect,
    Over, QualifiedName, ResultColumn, Select, SelectTable, Set, SortedColumn, Stmt,
    TableConstraint, Update, Upsert, UpsertDo, Window, With,
};

use super::scope::{self, Bindings, Scope};
use super::work_limit;

pub(crate) type Result<T = ()> = std::result::Result<T, LimboError>;

/// Whether the traversal continues into the operands of an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Descend {
    Yes,
    No,
}

/// The callbacks of a traversal.
pub(crate) trait Visitor {
    /// Whether the visitor resolves column names. Building the scopes for that takes time.
    const NEEDS_NAMES: bool = true;
    /// Whether the visitor changes the result columns of a query, as seen by the enclosing queries.
    const CHANGES_COLUMNS: bool = false;

    /// Whether the visitor needs the common table expressions in its scope, with their columns.
    const NEEDS_DEFINED: bool = Self::NEEDS_NAMES;
    /// Whether it needs at least their names, which is cheaper.
    const NEEDS_CTE_NAMES: bool = false;
    /// Whether it needs their names and a copy of each definition, without the columns.
    const NEEDS_CTE_COPIES: bool = false;

    /// Whether the aliases of the result are in scope in ON, as in SQLite. Then ON is a [`filter`](Self::filter) too.
    const ALIASES_IN_ON: bool = false;

    /// Called for an expression, before its operands.
    fn expr(&mut self, _expr: &mut Expr, _scope: &Scope<'_>) -> Result<Descend> {
        Ok(Descend::Yes)
    }

    /// Called for the condition of a CHECK, before [`expr`](Self::expr).
    fn check(&mut self, _condition: &mut Expr, _scope: &Scope<'_>) -> Result {
        Ok(())
    }

    /// Called for the WHERE condition, and for a term of GROUP BY that is more than a name, before
    /// [`expr`](Self::expr).
    fn filter(&mut self, _condition: &mut Expr, _scope: &Scope<'_>) -> Result {
        Ok(())
    }

    /// Called for a query, before its clauses. `outer` is the enclosing scope, without the query's own tables.
    fn select(&mut self, _select: &mut Select, _outer: &Scope<'_>) -> Result {
        Ok(())
    }

    /// Called for a query, after its clauses.
    fn select_done(&mut self, _select: &mut Select, _outer: &Scope<'_>) -> Result {
        Ok(())
    }
}

/// Traverses a statement.
pub(crate) fn statement<R: Visitor>(stmt: &mut Stmt, scope: &Scope<'_>, rewrite: &mut R) -> Result {
    match stmt {
        Stmt::Select(query) => select(query, scope, rewrite),
        Stmt::Insert {
            with,
            tbl_name,
            body,
            returning,
            ..
        } => {
            let outside = definitions(with.as_mut(), Scope::within(scope), rewrite)?;
            let mut target = Scope::within(&outside);
            if R::NEEDS_NAMES {
                target.add_target(tbl_name);
            }
            if let InsertBody::Select(query, upsert) = body {
                select(query, &outside, rewrite)?;
                upserts(upsert.as_deref_mut(), &target, rewrite)?;
            }
            results(returning, &target, rewrite)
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
            let outside = definitions(with.as_mut(), Scope::within(scope), rewrite)?;
            let mut target = Scope::within(&outside);
            if R::NEEDS_NAMES {
                target.add_target(tbl_name);
            }
            changes(
                sets,
                from.as_mut(),
                where_clause.as_deref_mut(),
                &target,
                rewrite,
            )?;
            results(returning, &target, rewrite)
        }
        Stmt::Delete {
            with,
            tbl_name,
            where_clause,
            returning,
            ..
        } => {
            let outside = definitions(with.as_mut(), Scope::within(scope), rewrite)?;
            let mut target = Scope::within(&outside);
            if R::NEEDS_NAMES {
                target.add_target(tbl_name);
            }
            each(where_clause.as_deref_mut(), &target, rewrite)?;
            results(returning, &target, rewrite)
        }
        Stmt::CreateTable { tbl_name, body, .. } => match body {
            CreateTableBody::AsSelect(query) => select(query, scope, rewrite),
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
                    super::visit::column(column, &table, rewrite)?;
                }
                for constraint in constraints {
                    if let TableConstraint::Check { expr, .. } = &mut constraint.constraint {
                        rewrite.check(expr, &table)?;
                        super::visit::expr(expr, &table, rewrite)?;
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
            super::visit::column(column, &table, rewrite)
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
            sorted(columns, &table, rewrite)?;
            each(where_clause.as_deref_mut(), &table, rewrite)
        }
        // The body of a view or trigger is rewritten when it is used.
        _ => Ok(()),
    }
}

fn column<R: Visitor>(column: &mut ColumnDefinition, table: &Scope<'_>, rewrite: &mut R) -> Result {
    for constraint in &mut column.constraints {
        if let ColumnConstraint::Check { expr, .. } = &mut constraint.constraint {
            rewrite.check(expr, table)?;
        }
        if let ColumnConstraint::Check { expr: one, .. }
        | ColumnConstraint::Default(one)
        | ColumnConstraint::Generated { expr: one, .. } = &mut constraint.constraint
        {
            expr(one, table, rewrite)?;
        }
    }
    Ok(())
}

/// Traverses a query. `outer` is the enclosing scope.
pub(crate) fn select<R: Visitor>(query: &mut Select, outer: &Scope<'_>, rewrite: &mut R) -> Result {
    work_limit::step()?;
    rewrite.select(query, outer)?;
    let Select {
        with,
        body,
        order_by,
        limit,
    } = query;
    let mut scope = Scope::within(outer);
    scope.query_depth += 1;
    let scope = definitions(with.as_mut(), scope, rewrite)?;
    if body.compounds.is_empty() {
        one_select(&mut body.select, order_by, &scope, rewrite)?;
    } else {
        one_select(&mut body.select, &mut [], &scope, rewrite)?;
        for part in &mut body.compounds {
            one_select(&mut part.select, &mut [], &scope, rewrite)?;
        }
        // ORDER BY names result columns, here those of the first arm.
        let mut results = Scope::within(&scope);
        if R::NEEDS_NAMES
            && !order_by.is_empty()
            && let OneSelect::Select { columns, from, .. } = &body.select
        {
            if let Some(from) = from {
                results.add_from(from);
            }
            results.add_aliases(columns);
        }
        if R::NEEDS_NAMES && !order_by.is_empty() {
            // It may also name a column of a later arm.
            results.add_unknown("");
        }
        sorted(order_by, &results, rewrite)?;
    }
    if let Some(Limit {
        expr: count,
        offset,
    }) = limit
    {
        expr(count, &scope, rewrite)?;
        each(offset.as_deref_mut(), &scope, rewrite)?;
    }
    rewrite.select_done(query, outer)
}

/// Traverses the common table expressions of a WITH, and adds them to an empty scope.
fn definitions<'a, R: Visitor>(
    with: Option<&mut With>,
    mut scope: Scope<'a>,
    rewrite: &mut R,
) -> Result<Scope<'a>> {
    if let Some(with) = with {
        if R::NEEDS_DEFINED {
            scope.define(with);
        } else if R::NEEDS_CTE_COPIES {
            scope.declare_copies(with);
        } else if R::NEEDS_CTE_NAMES {
            scope.declare(with);
        }
        for table in &mut with.ctes {
            select(&mut table.select, &scope, rewrite)?;
        }
        if R::CHANGES_COLUMNS {
            scope.ctes = Bindings::default();
            scope.define(with);
        }
    }
    Ok(scope)
}

fn one_select<R: Visitor>(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    outer: &Scope<'_>,
    rewrite: &mut R,
) -> Result {
    match one {
        OneSelect::Values(rows) => {
            for value in rows.iter_mut().flatten() {
                expr(value, outer, rewrite)?;
            }
            sorted(order_by, outer, rewrite)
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
                tables(from, outer, rewrite)?;
                if R::NEEDS_NAMES {
                    scope.add_from(from);
                }
                if !R::ALIASES_IN_ON {
                    conditions(from, &scope, rewrite)?;
                }
            }
            results(columns, &scope, rewrite)?;
            if R::NEEDS_NAMES {
                scope.add_aliases(columns);
            }
            if let Some(from) = from.as_mut().filter(|_| R::ALIASES_IN_ON) {
                conditions(from, &scope, rewrite)?;
            }
            if let Some(condition) = where_clause {
                rewrite.filter(condition, &scope)?;
                expr(condition, &scope, rewrite)?;
            }
            if let Some(GroupBy { exprs, having }) = group_by {
                for term in exprs {
                    if !matches!(**term, Expr::Id(_) | Expr::Name(_)) {
                        rewrite.filter(term, &scope)?;
                    }
                    expr(term, &scope, rewrite)?;
                }
                each(having.as_deref_mut(), &scope, rewrite)?;
            }
            for definition in window_clause {
                window(&mut definition.window, &scope, rewrite)?;
            }
            sorted(order_by, &scope, rewrite)
        }
    }
}

/// Traverses the subqueries of a FROM clause. The other tables of that clause are not in their scope.
fn tables<R: Visitor>(from: &mut FromClause, outer: &Scope<'_>, rewrite: &mut R) -> Result {
    let joined = from.joins.iter_mut().map(|join| &mut join.table);
    for table in std::iter::once(&mut from.select).chain(joined) {
        match &mut **table {
            SelectTable::Select { select: query, .. } => select(query, outer, rewrite)?,
            SelectTable::Sub(inner, _) => tables(inner, outer, rewrite)?,
            SelectTable::Table(..) | SelectTable::TableCall(..) => {}
        }
    }
    Ok(())
}

/// Traverses the expressions of a FROM clause: ON, and the arguments of table-valued functions, which may refer to
/// other tables.
fn conditions<R: Visitor>(from: &mut FromClause, scope: &Scope<'_>, rewrite: &mut R) -> Result {
    let table = |table: &mut SelectTable, rewrite: &mut R| match table {
        SelectTable::TableCall(_, arguments, _) => {
            for argument in arguments {
                expr(argument, scope, rewrite)?;
            }
            Ok(())
        }
        SelectTable::Sub(inner, _) => conditions(inner, scope, rewrite),
        SelectTable::Table(..) | SelectTable::Select { .. } => Ok(()),
    };
    table(&mut from.select, rewrite)?;
    for join in &mut from.joins {
        table(&mut join.table, rewrite)?;
        if let Some(JoinConstraint::On(condition)) = &mut join.constraint {
            if R::ALIASES_IN_ON {
                rewrite.filter(condition, scope)?;
            }
            expr(condition, scope, rewrite)?;
        }
    }
    Ok(())
}

fn changes<R: Visitor>(
    sets: &mut [Set],
    from: Option<&mut FromClause>,
    where_clause: Option<&mut Expr>,
    target: &Scope<'_>,
    rewrite: &mut R,
) -> Result {
    let mut scope = Scope::within(target);
    if let Some(from) = from {
        tables(from, target, rewrite)?;
        if R::NEEDS_NAMES {
            scope.add_from(from);
        }
        conditions(from, &scope, rewrite)?;
    }
    for set in sets {
        expr(&mut set.expr, &scope, rewrite)?;
    }
    each(where_clause, &scope, rewrite)
}

fn upserts<R: Visitor>(
    mut upsert: Option<&mut Upsert>,
    target: &Scope<'_>,
    rewrite: &mut R,
) -> Result {
    let mut scope = Scope::within(target);
    if let Some(table) = target.sources.first().and_then(|source| source.table()) {
        scope.add_row("excluded", std::sync::Arc::clone(table));
    }
    while let Some(one) = upsert {
        if let Some(index) = &mut one.index {
            sorted(&mut index.targets, target, rewrite)?;
            each(index.where_clause.as_deref_mut(), target, rewrite)?;
        }
        if let UpsertDo::Set { sets, where_clause } = &mut one.do_clause {
            for set in sets {
                expr(&mut set.expr, &scope, rewrite)?;
            }
            each(where_clause.as_deref_mut(), &scope, rewrite)?;
        }
        upsert = one.next.as_deref_mut();
    }
    Ok(())
}

fn results<R: Visitor>(columns: &mut [ResultColumn], scope: &Scope<'_>, rewrite: &mut R) -> Result {
    for column in columns {
        if let ResultColumn::Expr(shown, _) = column {
            expr(shown, scope, rewrite)?;
        }
    }
    Ok(())
}

fn sorted<R: Visitor>(terms: &mut [SortedColumn], scope: &Scope<'_>, rewrite: &mut R) -> Result {
    terms
        .iter_mut()
        .try_for_each(|term| expr(&mut term.expr, scope, rewrite))
}

fn each<'e, R: Visitor>(
    exprs: impl IntoIterator<Item = &'e mut Expr>,
    scope: &Scope<'_>,
    rewrite: &mut R,
) -> Result {
    exprs
        .into_iter()
        .try_for_each(|each| expr(each, scope, rewrite))
}

/// Traverses a window definition.
pub(crate) fn window<R: Visitor>(
    window: &mut Window,
    scope: &Scope<'_>,
    rewrite: &mut R,
) -> Result {
    each(
        window.partition_by.iter_mut().map(|part| &mut **part),
        scope,
        rewrite,
    )?;
    sorted(&mut window.order_by, scope, rewrite)?;
    let Some(frame) = &mut window.frame_clause else {
        return Ok(());
    };
    for bound in std::iter::once(&mut frame.start).chain(&mut frame.end) {
        if let FrameBound::Following(rows) | FrameBound::Preceding(rows) = bound {
            expr(rows, scope, rewrite)?;
        }
    }
    Ok(())
}

fn tail<R: Visitor>(tail: &mut FunctionTail, scope: &Scope<'_>, rewrite: &mut R) -> Result {
    each(tail.filter_clause.as_deref_mut(), scope, rewrite)?;
    match tail.over_clause.as_deref_mut() {
        Some(Over::Window(over)) => window(over, scope, rewrite),
        Some(Over::Name(_)) | None => Ok(()),
    }
}

/// Traverses an expression.
pub(crate) fn expr<R: Visitor>(whole: &mut Expr, scope: &Scope<'_>, rewrite: &mut R) -> Result {
    let mut next = whole;
    // A chain of operators is left-deep and may be long, so the left operand is not visited by recursion.
    loop {
        work_limit::step()?;
        if rewrite.expr(next, scope)? == Descend::No {
            return Ok(());
        }
        match next {
            Expr::Binary(left, _, right) => {
                expr(right, scope, rewrite)?;
                next = left;
            }
            other => return parts(other, scope, rewrite),
        }
    }
}

fn parts<R: Visitor>(whole: &mut Expr, scope: &Scope<'_>, rewrite: &mut R) -> Result {
    let all = |list: &mut [Box<Expr>], rewrite: &mut R| {
        each(list.iter_mut().map(|one| &mut **one), scope, rewrite)
    };
    match whole {
        Expr::Between {
            lhs, start, end, ..
        } => each([&mut **lhs, start, end], scope, rewrite),
        Expr::Binary(left, _, right) => each([&mut **left, right], scope, rewrite),
        Expr::Case {
            base,
            when_then_pairs,
            else_expr,
        } => {
            each(base.as_deref_mut(), scope, rewrite)?;
            for (when, then) in when_then_pairs {
                each([&mut **when, then], scope, rewrite)?;
            }
            each(else_expr.as_deref_mut(), scope, rewrite)
        }
        Expr::Cast { expr: one, .. }
        | Expr::Collate(one, _)
        | Expr::IsNull(one)
        | Expr::NotNull(one)
        | Expr::Unary(_, one)
        | Expr::FieldAccess { base: one, .. } => expr(one, scope, rewrite),
        Expr::Exists(query) | Expr::Subquery(query) => select(query, scope, rewrite),
        Expr::FunctionCall {
            args,
            order_by,
            within_group,
            filter_over,
            ..
        } => {
            all(args, rewrite)?;
            sorted(order_by, scope, rewrite)?;
            sorted(within_group, scope, rewrite)?;
            tail(filter_over, scope, rewrite)
        }
        Expr::FunctionCallStar { filter_over, .. } => tail(filter_over, scope, rewrite),
        Expr::InList { lhs, rhs, .. } => {
            expr(lhs, scope, rewrite)?;
            all(rhs, rewrite)
        }
        Expr::InSelect { lhs, rhs, .. } => {
            expr(lhs, scope, rewrite)?;
            select(rhs, scope, rewrite)
        }
        Expr::InTable { lhs, args, .. } => {
            expr(lhs, scope, rewrite)?;
            all(args, rewrite)
        }
        Expr::Like {
            lhs, rhs, escape, ..
        } => {
            each([&mut **lhs, rhs], scope, rewrite)?;
            each(escape.as_deref_mut(), scope, rewrite)
        }
        Expr::Parenthesized(list) | Expr::MergedColumn(list) => all(list, rewrite),
        Expr::Array { elements } => all(elements, rewrite),
        Expr::Subscript { base, index } => each([&mut **base, index], scope, rewrite),
        Expr::Raise(_, message) => each(message.as_deref_mut(), scope, rewrite),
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
