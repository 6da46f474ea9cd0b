//! In an UPDATE, a derived table that a correlated subquery searches is computed once, before any row changes.
//!
//! ```sql
//! UPDATE t SET a = a - (SELECT m FROM (SELECT k, min(a) AS m FROM t GROUP BY k) AS g WHERE g.k = t.k)
//! UPDATE t SET a = a - (SELECT m FROM (SELECT 0) CROSS JOIN (SELECT k, min(a) AS m FROM t GROUP BY k) AS g WHERE g.k = t.k)
//! ```
//!
//! SQLite builds an automatic index on a derived table that it cannot flatten. The engine assumes that the subquery of
//! an UPDATE runs once, so it computes the table again for each row, from the rows that have changed by then. It does
//! build the index for the second table of a join, but not for IS; that table is materialized and scanned instead.

use std::collections::HashMap;

use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, CommonTableExpr, CompoundOperator, Expr, FromClause, JoinedSelectTable, Materialized, Name,
    OneSelect, Operator, QualifiedName, ResultColumn, Select, SelectTable, Stmt, With,
};

use crate::ast::patterns::is_column;
use crate::ast::properties;
use crate::ast::scope::{Relation, Scope};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::compat::expand_in_table::all_of;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut rule = DerivedTables::default();
    if let Some(with) = properties::with_of(stmt) {
        rule.add(with.as_mut(), scope.schema)?;
    }
    visit::statement(stmt, scope, &mut rule)
}

#[derive(Default)]
struct DerivedTables {
    /// For each lowercase name, whether SQLite materializes every common table expression of that name so far.
    ctes: HashMap<String, bool>,
}

impl Visitor for DerivedTables {
    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.add(select.with.as_mut(), outer.schema)
    }

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(select, outer);
        for member in properties::members(select) {
            if let OneSelect::Select {
                columns,
                from: Some(from),
                where_clause: Some(condition),
                ..
            } = member
                && from.joins.is_empty()
                && self.is_materialized(&mut from.select, &around)?
            {
                if is_searched(from, condition, Operator::Equals, &around)?
                    && qualify_stars(columns, &from.select)
                {
                    let table = std::mem::replace(&mut from.select, Box::new(single_row()));
                    from.joins.push(JoinedSelectTable {
                        operator: properties::CROSS,
                        table,
                        constraint: None,
                    });
                } else if is_searched(from, condition, Operator::Is, &around)? {
                    *from.select = materialized((*from.select).clone());
                }
            }
        }
        Ok(())
    }
}

impl DerivedTables {
    fn add(&mut self, with: Option<&mut With>, schema: &Schema) -> Result {
        for cte in with.into_iter().flat_map(|it| &mut it.ctes) {
            let name = cte.tbl_name.as_str().to_ascii_lowercase();
            *self.ctes.entry(name).or_insert(true) &= !can_flatten(&mut cte.select, schema)?;
        }
        Ok(())
    }

    fn is_materialized(&self, table: &mut SelectTable, scope: &Scope<'_>) -> Result<bool> {
        Ok(match table {
            SelectTable::Select { select, .. } => !can_flatten(select, scope.schema)?,
            SelectTable::Table(name, ..) if matches!(scope.relation(name), Relation::Cte(..)) => {
                self.ctes.get(&name.name.as_str().to_ascii_lowercase()) == Some(&true)
            }
            _ => false,
        })
    }
}

fn can_flatten(query: &mut Select, schema: &Schema) -> Result<bool> {
    let mut operators = query.body.compounds.iter().map(|it| it.operator);
    let mut can = query.limit.is_none() && operators.all(|it| it == CompoundOperator::UnionAll);
    for member in properties::members(query) {
        can &= properties::is_plain_part(member, &mut [], schema)?;
    }
    Ok(can)
}

/// Whether a condition compares a column of the table with an expression of outer columns by this operator.
fn is_searched(
    from: &FromClause,
    condition: &Expr,
    by: Operator,
    around: &Scope<'_>,
) -> Result<bool> {
    let mut scope = Scope::within(around);
    scope.add_from(from);
    let mut terms = Vec::new();
    properties::parts(condition, &mut terms);
    let sides = terms.into_iter().filter_map(|term| match term {
        Expr::Binary(left, operator, right) if *operator == by => Some((&**left, &**right)),
        _ => None,
    });
    for (left, right) in sides {
        for (key, value) in [(left, right), (right, left)] {
            if scope.column(key).is_some_and(|it| it.depth == 0) {
                let mut columns = Columns::default();
                visit::expr(&mut value.clone(), &scope, &mut columns)?;
                if columns.has_outer && !columns.has_other {
                    return Ok(true);
                }
            }
        }
    }
    Ok(false)
}

#[derive(Default)]
struct Columns {
    has_outer: bool,
    has_other: bool,
}

impl Visitor for Columns {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match scope.column(expr) {
            Some(column) if column.depth > 0 => self.has_outer |= !column.source.is_row,
            _ => self.has_other |= is_column(expr),
        }
        Ok(Descend::Yes)
    }
}

/// Restricts `*` to a table. Returns whether that is possible.
fn qualify_stars(columns: &mut [ResultColumn], table: &SelectTable) -> bool {
    let mut stars = columns.iter_mut().filter(|it| **it == ResultColumn::Star);
    stars.all(|star| {
        let name = properties::called(table).cloned();
        name.map(|it| *star = ResultColumn::TableStar(it)).is_some()
    })
}

/// Builds `(WITH once AS MATERIALIZED (SELECT * FROM table) SELECT * FROM once)`, with the name of the table.
fn materialized(table: SelectTable) -> SelectTable {
    let alias = properties::called(&table).cloned().map(As::As);
    let tbl_name = Name::exact("ferrolite_once".to_owned());
    let name = QualifiedName::single(tbl_name.clone());
    let mut select = all_of(SelectTable::Table(name, None, None));
    select.with = Some(With {
        recursive: false,
        ctes: vec![CommonTableExpr {
            tbl_name,
            columns: Vec::new(),
            materialized: Materialized::Yes,
            select: all_of(table),
        }],
    });
    SelectTable::Select {
        select,
        alias,
        lateral: false,
    }
}

fn single_row() -> SelectTable {
    let name = As::As(Name::exact("ferrolite_row".to_owned()));
    let column = ResultColumn::Expr(Box::new(properties::nothing()), Some(name));
    SelectTable::Select {
        select: properties::alone(properties::plain(vec![column], None)),
        alias: None,
        lateral: false,
    }
}
