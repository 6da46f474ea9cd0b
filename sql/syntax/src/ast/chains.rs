//! Conjunctions and disjunctions: splitting them into terms, and building them with a low depth.

use turso_parser::ast::{Expr, Operator};

/// Chains up to this length are not balanced.
pub(crate) const MAX_FLAT_TERMS: usize = 32;

/// Returns the operands of a chain of `operator`, looking through parentheses.
pub fn terms(whole: Expr, operator: Operator) -> Vec<Expr> {
    let (mut rest, mut found) = (vec![whole], Vec::new());
    while let Some(next) = rest.pop() {
        match next {
            Expr::Binary(left, its, right) if its == operator => rest.extend([*right, *left]),
            Expr::Parenthesized(mut list) if is_chain(&list, operator) => {
                rest.extend(list.pop().map(|one| *one));
            }
            other => found.push(other),
        }
    }
    found
}

fn is_chain(list: &[Box<Expr>], operator: Operator) -> bool {
    match list {
        [one] => match &**one {
            Expr::Binary(_, its, _) => *its == operator,
            Expr::Parenthesized(list) => is_chain(list, operator),
            _ => false,
        },
        _ => false,
    }
}

/// Joins conditions with AND or OR. A long chain is balanced, and parentheses are added so that its SQL parses to the
/// same AST.
pub fn chain(terms: Vec<Expr>, operator: Operator) -> Option<Expr> {
    let bracketed = terms.into_iter().map(|term| match term {
        Expr::Binary(_, Operator::And | Operator::Or, _) => {
            Expr::Parenthesized(vec![Box::new(term)])
        }
        term => term,
    });
    let join = |left, right| Expr::Binary(Box::new(left), operator, Box::new(right));
    let mut terms: Vec<Expr> = bracketed.collect();
    while terms.len() > MAX_FLAT_TERMS {
        let mut rest = terms.into_iter();
        let mut joined = Vec::with_capacity(rest.len().div_ceil(2));
        while let Some(left) = rest.next() {
            joined.push(match rest.next() {
                Some(right) => Expr::Parenthesized(vec![Box::new(join(left, right))]),
                None => left,
            });
        }
        terms = joined;
    }
    terms.into_iter().reduce(join)
}
