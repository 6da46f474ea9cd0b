//! Subqueries in SET and RETURNING that read the table which their statement changes.
//!
//! The result of such a subquery depends on when each of its parts runs. In SQLite, a part either sees the rows that
//! the statement has changed so far, or is computed at its first use and then kept. These rules give the engine the
//! same timing.

pub(crate) mod joins;
pub(crate) mod materialized_once;
pub(crate) mod nested_conditions;
pub(crate) mod returning;
mod tables;
pub(crate) mod upserts;

use std::sync::Arc;

use ferrolite_sql_schema::foreign_keys::mismatch::is_one_row;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Scope, Source};
use ferrolite_sql_syntax::ast::tables::finds_one_row;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use limbo_core::schema::{BTreeTable, Table};
use turso_parser::ast::{Expr, OneSelect, ResultColumn, Select, Stmt, Update};

/// The table that a statement changes.
struct Target {
    table: Arc<BTreeTable>,
    /// The positions of the columns that change. `None` if rows may appear or disappear.
    assigned: Option<Vec<usize>>,
}

impl Target {
    fn of(stmt: &Stmt, scope: &Scope<'_>) -> Option<Self> {
        let (name, update) = match stmt {
            Stmt::Update(update) => (&update.tbl_name, Some(update)),
            Stmt::Insert { tbl_name, .. } | Stmt::Delete { tbl_name, .. } => (tbl_name, None),
            _ => return None,
        };
        let table = scope.table(name)?.btree()?;
        let assigned = update.and_then(|update| {
            let names = update.sets.iter().flat_map(|set| &set.col_names);
            let columns = names.map(|name| table.get_column(name.as_str()));
            let columns = columns.map(|it| it.filter(|(_, column)| !column.is_rowid_alias()));
            columns.map(|it| Some(it?.0)).collect()
        });
        Some(Self { table, assigned })
    }

    fn is(&self, table: &Table) -> bool {
        table
            .btree()
            .is_some_and(|it| Arc::ptr_eq(&it, &self.table))
    }

    fn is_source(&self, source: &Source) -> bool {
        source.table().is_some_and(|table| self.is(table))
    }

    /// Whether the statement changes a column, which may belong to a derived table.
    fn changes(&self, column: &ResolvedColumn<'_>) -> bool {
        let origin = column.origin().filter(|it| self.is(&it.table));
        origin.is_some_and(|origin| match (&self.assigned, origin.column) {
            (None, _) => true,
            (Some(assigned), Some(at)) => {
                assigned.contains(&at)
                    || (self.table.columns().get(at)).is_some_and(|it| it.is_generated())
            }
            (Some(_), None) => false,
        })
    }

    /// Whether the result of a query can depend on the changes. It does not look into the CTEs of enclosing queries.
    fn is_read_by(&self, query: &mut Select, outer: &Scope<'_>) -> Result<bool> {
        let mut reads = Reads {
            target: self,
            outer,
            found: false,
        };
        visit::select(query, outer, &mut reads)?;
        Ok(reads.found)
    }
}

/// Whether a subquery in the SET clause of an UPDATE, or one of its CTEs, reads a column that the UPDATE changes.
pub(super) fn reads_changed_column(stmt: &mut Stmt, outer: &Scope<'_>) -> Result<bool> {
    let Some(target) = Target::of(stmt, outer) else {
        return Ok(false);
    };
    let outside = cte_scope(stmt, outer);
    let scope = row_scope(stmt, &outside);
    let mut reads = Reads {
        target: &target,
        outer: &scope,
        found: false,
    };
    if let Stmt::Update(Update { with, sets, .. }) = stmt {
        for cte in with.iter_mut().flat_map(|it| &mut it.ctes) {
            visit::select(&mut cte.select, &outside, &mut reads)?;
        }
        for set in sets {
            visit::expr(&mut set.expr, &scope, &mut reads)?;
        }
    }
    Ok(reads.found)
}

struct Reads<'a> {
    target: &'a Target,
    outer: &'a Scope<'a>,
    found: bool,
}

impl Visitor for Reads<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let column = scope.column(expr).filter(|it| !self.outer.has(it.source));
        self.found |= column.is_some_and(|it| self.target.changes(&it));
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(select, outer);
        for member in properties::members(select) {
            if let OneSelect::Select {
                columns,
                from: Some(from),
                ..
            } = member
                && (self.target.assigned.is_none()
                    || (columns.iter()).any(|it| !matches!(it, ResultColumn::Expr(..))))
            {
                let mut scope = Scope::within(&around);
                scope.add_from(from);
                self.found |= scope.sources.iter().any(|it| self.target.is_source(it));
            }
        }
        Ok(())
    }
}

/// Whether a query refers to a table of an enclosing query or statement. NEW and OLD do not count.
pub(super) fn is_correlated(query: &mut Select, outer: &Scope<'_>) -> Result<bool> {
    struct Search<'a> {
        outer: &'a Scope<'a>,
        found: bool,
    }
    impl Visitor for Search<'_> {
        fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
            if is_column(expr)
                && let Some(column) = scope.column(expr)
            {
                let is_constant = column.source.is_row && column.source.name != "excluded";
                self.found |= !is_constant && self.outer.has(column.source);
            }
            Ok(if self.found {
                Descend::No
            } else {
                Descend::Yes
            })
        }
    }
    let mut search = Search {
        outer,
        found: false,
    };
    visit::select(query, outer, &mut search)?;
    Ok(search.found)
}

/// Whether a statement is known to change at most one row.
fn changes_one_row(stmt: &Stmt, target: &Target, scope: &Scope<'_>) -> bool {
    let is_key = |it: &Expr| finds_one_row(it, scope.schema, &target.table);
    match stmt {
        Stmt::Update(update) => {
            update.from.is_none() && update.where_clause.as_deref().is_some_and(is_key)
        }
        Stmt::Delete { where_clause, .. } => where_clause.as_deref().is_some_and(is_key),
        Stmt::Insert { body, .. } => is_one_row(body),
        _ => true,
    }
}

/// Returns the query of a scalar subquery, of EXISTS or of IN.
fn subquery(expr: &mut Expr) -> Option<&mut Select> {
    match expr {
        Expr::Subquery(query) | Expr::Exists(query) | Expr::InSelect { rhs: query, .. } => {
            Some(query)
        }
        _ => None,
    }
}

/// Returns the RETURNING clause of a statement.
fn returned(stmt: &mut Stmt) -> Option<&mut Vec<ResultColumn>> {
    match stmt {
        Stmt::Update(Update { returning, .. })
        | Stmt::Insert { returning, .. }
        | Stmt::Delete { returning, .. } => Some(returning),
        _ => None,
    }
}

/// Creates the scope of RETURNING, and of SET in an UPDATE without FROM. `outside` has the statement's CTEs.
pub(super) fn row_scope<'a>(stmt: &Stmt, outside: &'a Scope<'a>) -> Scope<'a> {
    let mut scope = Scope::within(outside);
    if let Stmt::Update(Update { tbl_name, .. })
    | Stmt::Insert { tbl_name, .. }
    | Stmt::Delete { tbl_name, .. } = stmt
    {
        scope.add_target(tbl_name);
    }
    scope
}

/// Creates a scope with the CTEs of a statement.
pub(super) fn cte_scope<'a>(stmt: &mut Stmt, outer: &'a Scope<'a>) -> Scope<'a> {
    let mut scope = Scope::within(outer);
    if let Some(Some(with)) = properties::with_of(stmt) {
        scope.define(with);
    }
    scope
}
