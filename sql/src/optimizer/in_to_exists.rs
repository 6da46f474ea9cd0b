//! `IN (SELECT …)` becomes EXISTS where few rows evaluate it and an index serves it.
//!
//! ```sql
//! SELECT name FROM book WHERE id = 7 AND id IN (SELECT loan.book FROM loan)
//! SELECT name FROM book WHERE id = 7 AND EXISTS (SELECT 1 FROM loan WHERE book.id = loan.book)
//! ```
//!
//! The engine materializes the subquery before it reads the first row. That is efficient if its values are looked up in
//! the table on the left, but not if another condition leaves only a few rows there. Both sides must have the same
//! affinity and collation, and the condition must be a conjunct that filters rows, where false and NULL have the same
//! effect.
//!
//! Names must be [qualified](super::qualify_names).

use limbo_core::schema::Schema;
use turso_parser::ast::{
    Expr, JoinConstraint, Literal, OneSelect, Operator, ResultColumn, Select, SelectTable,
};

use super::affinity::Tables;
use crate::ast::properties::{self, ExprProperties};
use crate::ast::scope::Scope;
use crate::ast::visit::{Result, Visitor};

/// Rewrites IN to EXISTS.
pub(crate) struct InToExists<'s> {
    schema: &'s Schema,
    tables: &'s Tables,
    /// The number of rewritten conditions.
    pub(crate) done: usize,
}

impl<'s> InToExists<'s> {
    pub(crate) fn new(tables: &'s Tables, schema: &'s Schema) -> Self {
        Self {
            schema,
            tables,
            done: 0,
        }
    }
}

impl Visitor for InToExists<'_> {
    const NEEDS_NAMES: bool = false;

    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        properties::members(select).try_for_each(|part| self.one(part))
    }
}

impl InToExists<'_> {
    fn one(&mut self, one: &mut OneSelect) -> Result {
        let OneSelect::Select {
            from: Some(from),
            where_clause: Some(condition),
            ..
        } = one
        else {
            return Ok(());
        };
        let mut all = Vec::new();
        properties::parts(condition, &mut all);
        let is_in = |part: &&Expr| matches!(part, Expr::InSelect { not: false, .. });
        if !all.iter().any(is_in) || properties::has_right(from) {
            return Ok(());
        }
        for join in &from.joins {
            if let Some(JoinConstraint::On(on)) = &join.constraint {
                properties::parts(on, &mut all);
            }
        }
        let mut leaves_few = false;
        for part in &all {
            if let Expr::InList {
                lhs, not: false, ..
            } = part
            {
                leaves_few |= self.tables.is_indexed(lhs, self.schema);
            }
        }
        for (left, right) in all.into_iter().filter_map(properties::sides) {
            for (column, value) in [(left, right), (right, left)] {
                leaves_few |= self.tables.is_indexed(column, self.schema)
                    && ExprProperties::at([&mut value.clone()], self.schema)?.is_constant();
            }
        }
        if leaves_few {
            self.conditions(condition)?;
        }
        Ok(())
    }

    fn conditions(&mut self, condition: &mut Expr) -> Result {
        match condition {
            Expr::Binary(left, Operator::And, right) => {
                self.conditions(left)?;
                self.conditions(right)
            }
            Expr::Parenthesized(inner) => match inner.as_mut_slice() {
                [inner] => self.conditions(inner),
                _ => Ok(()),
            },
            Expr::InSelect {
                lhs,
                not: false,
                rhs,
            } => {
                if let Some(exists) = self.exists(lhs, rhs)? {
                    *condition = exists;
                    self.done += 1;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn exists(&self, asked: &Expr, query: &mut Select) -> Result<Option<Expr>> {
        if !properties::is_plain(query, self.schema)? {
            return Ok(None);
        }
        let mut query = query.clone();
        let OneSelect::Select {
            columns,
            from: Some(from),
            where_clause,
            ..
        } = &mut query.body.select
        else {
            return Ok(None);
        };
        let [ResultColumn::Expr(column, alias)] = columns.as_mut_slice() else {
            return Ok(None);
        };
        let kind = self.tables.kind(column);
        let is_table = matches!(&*from.select, SelectTable::Table(..));
        if !is_table
            || kind.is_none()
            || kind != self.tables.kind(asked)
            || !self.tables.is_indexed(column, self.schema)
        {
            return Ok(None);
        }
        let one = Box::new(Expr::Literal(Literal::Numeric("1".to_owned())));
        let column = std::mem::replace(column, one);
        *alias = None;
        let is_same = Expr::Binary(Box::new(asked.clone()), Operator::Equals, column);
        *where_clause = properties::both(where_clause.take(), Some(Box::new(is_same)));
        query.order_by.clear();
        Ok(Some(Expr::Exists(Box::new(query))))
    }
}
