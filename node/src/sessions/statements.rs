//! A session's prepared statements and its statement cache.
//!
//! Preparing a statement costs far more than running a small one, so statements that arrive as SQL are also kept, in a
//! bounded [`cache`], as are finalized ones. Statements that differ only in literals share an entry ([`shapes`]). The engine
//! recompiles a cached statement when the schema changes.
//!
//! When the node's [memory for them](crate::scheduling::prepared_memory) is short, compiled statements are evicted. A
//! prepared statement then keeps its ID and its SQL, and is compiled again on its next use.

mod cache;
pub(super) mod shapes;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::{Arc, OnceLock};

use ferrolite_sql::{Error, Session, Statement};
use ferrolite_sql_text::Parameters;
use ferrolite_users::schema::is_internal;
use ferrolite_wire::ErrorCode;

use self::cache::Cache;
use self::shapes::{Candidate, Shapes};
use super::failure::Failure;
use super::staleness::Setting;
use super::text::{Text, has_tail};
use super::values::ColumnInfo;
use crate::metrics::statement_stats::{Entry, StatementTable};
use crate::scheduling::prepared_memory::{
    Holder, PreparedMemory, ProgramCharge, TextCharge, TextRefusal,
};

/// Longer SQL is not cached.
const MAX_TEXT_BYTES: usize = 16 << 10;
/// The memory of a statement ID: its entry, with room to grow, and its place in the queues.
const ID_BYTES: usize = 48;
/// The memory that an SQL string needs beyond its length.
const STRING_BYTES: usize = 32;
/// The memory of a compiled statement's metadata and statistics, beyond copies of its SQL.
const METADATA_BYTES: usize = 512;

/// The cost of a statement's last run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cost {
    /// The statement has not been run.
    Unknown,
    /// Cheap enough to run on a network thread.
    Light,
    /// Needs a blocking thread.
    Heavy,
}

/// A compiled statement and its metadata.
#[derive(Debug)]
pub(crate) struct CachedStatement {
    pub(crate) statement: Box<Statement>,
    /// The SQL of this statement, without any following statements.
    pub(crate) sql: Arc<str>,
    /// The SQL by which the cache finds it. That may end in blanks and comments.
    key: Option<Arc<str>>,
    /// The cache has been asked for it more than once.
    is_repeated: bool,
    pub(super) shape: Option<ColumnInfo>,
    pub(super) cost: Cost,
    /// How often the statement has run in its own session, rather than in a [shared one](super::readers).
    pub(super) own_runs: u32,
    /// The last run returned large rows.
    pub(crate) had_large_rows: bool,
    stats: OnceLock<Option<Arc<Entry>>>,
    charge: ProgramCharge,
    /// The statement has run since it was last considered for eviction.
    is_recent: bool,
    /// It was compiled in the engine of a concurrent transaction, and is not kept.
    pub(super) is_borrowed: bool,
}

impl CachedStatement {
    fn new(mut statement: Statement, sql: Arc<str>, holder: &Holder) -> Box<Self> {
        Box::new(Self {
            charge: holder.charge(program_bytes(&mut statement, &sql)),
            is_recent: false,
            is_borrowed: false,
            key: None,
            is_repeated: false,
            sql,
            statement: Box::new(statement),
            shape: None,
            cost: Cost::Unknown,
            own_runs: 0,
            had_large_rows: false,
            stats: OnceLock::new(),
        })
    }

    /// The statement's entry in `table`, which is looked up once. The cluster's own databases have no statistics.
    pub(super) fn stats(&self, table: &StatementTable, database: &str) -> Option<&Arc<Entry>> {
        let look_up = || table.entry(database, self.statement.normalized(&self.sql));
        let entry = self
            .stats
            .get_or_init(|| (!is_internal(database)).then(look_up));
        entry.as_ref()
    }

    /// Prepares the statement again, to free the values that the engine retains from its last run.
    pub(super) fn renew(&mut self, session: &Session) {
        if let Ok(Some(statement)) = session.prepare(&self.sql) {
            *self.statement = statement;
        }
    }

    /// The result columns, as of the start of the last run.
    pub(crate) fn shape(&mut self) -> &ColumnInfo {
        let columns = self.statement.columns();
        let known = self.shape.take().filter(|shape| shape.is_of(&columns));
        self.shape
            .insert(known.unwrap_or_else(|| ColumnInfo::new(columns)))
    }
}

/// The memory of a compiled statement that is kept with its SQL and its statistics.
pub(super) fn program_bytes(statement: &mut Statement, sql: &str) -> usize {
    statement.memory_bytes() + METADATA_BYTES + sql.len() + sql.len().min(MAX_TEXT_BYTES)
}

