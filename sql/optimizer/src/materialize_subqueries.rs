//! Subquery materialization: a joined subquery is computed once, and not at all if no row needs it.
//!
//! ```sql
//! SELECT a.id, v.n FROM a LEFT JOIN (SELECT x, count(*) AS n FROM t GROUP BY x) AS v ON v.n = a.n WHERE a.kind = 7
//! WITH "v:once" AS MATERIALIZED (SELECT * FROM (SELECT x, count(*) AS n FROM t GROUP BY x) WHERE EXISTS (SELECT 1 FROM a WHERE a.kind = 7))
//! SELECT a.id, v.n FROM a CROSS JOIN (VALUES (0)) LEFT JOIN "v:once" AS v ON v.n = a.n WHERE a.kind = 7
//! ```
//!
//! SQLite materializes it when the first row reaches it. The engine does so before anything else, or again for each row
//! if it expects few rows. The EXISTS contains the tables that the join [is known to start with](super::join_order),
//! and stops at their first row, so it reads nothing that the join would not read. A subquery that the join starts with
//! is also materialized for this purpose, restricted by the conditions on it. Conversely, a join of several tables is skipped if a
//! subquery that follows them is empty.
//!
//! A subquery is left in place if it is correlated, if the join reaches it at most once, or if a client's WITH is in
//! scope, which may be recursive. Names must be [qualified](super::qualify_names), and no longer are afterwards.

use std::collections::HashSet;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Result, Visitor};
use ferrolite_sql_syntax::ast::{chains, clauses, from_clause};
use ferrolite_sql_syntax::edits::build::{derived, filtered, join, number, shown};
use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, CommonTableExpr, Expr, FromClause, JoinedSelectTable, Materialized, Name, OneSelect,
    Operator, QualifiedName, ResultColumn, Select, SelectTable, With,
};

use super::flatten_subqueries::MAX_TABLES;

/// Turns subqueries into materialized common table expressions.
pub(crate) struct Materialize<'s> {
    schema: &'s Schema,
    reached_once: HashSet<String>,
    /// The number of enclosing queries that have a WITH.
    withs: usize,
    /// The number of materialized subqueries.
    pub(crate) done: usize,
}

impl Visitor for Materialize<'_> {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        self.withs += usize::from(select.with.is_some());
        Ok(())
    }

    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        if self.withs > 0 {
            self.withs -= usize::from(select.with.is_some());
            return Ok(());
        }
        let mut ctes = Vec::new();
        let may_end_early = select.limit.is_some() && select.order_by.is_empty();
        let has_join = from_clause::froms(select).any(|from| !from.joins.is_empty());
        let is_repeated = has_join
            && !ExprProperties::inside(select, self.schema)?
                .tables
                .is_empty();
        for one in properties::members(select) {
            self.one(one, is_repeated, may_end_early, &mut ctes)?;
        }
        self.done += ctes.len();
        select.with = (!ctes.is_empty()).then_some(With {
            recursive: false,
            ctes,
        });
        Ok(())
    }
}

impl<'s> Materialize<'s> {
    /// `in_with` is whether the statement has a WITH before its query.
    pub(crate) fn new(schema: &'s Schema, reached_once: HashSet<String>, in_with: bool) -> Self {
        Self {
            schema,
            reached_once,
            withs: in_with.into(),
            done: 0,
        }
    }

