//! STORED generated columns are emulated as VIRTUAL ones.
//!
//! ```sql
//! CREATE TABLE t(a, b AS (a * 2) STORED)
//! CREATE TABLE t(a, b AS (a * 2) VIRTUAL)
//! ```
//!
//! The value is the same either way, because SQLite lets such a column depend only on its row. The stored text has
//! VIRTUAL, because rows hold no value for the column. An index on the column does hold values. As in SQLite, ALTER
//! TABLE cannot add a STORED column.

use super::create_table_text::{Edits, TableText};

pub(crate) fn edit(table: &TableText<'_>, edits: &mut Edits) {
    for column in &table.columns {
        let words: Vec<_> = column.outer().collect();
        for window in words.windows(4) {
            if let [generated, open, close, kind] = window
                && generated.is("as")
                && open.is("(")
                && close.is(")")
                && kind.is("stored")
            {
                edits.replace(kind.start..kind.end(), "VIRTUAL");
            }
        }
    }
}
