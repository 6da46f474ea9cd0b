//! Result columns, names and operators.

use std::cell::Cell;

use turso_parser::ast::{As, Expr, Literal, Operator, ResultColumn, UnaryOperator};

use crate::select::{Context, Result, name_of, visible};
use crate::{Column, Inferred};

/// A table of a FROM clause.
pub(crate) struct Source {
    pub(crate) name: String,
    pub(crate) columns: Vec<Column>,
    /// The columns that USING or NATURAL merges with those of an earlier table.
    pub(crate) shared: Vec<String>,
    /// An outer join may replace its row by NULLs.
    pub(crate) is_optional: bool,
}

impl Source {
    pub(crate) fn new(name: &str, columns: Vec<Column>) -> Self {
        Self {
            name: name.to_owned(),
            columns,
            shared: Vec::new(),
            is_optional: false,
        }
    }

    pub(crate) fn find(&self, name: &str) -> Option<Inferred> {
        let found = (self.columns.iter()).find(|it| it.name.eq_ignore_ascii_case(name));
        found.map(|column| column.values.clone().nullable_if(self.is_optional))
    }

    fn is_selected_by(&self, table: Option<&str>) -> bool {
        table.is_none_or(|table| self.name.eq_ignore_ascii_case(table))
    }
}

/// How a query aggregates its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Grouping {
    None,
    /// With GROUP BY, so that each result has at least one row behind it.
    Groups,
    /// Into one result, even if there are no rows.
    Whole,
}

/// The tables of one SELECT.
pub(crate) struct Scope<'a> {
    context: &'a Context<'a>,
    sources: Vec<Source>,
    pub(crate) grouping: Grouping,
    /// Set when an aggregate function is met.
    pub(crate) has_aggregate: Cell<bool>,
}

impl<'a> Scope<'a> {
    pub(crate) fn new(context: &'a Context<'a>, sources: Vec<Source>, grouping: Grouping) -> Self {
        Self {
            context,
            sources,
            grouping,
            has_aggregate: Cell::new(false),
        }
    }

    pub(crate) fn results(&self, columns: &[ResultColumn]) -> Result<Vec<Column>> {
        let mut results = Vec::new();
        for column in columns {
            match column {
                ResultColumn::Expr(value, alias) => {
                    results.push(visible(result_name(value, alias), self.infer(value)?));
                }
                ResultColumn::Star => results.extend(self.expand(None)),
                ResultColumn::TableStar(table) => results.extend(self.expand(Some(table.as_str()))),
            }
        }
        Ok(results)
    }

    fn expand(&self, table: Option<&str>) -> Vec<Column> {
        let mut results = Vec::new();
        for source in self.sources.iter().filter(|it| it.is_selected_by(table)) {
            let is_merged = |it: &Column| table.is_none() && source.shared.contains(&it.name);
            for column in (source.columns.iter()).filter(|it| !it.is_hidden && !is_merged(it)) {
                let may_lack_row = source.is_optional || self.grouping == Grouping::Whole;
                let values = column.values.clone().nullable_if(may_lack_row);
                results.push(visible(&column.name, values));
            }
        }
        results
    }

    fn column(&self, table: Option<&str>, name: &str) -> Option<Inferred> {
        let mut sources = self.sources.iter().filter(|it| it.is_selected_by(table));
        let rowid = || {
            let is_rowid = ["rowid", "_rowid_", "oid"].map(|it| it.eq_ignore_ascii_case(name));
            let source = self.sources.iter().find(|it| it.is_selected_by(table))?;
            (is_rowid.contains(&true)).then(|| Inferred::new("INTEGER", source.is_optional))
        };
        match sources.find_map(|it| it.find(name)).or_else(rowid) {
            Some(found) => Some(found.nullable_if(self.grouping == Grouping::Whole)),
            None => self.context.outer?.column(table, name),
        }
    }

