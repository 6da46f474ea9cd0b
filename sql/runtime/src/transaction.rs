//! Transaction state: a transaction ends only when its client ends it, whatever fails in it.
//!
//! SQLite undoes a failed statement and leaves its transaction open. The engine does so for constraints. For many other
//! errors, such as malformed JSON or an integer overflow, it silently rolls back the whole transaction, and the
//! client's next statements would be autocommitted. Therefore:
//!
//! - A query in a transaction runs as a *nested* statement, like the engine's internal queries. The engine leaves the
//!   errors of such a statement to its caller, and a query has nothing to undo.
//! - A write that calls functions gets a statement journal, even where the engine would omit it because only one row
//!   changes. Other writes, including the ordinary INSERT, avoid that cost because only their constraints can fail.
//! - A transaction that has not changed anything yet is restarted, unless that could give it another snapshot.
//! - The remaining errors (failed I/O, a full disk, a schema change that leaves the engine's schema stale) abort the
//!   transaction, which is then called *lost*. So does the expiry of its snapshot. It is rolled back but remains open
//!   for the client, whose statements [fail until it ends the transaction](ferrolite_sql_text::transaction). A lost
//!   transaction has no state that another writer could disturb, so it releases the write lock at once.
//! - The error for a lost snapshot requests a restart, so BEGIN also ends such a transaction, and begins the next.
//!
//! As in SQLite, an error ends the transaction only if the client has requested that with `OR ROLLBACK` or
//! `RAISE(ROLLBACK)`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ferrolite_sql_bytecode::programs::{self, Handle};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_text::transaction::{Control, Savepoints};
use limbo_core::{Connection, Func, LimboError, Statement, TEMP_DB_ID};
use parking_lot::Mutex;
use turso_parser::ast::ResolveType;

use crate::error::{Error, code};
use crate::guard::Kind;

/// The state of a client's transaction that the engine does not track.
#[derive(Debug, Default)]
pub struct Transaction {
    /// The transaction was rolled back, and its client has not ended it yet.
    lost: AtomicBool,
    /// The error for the statements of a transaction that has lost its snapshot.
    expiry: Mutex<Option<Error>>,
    /// Only queries have succeeded since the transaction began.
    unchanged: AtomicBool,
    /// The transaction can be restarted if the engine rolls it back during the running statement.
    may_restart: AtomicBool,
    pub savepoints: Mutex<Savepoints>,
}

/// The effect of an error on a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorEffect {
    /// The transaction continues.
    Open,
    /// The transaction has ended at the client's request.
    Over,
    /// The engine has ended the transaction, which had not changed anything.
    Restart,
    /// See the [module documentation](self).
    Lost,
}

impl Transaction {
    pub fn is_lost(&self) -> bool {
        self.lost.load(Ordering::Relaxed)
    }

    /// Whether the transaction is lost because its snapshot is.
    pub fn is_expired(&self) -> bool {
        self.is_lost() && self.expiry.lock().is_some()
    }

    pub fn is_unchanged(&self) -> bool {
        self.unchanged.load(Ordering::Relaxed)
    }

    /// Records a rollback that the client has not requested. `expiry` is the error if the snapshot was lost.
    pub fn lose(&self, expiry: Option<Error>) {
        *self.expiry.lock() = expiry;
        self.lost.store(true, Ordering::Relaxed);
    }

    /// Records that the client has ended the transaction or has disconnected.
    pub fn end(&self) {
        self.lost.store(false, Ordering::Relaxed);
    }

    pub fn may_restart(&self) -> bool {
        self.may_restart.load(Ordering::Relaxed)
    }

    pub fn allow_restart(&self, is_allowed: bool) {
        self.may_restart.store(is_allowed, Ordering::Relaxed);
    }

    /// Records that a statement has run. `began` is whether it began the transaction.
    pub fn ran(&self, kind: Kind, began: bool) {
        if began || kind != Kind::Query {
            self.unchanged.store(began, Ordering::Relaxed);
        }
    }

