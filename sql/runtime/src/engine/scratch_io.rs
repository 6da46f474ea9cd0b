//! The engine's I/O for temporary files: the platform's, unless the database's files are stored through a [`Layer`].

use std::sync::Arc;

use ferrolite_pager::ScratchPath;
use ferrolite_wal::backend::{BackendFile, Layer};
use limbo_core::io::{Clock, FileId, FileSyncType};
use limbo_core::{
    Buffer, Completion, File, IO, MonotonicInstant, OpenFlags, PlatformIO, Result, WallClockInstant,
};

use super::io::{count, failed, from_io};

/// See the [module](self).
pub struct ScratchIo {
    platform: PlatformIO,
    layer: Layer,
}

impl ScratchIo {
    pub fn new(layer: Layer) -> Result<Self> {
        let platform = PlatformIO::new()?;
        Ok(Self { platform, layer })
    }
}

impl Clock for ScratchIo {
    fn current_time_monotonic(&self) -> MonotonicInstant {
        self.platform.current_time_monotonic()
    }

    fn current_time_wall_clock(&self) -> WallClockInstant {
        self.platform.current_time_wall_clock()
    }
}

impl IO for ScratchIo {
    fn open_file(&self, path: &str, flags: OpenFlags, direct: bool) -> Result<Arc<dyn File>> {
        if self.layer.is_active() {
            let file = ScratchPath::new(path.into(), self.layer.clone()).create();
            let file = file.map_err(|error| from_io(&error, "opening a temporary file"))?;
            return Ok(Arc::new(LayeredFile(file)));
        }
        if flags.contains(OpenFlags::Create) {
            // The engine would create the file with a wider mode. It reports any error.
            let mut options = ferrolite_wal::backend::private_file_options();
            drop(options.write(true).create_new(true).open(path));
        }
        self.platform.open_file(path, flags, direct)
    }

    fn remove_file(&self, path: &str) -> Result<()> {
        self.platform.remove_file(path)
    }

    fn step(&self) -> Result<()> {
        self.platform.step()
    }

    fn file_id(&self, path: &str) -> Result<FileId> {
        self.platform.file_id(path)
    }
}

/// Only one session uses the file, and nothing reads it after a crash. It therefore needs no locks and no syncs.
struct LayeredFile(Arc<dyn BackendFile>);

impl File for LayeredFile {
    fn lock_file(&self, _exclusive: bool) -> Result<()> {
        Ok(())
    }

    fn unlock_file(&self) -> Result<()> {
        Ok(())
    }

    fn pread(&self, pos: u64, c: Completion) -> Result<Completion> {
        let read = self.0.read_at(pos, c.as_read().buf().as_mut_slice());
        let read = read.map_err(|error| failed(&c, from_io(&error, "read of a temporary file")))?;
        c.complete(count(read)?);
        Ok(c)
    }

    fn pwrite(&self, pos: u64, buffer: Arc<Buffer>, c: Completion) -> Result<Completion> {
        let written = self.0.write_at(pos, buffer.as_slice());
        written.map_err(|error| from_io(&error, "write to a temporary file"))?;
        c.complete(count(buffer.len())?);
        Ok(c)
    }

    fn sync(&self, c: Completion, _: FileSyncType) -> Result<Completion> {
        c.complete(0);
        Ok(c)
    }

    fn size(&self) -> Result<u64> {
        let len = self.0.len();
        len.map_err(|error| from_io(&error, "size of a temporary file"))
    }

    fn truncate(&self, len: u64, c: Completion) -> Result<Completion> {
        let truncated = self.0.set_len(len);
        truncated.map_err(|error| from_io(&error, "truncation of a temporary file"))?;
        c.complete(0);
        Ok(c)
    }
}
