//! A client's session on an open database: runs statements and determines what their responses must wait for.
//!
//! The session has an [engine](super::engines) only while a statement runs or a transaction is open, unless the client has state that
//! [needs one](borrowing) of its own. In between, it keeps the client's counters and settings.
//!
//! Most statements are small, such as a lookup by key or a single insert. Moving them to another thread and back would
//! cost several times their work, so they run [inline](ExecutionMode::Inline) on the network thread that read the
//! request. A long statement must not, because it would delay other clients and nodes. An inline statement therefore
//! has an allowance of instructions and time. If it exceeds that, it is interrupted, undone, and restarted on a
//! [blocking thread](ExecutionMode::Blocking). Its plan remembers that it is heavy.
//!
//! [Permits](crate::scheduling::permits) limit how many statements run on blocking threads at once.
//!
//! Inside a transaction, an inline write gets a statement journal, so that it can be undone alone.
//!
//! Every statement goes through one synchronous function, [`attempt`](ClientSession::attempt), on whichever thread it runs.

mod admission;
pub(crate) mod attachments;
mod attempt;
mod borrowing;
mod compilation;
mod concurrent;
mod ending;
mod memory;
mod routing;
mod rows;
mod transaction;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ferrolite_sql::{ClientState, Error, Functions, Slice};

use self::attachments::Links;
pub(super) use self::compilation::Uncompiled;
use self::concurrent::Concurrency;
pub(super) use self::ending::Ending;
use self::memory::SessionMemory;
pub(super) use self::rows::Parts;
use self::transaction::{Prediction, Transaction};
use super::engines::{Engine, Engines, Member, Supervisor};
use super::failure::Failure;
use super::interrupts::Interrupts;
use super::meter::Meter;
use super::params::Params;
use super::plans::{Plan, Plans};
use super::route::Routes;
use super::snapshots::{HeldSnapshot, WRITES, is_too_old};
use super::statements::Statements;
pub(crate) use super::streaming::Effect;
use super::text::Text;
use super::waiting::Blocked;
use crate::databases::follower_reads::Attached;
use crate::databases::live::LiveDatabase;
use crate::replica::handle::Handle;
use crate::replica::tracked::TrackedRequest;
use crate::scheduling::working::Working;
use crate::thresholds::Thresholds;

/// See the [module](self).
pub(crate) struct ClientSession {
    /// The engine of the open transaction, or the client's own. An attempt takes it out.
    engine: Option<Box<Engine>>,
    /// The client's counters and settings, while it has no engine.
    state: ClientState,
    concurrency: Concurrency,
    engines: Arc<Engines>,
    /// Absent while the client rests.
    member: Option<Member>,
    /// The database's, unless the client's statements may have another meaning than those of others.
    plans: Arc<Plans>,
    pub(super) statements: Statements,
    pub(crate) database: Arc<LiveDatabase>,
    /// Set on a follower, where everything that is read is committed.
    pub(crate) attached: Option<Attached>,
    handle: Handle,
    pub(super) monitor: Arc<Monitor>,
    pub(super) transaction: Transaction,
    prediction: Prediction,
    pub(super) meter: Meter,
    memory: SessionMemory,
    pub(crate) thresholds: Thresholds,
    /// Tests assert that a statement has reached its route.
    pub(crate) taken_routes: Routes,
    /// The functions of the node and of the client, if that has defined any.
    functions: Option<Arc<Functions>>,
    /// Whether reads must be linearizable.
    pub(super) linearizable: bool,
    /// The client has asked for [counted text](ferrolite_wire::COUNTED_TEXT_FLAGS) in rows.
    pub(crate) accepts_counted_text: bool,
    /// The client may not write.
    pub(super) refuses_writes: bool,
    /// The current statement runs without foreign keys.
    pub(crate) skips_foreign_keys: bool,
    /// The user name that the change feed reports.
    pub(super) user: Option<Arc<str>>,
    /// Set while a request with a ticket runs.
    pub(super) tracked: Option<Arc<TrackedRequest>>,
    /// The last statement and its transaction were read-only.
    pub(super) only_read: bool,
    /// The version of the schema for which a statement was last compiled without running.
    pub(super) schema_version: u32,
}

/// The part of a session that an engine consults while it runs a statement.
pub(crate) struct Monitor {
    database: Arc<LiveDatabase>,
    interrupts: Arc<Interrupts>,
    /// The value of [`LiveDatabase::snapshots`] before the current transaction took its snapshot.
    began: Arc<AtomicU64>,
    /// The running statement has returned more rows than may be buffered until its commit.
    has_overflowed: AtomicBool,
    /// Holds the worker permit of a long statement while it runs.
    pub(super) working: Arc<Working>,
    /// The databases of the cluster that the client has added with ATTACH.
    pub(super) links: Links,
}

impl Supervisor for Monitor {
    fn must_stop(&self) -> bool {
        self.working.make_way();
        self.has_overflowed.load(Ordering::Relaxed)
            || self.interrupts.pending()
            || is_too_old(&self.database, &self.began)
            || self.database.sql.is_closed()
            || self.links.interrupts()
    }

    fn note_large_allocation(&self) {
        self.interrupts.note_large_allocation();
    }
}

impl Monitor {
    fn has_revoked_snapshot(&self) -> bool {
        is_too_old(&self.database, &self.began) || self.links.has_revoked_snapshot()
    }
}

/// A statement that a client has sent.
#[derive(Debug, Clone)]
pub(super) struct Call {
    pub(super) text: Text,
    /// Absent until the statement has been found or compiled.
    pub(super) plan: Option<Arc<Plan>>,
    pub(super) params: Arc<Params>,
}

/// The kind of thread on which a statement runs. See the [module](self).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExecutionMode {
    /// On a network thread, which must not be occupied for long.
    Inline,
    /// On a thread that may block.
    Blocking,
}

