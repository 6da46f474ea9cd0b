//! How much room the disk has, looked at before it is gone.
//!
//! A write that finds the disk full half-way can only wait: it is in the engine, perhaps in other nodes' logs, and
//! later readers wait as well. So the leader begins no new write when less than a *reserve* is left. What is
//! under way then has the reserve to end in, reads go on, and writes go on as soon as there is room again.
//!
//! What is in the log and not in the database files yet will be written once more, and only then can the log let go of it. So
//! as much room is *owed* to the files, on top of the reserve: without it a checkpoint could not end, and nothing would ever
//! go.
//!
//! On a disk that has just become short the node lets go of what it does not need. That takes a moment, for which writes
//! wait instead of being refused.
//!
//! Part of the reserve is for those who make room: when a database itself has filled the disk, DELETE, DROP and VACUUM are the
//! way out. What they change has to go through the log first, which is why it must not all be taken by then. A database whose
//! rows were deleted has room within its file, and takes writes again.
//!
//! No thread watches the disk for this: a writer looks before it begins, if the last look is not recent.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrolite_wal::backend::Backend;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::environment::{Disk, Space};
use crate::error::Error;

/// How long an answer is believed.
const STALE_AFTER: Duration = Duration::from_millis(100);
/// Of a small file system only one part in this number is reserved. To delete most rows of a database takes about as much room
/// as a quarter of it, in the log and beside it.
const SMALLEST_SHARE: u64 = 4;

/// What the node does not need is given up by then, if there was anything: it looks at its disk once a second.
const LETS_GO_WITHIN: Duration = Duration::from_secs(4);

/// One part in this number of the reserve is not for those who make room either.
const LAST_SHARE: u64 = 4;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct DiskSpace {
    disk: Arc<dyn Disk>,
    reserve_bytes: u64,
    owed_bytes: AtomicU64,
    state: Mutex<State>,
    /// What the disk had at the last look, for those who cannot wait for it.
    seen: Mutex<Option<Space>>,
}

#[derive(Debug)]
struct State {
    looked_at: Option<Instant>,
    is_short: bool,
    /// Since when it is.
    short_since: Option<Instant>,
    /// The system did not say how much room there is when it was asked last.
    is_unknown: bool,
    free_bytes: u64,
    /// What no new write may use: it is for the end of those under way.
    last_bytes: u64,
}

/// What a look at the data directory has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Look {
    /// There is room.
    Enough,
    /// The disk is nearly full.
    Short,
    /// The directory is not there any more.
    Gone,
}

/// There is not enough room to begin a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Short {
    /// Bytes that are left.
    pub(crate) free_bytes: u64,
    /// The node may be about to make room.
    pub(crate) may_pass: bool,
}

impl DiskSpace {
    /// Watches the file system of `disk`, of which `reserve_bytes` are to stay free.
    pub(crate) fn new(disk: Arc<dyn Disk>, reserve_bytes: u64) -> Self {
        let state = State {
            looked_at: None,
            is_short: false,
            short_since: None,
            is_unknown: false,
            free_bytes: u64::MAX,
            last_bytes: 0,
        };
        Self {
            seen: Mutex::new(disk.space().ok()),
            disk,
            reserve_bytes,
            owed_bytes: AtomicU64::new(0),
            state: Mutex::new(state),
        }
    }

    /// Says how many bytes of the log are not in the database files yet.
    pub(crate) fn owe(&self, bytes: u64) {
        self.owed_bytes.store(bytes, Ordering::Relaxed);
    }

