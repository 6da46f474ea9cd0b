//! The SQL that a client has stored for all streams of its socket. The leader never sees the IDs, so they survive a
//! failover.

use std::collections::HashMap;

use crate::hrana::error::StreamError;
use crate::hrana::model::{Request, resolve_sql};
use crate::refusal::Refusal;

/// Maximum number of stored strings, and their maximum total size.
const MAX_COUNT: usize = 1024;
const MAX_BYTES: usize = 4 << 20;

/// See the [module](self).
#[derive(Default)]
pub(super) struct StoredSql(HashMap<i64, String>);

impl StoredSql {
    pub(super) fn contains(&self, id: i64) -> bool {
        self.0.contains_key(&id)
    }

    pub(super) fn insert(&mut self, id: i64, sql: String) -> Result<(), StreamError> {
        if self.0.len() >= MAX_COUNT {
            let message = format!("a WebSocket can store at most {MAX_COUNT} SQL strings");
            return Err(StreamError::new("SQL_STORE_TOO_MANY", message));
        }
        if self.0.values().map(String::len).sum::<usize>() + sql.len() > MAX_BYTES {
            let message = format!("a WebSocket can store at most {MAX_BYTES} bytes of SQL");
            return Err(StreamError::new("SQL_STORE_TOO_LARGE", message));
        }
        self.0.insert(id, sql);
        Ok(())
    }

    pub(super) fn remove(&mut self, id: i64) {
        self.0.remove(&id);
    }

    /// Replaces the IDs in a request with their SQL. `reserve` is called with the size of each string before it is copied.
    pub(super) fn expand(
        &self,
        request: &mut Request,
        mut reserve: impl FnMut(usize) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let mut expand = |sql: &mut Option<String>, id: &mut Option<i64>| {
            let text = resolve_sql(sql.as_deref(), *id, |id| {
                self.0.get(&id).map(String::as_str)
            })?;
            if id.take().is_some() {
                reserve(text.len())?;
                *sql = Some(text.to_owned());
            }
            Ok(())
        };
        match request {
            Request::Execute { stmt } => expand(&mut stmt.sql, &mut stmt.sql_id),
            Request::Batch { batch } => batch
                .steps
                .iter_mut()
                .try_for_each(|step| expand(&mut step.stmt.sql, &mut step.stmt.sql_id)),
            Request::Sequence(text) | Request::Describe(text) => {
                expand(&mut text.sql, &mut text.sql_id)
            }
            _ => Ok(()),
        }
    }
}
