//! A session's prepared statements and its statement cache.
//!
//! Preparing a statement costs far more than running a small one, so statements that arrive as SQL are also kept, in a
//! bounded cache keyed by their SQL. The engine recompiles a cached statement when the schema changes.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use ferrolite_sql::{Error, Session, Statement};
use ferrolite_sql_text::Parameters;
use ferrolite_users::schema::is_internal;
use ferrolite_wire::ErrorCode;

use super::failure::Failure;
use super::staleness::Setting;
use super::text::{Text, has_tail};
use super::values::ColumnInfo;
use crate::metrics::statement_stats::{Entry, StatementTable};

/// The capacity of the cache.
const MAX_CACHED_TEXTS: usize = 32;
/// Longer SQL is not cached.
const MAX_TEXT_BYTES: usize = 4 << 10;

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
    pub(crate) statement: Statement,
    /// The SQL of this statement, without any following statements.
    pub(crate) sql: Arc<str>,
    pub(super) shape: Option<ColumnInfo>,
    pub(super) cost: Cost,
    /// How often the statement has run in its own session, rather than in a [shared one](super::readers).
    pub(super) own_runs: u32,
    /// The last run returned large rows.
    pub(crate) had_large_rows: bool,
    stats: OnceLock<Option<Arc<Entry>>>,
}

