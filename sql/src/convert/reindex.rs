//! Rebuilding the indexes that only the engine can compute.
//!
//! An index entry may depend on the encoding of a row's text, for example through `hex(name)` or a comparison in the
//! index's condition. When the encoding changes, the old entries are wrong. Such an index is left empty, and the engine
//! fills it once the rows are in place.

use ferrolite_pager::ScratchPath;
use ferrolite_sql_text::literal;

use super::Stop;
use super::file_writer::FileWriter;
use crate::import_check::{is_unrelated_to_schema, unsupported_index};

/// Rebuilds these indexes of the database at `path`.
pub(super) fn rebuild(path: &ScratchPath, page_size: u32, indexes: &[String]) -> Result<(), Stop> {
    if indexes.is_empty() {
        return Ok(());
    }
    let mut writer = FileWriter::open(path, page_size)?;
    for index in indexes {
        match writer.execute(&format!("REINDEX {}", literal::identifier(index))) {
            Err(error) if is_unrelated_to_schema(&error) && !error.is_full() => {
                return Err(Stop::Error(error));
            }
            Err(error) => {
                return Err(Stop::Unsupported(unsupported_index(
                    index,
                    &error.to_string(),
                )));
            }
            Ok(()) => {}
        }
    }
    writer.finish()?;
    Ok(())
}
