//! Background writeback of a large file while it is being received.
//!
//! If a file is synced only at its end, the disk is idle while the kernel buffers the incoming data, and everything
//! else is idle during the final sync. A background thread therefore syncs the file periodically, which leaves little
//! for the final sync. Only the final sync guarantees durability, but the failure of a background sync must still be
//! reported, because the kernel reports it only once.

use std::io;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};

use ferrolite_wal::backend::BackendFile;

/// Number of written bytes that triggers a background sync.
const THRESHOLD_BYTES: u64 = 32 << 20;

/// The background syncs of one file.
#[derive(Debug)]
pub(super) struct Writeback {
    threshold_bytes: u64,
    /// Bytes written since the last sync started.
    pending_bytes: u64,
    running: Option<JoinHandle<io::Result<()>>>,
}

impl Writeback {
    pub(super) fn new() -> Writeback {
        Writeback::every(THRESHOLD_BYTES)
    }

    fn every(threshold_bytes: u64) -> Writeback {
        Writeback {
            threshold_bytes,
            pending_bytes: 0,
            running: None,
        }
    }

    /// Records a write, and starts a sync if the threshold is reached and none is running.
    ///
    /// # Errors
    /// Returns the error of an earlier sync. The file must then be discarded.
    pub(super) fn wrote(&mut self, file: &Arc<dyn BackendFile>, bytes: u64) -> io::Result<()> {
        self.pending_bytes = self.pending_bytes.saturating_add(bytes);
        if self.pending_bytes < self.threshold_bytes {
            return Ok(());
        }
        if self
            .running
            .as_ref()
            .is_some_and(|sync| !sync.is_finished())
        {
            return Ok(());
        }
        self.wait()?;
        let file = Arc::clone(file);
        let sync = Builder::new().name("early-sync".to_owned());
        // If no thread can be started, the final sync does the work.
        self.running = sync.spawn(move || file.sync()).ok();
        self.pending_bytes = 0;
        Ok(())
    }

    /// Waits for the running sync. Call this before the final sync.
    ///
    /// # Errors
    /// See [`wrote`](Writeback::wrote).
    pub(super) fn wait(&mut self) -> io::Result<()> {
        match self.running.take().map(JoinHandle::join) {
            None => Ok(()),
            Some(Ok(result)) => result,
            Some(Err(_)) => Err(io::Error::other("the sync thread panicked")),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// A file that counts its syncs and fails one of them.
    #[derive(Debug, Default)]
    struct Counting {
        syncs: AtomicU32,
        fails: u32,
    }

    impl BackendFile for Counting {
        fn len(&self) -> io::Result<u64> {
            Ok(0)
        }

        fn read_at(&self, _: u64, _: &mut [u8]) -> io::Result<usize> {
            Ok(0)
        }

        fn write_at(&self, _: u64, _: &[u8]) -> io::Result<()> {
            Ok(())
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            Ok(())
        }

        fn sync(&self) -> io::Result<()> {
            match self.syncs.fetch_add(1, Ordering::SeqCst) + 1 == self.fails {
                true => Err(io::Error::other("lost")),
                false => Ok(()),
            }
        }
    }

    /// A sync starts at the threshold and not before.
    #[test]
    fn syncs_at_the_threshold() {
        let counting = Arc::new(Counting::default());
        let file: Arc<dyn BackendFile> = counting.clone();
        let mut writeback = Writeback::every(100);
        writeback.wrote(&file, 99).unwrap();
        writeback.wait().unwrap();
        assert_eq!(counting.syncs.load(Ordering::SeqCst), 0);
        for syncs in 1..5 {
            writeback.wrote(&file, 100).unwrap();
            writeback.wait().unwrap();
            assert_eq!(counting.syncs.load(Ordering::SeqCst), syncs);
        }
    }

    /// The next write or wait reports a failed sync, because the kernel would report the next sync as successful.
    #[test]
    fn a_failed_sync_is_reported() {
        for ends in [false, true] {
            let file: Arc<dyn BackendFile> = Arc::new(Counting {
                fails: 2,
                ..Counting::default()
            });
            let mut writeback = Writeback::every(1);
            writeback.wrote(&file, 1).unwrap();
            writeback.wait().unwrap();
            writeback.wrote(&file, 1).unwrap();
            if ends {
                writeback.wait().unwrap_err();
                continue;
            }
            while writeback
                .running
                .as_ref()
                .is_some_and(|sync| !sync.is_finished())
            {
                std::thread::yield_now();
            }
            writeback.wrote(&file, 1).unwrap_err();
        }
    }
}