    /// A directory in the data directory, made if it is not there.
    pub(crate) fn part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        self.disk.part(name)
    }

    /// The data directory.
    pub(crate) fn directory(&self) -> &Path {
        self.disk.path()
    }

    /// Looks at the data directory and its disk; `None` if the system does not answer.
    pub(crate) fn look(&self) -> Option<Look> {
        if !self.disk.exists() {
            return Some(Look::Gone);
        }
        let mut state = self.state.lock();
        self.refresh(&mut state)?;
        Some(if state.is_short {
            Look::Short
        } else {
            Look::Enough
        })
    }

    fn refresh(&self, state: &mut State) -> Option<()> {
        state.looked_at = Some(Instant::now());
        match self.disk.space() {
            Ok(space) => {
                self.note(state, space);
                Some(())
            }
            // If something is wrong with the disk, writes will fail.
            Err(error) => {
                if !std::mem::replace(&mut state.is_unknown, true) {
                    log::warn!(error:%; "cannot tell how much room the disk has");
                }
                None
            }
        }
    }

    fn fresh_state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        let fresh = |at: Instant| at.elapsed() < STALE_AFTER;
        if !state.looked_at.is_some_and(fresh) {
            self.refresh(&mut state);
        }
        state
    }

    /// Whether the disk is nearly full.
    pub(crate) fn is_short(&self) -> bool {
        self.fresh_state().is_short
    }

    /// How much is left, for the answer to a refused write.
    pub(crate) fn shortage(&self) -> Short {
        self.state.lock().short()
    }

    /// What the disk has, and how much of that no new write may take. Nothing, if the system does not say it.
    pub(crate) fn whole(&self) -> Option<(Space, u64)> {
        let space = self.disk.space().ok()?;
        Some(self.with_reserve(space))
    }

    /// The same as of the last look, of which there is one a second. It does not ask the disk, which may hang.
    pub(crate) fn seen(&self) -> Option<(Space, u64)> {
        let seen = *self.seen.lock();
        seen.map(|space| self.with_reserve(space))
    }

    fn with_reserve(&self, space: Space) -> (Space, u64) {
        let owed = self.owed_bytes.load(Ordering::Relaxed);
        (space, self.reserve(space).saturating_add(owed))
    }

    fn reserve(&self, space: Space) -> u64 {
        self.reserve_bytes.min(space.total / SMALLEST_SHARE)
    }

    /// Whether a write may begin; `makes_room` is asked on a disk that is nearly full: whether the write needs no more of it.
    pub(crate) fn begin_write(&self, makes_room: impl FnOnce() -> bool) -> Result<(), Short> {
        let (short, has_last) = {
            let state = self.fresh_state();
            if !state.is_short {
                return Ok(());
            }
            (state.short(), state.free_bytes >= state.last_bytes)
        };
        if has_last && !short.may_pass && makes_room() {
            Ok(())
        } else {
            Err(short)
        }
    }

    /// Whether a write may begin that needs about `bytes`.
    pub(crate) fn check(&self, bytes: u64) -> Result<(), Short> {
        let state = self.fresh_state();
        if state.is_short || state.free_bytes < bytes {
            return Err(state.short());
        }
        Ok(())
    }

    fn note(&self, state: &mut State, space: Space) {
        let reserve = self.reserve(space);
        let owed = self.owed_bytes.load(Ordering::Relaxed);
        // Some more than the reserve must be free again, so that it does not go to and fro.
        let needed = if state.is_short {
            reserve.saturating_add(reserve / 4)
        } else {
            reserve
        };
        let is_short = space.free < needed.saturating_add(owed);
        let was_short = std::mem::replace(&mut state.is_short, is_short);
        if is_short != was_short {
            state.short_since = is_short.then(Instant::now);
        }
        *self.seen.lock() = Some(space);
        state.is_unknown = false;
        state.free_bytes = space.free;
        state.last_bytes = reserve / LAST_SHARE;
        if state.is_short && !was_short {
            log::error!(
                free_bytes = space.free,
                reserve_bytes = reserve,
                directory:% = self.disk.path().display();
                "the disk is nearly full: writes are refused until there is room"
            );
        } else if was_short && !state.is_short {
            log::info!(free_bytes = space.free; "there is room on the disk again: writes go on");
        }
    }
}

impl State {
    fn short(&self) -> Short {
        let lately = |since: Instant| since.elapsed() < LETS_GO_WITHIN;
        Short {
            free_bytes: self.free_bytes,
            may_pass: self.short_since.is_some_and(lately),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::environment::Environment;

    const MIB: u64 = 1 << 20;

    fn room(directory: &tempfile::TempDir, reserve_bytes: u64) -> DiskSpace {
        let environment = Environment::system(directory.path()).unwrap();
        DiskSpace::new(environment.disk, reserve_bytes)
    }

    fn is_short(room: &DiskSpace, total: u64, free: u64) -> bool {
        let mut state = room.state.lock();
        room.note(&mut state, Space { total, free });
        state.is_short
    }

    /// Writes end at the reserve, and go on a little above it.
    #[test]
    fn the_reserve_stays_free() {
        let directory = tempfile::tempdir().unwrap();
        let room = room(&directory, 32 * MIB);
        assert!(!is_short(&room, 1000 * MIB, 32 * MIB));
        assert!(is_short(&room, 1000 * MIB, 31 * MIB));
        assert!(is_short(&room, 1000 * MIB, 33 * MIB));
        assert!(!is_short(&room, 1000 * MIB, 40 * MIB));
    }

    /// What the log holds for the database files is written once more, and needs its room.
    #[test]
    fn what_is_owed_stays_free() {
        let directory = tempfile::tempdir().unwrap();
        let room = room(&directory, 32 * MIB);
        room.owe(20 * MIB);
        assert!(is_short(&room, 1000 * MIB, 51 * MIB));
        room.owe(0);
        assert!(!is_short(&room, 1000 * MIB, 51 * MIB));
    }

    /// Writers wait while the node may still make room, and only then.
    #[test]
    fn a_new_shortage_may_pass() {
        let directory = tempfile::tempdir().unwrap();
        let room = room(&directory, 32 * MIB);
        assert!(is_short(&room, 1000 * MIB, MIB));
        assert!(room.shortage().may_pass);
        {
            let mut state = room.state.lock();
            let since = state.short_since.unwrap();
            state.short_since = since.checked_sub(LETS_GO_WITHIN);
        }
        assert!(is_short(&room, 1000 * MIB, MIB));
        assert!(!room.shortage().may_pass);
        assert!(!is_short(&room, 1000 * MIB, 100 * MIB));
        assert!(is_short(&room, 1000 * MIB, MIB));
        assert!(room.shortage().may_pass);
    }

    /// A small file system is not all reserve.
    #[test]
    fn small_disks_can_be_used() {
        let directory = tempfile::tempdir().unwrap();
        let room = room(&directory, 32 * MIB);
        assert!(!is_short(&room, 64 * MIB, 16 * MIB));
        assert!(is_short(&room, 64 * MIB, 15 * MIB));
    }

    /// A real file system answers, and a write that is larger than it is refused.
    #[test]
    fn a_real_disk_is_asked() {
        let directory = tempfile::tempdir().unwrap();
        let room = room(&directory, 0);
        assert_eq!(room.check(0), Ok(()));
        assert!(room.check(u64::MAX).is_err());
    }
}
