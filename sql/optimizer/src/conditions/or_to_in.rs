//! Equalities on one indexed column that OR combines become IN.
//!
//! ```sql
//! … WHERE (sensor = 1 OR 2 = sensor OR sensor IN (3, 4)) AND at > 500
//! … WHERE sensor IN (1, 2, 3, 4) AND at > 500
//! ```
//!
//! The engine may search the index once for each disjunct and collect the rowids, which uses no condition on the next
//! column of the index. Conjuncts that all disjuncts have in common are factored out first.

use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, Operator, Stmt};

use super::{
    conjuncts, disjuncts, each_filter, is_copyable, is_value, keys_on, own_column, replace_terms,
};

/// Longer disjuncts are not compared with each other.
const MAX_CONJUNCTS: usize = 16;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    each_filter(stmt, scope, &mut |terms, scope| {
        replace_terms(terms, scope, |term| replacement(term, scope))
    })
}

fn replacement(condition: &Expr, scope: &Scope<'_>) -> Result<Option<Vec<Expr>>> {
    if !matches!(condition, Expr::Binary(_, Operator::Or, _)) {
        return Ok(None);
    }
    let written = disjuncts(condition);
    let terms: Vec<Vec<&Expr>> = written.into_iter().map(conjuncts).collect();
    let mut common = terms.first().cloned().unwrap_or_default();
    if common.len() > MAX_CONJUNCTS {
        return Ok(None);
    }
    common.retain(|conjunct| terms.iter().all(|term| term.contains(conjunct)));
    for conjunct in &common {
        if !is_copyable(conjunct, scope.schema)? {
            return Ok(None);
        }
    }
    let rest = terms.iter().map(|term| {
        let mut own = term.iter().copied().filter(|it| !common.contains(it));
        own.next().filter(|_| own.next().is_none())
    });
    let list = rest
        .collect::<Option<Vec<&Expr>>>()
        .and_then(|rest| list(&rest, scope));
    Ok(list.map(|list| {
        std::iter::once(list)
            .chain(common.into_iter().cloned())
            .collect()
    }))
}

/// Returns the IN that is equivalent to the disjunction of these conditions.
fn list(terms: &[&Expr], scope: &Scope<'_>) -> Option<Expr> {
    let (operand, _) = equality(terms.first()?)?;
    let column = own_column(operand, scope)?;
    if keys_on(&column, scope.schema).is_empty() {
        return None;
    }
    let mut rhs = Vec::new();
    for term in terms {
        let (other, values) = equality(term)?;
        let other_column = own_column(other, scope)?;
        if !is_same(operand, other) || !std::ptr::eq(column.source, other_column.source) {
            return None;
        }
        rhs.extend_from_slice(values);
    }
    Some(Expr::InList {
        lhs: Box::new(operand.clone()),
        not: false,
        rhs,
    })
}

/// Returns the operand that a condition requires to be one of several values, and those values.
fn equality(condition: &Expr) -> Option<(&Expr, &[Box<Expr>])> {
    let (operand, values) = match unwrapped(condition) {
        Expr::Binary(left, Operator::Equals, right) if is_value(left) => {
            (right, std::slice::from_ref(left))
        }
        Expr::Binary(left, Operator::Equals, right) => (left, std::slice::from_ref(right)),
        Expr::InList {
            lhs,
            not: false,
            rhs,
        } => (lhs, rhs.as_slice()),
        _ => return None,
    };
    values
        .iter()
        .all(|it| is_value(it))
        .then(|| (unwrapped(operand), values))
}