/// The state of one prepared statement ID.
#[derive(Debug)]
enum Slot {
    Free,
    /// The statement is running.
    Taken,
    Prepared(Box<CachedStatement>),
    /// A PRAGMA that the node handles without the engine.
    Setting(Setting),
    /// The statement was evicted, or its session has ended. It is compiled again on its next use.
    Released(Arc<str>),
    /// The statement shares the program of its shape, and runs like SQL that the client has just sent.
    Alias(Arc<str>),
}

impl Slot {
    /// Keeps only the SQL of a compiled statement.
    fn release(&mut self) {
        if let Self::Prepared(cached) = self {
            *self = Self::Released(Arc::clone(&cached.sql));
        }
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Statements {
    /// By ID. The flag is set while the ID is in `compiled`.
    prepared: Vec<(Slot, bool)>,
    free: BinaryHeap<Reverse<u32>>,
    /// The IDs that may have a compiled statement, in the order in which they are considered for eviction.
    compiled: VecDeque<u32>,
    cache: Cache,
    shapes: Shapes,
    programs: Holder,
    /// Covers the IDs and the SQL of the prepared statements.
    charge: TextCharge,
}

impl Statements {
    pub(super) fn new(memory: &Arc<PreparedMemory>) -> Self {
        Self {
            prepared: Vec::new(),
            free: BinaryHeap::new(),
            compiled: VecDeque::new(),
            cache: Cache::default(),
            shapes: Shapes::default(),
            programs: Holder::new(memory),
            charge: TextCharge::new(memory),
        }
    }

    /// Wraps the statement that was compiled from `sql` at the offset `at`.
    pub(super) fn wrap(
        &self,
        statement: Statement,
        sql: &Arc<str>,
        at: usize,
    ) -> Box<CachedStatement> {
        let part = |part: &str| match part.len() < sql.len() {
            true => Arc::from(part),
            false => Arc::clone(sql),
        };
        let (rest, tail) = (sql.get(at..).unwrap_or_default(), statement.tail());
        let own = part(rest.get(..tail).unwrap_or(rest));
        let mut cached = CachedStatement::new(statement, own, &self.programs);
        cached.key = (rest.len() <= MAX_TEXT_BYTES && !has_tail(rest, tail)).then(|| part(rest));
        cached
    }

    /// Stores a prepared statement and returns its ID.
    pub(super) fn keep(&mut self, cached: Box<CachedStatement>) -> Result<u32, Failure> {
        let number = self.occupy(Slot::Taken, STRING_BYTES + cached.sql.len())?;
        self.put_back(&Text::Prepared(number), cached);
        Ok(number)
    }

    /// Stores the SQL of a prepared statement whose shape is cached, and returns its ID.
    pub(super) fn keep_alias(&mut self, sql: &str) -> Result<u32, Failure> {
        self.occupy(Slot::Alias(sql.into()), STRING_BYTES + sql.len())
    }

    /// Stores a prepared [`Setting`] and returns its ID.
    pub(super) fn keep_setting(&mut self, setting: Setting) -> Result<u32, Failure> {
        self.occupy(Slot::Setting(setting), 0)
    }

    /// Assigns the lowest free ID.
    fn occupy(&mut self, content: Slot, text_bytes: usize) -> Result<u32, Failure> {
        let len = self.prepared.len();
        let next = u32::try_from(len)
            .map_err(|_| Failure::new(ErrorCode::NOMEM, "too many prepared statements"))?;
        let id_bytes = if self.free.is_empty() { ID_BYTES } else { 0 };
        self.charge.grow(id_bytes + text_bytes).map_err(refused)?;
        if let Some(Reverse(number)) = self.free.pop() {
            *self.slot(number).ok_or_else(unknown)? = content;
            return Ok(number);
        }
        if len == self.prepared.capacity() {
            self.prepared.reserve_exact(4 + len / 4);
        }
        self.prepared.push((content, false));
        Ok(next)
    }

    fn entry(&mut self, number: u32) -> Option<&mut (Slot, bool)> {
        self.prepared.get_mut(usize::try_from(number).ok()?)
    }

    fn slot(&mut self, number: u32) -> Option<&mut Slot> {
        self.entry(number).map(|(slot, _)| slot)
    }

    fn peek(&self, number: u32) -> Option<&Slot> {
        let (slot, _) = self.prepared.get(usize::try_from(number).ok()?)?;
        Some(slot)
    }

    /// Removes a prepared statement.
    pub(crate) fn finalize(&mut self, number: u32) -> Result<(), Failure> {
        let slot = self.slot(number).ok_or_else(unknown)?;
        let text_bytes = match std::mem::replace(slot, Slot::Free) {
            Slot::Free => return Err(unknown()),
            Slot::Prepared(cached) => {
                let text_bytes = STRING_BYTES + cached.sql.len();
                self.replace_cached(cached);
                text_bytes
            }
            Slot::Released(sql) | Slot::Alias(sql) => STRING_BYTES + sql.len(),
            Slot::Taken | Slot::Setting(_) => 0,
        };
        self.charge.shrink(text_bytes);
        self.free.push(Reverse(number));
        if self.free.len() == self.prepared.len() {
            (self.prepared, self.free, self.compiled) = Default::default();
            self.charge.shrink(usize::MAX);
        }
        Ok(())
    }

    /// Whether any statement is compiled.
    pub(crate) fn has_programs(&self) -> bool {
        !self.programs.is_empty()
    }

    /// Evicts compiled statements until the session is within its share.
    pub(crate) fn evict_excess(&mut self) {
        while self.programs.has_excess() {
            if self.cache.len() > self.compiled.len() {
                self.cache.evict_oldest();
                continue;
            }
            let Some(number) = self.compiled.pop_front() else {
                self.shapes = Shapes::default();
                return;
            };
            match self.entry(number) {
                Some((Slot::Prepared(cached), _)) if cached.is_recent => {
                    cached.is_recent = false;
                    self.compiled.push_back(number);
                }
                Some((slot, is_queued)) => {
                    slot.release();
                    *is_queued = false;
                }
                None => {}
            }
        }
    }

    /// The number of parameters of a prepared statement.
    pub(crate) fn parameter_count(&mut self, number: u32) -> Option<usize> {
        match self.slot(number)? {
            Slot::Prepared(cached) => Some(cached.statement.parameter_count()),
            Slot::Released(sql) | Slot::Alias(sql) => Some(Parameters::of(sql).count()),
            Slot::Free | Slot::Taken | Slot::Setting(_) => None,
        }
    }

    /// The setting that `text` refers to, if it was prepared as one.
    pub(super) fn setting(&self, text: &Text) -> Option<Setting> {
        let Text::Prepared(number) = text else {
            return None;
        };
        match self.peek(*number)? {
            Slot::Setting(setting) => Some(*setting),
            _ => None,
        }
    }

    /// Keeps only the SQL of the prepared statements. A compiled statement would keep its engine and files open.
    pub(super) fn released(mut self) -> Self {
        self.release();
        self
    }

    /// Discards all compiled programs.
    pub(super) fn release(&mut self) {
        (self.cache, self.shapes) = Default::default();
        for number in std::mem::take(&mut self.compiled) {
            if let Some((slot, is_queued)) = self.entry(number) {
                slot.release();
                *is_queued = false;
            }
        }
    }

    /// Compiles a prepared statement that was released. The caller must then [take](Self::take) it.
    pub(super) fn repair(
        &mut self,
        text: &Text,
        prepare: impl FnOnce(&str) -> Result<Option<(Statement, bool)>, Error>,
    ) -> Result<(), Error> {
        if let Text::Prepared(number) = text
            && let Some(Slot::Released(sql)) = self.peek(*number)
            && let Some((statement, is_borrowed)) = prepare(sql)?
        {
            let mut cached = CachedStatement::new(statement, Arc::clone(sql), &self.programs);
            cached.is_borrowed = is_borrowed;
            if let Some(slot) = self.slot(*number) {
                *slot = Slot::Prepared(cached);
            }
        }
        Ok(())
    }

    /// The SQL of a prepared statement, or an empty string if there is none.
    pub(super) fn sql(&self, number: u32) -> &str {
        match self.peek(number) {
            Some(Slot::Prepared(cached)) => &cached.sql,
            Some(Slot::Released(sql) | Slot::Alias(sql)) => sql,
            _ => "",
        }
    }

    /// Records a use of a statement, and replaces an alias by its SQL. Returns false for SQL that is not cached.
    pub(super) fn find(&mut self, text: &mut Text) -> bool {
        if let Text::Prepared(number) = text
            && let Some(Slot::Alias(sql)) = self.peek(*number)
        {
            let sql = Arc::clone(sql);
            *text = Text::Sql { sql, at: 0 };
        }
        let Text::Sql { sql, at } = text else {
            return true;
        };
        let Some(key) = self.touch(sql.get(*at..).unwrap_or_default()) else {
            return false;
        };
        if *at == 0 {
            // Further lookups compare only its address.
            *sql = key;
        }
        true
    }

    /// Records a use of this SQL. Returns its key if it is cached.
    pub(super) fn touch(&mut self, sql: &str) -> Option<Arc<str>> {
        self.cache.touch(sql)
    }

    /// Records the first statement of `sql`, which is not cached, and returns its shape if it has one.
    pub(super) fn observe<'t>(
        &mut self,
        sql: &'t str,
        session: &Session,
        is_eager: bool,
    ) -> Option<Candidate<'t>> {
        self.shapes.observe(sql, session, &self.programs, is_eager)
    }

