//! The choice of access paths: in which order a query reads its tables, and by which index.
//!
//! ```sql
//! SELECT b.name, s.label FROM shelf AS s JOIN book AS b ON s.id = b.shelf ORDER BY b.added LIMIT 5
//! SELECT b.name, s.label FROM book AS b INDEXED BY by_added CROSS JOIN shelf AS s WHERE s.id = b.shelf ORDER BY b.added LIMIT 5
//! ```
//!
//! Schemas are written for the plans that SQLite chooses. The engine's costs differ and cannot be configured: it counts
//! pages as if each were read from disk, overrates sorting, ignores LIMIT, and searches only the first column of an index
//! for the values of a list. Each query, UPDATE and DELETE therefore passes through four steps:
//!
//! 1. [`query`] finds its tables, the conditions that an index can serve, and the order that it needs.
//! 2. [`paths`] lists the ways to read each table, with their rows and costs in one [model](cost).
//! 3. [`plan`] finds the cheapest order of the tables, with a path for each.
//! 4. [`impose`] writes that choice into the statement, so that the engine has no other.
//!
//! The engine still plans and runs the statement. It keeps the choice for a RIGHT or FULL JOIN, and for a join with a
//! source of unknown size. A client's CROSS JOIN, INDEXED BY and NOT INDEXED are respected.
//!
//! [`join_order`](crate::join_order) and [`search_queries`](crate::search_queries) use the first three steps earlier,
//! because their rewrites depend on the order of the tables.

pub(crate) mod cost;
pub(crate) mod empty_hash_table;
pub(crate) mod impose;
pub(crate) mod paths;
pub(crate) mod plan;
pub(crate) mod query;
pub mod statistics;
pub(crate) mod subqueries;
mod trees;
pub(crate) mod unread_table;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::patterns::{self, is_column, is_literal_or_parameter};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::tables::replaces_always;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, from_clause, properties};
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, QualifiedName, Select, Stmt, Update};

use impose::{Edits, Place};
use paths::Paths;
use plan::Plan;
use query::{Clauses, Demand, Kind, Query, Target};
use subqueries::Ctes;

use crate::rules::Rewrite;

pub(crate) fn rewrite(it: &mut Rewrite<'_>) -> Result {
    let mut rule = AccessPaths {
        place: match it.stmt {
            _ if !it.optimizes_client_statement() => Place::Trigger,
            Stmt::Select(_) => Place::Query,
            _ => Place::Change,
        },
        may_need_order: it.features.aggregates.window || it.features.min_max,
        exists: std::ptr::null(),
    };
    // Views and the arms of compound queries may have become subqueries.
    let is_nested = it.features.has_nested_query() || it.features.subqueries;
    match &mut *it.stmt {
        Stmt::Select(only) if !is_nested => rule.select(only, it.scope)?,
        stmt => visit::statement(stmt, it.scope, &mut rule)?,
    }
    match rule.change(it.stmt, it.scope) {
        Some(true) => it.extend(),
        _ => Ok(()),
    }
}

struct AccessPaths {
    place: Place,
    /// A query may profit from an order although it has neither ORDER BY nor GROUP BY.
    may_need_order: bool,
    /// The query of the latest EXISTS.
    exists: *const Select,
}

impl Visitor for AccessPaths {
    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::Exists(query) = expr {
            self.exists = &raw const **query;
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(select, outer);
        // The engine may merge the query of EXISTS into the enclosing one, which has other sort keys.
        let demand = match std::ptr::eq(select, self.exists) {
            true => Demand::All,
            false => Demand::of(select),
        };
        for (one, order_by) in contents::arms(select) {
            let clauses = Clauses::of(one, order_by, demand);
            if let Some(edits) = clauses.and_then(|it| self.choose(it, &around))
                && let Some((columns, from, condition)) = from_clause::of_arm(one)
            {
                edits.apply_to_query(columns, from, condition)?;
            }
        }
        Ok(())
    }
}

impl AccessPaths {
    fn choose(&self, clauses: Clauses<'_>, outer: &Scope<'_>) -> Option<Edits> {
        if let Some((table, _)) = clauses.from.and_then(clauses::only_table)
            && self.lacks_choice(table, &clauses, outer.schema)
        {
            return None;
        }
        let scope = Scope::for_from(clauses.from, outer);
        let query = Query::of(clauses, &scope)?;
        // `join_order` has placed the subqueries wherever that is possible.
        let mut kinds = query.tables.iter().map(|it| it.kind);
        if !query.is_fixed() && !kinds.all(|it| matches!(it, Kind::Table | Kind::Function)) {
            return None;
        }
        let paths = Paths::of(&query);
        Edits::of(&paths, &Plan::best(&paths)?, self.place)
    }

    /// Chooses for the tables of an UPDATE or DELETE. Returns whether that has added a subquery.
    fn change(&self, stmt: &mut Stmt, outer: &Scope<'_>) -> Option<bool> {
        let has_conflict_clause = patterns::or_conflict(stmt).is_some();
        let (with, table, hint, from, condition) = match stmt {
            Stmt::Update(Update {
                with,
                tbl_name,
                indexed,
                from,
                where_clause,
                ..
            }) => (with, tbl_name, indexed, from.as_mut(), where_clause),
            Stmt::Delete {
                with,
                tbl_name,
                indexed,
                where_clause,
                ..
            } => (with, tbl_name, indexed, None, where_clause),
            _ => return None,
        };
        let mut clauses = Clauses::filter(from.as_deref(), Some(condition.as_deref()?));
        if from.is_none() && self.lacks_choice(table, &clauses, outer.schema) {
            return None;
        }
        // Where rows may conflict, later rules determine the order in which they are changed.
        let may_conflict =
            has_conflict_clause || replaces_always(outer.schema, table.name.as_str());
        clauses.target = Some(Target {
            hint: hint.as_ref(),
            accepts_hint: !may_conflict,
        });
        let around = Scope::for_with(with.as_ref(), outer);
        let mut scope = Scope::for_from(clauses.from, &around);
        scope.add_target(table);
        let mut query = Query::of(clauses, &scope)?;
        let mut ctes = Ctes::default();
        ctes.add(with.as_ref().filter(|_| clauses.from.is_some()), &around);
        ctes.estimate_sources(&mut query, None, &around)?;
        let paths = Paths::of(&query);
        let edits = Edits::of(&paths, &Plan::best(&paths)?, self.place)?;
        drop(paths);
        drop(query);
        edits.apply_to_change(table, hint, from, condition, outer.schema)
    }

    /// Whether the engine evidently finds the best path for a statement on one table. This spares most statements the analysis.
    fn lacks_choice(&self, table: &QualifiedName, clauses: &Clauses<'_>, schema: &Schema) -> bool {
        let is_sorted = !clauses.order_by.is_empty() || !clauses.group_by.is_empty();
        let Some(condition) = clauses.condition else {
            return !is_sorted || clauses.demand == Demand::All;
        };
        let name = table.name.as_str();
        if statistics::row_count(name, schema).is_some() {
            return false;
        }
        let is_lookup = properties::sides(condition)
            .is_some_and(|(column, value)| is_column(column) && is_literal_or_parameter(value));
        let is_plain = is_lookup && !is_sorted && !self.may_need_order;
        let mut indexes = schema.get_indices(MAIN, name);
        indexes.all(|it| is_plain && it.where_clause.is_none())
    }
}
