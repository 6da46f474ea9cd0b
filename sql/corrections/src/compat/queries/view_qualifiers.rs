//! Columns of a view that are qualified with its database.
//!
//! ```sql
//! SELECT main.v.a FROM v
//! SELECT v.a FROM v
//! ```
//!
//! The subquery that [replaces the view](crate::compat::expand_views) belongs to no database. The qualifier remains if
//! anything else in the statement has the same name, because the column could then resolve to that.

use ferrolite_sql_syntax::ast::from_clause::{froms, tables};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::{Relation, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{Expr, FromClause, Select, SelectTable, Stmt, Update};

/// Removes the database from the columns of views in a statement.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut found = HasDatabase(false);
    visit::statement(stmt, scope, &mut found)?;
    if !found.0 {
        return Ok(());
    }
    let mut terms = Terms::default();
    visit::statement(stmt, scope, &mut terms)?;
    if let Stmt::Update(Update {
        with,
        from: Some(from),
        ..
    }) = stmt
    {
        let mut scope = Scope::within(scope);
        if let Some(with) = with {
            scope.define(with);
        }
        terms.add(from, &scope);
    }
    visit::statement(stmt, scope, &mut Unqualify(terms))
}

/// Like [`rewrite`], for the query of a view.
pub(crate) fn rewrite_in_view(select: &mut Select, scope: &Scope<'_>) -> Result {
    let mut found = HasDatabase(false);
    visit::select(select, scope, &mut found)?;
    if !found.0 {
        return Ok(());
    }
    let mut terms = Terms::default();
    visit::select(select, scope, &mut terms)?;
    visit::select(select, scope, &mut Unqualify(terms))
}

/// Finds a column that is qualified with a database.
struct HasDatabase(bool);

impl Visitor for HasDatabase {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.0 |= matches!(expr, Expr::DoublyQualified(..));
        Ok(Descend::Yes)
    }
}

/// The name of each term of FROM, and its database if it is a view.
#[derive(Default)]
struct Terms(Vec<(String, Option<&'static str>)>);

impl Terms {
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

impl Visitor for Terms {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_query(select, outer);
        froms(select).for_each(|from| self.add(from, &scope));
        Ok(())
    }
}

struct Unqualify(Terms);

impl Visitor for Unqualify {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::DoublyQualified(database, table, column) = &*expr
            && self.0.are_views(database.as_str(), table.as_str())
            // The target of the statement may have that name too.
            && scope.column(expr).is_some_and(|it| it.source.table().is_none())
        {
            *expr = Expr::Qualified(table.clone(), column.clone());
        }
        Ok(Descend::Yes)
    }
}
