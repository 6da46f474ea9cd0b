//! Columns of a view that are qualified with its database.
//!
//! ```sql
//! SELECT main.v.a FROM v
//! SELECT v.a FROM v
//! ```
//!
//! The subquery that [replaces the view](crate::compat::expand_views) belongs to no database. The qualifier remains if
//! anything else in the statement has the same name, because the column could then resolve to that.

use ferrolite_sql_syntax::ast::from_clause::{self, froms, tables};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::{Relation, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Node, Result};
use turso_parser::ast::{Expr, FromClause, Select, SelectTable, Stmt};

/// Removes the database from the columns of views in a statement.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let Some(mut terms) = Terms::if_needed(stmt, scope)? else {
        return Ok(());
    };
    if let Some((from, scope)) = from_clause::of_update(stmt, scope) {
        terms.add(from, &scope);
    }
    terms.unqualify(stmt, scope)
}

/// Like [`rewrite`], for the query of a view.
pub(crate) fn rewrite_in_view(select: &mut Select, scope: &Scope<'_>) -> Result {
    Terms::if_needed(select, scope)?.map_or(Ok(()), |terms| terms.unqualify(select, scope))
}

/// The name of each term of FROM, and its database if it is a view.
#[derive(Default)]
struct Terms(Vec<(String, Option<&'static str>)>);

impl Terms {
    /// Returns `None` unless a column is qualified with a database.
    fn if_needed(node: &mut impl Node, scope: &Scope<'_>) -> Result<Option<Self>> {
        let mut has_database = false;
        visit::all_exprs(node, scope, Mode::SYNTAX, |expr, _| {
            has_database |= matches!(expr, Expr::DoublyQualified(..));
        })?;
        if !has_database {
            return Ok(None);
        }
        let mut terms = Self::default();
        visit::selects(node, scope, Mode::CTES, |select, outer| {
            let scope = Scope::for_query(select, outer);
            froms(select).for_each(|from| terms.add(from, &scope));
            Ok(())
        })?;
        Ok(Some(terms))
    }

    fn unqualify(&self, node: &mut impl Node, scope: &Scope<'_>) -> Result {
        visit::all_exprs(node, scope, Mode::NAMES, |expr, scope| {
            if let Expr::DoublyQualified(database, table, column) = &*expr
                && self.are_views(database.as_str(), table.as_str())
                // The target of the statement may have that name too.
                && scope.column(expr).is_some_and(|it| it.source.table().is_none())
            {
                *expr = Expr::Qualified(table.clone(), column.clone());
            }
        })
    }

    fn add(&mut self, from: &mut FromClause, scope: &Scope<'_>) {
        tables(from, &mut |table| {
            let database = match &*table {
                SelectTable::Table(name, ..) => match scope.relation(name) {
                    Relation::View(_, true) => Some("main"),
                    Relation::View(_, false) => Some("temp"),
                    _ => None,
                },
                _ => None,
            };
            let name = properties::called(table);
            self.0
                .extend(name.map(|it| (it.as_str().to_owned(), database)));
        });
    }

    /// Whether there are terms of this name, and all are views of this database.
    fn are_views(&self, database: &str, name: &str) -> bool {
        let named = self.0.iter().filter(|it| it.0.eq_ignore_ascii_case(name));
        let mut named = named.peekable();
        named.peek().is_some()
            && named.all(|it| it.1.is_some_and(|its| its.eq_ignore_ascii_case(database)))
    }
}
