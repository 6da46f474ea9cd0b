//! The memory that a client's statements add to its session: copies of parameters, savepoints, and the page caches of
//! temporary tables and private attached databases.

use ferrolite_memory::{Account, Charge, Exhausted, Purpose};
use ferrolite_sql::{Error, Exceeded, Session, ValueRef};
use ferrolite_sql_text::literal::identifier;
use ferrolite_sql_text::transaction::Control;

use super::ClientSession;
use crate::sessions::engines::{Engine, Program};
use crate::sessions::params::Params;
use crate::sessions::plans::Cost;
use crate::sessions::waiting::Blocked;

/// Copies of parameters up to this size need no charge.
const UNCHARGED_COPY_BYTES: usize = 8 << 10;
/// The fixed charge of a session covers savepoints up to this size.
const UNCHARGED_SAVEPOINT_BYTES: usize = 8 << 10;
/// The memory of a savepoint, beyond the copies of its name.
const SAVEPOINT_BYTES: usize = 512;
const SAVEPOINT_NAME_COPIES: usize = 4;
/// The memory of a temporary or private database, beyond its cached pages.
const PRIVATE_DATABASE_BYTES: usize = 256 << 10;
/// The size of the page cache of such a database, which the engine fixes.
const PRIVATE_CACHE_BYTES: usize = 8 << 20;
/// The program of a longer statement is itself worth freeing.
const LONG_SQL_BYTES: usize = 16 << 10;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct SessionMemory {
    /// The open savepoints, each with the memory of all up to it.
    savepoints: Vec<(String, usize)>,
    of_savepoints: Charge,
    private_bytes: usize,
    of_private_databases: Charge,
}

impl SessionMemory {
    pub(super) fn new(account: &Account) -> Self {
        Self {
            savepoints: Vec::new(),
            of_savepoints: account.charge(Purpose::Connections),
            private_bytes: 0,
            of_private_databases: account.charge(Purpose::Connections),
        }
    }

    fn savepoint_bytes(&self) -> usize {
        self.savepoints.last().map_or(0, |(_, bytes)| *bytes)
    }

    /// The memory of the savepoints after one with this name is added.
    fn bytes_with(&self, name: &str) -> usize {
        self.savepoint_bytes() + SAVEPOINT_BYTES + SAVEPOINT_NAME_COPIES * name.len()
    }

    fn admit(&mut self, program: &Program) -> Result<(), Exhausted> {
        let statement = &program.statement;
        if statement.controls_savepoint() {
            if let Some((Control::Savepoint(name), _)) = Control::of(&program.plan.sql) {
                let bytes = self
                    .bytes_with(&name)
                    .saturating_sub(UNCHARGED_SAVEPOINT_BYTES);
                self.of_savepoints.grow_to(bytes)?;
            }
        } else if statement.writes_temporary() && !statement.frees_space() {
            let bytes = PRIVATE_DATABASE_BYTES + self.private_bytes.max(PRIVATE_CACHE_BYTES);
            self.of_private_databases.grow_to(bytes)?;
        }
        Ok(())
    }

    /// Follows a SAVEPOINT, RELEASE or ROLLBACK TO that has succeeded.
    fn note_control(&mut self, sql: &str) {
        let position = |name: &str| {
            let mut savepoints = self.savepoints.iter();
            savepoints.rposition(|(open, _)| open.eq_ignore_ascii_case(name))
        };
        let kept = match Control::of(sql).map(|(control, _)| control) {
            Some(Control::Savepoint(name)) => {
                let bytes = self.bytes_with(&name);
                return self.savepoints.push((name, bytes));
            }
            Some(Control::Release(name)) => position(&name),
            Some(Control::RollbackTo(name)) => position(&name).map(|it| it + 1),
            _ => Some(0),
        };
        self.savepoints.truncate(kept.unwrap_or(usize::MAX));
    }
}

impl ClientSession {
    /// The node's memory account.
    pub(crate) fn account(&self) -> &Account {
        &self.handle.store.memory.account
    }

