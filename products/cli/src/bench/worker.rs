//! Benchmark clients. Each runs a closed loop over one connection.
//!
//! An operation is retried until it succeeds, fails permanently, or the phase ends:
//!
//! | attempt | handling |
//! |---|---|
//! | succeeds | counted as completed |
//! | fails with a transient error, or loses its connection before anything was applied | counted as a retry; backoff; retried, on a new connection if necessary |
//! | fails otherwise, or has an unknown outcome | counted as an error; backoff; next operation |
//! | its backoff extends past the end of the phase | counted as unfinished |
//!
//! An attempt that is in flight when the phase ends gets a grace period to finish.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrolite_client::{Error as ClientError, RowStream, Session, Value};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::measure::{Failure, Outcome, Recorder};
use super::phase::{MIXED_PERIOD, Operation, Phase, SCAN_ROWS, STATEMENT_ROWS, TRANSACTION_ROWS};
use super::tables::{Tables, Target, insert_rows_sql};
use super::{RunSettings, live};
use crate::error::{Error, Result};
use crate::interrupt::Interrupts;

/// How long an attempt may continue after the end of its phase.
const GRACE: Duration = Duration::from_secs(10);
/// The refresh interval of the progress line.
const REFRESH: Duration = Duration::from_millis(200);
/// The alphabet of generated values, large enough that they compress poorly.
const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

type ClientResult<T> = std::result::Result<T, ClientError>;

/// Capped exponential backoff between the attempts of an operation.
///
/// The defaults match dqlite's Go driver, which waits 100 ms × 2ⁿ before the n-th retry, up to 1 s. Jitter shortens
/// each delay by up to 20%. Without it, clients that started together and were rejected together would retry in
/// lockstep indefinitely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    /// The initial delay.
    pub first: Duration,
    /// The maximum delay.
    pub longest: Duration,
}

impl Backoff {
    /// Creates a backoff from delays in milliseconds.
    pub fn new(first_ms: u64, longest_ms: u64) -> Self {
        Self {
            first: Duration::from_millis(first_ms),
            longest: Duration::from_millis(longest_ms),
        }
    }

    /// Returns the delay before the `nth` retry, counted from 0.
    fn pause(self, nth: u32, jitter: &mut fastrand::Rng) -> Duration {
        let factor = 1u32.checked_shl(nth).unwrap_or(u32::MAX);
        let whole = self.first.saturating_mul(factor).min(self.longest);
        whole.mul_f64(1.0 - 0.2 * jitter.f64())
    }
}

/// A seeded generator of keys and values.
#[derive(Debug)]
pub struct Values {
    random: fastrand::Rng,
    bytes: u64,
}

impl Values {
    /// Creates the generator for one client. The same seed and client number give the same sequence.
    pub fn new(seed: u64, client: u64, bytes: u64) -> Self {
        // Any two streams differ from their first output, because the generator mixes all bits of its seed.
        let own = seed
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .wrapping_add(client);
        Self {
            random: fastrand::Rng::with_seed(own),
            bytes,
        }
    }

    fn text(&mut self) -> Value {
        let letter = |_| char::from(*self.random.choice(ALPHABET).unwrap_or(&b'A'));
        Value::Text((0..self.bytes).map(letter).collect())
    }

    /// A number from 1 to `last`.
    fn key(&mut self, last: u64) -> i64 {
        i64::try_from(self.random.u64(1..=last.max(1))).unwrap_or(i64::MAX)
    }
}

/// The state shared by the clients of a phase.
struct Shared {
    phase: Phase,
    setting: RunSettings,
    target: Target,
    recorder: Mutex<Recorder>,
    /// The number of bulk load transactions started.
    loads: AtomicU64,
    begun: Instant,
    /// No operation starts after this time.
    end: Instant,
}