    pub(crate) fn infer(&self, expression: &Expr) -> Result<Inferred> {
        let named = |table, name| self.column(table, name).unwrap_or(Inferred::UNKNOWN);
        Ok(match expression {
            Expr::Literal(literal) => constant(literal),
            Expr::Id(name) | Expr::Name(name) => named(None, name.as_str()),
            Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
                named(Some(table.as_str()), name.as_str())
            }
            Expr::Collate(value, _) | Expr::Unary(UnaryOperator::Positive, value) => {
                self.infer(value)?
            }
            Expr::Parenthesized(values) => self.any_of(values.iter().map(AsRef::as_ref))?,
            Expr::Cast { expr, type_name } => Inferred {
                type_name: type_name.as_ref().map(|it| it.name.clone()),
                is_nullable: self.infer(expr)?.is_nullable,
            },
            Expr::Unary(UnaryOperator::Negative, value) => {
                let value = self.infer(value)?;
                arithmetic(&value, &value)
            }
            Expr::Unary(_, value) => self.condition([&**value])?,
            Expr::Binary(left, operator, right) => self.binary(left, *operator, right)?,
            Expr::Between {
                lhs, start, end, ..
            } => self.condition([&**lhs, start, end])?,
            Expr::Like {
                lhs, rhs, escape, ..
            } => self.condition([&**lhs, rhs].into_iter().chain(escape.as_deref()))?,
            Expr::InList { lhs, rhs, .. } => {
                self.condition(rhs.iter().chain([lhs]).map(AsRef::as_ref))?
            }
            Expr::InSelect { lhs, rhs, .. } => {
                let listed = self.inner().select(rhs)?;
                let has_null = listed.iter().any(|it| it.values.is_nullable);
                self.condition([&**lhs])?.nullable_if(has_null)
            }
            Expr::InTable { lhs, .. } => self.condition([&**lhs])?.nullable_if(true),
            Expr::IsNull(value) | Expr::NotNull(value) => {
                self.infer(value)?;
                Inferred::new("INTEGER", false)
            }
            Expr::Exists(_) => Inferred::new("INTEGER", false),
            Expr::Subquery(select) => self.inner().scalar(select)?,
            Expr::Case {
                base,
                when_then_pairs: pairs,
                else_expr,
            } => {
                // A condition may contain an aggregate.
                self.any_of(pairs.iter().map(|it| &*it.0).chain(base.as_deref()))?;
                let results = pairs.iter().map(|it| &*it.1).chain(else_expr.as_deref());
                self.any_of(results)?.nullable_if(else_expr.is_none())
            }
            Expr::FunctionCall {
                name,
                args,
                filter_over,
                ..
            } => self.call(name.as_str(), args, filter_over)?,
            Expr::FunctionCallStar { name, filter_over } => {
                self.call(name.as_str(), &[], filter_over)?
            }
            Expr::Variable(_) => Inferred::adaptable(),
            _ => Inferred::UNKNOWN,
        })
    }

    /// The context of a subquery.
    fn inner(&self) -> Context<'_> {
        let mut context: Context<'_> = self.context.clone();
        context.outer = Some(self);
        context
    }

    fn any_of<'e>(&self, values: impl IntoIterator<Item = &'e Expr>) -> Result<Inferred> {
        let values = values.into_iter().map(|value| self.infer(value));
        let any = values.collect::<Result<Vec<_>>>()?.into_iter();
        Ok(any.reduce(Inferred::or).unwrap_or(Inferred::UNKNOWN))
    }

    /// An integer that is NULL only if an operand is.
    fn condition<'e>(&self, operands: impl IntoIterator<Item = &'e Expr>) -> Result<Inferred> {
        Ok(Inferred::new("INTEGER", self.any_of(operands)?.is_nullable))
    }

    fn binary(&self, left: &Expr, operator: Operator, right: &Expr) -> Result<Inferred> {
        let is_nonzero = matches!(right, Expr::Literal(Literal::Numeric(number))
            if number.parse::<f64>().is_ok_and(|it| it >= 1.0));
        let (left, right) = (self.infer(left)?, self.infer(right)?);
        let is_nullable = left.is_nullable || right.is_nullable;
        Ok(match operator {
            Operator::Add | Operator::Subtract | Operator::Multiply => arithmetic(&left, &right),
            Operator::Divide | Operator::Modulus => {
                arithmetic(&left, &right).nullable_if(!is_nonzero)
            }
            Operator::Concat => Inferred::new("TEXT", is_nullable),
            Operator::Is | Operator::IsNot => Inferred::new("INTEGER", false),
            Operator::ArrowRight => Inferred::new("TEXT", true),
            Operator::ArrowRightShift => Inferred::UNKNOWN,
            _ => Inferred::new("INTEGER", is_nullable),
        })
    }
}

fn result_name<'e>(value: &'e Expr, alias: &'e Option<As>) -> &'e str {
    match (alias, value) {
        (Some(As::As(name) | As::Elided(name)), _)
        | (_, Expr::Id(name) | Expr::Qualified(_, name) | Expr::DoublyQualified(_, _, name)) => {
            name.as_str()
        }
        _ => alias.as_ref().map_or("", name_of),
    }
}

fn constant(literal: &Literal) -> Inferred {
    let type_name = match literal {
        Literal::Null => return Inferred::adaptable(),
        Literal::Keyword(_) => return Inferred::UNKNOWN,
        Literal::Numeric(number) => {
            let is_hexadecimal = number.contains(['x', 'X']);
            match is_hexadecimal || number.replace('_', "").parse::<i64>().is_ok() {
                true => "INTEGER",
                false => "REAL",
            }
        }
        Literal::True | Literal::False => "INTEGER",
        Literal::Blob(_) => "BLOB",
        _ => "TEXT",
    };
    Inferred::new(type_name, false)
}

fn arithmetic(left: &Inferred, right: &Inferred) -> Inferred {
    let is_nullable = left.is_nullable || right.is_nullable;
    // A parameter takes the type of the other operand.
    let fits_integer = |it: &Inferred| it.is_integer() || it.is_adaptable();
    if left.is_real() || right.is_real() {
        Inferred::new("REAL", is_nullable)
    } else if (left.is_integer() || right.is_integer()) && fits_integer(left) && fits_integer(right)
    {
        Inferred::new("INTEGER", is_nullable)
    } else {
        Inferred {
            type_name: None,
            is_nullable,
        }
    }
}
