//! The size check before VACUUM.
//!
//! VACUUM rewrites every page in use in one transaction, which the engine first builds in memory. On a database that
//! exceeds the transaction size limit it would fail, but only after a long time and after using twice the database's
//! size in memory. The size is therefore checked first.

use std::sync::Arc;

use ferrolite_wal::view::{FRAME_HEADER_BYTES, WalView};
use limbo_core::Connection;

use crate::budget;
use crate::error::{Error, code};

/// An upper estimate of the pages that are written for each page of definitions: names, partly filled pages and interior pages.
const SCHEMA_GROWTH: u64 = 8;

/// Refuses a VACUUM that cannot succeed.
pub(crate) fn check(connection: &Arc<Connection>, view: &WalView) -> Result<(), Error> {
    let number = |pragma| -> Result<u64, Error> {
        let rows = connection.pragma_query(pragma)?;
        let value = rows.first().and_then(|row| row.first()?.as_int());
        Ok(value.and_then(|pages| pages.try_into().ok()).unwrap_or(0))
    };
    let pages = number("page_count")?.saturating_sub(number("freelist_count")?);
    // The definitions are written again afterwards. That must not fail, because the engine does not copy INSTEAD OF triggers.
    let query = "SELECT sum(length(CAST(sql AS BLOB))) FROM main.sqlite_schema";
    let rows = budget::unstoppable(|| connection.prepare(query)?.run_collect_rows())?;
    let text_bytes = rows.first().and_then(|row| row.first()?.as_int());
    let page_size = u64::from(view.page_size());
    let schema_pages = SCHEMA_GROWTH * text_bytes.unwrap_or(0).unsigned_abs().div_ceil(page_size);
    let bytes = (pages + schema_pages) * (page_size + FRAME_HEADER_BYTES as u64);
    if bytes <= view.limit_bytes() {
        return Ok(());
    }
    Err(Error::statement(
        code::TOOBIG,
        format!(
            "VACUUM rewrites the whole database in one transaction, which would change {} MiB of pages, but the limit \
             is {} MiB; start the nodes with a larger --max-transaction-mib, and with twice the database's size in \
             free memory",
            bytes.div_ceil(1 << 20),
            view.limit_bytes() >> 20,
        ),
    ))
}