/// Runs a phase with this number of clients until its time expires, its work is complete, or Ctrl-C is pressed.
///
/// # Errors
/// Fails if the clients cannot connect. Ctrl-C is recorded in the outcome and is not an error.
pub async fn run_phase(
    phase: Phase,
    clients: u64,
    setting: &RunSettings,
    tables: &Tables,
    interrupts: &mut Interrupts,
) -> Result<Outcome> {
    let line = live::Line::new();
    let name = format!("{}, {}", phase.name(), super::report::clients(clients));
    line.show(&format!("{name}: connecting"));
    let target = tables.target();
    let sessions = interrupts.or_interrupt(connect(&target, clients)).await?;

    let begun = Instant::now();
    let shared = Arc::new(Shared {
        phase,
        setting: setting.clone(),
        target,
        recorder: Mutex::new(Recorder::new(phase, setting.duration)?),
        loads: AtomicU64::new(0),
        begun,
        end: begun + setting.duration,
    });
    let mut working = JoinSet::new();
    for (number, session) in (1..).zip(sessions) {
        let values = Values::new(setting.seed, number, setting.value_bytes);
        let worker = Worker {
            shared: Arc::clone(&shared),
            session: Some(session),
            values,
            jitter: fastrand::Rng::with_seed(setting.seed ^ number),
            waiting: None,
        };
        working.spawn(worker.run_until_given_up());
    }
    let mut refresh = tokio::time::interval(REFRESH);
    refresh.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let interrupted = loop {
        tokio::select! {
            joined = working.join_next() => match joined {
                Some(Ok(())) => {}
                Some(Err(error)) => return Err(Error::input(format!("a benchmark client failed: {error}"))),
                None => break false,
            },
            _ = refresh.tick() => {
                let snapshot = shared.recorder.lock().snapshot();
                line.show(&live::describe(&name, begun.elapsed(), Some(setting.duration), snapshot));
            }
            () = interrupts.next() => break true,
        }
    };
    let elapsed = begun.elapsed();
    // Stopping the workers closes their connections, and the servers roll back open transactions.
    working.shutdown().await;
    let snapshot = shared.recorder.lock().snapshot();
    line.keep(&live::describe(&name, elapsed, None, snapshot));
    let mut outcome = shared.recorder.lock().finish(phase, clients, elapsed);
    outcome.interrupted = interrupted;
    Ok(outcome)
}

/// Opens a connection and the database for each client.
async fn connect(target: &Target, clients: u64) -> Result<Vec<Session>> {
    let mut connecting = JoinSet::new();
    for _ in 0..clients {
        let client = target.client.clone();
        connecting.spawn(async move {
            let mut session = client.session().await?;
            session.query::<i64>("SELECT 1", ()).await?;
            Ok::<_, ClientError>(session)
        });
    }
    let mut sessions = Vec::new();
    while let Some(joined) = connecting.join_next().await {
        let session =
            joined.map_err(|error| Error::input(format!("a benchmark client failed: {error}")))?;
        sessions.push(session.map_err(Error::client(format!("cannot connect {clients} clients")))?);
    }
    Ok(sessions)
}

/// One client.
struct Worker {
    shared: Arc<Shared>,
    /// None after the connection, or its server's leadership, was lost.
    session: Option<Session>,
    values: Values,
    /// A separate generator for jitter, so that keys and values do not depend on the number of retries.
    jitter: fastrand::Rng,
    /// The pending operation and its start time.
    waiting: Option<(Operation, Instant)>,
}

/// Records the pending operation as unfinished, whether the phase ended or Ctrl-C was pressed.
impl Drop for Worker {
    fn drop(&mut self) {
        if let Some((operation, since)) = self.waiting {
            let mut recorder = self.shared.recorder.lock();
            recorder.unfinished(operation, since.elapsed());
        }
    }
}

impl Worker {
    /// Runs until the phase ends, and abandons a pending attempt after the grace period.
    async fn run_until_given_up(self) {
        let give_up = self.shared.end + GRACE;
        // On a timeout, dropping the worker records its pending operation.
        let _ = timeout_at(give_up, self.run()).await;
    }

