//! Prevents the decorrelation of an aggregate subquery that an index serves.
//!
//! ```sql
//! SELECT name, (SELECT count(*) FROM loan WHERE loan.book = book.id) FROM book WHERE shelf = 7
//! SELECT name, (SELECT count(*) FROM loan WHERE loan.book = book.id LIMIT 1 OFFSET 0) FROM book WHERE shelf = 7
//! ```
//!
//! The engine prefers to group the whole table once and then join it. That is efficient if most groups are needed,
//! which the engine cannot know. SQLite runs the subquery for each row. With an index that is cheap, and never reads
//! more than the rows that are needed. The engine does not decorrelate a subquery with OFFSET, and the subquery returns
//! one row in any case.
//!
//! Names must be [qualified](super::qualify_names).

use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, Limit, Literal, OneSelect, ResultColumn, Select};

use super::affinity::Tables;
use crate::ast::from_clause;
use crate::ast::properties::{self, ExprProperties};
use crate::ast::scope::Scope;
use crate::ast::visit::{Descend, Result, Visitor};

/// Keeps such subqueries correlated.
pub(crate) struct KeepCorrelated<'s> {
    schema: &'s Schema,
    tables: &'s Tables,
    /// The number of changed subqueries.
    pub(crate) done: usize,
}

/// Whether an expression may be such a subquery.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    let Expr::Subquery(query) = expr else {
        return false;
    };
    let OneSelect::Select {
        columns,
        where_clause: Some(_),
        group_by: None,
        ..
    } = &query.body.select
    else {
        return false;
    };
    let is_column = |column: &ResultColumn| match column {
        ResultColumn::Expr(expr, _) => {
            matches!(**expr, Expr::Id(_) | Expr::Qualified(..) | Expr::Literal(_))
        }
        ResultColumn::Star | ResultColumn::TableStar(_) => true,
    };
    query.limit.is_none() && !columns.iter().any(is_column)
}

impl<'s> KeepCorrelated<'s> {
    pub(crate) fn new(tables: &'s Tables, schema: &'s Schema) -> Self {
        Self {
            schema,
            tables,
            done: 0,
        }
    }

    /// Whether a query compares an indexed column of its own tables with an outer column.
    fn is_looked_up(&self, query: &mut Select) -> Result<bool> {
        let mut own = Vec::new();
        for from in from_clause::froms(query) {
            from_clause::tables(from, &mut |table| {
                own.extend(properties::called(table).map(|name| name.as_str().to_owned()));
            });
        }
        let OneSelect::Select {
            columns,
            where_clause: Some(condition),
            ..
        } = &mut query.body.select
        else {
            return Ok(false);
        };
        if !ExprProperties::at(properties::shown(columns), self.schema)?.aggregates {
            return Ok(false);
        }
        let is_own = |expr: &Expr| match expr {
            Expr::Qualified(table, _) => Some(own.iter().any(|own| own == table.as_str())),
            _ => None,
        };
        let mut parts = Vec::new();
        properties::parts(condition, &mut parts);
        let mut compared = parts.into_iter().filter_map(properties::sides);
        Ok(
            compared.any(|(left, right)| match (is_own(left), is_own(right)) {
                (Some(true), Some(false)) => self.tables.is_indexed(left, self.schema),
                (Some(false), Some(true)) => self.tables.is_indexed(right, self.schema),
                _ => false,
            }),
        )
    }
}

impl Visitor for KeepCorrelated<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if may_apply(expr)
            && let Expr::Subquery(query) = expr
            && self.is_looked_up(query)?
        {
            let number =
                |number: &str| Box::new(Expr::Literal(Literal::Numeric(number.to_owned())));
            query.limit = Some(Limit {
                expr: number("1"),
                offset: Some(number("0")),
            });
            self.done += 1;
        }
        Ok(Descend::Yes)
    }
}
