//! A view is the query that it stands for.
//!
//! ```sql
//! SELECT a FROM v
//! SELECT a FROM (SELECT a, b FROM t) AS v
//! ```
//!
//! So all other rewrites reach what a view says. Its words mean what they meant where it was made: a table that the statement's own
//! WITH defines is not in its sight. A view that a statement changes stays a name; one that leads back to itself is refused.

use limbo_core::schema::{Schema, View};
use limbo_core::{Connection, Dialect, LimboError, NamespaceId, SqliteDialect};
use std::sync::Arc;
use turso_parser::ast::{
    As, Cmd, Expr, FromClause, Name, OneSelect, QualifiedName, ResultColumn, Select, SelectTable,
    Stmt,
};

use super::names::Scope;
use super::shape;
use super::walk::{self, Result, Rewrite};

const MAIN: NamespaceId = NamespaceId::ROOT;

#[derive(Default)]
pub(super) struct Views {
    /// The views whose text is being read.
    inside: Vec<String>,
}

/// The view that a table in a FROM is.
pub(super) fn view(schema: &Schema, name: &QualifiedName) -> Option<std::sync::Arc<View>> {
    let is_main = |schema: &Name| schema.as_str().eq_ignore_ascii_case("main");
    if !name.namespace.as_ref().is_none_or(is_main) {
        return None;
    }
    schema.get_view(MAIN, name.name.as_str())
}

/// What the columns of a view are called in its rows.
pub(crate) fn columns(schema: &Schema, view: &str) -> Option<Vec<String>> {
    let name = QualifiedName::single(Name::exact(view.to_owned()));
    let nothing = Scope::of(schema);
    let mut table = SelectTable::Table(name, None, None);
    Views::default().expand(&mut table, &nothing).ok()?;
    let SelectTable::Select { select, .. } = table else {
        return None;
    };
    let outputs = nothing.outputs(&select);
    Some(outputs.iter().map(|output| output.name.clone()).collect())
}

/// What a FROM takes its rows from, also inside of brackets.
pub(super) fn tables(from: &mut FromClause, act: &mut impl FnMut(&mut SelectTable)) {
    let joined = from.joins.iter_mut().map(|join| &mut join.table);
    for table in std::iter::once(&mut from.select).chain(joined) {
        match &mut **table {
            SelectTable::Sub(inner, _) => tables(inner, act),
            table => act(table),
        }
    }
}

/// The FROMs of a query, without those of the queries inside.
pub(super) fn froms(select: &mut Select) -> impl Iterator<Item = &mut FromClause> {
    shape::members(select).filter_map(|part| match part {
        OneSelect::Select { from, .. } => from.as_mut(),
        OneSelect::Values(_) => None,
    })
}

impl Rewrite for Views {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let mut scope = Scope::within(outer);
        if let Some(with) = &select.with {
            scope.define(with);
        }
        let mut done = Ok(());
        for from in froms(select) {
            tables(from, &mut |table| {
                if done.is_ok() {
                    done = self.expand(table, &scope);
                }
            });
        }
        done
    }
}

impl Views {
    fn expand(&mut self, table: &mut SelectTable, scope: &Scope<'_>) -> Result {
        let SelectTable::Table(name, alias, _) = table else {
            return Ok(());
        };
        if name.namespace.is_none() && scope.defined(name.name.as_str()).is_some() {
            return Ok(());
        }
        let Some(view) = view(scope.schema, name) else {
            return Ok(());
        };
        if self.inside.contains(&view.name) {
            let words = format!("view {} is circularly defined", view.name);
            return Err(LimboError::ParseError(words));
        }
        let mut select = view.select_stmt.clone();
        // Where the view was made there was nothing in sight but the schema.
        let nothing = Scope::of(scope.schema);
        self.inside.push(view.name.clone());
        let read = walk::select(&mut select, &nothing, self);
        self.inside.pop();
        read?;
        if !view.explicit_columns.is_empty() {
            name_columns(&mut select, &view.explicit_columns, &nothing);
        }
        if scope.defines() {
            walk::select(&mut select, &nothing, &mut OfTheSchema { around: scope })?;
        }
        let alias = alias.take().or_else(|| Some(As::As(name.name.clone())));
        *table = SelectTable::Select {
            select,
            alias,
            lateral: false,
        };
        Ok(())
    }
}

/// Exchanges the queries of views in the schema that a connection has for those that these texts say, if they mean the same. The parser
/// takes the names of columns from the text.
pub(crate) fn remember(
    connection: &Arc<Connection>,
    texts: impl Iterator<Item = (String, String)>,
) -> Result {
    let schema = connection.current_schema();
    let mut queries = Vec::new();
    for (name, text) in texts {
        let known = schema.get_view(NamespaceId::ROOT, &name);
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
            if let Some(view) = schema.view_mut(NamespaceId::ROOT, &name) {
                let view = Arc::make_mut(view);
                name_unnamed(view, &select);
                view.select_stmt = select;
            }
        }
    })
}

/// Calls the columns of a view what stands there, where they have no name.
fn name_unnamed(view: &mut View, select: &Select) {
    let OneSelect::Select { columns, .. } = &select.body.select else {
        return;
    };
    // A `*` stands for some of them.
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

/// Says of tables that they are the schema's, where something around has taken their names.
struct OfTheSchema<'a> {
    around: &'a Scope<'a>,
}

impl Rewrite for OfTheSchema<'_> {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let mut scope = Scope::within(outer);
        if let Some(with) = &select.with {
            scope.define(with);
        }
        for from in froms(select) {
            tables(from, &mut |table| {
                if let SelectTable::Table(name, ..) = table
                    && name.namespace.is_none()
                    && scope.defined(name.name.as_str()).is_none()
                    && self.around.defined(name.name.as_str()).is_some()
                {
                    name.namespace = Some(Name::exact("main".to_owned()));
                }
            });
        }
        Ok(())
    }
}

/// Gives the columns of a result these names. `outer` is what is in sight where the query stands.
pub(super) fn name_columns(select: &mut Select, names: &[String], outer: &Scope<'_>) {
    let mut scope = Scope::within(outer);
    if let Some(with) = &select.with {
        scope.define(with);
    }
    let OneSelect::Select { columns, from, .. } = &mut select.body.select else {
        return;
    };
    if let Some(from) = from {
        scope.add_from(from);
    }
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

impl Scope<'_> {
    /// The columns that `*`, or `*` of one table, stands for.
    pub(super) fn starred(&self, table: Option<&Name>) -> Vec<ResultColumn> {
        let is_asked =
            |name: &str| table.is_none_or(|table| table.as_str().eq_ignore_ascii_case(name));
        let sources = self.sources.iter().filter(|source| is_asked(&source.name));
        let columns = sources.flat_map(|source| {
            let outputs = source.outputs(table.is_none()).into_iter();
            outputs.map(|output| (Name::exact(source.name.clone()), Name::exact(output.name)))
        });
        columns
            .map(|(table, column)| {
                // A query in FROM need not have a name.
                let column = if table.as_str().is_empty() {
                    Expr::Id(column)
                } else {
                    Expr::Qualified(table, column)
                };
                ResultColumn::Expr(Box::new(column), None)
            })
            .collect()
    }
}
