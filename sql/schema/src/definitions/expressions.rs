//! Validation of expressions over a table's own row. SQLite resolves them when it opens a file, and evaluates them in
//! `integrity_check`.

use ferrolite_sql_functions::dates::literals_read_clock;
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope, is_rowid};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{
    ColumnDefinition, Expr, FunctionTail, LikeOperator, Literal, Name, SortedColumn,
};

use super::functions::{self, Call};
use super::refuse;
use super::syntax::width;

/// Where such an expression is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    Check,
    Generated,
    IndexKey,
    IndexCondition,
}

/// The context of an expression.
pub(super) struct Row<'a> {
    pub(super) place: Usage,
    pub(super) table: &'a Name,
    /// None if the definition does not list them.
    pub(super) columns: Option<&'a [ColumnDefinition]>,
}

pub(super) fn index(table: &Name, key: &[SortedColumn], condition: Option<&Expr>) -> Result {
    let row = |place| Row {
        place,
        table,
        columns: None,
    };
    for column in key {
        row(Usage::IndexKey).check_expr(&column.expr)?;
    }
    condition.map_or(Ok(()), |it| row(Usage::IndexCondition).check_expr(it))
}

/// The engine also accepts locales, which stock SQLite cannot compare by.
pub(super) fn collation(name: &Name) -> Result {
    match name.as_str().to_ascii_lowercase().as_str() {
        "binary" | "nocase" | "rtrim" => Ok(()),
        _ => refuse(format!("no such collation sequence: {}", name.as_str())),
    }
}

impl Row<'_> {
    pub(super) fn check_expr(mut self, expr: &Expr) -> Result {
        same_width(expr, &Expr::Literal(Literal::Null))?;
        visit::expr(&mut expr.clone(), &Scope::of(&EMPTY_SCHEMA), &mut self)
    }

    fn prohibited(&self, what: &str) -> Result {
        let place = match self.place {
            Usage::Check => "CHECK constraints",
            Usage::Generated => "generated columns",
            Usage::IndexKey => "index expressions",
            Usage::IndexCondition => "partial index WHERE clauses",
        };
        refuse(format!("{what} prohibited in {place}"))
    }

    fn volatile(&self) -> Result {
        match self.place {
            Usage::Check => Ok(()),
            _ => self.prohibited("non-deterministic functions"),
        }
    }

    fn has_column(&self, name: &Name) -> bool {
        let name = name.as_str();
        self.place == Usage::Check && is_rowid(name)
            || self.columns.is_none_or(|columns| {
                let mut columns = columns.iter();
                columns.any(|column| column.col_name.as_str().eq_ignore_ascii_case(name))
            })
    }

    fn qualified(&self, table: &Name, column: &Name) -> Result {
        if !table.as_str().eq_ignore_ascii_case(self.table.as_str()) || !self.has_column(column) {
            return refuse(format!(
                "no such column: {}.{}",
                table.as_str(),
                column.as_str()
            ));
        }
        match self.place {
            Usage::Check | Usage::IndexCondition => Ok(()),
            Usage::Generated | Usage::IndexKey => self.prohibited("the \".\" operator"),
        }
    }

    fn call(&self, name: &str, arguments: &[Box<Expr>], tail: &FunctionTail) -> Result {
        let is_window = tail.over_clause.is_some();
        match functions::classify(name, arguments.len()) {
            Call::Unknown
                if matches!(
                    ferrolite_sql_functions::resolve(name, arguments.len()),
                    Ok(Some(_))
                ) =>
            {
                return self.prohibited(&format!(
                    "functions that SQLite lacks, such as {name}(), are"
                ));
            }
            Call::Unknown => return refuse(format!("no such function: {name}")),
            Call::WrongArguments => {
                return refuse(format!("wrong number of arguments to function {name}()"));
            }
            Call::Aggregate if !is_window => {
                return refuse(format!("misuse of aggregate function {name}()"));
            }
            Call::Aggregate | Call::Window => {
                return refuse(format!("misuse of window function {name}()"));
            }
            Call::Volatile => self.volatile()?,
            Call::Deterministic => {}
        }
        if is_window {
            return refuse(format!("{name}() may not be used as a window function"));
        }
        if tail.filter_clause.is_some() {
            return refuse(format!(
                "FILTER may not be used with non-aggregate {name}()"
            ));
        }
        if name.eq_ignore_ascii_case("likelihood")
            && !arguments.last().is_some_and(|it| is_probability(it))
        {
            return refuse(
                "second argument to likelihood() must be a constant between 0.0 and 1.0",
            );
        }
        // SQLite accepts this constraint, and then fails on every row that it checks.
        if self.place == Usage::Check && literals_read_clock(name, arguments) {
            return refuse(format!(
                "non-deterministic use of {}() in a CHECK constraint",
                name.to_ascii_lowercase()
            ));
        }
        Ok(())
    }
}

impl Visitor for Row<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        match &*expr {
            // In double quotes, an unknown name is a string.
            Expr::Id(name) if !name.quoted_with('"') && !self.has_column(name) => {
                refuse(format!("no such column: {}", name.as_str()))
            }
            Expr::Qualified(table, column) | Expr::DoublyQualified(_, table, column) => {
                self.qualified(table, column)
            }
            Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } | Expr::InTable { .. } => {
                self.prohibited("subqueries")
            }
            // SQLite turns a list of row values into a subquery.
            Expr::InList { lhs, .. } if width(lhs) != Some(1) => self.prohibited("subqueries"),
            Expr::InList { lhs, rhs, .. } => rhs.iter().try_for_each(|it| same_width(lhs, it)),
            Expr::Binary(left, _, right) => same_width(left, right),
            Expr::Between {
                lhs, start, end, ..
            } => same_width(lhs, start).and(same_width(lhs, end)),
            Expr::Collate(_, name) => collation(name),
            Expr::Literal(Literal::True | Literal::False) if self.columns.is_some() => {
                super::check_boolean_word(expr, |word| {
                    self.has_column(&Name::exact(word.to_owned()))
                })
            }
            Expr::Raise(..) => refuse("RAISE() may only be used within a trigger-program"),
            Expr::Literal(
                Literal::CurrentDate | Literal::CurrentTime | Literal::CurrentTimestamp,
            ) => self.volatile(),
            Expr::Like { op, escape, .. } => match op {
                LikeOperator::Match => self.volatile(),
                LikeOperator::Glob | LikeOperator::Regexp if escape.is_some() => {
                    refuse(format!("wrong number of arguments to function {op}()"))
                }
                _ => Ok(()),
            },
            Expr::FunctionCallStar { name, filter_over } => {
                self.call(name.as_str(), &[], filter_over)
            }
            Expr::FunctionCall {
                name,
                args,
                order_by,
                filter_over,
                ..
            } => {
                let name = name.as_str();
                self.call(name, args, filter_over)?;
                match order_by.is_empty() {
                    true => Ok(()),
                    false => refuse(format!(
                        "ORDER BY may not be used with non-aggregate {name}()"
                    )),
                }
            }
            _ => Ok(()),
        }?;
        Ok(Descend::Yes)
    }
}

fn same_width(one: &Expr, other: &Expr) -> Result {
    match (width(one), width(other)) {
        (Some(one), Some(other)) if one != other => refuse("row value misused"),
        _ => Ok(()),
    }
}

fn is_probability(expr: &Expr) -> bool {
    let Expr::Literal(Literal::Numeric(number)) = expr else {
        return false;
    };
    number.contains(['.', 'e', 'E']) && number.parse().is_ok_and(|it: f64| it <= 1.0)
}