    /// `is_repeated` is whether the query runs for each row of another.
    fn one(
        &self,
        one: &mut OneSelect,
        is_repeated: bool,
        may_end_early: bool,
        made: &mut Vec<CommonTableExpr>,
    ) -> Result {
        let Some((_, from, where_clause)) = from_clause::of_arm(one) else {
            return Ok(());
        };
        if from.joins.is_empty() || properties::has_right(from) {
            return Ok(());
        }
        if is_repeated && self.independent(&mut from.select)?.is_some() {
            made.extend(build(&mut from.select, None));
        }
        let mut built = Vec::new();
        for join in &mut from.joins {
            let is_met_once = properties::called(&join.table)
                .is_some_and(|name| self.reached_once.contains(name.as_str()));
            built.push(match is_repeated || !is_met_once {
                true => self.independent(&mut join.table)?,
                false => None,
            });
        }
        let Some(first_built) = built.iter().position(Option::is_some) else {
            return Ok(());
        };
        let mut known = Vec::new();
        for mut condition in properties::known(from, where_clause.as_deref()) {
            let look = ExprProperties::at([&mut condition], self.schema)?;
            known.push((condition, look));
        }
        let mut operators = from.joins.iter().map(|join| join.operator);
        let is_fixed = operators
            .all(|operator| properties::is_cross(operator) || properties::is_left(operator));
        let tables: Vec<&SelectTable> = clauses::tables(from).map(|(table, _)| table).collect();
        let mut is_asked = None;
        if is_fixed && !is_repeated && known.iter().all(|(_, look)| is_about(look, &tables)) {
            if !may_end_early {
                made.extend(self.beginning(from, first_built, &known)?);
            }
            let mut joins = from.joins.iter().zip(&built);
            let is_inner =
                joins.all(|(join, built)| built.is_none() || !properties::is_left(join.operator));
            // An empty subquery ends an inner join, so reading a whole second table first would gain nothing.
            is_asked = has_rows(from, &known, |table| {
                !is_inner || self.is_looked_up(table, &known)
            });
        }
        for (nth, (join, look)) in from.joins.iter_mut().zip(built).enumerate() {
            let Some(look) = look else {
                continue;
            };
            let is_inner = !properties::is_left(join.operator);
            let own = about(&known, &[&join.table]).filter(|_| is_inner);
            made.extend(build(
                &mut join.table,
                properties::both(is_asked.clone(), own),
            ));
            if is_inner && nth > 0 && !is_repeated && !look.defines && !look.volatile {
                let has_rows = exists([(*join.table).clone()], None);
                *where_clause = properties::both(Some(has_rows), where_clause.take());
            }
        }
        if is_fixed && from.joins.len() < MAX_TABLES {
            from.joins.insert(first_built, seemingly_many());
        }
        Ok(())
    }

    /// Materializes the subquery that a join starts with, if conditions may leave no row before the join at
    /// `first_built`.
    fn beginning(
        &self,
        from: &mut FromClause,
        first_built: usize,
        known: &[(Expr, ExprProperties)],
    ) -> Result<Option<CommonTableExpr>> {
        let may_be_empty = properties::tables(from)
            .take(first_built + 1)
            .take_while(|(_, operator)| !properties::is_left(*operator))
            .any(|(table, _)| about(known, &[table]).is_some());
        // The engine plans a common table expression again for each reference, including all that are nested in it.
        let first = self.independent(&mut from.select)?;
        if !may_be_empty || first.is_none_or(|look| look.defines || look.volatile) {
            return Ok(None);
        }
        let own = about(known, &[&from.select]);
        Ok(build(&mut from.select, own))
    }

    /// Whether a condition compares the rowid of a table, or the first column of one of its indexes, for equality.
    fn is_looked_up(&self, table: &SelectTable, known: &[(Expr, ExprProperties)]) -> bool {
        let (SelectTable::Table(name, ..), Some(called)) = (table, properties::called(table))
        else {
            return false;
        };
        let name = name.name.as_str();
        let is_key = |expr: &Expr| match expr {
            Expr::Qualified(of, column) if of.as_str() == called.as_str() => {
                let definition = self.schema.get_table(MAIN, name);
                let found = definition
                    .as_ref()
                    .and_then(|it| it.get_column_by_name(column.as_str()));
                found.is_none_or(|(position, column)| {
                    let mut indexes = self.schema.get_indices(MAIN, name);
                    column.is_rowid_alias()
                        || indexes.any(|it| {
                            it.columns
                                .first()
                                .is_some_and(|it| it.pos_in_table == position)
                        })
                })
            }
            _ => false,
        };
        (known.iter()).any(|(it, _)| matches!(it, Expr::Binary(left, Operator::Equals, right) if is_key(left) || is_key(right)))
    }