/// The result of one attempt to run a statement.
pub(crate) type RunResult<T> = Result<Ended<T>, Blocked>;

/// A statement that has completed, successfully or with an error.
#[derive(Debug)]
pub(crate) struct Ended<T> {
    pub(super) result: Result<T, Error>,
    pub(super) ending: Ending,
    /// Set if only a slice has completed, so that the statement must run again.
    pub(super) next_slice: Option<Slice>,
}

impl ClientSession {
    /// Opens a database on the leader, and starts a session on it. Blocks on the disk.
    pub(crate) fn new(
        handle: &Handle,
        name: &str,
        interrupts: Arc<Interrupts>,
    ) -> Result<Self, Failure> {
        Self::on(handle, handle.open_database(name)?, None, interrupts)
    }

    /// Starts a session on an open database. `attached` is set on a follower. Blocks on the disk.
    pub(super) fn on(
        handle: &Handle,
        database: Arc<LiveDatabase>,
        attached: Option<Attached>,
        interrupts: Arc<Interrupts>,
    ) -> Result<Self, Failure> {
        if database.sql.is_closed() {
            return Err(Error::Closed.into());
        }
        let memory = &handle.store.memory;
        let engines = Engines::of(&database, &memory.account)?;
        engines.warm_up(&database.sql, &memory.prepared)?;
        Ok(Self {
            engine: None,
            state: ClientState::default(),
            concurrency: Concurrency::default(),
            member: Some(engines.join()),
            plans: Arc::clone(&engines.plans),
            engines,
            statements: Statements::new(&memory.prepared),
            monitor: Arc::new(Monitor {
                database: Arc::clone(&database),
                interrupts,
                began: Arc::new(AtomicU64::new(WRITES)),
                has_overflowed: AtomicBool::new(false),
                working: Arc::default(),
                links: Links::default(),
            }),
            database,
            attached,
            handle: handle.clone(),
            transaction: Transaction::default(),
            prediction: Prediction::default(),
            meter: Meter::default(),
            memory: SessionMemory::new(&memory.account),
            thresholds: handle.store.thresholds,
            taken_routes: Routes::NONE,
            functions: None,
            linearizable: true,
            accepts_counted_text: false,
            refuses_writes: true,
            skips_foreign_keys: false,
            user: None,
            tracked: None,
            only_read: true,
            schema_version: 0,
        })
    }

    /// The snapshot of the current transaction or statement.
    pub(super) fn held(&self) -> HeldSnapshot {
        HeldSnapshot::new(&self.database, &self.monitor.began).with(self.monitor.links.held())
    }

    /// Whether the open transaction may hold a snapshot that can be revoked.
    pub(super) fn may_hold_snapshot(&self) -> bool {
        self.sql().is_some_and(may_hold_snapshot)
    }

    /// Whether the open transaction will take no further snapshot of this database.
    pub(super) fn needs_no_freshness(&self) -> bool {
        // The first condition implies that a statement of this transaction has met the bound.
        (self.sql())
            .is_some_and(|it| self.transaction.has_snapshot && it.has_snapshot() || it.is_aborted())
    }

    /// Whether a transaction is open that holds nothing but a snapshot of this database.
    pub(super) fn has_only_read(&self) -> bool {
        self.sql().is_some_and(|sql| {
            sql.in_transaction()
                && !(self.transaction.is_write
                    || sql.has_write_lock()
                    || self.concurrency.is_open())
                && !(sql.is_aborted() || sql.has_attachments())
        })
    }

    /// Aborts an idle transaction whose snapshot was revoked.
    pub(super) fn end_if_revoked(&mut self) {
        if let Some(mut engine) = self.engine.take() {
            self.expire_if_revoked(&mut engine);
            self.note_attached_snapshots(&engine.sql, false);
            self.engine = Some(engine);
        }
    }

    fn expire_if_revoked(&self, engine: &mut Engine) {
        if self.monitor.has_revoked_snapshot() && may_hold_snapshot(&engine.sql) {
            engine.sql.expire_snapshot(false);
            engine.sql.settle(drop);
        }
    }

    /// Whether the open transaction, if there is one, has done too much for a network thread to commit or replay it.
    fn has_worked_long(&self) -> bool {
        self.transaction.instructions > self.thresholds.light_instructions
    }

    /// The instruction allowance in this mode.
    pub(super) fn allowance(&self, mode: ExecutionMode) -> Option<u64> {
        (mode == ExecutionMode::Inline).then_some(self.thresholds.inline_instructions)
    }

    /// Starts the bookkeeping for a new transaction, unless one is open.
    fn begin(&mut self, engine: &mut Engine) {
        let is_open = engine.sql.in_transaction();
        if is_open {
            self.expire_if_revoked(engine);
        }
        let sql = &engine.sql;
        self.note_attached_snapshots(sql, true);
        if !is_open || sql.is_aborted() {
            // The statement may begin the next transaction.
            self.transaction = Transaction {
                is_write: is_open && self.transaction.is_write,
                ..Transaction::default()
            };
        }
        self.transaction.is_confirmed =
            self.transaction.is_confirmed && self.has_all_snapshots(sql);
        if sql.has_write_lock() {
            // A statement that exceeded its inline allowance has kept it.
            self.monitor.began.store(WRITES, Ordering::Release);
        } else if !is_open || !sql.has_snapshot() {
            (self.monitor.began).store(self.database.snapshots(), Ordering::Release);
        }
    }
}

fn may_hold_snapshot(sql: &ferrolite_sql::Session) -> bool {
    sql.in_transaction()
        && !sql.is_aborted()
        && (!sql.has_write_lock() && sql.has_snapshot() || sql.has_attachments())
}
