//! How values compare, which decides whether one condition says another.
//!
//! SQLite changes what it compares to the type of a column on the other side (the column's affinity), and compares texts by the
//! collation of the column on the left, or else that on the right. What is no column has neither.

use std::collections::HashMap;
use std::sync::Arc;

use limbo_core::schema::{Index, IndexColumn, Schema, Table};
use turso_parser::ast::{As, Expr, Literal, OneSelect, ResultColumn, Select, SelectTable, Stmt};

use super::value_ranges::compares;
use crate::ast::from_clause;
use crate::ast::properties::{self, MAIN};
use crate::ast::scope::{Scope, is_rowid};
use crate::ast::visit::{self, Result, Visitor};

/// How a value compares: what it is changed to for that, and whether by its bytes.
pub(crate) type Kind = (char, bool);

/// What SQLite calls the affinity of whole numbers, that of what is no column, of blobs and of texts.
const INTEGER: char = 'D';
const NONE: char = '@';
const BLOB: char = 'A';
const TEXT: char = 'B';

/// The tables that a statement asks, by the names that they have in it. Names have to be [certain](super::qualify_names).
#[derive(Default)]
pub(crate) struct Tables {
    of_schema: HashMap<String, Arc<Table>>,
    /// The columns of subqueries.
    made: HashMap<String, HashMap<String, Option<Vec<Origin>>>>,
}

/// Where values come from: a column of a table, or an expression. A column of a compound has several.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Origin {
    affinity: char,
    /// None if it is not declared.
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

    /// The tables of the subqueries are known by now.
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
        let OneSelect::Select { columns, .. } = &select.body.select else {
            return HashMap::new();
        };
        let origins = |one: &OneSelect, at: usize| match one {
            OneSelect::Select { columns, .. } => match columns.get(at) {
                Some(ResultColumn::Expr(expr, _)) => self.origins(expr),
                _ => None,
            },
            OneSelect::Values(_) => None,
        };
        let named = columns.iter().enumerate().filter_map(|(at, column)| {
            let ResultColumn::Expr(_, alias) = column else {
                return None;
            };
            let name = alias.as_ref().map(As::name)?.as_str().to_owned();
            let others = select.body.compounds.iter().map(|part| &part.select);
            let mut parts = std::iter::once(&select.body.select).chain(others);
            let all = parts.try_fold(Vec::new(), |mut all, part| {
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

    /// The table of the schema that is called so.
    pub(crate) fn table(&self, called: &str) -> Option<&Table> {
        self.of_schema.get(called).map(|table| &**table)
    }

    /// Whether an expression is a column by which its table can be searched.
    pub(crate) fn is_indexed(&self, expr: &Expr, schema: &Schema) -> bool {
        self.leads(expr, schema, |_| true)
    }

    /// Whether it is one that has no value twice.
    pub(crate) fn is_key(&self, expr: &Expr, schema: &Schema) -> bool {
        self.leads(expr, schema, |index| {
            index.unique && index.columns.len() == 1
        })
    }

    /// Whether it is the rowid, or the first column of an index that `counts`.
    fn leads(&self, expr: &Expr, schema: &Schema, counts: fn(&Index) -> bool) -> bool {
        let Expr::Qualified(table, column) = expr else {
            return false;
        };
        let Some(table) = self.of_schema.get(table.as_str()) else {
            return false;
        };
        let name = column.as_str();
        let Some((_, column)) = table.get_column_by_name(name) else {
            return is_rowid(name);
        };
        let mut indexes = schema.get_indices(MAIN, table.get_name());
        column.is_rowid_alias()
            || indexes.any(|index| {
                let mut columns = index.columns.iter();
                let is_it = |first: &IndexColumn| {
                    first.expr.is_none() && first.name.eq_ignore_ascii_case(name)
                };
                index.where_clause.is_none() && counts(index) && columns.next().is_some_and(is_it)
            })
    }

    /// How an expression compares, if that is known and the same wherever its values come from.
    pub(crate) fn kind(&self, expr: &Expr) -> Option<Kind> {
        match self.origins(expr)?.as_slice() {
            [only] => Some((only.affinity, only.collation.is_none())),
            _ => None,
        }
    }

    /// Whether it is known that the texts of an expression compare by their bytes.
    pub(crate) fn is_binary(&self, expr: &Expr) -> bool {
        matches!(self.kind(expr), Some((_, true)))
    }

    /// Whether two expressions compare alike and by their bytes, so that one may stand for the other where they are equal.
    pub(crate) fn compare_equally(&self, one: &Expr, other: &Expr) -> bool {
        let kind = self.kind(one);
        matches!(kind, Some((_, true))) && kind == self.kind(other)
    }

    /// Whether an expression compares as a parameter does: it changes nothing on the other side, and has no collation of its own.
    pub(crate) fn is_like_parameter(&self, expr: &Expr) -> bool {
        self.kind(expr) == Some((NONE, true))
    }

    /// What such values are changed to when they are compared with an expression, if that is the same wherever its own come from.
    pub(crate) fn affinity(&self, expr: &Expr, values: Values) -> Option<char> {
        let origins = self.origins(expr)?;
        let mut all = origins
            .iter()
            .map(|origin| values.simplest(origin.affinity));
        all.next().filter(|first| all.all(|other| other == *first))
    }

    /// Whether a number that one of two equal columns is, the other is too: the first takes it as it is, and the second is one of numbers.
    pub(crate) fn is_same_number(&self, one: &Expr, other: &Expr) -> bool {
        self.affinity(one, Values::Numbers) == Some(NONE)
            && self
                .kind(other)
                .is_some_and(|(affinity, _)| is_number(affinity))
    }

    /// How the texts of a subquery's column compare that is this expression.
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

/// Whether what equals one of the first kind equals any value that this one is known to equal. So it is where nothing has been changed to compare
/// that one, and texts are not made of numbers, which can be written in several ways.
pub(crate) fn is_same_value(one: Kind, other: Option<Kind>) -> bool {
    one == (NONE, true) && matches!(other, Some((affinity, true)) if affinity != TEXT)
}

fn is_number(affinity: char) -> bool {
    ![TEXT, BLOB, NONE].contains(&affinity)
}

/// Whether an index on a column of this kind finds what is equal to a value: neither is changed for the comparison, or the value alone.
pub(crate) fn is_found_by(column: Option<Kind>, value: Option<Kind>) -> bool {
    column.zip(value).is_none_or(|(column, value)| {
        value.0 == NONE || column.1 == value.1 && (is_number(column.0) || !is_number(value.0))
    })
}

/// Whether a column of this kind is compared with a number as a number.
pub(crate) fn keeps_numbers((affinity, _): Kind) -> bool {
    affinity != TEXT
}

/// What a condition compares a column with, if that is written down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Values {
    Numbers,
    Texts,
    Others,
}

impl Values {
    /// None if it does something else than to compare a column with literals and parameters.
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

    /// The affinity of no column, if such a value compares with this one as with that: a number is changed for columns of texts only, and a text for
    /// those of numbers.
    fn simplest(self, affinity: char) -> char {
        let changes = match self {
            Self::Numbers => affinity == TEXT,
            Self::Texts => is_number(affinity),
            Self::Others => true,
        };
        if changes { affinity } else { NONE }
    }
}
