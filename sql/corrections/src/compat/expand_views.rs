//! View expansion: a view is replaced by its query.
//!
//! ```sql
//! SELECT a FROM v
//! SELECT a FROM (SELECT a, b FROM t) AS v
//! ```
//!
//! All later rules then apply to the view's query. Its names keep the meaning that they had where the view was defined:
//! the statement's own common table expressions are not in its scope, and a permanent view reads no temporary table. A
//! view that the statement changes is not expanded. A circular view is rejected.

use std::rc::Rc;
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_syntax::ast::scope::{self, Output, Relation, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor, refuse};
use ferrolite_sql_syntax::ast::{from_clause, naming, properties};
use ferrolite_sql_syntax::edits::{build, nesting};
use ferrolite_sql_syntax::expansion;
use ferrolite_sql_syntax::parser::empty_in_sort_term;
use limbo_core::schema::{Schema, View};
use limbo_core::{Connection, Dialect, SqliteDialect};
use turso_parser::ast::{
    As, Cmd, Expr, FromClause, Indexed, Name, OneSelect, QualifiedName, ResultColumn, Select,
    SelectTable, Stmt,
};

use super::expand_in_table::ExpandInTable;
use super::queries::{boolean_names, nested_join_columns, unused_ctes, view_qualifiers};
use super::subquery_column_names;

#[derive(Default)]
struct ExpandViews {
    /// The views that are being expanded.
    inside: Vec<Arc<View>>,
}

/// Whether a table in FROM refers to a view.
pub(crate) fn is_view(table: &SelectTable, schema: &Schema) -> bool {
    let has_views = || schema.views(MAIN).next().is_some() || temporary::has_any(schema);
    matches!(table, SelectTable::Table(name, ..) | SelectTable::TableCall(name, ..) if has_views() && temporary::view(schema, name, false).is_some())
}

/// Replaces the views of a statement with their queries.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    view_qualifiers::rewrite(stmt, scope)?;
    let mut views = ExpandViews::default();
    visit::statement(stmt, scope, &mut views)?;
    from_clause::of_update(stmt, scope)
        .map_or(Ok(()), |(from, scope)| views.expand_all(from, &scope))
}

/// Refuses a view that is too large to compile. Other names pass.
pub fn check_view_size(
    connection: &Arc<Connection>,
    qualifier: Option<&str>,
    view: &str,
) -> Result {
    let name = QualifiedName {
        namespace: qualifier.map(|qualifier| Name::exact(qualifier.to_owned())),
        ..QualifiedName::single(Name::exact(view.to_owned()))
    };
    let main = connection.current_schema();
    match ferrolite_sql_runtime::context::current() {
        Some(client) => expansion::check_view(&*client.schema_for_views(main)?, &name),
        None => expansion::check_view(&main, &name),
    }
}

/// Returns a view's result columns, if it is a view and they are known.
pub fn columns_of_view(schema: &Schema, name: QualifiedName) -> Option<Rc<[Output]>> {
    let outputs = Scope::of(schema).outputs(&query_of_view(schema, name)?);
    Some(outputs).filter(|outputs| !outputs.iter().any(|output| output.is_unknown))
}

/// Returns the query of a view, with the views in it expanded.
pub(crate) fn query_of_view(schema: &Schema, name: QualifiedName) -> Option<Select> {
    expansion::check_view(schema, &name).ok()?;
    let nothing = Scope::of(schema);
    let mut table = SelectTable::Table(name, None, None);
    ExpandViews::default().expand(&mut table, &nothing).ok()?;
    let SelectTable::Select { mut select, .. } = table else {
        return None;
    };
    boolean_names::rename(&mut select, &nothing);
    Some(select)
}

impl Visitor for ExpandViews {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_query(select, outer);
        from_clause::froms(select).try_for_each(|from| self.expand_all(from, &scope))
    }

    /// The table after an IN may be a view too.
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        ExpandInTable.expr(expr, scope)
    }
}

impl ExpandViews {
    fn expand_all(&mut self, from: &mut FromClause, scope: &Scope<'_>) -> Result {
        from_clause::try_tables(from, |table| self.expand(table, scope))
    }

