//! Foreign key values that remain to be checked.

use std::collections::BTreeSet;
use std::num::NonZero;
use std::sync::Arc;

use limbo_core::{Connection, LimboError, Statement, Value};
use parking_lot::Mutex;

use super::Result;

/// Keys that are remembered one by one. Of more than these, all children are looked through.
const MAX_KEYS: usize = 100_000;

/// The keys of one transaction.
#[derive(Default)]
pub(crate) struct PendingKeys(Mutex<Keys>);

/// What was noted.
#[derive(Default)]
pub(crate) struct Keys {
    /// The query for a child without its parent, and the key that it is asked with.
    noted: BTreeSet<(String, Vec<Value>)>,
    is_incomplete: bool,
}

impl PendingKeys {
    pub(crate) fn note(&self, query: &str, key: &[Value]) {
        let mut keys = self.0.lock();
        if keys.noted.len() < MAX_KEYS {
            keys.noted.insert((query.to_owned(), key.to_vec()));
        } else {
            keys.is_incomplete = true;
        }
    }

    /// Something was done for which the engine may have counted wrong, and of which nothing is noted.
    pub(crate) fn mark_incomplete(&self) {
        let mut keys = self.0.lock();
        keys.is_incomplete = true;
    }

    /// The transaction is over.
    pub(crate) fn forget(&self) {
        let mut keys = self.0.lock();
        if !keys.noted.is_empty() || keys.is_incomplete {
            *keys = Keys::default();
        }
    }

    /// Takes what was noted so far, so that what a statement notes stands by itself.
    pub(crate) fn set_aside(&self) -> Keys {
        std::mem::take(&mut *self.0.lock())
    }

    /// Adds it again.
    pub(crate) fn put_back(&self, aside: Keys) {
        let mut keys = self.0.lock();
        keys.is_incomplete |= aside.is_incomplete;
        keys.noted.extend(aside.noted);
    }

    /// Whether there are children without parents by one of the keys. None if there were too many to say.
    pub(crate) fn has_orphans(&self, connection: &Arc<Connection>) -> Result<Option<bool>> {
        self.look_up(connection, |_| true)
    }

    /// The same for those that were noted with one of these queries.
    pub(crate) fn has_orphans_of(
        &self,
        connection: &Arc<Connection>,
        queries: &[String],
    ) -> Result<Option<bool>> {
        self.look_up(connection, |query| {
            queries.iter().any(|asked| asked == query)
        })
    }

    /// The same as a part of the statement that has noted them.
    pub(crate) fn has_orphans_within(&self, connection: &Arc<Connection>) -> Result<bool> {
        let keys = self.set_aside();
        let found = is_any_found(connection, &keys.noted, |_| true, true)?;
        Ok(found.unwrap_or(true))
    }

    fn look_up(
        &self,
        connection: &Arc<Connection>,
        is_asked: impl Fn(&str) -> bool,
    ) -> Result<Option<bool>> {
        let keys = {
            let mut keys = self.0.lock();
            std::mem::take(&mut *keys)
        };
        let found = is_any_found(connection, &keys.noted, is_asked, false);
        let is_incomplete = keys.is_incomplete;
        // The transaction may go on, and try again.
        *self.0.lock() = keys;
        let found = found?;
        Ok(found.filter(|found| *found || !is_incomplete))
    }
}

/// Whether one of the queries finds something. Those with the same words come one after the other, and are prepared once. None if one cannot
/// be asked any more, because its tables are others now.
fn is_any_found(
    connection: &Arc<Connection>,
    noted: &BTreeSet<(String, Vec<Value>)>,
    is_asked: impl Fn(&str) -> bool,
    is_part: bool,
) -> Result<Option<bool>> {
    let mut prepared: Option<(&str, Statement)> = None;
    for (query, key) in noted.iter().filter(|(query, _)| is_asked(query)) {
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
