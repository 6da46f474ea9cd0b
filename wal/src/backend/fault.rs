//! A simulated disk with deterministic fault injection.
//!
//! The disk tracks two states: what programs can see, and what is durable. Writes, length changes and directory changes
//! are *unsynced* until the corresponding sync, and a crash may keep any subset of them. [`FaultBackend::crash`] lets
//! its caller decide the fate of each unsynced part: each 512-byte sector of a write, each length change and each
//! directory change. A test can enumerate all outcomes or sample them from a seed.
//!
//! [`FaultBackend::stop_after`] stops the machine in the middle of a workload, [`FaultBackend::inject`] fails
//! individual operations, [`FaultBackend::set_capacity`] limits the disk space, and [`FaultBackend::flip_bit`] corrupts
//! data. [`FaultBackend::fork`] copies the disk, so that many crashes can be explored from the same state.

mod file;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex, MutexGuard};

use self::file::FaultFile;
use super::mem::{not_found, write_into};
use super::{Backend, BackendFile, Space};

/// The unit of atomic writes, in bytes, except in [`FaultBackend::crash_tearing`].
pub const SECTOR_BYTES: usize = 512;

/// A disk operation, for [`FaultBackend::inject`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Operation {
    /// [`Backend::list`]
    List,
    /// [`Backend::open`]
    Open,
    /// [`Backend::rename`]
    Rename,
    /// [`Backend::remove`]
    Remove,
    /// [`Backend::sync`]
    SyncNames,
    /// [`BackendFile::read_at`]
    Read,
    /// [`BackendFile::write_at`]
    Write,
    /// [`BackendFile::set_len`]
    SetLen,
    /// [`BackendFile::sync`]
    Sync,
}

/// A fault to inject into an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultKind {
    /// The operation fails with this error and has no effect. As on Linux, a failed sync discards the unsynced data,
    /// although reads still return it.
    Fails(io::ErrorKind),
    /// The operation fails without effect because no file descriptor is available. Applies only to operations that open
    /// something.
    NoDescriptor,
    /// A write stores its first half and fails. A read returns half of the requested bytes.
    Half,
    /// A write stores its first half and fails with this error.
    HalfFails(io::ErrorKind),
    /// The operation blocks until [`FaultBackend::release`] and then succeeds. Other operations can overtake it.
    Late,
    /// A write or sync reports success but makes nothing durable.
    Lost,
    /// A write lands this many bytes after its intended offset.
    Misdirected(u64),
}

#[derive(Debug, Clone)]
enum Change {
    Write { offset: u64, bytes: Vec<u8> },
    SetLen(u64),
}

#[derive(Debug, Clone)]
enum NameChange {
    Create {
        name: String,
        file: usize,
    },
    Rename {
        from: String,
        to: String,
        file: usize,
    },
    Remove {
        name: String,
        file: usize,
    },
}

#[derive(Debug, Clone, Default)]
struct Inode {
    // Copy-on-write, so that forks and crashes copy no data.
    visible: Arc<Vec<u8>>,
    durable: Arc<Vec<u8>>,
    unsynced: Vec<Change>,
    /// Bad sectors.
    unreadable: Option<Range<u64>>,
}

#[derive(Debug, Clone, Default)]
struct Names {
    visible: BTreeMap<String, usize>,
    durable: BTreeMap<String, usize>,
    unsynced: Vec<NameChange>,
}

#[derive(Debug, Clone)]
struct Fault {
    operation: Operation,
    /// Number of matching operations that succeed before the fault fires.
    after: u64,
    kind: FaultKind,
}

#[derive(Debug, Clone, Default)]
struct Disk {
    files: Vec<Inode>,
    directories: BTreeMap<String, Names>,
    faults: Vec<Fault>,
    capacity: Option<u64>,
    fails_reads: bool,
    /// Number of mutating operations so far.
    changes: u64,
    stop_after: Option<u64>,
    /// Number of crashes so far. Handles from an earlier epoch are invalid.
    epoch: u64,
    /// Number of operations that are blocked until the next release.
    late: usize,
    /// Number of releases so far.
    releases: u64,
}

/// The disk, and a condition variable that is signalled when an operation blocks or is released.
#[derive(Debug, Default)]
struct Shared {
    disk: Mutex<Disk>,
    wakeup: Condvar,
}

