//! Column types with empty brackets, as in schemas that were ported from PostgreSQL.
//!
//! ```sql
//! CREATE TABLE t(tags TEXT[])
//! CREATE TABLE t(tags TEXT[ ])
//! ```
//!
//! SQLite reads the brackets as a quoted word of the type's name. The engine takes them for its own array type, unless they
//! contain a space.

use super::{Edits, Part, TableText};

pub(super) fn edit(table: &TableText<'_>, edits: &mut Edits) {
    // A STRICT table is rejected for the brackets, and the error has the type as it was written.
    if table.has_option("strict") {
        return;
    }
    for words in table.columns.iter().map(Part::outer) {
        // After these keywords, brackets are an empty name or string.
        let ends_type = ["collate", "constraint", "default", "references"];
        let declared = words.skip(1).take_while(|word| !word.is_any(&ends_type));
        for brackets in declared.skip(1).filter(|word| word.text == "[]") {
            edits.replace(brackets.start..brackets.end(), "[ ]");
        }
    }
}
