//! One database with its engine, on a page file and a view of the log.

use std::fmt;
use std::sync::Arc;

use ferrolite_pager::PageFile;
use ferrolite_wal::view::WalView;
use limbo_core::{
    CheckpointMode, ConnectOpts, Connection, Database as Engine, DatabaseOpts, IO, OpenFlags,
    OpenOptions,
};
use parking_lot::Mutex;

use crate::budget::Limits;
use crate::dialect::{self, Dialect, RewrittenSchemas, SessionContext};
use crate::engine::environment::Environment;
use crate::engine::first_page::ensure_first_page;
use crate::engine::io::EngineIo;
use crate::engine::page_caches::{Caches, Share};
use crate::engine::write_lock::{WriteLock, WriteQueue};
use crate::error::{Error, code};
use crate::import_check;
use crate::schema::sqlite_sequence;
use crate::session::Session;
use crate::value::ValueRef;

/// How much the engine may keep of one connection's pages in memory at most, unless that asks for more, in KiB (as a negative
/// number, the way `PRAGMA cache_size` takes it). Sessions get less when they are many; see [`Caches`].
const CONNECTION_CACHE_KIB: i32 = -2000;

/// A database that is open for SQL; see the [crate](crate).
pub struct Database {
    /// Or why there is none: the engine cannot read the database.
    running: Result<Running, Error>,
    io: Arc<EngineIo>,
    write_queue: WriteQueue,
    caches: Arc<Caches>,
    limits: Mutex<Limits>,
    pub(crate) counters: sqlite_sequence::Changes,
}

struct Running {
    engine: Arc<Engine>,
    /// The connection that checkpoints; no client uses it.
    checkpointer: Mutex<Arc<Connection>>,
    understood: Arc<RewrittenSchemas>,
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database")
            .field("path", &self.io.path)
            .field("view", &self.io.view)
            .finish()
    }
}

impl Database {
    /// Opens the database in `file`, with `view` as its write-ahead log.
    ///
    /// `name` is what the engine calls the file in its messages. The file must be complete: everything
    /// committed so far is in it, and the view is empty.
    ///
    /// # Errors
    /// When the file is not a database that the engine reads.
    pub fn open(name: &str, file: Arc<PageFile>, view: Arc<WalView>) -> Result<Arc<Self>, Error> {
        Self::open_in(None, name, file, view)
    }

    /// [`open`](Self::open) in these surroundings, or in those of the system.
    ///
    /// # Errors
    /// As there.
    pub fn open_in(
        environment: Option<Arc<dyn Environment>>,
        name: &str,
        file: Arc<PageFile>,
        view: Arc<WalView>,
    ) -> Result<Arc<Self>, Error> {
        let database = Self::open_any(Arc::default(), environment, name, file, view)?;
        database.engine()?;
        Ok(database)
    }

