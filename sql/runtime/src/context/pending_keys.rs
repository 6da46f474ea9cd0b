//! Pending keys: foreign key values that may be violated and remain to be checked.

use std::collections::BTreeSet;
use std::num::NonZero;
use std::sync::Arc;

use limbo_core::{Connection, LimboError, Statement, Value};
use parking_lot::Mutex;

use super::Result;

/// The maximum number of keys that are recorded individually. Beyond it, all child rows are scanned.
const MAX_KEYS: usize = 100_000;

/// The keys of one transaction.
#[derive(Default)]
pub struct PendingKeys(Mutex<Keys>);

/// The recorded keys.
#[derive(Default)]
pub struct Keys {
    /// Each query for an orphan, with the key that is bound to it.
    noted: BTreeSet<(String, Vec<Value>)>,
    is_incomplete: bool,
}

impl PendingKeys {
    pub fn note(&self, query: &str, key: &[Value]) {
        let mut keys = self.0.lock();
        if keys.noted.len() < MAX_KEYS {
            keys.noted.insert((query.to_owned(), key.to_vec()));
        } else {
            keys.is_incomplete = true;
        }
    }

    /// Records that the engine's count of violations may be wrong for keys that were not recorded.
    pub fn mark_incomplete(&self) {
        let mut keys = self.0.lock();
        keys.is_incomplete = true;
    }

    /// Discards all keys, because the transaction has ended.
    pub fn forget(&self) {
        let mut keys = self.0.lock();
        if !keys.noted.is_empty() || keys.is_incomplete {
            *keys = Keys::default();
        }
    }

    /// Takes the keys recorded so far, so that those of the next statement can be checked separately.
    pub fn set_aside(&self) -> Keys {
        std::mem::take(&mut *self.0.lock())
    }

    /// Restores keys that were set aside.
    pub fn put_back(&self, aside: Keys) {
        let mut keys = self.0.lock();
        keys.is_incomplete |= aside.is_incomplete;
        keys.noted.extend(aside.noted);
    }

    /// Whether any recorded key has an orphan. Returns `None` if the record is incomplete and shows none.
    pub fn has_orphans(&self, connection: &Arc<Connection>) -> Result<Option<bool>> {
        self.look_up(connection, |_| true)
    }

    /// Like [`has_orphans`](Self::has_orphans), for the keys that were recorded with one of these queries.
    pub fn has_orphans_of(
        &self,
        connection: &Arc<Connection>,
        queries: &[String],
    ) -> Result<Option<bool>> {
        self.look_up(connection, |query| {
            queries.iter().any(|asked| asked == query)
        })
    }

    /// Like [`has_orphans`](Self::has_orphans), but runs as part of the statement that recorded the keys.
    pub fn has_orphans_within(&self, connection: &Arc<Connection>) -> Result<bool> {
        let keys = self.set_aside();
        let found = is_any_found(connection, &keys.noted, |_| true, true)?;
        Ok(found.unwrap_or(true))
    }

    fn look_up(
        &self,
        connection: &Arc<Connection>,
        is_asked: impl Fn(&str) -> bool,
    ) -> Result<Option<bool>> {
        let keys = self.set_aside();
        let found = is_any_found(connection, &keys.noted, is_asked, false);
        let is_incomplete = keys.is_incomplete;
        // The transaction may continue and try again.
        *self.0.lock() = keys;
        let found = found?;
        Ok(found.filter(|found| *found || !is_incomplete))
    }
}

/// Whether any of the queries returns a row. Equal queries are adjacent and are prepared once. Returns `None` if a
/// query no longer compiles because its tables have changed.
fn is_any_found(
    connection: &Arc<Connection>,
    noted: &BTreeSet<(String, Vec<Value>)>,
    is_asked: impl Fn(&str) -> bool,
    is_part: bool,
) -> Result<Option<bool>> {
    let mut prepared: Option<(&str, Statement)> = None;
    for (query, key) in noted.iter().filter(|(query, _)| is_asked(query)) {
        crate::budget::check_interrupt()?;
        let mut statement = match prepared.take() {
            Some((known, mut statement)) if known == query => {
                statement.reset()?;
                statement
            }
            _ if is_part => crate::transaction::part(connection, query)?,
            _ => match connection.prepare(query) {
                Err(LimboError::ParseError(_)) => return Ok(None),
                prepared => prepared?,
            },
        };
        for (nth, value) in key.iter().enumerate() {
            if let Some(index) = NonZero::new(nth + 1) {
                statement.bind_at(index, value.clone())?;
            }
        }
        if !statement.run_collect_rows()?.is_empty() {
            return Ok(Some(true));
        }
        prepared = Some((query, statement));
    }
    Ok(Some(false))
}
