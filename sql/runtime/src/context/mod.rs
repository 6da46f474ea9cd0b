//! Session context: the state of a session that rules and SQL functions depend on.
//!
//! The engine passes a [dialect](limbo_core::Dialect) the text of a statement, but not the session that sent it. The
//! meaning of a statement depends on the session, which may have changed the schema in an uncommitted transaction. The
//! session therefore [registers](SessionContext::enter) itself beforehand for the current thread and the address of the
//! text. Other texts that the engine parses in the meantime are its own, and are not rewritten.

pub mod attached;
pub mod corrections;
pub(crate) mod counters;
pub mod functions;
pub(crate) mod pending_keys;
pub mod schema_cache;
pub mod settings;
pub mod temporary;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use ferrolite_sql_bytecode::PreparedProgram;
use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError};
use parking_lot::{Mutex, MutexGuard};
use turso_parser::ast::Stmt;

use crate::rule::Trace;
use crate::virtual_tables::State;
use attached::Attachments;
use counters::TotalChanges;
use functions::FunctionSet;
use pending_keys::PendingKeys;
use schema_cache::{ChangedObjects, LastSchema, RewrittenSchemas, SchemaCache};
use settings::{Change, Settings};
use temporary::Temporary;

pub type Result<T = ()> = std::result::Result<T, LimboError>;

thread_local! {
    static ACTIVE: RefCell<Option<Active>> = const { RefCell::new(None) };
}

/// The part of a session that the meaning of its statements depends on.
pub struct SessionContext {
    pub connection: Arc<Connection>,
    /// The application-defined functions of the database.
    pub functions: FunctionSet,
    rewritten: Arc<RewrittenSchemas>,
    /// The last schema that the session has found in `rewritten`.
    last: Mutex<Weak<Schema>>,
    pub changed: Mutex<Option<ChangedObjects>>,
    pub temporary: Temporary,
    pub attached: Attachments,
    pub total_changes: TotalChanges,
    settings: Mutex<Settings>,
    /// Whether any of the settings affects statements.
    settings_matter: AtomicBool,
    /// The last schema whose foreign keys were deferred.
    pub deferred: LastSchema,
    pub mismatches: SchemaCache,
    pub hazards: SchemaCache,
    pub features: SchemaCache,
    /// Tables on which the session may have temporary triggers, in lowercase. These triggers are not in the schema, so a write to such
    /// a table may have any effect.
    pub triggered: Mutex<BTreeSet<String>>,
    /// The keys to check before the open transaction commits.
    pub pending_keys: PendingKeys,
    /// The keys to check once the row that REPLACE is writing exists.
    pub replace_orphans: PendingKeys,
    /// The session has run a concurrent transaction, so its programs can use reserved rowids.
    pub reserves_rowids: AtomicBool,
    /// Set only by tests that switch rules off or record them.
    pub trace: OnceLock<Trace>,
}

struct Active {
    client: Arc<SessionContext>,
    /// The address of the statement's text. It is only compared.
    text: usize,
    /// The subqueries of upserts that the current run has compiled.
    queries: Vec<Arc<PreparedProgram>>,
}

/// Restores the previously active session, also when the engine panics.
pub struct Restore(Option<Active>);

impl Drop for Restore {
    fn drop(&mut self) {
        ACTIVE.set(self.0.take());
    }
}

impl SessionContext {
    /// The session has the functions of the current thread.
    pub fn new(connection: Arc<Connection>, rewritten: Arc<RewrittenSchemas>) -> Arc<Self> {
        Arc::new(Self {
            connection,
            functions: FunctionSet::current(),
            rewritten,
            last: Mutex::default(),
            changed: Mutex::default(),
            temporary: Temporary::default(),
            attached: Attachments::default(),
            total_changes: TotalChanges::default(),
            settings: Mutex::default(),
            settings_matter: AtomicBool::new(false),
            deferred: LastSchema::default(),
            mismatches: SchemaCache::default(),
            hazards: SchemaCache::default(),
            features: SchemaCache::default(),
            triggered: Mutex::default(),
            pending_keys: PendingKeys::default(),
            replace_orphans: PendingKeys::default(),
            reserves_rowids: AtomicBool::new(false),
            trace: OnceLock::new(),
        })
    }

