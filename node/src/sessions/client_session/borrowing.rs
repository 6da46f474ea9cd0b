//! When a session takes an [engine](crate::sessions::engines) and returns it, and the client's state with or without one.
//!
//! | The engine | After a statement |
//! |---|---|
//! | has an open transaction, or the write lock | stays until they end |
//! | has temporary objects, attachments, functions, or settings that affect statements | becomes the client's own |
//! | has only the client's counters and other settings | leaves those with the session, and returns |

use std::sync::Arc;
use std::time::Duration;

use ferrolite_sql::{BorrowedThread, ClientState, Counters, Error, Functions, Session};
use ferrolite_sql_text::settings::ForeignKeyActions;

use super::{ClientSession, ExecutionMode};
use crate::sessions::engines::{Engine, Role, Wish};
use crate::sessions::failure::Failure;
use crate::sessions::plans::{Plan, Plans};
use crate::sessions::waiting::Blocked;

impl ClientSession {
    /// The session of the engine that the client has between two statements, if any.
    pub(crate) fn sql(&self) -> Option<&Session> {
        self.engine.as_ref().map(|it| &it.sql)
    }

    pub(crate) fn in_transaction(&self) -> bool {
        self.sql().is_some_and(Session::in_transaction)
    }

    pub(crate) fn has_write_lock(&self) -> bool {
        self.sql().is_some_and(Session::has_write_lock)
    }

    pub(crate) fn has_attachments(&self) -> bool {
        self.sql().is_some_and(Session::has_attachments)
    }

    /// Whether the client has state that would be lost with the session.
    pub(crate) fn has_private_state(&self) -> bool {
        match self.sql() {
            Some(sql) => sql.has_private_state(),
            None => self.state.settings.affect_statements(),
        }
    }

    /// Whether the client's statements can run only in its own engine.
    pub(super) fn is_private(&self) -> bool {
        !Arc::ptr_eq(&self.plans, &self.engines.plans)
    }

    pub(super) fn watches_commits(&self) -> bool {
        (self.sql()).map_or_else(|| self.state.watches_commits(), Session::watches_commits)
    }

    pub(crate) fn counters(&self) -> Counters {
        self.sql().map_or(self.state.counters, Session::counters)
    }

    pub(crate) fn set_counters(&mut self, counters: Counters) {
        match self.sql() {
            Some(sql) => sql.set_counters(counters),
            None => self.state.counters = counters,
        }
    }

    /// The client's `PRAGMA busy_timeout`, if it has set one.
    pub(crate) fn busy_timeout(&self) -> Option<Duration> {
        (self.sql()).map_or_else(|| self.state.settings.busy_timeout(), Session::busy_timeout)
    }

    pub(crate) fn foreign_key_actions(&self) -> ForeignKeyActions {
        let own = || self.state.settings.foreign_key_actions();
        self.sql().map_or_else(own, Session::foreign_key_actions)
    }

    pub(crate) fn set_foreign_key_actions(&mut self, actions: ForeignKeyActions) {
        match self.sql() {
            Some(sql) => sql.set_foreign_key_actions(actions),
            None => self.state.settings.set_foreign_key_actions(actions),
        }
    }

    /// The state for the client's next session.
    pub(crate) fn client_state(&self) -> ClientState {
        (self.sql()).map_or_else(|| self.state.clone(), Session::client_state)
    }

    /// Makes a new session continue where another one has ended.
    pub(crate) fn resume(&mut self, state: ClientState) {
        if state.settings.affect_statements() {
            self.forget_plans();
        }
        self.state = state;
    }

    /// Gives the session functions that no other session has.
    pub(crate) fn set_functions(&mut self, functions: Arc<Functions>) {
        if let Some(engine) = &mut self.engine {
            engine.adopt();
            engine.sql.set_functions(&functions);
            engine.programs.clear();
        }
        self.functions = Some(functions);
        self.forget_plans();
    }

    fn forget_plans(&mut self) {
        self.plans = Arc::<Plans>::default();
        self.statements.release();
    }

    /// Returns the client's engine, or borrows one. `has_lock` is whether the client has been granted the write lock.
    pub(super) fn borrow_engine(
        &mut self,
        mode: ExecutionMode,
        has_lock: bool,
    ) -> Result<Box<Engine>, Blocked> {
        if let Some(engine) = self.engine.take() {
            return Ok(engine);
        }
        self.wake();
        let is_welcome = !self.is_private() && (has_lock || !self.is_contended());
        let wish = if is_welcome { Wish::Any } else { Wish::Spare };
        let may_connect =
            || mode == ExecutionMode::Blocking || has_lock && !BorrowedThread::is_current();
        let mut engine = match self.engines.take(wish) {
            Some(engine) => engine,
            None if may_connect() => {
                let memory = &self.handle.store.memory.prepared;
                let connected = self.engines.connect_spare(&self.database.sql, memory);
                connected.map_err(|error| Blocked::Refused(error.into()))?
            }
            None => return Err(Blocked::NeedsEngine),
        };
        self.move_into(&mut engine);
        if let Some(functions) = &self.functions {
            engine.sql.set_functions(functions);
            engine.programs.clear();
        }
        if self.is_private() {
            engine.adopt();
        }
        Ok(engine)
    }