/// A simulated disk with fault injection, or one directory on it. Clones share the disk.
///
/// Writes and directory changes become durable only when synced. [`crash`](Self::crash) decides which unsynced changes
/// survive.
///
/// ```
/// use ferrolite_wal::backend::{Backend, FaultBackend};
/// # fn main() -> std::io::Result<()> {
/// let disk = FaultBackend::new();
/// let file = disk.open("a", true)?;
/// file.write_at(0, b"hello")?;
/// disk.sync()?; // syncs the directory entry, but not the data
/// disk.crash(|_| false);
/// let file = disk.open("a", false)?;
/// assert_eq!(file.len()?, 0);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Default)]
pub struct FaultBackend {
    shared: Arc<Shared>,
    directory: String,
}

impl FaultBackend {
    /// Creates an empty disk without faults.
    #[must_use]
    pub fn new() -> FaultBackend {
        FaultBackend::default()
    }

    /// Returns another directory on the same disk. It shares operation counts, crashes and capacity with this one.
    #[must_use]
    pub fn directory(&self, name: &str) -> FaultBackend {
        FaultBackend {
            shared: Arc::clone(&self.shared),
            directory: name.to_owned(),
        }
    }

    /// Returns an independent copy of the disk, including unsynced changes but not pending faults.
    #[must_use]
    pub fn fork(&self) -> FaultBackend {
        let disk = Disk {
            faults: Vec::new(),
            stop_after: None,
            late: 0,
            ..self.disk().clone()
        };
        FaultBackend {
            shared: Arc::new(Shared {
                disk: Mutex::new(disk),
                wakeup: Condvar::new(),
            }),
            directory: self.directory.clone(),
        }
    }

    /// Returns the number of mutating operations, including syncs, so far.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.disk().changes
    }

    /// Stops the machine after `changes` mutating operations in total. From then on all operations fail until
    /// [`crash`](FaultBackend::crash). The first failing operation has no effect unless it is a write. A write is
    /// started, so a crash may keep any part of it.
    pub fn stop_after(&self, changes: u64) {
        self.disk().stop_after = Some(changes);
    }

    /// Injects a one-time fault into `operation`, after `after` further such operations have succeeded.
    pub fn inject(&self, operation: Operation, after: u64, kind: FaultKind) {
        self.disk().faults.push(Fault {
            operation,
            after,
            kind,
        });
    }

    /// Removes all [injected](FaultBackend::inject) faults that have not fired yet.
    pub fn clear_faults(&self) {
        self.disk().faults.clear();
    }

    /// Makes every read of the disk fail, or work again. The setting outlasts a crash.
    pub fn fail_reads(&self, fails: bool) {
        self.disk().fails_reads = fails;
    }

    /// Makes reads of these bytes of a file fail, like bad sectors, until one write covers them all or they are set to `None`.
    pub fn set_unreadable(&self, name: &str, bytes: Option<Range<u64>>) {
        if let Some(file) = self.disk().file(&self.directory, name) {
            file.unreadable = bytes;
        }
    }

    /// Sets the disk's capacity in bytes, or `None` for no limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.disk().capacity = bytes;
    }

    /// Returns whether the machine has stopped because of [`stop_after`](FaultBackend::stop_after).
    #[must_use]
    pub fn has_stopped(&self) -> bool {
        self.disk().has_stopped()
    }

    /// Returns the total size of all files that have a name, in bytes.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.disk().used()
    }

    /// Returns the number of unsynced parts that [`crash`](FaultBackend::crash) would pass to its callback.
    #[must_use]
    pub fn unsynced(&self) -> usize {
        let mut count = 0;
        self.fork().crash(|_| {
            count += 1;
            true
        });
        count
    }

    /// Simulates a power failure and a restart. `keep` is called for each unsynced part, numbered from 0 in order of
    /// creation, and returns whether that part reached the disk. All handles become invalid. Pending faults and the
    /// stop point are cleared.
    pub fn crash(&self, keep: impl FnMut(usize) -> bool) {
        self.crash_tearing(keep, |len| 0..len);
    }

    /// Like [`crash`](Self::crash), without atomic sectors. `tear` gets the length of each kept part of a write, and returns which of
    /// its bytes reached the disk. The others keep their old contents.
    pub fn crash_tearing(
        &self,
        mut keep: impl FnMut(usize) -> bool,
        mut tear: impl FnMut(usize) -> Range<usize>,
    ) {
        let mut disk = self.disk();
        let mut part = 0;
        let mut decide = || {
            part += 1;
            keep(part - 1)
        };
        for file in &mut disk.files {
            let changes = std::mem::take(&mut file.unsynced);
            for change in changes {
                match change {
                    Change::SetLen(len) => {
                        if decide() {
                            Arc::make_mut(&mut file.durable)
                                .resize(usize::try_from(len).unwrap_or(usize::MAX), 0);
                        }
                    }
                    Change::Write { offset, bytes } => {
                        // Split at the disk's sector boundaries; the write may start in the middle of a sector.
                        let (mut at, mut rest) = (offset, bytes.as_slice());
                        while !rest.is_empty() {
                            let sector = SECTOR_BYTES as u64;
                            let free_bytes =
                                usize::try_from(sector - at % sector).unwrap_or(SECTOR_BYTES);
                            let (piece, after) = rest.split_at(free_bytes.min(rest.len()));
                            // The same write succeeded before, so it cannot fail here.
                            if decide()
                                && let kept = tear(piece.len())
                                && let start = at + kept.start as u64
                                && let Some(bytes @ [_, ..]) = piece.get(kept)
                                && write_into(Arc::make_mut(&mut file.durable), start, bytes)
                                    .is_err()
                            {
                                break;
                            }
                            at += piece.len() as u64;
                            rest = after;
                        }
                    }
                }
            }
            file.visible.clone_from(&file.durable);
        }
        for names in disk.directories.values_mut() {
            for change in std::mem::take(&mut names.unsynced) {
                if decide() {
                    change.apply(&mut names.durable);
                }
            }
            names.visible.clone_from(&names.durable);
        }
        disk.epoch += 1;
        disk.faults.clear();
        disk.stop_after = None;
        // Wake blocked operations, which then fail.
        disk.releases += 1;
        self.shared.wakeup.notify_all();
    }

    /// Blocks until this many operations are [delayed](FaultKind::Late) at the same time.
    pub fn wait_until_late(&self, operations: usize) {
        let mut disk = self.disk();
        while disk.late < operations {
            self.shared.wakeup.wait(&mut disk);
        }
    }

    /// Lets all delayed operations complete.
    pub fn release(&self) {
        self.disk().releases += 1;
        self.shared.wakeup.notify_all();
    }

    /// Flips one bit of a file, in both the visible and the durable state. Does nothing if the bit is outside the file.
    pub fn flip_bit(&self, name: &str, bit: u64) {
        let at = usize::try_from(bit / 8).unwrap_or(usize::MAX);
        if let Some(file) = self.disk().file(&self.directory, name) {
            for bytes in [&mut file.visible, &mut file.durable] {
                if let Some(byte) = Arc::make_mut(bytes).get_mut(at) {
                    *byte ^= 1 << (bit % 8);
                }
            }
        }
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        self.shared.disk.lock()
    }
}

