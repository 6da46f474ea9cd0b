//! The JSON subtype: a mark on a string by which JSON functions embed it as a document, instead of quoting it.

use turso_parser::ast::{Expr, Operator, UnaryOperator};

use super::patterns::is_one_of;
use super::scope::Scope;

/// Why the values of a column may have the subtype. A column of a compound query has the greatest of its arms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subtype {
    Never,
    /// It is an expression, which loses the subtype as a column of a subquery.
    Computed,
    /// It is `value` of `json_each()` or `json_tree()`.
    Element,
}

impl Subtype {
    /// Classifies a result column that is not a plain column.
    pub fn of_expression(expr: &Expr, scope: &Scope<'_>) -> Self {
        let has = |it: &Expr| Self::of_expression(it, scope) != Self::Never;
        let may_have = match expr {
            Expr::Cast { expr: one, .. }
            | Expr::Collate(one, _)
            | Expr::Unary(UnaryOperator::Positive, one) => has(one),
            Expr::Parenthesized(list) | Expr::MergedColumn(list) => list.iter().any(|it| has(it)),
            Expr::FunctionCall { name, args, .. } => {
                let name = name.as_str();
                is_json(name)
                    || name.eq_ignore_ascii_case(ferrolite_sql_functions::subtype::WITH_SUBTYPE)
                    || is_one_of(name, &SELECTORS) && args.iter().any(|it| has(it))
            }
            Expr::Case {
                when_then_pairs,
                else_expr,
                ..
            } => {
                let results = when_then_pairs.iter().map(|(_, then)| then);
                results.chain(else_expr).any(|it| has(it))
            }
            Expr::Binary(_, Operator::ArrowRight, _) | Expr::Subquery(_) => true,
            _ if super::patterns::is_column(expr) => {
                let found = scope.column_through_joins(expr);
                found.is_none_or(|it| it.subtype() != Self::Never)
            }
            _ => false,
        };
        if may_have {
            Self::Computed
        } else {
            Self::Never
        }
    }
}

/// The functions that read the subtype of an argument.
const READERS: [&str; 16] = [
    "json_array",
    "json_group_array",
    "json_group_object",
    "json_insert",
    "json_object",
    "json_quote",
    "json_replace",
    "json_set",
    "jsonb_array",
    "jsonb_group_array",
    "jsonb_group_object",
    "jsonb_insert",
    "jsonb_object",
    "jsonb_replace",
    "jsonb_set",
    "subtype",
];

/// The functions that return one of their arguments, with its subtype.
const SELECTORS: [&str; 11] = [
    "coalesce",
    ferrolite_sql_functions::subtype::CAST_TO_TEXT,
    "if",
    "ifnull",
    "iif",
    "likelihood",
    "likely",
    "max",
    "min",
    "nullif",
    "unlikely",
];

/// Whether a function is one of the JSON functions.
pub fn is_json(function: &str) -> bool {
    let prefix = function.get(..4);
    prefix.is_some_and(|it| it.eq_ignore_ascii_case("json"))
}

/// Whether an expression is a call that reads the subtypes of its arguments.
pub fn reads_subtype(expr: &Expr) -> bool {
    matches!(expr, Expr::FunctionCall { name, .. } if is_one_of(name.as_str(), &READERS))
}

/// Returns the operands whose value an expression may return, with its subtype.
pub fn passed_operands(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::Cast { expr: one, .. }
        | Expr::Collate(one, _)
        | Expr::Unary(UnaryOperator::Positive, one) => vec![one],
        Expr::Parenthesized(list) | Expr::MergedColumn(list) => {
            list.iter_mut().map(|it| &mut **it).collect()
        }
        Expr::FunctionCall { name, args, .. } if is_one_of(name.as_str(), &SELECTORS) => {
            args.iter_mut().map(|it| &mut **it).collect()
        }
        Expr::Case {
            when_then_pairs,
            else_expr,
            ..
        } => {
            let results = when_then_pairs.iter_mut().map(|(_, then)| then);
            results.chain(else_expr).map(|it| &mut **it).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether the value of an expression may have the subtype. Of all columns, only `value` of `json_each()` and
/// `json_tree()` has it.
pub fn may_have_subtype(expr: &mut Expr) -> bool {
    match expr {
        Expr::FunctionCall { name, .. } if is_json(name.as_str()) => true,
        Expr::Binary(_, Operator::ArrowRight, _) | Expr::Subquery(_) => true,
        Expr::Id(name) | Expr::Name(name) | Expr::Qualified(_, name) => {
            name.as_str().eq_ignore_ascii_case("value")
        }
        _ => passed_operands(expr).into_iter().any(may_have_subtype),
    }
}
