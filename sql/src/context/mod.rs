//! On whose behalf the engine parses.
//!
//! The engine gives a [dialect](limbo_core::Dialect) the text of a statement, and not the session that sent it. What a statement
//! means depends on the session, which may have changed the schema in a transaction that nobody else sees. So the session says
//! so beforehand, for the thread and the text in question, and learns afterwards what was found out. What the engine parses for
//! itself meanwhile is none of ours.

pub(crate) mod corrections;
pub(crate) mod counters;
pub(crate) mod pending_keys;
pub(crate) mod schema_cache;
pub(crate) mod settings;
pub(crate) mod temporary;
pub(crate) mod top_n_keys;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError};
use parking_lot::{Mutex, MutexGuard};
use turso_parser::ast::Stmt;

use crate::rule::Trace;
use counters::{LastRowid, TotalChanges};
use pending_keys::PendingKeys;
use schema_cache::{LastSchema, RewrittenSchemas, SchemaCache};
use settings::{Change, Settings};
use temporary::Temporary;
use top_n_keys::TopNKeys;

pub(crate) type Result<T = ()> = std::result::Result<T, LimboError>;

thread_local! {
    static ACTIVE: RefCell<Option<Active>> = const { RefCell::new(None) };
}

/// A session, as far as the meaning of its statements depends on it.
pub(crate) struct SessionContext {
    pub(crate) connection: Arc<Connection>,
    rewritten: Arc<RewrittenSchemas>,
    /// The last schema of which the session knows that it is one of them.
    last: Mutex<Weak<Schema>>,
    pub(crate) last_rowid: LastRowid,
    pub(crate) temporary: Temporary,
    pub(crate) total_changes: TotalChanges,
    settings: Mutex<Settings>,
    /// Statements do something else for what it has set.
    settings_matter: AtomicBool,
    /// The last schema whose foreign keys were [deferred](crate::foreign_keys::defer_pragma).
    pub(crate) deferred: LastSchema,
    pub(crate) mismatches: SchemaCache,
    pub(crate) hazards: SchemaCache,
    /// Tables on which the session may have temporary triggers, in lowercase. These triggers are not in the schema, so a write to such
    /// a table may have any effect.
    pub(crate) triggered: Mutex<BTreeSet<String>>,
    /// Of the open transaction.
    pub(crate) pending_keys: PendingKeys,
    /// Of the row that a statement writes.
    pub(crate) replace_orphans: PendingKeys,
    /// Set only by tests that switch rules off or record them.
    pub(crate) trace: OnceLock<Trace>,
}

struct Active {
    client: Arc<SessionContext>,
    /// Where the text stands in memory. It is only compared.
    text: usize,
    /// Of the run that begins.
    first: TopNKeys,
}

/// Ends the wish, also when the engine panics.
struct Restore(Option<Active>);

impl Drop for Restore {
    fn drop(&mut self) {
        ACTIVE.set(self.0.take());
    }
}

impl SessionContext {
    pub(crate) fn new(connection: Arc<Connection>, rewritten: Arc<RewrittenSchemas>) -> Arc<Self> {
        Arc::new(Self {
            connection,
            rewritten,
            last: Mutex::default(),
            last_rowid: LastRowid::default(),
            temporary: Temporary::default(),
            total_changes: TotalChanges::default(),
            settings: Mutex::default(),
            settings_matter: AtomicBool::new(false),
            deferred: LastSchema::default(),
            mismatches: SchemaCache::default(),
            hazards: SchemaCache::default(),
            triggered: Mutex::default(),
            pending_keys: PendingKeys::default(),
            replace_orphans: PendingKeys::default(),
            trace: OnceLock::new(),
        })
    }

    /// A name as it is written into the schema now.
    pub(crate) fn spelled(&self, name: &str) -> String {
        if self.rewritten.has_small_names() {
            name.to_ascii_lowercase()
        } else {
            name.to_owned()
        }
    }

    /// What the client has set.
    pub(crate) fn settings(&self) -> MutexGuard<'_, Settings> {
        self.settings.lock()
    }

    pub(crate) fn set(&self, change: Change) {
        let mut settings = self.settings();
        settings.set(change);
        self.settings_matter
            .store(settings.matter(), Ordering::Relaxed);
    }

    /// Whether the client has switched something on that is off for others, and matters.
    pub(crate) fn is_on(&self, setting: &str) -> bool {
        self.settings_matter.load(Ordering::Relaxed) && self.settings().is_on(setting)
    }

    /// Whether all foreign keys are deferred at the moment.
    pub(crate) fn defers_keys(&self) -> bool {
        !self.connection.get_auto_commit() && self.is_on(settings::DEFER_FOREIGN_KEYS)
    }

    /// Makes the engine compile each prepared statement again, which it does after any change of a setting.
    pub(crate) fn recompile_statements(&self) {
        let enforced = self.connection.foreign_keys_enabled();
        self.connection.set_foreign_keys_enabled(enforced);
    }

    /// The schema that holds the table which a statement changes.
    pub(crate) fn schema_of_target(&self, stmt: &Stmt) -> Arc<Schema> {
        let temporary = self.temporary.of_target(stmt);
        temporary.unwrap_or_else(|| self.connection.current_schema())
    }

    /// Whether the rewrites that only save time are applied to the client's statements.
    pub(crate) fn optimizes(&self) -> bool {
        !self.settings_matter.load(Ordering::Relaxed) || self.settings().is_on(settings::OPTIMIZER)
    }

    /// Does something during which the engine may parse the text at address `text` for this client.
    pub(crate) fn enter<T>(self: &Arc<Self>, text: usize, act: impl FnOnce() -> T) -> T {
        let active = Active {
            client: Arc::clone(self),
            text,
            first: TopNKeys::default(),
        };
        let _restore = Restore(ACTIVE.replace(Some(active)));
        act()
    }

    /// Whether the trees of this schema are known to be exchanged; see [`kept`](crate::dialect::stored_ast).
    pub(crate) fn is_rewritten(&self, schema: &Arc<Schema>) -> bool {
        let mut last = self.last.lock();
        if Weak::as_ptr(&last) == Arc::as_ptr(schema) {
            return true;
        }
        let is_known = self.rewritten.has(schema);
        if is_known {
            *last = Arc::downgrade(schema);
        }
        is_known
    }

    /// Says so, also to other sessions.
    pub(crate) fn mark_rewritten(&self, schema: &Arc<Schema>) {
        self.rewritten.add(schema);
    }
}

/// For whom this text is to be understood as SQLite does.
pub(crate) fn client(text: &str) -> Option<Arc<SessionContext>> {
    ACTIVE.with_borrow(|active| {
        let active = active.as_ref()?;
        (active.text == text.as_ptr().addr()).then(|| Arc::clone(&active.client))
    })
}

/// For whom the engine is at work on this thread.
pub(crate) fn current() -> Option<Arc<SessionContext>> {
    ACTIVE.with_borrow(|active| Some(Arc::clone(&active.as_ref()?.client)))
}

/// Does something with what the query that runs has noted of its first rows. There is nothing once it has given one.
pub(crate) fn with_top_n_keys<T>(act: impl FnOnce(&mut TopNKeys) -> T) -> Option<T> {
    ACTIVE.with_borrow_mut(|active| Some(act(&mut active.as_mut()?.first)))
}
