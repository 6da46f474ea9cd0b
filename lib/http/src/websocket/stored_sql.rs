//! The SQL that a client has stored for all streams of its socket. The leader never sees the IDs, so they survive a
//! failover.

use std::collections::HashMap;

use ferrolite_memory::{Account, Purpose};

use crate::hrana::error::StreamError;
use crate::hrana::model::{Request, Sql, Text};
use crate::memory::Footprint;
use crate::refusal::Refusal;

/// Maximum number of stored strings, and their maximum total size.
const MAX_COUNT: usize = 1024;
const MAX_BYTES: usize = 4 << 20;

/// See the [module](self).
pub(super) struct StoredSql {
    strings: HashMap<i64, Sql>,
    /// The total size of the strings.
    memory: Footprint,
}

impl StoredSql {
    pub(super) fn new(account: &Account) -> Self {
        Self {
            strings: HashMap::new(),
            memory: Footprint::new(account, Purpose::Prepared),
        }
    }

    pub(super) fn contains(&self, id: i64) -> bool {
        self.strings.contains_key(&id)
    }

    pub(super) fn insert(&mut self, id: i64, sql: Sql) -> Result<(), StreamError> {
        if self.strings.len() >= MAX_COUNT {
            let message = format!("a WebSocket can store at most {MAX_COUNT} SQL strings");
            return Err(StreamError::new("SQL_STORE_TOO_MANY", message));
        }
        if self.memory.bytes() + sql.len() > MAX_BYTES {
            let message = format!("a WebSocket can store at most {MAX_BYTES} bytes of SQL");
            return Err(StreamError::new("SQL_STORE_TOO_LARGE", message));
        }
        self.memory.grow(sql.len())?;
        self.memory.settle(0);
        self.strings.insert(id, sql);
        Ok(())
    }

    pub(super) fn remove(&mut self, id: i64) {
        let removed = self.strings.remove(&id);
        self.memory.release(removed.map_or(0, |sql| sql.len()));
        self.memory.settle(0);
    }

    /// Replaces the IDs in a request with their SQL. `reserve` is called with the size of each string that is added.
    pub(super) fn expand(
        &self,
        request: &mut Request,
        mut reserve: impl FnMut(usize) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let mut expand = |text: &mut Text| {
            let sql = text.resolve(Sql::clone, |id| self.strings.get(&id).cloned())?;
            if text.sql_id.take().is_some() {
                reserve(sql.len())?;
                text.sql = Some(sql);
            }
            Ok(())
        };
        match request {
            Request::Execute { stmt } => expand(&mut stmt.text),
            Request::Batch { batch } => {
                (batch.steps.iter_mut()).try_for_each(|step| expand(&mut step.stmt.text))
            }
            Request::Sequence(text) | Request::Describe(text) => expand(text),
            _ => Ok(()),
        }
    }
}