    fn wake(&mut self) {
        if self.member.is_none() {
            self.member = Some(self.engines.join());
        }
    }

    fn move_into(&self, engine: &mut Engine) {
        engine.sql.resume(&self.state);
        engine.supervise(Arc::clone(&self.monitor) as _);
    }

    /// Gets an engine for the next attempt. Blocks on the disk.
    pub(crate) fn hold_engine(&mut self) -> Result<&mut Session, Failure> {
        let engine = match self.borrow_engine(ExecutionMode::Blocking, false) {
            Ok(engine) => engine,
            Err(Blocked::Refused(failure)) => return Err(failure),
            Err(_) => return Err(Failure::engine_failed()),
        };
        Ok(&mut self.engine.insert(engine).sql)
    }

    /// Follows the grant of the write lock. Returns whether the transaction should [move](Self::move_to_writer).
    pub(super) fn prefers_writer(&self, engine: &Engine, plan: &Plan) -> bool {
        // A statement that runs once is not worth a second compilation.
        let is_worthwhile =
            || plan.is_repeated() || plan.is_reachable() && engine.sql.in_transaction();
        engine.role() != Role::Own
            && !self.engines.is_writer(engine)
            && !self.skips_foreign_keys
            && is_worthwhile()
            && engine.sql.may_pass_transaction()
    }

    /// Continues the transaction in the database's writer. If that is not idle, this engine takes its place.
    pub(super) fn move_to_writer(&mut self, engine: &mut Box<Engine>) {
        let Some(mut writer) = self.engines.take(Wish::Writer) else {
            return self.engines.promote(engine);
        };
        engine.sql.save_client_state(&mut self.state);
        self.move_into(&mut writer);
        if engine.sql.pass_transaction(&mut writer.sql).is_ok() {
            std::mem::swap(engine, &mut writer);
        }
        if !writer.sql.in_transaction() {
            self.engines.put_back(writer);
        }
    }

    /// Keeps or returns an engine after an attempt.
    pub(super) fn set_aside(&mut self, mut engine: Box<Engine>) {
        if !engine.sql.is_reusable() {
            engine.adopt();
            if engine.sql.has_private_state() && !self.is_private() {
                engine.programs.clear();
                self.forget_plans();
            }
        }
        if engine.sql.in_transaction() || engine.sql.has_write_lock() {
            engine.programs.are_provisional |=
                self.transaction.may_have_changed_schema && engine.sql.in_transaction();
            self.engine = Some(engine);
            return;
        }
        // After a rollback, the version of the schema for which they were compiled may get another meaning.
        if std::mem::take(&mut engine.programs.are_provisional) {
            engine.programs.clear();
        }
        if std::mem::take(&mut self.transaction.has_analyzed) {
            self.engines.retire();
        }
        if engine.role() == Role::Own {
            self.engine = Some(engine);
        } else {
            engine.sql.save_client_state(&mut self.state);
            self.engines.put_back(engine);
        }
    }

    /// Returns an engine that was kept for an attempt that has not taken place.
    pub(crate) fn release_engine(&mut self) {
        let is_free = |it: &mut Box<Engine>| it.role() != Role::Own && !it.sql.in_transaction();
        if let Some(engine) = self.engine.take_if(is_free) {
            self.set_aside(engine);
        }
    }

    /// Runs `act` on the session of the open transaction, if there is one.
    pub(crate) fn in_engine(&mut self, act: impl FnOnce(&mut Session)) {
        if let Some(mut engine) = self.engine.take() {
            act(&mut engine.sql);
            self.set_aside(engine);
        }
    }

    /// Runs `act`, which gives the client an attachment, on its own engine. Blocks on the disk.
    pub(crate) fn in_own_engine(
        &mut self,
        act: impl FnOnce(&mut Session) -> Result<(), Error>,
    ) -> Result<(), Failure> {
        if !self.is_private() {
            self.forget_plans();
        }
        let done = act(self.hold_engine()?);
        self.engine.iter_mut().for_each(|it| it.adopt());
        Ok(done?)
    }

    /// Frees the page cache of the client's own engine, and the database's engines unless another client uses them.
    pub(crate) fn rest(&mut self) {
        self.engine.iter_mut().for_each(|it| it.sql.release_cache());
        self.member = None;
    }

    /// Evicts the programs that engines have beyond their shares. Returns whether any program is left.
    pub(crate) fn evict_excess(&mut self) -> bool {
        let own = self.engine.as_mut().is_some_and(|engine| {
            engine.programs.evict_excess();
            !engine.programs.is_empty()
        });
        self.engines.evict_excess() || own
    }

    /// Drops a session whose engine has panicked, without calling the engine.
    pub(crate) fn abandon(mut self) {
        if let Some(engine) = self.engine.take() {
            engine.sql.abandon();
        }
    }
}