    /// Records the outcome of a shape's [check](Candidate::check). Returns whether it is usable.
    pub(super) fn conclude(
        &mut self,
        key: u64,
        shape: &Arc<str>,
        checked: Option<Statement>,
    ) -> bool {
        let is_usable = checked.is_some();
        self.shapes.conclude(key, is_usable);
        if let Some(statement) = checked {
            self.replace_cached(self.wrap(statement, shape, 0));
            self.evict_excess();
        }
        is_usable
    }

    /// Caches a statement in place of any other with its SQL. A PRAGMA is not kept, because compiling it may have an effect.
    fn replace_cached(&mut self, cached: Box<CachedStatement>) {
        if let Some(key) = &cached.key
            && cached.charge.may_be_kept()
            && cached.statement.is_ordinary()
        {
            self.cache.take(key);
            self.cache.put(cached);
        }
    }

    /// Looks up a statement without taking it out.
    pub(crate) fn get(&self, text: &Text) -> Option<&CachedStatement> {
        match text {
            Text::Prepared(number) => match self.peek(*number)? {
                Slot::Prepared(cached) => Some(cached),
                _ => None,
            },
            Text::Sql { sql, at } => self.cache.get(sql.get(*at..)?),
        }
    }

    /// Like [`get`](Self::get), for changing the statement.
    pub(super) fn get_mut(&mut self, text: &Text) -> Option<&mut CachedStatement> {
        match text {
            Text::Prepared(number) => match self.slot(*number)? {
                Slot::Prepared(cached) => Some(cached),
                _ => None,
            },
            Text::Sql { sql, at } => self.cache.get_mut(sql.get(*at..)?),
        }
    }

