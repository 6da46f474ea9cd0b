//! The engine sessions of a database, which its clients borrow for one transaction at a time.
//!
//! A session of the SQL engine has its own compiled statements and its own page cache, and each commit empties the caches of all other
//! sessions. With one session for each connection, nearly every statement would thus find cold pages. An [`Engine`] therefore belongs to the
//! database, and is one of these:
//!
//! | Engine | Runs | Stays warm because |
//! |---|---|---|
//! | The writer | whatever holds the write lock, and everything else while clients do not overlap | no other engine commits |
//! | A spare | other transactions and statements | it keeps its programs |
//! | A sandbox | a [concurrent transaction](super::concurrent) | it keeps its programs |
//!
//! A client brings its counters and settings, and takes them away again. Any other state, such as a temporary table, makes the engine
//! [its own](Engine::adopt) for good, so nothing of one client reaches the next.
//!
//! There are no more idle spares than active clients. When the last client leaves or rests, only the writer and one sandbox stay.

mod programs;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

use ferrolite_memory::Account;
use ferrolite_sql::{BorrowedThread, Database, Error, Growth, Session};
use parking_lot::Mutex;

pub(crate) use self::programs::Program;
use self::programs::Programs;
use super::failure::Failure;
use super::plans::{Plan, Plans};
use crate::databases::live::LiveDatabase;
use crate::replica::handle::Handle;
use crate::scheduling::erased::detach;
use crate::scheduling::prepared_memory::PreparedMemory;

const MAX_IDLE_SANDBOXES: usize = 32;
/// A database counts as contended for this many statements after two clients have overlapped.
const CONTENDED_STATEMENTS: u32 = 256;
/// The writer's page cache may grow after this many statements.
const STATEMENTS_BEFORE_ENLARGING: u32 = 128;
/// A long statement counts as this many.
const LONG_STATEMENT: u32 = 32;

/// The client for which an engine runs statements.
pub(super) trait Supervisor: Send + Sync {
    /// Whether the running statement must stop.
    fn must_stop(&self) -> bool;

    fn note_large_allocation(&self);
}

/// See the [module](self).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The writer of this epoch. It becomes a spare when another engine takes its place.
    Writer(u64),
    Spare,
    Sandbox,
    /// The engine has state of one client, and never returns to the database.
    Own,
}

/// A session of the SQL engine, and its compiled statements.
pub(crate) struct Engine {
    pub(crate) sql: Session,
    pub(super) programs: Programs,
    role: Role,
    /// Read by the session's callbacks.
    supervisor: Arc<Mutex<Option<Arc<dyn Supervisor>>>>,
    /// Counts the engine as [lent](Engines::loans).
    loan: Option<Arc<()>>,
    /// The value of [`Idle::generation`] before it was created.
    generation: u64,
    statements: u32,
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Engine({:?})", self.role)
    }
}

impl Engine {
    pub(super) fn role(&self) -> Role {
        self.role
    }

    /// Takes the engine from its database.
    pub(super) fn adopt(&mut self) {
        if self.role != Role::Own {
            (self.role, self.loan, self.statements) = (Role::Own, None, 0);
        }
    }

    pub(super) fn supervise(&self, supervisor: Arc<dyn Supervisor>) {
        *self.supervisor.lock() = Some(supervisor);
    }

    /// Takes the program of `plan` out of the cache, or compiles it.
    pub(super) fn program(
        &mut self,
        plan: &Arc<Plan>,
        allowance: Option<u64>,
    ) -> Result<Box<Program>, Error> {
        match self.programs.take(plan) {
            Some(program) => Ok(program),
            None => self.compile(plan, allowance),
        }
    }

    pub(super) fn compile(
        &self,
        plan: &Arc<Plan>,
        allowance: Option<u64>,
    ) -> Result<Box<Program>, Error> {
        let mut statement = self.prepare(&plan.sql, allowance)?;
        plan.follow(&mut statement);
        Ok(self.programs.wrap(statement, Arc::clone(plan)))
    }

    /// Compiles the first statement of `sql`. On a borrowed thread, that exceeds any allowance.
    pub(super) fn prepare(
        &self,
        sql: &str,
        allowance: Option<u64>,
    ) -> Result<ferrolite_sql::Statement, Error> {
        if BorrowedThread::is_current() {
            return Err(Error::AllowanceExceeded);
        }
        let prepared = self.sql.prepare_within(sql, allowance)?;
        prepared.ok_or_else(|| Error::Statement {
            code: ferrolite_sql::error::code::ERROR,
            message: "empty statement".to_owned(),
        })
    }

    /// Sizes the page cache for the next statement.
    pub(super) fn size_cache(&mut self, is_long: bool, writes: bool) {
        let weight = if is_long { LONG_STATEMENT } else { 1 };
        self.statements = self.statements.saturating_add(weight);
        let is_in_use = self.statements > STATEMENTS_BEFORE_ENLARGING;
        self.sql.enlarge_cache(match self.role {
            Role::Sandbox => Growth::None,
            _ if is_long && writes => Growth::LargeWrite,
            Role::Writer(_) | Role::Own if is_in_use => Growth::StaysWarm,
            _ => Growth::None,
        });
    }
}

