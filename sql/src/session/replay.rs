//! Records a run of a statement, and checks that another session gets the same result.
//!
//! All that a client can learn from a statement passes through [`Session::step`], so it is hashed there.

use std::hash::{BuildHasher, DefaultHasher, Hash, Hasher, RandomState};
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};

use ferrolite_sql_bytecode::sharing;
use ferrolite_sql_runtime::context::settings::{self, Change, SETTINGS};
use ferrolite_sql_runtime::engine::inputs::Inputs;
use ferrolite_sql_runtime::engine::rowids::Holder;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::guard::Kind;
use ferrolite_sql_runtime::value::ValueRef;

use super::{Session, Statement, Step};
use crate::database::Database;

/// The hash is keyed, so that no client can construct a collision.
static KEYS: LazyLock<[RandomState; 2]> = LazyLock::new(Default::default);

/// The rowids that a transaction has reserved.
#[derive(Debug)]
pub struct Reservation {
    holder: Arc<Holder>,
    /// The commits of the database when the transaction began.
    commits: u64,
}

/// One run of a statement, as far as it went.
#[derive(Debug)]
pub struct Recording {
    /// `None` during a step.
    inputs: Option<Inputs>,
    digest: Digest,
    steps: u64,
    outcome: Option<Outcome>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Done,
    /// The error depends only on the statement and the data.
    Failed,
}

#[derive(Debug)]
struct Digest([DefaultHasher; 2]);

impl Digest {
    fn add(&mut self, value: impl Hash) {
        self.0.iter_mut().for_each(|it| value.hash(it));
    }

    fn finish(&self) -> [u64; 2] {
        self.0.each_ref().map(Hasher::finish)
    }
}

impl Database {
    /// Begins to reserve rowids for a transaction.
    #[must_use]
    pub fn reservation(&self) -> Reservation {
        Reservation {
            holder: self.reservations.holder(),
            commits: self.view().commits(),
        }
    }
}

impl Reservation {
    /// Must precede each replay of the transaction. After an early one, the transaction continues with the write lock.
    pub fn begin_replay(&self, is_early: bool) {
        self.holder.begin_replay(is_early);
    }

    /// Returns whether the transaction has had `database` to itself. The caller holds the write lock.
    #[must_use]
    pub fn is_alone(&self, database: &Database) -> bool {
        // The view counts a commit before snapshots have it, and the holder only those of sessions.
        database.view().commits() == self.commits && self.holder.is_alone()
    }
}

/// Returns the rowid with which a parameter compares as equal.
pub(super) fn as_rowid(parameter: ValueRef<'_>) -> Option<i64> {
    match parameter {
        ValueRef::Integer(integer) => Some(integer),
        ValueRef::Real(real) => real.to_string().parse().ok(),
        ValueRef::Text(text) => text.parse().ok(),
        ValueRef::Null | ValueRef::Blob(_) => None,
    }
}

impl Recording {
    /// Returns whether the run has produced neither a row nor an outcome.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.steps == 0
    }

    /// Returns whether the run has ended with an error that a replay would repeat.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.outcome == Some(Outcome::Failed)
    }

    /// Returns the memory of the recording.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.inputs.as_ref().map_or(0, Inputs::bytes)
    }

    fn note(&mut self, session: &Session, statement: &Statement, stepped: &Result<Step, Error>) {
        let digest = &mut self.digest;
        match stepped {
            Ok(Step::Row) => {
                for value in statement.row() {
                    match value {
                        ValueRef::Null => digest.add(0_u8),
                        ValueRef::Integer(integer) => digest.add((1_u8, integer)),
                        ValueRef::Real(real) => digest.add((2_u8, real.to_bits())),
                        ValueRef::Text(text) => digest.add((3_u8, text)),
                        ValueRef::Blob(blob) => digest.add((4_u8, blob)),
                    }
                }
            }
            Ok(Step::Done) => {
                digest.add((5_u8, session.changes()));
                digest.add(session.last_insert_rowid());
                self.outcome = Some(Outcome::Done);
            }
            Err(error)
                if error.is_statement_error()
                    || error.code() == code::TOOBIG && matches!(error, Error::Statement { .. }) =>
            {
                digest.add((6_u8, error.code(), error.to_string()));
                self.outcome = Some(Outcome::Failed);
            }
            Err(_) => return,
        }
        self.steps += 1;
    }
}

impl Statement {
    /// Returns whether the statement is BEGIN CONCURRENT. To a session, that is a deferred BEGIN.
    #[must_use]
    pub fn begins_concurrent(&self) -> bool {
        self.marks.concurrent
    }

    /// Returns whether the statement is COMMIT.
    #[must_use]
    pub fn commits(&self) -> bool {
        self.kind == Kind::Commit
    }

    /// Returns whether the statement rolls back the whole transaction.
    #[must_use]
    pub fn rolls_back(&self) -> bool {
        self.kind == Kind::Rollback
    }
}

impl Session {
    /// Returns whether the statement may run in a private engine and again in this session, and has the same result on the same data.
    #[must_use]
    pub fn may_replay(&self, statement: &mut Statement) -> bool {
        if !statement.is_ordinary()
            || statement.pragma.is_some()
            || statement.may_block(&self.functions)
        {
            return false;
        }
        let shape = statement.shape();
        *(shape.may_replay).get_or_init(|| sharing::may_replay(&shape.program))
    }