    fn expand(&mut self, table: &mut SelectTable, scope: &Scope<'_>) -> Result {
        let misuse = match table {
            SelectTable::Table(_, _, Some(Indexed::IndexedBy(index))) => {
                Some(format!("no such index: {}", index.as_str()))
            }
            SelectTable::TableCall(name, arguments, _) if !arguments.is_empty() => {
                Some(format!("'{}' is not a function", name.name.as_str()))
            }
            _ => None,
        };
        let (SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias)) = table
        else {
            return Ok(());
        };
        let Relation::View(view, is_permanent) = scope.relation(name) else {
            return Ok(());
        };
        if let Some(message) = misuse {
            return refuse(message);
        }
        if self.inside.iter().any(|outer| Arc::ptr_eq(outer, &view)) {
            return refuse(format!("view {} is circularly defined", view.name));
        }
        let mut select = empty_in_sort_term::query_of(&view);
        // Only the schema was in scope where the view was defined.
        let nothing = Scope::of(scope.schema);
        // An unused common table expression may refer to the view itself.
        unused_ctes::remove(&mut select, &nothing)?;
        if is_permanent && temporary::has_any(scope.schema) {
            let is_taken = |table: &str| temporary::is_temporary(scope.schema, table);
            visit::select(&mut select, &nothing, &mut qualifying(is_taken, true))?;
        }
        view_qualifiers::rewrite_in_view(&mut select, &nothing)?;
        nested_join_columns::rewrite(&mut select, &nothing)?;
        subquery_column_names::rewrite_in_view(&mut select, &nothing)?;
        self.inside.push(Arc::clone(&view));
        let read = visit::select(&mut select, &nothing, self);
        self.inside.pop();
        read?;
        if view.explicit_columns.is_empty() {
            subquery_column_names::name_view_columns(&mut select, scope.schema)?;
        } else {
            boolean_names::rename_inside(&mut select, &nothing)?;
            let outputs = nothing.outputs(&select);
            let (wanted, given) = (view.explicit_columns.len(), outputs.len());
            if wanted != given && !outputs.iter().any(|output| output.is_unknown) {
                let name = &view.name;
                let message = format!("expected {wanted} columns for '{name}' but got {given}");
                return refuse(message);
            }
            name_columns(&mut select, &view.explicit_columns, &nothing);
        }
        if scope.defines() {
            let is_taken = |table: &str| scope.is_defined(table);
            visit::select(&mut select, &nothing, &mut qualifying(is_taken, false))?;
        }
        let alias = alias.take().or_else(|| Some(As::As(name.name.clone())));
        *table = build::derived(select, alias);
        Ok(())
    }
}

/// Replaces the queries of views in a connection's schema with those parsed from `texts`, if they are equivalent. The
/// parser derives column names from the text.
pub fn remember(
    connection: &Arc<Connection>,
    texts: impl Iterator<Item = (String, String)>,
) -> Result {
    let schema = connection.current_schema();
    let mut queries = Vec::new();
    for (name, text) in texts {
        let known = schema.get_view(MAIN, &name);
        let parsed = SqliteDialect.parse(&text).map(|(cmd, _)| cmd);
        if let Some(known) = known
            && let Ok(Some(Cmd::Stmt(Stmt::CreateView { select, .. }))) = parsed
            && select != known.select_stmt
            && select.to_string() == known.select_stmt.to_string()
        {
            queries.push((name, select));
        }
    }
    drop(schema);
    if queries.is_empty() {
        return Ok(());
    }
    connection.with_schema_mut(|schema| {
        for (name, select) in queries {
            if let Some(view) = schema.view_mut(MAIN, &name) {
                let view = Arc::make_mut(view);
                name_unnamed(view, &select);
                view.select_stmt = select;
            }
        }
    })
}

/// Names each unaliased column of a view after the text of its expression.
fn name_unnamed(view: &mut View, select: &Select) {
    let OneSelect::Select { columns, .. } = &select.body.select else {
        return;
    };
    // A `*` makes the numbers of columns differ.
    if !view.explicit_columns.is_empty() || columns.len() != view.columns.len() {
        return;
    }
    for (column, shown) in view.columns.iter_mut().zip(columns) {
        if let ResultColumn::Expr(expr, Some(alias)) = shown
            && !alias.is_explicit()
            && !matches!(**expr, Expr::Id(_) | Expr::Qualified(..))
        {
            column.name = Some(alias.name().as_str().to_owned());
        }
    }
}

