//! Comparison of expressions regardless of their spelling.

use turso_parser::ast::{Expr, Literal, Name, OneSelect, Operator, ResultColumn};

use super::aggregates::contents;
use super::clauses;
use super::properties::without_collation;
use super::row_values::unwrapped;
use super::scope::aliased_in;

/// Whether two expressions are equal apart from their spelling. This holds wherever the engine finds a match.
pub fn is_same(one: &Expr, other: &Expr) -> bool {
    let (one, other) = (unwrapped(one), unwrapped(other));
    let is_named = |one: &Name, other: &Name| one.as_str().eq_ignore_ascii_case(other.as_str());
    if let (Some((table, name)), Some((other_table, other_name))) = (column(one), column(other)) {
        let tables = table.zip(other_table);
        return is_named(name, other_name) && tables.is_none_or(|(a, b)| is_named(a, b));
    }
    let is_same_node = match (one, other) {
        (Expr::Binary(a, operator, b), Expr::Binary(c, other, d)) => {
            return operator == other
                && (is_same(b, d) && is_same(a, c)
                    || operator.is_commutative() && is_same(b, c) && is_same(a, d));
        }
        (Expr::Literal(one), Expr::Literal(other)) => return is_same_literal(one, other),
        (Expr::FunctionCall { name: a, .. }, Expr::FunctionCall { name: b, .. })
        | (Expr::Collate(_, a), Expr::Collate(_, b)) => is_named(a, b),
        (Expr::Unary(a, _), Expr::Unary(b, _)) => a == b,
        (Expr::Cast { type_name: a, .. }, Expr::Cast { type_name: b, .. }) => {
            let types = a.as_ref().zip(b.as_ref());
            types.is_none_or(|(a, b)| a.name.eq_ignore_ascii_case(&b.name))
        }
        (Expr::Between { not: a, .. }, Expr::Between { not: b, .. })
        | (Expr::InList { not: a, .. }, Expr::InList { not: b, .. }) => a == b,
        (Expr::Like { not: a, op: c, .. }, Expr::Like { not: b, op: d, .. }) => a == b && c == d,
        (Expr::Case { .. }, Expr::Case { .. })
        | (Expr::IsNull(_), Expr::IsNull(_))
        | (Expr::NotNull(_), Expr::NotNull(_))
        | (Expr::Parenthesized(_), Expr::Parenthesized(_)) => true,
        _ => return one == other,
    };
    is_same_node && {
        let (one, other) = (operands(one), operands(other));
        one.len() == other.len() && one.into_iter().zip(other).all(|(a, b)| is_same(a, b))
    }
}

/// Returns the table qualifier and the name of a column reference.
pub fn column(expr: &Expr) -> Option<(Option<&Name>, &Name)> {
    match expr {
        Expr::Id(name) | Expr::Name(name) => Some((None, name)),
        Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
            Some((Some(table), name))
        }
        _ => None,
    }
}

fn is_same_literal(one: &Literal, other: &Literal) -> bool {
    match (one, other) {
        (Literal::Numeric(a), Literal::Numeric(b)) => {
            let value = |text: &str| Some((text.parse::<f64>().ok()?, text.parse::<i128>().ok()));
            a == b || value(a).is_some_and(|a| Some(a) == value(b))
        }
        (Literal::Blob(a), Literal::Blob(b)) => a.eq_ignore_ascii_case(b),
        _ => one == other,
    }
}

/// Returns the operands of an expression that can be part of an index key.
pub fn operands(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Between {
            lhs, start, end, ..
        } => vec![lhs, start, end],
        Expr::Binary(left, _, right) => vec![left, right],
        Expr::Case {
            base,
            when_then_pairs,
            else_expr,
        } => {
            let pairs = when_then_pairs.iter().flat_map(|(when, then)| [when, then]);
            let all = base.iter().chain(pairs).chain(else_expr);
            all.map(AsRef::as_ref).collect()
        }
        Expr::Cast { expr: one, .. }
        | Expr::Collate(one, _)
        | Expr::IsNull(one)
        | Expr::NotNull(one)
        | Expr::Unary(_, one) => vec![one],
        Expr::FunctionCall { args: list, .. } | Expr::Parenthesized(list) => {
            list.iter().map(AsRef::as_ref).collect()
        }
        Expr::InList { lhs, rhs, .. } => {
            std::iter::once(lhs).chain(rhs).map(AsRef::as_ref).collect()
        }
        Expr::Like {
            lhs, rhs, escape, ..
        } => {
            let all = [lhs, rhs].into_iter().chain(escape);
            all.map(AsRef::as_ref).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the comparison that is true where the given one is false.
pub fn negated(operator: Operator) -> Option<Operator> {
    Some(match operator {
        Operator::Equals => Operator::NotEquals,
        Operator::NotEquals => Operator::Equals,
        Operator::Less => Operator::GreaterEquals,
        Operator::GreaterEquals => Operator::Less,
        Operator::Greater => Operator::LessEquals,
        Operator::LessEquals => Operator::Greater,
        Operator::Is => Operator::IsNot,
        Operator::IsNot => Operator::Is,
        _ => return None,
    })
}

/// Whether two terms of a query's GROUP BY may be the same expression.
pub fn may_repeat_group_term(query: &OneSelect) -> bool {
    let (columns, Some(group_by)) = (clauses::columns(query), clauses::group_by(query)) else {
        return false;
    };
    let mut earlier: Vec<&Expr> = Vec::new();
    group_by.exprs.iter().any(|term| {
        let Some(meanings) = meanings(term, columns) else {
            return group_by.exprs.len() > 2;
        };
        let is_known = |it: &&Expr| earlier.iter().any(|other| is_same(other, it));
        let is_repeated = meanings.iter().any(is_known);
        earlier.extend(meanings);
        is_repeated
    })
}

/// Returns the expressions that a term may stand for, or `None` for a position that depends on `*`.
fn meanings<'e>(term: &'e Expr, columns: &'e [ResultColumn]) -> Option<[&'e Expr; 2]> {
    let term = without_collation(term);
    let shown = match (contents::position(term), term) {
        (Some(at), _) => match columns.get(..=at).filter(|it| !contents::has_star(it))? {
            [.., ResultColumn::Expr(expr, _)] => return Some([without_collation(expr); 2]),
            _ => return None,
        },
        (None, Expr::Id(name)) => aliased_in(columns, name.as_str()),
        (None, _) => None,
    };
    Some([term, shown.map_or(term, without_collation)])
}