    async fn run(mut self) {
        let shared = Arc::clone(&self.shared);
        while Instant::now() < shared.end {
            let Some((operation, key)) = self.next() else {
                return;
            };
            if !self.operate(&shared, operation, key).await {
                return;
            }
        }
    }

    /// Returns the next operation and its key, or `None` once all rows are loaded.
    fn next(&mut self) -> Option<(Operation, u64)> {
        let rows = self.shared.target.filled_rows;
        let operation = match self.shared.phase {
            Phase::Mixed if self.values.random.u64(..MIXED_PERIOD) == 0 => Operation::Update,
            Phase::Load => {
                let nth = self.shared.loads.fetch_add(1, Ordering::Relaxed);
                let first = nth.saturating_mul(TRANSACTION_ROWS).saturating_add(1);
                return (first <= self.shared.setting.rows).then_some((Operation::Load, first));
            }
            phase => *phase.operations().first()?,
        };
        Some((operation, self.values.key(rows).unsigned_abs()))
    }

    /// Runs one operation to completion. Returns false if the phase ended first.
    async fn operate(&mut self, shared: &Shared, operation: Operation, key: u64) -> bool {
        let begun = Instant::now();
        self.waiting = Some((operation, begun));
        for nth in 0u32.. {
            let failure = match self.attempt(operation, key).await {
                Ok(rows) => {
                    self.waiting = None;
                    let now = Instant::now();
                    let mut recorder = shared.recorder.lock();
                    recorder.completed(operation, now - begun, rows, now - shared.begun);
                    return true;
                }
                Err(failure) => failure,
            };
            self.reconnect_after(&failure);
            let pause = shared.setting.backoff.pause(nth, &mut self.jitter);
            let next_attempt = Instant::now() + pause;
            if failure.is_retryable() {
                shared.recorder.lock().retried(operation, failure);
                if next_attempt >= shared.end {
                    sleep_until(shared.end).await;
                    return false;
                }
                sleep_until(next_attempt).await;
            } else {
                self.waiting = None;
                shared.recorder.lock().failed(operation, failure);
                // Back off before the next operation, to avoid a busy loop if every operation fails immediately.
                sleep_until(next_attempt.min(shared.end)).await;
                return true;
            }
        }
        false
    }

    fn reconnect_after(&mut self, failure: &Failure) {
        let closed = self.session.as_ref().is_none_or(Session::is_closed);
        let elsewhere = |error: &ClientError| error.is_not_leader() || error.is_outcome_unknown();
        if closed || matches!(failure, Failure::Client(error) if elsewhere(error)) {
            self.session = None;
        }
    }

    /// Makes one attempt. Returns the number of rows read or written.
    async fn attempt(&mut self, operation: Operation, key: u64) -> Result<u64, Failure> {
        let target = &self.shared.target;
        let session = match &mut self.session {
            Some(session) => session,
            none => none.insert(target.client.session().await?),
        };
        match operation {
            Operation::Insert => {
                let params = vec![self.values.text()];
                session.execute_prepared(&target.insert, params).await?;
                Ok(1)
            }
            Operation::Transaction => {
                let mut transaction = session.transaction().await?;
                for _ in 0..TRANSACTION_ROWS {
                    let params = vec![self.values.text()];
                    transaction.execute_prepared(&target.insert, params).await?;
                }
                transaction.commit().await?;
                Ok(TRANSACTION_ROWS)
            }
            Operation::Update => {
                let params = vec![self.values.text(), integer(key)];
                let changed = session.execute_prepared(&target.update, params).await?;
                expect("an update", changed.rows_affected, 1)
            }
            Operation::Read | Operation::Query => {
                let (sql, params) = (&target.read, vec![integer(key)]);
                let rows = match operation {
                    Operation::Query => session.query_stream(sql, params).await?,
                    _ => session.query_prepared(sql, params).await?,
                };
                expect("a read", count(rows).await?, 1)
            }
            Operation::Scan => {
                let left = target.filled_rows.saturating_sub(key).saturating_add(1);
                let params = vec![integer(key)];
                let rows = session.query_prepared(&target.scan, params).await?;
                expect("a scan", count(rows).await?, left.min(SCAN_ROWS))
            }
            Operation::Load => {
                let rows = load_rows(key, self.shared.setting.rows);
                Ok(load(session, &target.inserts, key, rows, &mut self.values).await?)
            }
        }
    }
}

