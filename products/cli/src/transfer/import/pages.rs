//! Import of an SQLite file, page by page.

use std::collections::HashSet;
use std::path::Path;
use std::time::Instant;

use ferrolite_client::{Client, ConversionOptions, ImportProgress, SqliteFile};

use super::already_exists;
use crate::error::{Error, Result};
use crate::transfer::{rate, warn};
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
    let names = Vec::from_iter(databases);
    let listed = match names[..] {
        [name] => Vec::from_iter(cluster::database(client, name).await?),
        _ => cluster::databases(client).await?,
    };
    let has_tables = listed.iter().filter(|it| it.size_bytes > EMPTY_BYTES);
    let existing: HashSet<&str> = has_tables.map(|it| it.name.as_str()).collect();
    match names.into_iter().find(|it| existing.contains(it)) {
        Some(name) if !replaces => Err(already_exists(name, "")),
        _ => Ok(()),
    }
}

/// Imports a file, which messages call `source`. Returns a summary of the size and rate.
pub(in crate::transfer) async fn load(
    client: &Client,
    file: SqliteFile,
    source: &Path,
    database: &str,
    options: &Options,
) -> Result<String> {
    let all = file.bytes();
    let started = Instant::now();
    let bar = progress::bytes_bar(all, "importing");
    let mut converting = None;
    let advance = |now| match now {
        ImportProgress::Sent(done) => {
            bar.set_position(done.pages_done.saturating_mul(done.page_size));
        }
        ImportProgress::Converting { done, total } => {
            let part = u128::from(all) * u128::from(done) / u128::from(total.max(1));
            converting
                .get_or_insert_with(|| progress::bytes_bar(all, "converting"))
                .set_position(u64::try_from(part).unwrap_or(all));
        }
        _ => {}
    };
    let Options {
        replace,
        skip_unsupported,
        conversion,
    } = options;
    let client = client.with_database(database);
    let imported = client
        .import_opened(file, *replace, conversion, *skip_unsupported, advance)
        .await;
    drop((bar, converting));
    let notes = imported.map_err(|error| match error {
        ferrolite_client::Error::LocalIo(error) => Error::file("cannot import", source)(error),
        other => Error::client(format!(
            "cannot import {} into {database}",
            source.display()
        ))(other),
    })?;
    notes.iter().for_each(|note| warn(note));
    Ok(rate(all, started.elapsed()))
}
