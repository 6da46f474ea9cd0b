//! Export of a database as an SQLite file, page by page.

use std::io::{self, Write};
use std::path::Path;

use ferrolite_client::Export;
use ferrolite_client::changes::FullPosition;

use super::destination::Destination;
use crate::error::{Error, Result};
use crate::progress;

/// Writes and verifies the file. Returns its position in the change feed.
pub(super) async fn write(
    export: Export,
    database: &str,
    out: &mut Destination,
) -> Result<Option<FullPosition>> {
    let failed = out.failure();
    if let Some(path) = out.plain_file().map(Path::to_owned) {
        let position = download(export, database, out, failed).await?;
        return verify(&path, database).await.map(|()| position);
    }
    // Verification needs random access.
    let unwritable = crate::input::temporary_file_error;
    let mut copy = tempfile::NamedTempFile::new().map_err(unwritable)?;
    let position = download(export, database, &mut copy, unwritable).await?;
    verify(copy.path(), database).await?;
    let file = copy.reopen().map_err(unwritable)?;
    let bar = progress::bytes_bar(file.metadata().map_err(unwritable)?.len(), "writing");
    while io::copy(&mut io::Read::take(&file, 1 << 20), out).map_err(&failed)? > 0 {
        bar.set_position(out.written_bytes);
        // Lets Ctrl-C cancel the export.
        tokio::task::yield_now().await;
    }
    Ok(position)
}

async fn download(
    mut export: Export,
    database: &str,
    out: &mut impl Write,
    unwritable: impl Fn(io::Error) -> Error,
) -> Result<Option<FullPosition>> {
    let bar = progress::bytes_bar(0, "exporting");
    while let Some(chunk) = export.next().await.map_err(super::failed(database))? {
        out.write_all(&chunk.pages).map_err(&unwritable)?;
        let done = chunk.progress;
        bar.set_length(done.pages_total.saturating_mul(done.page_size));
        bar.set_position(done.pages_done.saturating_mul(done.page_size));
    }
    out.flush().map_err(unwritable)?;
    export.position().await.map_err(super::failed(database))
}

async fn verify(path: &Path, database: &str) -> Result<()> {
    let path = path.to_owned();
    let checked = tokio::task::spawn_blocking(move || ferrolite_pager::validate::file(&path));
    let checked = checked
        .await
        .map_err(|error| Error::input(format!("cannot verify the file: {error}")))?;
    checked.map(drop).map_err(|error| {
        Error::advised(
            format!("the database {database} is corrupt: {error}"),
            "keep your older backups; PRAGMA integrity_check lists the errors",
        )
    })
}
