//! Snapshot upload: incremental snapshots of the changed pages, and periodic full snapshots.

use std::convert::Infallible;
use std::fmt::Display;
use std::time::Duration;

use ferrolite_backup::{EncodedObject, End, Link, Snapshot, Summary, Time};
use ferrolite_consensus::Index;
use tokio::sync::oneshot;

use super::batch::PIECE_BYTES;
use super::progress::Step;
use super::shipper::{LeaderState, Shipper};
use crate::error::Error;
use crate::replica::event::Event;
use crate::replica::handle::Handle;
use crate::settings::ledger::Ledger;
use crate::storage::snapshot::{CopiedChunk, CopyChunk};

/// A snapshot is due when the log since the previous one reaches both the configured size and a quarter of the
/// databases' size at that time. A restore thus reads little more log than pages, and snapshots cost little more than
/// uploading the log.
const LOG_SIZE_DIVISOR: u64 = 4;
/// A snapshot is also due after this many log objects. Each costs a request during a restore, even if it holds few
/// changes.
const MAX_LOG_OBJECTS: u64 = 1000;
/// Maximum number of incremental snapshots between two full snapshots.
const MAX_INCREMENTALS: u32 = 8;
/// Retry delay when the databases cannot be read.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A snapshot that this node reads locally. Dropping it closes the snapshot in the checkpointer.
struct SnapshotReader<'a> {
    handle: &'a Handle,
    id: Option<u64>,
}

impl Drop for SnapshotReader<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.handle.send(Event::CloseSnapshot(id));
        }
    }
}

impl SnapshotReader<'_> {
    /// Reads the chunk at `offset`. Returns `None` if it cannot be read now or the snapshot was restarted.
    async fn read(&mut self, base: Index, offset: u64) -> Result<Option<CopiedChunk>, Error> {
        let (answer, copied) = oneshot::channel();
        self.handle.send(Event::CopySnapshot(CopyChunk {
            id: self.id,
            base,
            offset,
            max_bytes: PIECE_BYTES,
            answer,
        }));
        let Ok(copied) = copied.await else {
            return Ok(None);
        };
        let copied = copied?;
        let known = self.id.replace(copied.chunk.id);
        Ok((known.is_none() || known == self.id).then_some(copied))
    }
}

