//! Patterns that several rules recognize.

use ferrolite_sql_functions::{BESIDE, Extreme};
use turso_parser::ast::{Expr, Literal, QualifiedName, ResolveType, Stmt};

/// Returns the bare column that a call of [`BESIDE`] stands in for, if the expression is such a call.
pub(crate) fn beside(expr: &Expr) -> Option<&Expr> {
    fn arguments(expr: &Expr) -> Option<(&str, &[Box<Expr>])> {
        match expr {
            Expr::FunctionCall { name, args, .. } => Some((name.as_str(), args.as_slice())),
            _ => None,
        }
    }
    let expr = match expr {
        Expr::MergedColumn(with_affinity) => with_affinity.last()?,
        expr => expr,
    };
    let (BESIDE, [extreme]) = arguments(expr)? else {
        return None;
    };
    // With FILTER, a second aggregate stands in if no row passes.
    let (_, [packed]) = (match arguments(extreme)? {
        ("coalesce", [filtered, _]) => arguments(filtered)?,
        call => call,
    }) else {
        return None;
    };
    let (_, [_key, value, ..]) = arguments(packed)? else {
        return None;
    };
    Some(value)
}

/// Whether an expression may be an aggregate `max()` or `min()`.
pub fn extreme(expr: &Expr) -> Option<Extreme> {
    match expr {
        Expr::FunctionCall {
            name,
            args,
            filter_over,
            ..
        } if args.len() == 1 && filter_over.over_clause.is_none() => Extreme::named(name.as_str()),
        _ => None,
    }
}

/// Whether the expression is a CASE in which one comparison may convert the base value for the next.
pub fn case_converts_base(expr: &Expr) -> bool {
    let Expr::Case {
        base: Some(base),
        when_then_pairs,
        ..
    } = expr
    else {
        return false;
    };
    let Some((_, earlier)) = when_then_pairs.split_last() else {
        return false;
    };
    !is_column(base)
        && earlier
            .iter()
            .any(|(when, _)| !is_literal_or_parameter(when))
}

pub fn is_column(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Id(_) | Expr::Name(_) | Expr::Qualified(..) | Expr::DoublyQualified(..)
    )
}

pub fn is_literal_or_parameter(expr: &Expr) -> bool {
    matches!(expr, Expr::Literal(_) | Expr::Variable(_))
}

/// Whether a statement is a SELECT, INSERT, UPDATE or DELETE.
#[inline]
pub fn is_dml(stmt: &Stmt) -> bool {
    matches!(
        stmt,
        Stmt::Select(_) | Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. }
    )
}

/// Returns the table that an INSERT, UPDATE or DELETE changes.
#[inline]
pub fn target(stmt: &Stmt) -> Option<&QualifiedName> {
    match stmt {
        Stmt::Insert { tbl_name, .. } | Stmt::Delete { tbl_name, .. } => Some(tbl_name),
        Stmt::Update(update) => Some(&update.tbl_name),
        _ => None,
    }
}

/// Returns the OR clause of an INSERT or UPDATE.
#[inline]
pub fn or_conflict(stmt: &Stmt) -> Option<ResolveType> {
    match stmt {
        Stmt::Insert { or_conflict, .. } => *or_conflict,
        Stmt::Update(update) => update.or_conflict,
        _ => None,
    }
}

/// Returns the word, if the expression is TRUE or FALSE.
pub fn boolean_word(expr: &Expr) -> Option<&'static str> {
    match expr {
        Expr::Literal(Literal::True) => Some("true"),
        Expr::Literal(Literal::False) => Some("false"),
        _ => None,
    }
}

/// Whether a name is TRUE or FALSE.
pub fn is_boolean_word(name: &str) -> bool {
    name.eq_ignore_ascii_case("true") || name.eq_ignore_ascii_case("false")
}

/// Whether a name is in a list, in any case.
pub fn is_one_of(name: &str, names: &[impl AsRef<str>]) -> bool {
    let mut names = names.iter();
    names.any(|it| it.as_ref().eq_ignore_ascii_case(name))
}
