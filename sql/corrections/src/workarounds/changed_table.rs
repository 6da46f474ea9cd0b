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
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::patterns::{self, is_column};
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Scope, Source};
use ferrolite_sql_syntax::ast::tables::finds_one_row;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use limbo_core::schema::{BTreeTable, Table};
use turso_parser::ast::{Expr, Select, Stmt, Update};

/// The table that a statement changes.
struct Target {
    table: Arc<BTreeTable>,
    /// The positions of the columns that change. `None` if rows may appear or disappear.
    assigned: Option<Vec<usize>>,
}

impl Target {
    fn of(stmt: &Stmt, scope: &Scope<'_>) -> Option<Self> {
        let table = scope.table(patterns::target(stmt)?)?.btree()?;
        let assigned = match stmt {
            Stmt::Update(update) => {
                let names = update.sets.iter().flat_map(|set| &set.col_names);
                let columns = names.map(|name| table.get_column(name.as_str()));
                let columns = columns.map(|it| it.filter(|(_, column)| !column.is_rowid_alias()));
                columns.map(|it| Some(it?.0)).collect()
            }
            _ => None,
        };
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
        for (columns, from, _) in from_clause::arms(select) {
            if self.target.assigned.is_none() || contents::has_star(columns) {
                let scope = Scope::for_from(Some(from), &around);
                self.found |= scope.sources.iter().any(|it| self.target.is_source(it));
            }
        }
        Ok(())
    }
}

/// Whether a query refers to a table of an enclosing query or statement. NEW and OLD do not count.
pub(super) fn is_correlated(query: &mut Select, outer: &Scope<'_>) -> Result<bool> {
    let is_constant = |source: &Source| source.is_row && source.name != "excluded";
    visit::any(query, outer, Mode::NAMES, |expr, scope| {
        let column = is_column(expr).then(|| scope.column(expr)).flatten();
        column.is_some_and(|it| !is_constant(it.source) && outer.has(it.source))
    })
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

/// Returns the expressions of a statement's RETURNING clause.
fn returned(stmt: &mut Stmt) -> impl Iterator<Item = &mut Expr> {
    let columns = properties::returning(stmt).map(Vec::as_mut_slice);
    properties::shown(columns.unwrap_or_default())
}

/// Visits the expressions that a statement evaluates between its changes. `row` is its [`row_scope`].
fn visit_per_row(stmt: &mut Stmt, row: &Scope<'_>, visitor: &mut impl Visitor) -> Result {
    // With FROM, all values are computed before the first change.
    if let Stmt::Update(update) = stmt
        && update.from.is_none()
    {
        for set in &mut update.sets {
            visit::expr(&mut set.expr, row, visitor)?;
        }
    }
    returned(stmt).try_for_each(|it| visit::expr(it, row, visitor))
}

/// Creates the scope of RETURNING, and of SET in an UPDATE without FROM. `outside` has the statement's CTEs.
pub(super) fn row_scope<'a>(stmt: &Stmt, outside: &'a Scope<'a>) -> Scope<'a> {
    let mut scope = Scope::within(outside);
    if let Some(target) = patterns::target(stmt) {
        scope.add_target(target);
    }
    scope
}

/// Creates a scope with the CTEs of a statement.
pub(super) fn cte_scope<'a>(stmt: &mut Stmt, outer: &'a Scope<'a>) -> Scope<'a> {
    Scope::for_with(properties::with_of(stmt).and_then(|it| it.as_ref()), outer)
}
