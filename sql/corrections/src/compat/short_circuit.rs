//! Short-circuit evaluation: in a condition, AND and OR stop at the operand that decides the result.
//!
//! ```sql
//! CASE WHEN json_valid(x) AND json_type(x) = 'array' THEN …
//! CASE WHEN CASE WHEN (json_valid(x)) IS NOT TRUE THEN 0 ELSE json_type(x) = 'array' END THEN …
//! ```
//!
//! Applications rely on this to guard an expression that fails for some values. It holds in the WHEN of a CASE without
//! a base, in iif(), FILTER, CHECK, the WHERE of an index, and in WHERE, ON and HAVING. A value such as
//! `SELECT a AND b` evaluates both operands, in SQLite too.
//!
//! A condition treats NULL as false, which keeps the rewrite simple. That does not hold below a NOT, so NOT is first
//! pushed to the operands: `NOT (a AND b)` becomes `NOT a OR NOT b`. Operands that cannot fail and have no subquery are not
//! changed. Neither are the top-level ANDs and ORs of WHERE, ON and HAVING: there the engine short-circuits by itself, and looks
//! for terms that an index serves. It accepts RAISE there only as an operand, so that gets a unary plus.

use ferrolite_sql_functions as functions;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::chains::{chain, terms};
use ferrolite_sql_syntax::ast::patterns::is_one_of;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, LikeOperator, Literal, OneSelect, Operator, Select, Stmt,
    UnaryOperator,
};

/// Whether an expression itself, apart from its operands, fails with an error for some values.
pub(crate) fn can_fail(expr: &Expr) -> bool {
    match expr {
        Expr::FunctionCall { name, args, .. } => functions::can_fail(name.as_str(), args.len()),
        Expr::Raise(..)
        | Expr::Like {
            op: LikeOperator::Regexp,
            ..
        }
        | Expr::Binary(_, Operator::ArrowRight | Operator::ArrowRightShift, _) => true,
        Expr::Like { escape, .. } => escape
            .as_ref()
            .is_some_and(|escape| !matches!(**escape, Expr::Literal(_))),
        _ => false,
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    match stmt {
        Stmt::Update(it) => {
            conditions(it.from.as_mut(), it.where_clause.as_deref_mut(), scope)?;
        }
        Stmt::Delete { where_clause, .. } => {
            conditions(None, where_clause.as_deref_mut(), scope)?;
        }
        Stmt::CreateIndex {
            where_clause: Some(condition),
            ..
        } => guard(condition, scope)?,
        _ => {}
    }
    visit::statement(stmt, scope, &mut ShortCircuit)
}

struct ShortCircuit;

impl Visitor for ShortCircuit {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        for condition in branch_conditions(expr) {
            guard(condition, scope)?;
        }
        if let Some(condition) = filter(expr) {
            guard(condition, scope)?;
        }
        Ok(Descend::Yes)
    }

    fn check(&mut self, condition: &mut Expr, scope: &Scope<'_>) -> Result {
        guard(condition, scope)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        for part in properties::members(select) {
            let OneSelect::Select {
                from,
                where_clause,
                group_by,
                ..
            } = part
            else {
                continue;
            };
            conditions(from.as_mut(), where_clause.as_deref_mut(), outer)?;
            if let Some(having) = group_by.as_mut().and_then(|it| it.having.as_mut()) {
                below_not(having, outer)?;
            }
        }
        Ok(())
    }
}

