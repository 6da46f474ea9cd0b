//! Reserves the memory for the copies of the schema that a schema change makes.

use ferrolite_memory::{Charge, Purpose};
use ferrolite_sql_runtime::budget::{self, Exceeded};
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_schema::footprint;
use ferrolite_sql_schema::schema_rows::{self, Row};
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::LimboError;
use parking_lot::Mutex;

use super::{Session, Statement};

/// The copies that a change makes of the main schema, and of the temporary one.
const MAIN_COPIES: u64 = 2;
const TEMPORARY_COPIES: u64 = 6;
/// An estimate may exceed the schema by this much.
const SLACK_BYTES: u64 = 2 << 20;

/// The footprint of a database's main schema, so that not every change has to read all definitions.
#[derive(Debug, Default)]
pub(crate) struct Footprint(Mutex<Option<Estimate>>);

#[derive(Debug, Clone, Copy)]
struct Estimate {
    counted_bytes: u64,
    /// Of the statements since the count, which may have failed.
    added_bytes: u64,
    may_have_shrunk: bool,
}

impl Estimate {
    fn is_close(self) -> bool {
        let certain_bytes = if self.may_have_shrunk {
            0
        } else {
            self.counted_bytes
        };
        self.counted_bytes + self.added_bytes <= certain_bytes + certain_bytes / 4 + SLACK_BYTES
    }
}

impl Session {
    /// Stops the run of a statement that changes a schema, unless there is memory for it.
    pub(super) fn admit_schema_change(&self, statement: &Statement) -> Result<(), LimboError> {
        let sql = statement.inner.get_sql();
        let is = |word: &str| Scanner::new(sql).next().is_some_and(|it| it.is(word));
        let (is_create, is_drop) = (is("create"), is("drop"));
        if self.budget.limits().resources.is_none()
            || !(is_create || is_drop || is("alter") || is("vacuum"))
        {
            return Ok(());
        }
        let own_bytes = footprint::of_definition(sql);
        let mut main_bytes = 0;
        if self.has_write_lock() && !statement.writes_temporary() {
            main_bytes = self.main_footprint(own_bytes, !is_create)?;
        }
        // A DROP must remain possible when nothing else fits.
        let mut bytes = main_bytes * if is_drop { 1 } else { MAIN_COPIES };
        if schema_rows::has_temporary_schema(&self.connection) {
            let rows = budget::unstoppable(|| schema_rows::temporary_rows(&self.connection, 0))?;
            bytes += TEMPORARY_COPIES * (total(&rows) + own_bytes * u64::from(main_bytes == 0));
        }
        budget::compilation::expect_memory(bytes)?;
        if main_bytes > 0 && self.in_transaction() {
            budget::keep_schema(main_bytes);
        }
        Ok(())
    }

    /// Reserves the memory for a session's own copy of the main schema, as far as a schema change has counted it.
    pub(super) fn admit_schema_copy(&self) -> Result<Option<Charge>, Error> {
        let estimate = *self.database.footprint.0.lock();
        let bytes = estimate
            .map(|it| it.counted_bytes)
            .filter(|it| *it > SLACK_BYTES);
        let Some((bytes, resources)) = bytes.zip(self.budget.limits().resources) else {
            return Ok(None);
        };
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        let charge = resources.account().reserve(Purpose::Statements, bytes);
        Ok(Some(charge.map_err(Exceeded::from)?))
    }

    /// Returns the memory of another engine's copy of the main schema.
    pub(super) fn schema_bytes(&self) -> Result<u64, Error> {
        let _current = self.enter();
        let rows = budget::unstoppable(|| schema_rows::rows(&self.connection, 0));
        Ok(total(&rows.map_err(|error| self.database.explain(error))?))
    }

    /// Returns the footprint after a statement that adds at most `bytes`.
    fn main_footprint(&self, bytes: u64, may_shrink: bool) -> Result<u64, LimboError> {
        let known = self.database.footprint.0.lock().filter(|it| it.is_close());
        let mut estimate = match known {
            Some(estimate) => estimate,
            None => Estimate {
                counted_bytes: total(&budget::unstoppable(|| {
                    schema_rows::rows(&self.connection, 0)
                })?),
                added_bytes: 0,
                may_have_shrunk: false,
            },
        };
        estimate.added_bytes += bytes;
        estimate.may_have_shrunk |= may_shrink;
        *self.database.footprint.0.lock() = Some(estimate);
        Ok(estimate.counted_bytes + estimate.added_bytes)
    }
}

fn total(rows: &[Row]) -> u64 {
    let definitions = rows.iter().filter_map(|row| row.sql.as_deref());
    definitions.map(footprint::of_definition).sum()
}
