//! Ships the log's entries, as they stand there, in pieces.

use std::time::Duration;

use ferrolite_backup::{Entry, MAX_ENTRIES, Piece, Time};
use ferrolite_consensus::Index;

use super::shipper::{Leading, Shipper};

/// A piece is shipped at once when it has so many bytes; and no piece has more, unless a single entry does.
pub(super) const PIECE_BYTES: u64 = 2 << 20;
/// How often it is looked whether what waits is due: so many times in the time that it may wait.
const LOOKS: u32 = 10;
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_secs(1));

/// Entries that are put away together.
struct Batch {
    piece: Piece,
    last: Index,
    time: Time,
    bytes: u64,
}

impl Shipper {
    /// Ships entries as they are committed, for as long as this node leads.
    pub(super) async fn ship_entries(&self, leading: &Leading) {
        let (least, most) = PAUSES;
        let pause = (self.config.delay / LOOKS).clamp(least, most);
        loop {
            self.look_for_gap(leading);
            if !self.is_due(leading) {
                let through = leading.chain().through;
                tokio::select! {
                    biased;
                    () = self.pause_after(through, pause) => {}
                    () = self.progress.bell.notified() => {}
                }
                continue;
            }
            let Some(batch) = self.read_batch(leading).await else {
                tokio::time::sleep(pause).await;
                continue;
            };
            self.put(batch.piece).await;
            let mut chain = leading.chain();
            chain.through = batch.last;
            chain.time = Some(batch.time);
            chain.log_bytes = chain.log_bytes.saturating_add(batch.bytes);
            chain.log_pieces += 1;
            drop(chain);
            leading.bell.notify_one();
            self.progress.change(|doing| doing.through = batch.last);
        }
    }

    /// What the log has let go of before it was shipped can only be had with a snapshot. The entries after it are shipped at once.
    fn look_for_gap(&self, leading: &Leading) {
        let store = &self.handle.store;
        let before = store.log.first_index().saturating_sub(1);
        let mut chain = leading.chain();
        if chain.through < before {
            if chain.newest.is_some() {
                log::warn!(
                    from = chain.through.saturating_add(1),
                    to = before;
                    "the backup was too slow for the log: it goes on with a snapshot"
                );
            }
            chain.through = before;
            chain.has_gap = true;
            self.progress.change(|doing| {
                doing.through = before;
                doing.is_whole = false;
            });
            leading.bell.notify_one();
        }
        store.backup_hold.set_through(chain.through);
    }

    /// Whether something waits for long enough, or is enough for a piece.
    fn is_due(&self, leading: &Leading) -> bool {
        let store = &self.handle.store;
        let next = leading.chain().through.saturating_add(1);
        if self.handle.status.borrow().committed < next {
            return false;
        }
        let is_urgent = self.progress.hurries() || store.backup_hold.awaited().is_some();
        if is_urgent || store.log.bytes_from(next) >= PIECE_BYTES {
            return true;
        }
        let since = store.times.as_ref().and_then(|it| it.instant_of(next));
        // The other half of the delay is left for the upload.
        since.is_none_or(|since| since.elapsed() >= self.config.delay / 2)
    }

    /// The next entries; nothing if they cannot be read now.
    async fn read_batch(&self, leading: &Leading) -> Option<Batch> {
        let store = self.handle.store.clone();
        let codec = leading.codec.clone();
        let (first, earlier) = {
            let chain = leading.chain();
            (chain.through.saturating_add(1), chain.time)
        };
        let end = self.handle.status.borrow().committed.saturating_add(1);
        let now = self.now();
        let cluster = leading.cluster;
        let read = move || -> Result<Option<Batch>, String> {
            let most = usize::try_from(PIECE_BYTES).unwrap_or(usize::MAX);
            let mut records = match store.log.read(first, end, most) {
                Ok(records) => records,
                Err(error) if error.is_compacted() => return Ok(None),
                Err(error) => return Err(error.to_string()),
            };
            records.truncate(usize::try_from(MAX_ENTRIES).unwrap_or(usize::MAX));
            let mut time = earlier.unwrap_or(Time::from_micros(0));
            let mut bytes = 0;
            let mut entries = Vec::with_capacity(records.len());
            for record in records {
                let noted = store.committed_at(record.index);
                let noted = noted.map_or(now, Time::from_micros);
                // Small differences between the clocks of leaders do not change the order.
                time = if time.is_step_after(noted) {
                    noted
                } else {
                    time.max(noted)
                };
                bytes += record.payload.len() as u64;
                entries.push(Entry {
                    index: record.index,
                    term: record.term,
                    kind: record.kind,
                    time,
                    payload: record.payload,
                });
            }
            let Some(last) = entries.last().map(|entry| entry.index) else {
                return Ok(None);
            };
            let piece = codec
                .log(cluster, &entries)
                .map_err(|error| error.to_string())?;
            Ok(Some(Batch {
                piece,
                last,
                time,
                bytes,
            }))
        };
        match self.compute(read).await {
            Ok(batch) => batch,
            Err(reason) => {
                self.progress.failed(&reason);
                None
            }
        }
    }
}
