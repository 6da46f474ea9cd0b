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
//! effect. A subquery that an index restricts too remains, unless a unique column selects the rows on the left. So does one
//! whose values extend the search of an index.
//!
//! `NOT IN` becomes NOT EXISTS if the subquery has a WHERE and returns no NULL. Without a WHERE,
//! [the index replaces it](super::in_existing_index).
//!
//! Names must be [qualified](crate::qualify_names).

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties, bracketed};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::build::number;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    Expr, FromClause, OneSelect, Operator, ResultColumn, Select, SelectTable, Stmt, UnaryOperator,
};

use crate::affinity::Tables;
use crate::conditions::{all_conjuncts, conjuncts, conjuncts_of, each_conjunct, not_null_operand};

/// What the conditions of a query compare with constants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Restriction {
    None,
    /// The first column of an index.
    Index,
    /// A unique column.
    Key,
}

/// The conditions of the query that contains an IN.
struct Outer {
    restriction: Restriction,
    /// The operands that they restrict to constants.
    fixed: Vec<Expr>,
}

/// Returns the number of rewritten conditions.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, tables: &Tables) -> Result<usize> {
    let (schema, mut done) = (scope.schema, 0);
    visit::selects_done(stmt, scope, Mode::SYNTAX, |select, _| {
        for (_, from, condition) in from_clause::arms(select) {
            if let Some(condition) = condition {
                done += InToExists { schema, tables }.rewrite(from, condition)?;
            }
        }
        Ok(())
    })?;
    Ok(done)
}

struct InToExists<'s> {
    schema: &'s Schema,
    tables: &'s Tables,
}

