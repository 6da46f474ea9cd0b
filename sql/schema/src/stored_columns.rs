//! STORED generated columns are emulated as VIRTUAL ones.
//!
//! ```sql
//! CREATE TABLE t(a, b AS (a * 2) STORED)
//! CREATE TABLE t(a, b AS (a * 2) /* STORED */ VIRTUAL)
//! ```
//!
//! The value is the same either way, because SQLite lets such a column depend only on its row. The stored text has
//! VIRTUAL, because rows hold no value for the column. An index on the column does hold values. The comment marks
//! the column, so that clients [read the text as it was declared](ferrolite_sql_functions::declared_text).

use ferrolite_sql_functions::declared_text;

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
                edits.replace(kind.start..kind.end(), declared_text::mark(kind.text));
            }
        }
    }
}

/// Returns the positions of the columns that were declared STORED. `sql` is the table's stored text.
pub fn positions(sql: &str) -> Vec<usize> {
    let columns = TableText::of(sql).map_or_else(Vec::new, |table| table.columns);
    let position = |offset| columns.iter().position(|it| it.range().contains(&offset));
    let marks = declared_text::marks(sql);
    marks
        .filter_map(|(range, _)| position(range.start))
        .collect()
}