impl CachedStatement {
    /// Wraps the statement that was compiled from the beginning of `sql`.
    pub(super) fn new(statement: Statement, sql: &str) -> Box<Self> {
        Box::new(Self {
            sql: Arc::from(sql.get(..statement.tail()).unwrap_or(sql)),
            statement,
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
            self.statement = statement;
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

/// The entry for one prepared statement ID.
#[derive(Debug)]
enum Slot {
    Free,
    /// The statement is running.
    Taken,
    Prepared(Box<CachedStatement>),
    /// A PRAGMA that the node handles without the engine.
    Setting(Setting),
    /// The session has ended, or the statement has failed to compile in the next one. It is prepared again on its next use.
    Released(Arc<str>),
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Statements {
    prepared: Vec<Slot>,
    /// In least recently used order.
    texts: VecDeque<(Arc<str>, Box<CachedStatement>)>,
}

impl Statements {
    /// Stores a prepared statement and returns its ID.
    pub(super) fn keep(&mut self, statement: Statement, sql: &str) -> Result<u32, Failure> {
        self.occupy(Slot::Prepared(CachedStatement::new(statement, sql)))
    }

    /// Stores a prepared [`Setting`] and returns its ID.
    pub(super) fn keep_setting(&mut self, setting: Setting) -> Result<u32, Failure> {
        self.occupy(Slot::Setting(setting))
    }

    fn occupy(&mut self, content: Slot) -> Result<u32, Failure> {
        let mut slots = self.prepared.iter();
        let free = slots.position(|slot| matches!(slot, Slot::Free));
        let free = free.unwrap_or(self.prepared.len());
        let number = u32::try_from(free)
            .map_err(|_| Failure::new(ErrorCode::NOMEM, "too many prepared statements"))?;
        match self.prepared.get_mut(free) {
            Some(slot) => *slot = content,
            None => self.prepared.push(content),
        }
        Ok(number)
    }

    fn slot(&mut self, number: u32) -> Option<&mut Slot> {
        self.prepared.get_mut(usize::try_from(number).ok()?)
    }

    /// Removes a prepared statement.
    pub(crate) fn finalize(&mut self, number: u32) -> Result<(), Failure> {
        match self
            .slot(number)
            .map(|slot| std::mem::replace(slot, Slot::Free))
        {
            Some(Slot::Free) | None => Err(unknown()),
            Some(_) => Ok(()),
        }
    }

    /// The number of parameters of a prepared statement.
    pub(crate) fn parameter_count(&mut self, number: u32) -> Option<usize> {
        match self.slot(number)? {
            Slot::Prepared(cached) => Some(cached.statement.parameter_count()),
            Slot::Released(sql) => Some(Parameters::of(sql).count()),
            Slot::Free | Slot::Taken | Slot::Setting(_) => None,
        }
    }

    /// The setting that `text` refers to, if it was prepared as one.
    pub(super) fn setting(&self, text: &Text) -> Option<Setting> {
        let Text::Prepared(number) = text else {
            return None;
        };
        match self.prepared.get(usize::try_from(*number).ok()?)? {
            Slot::Setting(setting) => Some(*setting),
            _ => None,
        }
    }

    /// Keeps only the SQL of the prepared statements. A compiled statement would keep its engine and files open.
    pub(super) fn released(self) -> Self {
        let slots = self.prepared.into_iter().map(|slot| match slot {
            Slot::Prepared(cached) => Slot::Released(cached.sql),
            other => other,
        });
        Self {
            prepared: slots.collect(),
            texts: VecDeque::new(),
        }
    }

    /// Prepares the statements again for a new session, under the same IDs.
    pub(super) fn for_new_session(
        self,
        prepare: impl Fn(&str) -> Result<Option<Statement>, Error>,
    ) -> Self {
        let again = |sql: Arc<str>| match prepare(&sql) {
            Ok(Some(statement)) => Slot::Prepared(CachedStatement::new(statement, &sql)),
            Ok(None) => Slot::Free,
            Err(_) => Slot::Released(sql),
        };
        let slots = self.prepared.into_iter().map(|slot| match slot {
            Slot::Prepared(cached) => again(cached.sql),
            Slot::Released(sql) => again(sql),
            other => other,
        });
        Self {
            prepared: slots.collect(),
            texts: VecDeque::new(),
        }
    }

    /// Prepares a statement that has failed to compile in this session, for example during a migration.
    pub(super) fn repair(
        &mut self,
        text: &Text,
        session: &Session,
        allowance: Option<u64>,
    ) -> Result<(), Error> {
        if let Text::Prepared(number) = text
            && let Some(slot) = self.slot(*number)
            && let Slot::Released(sql) = slot
            && let Some(statement) = session.prepare_within(sql, allowance)?
        {
            *slot = Slot::Prepared(CachedStatement::new(statement, sql));
        }
        Ok(())
    }

    /// The SQL of a prepared statement, or an empty string if there is none.
    pub(super) fn sql(&self, number: u32) -> &str {
        let slot = usize::try_from(number).ok();
        match slot.and_then(|slot| self.prepared.get(slot)) {
            Some(Slot::Prepared(cached)) => &cached.sql,
            Some(Slot::Released(sql)) => sql,
            _ => "",
        }
    }

    fn position_of(&self, sql: &str) -> Option<usize> {
        self.texts.iter().rposition(|(text, _)| **text == *sql)
    }

    /// Looks up a statement without taking it out.
    pub(crate) fn get(&self, text: &Text) -> Option<&CachedStatement> {
        match text {
            Text::Prepared(number) => match self.prepared.get(usize::try_from(*number).ok()?)? {
                Slot::Prepared(cached) => Some(cached),
                _ => None,
            },
            Text::Sql { sql, at } => {
                let place = self.position_of(sql.get(*at..)?)?;
                self.texts.get(place).map(|(_, cached)| &**cached)
            }
        }
    }

    /// Like [`get`](Self::get), for changing the statement.
    pub(super) fn get_mut(&mut self, text: &Text) -> Option<&mut CachedStatement> {
        match text {
            Text::Prepared(number) => match self.slot(*number)? {
                Slot::Prepared(cached) => Some(cached),
                _ => None,
            },
            Text::Sql { sql, at } => {
                let place = self.position_of(sql.get(*at..)?)?;
                self.texts.get_mut(place).map(|(_, cached)| &mut **cached)
            }
        }
    }

    /// Takes a statement out to run it. Returns `None` for SQL that is not cached.
    pub(super) fn take(&mut self, text: &Text) -> Result<Option<Box<CachedStatement>>, Failure> {
        match text {
            Text::Prepared(number) => {
                let slot = self.slot(*number).ok_or_else(unknown)?;
                match std::mem::replace(slot, Slot::Taken) {
                    Slot::Prepared(cached) => Ok(Some(cached)),
                    other => {
                        *slot = other;
                        Err(unknown())
                    }
                }
            }
            Text::Sql { sql, at } => {
                let place = self.position_of(sql.get(*at..).unwrap_or_default());
                let taken = place.and_then(|place| self.texts.remove(place));
                Ok(taken.map(|(_, cached)| cached))
            }
        }
    }

    /// Returns a statement that was taken out, or caches one that was newly prepared from `text`.
    pub(super) fn put_back(&mut self, text: &Text, cached: Box<CachedStatement>) {
        match text {
            Text::Prepared(number) => {
                if let Some(slot) = self.slot(*number) {
                    *slot = Slot::Prepared(cached);
                }
            }
            Text::Sql { sql, at } => {
                let rest = sql.get(*at..).unwrap_or_default();
                if rest.len() > MAX_TEXT_BYTES || has_tail(rest, cached.statement.tail()) {
                    return;
                }
                if self.texts.len() >= MAX_CACHED_TEXTS {
                    self.texts.pop_front();
                }
                let whole = (*at == 0).then(|| Arc::clone(sql));
                self.texts
                    .push_back((whole.unwrap_or_else(|| Arc::from(rest)), cached));
            }
        }
    }
}

fn unknown() -> Failure {
    // This code makes go-dqlite use another connection and prepare again.
    Failure::new(ErrorCode::NOTFOUND, "no statement with that id")
}