    /// [`open_in`](Self::open_in) for a database that may hold what the engine cannot read. Such a one has a line for writers and can
    /// be [copied](Self::copy), so that it can be saved and replaced; but it has no sessions, and nothing in it is changed.
    ///
    /// Its sessions share `caches` with those of all databases that are given the same.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn open_any(
        caches: Arc<Caches>,
        environment: Option<Arc<dyn Environment>>,
        name: &str,
        file: Arc<PageFile>,
        view: Arc<WalView>,
    ) -> Result<Arc<Self>, Error> {
        ensure_first_page(&file, view.page_size()).map_err(|error| {
            Error::statement(code::IOERR, format!("creating the database file: {error}"))
        })?;
        let io = Arc::new(EngineIo::new(name.to_owned(), file, view, environment)?);
        let running = match Running::start(&io) {
            Err(error) if import_check::is_unrelated_to_schema(&error) => return Err(error),
            Err(error) => Err(import_check::unusable(&io.file, &error)),
            running => running,
        };
        Ok(Arc::new(Self {
            running,
            io,
            write_queue: WriteQueue::new(),
            caches,
            limits: Mutex::default(),
            counters: sqlite_sequence::Changes::default(),
        }))
    }

    /// Whether new names are to stand in the schema in small letters, because a node of this cluster [knows no
    /// others](crate#names). They are as written if nobody says anything.
    pub fn set_lowercase_names(&self, lowercase: bool) {
        if let Ok(running) = self.running() {
            running.understood.write_small_names(lowercase);
        }
    }

    pub(crate) fn has_small_names(&self) -> bool {
        let running = self.running();
        running.is_ok_and(|running| running.understood.has_small_names())
    }

    /// Sets the limits with which new sessions start.
    pub fn set_limits(&self, limits: Limits) {
        *self.limits.lock() = limits;
    }

    pub(crate) fn limits(&self) -> Limits {
        self.limits.lock().clone()
    }

    /// An upper bound of the database's size, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.io.database_bytes()
    }

    /// A new session, with foreign keys on.
    ///
    /// # Errors
    /// [`Error::Closed`], or what the engine says.
    pub fn connect(self: &Arc<Self>) -> Result<Session, Error> {
        let connection = connect(self.engine()?).map_err(|error| self.explain(error))?;
        connection.set_foreign_keys_enabled(true);
        let client = SessionContext::new(connection, Arc::clone(&self.running()?.understood));
        Ok(Session::new(Arc::clone(self), client))
    }

    /// A new session's part of what may be cached.
    pub(crate) fn share(&self) -> Share {
        Share::new(Arc::clone(&self.caches), self.io.view.page_size())
    }

    fn running(&self) -> Result<&Running, Error> {
        self.running.as_ref().map_err(Clone::clone)
    }

    pub(crate) fn engine(&self) -> Result<&Arc<Engine>, Error> {
        Ok(&self.running()?.engine)
    }

    pub(crate) fn file(&self) -> &Arc<PageFile> {
        &self.io.file
    }

    /// What the engine calls the file.
    pub(crate) fn name(&self) -> &str {
        &self.io.path
    }

    /// The line of those who want to write.
    #[must_use]
    pub fn write_queue(&self) -> &WriteQueue {
        &self.write_queue
    }

    /// The view that serves as the database's write-ahead log.
    #[must_use]
    pub fn view(&self) -> &Arc<WalView> {
        &self.io.view
    }

    /// Copies frames up to `frame` (all of them committed by a quorum) into the database file and syncs
    /// it, as far as readers allow. Returns the frame up to which the file is complete.
    ///
    /// # Errors
    /// [`Error::Closed`], or what the engine says.
    pub fn checkpoint(&self, frame: u64) -> Result<u64, Error> {
        if frame <= self.io.view.backfilled() {
            return Ok(self.io.view.backfilled());
        }
        let mode = CheckpointMode::Passive {
            upper_bound_inclusive: Some(frame),
        };
        self.run_checkpoint(mode)
    }

    /// Like [`checkpoint`](Self::checkpoint) for all frames, and then starts the log view over, so that
    /// it does not grow for ever. The caller has the write lock and knows that everything staged is
    /// committed. Answers whether it could: readers of old frames prevent it.
    ///
    /// # Errors
    /// [`Error::Closed`], or what the engine says.
    pub fn restart_wal(&self, _lock: &WriteLock) -> Result<bool, Error> {
        if self.io.view.is_empty() {
            return Ok(true);
        }
        self.checkpoint(self.io.view.frame_count())?;
        if self.io.view.backfilled() < self.io.view.frame_count() {
            return Ok(false);
        }
        match self.run_checkpoint(CheckpointMode::Truncate {
            upper_bound_inclusive: None,
        }) {
            Ok(_) => Ok(self.io.view.frame_count() == 0),
            Err(error) if error.is_busy() => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn run_checkpoint(&self, mode: CheckpointMode) -> Result<u64, Error> {
        let connection = self.running()?.checkpointer.lock();
        let result = self
            .io
            .gate
            .open(|| connection.checkpoint(mode))
            .map_err(|error| self.explain(error))?;
        self.io.file.sync().map_err(|error| {
            Error::statement(code::IOERR, format!("sync of the database file: {error}"))
        })?;
        let done = result.wal_total_backfilled;
        self.io.view.set_backfilled(done);
        Ok(done)
    }

    /// Cuts off what the file has beyond its first `pages` pages. All frames up to the end of a transaction after which the
    /// database has so many are in the file, and no reader has an older snapshot.
    ///
    /// # Errors
    /// [`Error::Closed`], or when the file cannot be cut.
    pub fn shrink_file(&self, pages: u32) -> Result<(), Error> {
        let (file, view) = (&self.io.file, &self.io.view);
        let bytes = u64::from(pages) * u64::from(view.page_size());
        let shrink = || -> std::io::Result<()> {
            if pages > 0 && file.len()? > bytes {
                file.truncate(bytes)?;
                file.sync()?;
            }
            Ok(())
        };
        let shrunk = view.while_open(shrink).map_err(|_| Error::Closed)?;
        shrunk.map_err(|error| {
            Error::statement(code::IOERR, format!("cutting the database file: {error}"))
        })
    }

    /// Whether the engine's idea of the schema no longer fits the database, so that no session can run anything any more. A
    /// change of the schema that fails in the middle can leave it so; opened anew, the database is well.
    #[must_use]
    pub fn has_stale_schema(self: &Arc<Self>) -> bool {
        let look = || {
            let session = self.connect()?;
            let Some(mut statement) = session.prepare("SELECT count(*) FROM sqlite_schema")? else {
                return Ok(());
            };
            session.step(&mut statement).map(drop)
        };
        look().is_err_and(|error: Error| error.is_schema())
    }

    /// Pages that nothing uses, as far as can be told now: what is written next goes there, and the file does not grow.
    #[must_use]
    pub fn free_pages(self: &Arc<Self>) -> u32 {
        let count = || {
            let session = self.connect()?;
            let Some(mut statement) = session.prepare("PRAGMA freelist_count")? else {
                return Ok(None);
            };
            session.step(&mut statement)?;
            Ok::<_, Error>(match statement.row().next() {
                Some(ValueRef::Integer(pages)) => u32::try_from(pages).ok(),
                _ => None,
            })
        };
        // Where it cannot be told, none can be counted on.
        count().ok().flatten().unwrap_or(0)
    }

    /// Closes the database under all of its sessions. Nothing reads from its file any more once this
    /// returns; what was staged and not committed is forgotten.
    pub fn close(&self) {
        self.io.view.close();
    }

    /// Whether [`close`](Self::close) was called.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.io.view.while_open(|| ()).is_err()
    }

    /// An engine's error, unless the real reason is that the database was closed.
    pub(crate) fn explain(&self, error: limbo_core::LimboError) -> Error {
        if self.is_closed() {
            Error::Closed
        } else {
            Error::from(error)
        }
    }
}

