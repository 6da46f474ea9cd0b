//! The subqueries of a multi-row upsert that read a table which the statement changes.
//!
//! ```sql
//! INSERT INTO t VALUES (1, 5), (2, 6) ON CONFLICT DO UPDATE SET v = excluded.v WHERE v IN (SELECT max(v) FROM t)
//! ```
//!
//! SQLite computes an uncorrelated part at its first use, and keeps it. Here a correlated subquery or IN is a
//! [query of its own](crate::compat::upsert_subquery), which runs as a whole for each row. A statement is rejected if
//! such a query has a part that SQLite would keep, and that part reads what the statement changes or is nondeterministic.

use ferrolite_sql_syntax::ast::aggregates::contents::subquery;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor, refuse};
use ferrolite_sql_syntax::ast::{from_clause, upserts};
use turso_parser::ast::{Expr, InsertBody, Materialized, Select, SelectTable, Stmt, With};

use super::{Target, cte_scope, is_correlated, joins, returning, row_scope, tables};
use crate::workarounds::queries::update_derived_table::{can_flatten, can_flatten_cte};

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    let Some(target) = Target::of(stmt, outer).filter(|_| upserts::may_update_several(stmt)) else {
        return Ok(());
    };
    let changed = tables::changed(stmt, &target.table.name, outer.schema);
    let repeats_target = returning::are_all_simple(stmt, outer)?;
    let outside = cte_scope(stmt, outer);
    let mut row = row_scope(stmt, &outside);
    if let Some(table) = row.sources.first().and_then(|it| it.table()).cloned() {
        row.add_row("excluded", table);
    }
    let Stmt::Insert {
        with,
        tbl_name,
        body: InsertBody::Select(_, upsert),
        returning,
        ..
    } = stmt
    else {
        return Ok(());
    };
    let check = |expr: &mut Expr, changed: &[String], with: &mut Option<With>, row: &Scope<'_>| {
        joins::check(expr, &target, row)?;
        let mut parts = Parts {
            changed: changed.to_vec(),
            ctes: Vec::new(),
        };
        parts.define(with.as_mut(), &outside)?;
        check_queries(expr, row, &mut parts)
    };
    for expr in upserts::update_exprs(upsert.as_deref_mut()) {
        check(expr, &changed, with, &row)?;
    }
    // RETURNING knows the table by its name, not by its alias.
    let mut row = Scope::within(&outside);
    if let Some(table) = outer.table(tbl_name) {
        row.add(tbl_name.name.as_str(), table);
    }
    let changed = changed
        .get(usize::from(repeats_target)..)
        .unwrap_or_default();
    properties::shown(returning).try_for_each(|expr| check(expr, changed, with, &row))
}

/// Checks the expressions that become a query which runs for each row.
fn check_queries(expr: &mut Expr, row: &Scope<'_>, parts: &mut Parts) -> Result {
    visit::exprs(expr, row, Mode::NAMES, |expr, scope| {
        if subquery(expr).is_none() {
            return Ok(Descend::Yes);
        }
        let mut query = properties::select_value(expr.clone());
        if is_correlated(&mut query, scope)? {
            visit::select(&mut query, scope, parts)?;
        }
        Ok(Descend::No)
    })
}

/// Checks the parts of such a query.
struct Parts {
    changed: Vec<String>,
    /// The uncorrelated common table expressions that read a changed table.
    ctes: Vec<Cte>,
}

struct Cte {
    name: String,
    /// The changed table that it reads.
    table: String,
    is_materialized: bool,
    can_flatten: bool,
}

impl Parts {
    fn define(&mut self, with: Option<&mut With>, around: &Scope<'_>) -> Result {
        for cte in with.into_iter().flat_map(|it| &mut it.ctes) {
            if let Some(table) = self.kept_read(&mut cte.select, around)? {
                self.ctes.push(Cte {
                    name: cte.tbl_name.as_str().to_ascii_lowercase(),
                    table,
                    is_materialized: cte.materialized == Materialized::Yes,
                    can_flatten: can_flatten_cte(cte, around.schema)?,
                });
            }
        }
        Ok(())
    }

    /// Returns a changed table that a query reads, unless the query is correlated.
    fn kept_read(&self, query: &mut Select, outer: &Scope<'_>) -> Result<Option<String>> {
        let read = tables::read(query, outer)?;
        let through_ctes = self.ctes.iter().filter(|it| read.contains(&it.name));
        let direct = self.changed.iter().filter(|it| read.contains(it));
        match direct.chain(through_ctes.map(|it| &it.table)).next() {
            Some(table) if !is_correlated(query, outer)? => Ok(Some(table.clone())),
            _ => Ok(None),
        }
    }

    /// Returns a changed table that a table in FROM reads, if SQLite computes the latter once.
    fn kept_table(
        &self,
        table: &mut SelectTable,
        is_joined: bool,
        around: &Scope<'_>,
    ) -> Result<Option<String>> {
        match table {
            SelectTable::Select { select, .. } => {
                match is_joined && !can_flatten(select, around.schema)? {
                    true => self.kept_read(select, around),
                    false => Ok(None),
                }
            }
            SelectTable::Table(name, ..) if around.cte(name).is_some() => {
                let mut ctes = self.ctes.iter().rev();
                let cte = ctes.find(|it| it.name.eq_ignore_ascii_case(name.name.as_str()));
                let kept = cte.filter(|it| it.is_materialized || is_joined && !it.can_flatten);
                Ok(kept.map(|it| it.table.clone()))
            }
            _ => Ok(None),
        }
    }
}

impl Visitor for Parts {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Some(query) = subquery(expr) {
            reject(self.kept_read(query, scope)?)?;
            if ExprProperties::inside(query, scope.schema)?.nondeterministic
                && !is_correlated(query, scope)?
            {
                return refuse(
                    "a multi-row upsert cannot call random() or a similar function in an uncorrelated subquery after \
                     IN or inside a correlated subquery: compute the value in the SELECT of the INSERT, or upsert one \
                     row at a time",
                );
            }
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(query, outer);
        self.define(query.with.as_mut(), &around)?;
        for from in from_clause::froms(query) {
            let is_joined = !from.joins.is_empty();
            for (table, _) in properties::tables(from) {
                reject(self.kept_table(table, is_joined, &around)?)?;
            }
        }
        Ok(())
    }
}

fn reject(table: Option<String>) -> Result {
    table.map_or(Ok(()), |table| {
        refuse(format!(
            "a multi-row upsert that changes {table} cannot read it in an uncorrelated subquery after IN or inside a \
             correlated subquery: use a correlated EXISTS, compute the value in the SELECT of the INSERT, or upsert \
             one row at a time"
        ))
    })
}
