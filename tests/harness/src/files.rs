//! Comparison and integrity checks of the files of stopped nodes.

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::io::AsyncReadExt;
use tokio::process::Command;

use crate::{Cluster, Node, Result};

const PAGE_BYTES: usize = 4096;

/// Returns the first node's file of a database, and how the other nodes' files differ from it.
///
/// # Errors
/// Returns an error if the cluster is empty or the database name is invalid.
pub fn compare(cluster: &Cluster, database: &str) -> Result<(PathBuf, Vec<String>)> {
    let files: Result<Vec<PathBuf>> = cluster
        .nodes()
        .map(|node| node.database(database))
        .collect();
    let mut files = files?.into_iter();
    let first = files.next().ok_or("a cluster without nodes")?;
    let compared = files.filter_map(|other| same_pages(&first, &other).err());
    let differences = compared.map(|error| error.to_string()).collect();
    Ok((first, differences))
}

/// Checks that two database files are identical page for page, and returns their number of pages.
///
/// # Errors
/// Returns an error if a file cannot be read or the files differ.
pub fn same_pages(one: &Path, other: &Path) -> Result<usize> {
    let (mut left, mut right) = (pages(one)?, pages(other)?);
    let mut page_no = 0;
    loop {
        let (a, b) = (next_page(&mut left)?, next_page(&mut right)?);
        if a.is_empty() && b.is_empty() {
            return Ok(page_no);
        }
        page_no += 1;
        if a != b {
            return Err(format!(
                "page {page_no} differs between {} and {}",
                one.display(),
                other.display()
            )
            .into());
        }
    }
}

fn pages(path: &Path) -> Result<BufReader<File>> {
    let file = File::open(path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(BufReader::with_capacity(64 * PAGE_BYTES, file))
}

fn next_page(file: &mut BufReader<File>) -> Result<Vec<u8>> {
    let mut page = Vec::with_capacity(PAGE_BYTES);
    file.take(PAGE_BYTES as u64).read_to_end(&mut page)?;
    Ok(page)
}

/// Runs `ferrolite verify` on a node's data directory.
///
/// # Errors
/// Returns an error if the command cannot be run or finds a problem.
pub async fn verify(program: &Path, node: &Node) -> Result<()> {
    let mut command = Command::new(program);
    let done = command
        .arg("verify")
        .arg(&node.directory)
        .stdin(Stdio::null())
        .output()
        .await?;
    if done.status.success() {
        return Ok(());
    }
    let printed = [done.stdout, done.stderr].concat();
    Err(format!(
        "ferrolite verify ends with {}: {}",
        done.status,
        String::from_utf8_lossy(&printed).trim()
    )
    .into())
}

/// Returns the version of the `sqlite3` program.
///
/// # Errors
/// Returns an error if the program cannot be run.
pub async fn sqlite_version() -> Result<String> {
    let version = sqlite(Path::new(":memory:"), "SELECT sqlite_version()").await;
    let version = version.map_err(|error| format!("cannot run sqlite3: {error}"))?;
    Ok(version.trim().to_owned())
}

/// Runs `PRAGMA integrity_check` on a file with the `sqlite3` program.
///
/// # Errors
/// Returns an error if the check fails or the program cannot be run.
pub async fn integrity_check(path: &Path) -> Result<()> {
    let checked = sqlite(path, "PRAGMA integrity_check").await?;
    match checked.trim() {
        "ok" => Ok(()),
        wrong => Err(format!("integrity_check: {wrong}").into()),
    }
}

async fn sqlite(path: &Path, sql: &str) -> Result<String> {
    let mut child = Command::new("sqlite3")
        .arg("-readonly")
        .arg(path)
        .arg(sql)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut printed = String::new();
    if let Some(mut out) = child.stdout.take() {
        out.read_to_string(&mut printed).await?;
    }
    match child.wait().await?.success() {
        true => Ok(printed),
        false => Err("sqlite3 failed".into()),
    }
}
