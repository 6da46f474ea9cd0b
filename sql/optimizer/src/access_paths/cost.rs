//! The cost model: all of its assumptions. The unit of cost is one sequentially read row.
//!
//! The sizes of tables and the rows per value of an index come from [`statistics`](super::statistics). Without them the estimates
//! follow those that SQLite documents: all tables are equally large, and one value in an index has ten rows.

use ferrolite_sql_syntax::ast::properties;
use turso_parser::ast::{Expr, Literal, Operator};

use crate::conditions::is_inequality;

// Reading one table.

const TABLE_ROWS: f64 = 1e6;
/// A table may have grown since ANALYZE, so a scan costs at least this many rows.
pub(super) const MIN_SCANNED_ROWS: f64 = 100.0;
/// The rows per value of a column that is not unique.
pub(super) const EQUAL_ROWS: f64 = 10.0;
/// The factors for those rows if many share the column, as with a tenant, if the value is a flag or part of a key, and if it
/// is a constant.
pub(super) const SHARED_COLUMN: f64 = 10.0;
pub(super) const FLAG: f64 = 1.5;
pub(super) const CONSTANT: f64 = 1.25;
/// The share of the rows that an equality on a further column leaves, one bound, and two bounds.
pub(super) const FURTHER_EQUALITY: f64 = 0.4;
pub(super) const ONE_BOUND: f64 = 1.0 / 6.0;
pub(super) const TWO_BOUNDS: f64 = 1.0 / 64.0;
/// Statistics do not count NULLs, and a column that has any often has many.
pub(super) const NULLS: f64 = 1.0 / 4.0;
/// The share that a partial index has, that IS NOT NULL leaves, and that several columns of a unique key leave.
pub(super) const HALF: f64 = 1.0 / 2.0;
/// The seeks for this many values of a list are negligible.
pub(super) const SHORT_LIST: u32 = 10;
/// SQLite's threshold for a skip-scan: the average number of rows with the same value in the skipped column.
pub(super) const MIN_SKIPPED_ROWS: f64 = 18.0;
/// The least cost of an index entry. The widest costs as much as a row, and so does the lookup of its row.
pub(super) const ENTRY: f64 = 0.35;
/// The share of the lookups of rows that a condition on a further column of the index saves.
pub(super) const SPARED_LOOKUPS: f64 = 0.25;
/// SQLite's estimate for the width of a text or blob, in units of a number.
pub(super) const TEXT_WIDTH: f64 = 5.0;
/// The selectivities of conditions that no index serves: an equality, a test that about half of the rows pass, and any other.
const ONE_VALUE: f64 = 0.01;
const SOME_VALUES: f64 = 0.4;
const ANY_CONDITION: f64 = 0.9;

// Joining and sorting.

/// The cost of a seek where the size of the tree is unknown, of an insert into an automatic index, and of a probe in a hash table.
pub(super) const SEEK: f64 = 5.0;
pub(super) const INSERT: f64 = 25.0;
pub(super) const PROBE: f64 = 2.0;
/// Without statistics, the engine hashes the rows of a join only if there are few.
pub(super) const HASHED_ROWS: f64 = 1000.0;
/// The selectivity of an equality between two tables for which no index is used.
pub(super) const JOINED: f64 = 0.1;
/// The probability that unique keys or narrow searches find a row, so that the next table is read at all.
pub(super) const FOUND: f64 = 0.99;
/// The cost of sorting a row for each doubling of the rows, and in a top-N sort.
pub(super) const SORT: f64 = 0.7;
pub(super) const TOP_N: f64 = 4.0;
/// The factor for the cost of a plan that needs no sort, and can thus return its rows at once.
pub(super) const PRESORTED: f64 = 0.85;
/// The share of its rows that a plan reads if it ends at a LIMIT.
pub(super) const EARLY_END: f64 = 0.01;
/// The order of a path counts unless a search leaves fewer rows by this factor. Otherwise the path may pass many rows to
/// find a few.
pub(crate) const MAX_EXCESS: f64 = 4.5;
/// The same for a search of another table. As in SQLite, a single bound there is not enough.
pub(super) const MAX_JOINED_EXCESS: f64 = 6.5;

/// A cost, and the number of rows produced.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Estimate {
    pub(crate) cost: f64,
    pub(crate) rows: f64,
}

impl Estimate {
    pub(crate) const UNKNOWN: Self = Self::read(TABLE_ROWS);
    /// A subquery that has not been examined.
    pub(crate) const SOME: Self = Self::read(100.0);
    /// A call of a table-valued function, which parses its argument.
    pub(crate) const CALL: Self = Self {
        cost: 200.0,
        rows: EQUAL_ROWS,
    };

    pub(crate) const fn read(rows: f64) -> Self {
        Self { cost: rows, rows }
    }
}

/// Returns the cost of a seek among a number of rows.
pub(super) fn seek(rows: f64) -> f64 {
    (rows.max(1.0).log2() / 3.0).max(2.0)
}

/// Whether a value suggests a column with few values: 0, 1, TRUE, FALSE, or one letter such as `'Y'`.
pub(super) fn is_flag(value: &Expr) -> bool {
    match value {
        Expr::Literal(Literal::Numeric(number)) => number == "0" || number == "1",
        Expr::Literal(Literal::String(quoted)) => quoted.len() == "'Y'".len(),
        value => matches!(value, Expr::Literal(Literal::True | Literal::False)),
    }
}

/// Guesses the share of rows that meet a condition.
pub(super) fn selectivity(condition: &Expr) -> f64 {
    match condition {
        _ if *condition == properties::nothing() => 0.0,
        Expr::Parenthesized(inner) => inner.iter().map(|it| selectivity(it)).product(),
        Expr::Binary(left, Operator::And, right) => selectivity(left) * selectivity(right),
        Expr::Binary(left, Operator::Or, right) => {
            1.0 - (1.0 - selectivity(left)) * (1.0 - selectivity(right))
        }
        Expr::Binary(left, Operator::Equals, right) if is_flag(left) || is_flag(right) => {
            SOME_VALUES
        }
        Expr::Binary(_, Operator::Equals, _) => ONE_VALUE,
        Expr::Binary(_, operator, _) if is_inequality(*operator) => SOME_VALUES,
        Expr::InList {
            not: false, rhs, ..
        } => (rhs.len() as f64 * ONE_VALUE).sqrt().min(SOME_VALUES),
        Expr::InSelect { not: false, .. } => SOME_VALUES,
        Expr::Between { not: false, .. } | Expr::Like { not: false, .. } => {
            SOME_VALUES * SOME_VALUES
        }
        _ => ANY_CONDITION,
    }
}
