//! A file on the simulated disk.

use std::io;
use std::sync::Arc;

use super::super::BackendFile;
use super::super::mem::{memory_len, read_from, resize, write_into};
use super::{Change, FaultKind, Inode, Operation, Shared, stopped, unreadable};

#[derive(Debug)]
pub(super) struct FaultFile {
    pub(super) disk: Arc<Shared>,
    pub(super) file: usize,
    pub(super) epoch: u64,
}

impl FaultFile {
    /// Starts an operation and runs `body` on the file.
    fn run<T>(
        &self,
        operation: Operation,
        body: impl FnOnce(&mut Inode, Option<FaultKind>, Option<u64>) -> io::Result<T>,
    ) -> io::Result<T> {
        let (mut disk, fault) = self.disk.begin(operation, Some(self.epoch))?;
        // A write at the stop point takes effect, but its caller sees a failure.
        let stops = disk.has_stopped();
        let free_bytes = disk
            .capacity
            .map(|capacity| capacity.saturating_sub(disk.used()));
        let file = disk.files.get_mut(self.file).ok_or_else(stopped)?;
        let result = body(file, fault, free_bytes);
        if stops && operation != Operation::Read {
            Err(stopped())
        } else {
            result
        }
    }
}

/// Checks that the disk has space for the file to grow to `end`.
fn check_capacity(file: &Inode, end: u64, free_bytes: Option<u64>) -> io::Result<()> {
    let growth = end.saturating_sub(file.visible.len() as u64);
    if free_bytes.is_some_and(|free_bytes| growth > free_bytes) {
        Err(io::ErrorKind::StorageFull.into())
    } else {
        Ok(())
    }
}

impl BackendFile for FaultFile {
    fn len(&self) -> io::Result<u64> {
        self.run(Operation::Read, |file, _, _| Ok(file.visible.len() as u64))
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.run(Operation::Read, |file, fault, _| {
            let end = offset.saturating_add(buf.len() as u64);
            if matches!(&file.unreadable, Some(bad) if bad.start < end && offset < bad.end) {
                return Err(unreadable());
            }
            let buf = match fault {
                Some(FaultKind::Half) => buf.split_at_mut(buf.len() / 2).0,
                _ => buf,
            };
            Ok(read_from(&file.visible, offset, buf))
        })
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        self.run(Operation::Write, |file, fault, free_bytes| {
            let (offset, bytes) = match fault {
                Some(FaultKind::Lost) => {
                    return write_into(Arc::make_mut(&mut file.visible), offset, buf);
                }
                Some(FaultKind::Half | FaultKind::HalfFails(_)) => {
                    (offset, buf.get(..buf.len() / 2).unwrap_or_default())
                }
                Some(FaultKind::Misdirected(by)) => (offset.saturating_add(by), buf),
                _ => (offset, buf),
            };
            let end = offset.saturating_add(bytes.len() as u64);
            check_capacity(file, end, free_bytes)?;
            file.unreadable
                .take_if(|bad| offset <= bad.start && bad.end <= end);
            write_into(Arc::make_mut(&mut file.visible), offset, bytes)?;
            file.unsynced.push(Change::Write {
                offset,
                bytes: bytes.to_vec(),
            });
            match fault {
                Some(FaultKind::Half) => Err(io::Error::other("half of it was written")),
                Some(FaultKind::HalfFails(error)) => Err(error.into()),
                _ => Ok(()),
            }
        })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.run(Operation::SetLen, |file, _, free_bytes| {
            check_capacity(file, len, free_bytes)?;
            resize(Arc::make_mut(&mut file.visible), memory_len(len)?);
            file.unsynced.push(Change::SetLen(len));
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.run(Operation::Sync, |file, fault, _| match fault {
            Some(FaultKind::Fails(error)) => {
                // Like Linux, discard the dirty data and mark it clean.
                file.unsynced.clear();
                Err(error.into())
            }
            Some(FaultKind::Lost) => Ok(()),
            _ => {
                // Write only the data that is still dirty, not data that an earlier failed sync discarded.
                for change in std::mem::take(&mut file.unsynced) {
                    match change {
                        Change::Write { offset, bytes } => {
                            write_into(Arc::make_mut(&mut file.durable), offset, &bytes)?
                        }
                        Change::SetLen(len) => {
                            resize(Arc::make_mut(&mut file.durable), memory_len(len)?);
                        }
                    }
                }
                Ok(())
            }
        })
    }
}
