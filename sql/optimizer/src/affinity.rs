//! Affinity and collation of expressions, which determine whether one condition implies another.
//!
//! SQLite converts an operand of a comparison to the affinity of a column on the other side. It compares strings by the
//! collation of the column on the left, or else of the column on the right. An expression that is not a column has
//! neither.

use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::tables::begins_with;
use ferrolite_sql_syntax::ast::visit::{self, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, from_clause, properties};
use limbo_core::schema::{Index, Schema, Table};
use turso_parser::ast::{As, Expr, Literal, OneSelect, ResultColumn, Select, SelectTable, Stmt};

use super::value_ranges::compares;

/// How a value compares: its affinity, and whether its collation is BINARY.
pub(crate) type Kind = (char, bool);

/// The affinity codes for INTEGER, for no affinity, for BLOB and for TEXT.
const INTEGER: char = 'D';
const NONE: char = '@';
const BLOB: char = 'A';
const TEXT: char = 'B';

/// The tables of a statement, by the names that they have in it. Names must be [qualified](super::qualify_names).
#[derive(Default)]
pub(crate) struct Tables {
    of_schema: HashMap<String, Arc<Table>>,
    /// The columns of subqueries.
    made: HashMap<String, HashMap<String, Option<Vec<Origin>>>>,
}

/// The source of a value: a table column or an expression. A column of a compound query has several.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Origin {
    affinity: char,
    /// `None` if no collation is declared.
    collation: Option<String>,
}

struct Collect<'s, 't>(&'s Schema, &'t mut Tables);

impl Visitor for Collect<'_, '_> {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        for from in from_clause::froms(select) {
            from_clause::tables(from, &mut |table| {
                if let SelectTable::Table(name, ..) = &*table
                    && let Some(called) = properties::called(table)
                    && let Some(found) = self.0.get_table(MAIN, name.name.as_str())
                {
                    let called = called.as_str().to_owned();
                    self.1.of_schema.insert(called, found);
                }
            });
        }
        Ok(())
    }

    /// The tables of the subqueries are known at this point.
    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        for from in from_clause::froms(select) {
            from_clause::tables(from, &mut |table| {
                if let SelectTable::Select {
                    select,
                    alias: Some(alias),
                    ..
                } = &*table
                {
                    let columns = self.1.columns(select);
                    let called = alias.name().as_str().to_owned();
                    self.1.made.insert(called, columns);
                }
            });
        }
        Ok(())
    }
}

impl Tables {
    pub(crate) fn of(stmt: &mut Stmt, schema: &Schema) -> Result<Self> {
        let mut tables = Self::default();
        visit::statement(stmt, &Scope::of(schema), &mut Collect(schema, &mut tables))?;
        Ok(tables)
    }

    /// The columns of a subquery.
    fn columns(&self, select: &Select) -> HashMap<String, Option<Vec<Origin>>> {
        let origins = |one: &OneSelect, at: usize| {
            let expr = clauses::column(clauses::columns(one).get(at)?)?;
            self.origins(expr).filter(|_| !collates(expr))
        };
        let columns = clauses::columns(&select.body.select);
        let named = columns.iter().enumerate().filter_map(|(at, column)| {
            let ResultColumn::Expr(_, alias) = column else {
                return None;
            };
            let name = alias.as_ref().map(As::name)?.as_str().to_owned();
            let all = clauses::arms(select).try_fold(Vec::new(), |mut all, part| {
                for origin in origins(part, at)? {
                    if !all.contains(&origin) {
                        all.push(origin);
                    }
                }
                Some(all)
            });
            Some((name, all))
        });
        named.collect()
    }

    /// Returns the schema table that has this name in the statement.
    pub(crate) fn table(&self, called: &str) -> Option<&Table> {
        self.of_schema.get(called).map(|table| &**table)
    }

    /// Whether an expression is the rowid or the first column of an index.
    pub(crate) fn is_indexed(&self, expr: &Expr, schema: &Schema) -> bool {
        self.leads(expr, schema, |_| true)
    }

    /// Whether an expression is a column with unique values.
    pub(crate) fn is_key(&self, expr: &Expr, schema: &Schema) -> bool {
        self.leads(expr, schema, |index| {
            index.unique && index.columns.len() == 1
        })
    }

    /// Whether an expression is the rowid, or the first column of an index that `counts` accepts.
    fn leads(&self, expr: &Expr, schema: &Schema, counts: fn(&Index) -> bool) -> bool {
        let Expr::Qualified(table, column) = expr else {
            return false;
        };
        let Some(table) = self.of_schema.get(table.as_str()) else {
            return false;
        };
        let name = column.as_str();
        let Some((_, column)) = table.get_column_by_name(name) else {
            // A virtual table would repeat its full-text query for each lookup.
            return is_rowid(name) && table.btree().is_some();
        };
        let mut indexes = schema.get_indices(MAIN, table.get_name());
        column.is_rowid_alias()
            || indexes.any(|it| it.where_clause.is_none() && counts(it) && begins_with(it, name))
    }

    /// Returns how an expression compares, if that is known and the same for all of its sources.
    pub(crate) fn kind(&self, expr: &Expr) -> Option<Kind> {
        match self.origins(expr)?.as_slice() {
            [only] => Some((only.affinity, only.collation.is_none())),
            _ => None,
        }
    }

