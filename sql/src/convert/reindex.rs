//! Rebuilding the indexes that only the engine can compute.
//!
//! An index entry may depend on the encoding of a row's text, for example through `hex(name)` or a comparison in the
//! index's condition. When the encoding changes, the old entries are wrong. Such an index is left empty, and the engine
//! fills it once the rows are in place.

use std::sync::Arc;

use ferrolite_pager::{ScratchPath, write_transaction};
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_text::literal;
use ferrolite_wal::view::{NoPages, WalView};

use super::Stop;
use crate::database::Database;
use crate::import_check::{is_unrelated_to_schema, unsupported_index};
use crate::session::Step;

/// The maximum total size of such indexes. They stay in memory until all are built.
const MAX_REINDEX_BYTES: u64 = 256 << 20;

/// Rebuilds these indexes of the database at `path`.
pub(super) fn rebuild(path: &ScratchPath, page_size: u32, indexes: &[String]) -> Result<(), Stop> {
    if indexes.is_empty() {
        return Ok(());
    }
    let file = Arc::new(path.page_file()?);
    let view = Arc::new(WalView::new(
        page_size,
        MAX_REINDEX_BYTES,
        Box::new(NoPages),
    ));
    let database = Database::open(&path.path().display().to_string(), Arc::clone(&file), view)?;
    let mut transactions = Vec::new();
    for index in indexes {
        let made = make(&database, index, |transaction| {
            transactions.push(transaction)
        });
        match made {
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
    for transaction in &transactions {
        let pages: Result<Vec<_>, _> = database.view().pages_of(transaction).collect();
        let pages = pages.map_err(|error| Error::io(&error.to_string()))?;
        let pages = pages.iter().map(|page| (page.page_no, page.image.as_ref()));
        write_transaction(&file, page_size, pages, transaction.db_size)?;
    }
    database.close();
    Ok(())
}

fn make(
    database: &Arc<Database>,
    index: &str,
    taken: impl FnMut(ferrolite_wal::view::TakenTransaction),
) -> Result<(), Error> {
    let mut session = database.connect()?;
    session.take_write_lock(database.write_queue().try_take().ok_or(Error::Busy)?);
    if let Some(mut statement) =
        session.prepare(&format!("REINDEX {}", literal::identifier(index)))?
    {
        while session.step(&mut statement)? == Step::Row {}
    }
    session.settle(taken);
    Ok(())
}
