//! In RETURNING, an uncorrelated subquery that reads the changed table through a CTE, a view or a join runs only once.
//!
//! ```sql
//! DELETE FROM t RETURNING (WITH c AS (SELECT * FROM t) SELECT count(*) FROM c)
//! DELETE FROM t WHERE (SELECT 1) RETURNING (SELECT (WITH c AS (SELECT * FROM t) SELECT count(*) FROM c))
//! ```
//!
//! The engine repeats every subquery that reads the table in any way, unless it is nested in another. SQLite 3.40
//! repeats none. Later versions repeat those whose FROM clause is just the table, and others depending on their plans.
//! A statement that has only the first kind follows the later versions, and any other follows 3.40.
//!
//! SQLite also computes a CTE of the statement only once, and collects the rowids before it changes a row. The
//! subquery in WHERE makes the engine do so: it would otherwise keep the entry of a deleted row in the index that it
//! scans until RETURNING is evaluated.
//!
//! The engine evaluates the RETURNING of a DELETE before the foreign key actions, and SQLite after them. A subquery that
//! could observe that is rejected.

use ferrolite_sql_syntax::ast::aggregates::contents::subquery;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor, refuse};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Expr, Materialized, Name, Select, Stmt, Update};

use super::{Target, cte_scope, is_correlated, returned, row_scope, tables};
use crate::workarounds::queries::update_derived_table::can_flatten_cte;

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(stmt,
        Stmt::Update(Update { returning, .. }) | Stmt::Insert { returning, .. } | Stmt::Delete { returning, .. }
            if !returning.is_empty())
}

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>, enforces_keys: bool) -> Result {
    let outside = cte_scope(stmt, outer);
    let Some(mut target) = Target::of(stmt, outer) else {
        return Ok(());
    };
    if enforces_keys && matches!(stmt, Stmt::Delete { .. }) {
        check_actions(stmt, &target.table.name, &outside)?;
    }
    // The engine's choice does not depend on the columns.
    target.assigned = None;
    let (reads, repeated) = Reads::of(stmt, &target, &outside)?;
    if !reads.any {
        return Ok(());
    }
    for (expr, is_repeated) in returned(stmt).zip(repeated) {
        if is_repeated && !reads.are_all_simple {
            *expr = build::scalar(std::mem::take(expr));
        }
    }
    if let Some(Some(with)) = properties::with_of(stmt) {
        for cte in &mut with.ctes {
            if cte.materialized == Materialized::Any
                && reads.ctes.contains(&cte.tbl_name)
                && reads.references.of(&cte.tbl_name) > 0
                && !can_flatten_cte(cte, outer.schema)?
            {
                cte.materialized = Materialized::Yes;
            }
        }
    }
    if let Stmt::Update(Update { where_clause, .. }) | Stmt::Delete { where_clause, .. } = stmt {
        let always = Box::new(build::scalar(build::number(1)));
        *where_clause = properties::both(where_clause.take(), Some(always));
    }
    Ok(())
}

/// Rejects a DELETE whose RETURNING reads another table that its actions change. `outside` has the statement's CTEs.
fn check_actions(stmt: &mut Stmt, target: &str, outside: &Scope<'_>) -> Result {
    let mut read = Vec::new();
    for expr in returned(stmt) {
        visit::exprs(expr, outside, Mode::SYNTAX, |expr, _| {
            if let Some(query) = subquery(expr) {
                read.extend(tables::read(query, outside)?);
            }
            Ok(Descend::Yes)
        })?;
    }
    if let Some(Some(with)) = properties::with_of(stmt) {
        for cte in with.ctes.iter_mut().rev() {
            if read.contains(&cte.tbl_name.as_str().to_ascii_lowercase()) {
                read.extend(tables::read(&mut cte.select, outside)?);
            }
        }
    }
    let changed = tables::changed_by_actions(target, outside.schema);
    match changed
        .iter()
        .find(|it| read.contains(it) && !it.eq_ignore_ascii_case(target))
    {
        Some(table) => refuse(format!(
            "RETURNING cannot read {table}, because the foreign key actions of this DELETE change it; query it in a \
             separate statement"
        )),
        None => Ok(()),
    }
}

/// Whether each subquery of RETURNING that reads the changed table has just that table in its FROM clause.
pub(crate) fn are_all_simple(stmt: &mut Stmt, outer: &Scope<'_>) -> Result<bool> {
    let Some(mut target) = may_apply(stmt).then(|| Target::of(stmt, outer)).flatten() else {
        return Ok(true);
    };
    target.assigned = None;
    let outside = cte_scope(stmt, outer);
    Ok(Reads::of(stmt, &target, &outside)?.0.are_all_simple)
}

/// Classifies the subqueries that read the changed table.
struct Reads<'a> {
    target: &'a Target,
    /// The statement's CTEs that read the table.
    ctes: Vec<Name>,
    /// The tables that the subqueries name.
    references: TableReferences,
    any: bool,
    /// The current column has an uncorrelated one.
    is_repeated: bool,
    are_all_simple: bool,
}

impl<'a> Reads<'a> {
    /// Also returns for each column whether it has an uncorrelated one. `outside` has the statement's CTEs.
    fn of(stmt: &mut Stmt, target: &'a Target, outside: &Scope<'_>) -> Result<(Self, Vec<bool>)> {
        let scope = row_scope(stmt, outside);
        let mut reads = Reads {
            target,
            ctes: Vec::new(),
            references: TableReferences::default(),
            any: false,
            is_repeated: false,
            are_all_simple: true,
        };
        if let Some(Some(with)) = properties::with_of(stmt) {
            for cte in &mut with.ctes {
                if reads.reads_target(&mut cte.select, outside)? {
                    reads.ctes.push(cte.tbl_name.clone());
                }
            }
        }
        let mut repeated = Vec::new();
        for expr in returned(stmt) {
            visit::expr(expr, &scope, &mut reads)?;
            repeated.push(std::mem::take(&mut reads.is_repeated));
        }
        Ok((reads, repeated))
    }

    fn reads_target(&self, query: &mut Select, outer: &Scope<'_>) -> Result<bool> {
        let named = TableReferences::within(query, outer.schema)?;
        Ok(self.ctes.iter().any(|it| named.of(it) > 0) || self.target.is_read_by(query, outer)?)
    }
}

impl Visitor for Reads<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::InSelect { lhs, .. } = expr {
            visit::expr(lhs, scope, self)?;
        }
        let Some(query) = subquery(expr) else {
            return Ok(Descend::Yes);
        };
        if !self.reads_target(query, scope)? {
            return Ok(Descend::No);
        }
        self.any = true;
        self.references.add(query, scope.schema)?;
        self.is_repeated |= !is_correlated(query, scope)?;
        self.are_all_simple &= is_simple(self.target, query, scope)?;
        Ok(Descend::No)
    }
}

/// Whether a query has just the changed table in its FROM clause, and reads it nowhere else.
fn is_simple(target: &Target, query: &mut Select, outer: &Scope<'_>) -> Result<bool> {
    let scope = Scope::for_first_arm(query, outer);
    let name = Name::exact(target.table.name.clone());
    Ok(
        matches!(&scope.sources[..], [only] if target.is_source(only))
            && query.body.compounds.is_empty()
            && TableReferences::within(query, outer.schema)?.of(&name) <= 1,
    )
}