    /// Gives a private engine the settings and counters of its client's session.
    pub fn stand_in_for(&mut self, client: &Self) {
        let differs = |&(name, _, kind): &(&'static str, i64, settings::Kind)| {
            let value =
                (kind == settings::Kind::Behavioral).then(|| client.client.settings().get(name))?;
            (value != self.client.settings().get(name)).then_some(Change { name, value })
        };
        if *client.client.settings() != *self.client.settings() {
            SETTINGS
                .iter()
                .filter_map(differs)
                .for_each(|it| self.change(it));
            self.set_foreign_key_actions(client.foreign_key_actions());
        }
        self.set_counters(client.counters());
    }

    /// Records the next run of `statement`, which reserves its new rowids.
    pub fn record(&mut self, statement: &mut Statement, reservation: &Reservation) {
        let shows_rowids = !statement.findings.corrections.keeps_rowid;
        self.begin_recording(
            statement,
            Inputs::recording(Arc::clone(&reservation.holder), shows_rowids),
        );
    }

    fn begin_recording(&mut self, statement: &mut Statement, inputs: Inputs) {
        if !self.client.reserves_rowids.swap(true, Ordering::Relaxed) {
            self.client.recompile_statements();
        }
        statement.is_recorded = true;
        *self.recording.get_mut() = Some(Box::new(Recording {
            inputs: Some(inputs),
            digest: Digest(KEYS.each_ref().map(BuildHasher::build_hasher)),
            steps: 0,
            outcome: None,
        }));
    }

    /// Ends the [recording](Self::record) of `statement`.
    pub fn take_recording(&mut self, statement: &mut Statement) -> Option<Box<Recording>> {
        (statement.is_recorded, statement.integers) = (false, Vec::new());
        self.recording.get_mut().take()
    }

    pub(super) fn step_recorded(&self, statement: &mut Statement) -> Result<Step, Error> {
        let mut recording = self.recording.lock();
        let Some(recording) = recording.as_mut() else {
            return self.step_unrecorded(statement);
        };
        if let Some(inputs) = &recording.inputs
            && recording.steps == 0
            && !inputs.is_replay()
        {
            inputs
                .holder()
                .note(&statement.table_use(), &statement.integers);
        }
        let stepped = Inputs::provide(&mut recording.inputs, || self.step_unrecorded(statement));
        recording.note(self, statement, &stepped);
        stepped
    }

    /// Runs a statement, whose parameters are bound, as far as the `recorded` run went and with its time, random numbers and rowids.
    /// Returns whether the results are the same, and the transaction can continue.
    ///
    /// # Errors
    /// Returns the errors of [`step`](Self::step) that do not depend on the data alone.
    pub fn replay(
        &mut self,
        statement: &mut Statement,
        recorded: &Recording,
    ) -> Result<bool, Error> {
        let Some(inputs) = &recorded.inputs else {
            return Ok(false);
        };
        if self.private.is_none() {
            self.replayed = Some(Arc::clone(inputs.holder()));
        }
        self.begin_recording(statement, inputs.replaying());
        let mut stepped = Ok(Step::Row);
        for _ in 0..recorded.steps {
            stepped = self.step(statement);
            if stepped != Ok(Step::Row) {
                break;
            }
        }
        let replayed = self.take_recording(statement);
        let reset = statement.reset();
        statement.clear_bindings();
        if !replayed.as_ref().is_some_and(|it| it.has_failed()) {
            stepped.and(reset)?;
        }
        let result = |it: &Recording| (it.steps, it.outcome, it.digest.finish());
        let is_same = replayed.is_some_and(|it| {
            result(&it) == result(recorded) && it.inputs.is_some_and(|it| it.fits_gaps(inputs))
        });
        Ok(is_same && self.in_transaction() && !self.is_aborted())
    }

    /// Follows the first step of a statement, while a concurrent transaction is open.
    #[cold]
    pub(super) fn note_order_reads(&self, statement: &mut Statement) {
        if self.private.is_none() && (self.has_write_lock() || self.in_transaction()) {
            self.read_by_rowid
                .lock()
                .extend(&statement.table_use().by_rowid);
        }
    }

    /// Returns whether the open transaction is a replay that has put a row below rows of others. It may then only commit or roll back.
    #[must_use]
    pub fn has_filled_gap(&self) -> bool {
        self.replayed.as_ref().is_some_and(|it| it.has_filled_gap())
    }

    /// Runs when rows of the transaction may have been rolled back.
    pub(super) fn forget_gaps(&self) {
        self.replayed.iter().for_each(|it| it.forget_gaps());
    }

    /// Returns the version of the newest schema. The session has no snapshot.
    #[must_use]
    pub fn newest_schema_version(&self) -> u32 {
        self.connection.maybe_update_schema();
        self.schema_version()
    }

    /// Rolls back the client's transaction, even if the engine has ended it. Its statements fail with `error` until ROLLBACK, COMMIT or
    /// BEGIN ends it.
    pub fn fail_transaction(&self, error: Error) {
        self.end_in_engine();
        self.transaction.lose(Some(error));
    }
}
