//! One statement that runs with many lists of parameters.
//!
//! Inside a transaction, the runs are admitted and measured as one statement, and follow each other on one worker thread.

mod combine;

use std::sync::Arc;

use ferrolite_sql::error::code;
use ferrolite_sql::{Error, Statement, Step};
use ferrolite_wire::Value;
use parking_lot::Mutex;
use tokio::task::coop::consume_budget;

use super::ClientDatabase;
use crate::sessions::client_session::{ClientSession, Effect, ExecutionMode};
use crate::sessions::failure::Failure;
use crate::sessions::params::{LARGE_BYTES, Params, content_bytes};
use crate::sessions::result_set::may_change_rows;
use crate::sessions::statements::CachedStatement;
use crate::sessions::text::Text;
use crate::sessions::values::value_ref;
use crate::sessions::waiting::Execution;

/// The size of a [combined](combine) statement.
const MAX_COMBINED_ROWS: usize = 64;
const MAX_COMBINED_VALUES: usize = 512;

/// The runs of a request. An attempt that had to wait continues after those that have succeeded.
struct Runs {
    values: Vec<Value>,
    width: usize,
    next: usize,
    count: usize,
    rows_affected: i64,
}

impl Runs {
    fn run(
        &mut self,
        session: &mut ClientSession,
        cached: &mut CachedStatement,
    ) -> Result<Effect, Error> {
        let rows = MAX_COMBINED_VALUES.checked_div(self.width).unwrap_or(0);
        let rows = rows.min(MAX_COMBINED_ROWS);
        if let Some(mut combined) = self.combined(session, cached, rows) {
            // The last run is a statement of its own, as `changes()` expects.
            while self.next + rows < self.count {
                match self.step(session, &mut combined, rows) {
                    Ok(()) => {}
                    // Single runs keep the rows before the one that fails.
                    Err(error) if is_about_values(&error) && is_intact(session) => break,
                    Err(error) => return Err(error),
                }
            }
        }
        while self.next < self.count {
            self.step(session, &mut cached.statement, 1)?;
        }
        Ok(Effect {
            rows_affected: self.rows_affected,
            ..session.counters.known()
        })
    }

    /// Compiles a statement of `rows` rows, if that is possible and worth its time.
    fn combined(
        &self,
        session: &ClientSession,
        cached: &mut CachedStatement,
        rows: usize,
    ) -> Option<Statement> {
        let is_worthwhile = rows > 1 && self.count - self.next > 4 * rows;
        if !is_worthwhile || !cached.statement.inserts_independent_rows() {
            return None;
        }
        let sql = combine::with_rows(&cached.sql, self.width, rows)?;
        session.sql.prepare(&sql).ok().flatten()
    }

    /// Runs a statement with the values of the next `rows` runs.
    fn step(
        &mut self,
        session: &mut ClientSession,
        statement: &mut Statement,
        rows: usize,
    ) -> Result<(), Error> {
        let range = self.next * self.width..(self.next + rows) * self.width;
        let values = self.values.get(range).unwrap_or_default();
        statement.bind(values.iter().map(value_ref))?;
        let rowid = session.sql.last_insert_rowid();
        while session.sql.step(statement)? == Step::Row {}
        let effect = session.counters.after(&session.sql, statement, rowid);
        self.rows_affected += effect.rows_affected;
        self.next += rows;
        statement.reset()
    }
}

fn is_intact(session: &ClientSession) -> bool {
    session.sql.in_transaction() && !session.sql.is_aborted()
}

/// Whether one row can be the cause of an error.
fn is_about_values(error: &Error) -> bool {
    let codes = [code::CONSTRAINT, code::MISMATCH, code::ERROR, code::TOOBIG];
    codes.contains(&(error.code() & 0xff))
}

impl ClientDatabase {
    /// Runs a statement `count` times, each time with an equal share of `values`, and discards its rows. A failure does not
    /// undo the earlier runs. Sets `has_committed` once a run has succeeded outside a transaction.
    pub(crate) async fn exec_many(
        &mut self,
        text: Text,
        count: u64,
        mut values: Vec<Value>,
        has_committed: &mut bool,
    ) -> Result<Effect, Failure> {
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        let width = values.len().checked_div(count).unwrap_or(0);
        let is_small = content_bytes(&values) <= LARGE_BYTES;
        let mut total = Effect::default();
        for next in 0..count {
            if next == 1 && is_small && self.in_transaction() && self.is_plain_write(&text) {
                let runs = Runs {
                    values,
                    width,
                    next,
                    count,
                    rows_affected: total.rows_affected,
                };
                return self.exec_rest(text, runs).await;
            }
            // Small statements never wait, so a long list would otherwise not notice an interrupt.
            consume_budget().await;
            let own = values.iter_mut().skip(next * width).take(width);
            let own = own.map(std::mem::take).collect();
            let (effect, _) = self.exec(text.clone(), own).await?;
            *has_committed |= !self.in_transaction();
            total = Effect {
                rows_affected: total.rows_affected + effect.rows_affected,
                ..effect
            };
        }
        Ok(total)
    }

    /// Whether the session has compiled the statement, and it only changes rows of this database.
    fn is_plain_write(&mut self, text: &Text) -> bool {
        let is_attaching = self.has_attachments();
        let cached = self.statements().ok().and_then(|all| all.get(text));
        !is_attaching && cached.is_some_and(|it| may_change_rows(&it.statement))
    }

    /// The first run has succeeded, so the transaction holds the write lock. It cannot move to another session any more.
    async fn exec_rest(&mut self, text: Text, runs: Runs) -> Result<Effect, Failure> {
        let begun = self.record_start(&text, &text)?;
        let done = self.repeat(&text, Arc::new(Mutex::new(runs))).await;
        self.record_end(&begun, &text, done.as_ref().err());
        done
    }

    async fn repeat(&mut self, text: &Text, runs: Arc<Mutex<Runs>>) -> Result<Effect, Failure> {
        let mut work = Execution::new(self, text, Arc::new(Params::new(Vec::new())))?;
        work.use_blocking_thread();
        loop {
            let (text, runs) = (text.clone(), Arc::clone(&runs));
            let (params, grants) = (Arc::clone(&work.params), std::mem::take(&mut work.grants));
            let attempt = self.run(move |session| {
                let mode = ExecutionMode::Blocking;
                session.with_statement(&text, &params, grants, mode, |session, cached| {
                    runs.lock().run(session, cached)
                })
            });
            match attempt.await? {
                Ok(ended) if let Ok(effect) = ended.result => return Ok(effect),
                Ok(ended) => return self.release(ended).await,
                Err(blocked) => work.wait(blocked, &self.interrupts).await?,
            }
        }
    }
}
