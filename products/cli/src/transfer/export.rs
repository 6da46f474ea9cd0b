//! `ferrolite export`, and `ferrolite backup`, which can read from a follower.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anstream::println;
use clap::Args;
use ferrolite_client::{Client, Export};

use super::file_type::shell_word;
use super::rate;
use crate::cluster;
use crate::error::{Error, Result};
use crate::interrupt::Interrupts;
use crate::progress;
use crate::servers::Servers;
use crate::sys::sync_directory;

/// The arguments of `ferrolite export`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite export shop shop.sqlite --servers db1:9001,db2:9001
  ferrolite export shop /backup/shop.sqlite --force && sqlite3 /backup/shop.sqlite .tables

The export is a consistent snapshot and does not block writers. The file is written under a temporary name, \
verified and then renamed, so it is never incomplete. To keep the file up to date, pass the reported position to \
`ferrolite changes --from`.")]
pub struct ExportArgs {
    /// Database name in the cluster
    #[arg(value_name = "NAME")]
    pub database: String,
    /// SQLite file to write
    pub file: PathBuf,
    /// Overwrite the file if it exists
    #[arg(long, short = 'f')]
    pub force: bool,
    /// Where the cluster is.
    #[command(flatten)]
    pub servers: Servers,
}

/// The arguments of `ferrolite backup`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite backup shop /backup/shop.sqlite --force && sqlite3 /backup/shop.sqlite .tables
  ferrolite backup shop shop.sqlite --from-follower --servers db1:9001,db2:9001

The backup is a consistent snapshot that includes every acknowledged write, and it does not block writers. The file \
is written under a temporary name, verified and then renamed, so it is never incomplete.")]
pub struct BackupArgs {
    /// What is written, and where.
    #[command(flatten)]
    pub export: ExportArgs,
    /// Read from a follower, if there is one, to reduce the load on the leader
    #[arg(long)]
    pub from_follower: bool,
}

/// Runs `ferrolite export`.
///
/// # Errors
/// Fails if the file exists or cannot be written, or if the cluster is unreachable or rejects the request.
pub async fn run(args: ExportArgs) -> Result<()> {
    // On Ctrl-C, dropping the partial file removes it.
    Interrupts::listen().or_interrupt(export(args, false)).await
}

/// Runs `ferrolite backup`.
///
/// # Errors
/// Same as [`run`].
pub async fn back_up(args: BackupArgs) -> Result<()> {
    let exporting = export(args.export, args.from_follower);
    Interrupts::listen().or_interrupt(exporting).await
}

async fn export(args: ExportArgs, from_follower: bool) -> Result<()> {
    let target = PartialFile::create(&args.file, args.force)?;
    let client = cluster::connect(&args.servers).await?;
    refuse_unknown(&client, &args.database).await?;
    let started = Instant::now();
    let pages = begin(&client, &args.database, from_follower).await;
    let failed = || Error::client(format!("cannot export {}", args.database));
    let mut pages = pages.map_err(failed())?;
    let written_bytes = write_pages(&mut pages, &args.database, &target).await?;
    let position = pages.position().await.map_err(failed())?;
    drop(pages);
    let path = target.path.clone();
    let checked = tokio::task::spawn_blocking(move || ferrolite_pager::validate::file(&path));
    let checked = checked
        .await
        .map_err(|error| Error::input(format!("cannot verify the file: {error}")))?;
    checked.map_err(|error| Error::Input {
        message: format!("the database {} is corrupt: {error}", args.database),
        advice: Some("keep your older backups; PRAGMA integrity_check lists the errors".to_owned()),
    })?;
    target.finish(args.force)?;
    let position = position.map(|position| format!(", position {position}"));
    println!(
        "{} exported to {}: {}{}",
        args.database,
        args.file.display(),
        rate(written_bytes, started.elapsed()),
        position.unwrap_or_default()
    );
    Ok(())
}

async fn refuse_unknown(client: &Client, database: &str) -> Result<()> {
    let listed = cluster::databases(client).await?;
    if listed.iter().any(|known| known.name == database) {
        return Ok(());
    }
    let names: Vec<String> = listed.into_iter().map(|known| known.name).collect();
    Err(Error::Input {
        message: format!("the cluster has no database {database}"),
        advice: Some(match names.as_slice() {
            [] => "the cluster has no databases".to_owned(),
            names => format!("its databases are {}", names.join(", ")),
        }),
    })
}

async fn begin(
    client: &Client,
    database: &str,
    from_follower: bool,
) -> ferrolite_client::Result<Export> {
    if !from_follower {
        return client.export(database).await;
    }
    // With a staleness bound of zero, a follower's data is as current as the leader's.
    let client = client.with_database(database);
    client.stale(Duration::ZERO).export().await
}

async fn write_pages(export: &mut Export, database: &str, target: &PartialFile) -> Result<u64> {
    let failed = || Error::client(format!("cannot export {database}"));
    let bar = progress::bytes_bar(0, "exporting");
    let mut written_bytes = 0;
    loop {
        let Some(chunk) = export.next().await.map_err(failed())? else {
            return Ok(written_bytes);
        };
        let mut file = &target.file;
        file.write_all(&chunk.pages)
            .map_err(|source| target.failed("cannot write", source))?;
        let done = chunk.progress;
        written_bytes = done.pages_done.saturating_mul(done.page_size);
        bar.set_length(done.pages_total.saturating_mul(done.page_size));
        bar.set_position(written_bytes);
    }
}