/// Counts the rows of a query.
async fn count(mut rows: RowStream<'_>) -> ClientResult<u64> {
    let mut count = 0;
    while rows.next().await?.is_some() {
        count += 1;
    }
    Ok(count)
}

/// Verifies the row count, so that incorrect responses do not count as successes.
fn expect(what: &str, rows: u64, expected: u64) -> Result<u64, Failure> {
    match rows == expected {
        true => Ok(rows),
        false => Err(Failure::Answer(format!(
            "{what} matched {rows} rows, expected {expected}"
        ))),
    }
}

/// Returns the number of rows in the load transaction that starts at row `first`.
pub fn load_rows(first: u64, last: u64) -> u64 {
    last.saturating_sub(first)
        .saturating_add(1)
        .min(TRANSACTION_ROWS)
}

/// Inserts `count` rows with consecutive ids in one transaction.
///
/// # Errors
/// Returns any client error.
pub async fn load(
    session: &mut Session,
    table: &str,
    first: u64,
    count: u64,
    values: &mut Values,
) -> ClientResult<u64> {
    let mut transaction = session.transaction().await?;
    let end = first.saturating_add(count);
    let mut next = first;
    while next < end {
        let rows = (end - next).min(STATEMENT_ROWS);
        let row = |id| [integer(id), values.text()];
        let params: Vec<Value> = (next..next + rows).flat_map(row).collect();
        let sql = insert_rows_sql(table, rows);
        transaction.execute_prepared(&sql, params).await?;
        next += rows;
    }
    transaction.commit().await?;
    Ok(count)
}

fn integer(key: u64) -> Value {
    Value::Integer(i64::try_from(key).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    /// The delays match the help text, even after very many attempts.
    #[test]
    fn pauses_double_up_to_the_limit() {
        let backoff = Backoff::new(200, 1000);
        let mut jitter = fastrand::Rng::with_seed(1);
        for nth in 0..1000 {
            let whole = [200, 400, 800].get(nth).copied().unwrap_or(1000);
            let nth = u32::try_from(nth).unwrap();
            let pause = backoff.pause(nth, &mut jitter);
            let whole = Duration::from_millis(whole);
            assert!(pause <= whole && pause >= whole * 4 / 5, "{nth}: {pause:?}");
        }
        assert!(backoff.pause(u32::MAX, &mut jitter) >= Duration::from_millis(800));
        assert_eq!(Backoff::new(0, 1000).pause(7, &mut jitter), Duration::ZERO);
    }

    /// Runs are reproducible, and different clients generate different values.
    #[test]
    fn values_come_from_the_seed() {
        let drawn = |seed, client| {
            let mut values = Values::new(seed, client, 100);
            (values.text(), values.key(1_000_000), values.text())
        };
        assert_eq!(drawn(1, 1), drawn(1, 1));
        assert_ne!(drawn(1, 1), drawn(1, 2));
        assert_ne!(drawn(1, 1), drawn(2, 1));
        let (Value::Text(text), key, _) = drawn(7, 0) else {
            panic!("not a text");
        };
        assert_eq!(text.len(), 100);
        assert!((1..=1_000_000).contains(&key));
    }

    /// The last transaction of a load ends at the last row.
    #[test]
    fn a_load_has_all_rows() {
        assert_eq!(load_rows(1, 100_000), 1000);
        assert_eq!(load_rows(99_001, 99_500), 500);
        assert_eq!(load_rows(5, 5), 1);
        assert_eq!(
            insert_rows_sql("t", 2),
            "INSERT INTO t (id, value) VALUES (?, ?), (?, ?)"
        );
    }
}