/// What a database keeps for all of its clients.
#[derive(Debug, Default)]
pub(crate) struct Engines {
    pub(super) plans: Arc<Plans>,
    idle: Mutex<Idle>,
    /// Each lent engine has a reference.
    loans: Arc<()>,
    /// The number of statements for which the database still counts as contended.
    contention: AtomicU32,
    /// The memory account knows of the idle engines.
    is_registered: AtomicBool,
}

/// Engines are boxed because they move for each statement.
#[allow(clippy::vec_box)]
type Shelf = Vec<Box<Engine>>;

#[derive(Debug, Default)]
struct Idle {
    writer: Option<Box<Engine>>,
    /// The most recently used come last.
    spares: Shelf,
    sandboxes: Shelf,
    /// Advances when another engine becomes the writer. Zero until there has been one.
    epoch: u64,
    /// Engines of an earlier generation are closed when they return.
    generation: u64,
    members: usize,
}

/// Which engine a client wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wish {
    /// The writer if it is idle, and otherwise a spare.
    Any,
    Writer,
    Spare,
    Sandbox,
}

impl Engines {
    pub(super) fn of(database: &LiveDatabase, account: &Account) -> Result<Arc<Self>, Failure> {
        let engines: Arc<Self> = database.extension().ok_or_else(Failure::engine_failed)?;
        if !engines.is_registered.swap(true, Relaxed) {
            account.add_cache(&engines, Self::release);
        }
        Ok(engines)
    }

    /// Creates an engine, which counts as lent. Blocks on the disk. A sandbox is not created while memory is short.
    pub(super) fn connect(
        &self,
        database: &Arc<Database>,
        memory: &Arc<PreparedMemory>,
        role: Role,
    ) -> Result<Option<Box<Engine>>, Error> {
        let generation = self.idle.lock().generation;
        let sql = match role {
            Role::Sandbox => database.connect_private()?,
            Role::Writer(_) | Role::Spare | Role::Own => Some(database.connect()?),
        };
        let Some(sql) = sql else {
            return Ok(None);
        };
        let supervisor = Arc::<Mutex<Option<Arc<dyn Supervisor>>>>::default();
        let (stops, notes) = (Arc::clone(&supervisor), Arc::clone(&supervisor));
        sql.interrupt_when(move || stops.lock().as_ref().is_some_and(|it| it.must_stop()));
        sql.before_large_allocation(move || {
            notes
                .lock()
                .iter()
                .for_each(|it| it.note_large_allocation());
        });
        Ok(Some(Box::new(Engine {
            sql,
            programs: Programs::new(memory),
            role,
            supervisor,
            loan: Some(Arc::clone(&self.loans)),
            generation,
            statements: 0,
        })))
    }

    /// Like [`connect`](Self::connect), for a spare.
    pub(super) fn connect_spare(
        &self,
        database: &Arc<Database>,
        memory: &Arc<PreparedMemory>,
    ) -> Result<Box<Engine>, Error> {
        (self.connect(database, memory, Role::Spare)?).ok_or(Error::Closed)
    }

    /// Creates the writer, unless the database has had one. Blocks on the disk.
    pub(super) fn warm_up(
        &self,
        database: &Arc<Database>,
        memory: &Arc<PreparedMemory>,
    ) -> Result<(), Error> {
        if self.idle.lock().epoch == 0 {
            let mut engine = self.connect_spare(database, memory)?;
            self.promote(&mut engine);
            self.put_back(engine);
        }
        Ok(())
    }

    /// Records a statement of a client that has borrowed nothing. `is_settled` is whether no commit is in flight.
    pub(super) fn note_statement(&self, is_settled: bool) {
        let before = self.contention.load(Relaxed);
        let now = match is_settled && Arc::strong_count(&self.loans) == 1 {
            true => before.saturating_sub(1),
            false => CONTENDED_STATEMENTS,
        };
        if now != before {
            self.contention.store(now, Relaxed);
        }
    }

    /// Whether clients have lately used the database at the same time. The writer is then left to those that write.
    pub(super) fn is_contended(&self) -> bool {
        self.contention.load(Relaxed) > 0
    }

    /// Lends an idle engine.
    pub(super) fn take(&self, wish: Wish) -> Option<Box<Engine>> {
        let idle = &mut *self.idle.lock();
        let mut engine = match wish {
            Wish::Any => idle.writer.take().or_else(|| idle.spares.pop()),
            Wish::Writer => idle.writer.take(),
            Wish::Spare => idle.spares.pop(),
            Wish::Sandbox => idle.sandboxes.pop(),
        }?;
        engine.loan = Some(Arc::clone(&self.loans));
        Some(engine)
    }