impl Shared {
    /// Starts an operation and returns its fault, if any. Blocks if the operation is to be delayed.
    fn begin(
        &self,
        operation: Operation,
        epoch: Option<u64>,
    ) -> io::Result<(MutexGuard<'_, Disk>, Option<FaultKind>)> {
        let mut disk = self.disk.lock();
        let epoch = epoch.unwrap_or(disk.epoch);
        let fault = disk.begin(operation, epoch)?;
        if fault != Some(FaultKind::Late) {
            return Ok((disk, fault));
        }
        disk.late += 1;
        self.wakeup.notify_all();
        let releases = disk.releases;
        while disk.releases == releases {
            self.wakeup.wait(&mut disk);
        }
        disk.late -= 1;
        if disk.epoch == epoch {
            Ok((disk, None))
        } else {
            Err(stopped())
        }
    }
}

impl NameChange {
    /// Applies the change if possible. A change that depends on a lost change is lost too.
    fn apply(self, names: &mut BTreeMap<String, usize>) {
        match self {
            NameChange::Create { name, file } => {
                names.insert(name, file);
            }
            NameChange::Rename { from, to, file } => {
                if names.get(&from) == Some(&file) {
                    names.remove(&from);
                    names.insert(to, file);
                }
            }
            NameChange::Remove { name, file } => {
                if names.get(&name) == Some(&file) {
                    names.remove(&name);
                }
            }
        }
    }
}

fn unreadable() -> io::Error {
    io::Error::other("input/output error")
}

fn stopped() -> io::Error {
    io::Error::other("the machine has stopped")
}

