//! Column names of subqueries, common table expressions and views: enclosing queries find each column under
//! [SQLite's name](ferrolite_sql_syntax::ast::naming).
//!
//! ```sql
//! SELECT a, b, oid FROM (SELECT DISTINCT(a), b COLLATE NOCASE, oid FROM t)
//! SELECT a, b, oid FROM (SELECT DISTINCT a, b COLLATE NOCASE AS b, oid AS oid FROM t)
//! ```
//!
//! The engine names a column of a table as the table does, and anything else after its text. A name that is missing
//! is not always an error: it may refer to a column of an outer table, turn into a string, or drop out of a NATURAL
//! JOIN. The rule therefore applies to every nested query. The names that a client sees are in the statement's
//! [description](ferrolite_sql_syntax::ast::description).

use ferrolite_sql_syntax::ast::from_clause::{self, update_from};
use ferrolite_sql_syntax::ast::naming::{self, without_hints, written, written_word};
use ferrolite_sql_syntax::ast::patterns::is_one_of;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::visit::{self, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, description, properties};
use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, CompoundOperator, CompoundSelect, Expr, FromClause, Name, OneSelect, ResultColumn, Select,
    SelectTable, Stmt, With,
};

use super::queries::aliasing;

#[derive(Default)]
struct SubqueryColumnNames {
    /// Columns that are named after their text get an alias too.
    includes_expressions: bool,
    has_changed: bool,
}

/// Names the columns of all queries that a statement reads as tables. Returns whether an expression or alias changed.
pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result<bool> {
    name_all(stmt, outer, SubqueryColumnNames::default())
}

/// Like [`rewrite`], for a statement whose parts are printed and parsed again. That changes the text of expressions.
pub(crate) fn prepare_for_printing(stmt: &mut Stmt, outer: &Scope<'_>) -> Result<bool> {
    let names = SubqueryColumnNames {
        includes_expressions: true,
        has_changed: false,
    };
    name_all(stmt, outer, names)
}

fn name_all(stmt: &mut Stmt, outer: &Scope<'_>, mut names: SubqueryColumnNames) -> Result<bool> {
    let mut scope = Scope::within(outer);
    if let Some(Some(with)) = properties::with_of(stmt) {
        scope.define(with);
        names.name_ctes(with, &scope)?;
    }
    if let Some(from) = update_from(stmt) {
        names.name_tables(from, &scope)?;
    }
    visit::statement(stmt, outer, &mut names)?;
    Ok(names.has_changed)
}

/// Like [`rewrite`], for the queries inside the query of a view.
pub(crate) fn rewrite_in_view(query: &mut Select, outer: &Scope<'_>) -> Result {
    visit::select(query, outer, &mut SubqueryColumnNames::default())
}

impl Visitor for SubqueryColumnNames {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_query(select, outer);
        if let Some(with) = &mut select.with {
            self.name_ctes(with, &scope)?;
        }
        from_clause::froms(select).try_for_each(|from| self.name_tables(from, &scope))
    }
}

impl SubqueryColumnNames {
    fn name_ctes(&mut self, with: &mut With, scope: &Scope<'_>) -> Result {
        let mut unlisted = with.ctes.iter_mut().filter(|it| it.columns.is_empty());
        unlisted.try_for_each(|cte| self.name(&mut cte.select, scope))
    }

    fn name_tables(&mut self, from: &mut FromClause, scope: &Scope<'_>) -> Result {
        from_clause::try_tables(from, |table| match table {
            SelectTable::Select { select, .. } => self.name(select, scope),
            _ => Ok(()),
        })
    }

    fn name(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        self.has_changed |= name_values(query);
        // A parenthesized join numbers the columns that share a name.
        let is_nested_join = matches!(&query.body.select, OneSelect::Select { from: Some(from), .. } if ferrolite_sql_syntax::ast::properties::has_nested_join(from));
        for (expr, alias) in unaliased(query) {
            let Some(name) = written_word(expr).map(|name| Name::exact(name.to_owned())) else {
                continue;
            };
            self.has_changed |= remove_parentheses(expr);
            // The engine uses this name if the expression turns out to be a string or a merged column.
            if !matches!(expr, Expr::Qualified(..) | Expr::DoublyQualified(..)) {
                *alias = Some(As::ImplicitColumnName(name));
            }
        }
        aliasing::name_columns(query, outer, |_, expr, text| {
            let needs_alias = match expr {
                _ if self.includes_expressions && written(expr).is_none() => true,
                Expr::Collate(..) => written_word(expr).is_some(),
                Expr::Qualified(table, _) if is_one_of(table.as_str(), &["new", "old"]) => true,
                _ => written(expr).is_some_and(|name| is_nested_join || is_rowid(name.as_str())),
            };
            self.has_changed |= needs_alias;
            needs_alias.then(|| aliasing::in_subquery(expr, text))
        })
    }
}

/// Turns the first row of VALUES into a SELECT if it has a word in double quotes, which names its column. Returns whether
/// it has.
fn name_values(query: &mut Select) -> bool {
    let OneSelect::Values(rows) = &mut query.body.select else {
        return false;
    };
    let mut first = rows.iter().take(1).flatten();
    if !first.any(|value| naming::quoted_word(value).is_some()) {
        return false;
    }
    let columns = rows
        .remove(0)
        .into_iter()
        .zip(1..)
        .map(|(value, position)| {
            let name = Name::exact(naming::of_value(&value, position));
            ResultColumn::Expr(value, Some(As::As(name)))
        });
    let first = properties::plain(columns.collect(), None);
    let has_more = !rows.is_empty();
    let select = std::mem::replace(&mut query.body.select, first);
    if has_more {
        let operator = CompoundOperator::UnionAll;
        query
            .body
            .compounds
            .insert(0, CompoundSelect { operator, select });
    }
    true
}

/// Names the columns of a view's query as those of the view.
pub(crate) fn name_view_columns(query: &mut Select, schema: &Schema) -> Result {
    let is_renamed = |expr: &Expr| {
        let inner = without_hints(expr);
        written(inner).is_some_and(|name| !std::ptr::eq(inner, expr) || is_rowid(name.as_str()))
    };
    let may_be_string = |expr: &Expr| matches!(expr, Expr::Id(name) if name.quoted_with('"'));
    if !unaliased(query).any(|(expr, _)| is_renamed(expr) || may_be_string(expr)) {
        return Ok(());
    }
    let mut names = description::names_in_view(query, schema).unwrap_or_default();
    aliasing::name_columns(query, &Scope::of(schema), |position, expr, _| {
        let name = names.get_mut(position)?.take()?;
        let is_string = may_be_string(expr) && !written(expr)?.as_str().eq_ignore_ascii_case(&name);
        (is_renamed(expr) || is_string).then_some(name)
    })
}

/// Returns the result columns of a query that have no alias, each with its implicit name.
fn unaliased(query: &mut Select) -> impl Iterator<Item = (&mut Expr, &mut Option<As>)> {
    let columns = clauses::columns_mut(&mut query.body.select);
    columns.iter_mut().filter_map(|column| match column {
        ResultColumn::Expr(expr, alias) if !alias.as_ref().is_some_and(As::is_explicit) => {
            Some((&mut **expr, alias))
        }
        _ => None,
    })
}

/// Returns whether there were any.
fn remove_parentheses(expr: &mut Expr) -> bool {
    let has_some = matches!(expr, Expr::Parenthesized(_));
    if has_some {
        *expr = unwrapped(expr).clone();
    }
    has_some
}
