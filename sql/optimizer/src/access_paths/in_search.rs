//! Index selection: after ANALYZE, `column IN (SELECT …)` searches an index of a small table too.
//!
//! ```sql
//! SELECT name FROM book WHERE id IN (SELECT book FROM loan WHERE day > ?)
//! SELECT name FROM book WHERE id IN (SELECT book FROM loan WHERE day > ?) AND + + + … + id NOTNULL
//! ```
//!
//! The engine expects as many values as the square root of the table's size, and takes that many seeks for more expensive
//! than a scan of several thousand rows. INDEXED BY would keep it from searching for the values at all. However, it
//! charges each row that it reads for each operator in WHERE. The added condition follows from the IN. Its unary
//! operators produce no instructions, and raise the estimate for a scan above that for the seeks.

use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, Stmt, UnaryOperator};

use super::statistics;
use crate::conditions::each_filter;

/// The engine's cost of a seek in a B-tree of four levels, in units of one operator on one row.
const SEEK: f64 = 1100.0;
/// With the [least size](statistics) that the engine sees, no table needs more operators.
const MAX_OPERATORS: u32 = 24;
/// The operators that the scan evaluates in any case.
const OWN_OPERATORS: u32 = 2;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    each_filter(stmt, scope, &mut |terms, scope| {
        let added: Vec<Expr> = terms.iter().filter_map(|it| weight(it, scope)).collect();
        terms.extend(added);
        Ok(())
    })
}

/// Returns the condition to add for a conjunct.
fn weight(term: &Expr, scope: &Scope<'_>) -> Option<Expr> {
    let Expr::InSelect {
        lhs, not: false, ..
    } = term
    else {
        return None;
    };
    let source = match (scope.column(lhs), &**lhs) {
        (Some(it), _) if it.depth == 0 && it.leads_index(scope.schema) => it.source,
        // Other rules use the rowid of a WITHOUT ROWID table, which clients cannot name.
        (None, Expr::Qualified(table, name)) if is_rowid(name.as_str()) => {
            scope.candidates(Some(table.as_str())).next()?
        }
        _ => return None,
    };
    let rows = statistics::row_count(source.table()?.get_name(), scope.schema)?;
    let is_needed = |count: &u32| f64::from(*count) * rows.sqrt() < SEEK;
    let operators = (OWN_OPERATORS..=MAX_OPERATORS).take_while(is_needed);
    let count = operators.count();
    (count > 0).then(|| weighted(lhs, count))
}

/// Returns the condition that makes the engine search for the values of a column in a table of any size.
pub(crate) fn greatest_weight(column: &Expr) -> Expr {
    weighted(column, (OWN_OPERATORS..=MAX_OPERATORS).count())
}

fn weighted(column: &Expr, operators: usize) -> Expr {
    let mut operand = Box::new(column.clone());
    for _ in 0..operators {
        operand = Box::new(Expr::Unary(UnaryOperator::Positive, operand));
    }
    Expr::NotNull(operand)
}
