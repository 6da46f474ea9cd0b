//! Whole databases out, by their pages.
//!
//! A copy is one state of the database, read while others write. It is what every node of a quorum has, unless the client says that
//! it may be [stale](super::staleness): then a node that follows gives it, and the leader is spared.
//!
//! No copy needs an engine that understands the database: one that cannot be used can still be saved.

mod position;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ferrolite_consensus::Index;
use ferrolite_sql::PageSnapshot;
use ferrolite_users::Level;
use ferrolite_wire::ErrorCode;
use tokio::sync::mpsc;

use self::position::exact_copy;
use super::client_database::{ClientDatabase, OpenOptions};
use super::failure::Failure;
use super::interrupts::Interrupts;
use super::snapshots;
use super::staleness::Staleness;
use crate::databases::follower_reads::Attached;
use crate::databases::live::LiveDatabase;
use crate::environment::Workers;
use crate::replica::handle::Handle;
use crate::storage::store::Store;

/// So many bytes of pages are handed over at a time.
const PART_BYTES: usize = 256 << 10;
/// Parts that may be ready before the client has taken them.
const READY_PARTS: usize = 4;

/// A copy of a database, and what keeps that open as long as the copy is read.
pub(crate) struct Export {
    copy: PageSnapshot,
    /// The copy has the transactions up to this log index, and no later one.
    pub(crate) index: Index,
    page_size: u32,
    /// It keeps the database open.
    snapshot: snapshots::HeldSnapshot,
    store: Arc<Store>,
    /// On a node that follows, or may.
    _database: Option<ClientDatabase>,
}

/// Some pages of a copy, in order.
#[derive(Debug)]
pub(crate) struct Pages {
    pub(crate) first: u32,
    /// How many the copy has.
    pub(crate) total: u32,
    pub(crate) has_more: bool,
    pub(crate) content: Bytes,
}

/// A client that takes a copy.
pub(crate) trait PageSink {
    async fn take(&mut self, pages: Pages) -> Result<(), Failure>;
}

impl Export {
    /// A copy of the database `name` on a node that leads.
    pub(crate) async fn newest(handle: &Handle, name: &str) -> Result<Self, Failure> {
        let (opener, wanted) = (handle.clone(), name.to_owned());
        if !run_blocking(move || opener.has_database(&wanted)).await?? {
            return Err(Failure::no_database(name));
        }
        let database = open_any(handle, name.to_owned()).await?;
        let snapshot = snapshots::HeldSnapshot::of_copy(&database);
        let (copy, index) = exact_copy(handle, &database).await?;
        handle.confirm().await?;
        Ok(Self {
            copy,
            index,
            page_size: handle.store.page_size,
            snapshot,
            store: Arc::clone(&handle.store),
            _database: None,
        })
    }

    /// A copy as old as the client allows, on any node.
    pub(crate) async fn stale(
        handle: &Handle,
        name: &str,
        staleness: Staleness,
        busy_timeout: Duration,
        interrupts: Arc<Interrupts>,
    ) -> Result<Self, Failure> {
        let options = OpenOptions {
            name,
            level: Level::Read,
            staleness: Some(staleness),
            busy_timeout,
            interrupts,
        };
        let mut client_database = ClientDatabase::lazy(handle, options);
        let attempt = client_database.attempt();
        client_database.ensure_session(&attempt).await?;
        let session = client_database.session()?;
        let database = Arc::clone(&session.database);
        let followed = session.attached.as_ref().map(Attached::shared);
        let snapshot = snapshots::HeldSnapshot::of_copy(&database);
        let (copy, index) = match followed {
            // All that it has is committed.
            Some(followed) => {
                let copy = move || {
                    followed.paused(|index| Ok::<_, Failure>((copy_of_follower(&database)?, index)))
                };
                run_blocking(copy).await??
            }
            None => exact_copy(handle, &database).await?,
        };
        Ok(Self {
            copy,
            index,
            page_size: handle.store.page_size,
            snapshot,
            store: Arc::clone(&handle.store),
            _database: Some(client_database),
        })
    }