    /// Returns the client's settings.
    pub fn settings(&self) -> MutexGuard<'_, Settings> {
        self.settings.lock()
    }

    pub fn set(&self, change: Change) {
        let mut settings = self.settings();
        settings.set(change);
        self.settings_matter
            .store(settings.affect_statements(), Ordering::Relaxed);
    }

    /// Whether the client has switched on a setting that affects statements and is off by default.
    #[inline]
    pub fn is_on(&self, setting: &str) -> bool {
        self.settings_matter.load(Ordering::Relaxed) && self.settings().is_on(setting)
    }

    /// Whether all foreign keys are currently deferred.
    pub fn defers_keys(&self) -> bool {
        !self.connection.get_auto_commit() && self.is_on(settings::DEFER_FOREIGN_KEYS)
    }

    /// Makes the engine compile each prepared statement again, which it does after any change of a setting.
    pub fn recompile_statements(&self) {
        let enforced = self.connection.foreign_keys_enabled();
        self.connection.set_foreign_keys_enabled(enforced);
    }

    /// The schema that holds the table which a statement changes.
    pub fn schema_of_target(&self, stmt: &Stmt) -> Arc<Schema> {
        let home = *self.attached.home.lock();
        if let Some(private) = home.and_then(|id| self.attached.with_id(id)) {
            return private.schema;
        }
        let temporary = self.temporary.of_target(stmt);
        temporary.unwrap_or_else(|| self.connection.current_schema())
    }

    /// Whether optimizations are applied to the client's statements.
    pub fn optimizes(&self) -> bool {
        !self.settings_matter.load(Ordering::Relaxed) || self.settings().is_on(settings::OPTIMIZER)
    }

    /// Returns the schemas of the temporary and the attached databases, by their numbers.
    pub fn other_schemas(&self) -> Vec<(usize, std::sync::Weak<Schema>)> {
        let temporary = self.temporary.schema();
        let temporary = temporary.map(|it| (limbo_core::TEMP_DB_ID, Arc::downgrade(&it)));
        let mut all = Vec::from_iter(temporary);
        if !self.attached.is_empty() {
            let list = self.attached.list();
            let linked = list.iter().filter_map(|it| Some((it.id()?, &it.schema)));
            all.extend(linked.map(|(id, schema)| (id, Arc::downgrade(schema))));
        }
        all
    }

    /// Runs `act` with this session active on the thread. The engine may parse the text at address `text` for it.
    pub fn enter<T>(self: &Arc<Self>, text: usize, act: impl FnOnce() -> T) -> T {
        let _restore = self.activate(text);
        act()
    }

    /// Makes a session that has temporary objects active, because the queries that check its writes depend on them.
    pub fn enter_for_checks(self: &Arc<Self>) -> Option<Restore> {
        let is_used = self.temporary.is_used.load(Ordering::Relaxed);
        is_used.then(|| self.activate(0))
    }

    fn activate(self: &Arc<Self>, text: usize) -> Restore {
        Restore(ACTIVE.replace(Some(Active {
            client: Arc::clone(self),
            text,
            queries: Vec::new(),
        })))
    }

    /// Whether the stored ASTs of this schema are known to be rewritten.
    pub fn is_rewritten(&self, schema: &Arc<Schema>) -> bool {
        let mut last = self.last.lock();
        if Weak::as_ptr(&last) == Arc::as_ptr(schema) {
            return true;
        }
        let is_known = self.trace.get().is_none() && self.rewritten.has(schema);
        if is_known {
            *last = Arc::downgrade(schema);
        }
        is_known
    }

    /// Records that they are, for all sessions of the database. A session with a trace may have rules switched off, so it
    /// neither shares its result nor accepts that of others.
    pub fn mark_rewritten(&self, schema: &Arc<Schema>) {
        match self.trace.get() {
            None => self.rewritten.add(schema),
            Some(_) => *self.last.lock() = Arc::downgrade(schema),
        }
    }

    /// Empties the caches for the current schema. Their weak references would make the engine copy it for a change.
    pub fn clear_schema_caches(&self) {
        self.deferred.forget();
        for cache in [&self.mismatches, &self.hazards, &self.features] {
            cache.forget();
        }
    }

    /// Forgets that a connection's schema is rewritten if no other connection has it, so that it can change in place.
    pub fn release_schema(&self, connection: &Connection) {
        let schema = connection.current_schema();
        if Arc::strong_count(&schema) > 2 {
            return;
        }
        self.rewritten.remove(&schema);
        let mut last = self.last.lock();
        if Weak::as_ptr(&last) == Arc::as_ptr(&schema) {
            *last = Weak::new();
        }
    }

    /// Makes a session with a trace rewrite the stored ASTs again before its next write.
    pub fn forget_rewritten(&self) {
        *self.last.lock() = Weak::new();
    }
}

impl Drop for SessionContext {
    fn drop(&mut self) {
        if let Ok(state) = State::of(&self.connection) {
            state.clear();
        }
    }
}

/// Returns the session that sent this text, or `None` if the text is the engine's own.
pub fn client(text: &str) -> Option<Arc<SessionContext>> {
    ACTIVE.with_borrow(|active| {
        let active = active.as_ref()?;
        (active.text == text.as_ptr().addr()).then(|| Arc::clone(&active.client))
    })
}

/// Returns the session that is active on this thread.
pub fn current() -> Option<Arc<SessionContext>> {
    ACTIVE.with_borrow(|active| Some(Arc::clone(&active.as_ref()?.client)))
}

/// Runs `act` on the subqueries that the running statement has compiled. The schema does not change while they are kept.
pub fn with_queries<T>(act: impl FnOnce(&mut Vec<Arc<PreparedProgram>>) -> T) -> Option<T> {
    ACTIVE.with_borrow_mut(|active| Some(act(&mut active.as_mut()?.queries)))
}