impl InToExists<'_> {
    fn rewrite(&self, from: &FromClause, condition: &mut Expr) -> Result<usize> {
        let is_in = |part: &&Expr| matches!(part, Expr::InSelect { .. });
        if !conjuncts(condition).iter().any(is_in) || properties::has_right(from) {
            return Ok(0);
        }
        let all = all_conjuncts(from, condition);
        let outer = Outer {
            restriction: self.restriction(&all)?,
            fixed: self.fixed(&all)?.into_iter().cloned().collect(),
        };
        let mut done = 0;
        if outer.restriction != Restriction::None {
            each_conjunct(condition, &mut |term| {
                if let Some(replacement) = self.replacement(term, &outer)? {
                    *term = replacement;
                    done += 1;
                }
                Ok(())
            })?;
        }
        Ok(done)
    }

    /// Returns the operands that conjuncts restrict to constants.
    fn fixed<'e>(&self, conjuncts: &[&'e Expr]) -> Result<Vec<&'e Expr>> {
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
        Ok(columns)
    }

    /// Returns the strongest restriction among conjuncts.
    fn restriction(&self, conjuncts: &[&Expr]) -> Result<Restriction> {
        let restrictions = self.fixed(conjuncts)?.into_iter().map(|column| match () {
            () if self.tables.is_key(column, self.schema) => Restriction::Key,
            () if self.tables.is_indexed(column, self.schema) => Restriction::Index,
            () => Restriction::None,
        });
        Ok(restrictions.max().unwrap_or(Restriction::None))
    }

    fn replacement(&self, term: &Expr, outer: &Outer) -> Result<Option<Expr>> {
        match term {
            Expr::InSelect { lhs, not, rhs } if *not => self.not_exists(lhs, rhs, outer),
            Expr::InSelect { lhs, rhs, .. } if !self.extends_search(lhs, outer) => {
                self.exists(lhs, (**rhs).clone(), outer)
            }
            _ => Ok(None),
        }
    }

    /// Whether an index has a column directly after columns that the other conditions fix.
    fn extends_search(&self, column: &Expr, outer: &Outer) -> bool {
        let Expr::Qualified(called, _) = column else {
            return false;
        };
        let is = |expr: &Expr, key: &str| {
            matches!(expr, Expr::Qualified(table, name)
                if table.as_str() == called.as_str() && name.as_str().eq_ignore_ascii_case(key))
        };
        let table = self.tables.table(called.as_str()).into_iter();
        let mut indexes = table.flat_map(|it| self.schema.get_indices(MAIN, it.get_name()));
        outer.restriction != Restriction::Key
            && indexes.any(|index| {
                let keys = index.columns.iter();
                let fixed = keys.take_while(|key| outer.fixed.iter().any(|it| is(it, &key.name)));
                let next = Some(fixed.count()).filter(|it| *it > 0);
                let next = next.and_then(|at| index.columns.get(at));
                next.is_some_and(|key| is(column, &key.name))
            })
    }

    fn not_exists(&self, asked: &Expr, query: &Select, outer: &Outer) -> Result<Option<Expr>> {
        let mut query = query.clone();
        let inside = ExprProperties::inside(&mut query, self.schema)?;
        let OneSelect::Select {
            distinctness,
            columns,
            from: Some(from),
            where_clause: Some(condition),
            ..
        } = &mut query.body.select
        else {
            return Ok(None);
        };
        let [ResultColumn::Expr(column, _)] = columns.as_slice() else {
            return Ok(None);
        };
        let terms = conjuncts(condition);
        let is_tested = |term: &&Expr| not_null_operand(term) == Some(&**column);
        // Otherwise many rows may each read the same many rows of the subquery's table.
        let is_bounded = outer.restriction == Restriction::Key
            || terms.iter().all(is_tested)
            || [asked, column]
                .iter()
                .any(|it| self.tables.is_key(it, self.schema));
        let excludes_null = terms.iter().any(is_tested) || self.is_declared_not_null(column);
        let is_own = matches!((&**column, properties::called(&from.select)),
            (Expr::Qualified(table, _), Some(called)) if table.as_str() == called.as_str());
        if !is_bounded
            || !excludes_null
            || inside.volatile
            || inside.queries
            || !from.joins.is_empty()
            || !is_own
            || !self.tables.is_binary(column)
            || !matches!(asked, Expr::Qualified(..))
        {
            return Ok(None);
        }
        *distinctness = None;
        let Some(exists) = self.exists(asked, query.clone(), outer)? else {
            return Ok(None);
        };
        let not = |operand| Box::new(Expr::Unary(UnaryOperator::Not, Box::new(operand)));
        // NULL is not in an empty set.
        let is_empty = not(Expr::Exists(Box::new(query)));
        let is_value = Box::new(Expr::NotNull(Box::new(asked.clone())));
        let is_known = bracketed(Expr::Binary(is_value, Operator::Or, is_empty));
        let both = Expr::Binary(is_known, Operator::And, not(exists));
        Ok(Some(*bracketed(both)))
    }

    fn is_declared_not_null(&self, column: &Expr) -> bool {
        let Expr::Qualified(table, name) = column else {
            return false;
        };
        let table = self.tables.table(table.as_str());
        let declared = table.and_then(|it| it.get_column_by_name(name.as_str()));
        declared.is_some_and(|(_, it)| it.notnull() || it.is_rowid_alias())
    }

    fn exists(&self, asked: &Expr, mut query: Select, outer: &Outer) -> Result<Option<Expr>> {
        if !properties::is_plain(&mut query, self.schema)? {
            return Ok(None);
        }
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
        let terms = conjuncts_of(where_clause.as_deref());
        if outer.restriction != Restriction::Key && self.restriction(&terms)? != Restriction::None {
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
        let column = std::mem::replace(column, Box::new(number(1)));
        *alias = None;
        let is_same = Expr::Binary(Box::new(asked.clone()), Operator::Equals, column);
        *where_clause = properties::both(where_clause.take(), Some(Box::new(is_same)));
        query.order_by.clear();
        Ok(Some(Expr::Exists(Box::new(query))))
    }
}