/// Returns the conditions of a CASE without a base, or that of iif().
pub(crate) fn branch_conditions(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::Case {
            base: None,
            when_then_pairs,
            ..
        } => when_then_pairs
            .iter_mut()
            .map(|(when, _)| &mut **when)
            .collect(),
        Expr::FunctionCall { name, args, .. } if is_one_of(name.as_str(), &["iif", "if"]) => {
            args.iter_mut().take(1).map(|it| &mut **it).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the FILTER of a call.
pub(crate) fn filter(expr: &mut Expr) -> Option<&mut Expr> {
    match expr {
        Expr::FunctionCall { filter_over, .. } | Expr::FunctionCallStar { filter_over, .. } => {
            filter_over.filter_clause.as_deref_mut()
        }
        _ => None,
    }
}

fn conditions(
    from: Option<&mut FromClause>,
    where_clause: Option<&mut Expr>,
    scope: &Scope<'_>,
) -> Result {
    let joins = from.into_iter().flat_map(|from| &mut from.joins);
    let on = joins.filter_map(|join| match &mut join.constraint {
        Some(JoinConstraint::On(condition)) => Some(&mut **condition),
        _ => None,
    });
    on.chain(where_clause)
        .try_for_each(|condition| below_not(condition, scope))
}

/// Guards the operands of NOT and of unary plus in a condition whose top-level ANDs and ORs the engine short-circuits.
fn below_not(condition: &mut Expr, scope: &Scope<'_>) -> Result {
    let mut rest = vec![condition];
    while let Some(next) = rest.pop() {
        if matches!(next, Expr::Unary(UnaryOperator::Not, _)) {
            guard(next, scope)?;
            continue;
        }
        match next {
            Expr::Binary(left, Operator::And | Operator::Or, right) => {
                rest.extend([&mut **left, right]);
            }
            Expr::Parenthesized(list) => rest.extend(list.iter_mut().map(|one| &mut **one)),
            Expr::Unary(UnaryOperator::Positive, term) => guard(term, scope)?,
            Expr::Raise(..) => *next = properties::not_indexed(std::mem::take(next)),
            _ => {}
        }
    }
    Ok(())
}

/// Makes a condition short-circuit if an operand other than the first can fail.
pub(crate) fn guard(condition: &mut Expr, scope: &Scope<'_>) -> Result {
    guard_operands(condition, scope, fails)
}

type Test = fn(&mut Expr, &Scope<'_>) -> Result<bool>;

/// Makes a condition short-circuit before each operand that needs a guard.
pub(crate) fn guard_operands(condition: &mut Expr, scope: &Scope<'_>, needs_guard: Test) -> Result {
    match condition {
        Expr::Parenthesized(list) => match list.as_mut_slice() {
            [one] => guard_operands(one, scope, needs_guard),
            _ => Ok(()),
        },
        Expr::Unary(UnaryOperator::Not, negated) => {
            let Some(operator) = operator(negated) else {
                return Ok(());
            };
            if !needs_guard(negated, scope)? {
                return Ok(());
            }
            let negated = std::mem::take(&mut **negated);
            let not = |term| Expr::Unary(UnaryOperator::Not, Box::new(bracketed(term)));
            let terms = terms(negated, operator).into_iter().map(not).collect();
            let other = match operator {
                Operator::And => Operator::Or,
                _ => Operator::And,
            };
            if let Some(turned) = chain(terms, other) {
                *condition = turned;
            }
            guard_operands(condition, scope, needs_guard)?;
            // The statement may become text again, where an AND around it would bind more tightly.
            if matches!(condition, Expr::Binary(_, Operator::Or, _)) {
                *condition = bracketed(std::mem::take(condition));
            }
            Ok(())
        }
        Expr::Binary(tested, Operator::Is | Operator::IsNot, truth)
            if operator(tested).is_some() =>
        {
            if matches!(**truth, Expr::Literal(Literal::False)) && needs_guard(tested, scope)? {
                let negated = Expr::Unary(UnaryOperator::Not, std::mem::take(tested));
                (**tested, **truth) = (bracketed(negated), Expr::Literal(Literal::True));
            }
            match **truth {
                Expr::Literal(Literal::True) => guard_operands(tested, scope, needs_guard),
                _ => Ok(()),
            }
        }
        Expr::Unary(UnaryOperator::Positive, term) => guard_operands(term, scope, needs_guard),
        Expr::Binary(_, Operator::And | Operator::Or, _) => in_order(condition, scope, needs_guard),
        _ => Ok(()),
    }
}

/// Returns the top-level operator of an expression, if it is AND or OR.
fn operator(expr: &Expr) -> Option<Operator> {
    match expr {
        Expr::Binary(_, operator @ (Operator::And | Operator::Or), _) => Some(*operator),
        Expr::Parenthesized(list) => match list.as_slice() {
            [one] => operator(one),
            _ => None,
        },
        _ => None,
    }
}

fn in_order(condition: &mut Expr, scope: &Scope<'_>, needs_guard: Test) -> Result {
    let Some(operator) = operator(condition) else {
        return Ok(());
    };
    if !needs_guard(condition, scope)? {
        return Ok(());
    }
    let whole = std::mem::take(condition);
    // Operands that may be evaluated together.
    let mut together: Vec<Vec<Expr>> = Vec::new();
    for mut term in terms(whole, operator) {
        guard_operands(&mut term, scope, needs_guard)?;
        let is_guarded = needs_guard(&mut term, scope)?;
        match together.last_mut() {
            Some(last) if !is_guarded => last.push(term),
            _ => together.push(vec![term]),
        }
    }
    let mut steps = together
        .into_iter()
        .filter_map(|terms| chain(terms, operator));
    let last = steps.next_back();
    let step = |step| match operator {
        Operator::And => {
            let truth = Box::new(Expr::Literal(Literal::True));
            let is_not = Expr::Binary(Box::new(bracketed(step)), Operator::IsNot, truth);
            (Box::new(is_not), Box::new(build::number(0)))
        }
        _ => (Box::new(step), Box::new(build::number(1))),
    };
    let when_then_pairs: Vec<_> = steps.map(step).collect();
    *condition = match (when_then_pairs.is_empty(), last) {
        (true, Some(only)) => only,
        (_, last) => Expr::Case {
            base: None,
            when_then_pairs,
            else_expr: last.map(Box::new),
        },
    };
    Ok(())
}

fn bracketed(expr: Expr) -> Expr {
    match expr {
        Expr::Parenthesized(_) | Expr::Literal(_) | Expr::Case { .. } => expr,
        _ => Expr::Parenthesized(vec![Box::new(expr)]),
    }
}

/// Whether any part of an expression can fail. A subquery may, and it also takes time.
fn fails(expr: &mut Expr, scope: &Scope<'_>) -> Result<bool> {
    visit::any(expr, scope, Mode::SYNTAX, |expr, _| {
        can_fail(expr) || contents::is_subquery(expr)
    })
}