    /// Gives all of it to a client, which may be slow.
    pub(crate) async fn send(self, client: &mut impl PageSink) -> Result<(), Failure> {
        let Self {
            copy,
            page_size,
            snapshot,
            store,
            _database,
            index: _,
        } = self;
        let (parts, mut ready) = mpsc::channel(READY_PARTS);
        let reading = run_blocking(move || read_all(&copy, page_size, &parts));
        let (read, sent) = tokio::join!(reading, async {
            let mut sent = Ok(());
            while let Some(pages) = ready.recv().await {
                let mut sending = pin!(client.take(pages));
                sent = tokio::select! {
                    biased;
                    sent = &mut sending => sent,
                    () = snapshot.revoked() => {
                        // No more is read; the client may take its time.
                        ready.close();
                        sending.await
                    }
                };
                if sent.is_err() {
                    break;
                }
            }
            drop(ready);
            sent
        });
        sent?;
        match read? {
            Err(ferrolite_sql::Error::Interrupted) if snapshot.is_too_old() => {
                Err(ferrolite_sql::Error::SnapshotTooOld.into())
            }
            read => {
                read?;
                store.counters.copied();
                Ok(())
            }
        }
    }

    /// All of it at once.
    pub(crate) async fn gather(self) -> Result<Bytes, Failure> {
        let (copy, page_size) = (self.copy, self.page_size);
        let gathered = run_blocking(move || read_whole(&copy, page_size)).await??;
        self.store.counters.copied();
        Ok(gathered.into())
    }
}

/// The database on a node that leads, whether or not the engine can read it.
pub(crate) async fn open_any(handle: &Handle, name: String) -> Result<Arc<LiveDatabase>, Failure> {
    let handle = handle.clone();
    Ok(run_blocking(move || handle.open_database(&name)).await??)
}

fn copy_of_follower(database: &LiveDatabase) -> Result<PageSnapshot, Failure> {
    if database.sql.has_pointer_map()? {
        // The leader makes an ordinary database of it first.
        return Err(Failure::not_leader());
    }
    Ok(database.sql.copy()?)
}

/// All pages of a copy, as they are in the file.
pub(crate) fn read_whole(
    copy: &PageSnapshot,
    page_size: u32,
) -> Result<Vec<u8>, ferrolite_sql::Error> {
    let page_size = usize::try_from(page_size).unwrap_or(0);
    let pages = usize::try_from(copy.pages()).unwrap_or(0);
    let mut content = vec![0; pages * page_size];
    for (page_no, page) in (1..).zip(content.chunks_exact_mut(page_size.max(1))) {
        copy.read(page_no, page)?;
    }
    Ok(content)
}

/// Reads the whole copy. The header says "rollback journal", so that the file opens anywhere.
fn read_all(
    copy: &PageSnapshot,
    page_size: u32,
    parts: &mpsc::Sender<Pages>,
) -> Result<(), ferrolite_sql::Error> {
    let total = copy.pages();
    let bytes_per_page = usize::try_from(page_size).unwrap_or(1);
    let per_part = u32::try_from(PART_BYTES / bytes_per_page.max(1))
        .unwrap_or(1)
        .max(1);
    let mut first = 1;
    while first <= total {
        let count = per_part.min(total - first + 1);
        let mut content = BytesMut::zeroed(usize::try_from(count).unwrap_or(0) * bytes_per_page);
        for (page_no, page) in (first..).zip(content.chunks_exact_mut(bytes_per_page)) {
            copy.read(page_no, page)?;
            if let (1, Some(versions)) = (page_no, page.get_mut(18..20)) {
                versions.fill(1);
            }
        }
        let pages = Pages {
            first,
            total,
            has_more: first + count <= total,
            content: content.freeze(),
        };
        if parts.blocking_send(pages).is_err() {
            return Err(ferrolite_sql::Error::Interrupted);
        }
        first += count;
    }
    Ok(())
}

/// Runs blocking work on a thread for it.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    Workers::Threads.run(work).await.map_err(|_| {
        Failure::new(
            ErrorCode::INTERNAL,
            "the node failed on this request; see its log",
        )
    })
}
