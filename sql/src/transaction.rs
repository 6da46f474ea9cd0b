//! A transaction ends when its client ends it, whatever fails in it.
//!
//! SQLite undoes a statement that fails and leaves its transaction open. The engine does so for constraints; for many other
//! errors, malformed JSON or an integer overflow, it rolls back the whole transaction without a word, and what the client
//! sends next, still for that transaction, would be committed by itself. So:
//!
//! - A query in a transaction runs as a *nested* statement, like the queries that the engine makes for itself: an error of such
//!   a statement is left to whoever began it, and a query leaves nothing to undo.
//! - A change that calls functions has a journal to be undone from, also where the engine would do without because it changes
//!   one row only. Others, the ordinary INSERT among them, are spared the cost: they fail by their constraints alone.
//! - A transaction in which nothing was done so far is begun anew.
//! - What is left (failed I/O, a full disk, a change of the schema that the engine has lost track of) *loses* the transaction:
//!   it is rolled back, and to the client it is still open. Nothing is taken for it but ROLLBACK. COMMIT fails, and ends it
//!   as well: drivers take a transaction for over once they have sent COMMIT, whatever the answer, and give the connection to
//!   somebody else. A lost transaction has nothing left that another writer could disturb, so it gives up the write lock at once.
//! - A transaction that has only read, and whose snapshot was given up, is over, and its client is told to begin again. What it
//!   reads now it reads as it is now; but it writes nothing before it has shown, with BEGIN, ROLLBACK or COMMIT, that it knows.
//!
//! Only an error that the client itself has asked to end the transaction, with `OR ROLLBACK` or `RAISE(ROLLBACK)`, does that,
//! as in SQLite.

use std::sync::atomic::{AtomicBool, Ordering};

use limbo_core::vdbe::insn::Insn;
use limbo_core::{Connection, PreparedProgram};
use turso_parser::ast::ResolveType;

use crate::error::{Error, code};
use crate::guard::Kind;

/// What the engine does not know of a client's transaction.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    /// It was rolled back because of an error, and its client has not ended it yet.
    lost: AtomicBool,
    /// Its snapshot was given up, and its client has not shown that it knows.
    outdated: AtomicBool,
    /// It has been told.
    is_notified: AtomicBool,
    /// Nothing but queries has succeeded since it was begun.
    unchanged: AtomicBool,
}

/// What an error has made of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrorEffect {
    /// It goes on.
    Open,
    /// The client has wished for its end.
    Over,
    /// The engine has ended it, and nothing was done in it.
    Restart,
    /// See the [module](self).
    Lost,
}

impl Transaction {
    pub(crate) fn is_lost(&self) -> bool {
        self.lost.load(Ordering::Relaxed)
    }

    pub(crate) fn is_outdated(&self) -> bool {
        self.outdated.load(Ordering::Relaxed)
    }

    /// It was rolled back because of an error.
    pub(crate) fn lose(&self) {
        self.lost.store(true, Ordering::Relaxed);
    }

    /// It was rolled back because its snapshot was given up.
    pub(crate) fn outdate(&self, is_notified: bool) {
        self.is_notified.store(is_notified, Ordering::Relaxed);
        self.outdated.store(true, Ordering::Relaxed);
    }

    /// The client has ended it, or is gone.
    pub(crate) fn end(&self) {
        self.lost.store(false, Ordering::Relaxed);
        self.outdated.store(false, Ordering::Relaxed);
    }

    /// A statement was run; `began` is whether it has begun the transaction.
    pub(crate) fn ran(&self, kind: Kind, began: bool) {
        if began || kind != Kind::Query {
            self.unchanged.store(began, Ordering::Relaxed);
        }
    }

