//! A subquery in a join is built once, and not at all if no row asks for it.
//!
//! ```sql
//! SELECT a.id, v.n FROM a LEFT JOIN (SELECT x, count(*) AS n FROM t GROUP BY x) AS v ON v.n = a.n WHERE a.kind = 7
//! WITH "v:once" AS MATERIALIZED (SELECT * FROM (SELECT x, count(*) AS n FROM t GROUP BY x) WHERE EXISTS (SELECT 1 FROM a WHERE a.kind = 7))
//! SELECT a.id, v.n FROM a CROSS JOIN (VALUES (0)) LEFT JOIN "v:once" AS v ON v.n = a.n WHERE a.kind = 7
//! ```
//!
//! SQLite builds it when the first row comes to it. The engine builds it before anything else, or anew for each row if it takes these to be
//! few. The EXISTS has the tables with which the join [is known to begin](super::join_order), and ends at their first row: it reads nothing
//! that the join would not read. A subquery with which the join begins is built for that, too, as far as conditions leave rows of it.
//!
//! A subquery stays where it is if it depends on a row around it, if the join comes to it once at most, and in sight of a client's WITH, which
//! may be recursive. Names have to be [certain](super::qualify_names), and are not so afterwards.

use std::collections::HashSet;

use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, CommonTableExpr, Expr, FromClause, JoinedSelectTable, Literal, Materialized, Name,
    OneSelect, Operator, QualifiedName, ResultColumn, Select, SelectTable, With,
};

use super::flatten_subqueries::MAX_TABLES;
use crate::ast::properties::{self, ExprProperties, MAIN};
use crate::ast::scope::Scope;
use crate::ast::visit::{Result, Visitor};
use crate::ast::{chains, from_clause};

/// Makes tables of subqueries.
pub(crate) struct Materialize<'s> {
    schema: &'s Schema,
    reached_once: HashSet<String>,
    /// How many of the queries around have a WITH.
    withs: usize,
    /// How many it has made.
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
    /// `in_with` says that the statement has a WITH in front of its query.
    pub(crate) fn new(schema: &'s Schema, reached_once: HashSet<String>, in_with: bool) -> Self {
        Self {
            schema,
            reached_once,
            withs: in_with.into(),
            done: 0,
        }
    }

    /// A query `is_repeated` if it runs for each row of another.
    fn one(
        &self,
        one: &mut OneSelect,
        is_repeated: bool,
        may_end_early: bool,
        made: &mut Vec<CommonTableExpr>,
    ) -> Result {
        let OneSelect::Select {
            from: Some(from),
            where_clause,
            ..
        } = one
        else {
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
            built.push(
                (is_repeated || !is_met_once) && self.independent(&mut join.table)?.is_some(),
            );
        }
        let Some(first_built) = built.iter().position(|is_built| *is_built) else {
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
        let tables: Vec<&SelectTable> =
            properties::tables(from).map(|(table, _)| &*table).collect();
        let mut is_asked = None;
        if is_fixed && !is_repeated && known.iter().all(|(_, look)| is_about(look, &tables)) {
            if !may_end_early {
                made.extend(self.beginning(from, first_built, &known)?);
            }
            is_asked = has_rows(from, &known);
        }
        for (join, _) in from
            .joins
            .iter_mut()
            .zip(built)
            .filter(|(_, is_built)| *is_built)
        {
            let own = about(&known, &[&join.table]).filter(|_| !properties::is_left(join.operator));
            made.extend(build(
                &mut join.table,
                properties::both(is_asked.clone(), own),
            ));
        }
        if is_fixed && from.joins.len() < MAX_TABLES {
            from.joins.insert(first_built, seemingly_many());
        }
        Ok(())
    }

    /// Builds the subquery with which a join begins, if conditions may leave no row before the join at `first_built`.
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
        // The engine plans a WITH anew wherever it is named, and so all that are inside of it.
        let first = self.independent(&mut from.select)?;
        if !may_be_empty || first.is_none_or(|look| look.defines || look.volatile) {
            return Ok(None);
        }
        let own = about(known, &[&from.select]);
        Ok(build(&mut from.select, own))
    }

    /// What there is in a subquery that depends on no row around it.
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

/// Puts a table in the place of a subquery. The result defines it: the rows that meet a condition.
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

/// One row, which the engine takes for a large table. So it makes an index for what comes behind; if it expects few rows, it reads all of that for each.
fn seemingly_many() -> JoinedSelectTable {
    let row = OneSelect::Values(vec![vec![Box::new(properties::nothing())]]);
    JoinedSelectTable {
        operator: properties::CROSS,
        table: Box::new(SelectTable::Select {
            select: properties::alone(row),
            alias: None,
            lateral: false,
        }),
        constraint: None,
    }
}

/// Asks whether the tables with which a join begins have a row, if conditions may leave none.
fn has_rows(from: &mut FromClause, known: &[(Expr, ExprProperties)]) -> Option<Box<Expr>> {
    let first = properties::tables(from).take_while(|(table, operator)| {
        matches!(table, SelectTable::Table(..)) && !properties::is_left(*operator)
    });
    let first: Vec<&SelectTable> = first.map(|(table, _)| &*table).collect();
    let own = about(known, &first)?;
    let any = ResultColumn::Expr(
        Box::new(Expr::Literal(Literal::Numeric("1".to_owned()))),
        None,
    );
    let rows = query(any, first.into_iter().cloned(), Some(own));
    Some(Box::new(Expr::Exists(Box::new(rows))))
}

/// The conditions that need no other tables than these.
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
    let tables = tables.into_iter().map(|table| JoinedSelectTable {
        operator: properties::CROSS,
        table: Box::new(table),
        constraint: None,
    });
    properties::alone(OneSelect::Select {
        distinctness: None,
        columns: vec![column],
        from: properties::joined(tables.collect()),
        where_clause: condition,
        group_by: None,
        window_clause: Vec::new(),
    })
}