    /// Whether the statement `sql` commits the transaction.
    pub fn commits(&self, sql: &str) -> bool {
        Control::of(sql).is_some_and(|(control, _)| self.savepoints.lock().commits(&control))
    }

    /// Records a transaction control statement that has run. `was_open` is whether a transaction was open before it.
    pub fn controlled(&self, kind: Kind, sql: &str, was_open: bool) {
        let control = match kind {
            Kind::Control => Control::of(sql),
            _ => None,
        };
        match control {
            Some((control, _)) => self.savepoints.lock().ran(&control, was_open),
            None => *self.savepoints.lock() = Savepoints::default(),
        }
    }

    /// Decides whether the statement `sql` may run in a lost transaction.
    #[cold]
    pub fn admit(&self, sql: &str) -> Result<Admitted, Error> {
        let control = Control::of(sql).map(|(control, _)| control);
        let expiry = self.expiry.lock().clone();
        if expiry.is_some() && control == Some(Control::Begin) {
            self.end();
            return Ok(Admitted::Run);
        }
        let outcome = self.savepoints.lock().in_aborted(control.as_ref());
        if outcome.ends {
            self.end();
        }
        if outcome.succeeds {
            return Ok(Admitted::Done);
        }
        let message = if outcome.ends {
            "cannot commit - the transaction was rolled back when one of its statements failed, and none of its \
             changes were kept; retry the transaction"
        } else {
            "the transaction was rolled back when one of its statements failed, and none of its changes were kept; \
             send ROLLBACK and retry the transaction"
        };
        Err(expiry.unwrap_or_else(|| Error::statement(code::ABORT_ROLLBACK, message)))
    }

    /// Returns the effect of `error` on an open transaction. `is_open` is whether the engine still has the transaction
    /// open.
    pub fn error_effect(&self, kind: Kind, error: &Error, is_open: bool) -> ErrorEffect {
        let spared = match error {
            Error::Refused(_)
            | Error::Busy
            | Error::Interrupted
            | Error::AllowanceExceeded
            | Error::Limit(_)
            // No further statement is accepted, and nothing is committed.
            | Error::Closed => true,
            // The lower byte is the primary result code.
            Error::Statement { code, .. } => matches!(
                code & 0xff,
                code::AUTH
                    | code::ERROR
                    | code::CANTOPEN
                    | code::BUSY
                    | code::LOCKED
                    | code::READONLY
                    | code::SCHEMA
                    | code::TOOBIG
                    | code::CONSTRAINT
                    | code::MISMATCH
                    | code::RANGE
            ),
            _ => false,
        };
        match (is_open, spared) {
            (true, true) => ErrorEffect::Open,
            _ if matches!(kind, Kind::Commit | Kind::Rollback) => ErrorEffect::Over,
            (false, _) if error.code() & 0xff == code::CONSTRAINT => ErrorEffect::Over,
            (false, _) if self.may_restart() => ErrorEffect::Restart,
            _ => ErrorEffect::Lost,
        }
    }
}

/// How an admitted statement is handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admitted {
    Run,
    /// The statement need not run, because its effect is already in place.
    Done,
}

/// A guard under which the engine treats statements as nested, and leaves their errors to the caller.
pub struct Nested<'a>(&'a Connection);

impl<'a> Nested<'a> {
    /// Nests a query in a transaction. Returns `None` if the snapshot has yet to be taken, which a nested statement
    /// does not do.
    pub fn query(connection: &'a Connection) -> Option<Self> {
        let has_snapshot = connection.get_pager().holds_read_lock();
        has_snapshot.then(|| Self::part(connection))
    }

    pub fn part(connection: &'a Connection) -> Self {
        connection.start_nested();
        Self(connection)
    }
}

impl Drop for Nested<'_> {
    fn drop(&mut self) {
        self.0.end_nested();
    }
}

/// The name of the functions that are added to a program and cannot fail.
pub const INFALLIBLE_FUNCTION: &str = "ferrolite_infallible";

