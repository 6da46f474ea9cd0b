//! Validation and conversion of a fully uploaded import, in the background and with progress reports.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrolite_sql::NEWEST_SCHEMA_FORMAT;
use ferrolite_sql::convert::{self, Conversion, ConversionOptions, Target};
use ferrolite_sql::import_check::Unsupported;
use tokio::task::JoinHandle;

use super::staging::{FileTraits, StagingFile, Verdict};
use super::{Import, MAX_PARTS_IN_FLIGHT, obstacles, refused};
use crate::sessions::export::run_blocking;
use crate::sessions::failure::Failure;

/// Maximum time that a client waits for a progress report.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// The size of one read from a converted database.
const READ_BYTES: usize = 1 << 20;

/// A running validation and conversion. Dropping it cancels the import.
pub(crate) struct ImportPreparation {
    task: JoinHandle<Result<Import, Failure>>,
    progress: Arc<Progress>,
}

/// The progress. A conversion reads all pages of the old file and then writes all pages of the new one to the log.
#[derive(Debug)]
struct Progress {
    watch: convert::Progress,
    /// The number of pages in the old file.
    pages: u64,
    /// How much of the new file is in the log, scaled to pages of the old file.
    logged: AtomicU64,
}

impl ImportPreparation {
    /// Starts the preparation. Fails unless all pages have arrived.
    pub(crate) fn begin(import: Import, conversion: ConversionOptions) -> Result<Self, Failure> {
        import.expect_all()?;
        let progress = Arc::new(Progress {
            watch: convert::Progress::default(),
            pages: import.pages.into(),
            logged: AtomicU64::new(0),
        });
        let watched = Arc::clone(&progress);
        let task = tokio::spawn(import.prepare(conversion, watched));
        Ok(Self { task, progress })
    }

    /// Waits briefly for the prepared import. Otherwise returns the completed and the total work.
    pub(crate) async fn look(&mut self) -> Result<Result<Import, (u64, u64)>, Failure> {
        match tokio::time::timeout(PROGRESS_INTERVAL, &mut self.task).await {
            Ok(ended) => Ok(Ok(ended.map_err(|_| failed())??)),
            Err(_) => {
                let Progress {
                    watch,
                    pages,
                    logged,
                } = &*self.progress;
                let done = watch.pages().min(*pages) + logged.load(Ordering::Relaxed);
                // Progress stays below the total until the import is ready.
                Ok(Err((done.min(pages * 2 - 1), pages * 2)))
            }
        }
    }

    pub(crate) async fn end(mut self) -> Result<Import, Failure> {
        (&mut self.task).await.map_err(|_| failed())?
    }
}

fn failed() -> Failure {
    Failure::new(
        ferrolite_wire::ErrorCode::INTERNAL,
        "the node failed on this import; see its log",
    )
}

impl Drop for ImportPreparation {
    fn drop(&mut self) {
        self.progress.watch.cancel();
        self.task.abort();
    }
}

impl Import {
    /// Validates the file. If it needs conversion, converts it and writes the result to the log instead.
    async fn prepare(
        mut self,
        conversion: ConversionOptions,
        progress: Arc<Progress>,
    ) -> Result<Self, Failure> {
        let kind = FileTraits {
            page_size: self.cluster_page_size,
            schema_format: self.schema_format,
            is_foreign: self.writer.is_none(),
        };
        let invalid_text = match self.staging.examine(kind, conversion.clone()).await? {
            Verdict::Compatible => {
                self.is_ready = true;
                return Ok(self);
            }
            Verdict::NeedsConversion => None,
            Verdict::InvalidText(message) => Some(message),
        };
        self.abandon();
        let (new, notes) = self.convert(conversion, invalid_text, &progress).await?;
        // A name in the file may contain a NUL, which the protocol cannot transfer.
        self.notes
            .extend(notes.iter().map(|note| note.replace('\0', " ")));
        let kind = FileTraits {
            schema_format: NEWEST_SCHEMA_FORMAT,
            is_foreign: false,
            ..kind
        };
        if new.examine(kind, ConversionOptions::default()).await? != Verdict::Compatible {
            return Err(refused(
                "it uses a feature that this node can neither read nor convert; rebuild the file: sqlite3 FILE .dump \
                 | sqlite3 NEWFILE",
            ));
        }
        self.log(&new, &progress).await?;
        self.staging = new;
        self.is_ready = true;
        Ok(self)
    }

    async fn convert(
        &self,
        conversion: ConversionOptions,
        invalid_text: Option<String>,
        progress: &Arc<Progress>,
    ) -> Result<(StagingFile, Vec<String>), Failure> {
        let bytes = u64::from(self.pages) * self.page_size as u64 * 3;
        let store = Arc::clone(&self.handle.store);
        run_blocking(move || store.space.check(bytes)).await??;
        let target = Target {
            page_size: self.cluster_page_size,
            schema_cookie: self.cookie,
            schema_format: self.schema_format,
        };
        let (old, new) = (
            self.staging.path().to_owned(),
            StagingFile::create(&self.handle)?,
        );
        let (progress, may_skip) = (Arc::clone(progress), self.skips_unsupported);
        // The closure owns the new file, so that the file is deleted if the import is cancelled.
        let convert = move || {
            let notes = new.functions.provide(|| {
                let conversion = Conversion::between(
                    old,
                    new.path().clone(),
                    &target,
                    &conversion,
                    &progress.watch,
                );
                run(conversion, may_skip, invalid_text)
            })?;
            Ok((new, notes))
        };
        run_blocking(convert).await?
    }

    /// Writes a database file to the log.
    async fn log(&mut self, file: &StagingFile, progress: &Progress) -> Result<(), Failure> {
        let page_size = self.cluster_page_size as usize;
        let pages = file.len()? / page_size as u64;
        self.begin_transaction()?;
        self.next_page = 1;
        self.pages = u32::try_from(pages).unwrap_or(u32::MAX);
        let (mut at, end) = (0, pages * page_size as u64);
        while at < end {
            let left = usize::try_from(end - at).unwrap_or(usize::MAX);
            let chunk = file.read(at, left.min(READ_BYTES)).await?;
            for image in chunk.chunks_exact(page_size) {
                self.push(image)?;
            }
            at += chunk.len() as u64;
            let done = progress.pages * at / end;
            progress.logged.store(done, Ordering::Relaxed);
            self.wait(MAX_PARTS_IN_FLIGHT).await?;
        }
        Ok(())
    }
}

/// Runs a conversion and returns its notes, or fails with a list of all obstacles.
fn run(
    mut conversion: Conversion<'_>,
    may_skip: bool,
    invalid_text: Option<String>,
) -> Result<Vec<String>, Failure> {
    let blocked = |obstacle: Unsupported| refused(&obstacle.to_string());
    let unsupported = conversion.skip_unsupported()?.map_err(blocked)?;
    let blocking = if may_skip {
        &[]
    } else {
        unsupported.as_slice()
    };
    if let Some(message) = obstacles::refusal(blocking, invalid_text) {
        return Err(refused(&message));
    }
    let mut notes = conversion.run()?.map_err(blocked)?;
    notes.extend(unsupported.iter().map(obstacles::skipped));
    Ok(notes)
}