    /// Takes a statement out to run it. Returns `None` for SQL that is not cached.
    pub(super) fn take(&mut self, text: &Text) -> Result<Option<Box<CachedStatement>>, Failure> {
        match text {
            Text::Prepared(number) => {
                let slot = self.slot(*number).ok_or_else(unknown)?;
                match std::mem::replace(slot, Slot::Taken) {
                    Slot::Prepared(mut cached) => {
                        cached.is_recent = true;
                        Ok(Some(cached))
                    }
                    other => {
                        *slot = other;
                        Err(unknown())
                    }
                }
            }
            Text::Sql { sql, at } => Ok(self.cache.take(sql.get(*at..).unwrap_or_default())),
        }
    }

    /// Returns a statement that was taken out, or caches one that was newly prepared from `text`.
    pub(super) fn put_back(&mut self, text: &Text, mut cached: Box<CachedStatement>) {
        let bytes = program_bytes(&mut cached.statement, &cached.sql);
        cached.charge.update(bytes);
        self.store(text, cached);
        self.evict_excess();
    }

    fn store(&mut self, text: &Text, cached: Box<CachedStatement>) {
        let may_be_kept = cached.charge.may_be_kept() && !cached.is_borrowed;
        match text {
            Text::Prepared(number) => {
                let Some((slot, is_queued)) = self.entry(*number) else {
                    return;
                };
                *slot = Slot::Prepared(cached);
                if !may_be_kept {
                    slot.release();
                } else if !std::mem::replace(is_queued, true) {
                    self.compiled.push_back(*number);
                }
            }
            Text::Sql { .. } if may_be_kept => self.cache.put(cached),
            Text::Sql { .. } => {}
        }
    }
}

fn refused(refusal: TextRefusal) -> Failure {
    match refusal {
        TextRefusal::Account(refusal) => refusal.into(),
        TextRefusal::Share { limit_bytes } => {
            let mib = limit_bytes >> 20;
            let message = format!(
                "out of memory: this connection's prepared statements take too much of the node's memory limit of {mib} \
                 MiB; finalize or close those that are no longer used"
            );
            Failure::new(ErrorCode::NOMEM, message)
        }
    }
}

fn unknown() -> Failure {
    // This code makes go-dqlite use another connection and prepare again.
    Failure::new(ErrorCode::NOTFOUND, "no statement with that id")
}
