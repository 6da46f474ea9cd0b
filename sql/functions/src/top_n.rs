//! SQL functions for the top-N sort.

use ferrolite_sql_runtime::budget::held_files;
use limbo_core::{Connection, Numeric, Value};

use super::arguments::bytes;

/// Returns how many rows a sorter accepts until it is truncated again. The arguments are the number of rows that it
/// keeps, and one of its records. Only edited programs call it.
pub const BATCH: &str = "ferrolite_sort_batch";

/// Keeps the statement's further temporary files in memory, and returns whether there is room there to truncate a sorter.
/// The argument is the number of rows that the sorter keeps. Only edited programs call it.
pub const HOLD: &str = "ferrolite_sort_in_memory";

/// Always true. Earlier releases added it to queries, so stored SQL may have copied it.
pub(crate) const FILTER: &str = "ferrolite_in_time";

/// Always NULL, and kept for the same reason.
pub(crate) const RECORD: &str = "ferrolite_sorted";

/// Added to each batch, so that the fixed cost of a truncation does not dominate under a small limit.
const EXTRA_ROWS: u64 = 16;

/// Executes one of the functions. Returns `None` if `name` is another function.
pub(crate) fn execute(connection: &Connection, name: &str, arguments: &[Value]) -> Option<Value> {
    match (name, arguments) {
        (BATCH, [Value::Numeric(Numeric::Integer(kept)), record]) => {
            let (kept, size) = (kept.unsigned_abs(), (bytes(record).len() as u64).max(1));
            let rows = batch(kept, sorter_bytes(connection) / size)
                .or_else(|| batch(kept, held_files::copyable_bytes() / size))
                .unwrap_or(kept);
            Some(Value::from_i64(rows.try_into().unwrap_or(i64::MAX)))
        }
        (HOLD, [kept]) => {
            let is_limited = matches!(kept, Value::Numeric(Numeric::Integer(0..)));
            Some(Value::from_i64((is_limited && held_files::hold()).into()))
        }
        (FILTER, _) => Some(Value::from_i64(1)),
        (RECORD, _) => Some(Value::Null),
        _ => None,
    }
}

/// Returns the size of the records at which a sorter spills to disk.
fn sorter_bytes(connection: &Connection) -> u64 {
    let size = connection.get_cache_size();
    let unit = match size {
        ..0 => 1024,
        _ => connection.get_page_size().get(),
    };
    u64::from(size.unsigned_abs()) * u64::from(unit)
}

/// Returns a batch that is proportional to the kept rows, so that truncations take constant time per row, if both fit
/// within a `capacity` in rows with a margin for larger records.
fn batch(kept: u64, capacity: u64) -> Option<u64> {
    let room = (capacity - capacity / 8).saturating_sub(kept);
    (room > kept / 8).then(|| room.min(kept + EXTRA_ROWS))
}