impl Disk {
    fn has_stopped(&self) -> bool {
        self.stop_after.is_some_and(|limit| self.changes > limit)
    }

    fn file(&mut self, directory: &str, name: &str) -> Option<&mut Inode> {
        let file = *self.directories.get(directory)?.visible.get(name)?;
        self.files.get_mut(file)
    }

    fn used(&self) -> u64 {
        let named = self
            .directories
            .values()
            .flat_map(|names| names.visible.values());
        named
            .filter_map(|file| self.files.get(*file))
            .map(|file| file.visible.len() as u64)
            .sum()
    }

    /// Counts an operation and returns its fault, if any.
    fn begin(&mut self, operation: Operation, epoch: u64) -> io::Result<Option<FaultKind>> {
        if epoch != self.epoch {
            return Err(stopped());
        }
        if !matches!(
            operation,
            Operation::List | Operation::Open | Operation::Read
        ) {
            self.count(operation == Operation::Write)?;
        } else if self.has_stopped() {
            return Err(stopped());
        }
        if self.fails_reads && operation == Operation::Read {
            return Err(unreadable());
        }
        let matching = |fault: &Fault| fault.operation == operation;
        let due = self
            .faults
            .iter()
            .position(|fault| matching(fault) && fault.after == 0);
        let kind = due.map(|at| self.faults.swap_remove(at).kind);
        for fault in self.faults.iter_mut().filter(|fault| matching(fault)) {
            fault.after = fault.after.saturating_sub(1);
        }
        match kind {
            Some(FaultKind::Fails(error)) if operation != Operation::Sync => Err(error.into()),
            Some(FaultKind::NoDescriptor) => Err(io::Error::from_raw_os_error(crate::sys::EMFILE)),
            kind => Ok(kind),
        }
    }

    /// Counts a mutating operation. The operation at the stop point fails, unless it is a write.
    fn count(&mut self, write: bool) -> io::Result<()> {
        match self.stop_after {
            Some(limit) if self.changes > limit || (self.changes == limit && !write) => {
                self.changes = self.changes.max(limit + 1);
                Err(stopped())
            }
            _ => {
                self.changes += 1;
                Ok(())
            }
        }
    }

    fn names(&mut self, directory: &str) -> &mut Names {
        self.directories.entry(directory.to_owned()).or_default()
    }
}

impl Backend for FaultBackend {
    fn space(&self) -> Option<Space> {
        let disk = self.disk();
        let total = disk.capacity?;
        Some(Space {
            device: 0,
            total,
            free: total.saturating_sub(disk.used()),
        })
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let (mut disk, _) = self.shared.begin(Operation::List, None)?;
        Ok(disk
            .names(&self.directory)
            .visible
            .keys()
            .cloned()
            .collect())
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn BackendFile>> {
        let (mut disk, _) = self.shared.begin(Operation::Open, None)?;
        let epoch = disk.epoch;
        let file = match disk.names(&self.directory).visible.get(name) {
            Some(file) => *file,
            None if !create => return Err(not_found(name)),
            None => {
                disk.count(false)?;
                let file = disk.files.len();
                disk.files.push(Inode::default());
                let names = disk.names(&self.directory);
                names.visible.insert(name.to_owned(), file);
                names.unsynced.push(NameChange::Create {
                    name: name.to_owned(),
                    file,
                });
                file
            }
        };
        Ok(Arc::new(FaultFile {
            disk: Arc::clone(&self.shared),
            file,
            epoch,
        }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (mut disk, _) = self.shared.begin(Operation::Rename, None)?;
        let names = disk.names(&self.directory);
        let file = names.visible.remove(from).ok_or_else(|| not_found(from))?;
        names.visible.insert(to.to_owned(), file);
        names.unsynced.push(NameChange::Rename {
            from: from.to_owned(),
            to: to.to_owned(),
            file,
        });
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let (mut disk, _) = self.shared.begin(Operation::Remove, None)?;
        let names = disk.names(&self.directory);
        let file = names.visible.remove(name).ok_or_else(|| not_found(name))?;
        names.unsynced.push(NameChange::Remove {
            name: name.to_owned(),
            file,
        });
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let (mut disk, fault) = self.shared.begin(Operation::SyncNames, None)?;
        let names = disk.names(&self.directory);
        if fault != Some(FaultKind::Lost) {
            names.unsynced.clear();
            names.durable.clone_from(&names.visible);
        }
        Ok(())
    }
}
