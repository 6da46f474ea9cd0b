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
//! effect. A subquery that an index restricts too remains, unless a unique column selects the rows on the left.
//!
//! Names must be [qualified](crate::optimizer::qualify_names).

use limbo_core::schema::Schema;
use turso_parser::ast::{
    Expr, JoinConstraint, Literal, OneSelect, Operator, ResultColumn, Select, SelectTable,
};

use crate::ast::properties::{self, ExprProperties};
use crate::ast::scope::Scope;
use crate::ast::visit::{Result, Visitor};
use crate::optimizer::affinity::Tables;

/// What the conditions of a query compare with constants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Restriction {
    None,
    /// The first column of an index.
    Index,
    /// A unique column.
    Key,
}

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
        match self.restriction(&all)? {
            Restriction::None => Ok(()),
            outer => self.conditions(condition, outer),
        }
    }

    /// Returns the strongest restriction among conjuncts.
    fn restriction(&self, conjuncts: &[&Expr]) -> Result<Restriction> {
        let mut columns: Vec<&Expr> = Vec::new();
        for part in conjuncts {
            if let Expr::InList {
                lhs, not: false, ..
            } = part
            {
                columns.push(lhs);
            }
        }
        for (left, right) in conjuncts.iter().copied().filter_map(properties::sides) {
            for (column, value) in [(left, right), (right, left)] {
                if ExprProperties::at([&mut value.clone()], self.schema)?.is_constant() {
                    columns.push(column);
                }
            }
        }
        let restrictions = columns.into_iter().map(|column| match () {
            () if self.tables.is_key(column, self.schema) => Restriction::Key,
            () if self.tables.is_indexed(column, self.schema) => Restriction::Index,
            () => Restriction::None,
        });
        Ok(restrictions.max().unwrap_or(Restriction::None))
    }

    fn conditions(&mut self, condition: &mut Expr, outer: Restriction) -> Result {
        match condition {
            Expr::Binary(left, Operator::And, right) => {
                self.conditions(left, outer)?;
                self.conditions(right, outer)
            }
            Expr::Parenthesized(inner) => match inner.as_mut_slice() {
                [inner] => self.conditions(inner, outer),
                _ => Ok(()),
            },
            Expr::InSelect {
                lhs,
                not: false,
                rhs,
            } => {
                if let Some(exists) = self.exists(lhs, rhs, outer)? {
                    *condition = exists;
                    self.done += 1;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn exists(&self, asked: &Expr, query: &mut Select, outer: Restriction) -> Result<Option<Expr>> {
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
        let mut conjuncts = Vec::new();
        if let Some(condition) = where_clause.as_deref() {
            properties::parts(condition, &mut conjuncts);
        }
        if outer != Restriction::Key && self.restriction(&conjuncts)? != Restriction::None {
            return Ok(None);
        }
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