    /// Whether the collation of an expression is known to be BINARY.
    pub(crate) fn is_binary(&self, expr: &Expr) -> bool {
        matches!(self.kind(expr), Some((_, true)))
    }

    /// Whether two expressions have the same affinity and BINARY collation, so that one can replace the other where
    /// they are equal.
    pub(crate) fn compare_equally(&self, one: &Expr, other: &Expr) -> bool {
        let kind = self.kind(one);
        matches!(kind, Some((_, true))) && kind == self.kind(other)
    }

    /// Whether an expression compares like a parameter: it has no affinity and no collation.
    pub(crate) fn is_like_parameter(&self, expr: &Expr) -> bool {
        self.kind(expr) == Some((NONE, true))
    }

    /// Returns the affinity that is applied to such values in a comparison with `expr`, if it is the same for all
    /// sources of `expr`.
    pub(crate) fn affinity(&self, expr: &Expr, values: Values) -> Option<char> {
        let origins = self.origins(expr)?;
        let mut all = origins
            .iter()
            .map(|origin| values.simplest(origin.affinity));
        all.next().filter(|first| all.all(|other| other == *first))
    }

    /// Whether a number that `one` equals is also equal to `other`, given that the two columns are equal: `one` does
    /// not convert it, and `other` is numeric.
    pub(crate) fn is_same_number(&self, one: &Expr, other: &Expr) -> bool {
        self.affinity(one, Values::Numbers) == Some(NONE)
            && self
                .kind(other)
                .is_some_and(|(affinity, _)| is_number(affinity))
    }

    /// Returns the collation of a subquery's column that is defined as this expression.
    pub(crate) fn collation(&self, expr: &Expr) -> Option<String> {
        let first = self.origins(expr)?.into_iter().next()?;
        Some(first.collation.unwrap_or_else(|| "BINARY".to_owned()))
    }

    fn origins(&self, expr: &Expr) -> Option<Vec<Origin>> {
        let (affinity, collation) = match expr {
            Expr::Qualified(table, column) => {
                let (table, column) = (table.as_str(), column.as_str());
                if let Some(columns) = self.made.get(table) {
                    return columns.get(column)?.clone();
                }
                match self.of_schema.get(table)?.get_column_by_name(column) {
                    Some((_, column)) => (
                        column.affinity().aff_mask(),
                        column.collation_opt().map(|collation| collation.name()),
                    ),
                    None => is_rowid(column).then_some((INTEGER, None))?,
                }
            }
            Expr::Literal(_)
            | Expr::Variable(_)
            | Expr::Binary(..)
            | Expr::Case { .. }
            | Expr::FunctionCall { .. }
            | Expr::FunctionCallStar { .. } => (NONE, None),
            _ => return None,
        };
        Some(vec![Origin {
            affinity,
            collation,
        }])
    }
}

/// Whether an expression may take its collation from a COLLATE in one of its operands.
fn collates(expr: &Expr) -> bool {
    ferrolite_sql_syntax::ast::scope::collation::explicit(expr).is_some()
}

/// Whether an expression of kind `other` that equals one of kind `one` also equals every value that the latter equals.
/// This holds if `one` converts nothing and `other` does not convert numbers to strings, which have several spellings.
pub(crate) fn is_same_value(one: Kind, other: Option<Kind>) -> bool {
    one == (NONE, true) && matches!(other, Some((affinity, true)) if affinity != TEXT)
}

fn is_number(affinity: char) -> bool {
    ![TEXT, BLOB, NONE].contains(&affinity)
}

/// Whether a column of this kind compares with a number numerically.
pub(crate) fn keeps_numbers((affinity, _): Kind) -> bool {
    affinity != TEXT
}

/// The type of the values that a condition compares a column with, as far as they are literals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Values {
    Numbers,
    Texts,
    Others,
}

impl Values {
    /// Returns `None` unless the condition compares a column with literals and parameters.
    pub(crate) fn of(condition: &Expr) -> Option<Self> {
        let is_column =
            |expr: &Expr| matches!(properties::without_collation(expr), Expr::Qualified(..));
        let values: Vec<&Expr> = match condition {
            Expr::Binary(left, operator, right) if compares(*operator) => {
                match (is_column(left), is_column(right)) {
                    (true, false) => vec![&**right],
                    (false, true) => vec![&**left],
                    _ => return None,
                }
            }
            Expr::InList { lhs, rhs, .. } if is_column(lhs) => {
                rhs.iter().map(|value| &**value).collect()
            }
            _ => return None,
        };
        let all = |is_it: fn(&Literal) -> bool| {
            let mut values = values.iter();
            values.all(|value| matches!(value, Expr::Literal(literal) if is_it(literal)))
        };
        match () {
            () if all(|literal| matches!(literal, Literal::Numeric(_))) => Some(Self::Numbers),
            () if all(|literal| matches!(literal, Literal::String(_))) => Some(Self::Texts),
            () => {
                let is_value =
                    |value: &&Expr| matches!(value, Expr::Literal(_) | Expr::Variable(_));
                values.iter().all(is_value).then_some(Self::Others)
            }
        }
    }

    /// Reduces an affinity to none if it does not convert such values: only TEXT converts a number, and only a numeric
    /// affinity converts a string.
    fn simplest(self, affinity: char) -> char {
        let changes = match self {
            Self::Numbers => affinity == TEXT,
            Self::Texts => is_number(affinity),
            Self::Others => true,
        };
        if changes { affinity } else { NONE }
    }
}
