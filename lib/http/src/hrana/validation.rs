//! Checks a request for protocol violations before any of it runs, so that the status 400 means "no effect".

use std::collections::HashSet;

use super::model::{Batch, Request, Text};
use crate::refusal::Refusal;

/// Maximum number of SQL strings that a stream may store, and the maximum size of each.
pub(super) const MAX_STORED_SQL: usize = 50;
pub(super) const MAX_STORED_SQL_BYTES: usize = 5000;

/// An upper bound of the SQL that `requests` add to their stream, in bytes.
pub(super) fn stored_bytes(requests: &[Request]) -> usize {
    let sizes = requests.iter().map(|request| match request {
        Request::StoreSql { sql, .. } => sql.len(),
        _ => 0,
    });
    (sizes.sum::<usize>()).min(MAX_STORED_SQL * MAX_STORED_SQL_BYTES)
}

/// The IDs of the SQL that a stream will have stored at a point in its request.
pub(super) struct Validator(pub(super) HashSet<i64>);

impl Validator {
    pub(super) fn pipeline(mut self, requests: &[Request]) -> Result<(), Refusal> {
        for (nth, request) in requests.iter().enumerate() {
            match request {
                Request::Execute { stmt } => self.sql(&stmt.text)?,
                Request::Batch { batch } => self.batch(batch)?,
                Request::Sequence(text) | Request::Describe(text) => {
                    self.sql(text)?;
                }
                Request::StoreSql { sql_id, .. } if self.0.contains(sql_id) => {
                    let message = format!("sql_id {sql_id} is already in use");
                    return Err(Refusal::bad_request(message));
                }
                Request::StoreSql { sql_id, sql } => {
                    if self.0.len() < MAX_STORED_SQL && sql.len() <= MAX_STORED_SQL_BYTES {
                        self.0.insert(*sql_id);
                    }
                }
                Request::CloseSql { sql_id } => {
                    self.0.remove(sql_id);
                }
                Request::Close if nth + 1 < requests.len() => {
                    let message = "close must be the last request of a pipeline";
                    return Err(Refusal::bad_request(message));
                }
                Request::Close | Request::GetAutocommit => {}
            }
        }
        Ok(())
    }

    pub(super) fn batch(&self, batch: &Batch) -> Result<(), Refusal> {
        batch.check()?;
        batch.texts().try_for_each(|text| self.sql(text))
    }

    fn sql(&self, text: &Text) -> Result<(), Refusal> {
        text.resolve(|_| (), |id| self.0.get(&id).map(drop))
    }
}