impl Shipper {
    /// Uploads snapshots when they are due, as long as this node is the leader.
    pub(super) async fn ship_databases(&self, leading: &LeaderState) -> Infallible {
        loop {
            let Some(base) = self.due_since(leading) else {
                leading.wake.notified().await;
                continue;
            };
            let shipped = self.ship_snapshot(leading, base).await;
            leading.chain().uploading = None;
            if shipped.is_none() {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    /// If a snapshot is due, returns its base: the index after which changed pages are included, or 0 for a full
    /// snapshot.
    fn due_since(&self, leading: &LeaderState) -> Option<Index> {
        let chain = leading.chain();
        let Some(newest) = chain.newest.filter(|_| !chain.needs_full_snapshot) else {
            return Some(0);
        };
        let part = chain.snapshot_bytes / LOG_SIZE_DIVISOR;
        let most = self.config.snapshot_log_bytes.max(part);
        if !chain.has_gap && chain.log_bytes < most && chain.log_pieces < MAX_LOG_OBJECTS {
            return None;
        }
        Some(if chain.changes < MAX_INCREMENTALS {
            newest.index
        } else {
            0
        })
    }

    /// Uploads one snapshot. If the databases cannot be read to the end, it is abandoned and another one starts later.
    async fn ship_snapshot(&self, leading: &LeaderState, base: Index) -> Option<()> {
        // Log objects uploaded after this point count towards the next snapshot.
        let (log_bytes, log_pieces) = {
            let mut chain = leading.chain();
            chain.has_gap = false;
            (chain.log_bytes, chain.log_pieces)
        };
        let shipped = self.ship_parts(leading, base).await;
        let mut chain = leading.chain();
        let Some((snapshot, bytes)) = shipped else {
            chain.has_gap = true;
            return None;
        };
        let is_whole = snapshot.base == 0;
        chain.changes = if is_whole { 0 } else { chain.changes + 1 };
        chain.snapshot_bytes = bytes + if is_whole { 0 } else { chain.snapshot_bytes };
        chain.log_bytes = chain.log_bytes.saturating_sub(log_bytes);
        chain.log_pieces = chain.log_pieces.saturating_sub(log_pieces);
        chain.newest = Some(snapshot);
        chain.needs_full_snapshot &= !is_whole;
        if is_whole {
            leading.audit.notify_one();
        }
        let (now, is_whole) = (self.now(), !chain.has_gap);
        self.progress.change(|doing| {
            doing.last_snapshot = Some(now);
            doing.is_whole = is_whole;
        });
        self.progress.succeeded(Step::ReadSnapshot);
        Some(())
    }

    async fn ship_parts(&self, leading: &LeaderState, base: Index) -> Option<(Snapshot, u64)> {
        let store = &self.handle.store;
        let attempt = store.random().next().ok()?;
        let databases = store.list().ok()?;
        let mut reading = SnapshotReader {
            handle: &self.handle,
            id: None,
        };
        let (mut offset, mut number, mut ledger) = (0, 0, None);
        let (snapshot, last) = loop {
            let copied = match reading.read(base, offset).await {
                Ok(copied) => copied?,
                Err(error) => return self.abandon(&error),
            };
            let snapshot = Snapshot {
                cluster: leading.cluster,
                index: copied.chunk.index,
                base: copied.base,
                attempt,
            };
            if self.postpones_snapshot(leading, snapshot.index).await {
                return None;
            }
            leading.chain().uploading = Some(snapshot);
            // Read once the index is fixed, so that the log after it has every later change.
            ledger.get_or_insert_with(|| {
                self.handle
                    .with_status(|it| Ledger::new(it.configuration.as_ref()))
            });
            if copied.chunk.done {
                break (snapshot, copied);
            }
            offset += copied.chunk.data.len() as u64;
            let (codec, data) = (leading.codec.clone(), copied.chunk.data);
            let encode = move || codec.part(&snapshot, number, &data);
            self.put_part(leading, self.compute(encode).await).await?;
            number += 1;
        };
        drop(reading);
        let newest = last.newest?.max(snapshot.index);
        let link = self.confirmed_link(leading, newest).await?;
        let noted = store.committed_at(newest);
        let end = End {
            snapshot,
            newest,
            time: noted.map_or_else(|| self.now(), Time::from_micros),
            parts: number,
        };
        let summary = Summary {
            term: last.term,
            bytes: offset,
            databases,
            more: super::summary::encode(store.page_size, link, &ledger?.values()),
        };
        self.put_part(leading, leading.codec.end(&end, &summary))
            .await?;
        log::info!(index = snapshot.index, base = snapshot.base, bytes = offset; "uploaded a snapshot to the backup");
        Some((snapshot, offset))
    }

    /// Uploads an object of a snapshot, or abandons the snapshot. The next attempt has other names.
    async fn put_part(
        &self,
        leading: &LeaderState,
        piece: Result<EncodedObject, impl Display>,
    ) -> Option<()> {
        let piece = piece.map_or_else(|error| self.abandon(&error), Some)?;
        match self.put(leading, piece).await {
            true => Some(()),
            false => self.abandon(&"the store cannot return or replace a part of the snapshot"),
        }
    }

    /// Waits until the log is uploaded and [confirmed](super::tail) up to the entry `index`, and returns a link at or after it.
    async fn confirmed_link(&self, leading: &LeaderState, index: Index) -> Option<Link> {
        leading.chain().awaited = Some(index);
        self.progress.wake.notify_one();
        let mut confirmed = leading.confirmed.subscribe();
        let reaches = |link: &Option<Link>| link.is_some_and(|link| link.index >= index);
        *confirmed.wait_for(reaches).await.ok()?
    }

    fn abandon<T>(&self, error: &dyn Display) -> Option<T> {
        self.progress.failed(Step::ReadSnapshot, error);
        None
    }
}