    /// Whether the engine is the writer.
    pub(super) fn is_writer(&self, engine: &Engine) -> bool {
        engine.role == Role::Writer(self.idle.lock().epoch)
    }

    /// Makes a lent engine the writer, because that was not idle when the write lock was granted.
    pub(super) fn promote(&self, engine: &mut Engine) {
        let idle = &mut *self.idle.lock();
        idle.epoch += 1;
        engine.role = Role::Writer(idle.epoch);
        if let Some(mut former) = idle.writer.take() {
            former.role = Role::Spare;
            idle.spares.push(former);
        }
    }

    /// Takes back an engine that has no transaction and no state of its client.
    pub(super) fn put_back(&self, mut engine: Box<Engine>) {
        (*engine.supervisor.lock(), engine.loan) = (None, None);
        let mut idle = self.idle.lock();
        match engine.role {
            _ if engine.generation != idle.generation => {}
            Role::Writer(epoch) if epoch == idle.epoch => return idle.writer = Some(engine),
            Role::Writer(_) | Role::Spare if idle.spares.len() < idle.members => {
                engine.role = Role::Spare;
                return idle.spares.push(engine);
            }
            Role::Sandbox if idle.sandboxes.len() < MAX_IDLE_SANDBOXES => {
                return idle.sandboxes.push(engine);
            }
            _ => {}
        }
        drop(idle);
        close(vec![engine]);
    }

    /// Closes all engines, at the latest when they return. Only new ones load the statistics of ANALYZE.
    pub(super) fn retire(&self) {
        let mut idle = self.idle.lock();
        idle.generation += 1;
        let mut retired = idle.take_all_but_writer();
        retired.extend(idle.writer.take());
        drop(idle);
        close(retired);
    }

    /// Frees what the database can do without, when the node is short of memory.
    fn release(&self) {
        let released = self.idle.lock().take_all_but_writer();
        close(released);
    }

    /// Evicts the programs that idle engines have beyond their shares. Returns whether any program is left.
    pub(super) fn evict_excess(&self) -> bool {
        let idle = &mut *self.idle.lock();
        let mut has_programs = false;
        for engine in (idle.spares.iter_mut().chain(&mut idle.sandboxes)).chain(&mut idle.writer) {
            engine.programs.evict_excess();
            has_programs |= !engine.programs.is_empty();
        }
        if !has_programs {
            self.plans.shapes.forget();
        }
        has_programs
    }

    /// Counts a client as active until the result is dropped.
    pub(super) fn join(self: &Arc<Self>) -> Member {
        self.idle.lock().members += 1;
        Member(Arc::clone(self))
    }
}

impl Idle {
    fn take_all_but_writer(&mut self) -> Shelf {
        let shelves = [&mut self.spares, &mut self.sandboxes];
        shelves.into_iter().flat_map(std::mem::take).collect()
    }
}

/// Closes engines in another task, because that can free a schema.
pub(super) fn close(mut engines: Shelf) {
    if engines.is_empty() {
        return;
    }
    for engine in &mut engines {
        (*engine.supervisor.lock(), engine.loan) = (None, None);
        engine.sql.release_snapshot();
        engine.sql.release_charge();
    }
    detach(move || drop(engines));
}

/// An active client of a database.
#[derive(Debug)]
pub(super) struct Member(Arc<Engines>);

impl Drop for Member {
    fn drop(&mut self) {
        let mut idle = self.0.idle.lock();
        idle.members -= 1;
        let surplus = idle.spares.len().saturating_sub(idle.members);
        let mut closed: Shelf = idle.spares.drain(..surplus).collect();
        if idle.members == 0 {
            // A new sandbox would have to load the schema before a new connection's first transaction.
            let sandbox = idle.sandboxes.pop();
            closed.append(&mut idle.take_all_but_writer());
            let Idle {
                writer, sandboxes, ..
            } = &mut *idle;
            sandboxes.extend(sandbox);
            for engine in sandboxes.iter_mut().chain(writer) {
                engine.sql.release_cache();
                engine.statements = 0;
                engine.programs.trim();
                // No client may be left to evict them later.
                if !engine.programs.holder.has_room() {
                    engine.programs.clear();
                    self.0.plans.shapes.forget();
                }
            }
        }
        drop(idle);
        drop(closed);
    }
}

/// Reopens the database if a failed statement has left the engine's cached schema inconsistent. Otherwise the database
/// would be unusable until the leader changes.
pub(super) fn reopen_if_schema_inconsistent(
    handle: &Handle,
    database: &Arc<LiveDatabase>,
    error: &Error,
    changes_schema: bool,
) {
    // A schema change that fails on the I/O of its database leaves the session's cached schema partly updated.
    let half_changed = changes_schema && error.is_io() && !error.is_temporary_io();
    if database.sql.is_closed() {
        return;
    }
    if half_changed || (error.is_schema() && database.sql.has_stale_schema()) {
        handle.engine_failed(database, "its schema is inconsistent after a failed change");
    }
}