    /// Checks that there is memory for what a statement adds. Returns the charge for the engine's copies of its parameters,
    /// unless they are `moved` or small.
    pub(super) fn admit_memory(
        &mut self,
        program: &Program,
        params: &Params,
        moved: bool,
    ) -> Result<Option<Charge>, Error> {
        let bytes = params.copied_bytes(moved);
        let copies = self.memory.admit(program).and_then(|()| {
            let reserve = || self.account().reserve(Purpose::Requests, bytes);
            (bytes > UNCHARGED_COPY_BYTES).then(reserve).transpose()
        });
        let mut copies = copies.map_err(Exceeded::from)?;
        copies.iter_mut().for_each(|charge| charge.settle(bytes));
        Ok(copies)
    }

    /// Whether to free what an attempt has left. The pages, buffers and programs of a hundred sessions would fill a small node.
    pub(super) fn should_shed(&self, program: &Program, blocked: Option<&Blocked>) -> bool {
        let is_crowded = || {
            self.handle
                .places
                .is_crowded(self.database.sql.write_queue().waiting())
        };
        match blocked {
            Some(Blocked::NeedsRoom(..)) => true,
            Some(Blocked::NeedsWriteLock(_) | Blocked::NeedsPermit(_)) => {
                program.plan.sql.len() > LONG_SQL_BYTES
                    && is_crowded()
                    && !self.account().is_half_free()
            }
            Some(_) => false,
            None => program.plan.traits().cost == Cost::Heavy && is_crowded(),
        }
    }

    /// Returns a program to its engine. If it `sheds`, it loses its buffers, and a long one is dropped.
    pub(super) fn put_back(engine: &mut Engine, mut program: Box<Program>, sheds: bool) {
        if sheds && program.plan.sql.len() > LONG_SQL_BYTES {
            program.discard_after_run();
        } else if sheds && program.statement.is_ordinary() {
            program.renew(&engine.sql);
        }
        engine.programs.put(program);
    }

    /// Charges what the session holds after a statement.
    pub(super) fn settle_memory(&mut self, sql: &Session, program: &Program, has_succeeded: bool) {
        let memory = &mut self.memory;
        let is_control = program.statement.controls_savepoint();
        if is_control && has_succeeded {
            memory.note_control(&program.plan.sql);
        }
        if is_control || !memory.savepoints.is_empty() {
            if !sql.in_transaction() {
                memory.savepoints = Vec::new();
            }
            let bytes = (memory.savepoint_bytes()).saturating_sub(UNCHARGED_SAVEPOINT_BYTES);
            memory.of_savepoints.settle(bytes);
        }
        if program.statement.writes_temporary() {
            // After a failure, the session may be unable to run anything.
            if has_succeeded {
                memory.private_bytes = private_bytes(sql);
            }
            memory.of_private_databases.settle(memory.private_bytes);
        }
    }
}

/// The memory of the session's temporary database and private attached databases.
fn private_bytes(session: &Session) -> usize {
    let attachments = session.attachments();
    let private = attachments.iter().filter(|it| it.name.is_none());
    let page_bytes = usize::try_from(session.database().view().page_size()).unwrap_or(usize::MAX);
    let bytes = |alias: &str| {
        let pages = page_count(session, alias).unwrap_or(usize::MAX);
        PRIVATE_DATABASE_BYTES + pages.saturating_mul(page_bytes).min(PRIVATE_CACHE_BYTES)
    };
    bytes("temp") + private.map(|it| bytes(&it.alias)).sum::<usize>()
}

fn page_count(session: &Session, alias: &str) -> Option<usize> {
    let sql = format!("PRAGMA {}.page_count", identifier(alias));
    let mut statement = session.prepare(&sql).ok()??;
    let mut count = None;
    while session.step(&mut statement).ok()? == ferrolite_sql::Step::Row {
        if let Some(ValueRef::Integer(pages)) = statement.row().next() {
            count = usize::try_from(pages).ok();
        }
    }
    count
}
