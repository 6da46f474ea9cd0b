//! Import of an SQLite file, page by page.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use ferrolite_client::users::DATABASE as USERS;
use ferrolite_client::{Client, ConversionOptions, ImportOptions, ImportProgress};
use tokio::io::{AsyncRead, AsyncSeekExt, ReadBuf};

use super::already_exists;
use crate::error::{Error, Result};
use crate::transfer::{header, rate, warn};
use crate::{cluster, progress};

/// The options that apply to every imported database.
#[derive(Debug, Clone)]
pub(in crate::transfer) struct Options {
    pub replace: bool,
    pub skip_unsupported: bool,
    pub conversion: ConversionOptions,
}

/// The size of an empty database. One page means no tables: the database was only opened, or an import into it was
/// rejected.
const EMPTY_BYTES: u64 = 4096;

/// Rejects an existing database before a large upload starts. The server makes the final check.
///
/// # Errors
/// Also fails if the databases cannot be listed.
pub async fn refuse_existing<'n>(
    client: &Client,
    replaces: bool,
    databases: impl IntoIterator<Item = &'n str>,
) -> Result<()> {
    let listed = cluster::databases(client).await?;
    let has_tables = listed
        .iter()
        .filter(|database| database.size_bytes > EMPTY_BYTES);
    let exists = |name: &&str| has_tables.clone().any(|database| database.name == *name);
    match databases.into_iter().find(exists) {
        Some(name) if !replaces => Err(already_exists(name, "")),
        _ => Ok(()),
    }
}

/// Imports the file at `path`, which messages call `source`. Returns a summary of the size and rate.
pub(in crate::transfer) async fn load(
    client: &Client,
    path: &Path,
    source: &Path,
    database: &str,
    options: &Options,
) -> Result<String> {
    let (file, found) = header::open(path)?;
    let import = ImportOptions {
        database: database.to_owned(),
        page_size: found.page_size.into(),
        pages: found.pages.into(),
        replace: options.replace,
    };
    let mut file = tokio::fs::File::from_std(file);
    file.rewind()
        .await
        .map_err(Error::file("cannot read", path))?;
    let pages = StableFile {
        file,
        path,
        header: found,
        left_bytes: found.total_bytes(),
    };

    let started = Instant::now();
    let bar = progress::bytes_bar(found.total_bytes(), "importing");
    let mut converting = None;
    let advance = |now| match now {
        ImportProgress::Sent(done) => {
            bar.set_position(done.pages_done.saturating_mul(done.page_size));
        }
        ImportProgress::Converting { done, total } => {
            let all = found.total_bytes();
            let part = u128::from(all) * u128::from(done) / u128::from(total.max(1));
            converting
                .get_or_insert_with(|| progress::bytes_bar(all, "converting"))
                .set_position(u64::try_from(part).unwrap_or(all));
        }
        _ => {}
    };
    let imported = client
        .import_with_report(
            &import,
            &options.conversion,
            options.skip_unsupported,
            pages,
            advance,
        )
        .await;
    drop((bar, converting));
    let notes = imported.map_err(|error| match error {
        ferrolite_client::Error::LocalIo(error) => Error::file("cannot import", path)(error),
        other => Error::client(format!(
            "cannot import {} into {database}",
            source.display()
        ))(other),
    })?;
    let summary = rate(found.total_bytes(), started.elapsed());
    notes.iter().flatten().for_each(|note| warn(note));
    // The client may have lost its rights with the import of the users.
    if database != USERS {
        let broken = super::triggers::warnings(&client.with_database(database)).await;
        broken.iter().for_each(|warning| warn(warning));
    }
    Ok(summary)
}

/// A reader that fails at the end if the database file was modified in the meantime, because its pages would be
/// inconsistent.
struct StableFile<'p> {
    file: tokio::fs::File,
    path: &'p Path,
    header: header::DatabaseHeader,
    left_bytes: u64,
}

impl AsyncRead for StableFile<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.file).poll_read(context, buffer))?;
        let read = buffer.filled().len().saturating_sub(before);
        let was_left = self.left_bytes;
        self.left_bytes = was_left.saturating_sub(u64::try_from(read).unwrap_or(u64::MAX));
        if was_left > 0 && self.left_bytes == 0 {
            let unchanged = matches!(header::open(self.path), Ok((_, now)) if now == self.header);
            if !unchanged {
                return Poll::Ready(Err(io::Error::other(
                    "the file changed while it was being read; nothing was imported",
                )));
            }
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;
    use std::io::Write;
    use tokio::io::AsyncReadExt;

    fn database(change_counter: u8) -> Vec<u8> {
        let mut bytes = vec![0u8; 1024];
        bytes[..16].copy_from_slice(b"SQLite format 3\0");
        bytes[16..24].copy_from_slice(&[2, 0, 1, 1, 0, 64, 32, 32]);
        bytes[27] = change_counter;
        bytes[31] = 2;
        bytes[95] = change_counter;
        bytes
    }

    async fn read(path: &Path, write_between: Option<&[u8]>) -> io::Result<Vec<u8>> {
        let (file, found) = header::open(path).unwrap();
        let mut file = tokio::fs::File::from_std(file);
        file.rewind().await.unwrap();
        let mut source = StableFile {
            file,
            path,
            header: found,
            left_bytes: found.total_bytes(),
        };
        let mut bytes = vec![0; 1024];
        source.read_exact(&mut bytes[..512]).await.unwrap();
        if let Some(content) = write_between {
            std::fs::File::create(path)
                .unwrap()
                .write_all(content)
                .unwrap();
        }
        source.read_exact(&mut bytes[512..]).await.map(|_| bytes)
    }

    /// A file that changes during the import is rejected.
    #[tokio::test]
    async fn a_file_that_changes_is_not_imported() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.db");
        std::fs::write(&path, database(1)).unwrap();
        assert_eq!(read(&path, None).await.unwrap(), database(1));
        let error = read(&path, Some(&database(2))).await.unwrap_err();
        assert!(
            error
                .to_string()
                .contains("changed while it was being read")
        );
    }
}