    /// Returns the properties of a subquery if it is uncorrelated.
    fn independent(&self, table: &mut SelectTable) -> Result<Option<ExprProperties>> {
        let SelectTable::Select {
            select,
            alias: Some(alias),
            lateral: false,
        } = table
        else {
            return Ok(None);
        };
        let is_free = self
            .schema
            .get_table(MAIN, name(alias.name()).as_str())
            .is_none();
        let look = ExprProperties::inside(select, self.schema)?;
        Ok((is_free && look.tables.is_empty()).then_some(look))
    }
}

fn name(subquery: &Name) -> Name {
    Name::exact(format!("{}:once", subquery.as_str()))
}

/// Replaces a subquery with a table name. Returns the definition of that table: the subquery's rows that meet
/// `condition`.
fn build(table: &mut SelectTable, condition: Option<Box<Expr>>) -> Option<CommonTableExpr> {
    let called = properties::called(table)?.clone();
    let tbl_name = name(&called);
    let built = SelectTable::Table(
        QualifiedName::single(tbl_name.clone()),
        Some(As::As(called)),
        None,
    );
    let select = match (std::mem::replace(table, built), condition) {
        (SelectTable::Select { select, .. }, None) => select,
        (subquery, condition) => query(ResultColumn::Star, [subquery], condition),
    };
    Some(CommonTableExpr {
        tbl_name,
        columns: Vec::new(),
        materialized: Materialized::Yes,
        select,
    })
}

/// A single row that the engine treats as a large table. It then builds an index for the next table; if it expects few
/// rows, it scans that table for each.
pub(crate) fn seemingly_many() -> JoinedSelectTable {
    let row = OneSelect::Values(vec![vec![Box::new(properties::nothing())]]);
    join(properties::CROSS, derived(properties::alone(row), None))
}

/// Builds a test of whether the first tables of a join have any row, if conditions may leave none. It ends before a table that is not `worthwhile`.
fn has_rows(
    from: &mut FromClause,
    known: &[(Expr, ExprProperties)],
    worthwhile: impl Fn(&SelectTable) -> bool,
) -> Option<Box<Expr>> {
    let first = properties::tables(from)
        .enumerate()
        .take_while(|(nth, (table, operator))| {
            matches!(table, SelectTable::Table(..))
                && !properties::is_left(*operator)
                && (*nth == 0 || worthwhile(table))
        });
    let first: Vec<&SelectTable> = first.map(|(_, (table, _))| &*table).collect();
    let own = about(known, &first)?;
    Some(exists(first.into_iter().cloned(), Some(own)))
}

fn exists(
    tables: impl IntoIterator<Item = SelectTable>,
    condition: Option<Box<Expr>>,
) -> Box<Expr> {
    let any = shown(number(1));
    Box::new(Expr::Exists(Box::new(query(any, tables, condition))))
}

/// Returns the conjunction of the conditions that refer only to these tables.
fn about(known: &[(Expr, ExprProperties)], tables: &[&SelectTable]) -> Option<Box<Expr>> {
    let own = known.iter().filter(|(_, look)| is_about(look, tables));
    let own = own.map(|(condition, _)| condition.clone());
    chains::chain(own.collect(), Operator::And).map(Box::new)
}

fn is_about(look: &ExprProperties, tables: &[&SelectTable]) -> bool {
    let names = || tables.iter().filter_map(|table| properties::called(table));
    let is_one = |table: &String| names().any(|name| name.as_str() == table);
    !look.volatile && !look.queries && look.tables.iter().all(is_one)
}

fn query(
    column: ResultColumn,
    tables: impl IntoIterator<Item = SelectTable>,
    condition: Option<Box<Expr>>,
) -> Select {
    let tables = tables.into_iter().map(|it| join(properties::CROSS, it));
    let from = properties::joined(tables.collect());
    properties::alone(filtered(vec![column], from, condition))
}
