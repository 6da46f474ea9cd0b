//! Sessions: a client's statements, its transaction, and the write lock for that transaction.
//!
//! The session enforces one rule: *every write holds the write lock*. A statement reports whether it
//! [needs the lock](Statement::needs_write_lock), and [`Session::step`] refuses to run it without. The session keeps
//! the lock while its transaction is open. When the transaction has ended, [`Session::settle`] hands out what it
//! committed and only then releases the lock, so transactions reach the log in the order in which the engine committed
//! them.

mod attach;
mod change_counts;
mod client_state;
mod execution;
mod foreign_keys;
mod limits;
pub(crate) mod migrate_without_rowid;
mod preparation;
mod private_engine;
mod replay;
mod reuse;
mod rule_trace;
mod savepoints;
mod schema_change;
mod schema_memory;
mod settings;
mod snapshot_schema;
mod snapshot_upgrade;
mod statement;
mod statement_rollback;
mod transaction_end;
mod vacuum;
mod virtual_tables;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize};

use ferrolite_sql_corrections::virtual_table_writes::last_rowid;
use ferrolite_sql_dialect::SessionContext;
use ferrolite_sql_functions::application::Functions;
use ferrolite_sql_runtime::budget::Budget;
use ferrolite_sql_runtime::context::functions::FunctionSet;
use ferrolite_sql_runtime::engine::dependencies::SessionReads;
use ferrolite_sql_runtime::engine::page_caches::Share;
use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_runtime::engine::rowids::{Holder, Tables};
use ferrolite_sql_runtime::engine::savepoints::Savepoints;
use ferrolite_sql_runtime::engine::temporary_wal::TemporaryWal;
use ferrolite_sql_runtime::engine::write_lock::WriteLock;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::guard::Kind;
use ferrolite_sql_runtime::transaction::Transaction;
use limbo_core::Connection;
use parking_lot::Mutex;

use crate::database::Database;
use settings::Versions;

pub use attach::AttachedDatabase;
pub use change_counts::Counters;
pub use client_state::ClientState;
pub use ferrolite_sql_runtime::step::Step;
pub(crate) use migrate_without_rowid::unusable_indexes::UnusableIndexes;
pub use replay::{Recording, Reservation};
pub use reuse::parse_decimal;
pub(crate) use schema_memory::Footprint;
pub use statement::{Columns, Statement};
pub use virtual_tables::Slice;

/// A client's session with a database. Dropping it rolls back its transaction and releases its write lock.
pub struct Session {
    database: Arc<Database>,
    connection: Arc<Connection>,
    client: Arc<SessionContext>,
    /// The application-defined functions of the database, and those of this session.
    functions: FunctionSet,
    cache: Share,
    reads: Arc<SessionReads>,
    savepoints: Arc<Savepoints>,
    pending_savepoints: Mutex<Vec<String>>,
    last_rowid: &'static last_rowid::Setter,
    has_private_state: AtomicBool,
    /// The client has changed `PRAGMA cache_size`, on which compiled statements depend.
    has_chosen_cache: AtomicBool,
    /// The compiled statements of [`control`](Self::control).
    controls: Mutex<Vec<(&'static str, Statement)>>,
    budget: Arc<Budget>,
    /// The budget's limit for values, which each step needs.
    max_value_bytes: AtomicUsize,
    temporary_journal_lost: AtomicBool,
    temporary_wal: Box<TemporaryWal>,
    /// The schema version after the session's last CREATE or DROP.
    last_schema_change: AtomicU32,
    lock: Option<WriteLock>,
    transaction: Box<Transaction>,
    versions: Versions,
    readers: Mutex<Option<reader::Readers>>,
    sources: Box<Mutex<attach::Sources>>,
    private: Option<Box<private_engine::PrivateEngine>>,
    recording: Mutex<Option<Box<Recording>>>,
    /// The reservations of the concurrent transaction that the open one has replayed.
    replayed: Option<Arc<Holder>>,
    /// The tables that the open transaction has read in the order of their rowids, while a concurrent one was open.
    read_by_rowid: Mutex<Tables>,
    /// The session rewrites what an earlier release has stored.
    is_migrating: bool,
    /// The database's unusable indexes when the session was last outside a transaction.
    unusable_indexes: Mutex<Vec<String>>,
    /// Why the session's state is unknown. It then runs no more statements.
    unsound: std::sync::OnceLock<String>,
    /// The engine must not be called again.
    abandoned: bool,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("write_lock", &self.lock)
            .finish_non_exhaustive()
    }
}

