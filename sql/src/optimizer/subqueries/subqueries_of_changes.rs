//! The [optimizer](crate::optimizer) also applies to the subqueries of UPDATE and DELETE, unless they are correlated.
//!
//! ```sql
//! DELETE FROM book WHERE id IN (SELECT id FROM (SELECT id, shelf FROM book) WHERE shelf = 7)
//! DELETE FROM book WHERE id IN (SELECT book.id FROM book WHERE book.shelf = 7)
//! ```
//!
//! Each subquery is optimized as a statement of its own. A correlated one has names that cannot be resolved there, and
//! remains unchanged. So does one that reads a table of the statement's WITH, which could be mistaken for one of the schema.

use turso_parser::ast::{Name, OneSelect, Select, Stmt};

use crate::ast::properties;
use crate::ast::scope::Scope;
use crate::ast::table_references::TableReferences;
use crate::ast::visit::{self, Result, Visitor};
use crate::checks::expansion::Measured;
use crate::optimizer;
use crate::rule::Trace;

/// Each subquery has its own work limit, so only this many are optimized.
const MAX_SUBQUERIES: usize = 8;

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(stmt, Stmt::Update(_) | Stmt::Delete { .. })
}

pub(crate) fn rewrite(
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    measured: Measured,
    trace: Option<&Trace>,
) -> Result {
    let mut changed = stmt.clone();
    let with = properties::with_of(stmt).and_then(|it| it.as_ref());
    let defined = with.into_iter().flat_map(|it| &it.ctes);
    let mut rule = Subqueries {
        defined: defined.map(|it| it.tbl_name.clone()).collect(),
        statement: scope,
        measured,
        trace,
        remaining: MAX_SUBQUERIES,
    };
    visit::statement(&mut changed, scope, &mut rule)?;
    if measured.check_rewritten(&changed, scope.schema).is_ok() {
        *stmt = changed;
    }
    Ok(())
}

struct Subqueries<'s> {
    /// The tables of the statement's WITH.
    defined: Vec<Name>,
    statement: &'s Scope<'s>,
    measured: Measured,
    trace: Option<&'s Trace>,
    remaining: usize,
}

impl Visitor for Subqueries<'_> {
    const NEEDS_NAMES: bool = false;

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        if outer.depth_below(self.statement) > 0 || self.remaining == 0 {
            return Ok(());
        }
        if !self.defined.is_empty() {
            let read = TableReferences::within(query, outer.schema)?;
            if self.defined.iter().any(|name| read.of(name) > 0) {
                return Ok(());
            }
        }
        self.remaining -= 1;
        let empty = properties::alone(OneSelect::Values(Vec::new()));
        let mut alone = Stmt::Select(std::mem::replace(query, empty));
        optimizer::rewrite(&mut alone, self.statement, self.measured, self.trace)?;
        if let Stmt::Select(optimized) = alone {
            *query = optimized;
        }
        Ok(())
    }
}
