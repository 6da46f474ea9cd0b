//! Rollback in linear time for the temporary database and for private attached ones.
//!
//! Their files are the engine's own, so their savepoints cannot be frozen. A rollback puts the whole journal into the cache, and
//! searches a full cache for each page. Once such a rollback may occur, the cache is therefore unlimited until the transaction ends.
//! The commit would hold the same pages, and is charged for them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ferrolite_sql_bytecode::Program;
use ferrolite_sql_bytecode::pagers::pager_of;
use limbo_core::{MAIN_DB_ID, Pager, Result};
use parking_lot::Mutex;

use super::{UNLIMITED_PAGES, pages};

/// The size that the engine gives these caches.
const CACHE_PAGES: usize = 2000;
/// The journal of a smaller database is restored quickly even into a full cache.
const SMALL_PAGES: u32 = 256;

/// The pagers of those databases that the transaction has written, by database number.
#[derive(Default)]
pub struct PrivatePagers {
    is_used: AtomicBool,
    written: Mutex<BTreeMap<usize, Written>>,
}

struct Written {
    pager: Arc<Pager>,
    is_unlimited: bool,
}

impl Written {
    fn expect_rollback(&mut self) -> Result<()> {
        if !self.is_unlimited && pages::count(&self.pager)?.is_none_or(|it| it > SMALL_PAGES) {
            self.is_unlimited = true;
            pages::resize(&self.pager, UNLIMITED_PAGES);
        }
        Ok(())
    }
}

impl PrivatePagers {
    /// Runs before `program` writes to such databases. `may_be_undone` is whether a failure would restore its journal.
    pub fn writing(&self, program: &Program, may_be_undone: bool) -> Result<()> {
        let mut written = self.written.lock();
        let databases = program.prepared().write_databases.iter();
        for db in databases.filter(|db| *db != MAIN_DB_ID) {
            let written = match written.entry(db) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => {
                    let Some(pager) = pager_of(program, db)? else {
                        break;
                    };
                    self.is_used.store(true, Ordering::Relaxed);
                    entry.insert(Written {
                        pager,
                        is_unlimited: false,
                    })
                }
            };
            if may_be_undone {
                written.expect_rollback()?;
            }
        }
        Ok(())
    }

    /// Runs before ROLLBACK TO.
    pub(super) fn rolling_back(&self) -> Result<()> {
        (self.written.lock().values_mut()).try_for_each(Written::expect_rollback)
    }

    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    /// Limits the caches again.
    pub(super) fn transaction_ended(&self) {
        self.is_used.store(false, Ordering::Relaxed);
        let written = std::mem::take(&mut *self.written.lock()).into_values();
        for written in written.filter(|it| it.is_unlimited) {
            pages::resize(&written.pager, CACHE_PAGES);
        }
    }
}