    /// Whether a statement is to be run. If the client goes on with a transaction that is no more, it is not.
    pub(crate) fn admit(&self, kind: Kind, writes: bool) -> Result<Admitted, Error> {
        let (is_lost, is_outdated) = (self.is_lost(), self.is_outdated());
        if !is_lost && !is_outdated {
            return Ok(Admitted::Run);
        }
        let message = match kind {
            Kind::Rollback => {
                self.end();
                return Ok(Admitted::Done);
            }
            Kind::Begin | Kind::BeginWrite if is_outdated => {
                self.end();
                return Ok(Admitted::Run);
            }
            Kind::Commit => {
                self.end();
                "cannot commit - the transaction was rolled back when one of its statements failed, and nothing of it is kept; begin again"
            }
            _ if is_outdated && !writes && self.is_notified.swap(true, Ordering::Relaxed) => {
                return Ok(Admitted::Run);
            }
            _ => {
                "the transaction was rolled back when one of its statements failed, and nothing of it is kept; send ROLLBACK, and begin again"
            }
        };
        Err(if is_outdated {
            Error::SnapshotTooOld
        } else {
            Error::statement(code::ABORT_ROLLBACK, message)
        })
    }

    /// What has become of an open transaction after `error`; `is_open` is whether it still is to the engine.
    pub(crate) fn error_effect(&self, kind: Kind, error: &Error, is_open: bool) -> ErrorEffect {
        let spared = match error {
            Error::Refused(_)
            | Error::Busy
            | Error::Interrupted
            | Error::AllowanceExceeded
            | Error::Limit(_)
            // Nothing is taken any more, and nothing is committed.
            | Error::Closed => true,
            // The lower byte is the primary result code.
            Error::Statement { code, .. } => matches!(
                code & 0xff,
                code::AUTH
                    | code::ERROR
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
            (false, _) if self.unchanged.load(Ordering::Relaxed) => ErrorEffect::Restart,
            _ => ErrorEffect::Lost,
        }
    }
}

/// What is to be done with a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admitted {
    Run,
    /// Nothing: what it asks for is so.
    Done,
}

/// While it lives, the engine takes what runs for a part of something larger, which deals with its errors.
pub(crate) struct Nested<'a>(&'a Connection);

impl<'a> Nested<'a> {
    /// For a query in a transaction; none if the engine has yet to take the snapshot, which is not for a part to do.
    pub(crate) fn query(connection: &'a Connection) -> Option<Self> {
        let has_snapshot = connection.get_pager().holds_read_lock();
        has_snapshot.then(|| Self::part(connection))
    }

    pub(crate) fn part(connection: &'a Connection) -> Self {
        connection.start_nested();
        Self(connection)
    }
}

impl Drop for Nested<'_> {
    fn drop(&mut self) {
        self.0.end_nested();
    }
}

/// Whether a change may fail by more than its constraints, or the engine gives it a statement journal anyway.
pub(crate) fn needs_journal(program: &PreparedProgram) -> bool {
    // With OR IGNORE and its like, no constraint undoes the statement. A key that is no number does.
    let conflict = program.resolve_type != ResolveType::Abort;
    let may_fail = |insn: &Insn| match insn {
        // Only the journal undoes the count of rows whose parent may come later.
        Insn::Function { .. } | Insn::AggStep { .. } | Insn::FkCounter { .. } => true,
        Insn::MustBeInt { .. } => conflict,
        _ => false,
    };
    program.needs_stmt_subtransactions.load(Ordering::Relaxed) || contains(program, may_fail)
}

/// Whether a program counts rows whose parent may come later.
pub(crate) fn counts_children(program: &PreparedProgram) -> bool {
    contains(program, |insn| matches!(insn, Insn::FkCounter { .. }))
}

/// Whether a program may fail because something is no integer.
pub(crate) fn converts(program: &PreparedProgram) -> bool {
    contains(program, |insn| matches!(insn, Insn::MustBeInt { .. }))
}

/// Whether a program runs a trigger or a foreign key action.
pub(crate) fn calls(program: &PreparedProgram) -> bool {
    contains(program, |insn| matches!(insn, Insn::Program { .. }))
}

/// Whether a program has a loop.
pub(crate) fn loops(program: &PreparedProgram) -> bool {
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

fn contains(program: &PreparedProgram, wanted: impl Fn(&Insn) -> bool) -> bool {
    program.insns.iter().any(|(insn, _)| wanted(insn))
}
