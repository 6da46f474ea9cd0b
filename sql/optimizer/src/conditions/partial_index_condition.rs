//! A partial index on the values that are not NULL serves every comparison of that column.
//!
//! ```sql
//! CREATE INDEX i ON t(token) WHERE token IS NOT NULL;
//! … WHERE token = ?
//! … WHERE token = ?1 AND token IS NOT NULL
//! ```
//!
//! The engine uses a partial index only if the statement repeats its condition, so that is added in the index's spelling.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::Index;
use turso_parser::ast::{Expr, Stmt};

use super::{conjuncts, each_filter, in_operand, not_null_operand, own_column};
use crate::value_ranges::compares;

/// Returns the conjuncts of an index's condition that test for a value other than NULL, each with its operand.
fn not_null_terms(index: &Index) -> impl Iterator<Item = (&Expr, &Expr)> {
    let terms = index.where_clause.iter().flat_map(|it| conjuncts(it));
    terms.filter_map(|term| Some((term, not_null_operand(term)?)))
}

/// Returns the columns that a condition compares in a way that an index can serve. Such a condition is not true if
/// one of them is NULL.
fn compared(condition: &Expr) -> Vec<&Expr> {
    let operands: Vec<&Expr> = match condition {
        Expr::Binary(left, operator, right) if compares(*operator) => {
            vec![left, right]
        }
        Expr::Between {
            lhs, not: false, ..
        } => vec![lhs],
        _ => Vec::from_iter(in_operand(condition)),
    };
    let operands = operands.into_iter().map(unwrapped);
    operands.filter(|operand| is_column(operand)).collect()
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    each_filter(stmt, scope, &mut |terms, scope| {
        let mut added = Vec::new();
        let not_null = terms
            .iter()
            .flat_map(|it| compared(it).into_iter().chain(not_null_operand(it)));
        for operand in not_null {
            let column = own_column(operand, scope);
            let Some(table) = column.as_ref().and_then(|it| it.source.table()) else {
                continue;
            };
            let indexes = scope.schema.get_indices(MAIN, table.get_name());
            for (term, its_operand) in indexes.flat_map(|index| not_null_terms(index)) {
                if !is_same(its_operand, operand) {
                    continue;
                }
                let mut term = term.clone();
                if let Expr::NotNull(place) | Expr::Binary(place, ..) = &mut term {
                    **place = operand.clone();
                }
                if !added.contains(&term) && !terms.contains(&term) {
                    added.push(term);
                }
            }
        }
        terms.extend(added);
        Ok(())
    })
}