impl Running {
    fn start(io: &Arc<EngineIo>) -> Result<Self, Error> {
        let engine = open_engine(Arc::clone(io) as Arc<dyn IO>, &io.path)?;
        let mut connection = connect(&engine)?;
        if dialect::on_opening(&connection)? {
            connection = connect(&engine)?;
        }
        let understood = Arc::<RewrittenSchemas>::default();
        understood.add(&connection.current_schema());
        Ok(Self {
            engine,
            checkpointer: Mutex::new(connection),
            understood,
        })
    }
}

/// The engine as every database has it.
pub(crate) fn open_engine(
    io: Arc<dyn IO>,
    path: &str,
) -> Result<Arc<Engine>, limbo_core::LimboError> {
    let features = DatabaseOpts::new()
        .with_vacuum(true)
        .with_without_rowid(true);
    let options = OpenOptions::new(Arc::new(Dialect))
        .flags(OpenFlags::Create)
        .db_opts(features);
    Engine::do_open(io, path, options)
}

pub(crate) fn connect(engine: &Arc<Engine>) -> Result<Arc<Connection>, limbo_core::LimboError> {
    let connection = engine.connect(ConnectOpts::new())?;
    connection.wal_auto_actions_disable();
    // The setting alone would change nothing: only the pragma resizes the cache.
    connection.execute(format!("PRAGMA cache_size = {CONNECTION_CACHE_KIB}"))?;
    Ok(connection)
}
