//! The databases that a session has attached, as the rules see them.
//!
//! The session maintains this list, and updates the schemas before it compiles or runs a statement.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use limbo_core::LimboError;
use limbo_core::schema::Schema;
use parking_lot::Mutex;

use super::{Result, SessionContext};
use crate::MAIN;
use crate::error::{Error, code};

/// Separates the database from the table in a *flat name*, under which the rules know a table of another database.
pub const SEPARATOR: char = '\u{1f}';

/// One attached database.
#[derive(Clone)]
pub struct Attachment {
    /// The schema name, as the client wrote it.
    pub alias: String,
    /// The name in the cluster. It is empty for a private database.
    pub name: String,
    pub schema: Arc<Schema>,
    /// The open transaction may have changed the schema of this private database.
    pub is_changed: bool,
    /// The error is that of each statement that uses a suspended attachment.
    pub link: std::result::Result<Link, Error>,
}

/// The engine's side of an attachment.
#[derive(Clone)]
pub struct Link {
    /// The number of the database in the session's connection.
    pub id: usize,
    /// A second connection, whose main database is the attached one.
    pub companion: Arc<SessionContext>,
}

/// A set of database numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Ids(u64);

/// A schema with flat names, and what it was built from.
pub struct Overlay {
    pub base: Weak<Schema>,
    pub home: Option<usize>,
    pub schema: Arc<Schema>,
}

/// See the [module documentation](self).
#[derive(Default)]
pub struct Attachments {
    is_used: AtomicBool,
    /// In the order in which unqualified names are resolved.
    list: Mutex<Arc<Vec<Attachment>>>,
    /// The databases that the current transaction has used.
    read: AtomicU64,
    /// The last error of [`refuse`](Self::refuse).
    refusal: Mutex<Option<Error>>,
    pub overlays: Mutex<Vec<Overlay>>,
    /// The number of the private database that the running statement changes.
    pub home: Mutex<Option<usize>>,
}

impl Ids {
    pub fn contains(self, id: usize) -> bool {
        self.0 & 1 << (id % 64) != 0
    }

    pub fn insert(&mut self, id: usize) {
        self.0 |= 1 << (id % 64);
    }
}

impl Attachment {
    pub fn is(&self, alias: &str) -> bool {
        self.alias.eq_ignore_ascii_case(alias)
    }

    pub fn is_private(&self) -> bool {
        self.name.is_empty()
    }

    pub fn id(&self) -> Option<usize> {
        self.link.as_ref().ok().map(|link| link.id)
    }

    /// The error for a transaction whose snapshot of this database has another schema than its statements.
    pub fn changed(&self) -> Error {
        let message = format!(
            "database is locked: the schema of the attached database {} changed during this transaction; retry the \
             transaction",
            self.alias
        );
        Error::statement(code::BUSY_SNAPSHOT, message)
    }

    pub fn read_only(&self) -> Error {
        let Self { alias, name, .. } = self;
        let message = format!(
            "attempt to write a readonly database: {alias} is attached read-only; open the database {name} to change it"
        );
        Error::statement(code::READONLY, message)
    }
}

impl Attachments {
    #[inline]
    pub fn is_empty(&self) -> bool {
        !self.is_used.load(Ordering::Relaxed)
    }

    pub fn list(&self) -> Arc<Vec<Attachment>> {
        Arc::clone(&self.list.lock())
    }

    pub fn named(&self, alias: &str) -> Option<Attachment> {
        self.list().iter().find(|it| it.is(alias)).cloned()
    }

    pub fn with_id(&self, id: usize) -> Option<Attachment> {
        self.list().iter().find(|it| it.id() == Some(id)).cloned()
    }

    pub fn edit(&self, edit: impl FnOnce(&mut Vec<Attachment>)) {
        let mut list = self.list.lock();
        edit(Arc::make_mut(&mut list));
        self.is_used.store(!list.is_empty(), Ordering::Relaxed);
        self.overlays.lock().clear();
    }

    pub fn update(&self, id: usize, update: impl FnMut(&mut Attachment)) {
        let is_it = |it: &&mut Attachment| it.id() == Some(id);
        self.edit(|list| list.iter_mut().filter(is_it).for_each(update));
    }

    /// Returns the link of an attachment, or the reason why it is suspended.
    pub fn link<'a>(&self, attachment: &'a Attachment) -> Result<&'a Link> {
        let link = attachment.link.as_ref();
        link.map_err(|error| self.refuse(error.clone()))
    }

    /// Like [`link`](Self::link), for a statement that reads the database although its program does not show that.
    pub fn read<'a>(&self, attachment: &'a Attachment) -> Result<&'a Link> {
        let (link, mut ids) = (self.link(attachment)?, Ids::default());
        ids.insert(link.id);
        self.note_reads(ids);
        Ok(link)
    }

    pub fn note_reads(&self, ids: Ids) {
        self.read.fetch_or(ids.0, Ordering::Relaxed);
    }

    pub fn forget_reads(&self) {
        self.read.store(0, Ordering::Relaxed);
    }

    pub fn has_read(&self, id: usize) -> bool {
        Ids(self.read.load(Ordering::Relaxed)).contains(id)
    }

    /// Wraps an error for its way through the engine, which would lose its result code.
    pub fn refuse(&self, error: Error) -> LimboError {
        let wrapped = LimboError::ParseError(error.to_string());
        *self.refusal.lock() = Some(error);
        wrapped
    }

    /// Unwraps the error of [`refuse`](Self::refuse), and replaces the flat names in any other.
    pub fn explain(&self, error: Error) -> Error {
        match (self.refusal.lock().take(), error) {
            (Some(refusal), error) if error.to_string().contains(&refusal.to_string()) => refusal,
            (_, Error::Statement { code, message }) => {
                Error::statement(code, message.replace(SEPARATOR, "."))
            }
            (_, error) => error,
        }
    }
}

impl SessionContext {
    /// Returns the schema in which the views of the main and the temporary schema are resolved.
    pub fn schema_for_views(&self, main: Arc<Schema>) -> Result<Arc<Schema>> {
        let visible = self.temporary.visible(main)?;
        let overlays = self.attached.overlays.lock();
        let is_it = |it: &&Overlay| it.home.is_none() && it.base.as_ptr() == Arc::as_ptr(&visible);
        Ok(overlays
            .iter()
            .find(is_it)
            .map_or(visible, |it| Arc::clone(&it.schema)))
    }
}

/// Whether a schema has a table or a view of this name.
pub fn has_relation(schema: &Schema, name: &str) -> bool {
    schema.get_table(MAIN, name).is_some() || schema.get_view(MAIN, name).is_some()
}

pub fn has_index(schema: &Schema, name: &str) -> bool {
    let mut indexes = schema.indexes(MAIN);
    indexes.any(|it| it.name.eq_ignore_ascii_case(name))
}
