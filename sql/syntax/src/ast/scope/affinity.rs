//! The affinity of expressions and of the columns of subqueries, as SQLite derives it.
//!
//! A column, a CAST and a scalar subquery have an affinity; other expressions have none. A scalar subquery has that of
//! its last arm. A column of a compound query in FROM has the first affinity that an arm gives it, unless another arm
//! may return a value that this affinity would convert between number and text.

use ferrolite_sql_bytecode::Affinity;
use turso_parser::ast::{Expr, Literal, Operator, Type, UnaryOperator};

use super::{Output, Scope};

/// What is known about the values of an expression before it is evaluated.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ValueType {
    pub affinity: Affinity,
    may_be_number: bool,
    may_be_text: bool,
    is_cast: bool,
}

impl ValueType {
    const NULL: Self = Self::computed(false, false);
    const NUMBER: Self = Self::computed(true, false);
    const TEXT: Self = Self::computed(false, true);
    const ANY: Self = Self::computed(true, true);

    const fn computed(may_be_number: bool, may_be_text: bool) -> Self {
        Self {
            affinity: Affinity::None,
            may_be_number,
            may_be_text,
            is_cast: false,
        }
    }

    pub(super) fn of_column(affinity: Affinity) -> Self {
        Self {
            affinity,
            ..Self::computed(affinity != Affinity::Text, !affinity.is_numeric())
        }
    }

    /// Whether the value may be an integer.
    pub fn may_be_integer(self) -> bool {
        self.may_be_number && self.affinity != Affinity::Real
    }

    /// The type of an expression without affinity that returns the values of either type.
    fn or(self, other: Self) -> Self {
        Self::computed(
            self.may_be_number || other.may_be_number,
            self.may_be_text || other.may_be_text,
        )
    }

    /// Returns the type of a column of a compound query, given its type in each arm.
    pub(crate) fn of_compound(mut arms: impl Iterator<Item = Option<Self>>) -> Option<Self> {
        let first = arms.next()??;
        let (mut affinity, mut all, mut is_compound) = (first.affinity, first, false);
        for arm in arms {
            let arm = arm?;
            if affinity == Affinity::None {
                affinity = arm.affinity;
            }
            all = all.or(arm);
            is_compound = true;
        }
        if !is_compound {
            return Some(first);
        }
        Some(Self::of_column(match affinity {
            Affinity::Text if all.may_be_number => Affinity::Blob,
            _ if affinity.is_numeric() && all.may_be_text => Affinity::Blob,
            _ if affinity.is_numeric() && first.is_cast => Affinity::Numeric,
            _ => affinity,
        }))
    }
}

/// Returns the type of a scalar subquery, given the result columns of its last arm.
pub(super) fn of_subquery(last_arm: &[Output]) -> Option<ValueType> {
    Some(ValueType::of_column(last_arm.first()?.value?.affinity))
}

impl Scope<'_> {
    /// Returns the affinity of an expression, or `None` if it depends on a name that cannot be resolved.
    pub fn affinity(&self, expr: &Expr) -> Option<Affinity> {
        Some(self.value_type(expr)?.affinity)
    }

    /// Whether a RIGHT JOIN merges columns of this name that differ in affinity, so that the first does not determine it.
    pub(super) fn merges_types(&self, column: &str) -> bool {
        if !self.prefers_right {
            return false;
        }
        let sources = self.coalesced(column).into_iter().flatten();
        let mut affinities = sources.map(|it| it.column(column, 0)?.affinity());
        let first = affinities.next().flatten();
        affinities.any(|it| it != first)
    }

    pub(super) fn value_type(&self, expr: &Expr) -> Option<ValueType> {
        Some(match expr {
            Expr::Id(_) | Expr::Name(_) | Expr::Qualified(..) | Expr::DoublyQualified(..) => {
                match self.column_through_joins(expr)? {
                    // Of the columns of NEW and OLD, only the rowid has an affinity.
                    found if found.source.is_row && !found.is_rowid() => ValueType::ANY,
                    found
                        if matches!(expr, Expr::Id(_) | Expr::Name(_))
                            && self.levels().nth(found.depth)?.merges_types(found.name()) =>
                    {
                        return None;
                    }
                    found => ValueType::of_column(found.affinity()?),
                }
            }
            Expr::Collate(inner, _) => ValueType {
                is_cast: false,
                ..self.value_type(inner)?
            },
            Expr::Parenthesized(list) => self.value_type(list.first()?)?,
            Expr::MergedColumn(list) => ValueType {
                is_cast: false,
                ..self.value_type(list.first()?)?
            },
            Expr::Cast { type_name, .. } => {
                let name = type_name.as_ref().map_or("", |it| it.name.as_str());
                ValueType {
                    is_cast: true,
                    ..ValueType::of_column(Affinity::of_written_type(name))
                }
            }
            Expr::Subquery(query) => of_subquery(self.arms(query).last()?)?,
            Expr::Unary(UnaryOperator::Positive, inner) => {
                let inner = self.value_type(inner).unwrap_or(ValueType::ANY);
                inner.or(ValueType::NULL)
            }
            Expr::Case {
                when_then_pairs,
                else_expr,
                ..
            } => {
                let results = when_then_pairs.iter().map(|(_, then)| then);
                let types = results.chain(else_expr).map(|it| self.value_type(it));
                types.fold(ValueType::NULL, |all, one| {
                    all.or(one.unwrap_or(ValueType::ANY))
                })
            }
            Expr::Literal(Literal::Null | Literal::Blob(_)) => ValueType::NULL,
            Expr::Literal(Literal::Numeric(_) | Literal::True | Literal::False) => {
                ValueType::NUMBER
            }
            Expr::Literal(Literal::String(_)) | Expr::Binary(_, Operator::Concat, _) => {
                ValueType::TEXT
            }
            Expr::Literal(_)
            | Expr::Variable(_)
            | Expr::FunctionCall { .. }
            | Expr::FunctionCallStar { .. }
            | Expr::Like { not: false, .. }
            | Expr::Binary(_, Operator::ArrowRight | Operator::ArrowRightShift, _) => {
                ValueType::ANY
            }
            _ => ValueType::NUMBER,
        })
    }
}

/// Returns the shortest name of a type that has this affinity.
pub fn type_name(affinity: Affinity) -> &'static str {
    match affinity {
        Affinity::Blob => "BLOB",
        other => other.short_type_name(),
    }
}

/// Builds `CAST(expr AS type)` for a type with this affinity.
pub fn cast(expr: Expr, affinity: Affinity) -> Expr {
    let type_name = Type {
        name: type_name(affinity).to_owned(),
        size: None,
        array_dimensions: 0,
    };
    Expr::cast(expr, Some(type_name))
}

/// Returns an expression that has the value of `operand`, unconverted, and this affinity.
///
/// SQL has no syntax for that. The engine's node for a column that USING merges is a `coalesce()` with the affinity and
/// collation of its first argument. Its SQL text has the same value, but no affinity.
pub fn with_affinity(operand: Expr, affinity: Affinity) -> Expr {
    if affinity == Affinity::None {
        return Expr::Unary(UnaryOperator::Positive, Box::new(operand));
    }
    let typed_null = cast(Expr::Literal(Literal::Null), affinity);
    Expr::MergedColumn(vec![Box::new(typed_null), Box::new(operand)])
}

/// Whether a comparison converts its operands in the same way with either affinity.
pub fn compares_like(one: Affinity, other: Affinity) -> bool {
    one == other || one.is_numeric() && other.is_numeric()
}
