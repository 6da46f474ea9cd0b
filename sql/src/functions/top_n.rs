//! SQL functions for the [top-N sort](crate::optimizer::top_n_sort).

use limbo_core::{Connection, Numeric, Value};

use super::arguments::bytes;

/// Returns how many rows a sorter accepts until it is truncated again. The arguments are the number of rows that it
/// keeps, and one of its records. Only edited programs call it.
pub(crate) const BATCH: &str = "ferrolite_sort_batch";

/// Always true. Earlier releases added it to queries, so stored SQL may have copied it.
pub(crate) const FILTER: &str = "ferrolite_in_time";

/// Always NULL, and kept for the same reason.
pub(crate) const RECORD: &str = "ferrolite_sorted";

/// Added to each batch, so that the fixed cost of a truncation does not dominate under a small limit.
const EXTRA_ROWS: u64 = 16;

/// The size of a batch in multiples of the kept rows, if those do not fit in memory. Each truncation then writes them to
/// disk twice.
const SPILLED_FACTOR: u64 = 4;

/// Executes one of the functions. Returns `None` if `name` is another function.
pub(crate) fn execute(connection: &Connection, name: &str, arguments: &[Value]) -> Option<Value> {
    match (name, arguments) {
        (BATCH, [Value::Numeric(Numeric::Integer(kept)), record]) => {
            let capacity = sorter_bytes(connection) / (bytes(record).len() as u64).max(1);
            let rows = batch(kept.unsigned_abs(), capacity);
            Some(Value::from_i64(rows.try_into().unwrap_or(i64::MAX)))
        }
        (FILTER, _) => Some(Value::from_i64(1)),
        (RECORD, _) => Some(Value::Null),
        _ => None,
    }
}

/// Returns the size of the records at which a sorter spills to disk: that of `PRAGMA cache_size`.
fn sorter_bytes(connection: &Connection) -> u64 {
    let size = connection.get_cache_size();
    let unit = match size {
        ..0 => 1024,
        _ => connection.get_page_size().get(),
    };
    u64::from(size.unsigned_abs()) * u64::from(unit)
}

/// Returns a batch that is proportional to the kept rows, so that truncations take constant time per row. If possible,
/// both fit within the sorter's `capacity` in rows, with a margin for larger records.
fn batch(kept: u64, capacity: u64) -> u64 {
    let room = (capacity - capacity / 8).saturating_sub(kept);
    if room > kept / 8 {
        room.min(kept + EXTRA_ROWS)
    } else {
        kept.saturating_mul(SPILLED_FACTOR)
    }
}
