//! The write path of the virtual WAL file.

use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::frames::{Body, Frames, Slot};
use super::{FRAME_HEADER_BYTES, ViewError, WAL_HEADER_BYTES, WalView};

impl WalView {
    /// Writes the WAL header, or whole frames at a frame boundary.
    ///
    /// A failed write adds no frames. If it fails for lack of space, the staged frames that it would have overwritten
    /// are discarded.
    ///
    /// # Errors
    /// - [`ViewError::Closed`] if the view is closed.
    /// - [`ViewError::TooLarge`] if the transaction exceeds the size limit.
    /// - [`ViewError::Spill`] if a page cannot be spilled.
    /// - [`ViewError::Refused`] if the write overwrites taken frames, discards frames that are not backfilled, leaves a
    ///   gap, or is not a whole number of frames.
    pub fn write_at(&self, pos: u64, data: &[u8]) -> Result<(), ViewError> {
        self.while_open(|| self.write_open(pos, data))?
    }

    fn write_open(&self, pos: u64, data: &[u8]) -> Result<(), ViewError> {
        let mut frames = self.frames.lock();
        if pos == 0 {
            let Ok(header) = <[u8; WAL_HEADER_BYTES]>::try_from(data) else {
                return Err(ViewError::Refused("a header of another length"));
            };
            frames.restart()?;
            frames.header = Some(header);
            return Ok(());
        }
        if frames.header.is_none() {
            return Err(ViewError::Refused("a frame before the header"));
        }
        let at = pos
            .checked_sub(WAL_HEADER_BYTES as u64)
            .and_then(|at| self.frame_at(at));
        let Some((first, 0)) = at else {
            return Err(ViewError::Refused("not at a frame's position"));
        };
        if !data.len().is_multiple_of(self.frame_bytes()) {
            return Err(ViewError::Refused("not of whole frames"));
        }
        if first < frames.taken {
            return Err(ViewError::Refused("over frames of a committed transaction"));
        }
        if first > frames.len() {
            return Err(ViewError::Refused("a gap between frames"));
        }
        if u32::try_from(first + data.len() / self.frame_bytes()).is_err() {
            return Err(ViewError::Refused("more frames than can be counted"));
        }
        // Overwriting a staged commit frame undoes that commit.
        let mut commits = self.commits() - frames.truncate(first);
        let mut frames_of = data.chunks_exact(self.frame_bytes());
        let written = frames_of.try_for_each(|frame| {
            commits += u64::from(self.push(&mut frames, frame)?);
            Ok(())
        });
        if written.is_err() {
            commits -= frames.truncate(first);
        }
        debug_assert!(
            frames.is_consistent()
                && (written.is_err() || frames.len() == first + data.len() / self.frame_bytes()),
            "frames that were written over are still there"
        );
        self.commits.store(commits, Ordering::SeqCst);
        written
    }

    /// Adds a frame and returns whether it is a commit frame. The page is kept in memory if the limit allows.
    fn push(&self, frames: &mut Frames, frame: &[u8]) -> Result<bool, ViewError> {
        let (header, page) = frame.split_at(FRAME_HEADER_BYTES);
        let mut slot = Slot {
            header: [0; FRAME_HEADER_BYTES],
            body: Body::File,
        };
        slot.header.copy_from_slice(header);
        let open = frames.open_from()..usize::MAX;
        if frames.unindexed.contains(open, slot.page_no()) {
            return Err(ViewError::Refused("a frame for an unindexed page"));
        }
        let replaced = frames
            .latest(slot.page_no())
            .and_then(|nth| frames.get(nth));
        let pages = frames.open_pages() + usize::from(replaced.is_none());
        let is_limited = frames.rewriting.is_none();
        if is_limited && pages as u64 * self.frame_bytes() as u64 > self.limit_bytes {
            return Err(ViewError::TooLarge {
                limit_bytes: self.limit_bytes,
            });
        }
        let in_its_place = match replaced {
            Some(Slot {
                body: Body::Memory(image),
                ..
            }) => image.len() as u64,
            _ => 0,
        };
        let held = frames.image_bytes() - in_its_place + page.len() as u64;
        slot.body = match &mut frames.spill {
            Some(spill) if held > self.memory_limit_bytes => {
                Body::Spilled(spill.write(page).map_err(ViewError::Spill)?)
            }
            _ => Body::Memory(Bytes::copy_from_slice(page)),
        };
        let commits = slot.db_size() != 0;
        frames.push(slot);
        Ok(commits)
    }

    /// Truncates the virtual file to `len` bytes, as the engine does when it restarts the WAL.
    ///
    /// # Errors
    /// Returns [`ViewError::Closed`] if the view is closed, and [`ViewError::Refused`] if frames that are not
    /// backfilled would be lost or `len` exceeds the header.
    pub fn truncate(&self, len: u64) -> Result<(), ViewError> {
        self.while_open(|| self.truncate_open(len))?
    }

    fn truncate_open(&self, len: u64) -> Result<(), ViewError> {
        let mut frames = self.frames.lock();
        if len > WAL_HEADER_BYTES as u64 {
            return Err(ViewError::Refused("truncation to some frames"));
        }
        frames.restart()?;
        if len < WAL_HEADER_BYTES as u64 {
            frames.header = None;
        }
        Ok(())
    }
}
