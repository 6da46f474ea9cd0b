//! Directory listing: recognizes dqlite's files by name.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use crate::error::{Error, Result};

/// A closed segment. Its name gives the range of its entries.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Closed {
    pub first: u64,
    pub last: u64,
    pub path: Arc<Path>,
}

/// An open segment. Open segments are filled in the order of their numbers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Open {
    pub number: u64,
    pub path: Arc<Path>,
}

/// A snapshot with both its data file and its metadata file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Snapshot {
    pub term: u64,
    pub index: u64,
    pub time: u64,
    pub path: Arc<Path>,
    /// The path of the metadata file.
    pub meta: Arc<Path>,
}

/// The relevant files of a directory, each kind sorted.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Listing {
    pub metadata: Vec<Arc<Path>>,
    pub closed: Vec<Closed>,
    pub open: Vec<Open>,
    pub snapshots: Vec<Snapshot>,
}

impl Listing {
    /// Lists a directory. A missing directory gives an empty listing.
    pub fn read(directory: &Path) -> Result<Self> {
        let unreadable = |source| Error::io("read", directory)(source);
        let mut listing = Self::default();
        let entries = match fs::read_dir(directory) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(listing),
            entries => entries.map_err(unreadable)?,
        };
        for entry in entries {
            let entry = entry.map_err(unreadable)?;
            if let Some(name) = entry.file_name().to_str() {
                listing.add(directory, name);
            }
        }
        listing.metadata.sort_unstable();
        listing.closed.sort_unstable();
        listing.open.sort_unstable();
        listing.snapshots.sort_unstable();
        Ok(listing)
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn add(&mut self, directory: &Path, name: &str) {
        let path: Arc<Path> = directory.join(name).into();
        if !path.is_file() {
            return;
        }
        if ["metadata1", "metadata2"].contains(&name) {
            self.metadata.push(path);
        } else if let Some([number]) = name.strip_prefix("open-").and_then(numbers) {
            self.open.push(Open { number, path });
        } else if let Some([first, last]) = numbers(name)
            && (1..=last).contains(&first)
        {
            self.closed.push(Closed { first, last, path });
        } else if let Some([term, index, time]) = name.strip_prefix("snapshot-").and_then(numbers) {
            let meta: Arc<Path> = directory.join(format!("{name}.meta")).into();
            // A snapshot with only one of its files was being written or removed.
            let has_bytes = |path: &Path| path.metadata().is_ok_and(|found| found.len() > 0);
            if has_bytes(&path) && has_bytes(&meta) {
                self.snapshots.push(Snapshot {
                    term,
                    index,
                    time,
                    path,
                    meta,
                });
            }
        }
    }
}

/// Parses exactly `N` dash-separated numbers. Each is below `u64::MAX`, so it can be incremented.
fn numbers<const N: usize>(text: &str) -> Option<[u64; N]> {
    let number = |part: &str| {
        let digits = part.bytes().all(|byte| byte.is_ascii_digit());
        part.parse()
            .ok()
            .filter(|number| digits && *number < u64::MAX)
    };
    let found: Option<Vec<u64>> = text.split('-').map(number).collect();
    found?.try_into().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Unrelated files and leftovers from crashes are ignored.
    #[test]
    fn only_what_dqlite_reads_counts() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        for name in [
            "open-2",
            "open-10",
            "0000000000000003-0000000000000009",
            "1-2",
            "9-3",
            "+1-2",
            "tmp-open-3",
            "corrupt-open-1",
            "db.bin",
            "cluster.yaml",
            "metadata2",
            "metadata3",
            "snapshot-2-10-5",
            "snapshot-2-10-5.meta",
            "snapshot-2-9-99",
            "snapshot-2-9-99.meta",
            "snapshot-1-50-1",
            "snapshot-1-50-1.meta",
            "snapshot-3-60-1",
            "snapshot-4-70-1",
            "snapshot-5-80-1.meta",
        ] {
            fs::write(at(name), name).unwrap();
        }
        fs::write(at("snapshot-4-70-1.meta"), "").unwrap();
        fs::create_dir(at("open-7")).unwrap();

        let listing = Listing::read(directory.path()).unwrap();
        let open: Vec<u64> = listing.open.iter().map(|open| open.number).collect();
        assert_eq!(open, [2, 10]);
        let closed = listing.closed.iter().map(|one| (one.first, one.last));
        assert_eq!(closed.collect::<Vec<_>>(), [(1, 2), (3, 9)]);
        let snapshots = listing.snapshots.iter().map(|one| (one.term, one.index));
        assert_eq!(snapshots.collect::<Vec<_>>(), [(1, 50), (2, 9), (2, 10)]);
        assert_eq!(listing.metadata, [Arc::from(at("metadata2"))]);
    }
}