/// A temporary file that gets its final name only when it is complete. It is removed if it is dropped before that.
struct PartialFile {
    file: File,
    path: PathBuf,
    target: PathBuf,
    is_finished: bool,
}

impl PartialFile {
    /// Creates the temporary file next to its target.
    fn create(target: &Path, force: bool) -> Result<Self> {
        if !force && target.symlink_metadata().is_ok() {
            return Err(exists(target));
        }
        for suffix in ["-wal", "-journal"] {
            let mut beside = target.as_os_str().to_owned();
            beside.push(suffix);
            if Path::new(&beside).symlink_metadata().is_ok() {
                return Err(Error::Input {
                    message: format!("{} exists", Path::new(&beside).display()),
                    advice: Some(format!(
                        "SQLite would apply it to the new file and corrupt it: remove it, or export to a name \
                         other than {}",
                        target.display()
                    )),
                });
            }
        }
        let name = target
            .file_name()
            .ok_or_else(|| Error::input(format!("{} is not a file name", target.display())))?;
        let mut unfinished = std::ffi::OsString::from(".");
        unfinished.push(name);
        unfinished.push(format!(".{}.unfinished", std::process::id()));
        let path = target.with_file_name(unfinished);
        let file = crate::private::file()
            .read(true)
            .write(true)
            .create_new(true)
            .open(&path);
        let file = file.map_err(|source| match source.kind() {
            ErrorKind::NotFound => missing_directory(target),
            _ => Error::file("cannot create", target)(source),
        })?;
        Ok(Self {
            file,
            path,
            target: target.to_owned(),
            is_finished: false,
        })
    }

    /// Syncs the file and gives it its final name.
    fn finish(mut self, force: bool) -> Result<()> {
        self.file
            .sync_all()
            .map_err(|source| self.failed("cannot write", source))?;
        if force {
            fs::rename(&self.path, &self.target)
                .map_err(|source| self.failed("cannot rename to", source))?;
            self.is_finished = true;
        } else {
            // Unlike a rename, a link does not replace a file that has appeared in the meantime.
            match fs::hard_link(&self.path, &self.target) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                    return Err(exists(&self.target));
                }
                // The file system does not support hard links.
                Err(_) => {
                    fs::rename(&self.path, &self.target)
                        .map_err(|source| self.failed("cannot rename to", source))?;
                    self.is_finished = true;
                }
            }
        }
        sync_directory(&self.target)
            .map_err(|source| self.failed("cannot sync the directory of", source))
    }

    fn failed(&self, doing: &'static str, source: io::Error) -> Error {
        Error::file(doing, &self.target)(source)
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if !self.is_finished
            && let Err(error) = fs::remove_file(&self.path)
        {
            eprintln!("-- cannot remove {}: {error}", self.path.display());
        }
    }
}

fn missing_directory(target: &Path) -> Error {
    let parent = target.parent().unwrap_or(target).display().to_string();
    Error::Input {
        message: format!("there is no directory {parent}"),
        advice: Some(format!("mkdir -p {}", shell_word(&parent))),
    }
}

fn exists(target: &Path) -> Error {
    Error::Input {
        message: format!("{} exists", target.display()),
        advice: Some("choose another name, or replace it with --force".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        let mut names: Vec<_> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort_unstable();
        names
    }

    /// Existing files are preserved, and no partial file is left.
    #[test]
    fn a_file_appears_whole_or_not_at_all() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("a.db");
        drop(PartialFile::create(&target, false).unwrap());
        assert_eq!(names(directory.path()), [""; 0]);

        for (force, content) in [(false, "one"), (true, "two")] {
            let unfinished = PartialFile::create(&target, force).unwrap();
            (&unfinished.file).write_all(content.as_bytes()).unwrap();
            assert_eq!(target.exists(), force);
            unfinished.finish(force).unwrap();
            assert_eq!(fs::read_to_string(&target).unwrap(), content);
            assert_eq!(names(directory.path()), ["a.db"]);
        }
        assert!(
            PartialFile::create(&target, false).is_err_and(|e| e.to_string().contains("exists"))
        );
        let nowhere = directory.path().join("new folder/a.db");
        let error = PartialFile::create(&nowhere, false).err().unwrap();
        assert!(
            error.advice().unwrap().starts_with("mkdir -p '/"),
            "{error}"
        );

        // The target appears between the check and the rename.
        let late = directory.path().join("b.db");
        let unfinished = PartialFile::create(&late, false).unwrap();
        fs::write(&late, "theirs").unwrap();
        assert!(unfinished.finish(false).is_err());
        assert_eq!(fs::read_to_string(&late).unwrap(), "theirs");
        assert_eq!(names(directory.path()), ["a.db", "b.db"]);
    }

    /// A leftover WAL file blocks the export, because SQLite would apply it to the new database.
    #[test]
    fn a_log_of_another_file_is_in_the_way() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("a.db");
        fs::write(directory.path().join("a.db-wal"), "old").unwrap();
        assert!(
            PartialFile::create(&target, true)
                .is_err_and(|e| e.advice().unwrap().contains("corrupt"))
        );
    }
}