/// Whether an instruction calls a function that can fail.
pub(crate) fn is_fallible_call(insn: &Insn) -> bool {
    matches!(insn, Insn::Function { func, .. }
        if !matches!(&func.func, Func::External(it) if it.name == INFALLIBLE_FUNCTION))
}

/// Returns whether a write can fail for reasons other than its constraints, or the engine gives it a statement journal
/// anyway.
pub fn needs_journal(program: &PreparedProgram) -> bool {
    // With OR IGNORE and similar clauses no constraint undoes the statement, but a non-numeric rowid does.
    let conflict = program.resolve_type != ResolveType::Abort;
    let may_fail = |insn: &Insn| match insn {
        // Only the journal restores the count of deferred foreign key violations.
        Insn::AggStep { .. } | Insn::FkCounter { .. } => true,
        Insn::MustBeInt { .. } => conflict,
        Insn::TypeCheck { .. } => loops(program),
        _ => is_fallible_call(insn),
    };
    program.needs_stmt_subtransactions.load(Ordering::Relaxed) || contains(program, may_fail)
}

/// Returns whether a program counts deferred foreign key violations.
pub fn counts_children(program: &PreparedProgram) -> bool {
    contains(program, |insn| matches!(insn, Insn::FkCounter { .. }))
}

/// Returns whether a program can fail because of the type of a value.
pub fn converts(program: &PreparedProgram) -> bool {
    contains(program, |insn| {
        matches!(insn, Insn::MustBeInt { .. } | Insn::TypeCheck { .. })
    })
}

/// Whether a program runs a trigger or a foreign key action.
pub fn calls(program: &PreparedProgram) -> bool {
    contains(program, |insn| matches!(insn, Insn::Program { .. }))
}

/// Whether a program has a loop.
pub fn loops(program: &PreparedProgram) -> bool {
    contains(program, |insn| {
        matches!(
            insn,
            Insn::Next { .. }
                | Insn::Prev { .. }
                | Insn::VNext { .. }
                | Insn::SorterNext { .. }
                | Insn::Yield { .. }
                | Insn::RowSetRead { .. }
                | Insn::HashNext { .. }
        )
    })
}

/// Whether a query reads no table, and cannot fail.
pub fn is_trivial(program: &PreparedProgram) -> bool {
    !loops(program)
        && !converts(program)
        && !contains(program, |it| {
            matches!(it, Insn::Transaction { .. }) || is_fallible_call(it)
        })
}

fn contains(program: &PreparedProgram, wanted: impl Fn(&Insn) -> bool) -> bool {
    programs::instructions(program).any(wanted)
}

/// Prepares a query that runs as part of the current statement.
pub fn part(connection: &Arc<Connection>, query: &str) -> Result<Statement, LimboError> {
    let statement = connection.prepare_internal(query)?;
    let journal = &statement
        .get_program()
        .prepared()
        .needs_stmt_subtransactions;
    // The query only reads, so it needs no statement journal.
    journal.store(false, Ordering::Relaxed);
    Ok(statement)
}

/// Runs a BEGIN statement that is not a client's.
pub fn begin(connection: &Arc<Connection>, sql: &str) -> Result<(), LimboError> {
    without_attached_locks(connection.prepare(sql)?)?.run_ignore_rows()
}

/// Keeps BEGIN IMMEDIATE from locking attached databases, which would bypass their write queues.
pub fn without_attached_locks<S: Handle>(statement: S) -> Result<S, LimboError> {
    let locks = |insn: &Insn| matches!(insn, Insn::Transaction { db, .. } if *db > TEMP_DB_ID);
    let program = statement.get().get_program().prepared();
    if !contains(program, locks) || !contains(program, |it| matches!(it, Insn::AutoCommit { .. })) {
        return Ok(statement);
    }
    programs::with_program(statement, |mut program| {
        for insn in programs::instructions_mut(Arc::make_mut(&mut program)) {
            if locks(insn) {
                *insn = Insn::Noop;
            }
        }
        Ok(program)
    })
}