impl Session {
    pub(crate) fn new(
        database: Arc<Database>,
        client: Arc<SessionContext>,
        savepoints: Arc<Savepoints>,
    ) -> Result<Self, Error> {
        let session = Self {
            cache: database.share(),
            unusable_indexes: Mutex::new(database.unusable_indexes.names()),
            reads: Arc::new(database.reads_of(&client.connection)),
            savepoints,
            pending_savepoints: Mutex::default(),
            last_rowid: last_rowid::Setter::get()?,
            has_private_state: AtomicBool::new(false),
            has_chosen_cache: AtomicBool::new(false),
            controls: Mutex::default(),
            budget: Arc::default(),
            max_value_bytes: AtomicUsize::new(0),
            temporary_journal_lost: AtomicBool::new(false),
            temporary_wal: Box::default(),
            last_schema_change: AtomicU32::new(0),
            versions: Versions::new(database.view().commits()),
            connection: Arc::clone(&client.connection),
            functions: client.functions.clone(),
            client,
            database,
            lock: None,
            transaction: Box::default(),
            readers: Mutex::default(),
            sources: Box::default(),
            private: None,
            recording: Mutex::default(),
            replayed: None,
            read_by_rowid: Mutex::default(),
            is_migrating: false,
            unsound: std::sync::OnceLock::new(),
            abandoned: false,
        };
        session.set_limits(session.database.limits());
        Ok(session)
    }

    /// Replaces the session's functions with those that [`Functions::with`] has returned. Statements that are already
    /// compiled must not run again.
    pub fn set_functions(&mut self, functions: &Functions) {
        self.functions = functions.set();
    }

    /// Returns the database.
    #[must_use]
    pub fn database(&self) -> &Arc<Database> {
        &self.database
    }

    /// Gives the session the write lock for its next transaction.
    pub fn take_write_lock(&mut self, lock: WriteLock) {
        self.lock = Some(lock);
        let pager = self.connection.get_pager();
        self.database.writer().set(&self.savepoints, &pager);
        self.versions
            .take_write_lock(self.database.view().commits());
        self.cache.fit(&self.connection, true);
    }

    /// Takes the write lock from the session, whose transaction has ended.
    pub(crate) fn hand_over_write_lock(&mut self) -> Option<WriteLock> {
        self.lock.take()
    }

    pub(crate) fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }

    /// Returns whether the session holds the write lock.
    #[must_use]
    pub fn has_write_lock(&self) -> bool {
        self.lock.is_some()
    }

    /// Returns whether the client has begun an explicit transaction and not ended it. If an error has rolled the
    /// transaction back, it still counts as open and accepts only ROLLBACK.
    #[must_use]
    pub fn in_transaction(&self) -> bool {
        self.transaction.is_lost() || !self.connection.get_auto_commit()
    }

    /// Returns whether the session must be given the write lock before it can run the statement.
    #[must_use]
    pub fn lacks_write_lock(&self, statement: &Statement) -> bool {
        let begins_again = || statement.kind == Kind::BeginWrite && self.transaction.is_expired();
        let refused = self.transaction.is_lost() && !begins_again() || self.is_query_only();
        self.lock.is_none() && !refused && statement.needs_write_lock()
    }

    /// Returns whether the client must end a transaction before it can run statements in autocommit mode.
    #[must_use]
    pub fn is_bound(&self) -> bool {
        self.in_transaction()
    }

    /// Returns whether the open transaction has read, and therefore has a snapshot.
    #[must_use]
    pub fn has_snapshot(&self) -> bool {
        self.connection.get_pager().holds_read_lock()
    }

    /// Returns the number of a transaction after which none can have affected the result of `statement`, which has just succeeded.
    /// Transactions that were checkpointed do not count. Returns `None` if that is unknown.
    #[must_use]
    pub fn dependency_of(&self, statement: &mut Statement) -> Option<u64> {
        match (&self.private, statement.is_shareable_query()) {
            (Some(private), true) => Some(private.pin.reads.latest().min(private.commits)),
            (Some(private), false) => Some(private.commits),
            (None, is_shareable) => is_shareable.then(|| self.reads.latest()),
        }
    }

    /// Reads a page of the session's snapshot. Returns `false` if there is no such page.
    pub(crate) fn read_page(&self, page_no: u32, page: &mut [u8]) -> Result<bool, Error> {
        let _reader = reader::enter(&self.connection);
        self.connection
            .try_wal_watermark_read_page(page_no, page, None)
            .map_err(|error| self.database.explain(error))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if self.abandoned || std::thread::panicking() {
            // The engine failed in the middle of an operation and must not be called again.
            self.lock = None;
            return;
        }
        self.roll_back();
    }
}