/// Qualifies the schema tables whose names would resolve differently where the query is inserted. With
/// `main_only` the query reads the main schema only.
pub(crate) fn qualifying(is_taken: impl Fn(&str) -> bool, main_only: bool) -> impl Visitor {
    QualifyTables {
        is_taken,
        main_only,
    }
}

struct QualifyTables<F> {
    is_taken: F,
    main_only: bool,
}

impl<F: Fn(&str) -> bool> Visitor for QualifyTables<F> {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        ExpandInTable.expr(expr, scope)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_query(select, outer);
        from_clause::each_table(select, |table| {
            if let SelectTable::Table(name, ..) | SelectTable::TableCall(name, ..) = table
                && let called = name.name.as_str()
                && name.namespace.is_none()
                && !scope.is_defined(called)
                && (self.is_taken)(called)
            {
                let is_temporary = !self.main_only && temporary::is_temporary(scope.schema, called);
                let qualifier = if is_temporary { "temp" } else { "main" };
                name.namespace = Some(Name::exact(qualifier.to_owned()));
            }
        });
        Ok(())
    }
}

/// Renames the result columns of a query. `outer` is the enclosing scope.
pub(crate) fn name_columns(select: &mut Select, names: &[String], outer: &Scope<'_>) {
    if needs_outer_query(select, names, outer) {
        nesting::nest_with(select, outer, |_, column| column);
    }
    let scope = Scope::for_first_arm(select, outer);
    let OneSelect::Select { columns, .. } = &mut select.body.select else {
        return;
    };
    let shown = std::mem::take(columns)
        .into_iter()
        .flat_map(|column| match column {
            ResultColumn::Expr(..) => vec![column],
            ResultColumn::Star => scope.starred(None),
            ResultColumn::TableStar(table) => scope.starred(Some(&table)),
        });
    let names = names.iter().map(|name| Some(Name::exact(name.clone())));
    let named = shown.zip(names.chain(std::iter::repeat(None)));
    *columns = named
        .map(|(column, name)| match (column, name) {
            (ResultColumn::Expr(expr, _), Some(name)) => {
                ResultColumn::Expr(expr, Some(As::As(name)))
            }
            (column, _) => column,
        })
        .collect();
}

/// Whether new aliases cannot be written into the query itself.
fn needs_outer_query(select: &Select, names: &[String], outer: &Scope<'_>) -> bool {
    // The columns of VALUES cannot have aliases.
    let OneSelect::Select { columns, from, .. } = &select.body.select else {
        return true;
    };
    // A name in ORDER BY would refer to the new alias instead of the column.
    let is_captured = |term: &Expr| {
        let Some(name) = naming::written(term) else {
            return false;
        };
        let is_it = |new: &String| new.eq_ignore_ascii_case(name.as_str());
        names.iter().position(is_it).is_some_and(|at| {
            properties::has_star(select)
                || !matches!(columns.get(at), Some(ResultColumn::Expr(expr, _)) if **expr == *term)
        })
    };
    // The columns that `*` returns cannot always be written as `table.column`.
    let has_opaque_star = |from: &FromClause| {
        let mut scope = Scope::for_query(select, outer);
        scope.add_from(from);
        properties::has_right(from) || !scope.has_distinct_names()
    };
    uses_own_aliases(select)
        || select.order_by.iter().any(|term| is_captured(&term.expr))
        || properties::has_star(select) && from.as_ref().is_some_and(has_opaque_star)
}

/// Whether a query may refer to its result columns by name.
fn uses_own_aliases(select: &Select) -> bool {
    let is_sorted_compound = !select.body.compounds.is_empty() && !select.order_by.is_empty();
    let OneSelect::Select {
        from,
        where_clause,
        group_by,
        ..
    } = &select.body.select
    else {
        return false;
    };
    let has_join = from.as_ref().is_some_and(|from| !from.joins.is_empty());
    let has_clause =
        has_join || where_clause.is_some() || group_by.is_some() || !select.order_by.is_empty();
    is_sorted_compound || has_clause && scope::has_aliases(&select.body.select)
}
