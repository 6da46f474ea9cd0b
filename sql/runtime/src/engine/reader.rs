//! The connection for which the engine reads on this thread.
//!
//! After a large transaction, the content of the database file [depends on the reader's snapshot][read] until the next
//! checkpoint. The engine does not tell its files which connection reads, so a connection is [entered](enter) while it
//! runs statements. Without one, a read of such a page fails.
//!
//! [read]: ferrolite_wal::view::WalView::read_unindexed

use std::cell::RefCell;
use std::sync::Arc;

use ferrolite_wal::view::WalView;
use limbo_core::{Connection, LimboError, Statement, StepResult};

use super::dependencies::SessionReads;

/// For a session with attached databases, the connection that holds a snapshot of each database.
pub type Readers = Arc<[(Arc<WalView>, Arc<Connection>)]>;

enum Reader {
    Session(Arc<SessionReads>),
    One(Arc<Connection>),
    Several(Readers),
    /// A checkpoint reads each frame as it was written.
    Checkpoint,
}

thread_local! {
    static CURRENT: RefCell<Option<Reader>> = const { RefCell::new(None) };
}

/// Restores the previous reader when it is dropped.
#[must_use]
pub struct Scope(Option<Reader>);

impl Drop for Scope {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Attributes the reads of this thread to `connection`.
pub fn enter(connection: &Arc<Connection>) -> Scope {
    Scope(CURRENT.replace(Some(Reader::One(Arc::clone(connection)))))
}

/// Attributes the reads of this thread to a session and its connection.
pub fn enter_session(session: &Arc<SessionReads>) -> Scope {
    Scope(CURRENT.replace(Some(Reader::Session(Arc::clone(session)))))
}

pub(super) fn with_session(inspect: impl FnOnce(Option<&SessionReads>)) {
    CURRENT.with_borrow(|reader| match reader {
        Some(Reader::Session(session)) => inspect(Some(session)),
        _ => inspect(None),
    });
}

/// Attributes the reads of each database to its connection.
pub fn enter_all(readers: Readers) -> Scope {
    Scope(CURRENT.replace(Some(Reader::Several(readers))))
}

/// Attributes the reads of this thread to a checkpoint.
pub fn enter_checkpoint() -> Scope {
    Scope(CURRENT.replace(Some(Reader::Checkpoint)))
}

/// Attributes the reads of this thread to no connection, while the engine creates one.
pub fn leave() -> Scope {
    Scope(CURRENT.take())
}

/// Returns the last frame of the reader's snapshot, including the frames that it has written itself.
pub(super) fn last_frame(view: &Arc<WalView>) -> Option<u64> {
    let last_frame = |connection: &Connection| Some(connection.wal_state().ok()?.max_frame);
    CURRENT.with_borrow(|reader| match reader.as_ref()? {
        Reader::Session(session) => last_frame(&session.connection),
        Reader::One(connection) => last_frame(connection),
        Reader::Several(readers) => {
            let readers = of_view(readers, view).filter(|it| it.get_pager().holds_read_lock());
            let frames = readers.map(|it| last_frame(it));
            let frames: Vec<u64> = frames.collect::<Option<_>>()?;
            let (oldest, newest) = (*frames.iter().min()?, *frames.iter().max()?);
            // The snapshots of a database that is attached twice may be on both sides of a large transaction.
            (!view.has_unindexed(oldest..newest)).then_some(oldest)
        }
        Reader::Checkpoint => Some(0),
    })
}

fn of_view<'a>(
    readers: &'a Readers,
    view: &'a Arc<WalView>,
) -> impl Iterator<Item = &'a Arc<Connection>> {
    let readers = readers.iter().filter(|(known, _)| Arc::ptr_eq(known, view));
    readers.map(|(_, connection)| connection)
}

/// Returns the current connection of a database, if it has a write transaction.
pub(super) fn writer(view: &Arc<WalView>) -> Option<Arc<Connection>> {
    let writes = |it: &&Arc<Connection>| it.get_pager().holds_write_lock();
    CURRENT.with_borrow(|reader| match reader.as_ref()? {
        Reader::Session(session) => Some(&session.connection).filter(writes).cloned(),
        Reader::One(connection) => Some(connection).filter(writes).cloned(),
        Reader::Several(readers) => of_view(readers, view).find(writes).cloned(),
        Reader::Checkpoint => None,
    })
}

/// Returns whether this thread reads a database through only one connection.
pub(super) fn is_only(view: &Arc<WalView>) -> bool {
    CURRENT.with_borrow(|reader| match reader {
        Some(Reader::Several(readers)) => of_view(readers, view).count() == 1,
        _ => true,
    })
}

/// Holds a connection's snapshot, by leaving a query unfinished.
pub struct Snapshot(Box<Statement>);

impl Snapshot {
    pub fn new(connection: &Arc<Connection>) -> Result<Self, LimboError> {
        let query = connection.prepare("SELECT count(*) FROM sqlite_schema WHERE rowid = 0")?;
        Ok(Self(Box::new(query)))
    }

    /// Takes a snapshot and loads its schema, unless one is held.
    pub fn take(&mut self) -> Result<(), LimboError> {
        let _reader = enter(&self.0.get_program().connection);
        while self.0.row().is_none() {
            let stepped = self.0.step().and_then(|step| match step {
                StepResult::Done | StepResult::Busy | StepResult::Interrupt => {
                    Err(LimboError::Busy)
                }
                _ => Ok(()),
            });
            stepped.inspect_err(|_| self.0.reset_best_effort())?;
        }
        Ok(())
    }

    pub fn release(&mut self) {
        if self.0.row().is_some() {
            self.0.reset_best_effort();
        }
    }
}
