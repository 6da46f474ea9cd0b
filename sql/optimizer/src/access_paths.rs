//! Rules for the access path of one table, where the engine's choice differs from SQLite's.
//!
//! The engine's cost model counts pages as if each were read from disk, so a seek costs as much as a scan of 50 to 400
//! rows. The [statistics] and [`in_search`] correct the effect of that on small tables.

pub(crate) mod empty_hash_table;
pub(crate) mod in_search;
pub(crate) mod narrow_index;
pub mod statistics;
pub(crate) mod unread_table;

use ferrolite_sql_syntax::ast::{clauses, properties};
use turso_parser::ast::{Expr, Literal, OneSelect, SortedColumn};

use super::top_n_sort;

/// Whether a value is 0, 1, TRUE or FALSE. As in SQLite, an equality with one of them is expected to match many rows.
pub(crate) fn is_flag(value: &Expr) -> bool {
    match value {
        Expr::Literal(Literal::Numeric(number)) => number == "0" || number == "1",
        value => matches!(value, Expr::Literal(Literal::True | Literal::False)),
    }
}

/// Returns the first term of GROUP BY, or else of ORDER BY.
pub(crate) fn first_sorted<'q>(
    one: &'q OneSelect,
    order_by: &'q [SortedColumn],
) -> Option<&'q Expr> {
    let OneSelect::Select { columns, .. } = one else {
        return None;
    };
    let first = match clauses::group_by(one) {
        Some(group_by) => group_by.exprs.first()?,
        None => &order_by.first()?.expr,
    };
    top_n_sort::shown(first, columns).map(properties::without_collation)
}
