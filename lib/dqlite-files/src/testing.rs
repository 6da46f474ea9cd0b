//! Builders for dqlite's files, for tests that need a data directory.
//!
//! They share no code with the reader, so that a bug cannot cancel itself out.
//!
//! ```
//! use ferrolite_dqlite_files::testing::{Entry, Frames, page_one, segment};
//! use ferrolite_dqlite_files::Directory;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let place = tempfile::tempdir()?;
//! let first = Frames::new("app.db", vec![(1, page_one(1, b"hello"))]);
//! let entries = vec![Entry::configuration(1, &[]), Entry::command(1, &first.command())];
//! std::fs::write(place.path().join("open-1"), segment(&[entries]))?;
//!
//! let directory = Directory::open(place.path())?.ok_or("there is one")?;
//! assert_eq!(directory.database_names()?, ["app.db"]);
//! # Ok(())
//! # }
//! ```

use std::io::{self, Write};

use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use crate::{Member, Role};

/// The page size of dqlite's databases.
pub const PAGE_BYTES: usize = 4096;

/// A log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The leader's term.
    pub term: u64,
    /// 1 for a command, 2 for a barrier, 3 for a configuration.
    pub kind: u8,
    /// The entry's payload.
    pub payload: Vec<u8>,
}

impl Entry {
    /// Creates a command entry.
    #[must_use]
    pub fn command(term: u64, command: &[u8]) -> Self {
        Self::new(term, 1, command)
    }

    /// Creates a barrier entry.
    #[must_use]
    pub fn barrier(term: u64) -> Self {
        Self::new(term, 2, &[0; 8])
    }

    /// Creates a configuration entry.
    #[must_use]
    pub fn configuration(term: u64, members: &[Member]) -> Self {
        Self::new(term, 3, &configuration(members))
    }

    fn new(term: u64, kind: u8, payload: &[u8]) -> Self {
        Self {
            term,
            kind,
            payload: payload.to_vec(),
        }
    }
}

/// A command with pages of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frames {
    /// The database's name.
    pub database: String,
    /// The transaction id. Always 0 in current dqlite.
    pub transaction: u64,
    /// Whether the command commits the transaction. Always true in current dqlite.
    pub commits: bool,
    /// The page numbers and pages.
    pub pages: Vec<(u64, Vec<u8>)>,
}

impl Frames {
    /// Creates a command with a complete transaction.
    #[must_use]
    pub fn new(database: &str, pages: Vec<(u64, Vec<u8>)>) -> Self {
        Self {
            database: database.to_owned(),
            transaction: 0,
            commits: true,
            pages,
        }
    }

    /// Encodes the command.
    #[must_use]
    pub fn command(&self) -> Vec<u8> {
        let mut bytes = vec![1, 2, 0, 0, 0, 0, 0, 0];
        bytes.extend(text(&self.database));
        bytes.extend(self.transaction.to_le_bytes());
        bytes.extend([0, 0, 0, 0, u8::from(self.commits), 0, 0, 0]);
        bytes.extend(length32(self.pages.len()));
        let page_bytes = self
            .pages
            .first()
            .map_or(PAGE_BYTES, |(_, page)| page.len());
        let [low, high, ..] = length32(page_bytes);
        bytes.extend([low, high, 0, 0]);
        for (number, _) in &self.pages {
            bytes.extend(number.to_le_bytes());
        }
        for (_, page) in &self.pages {
            bytes.extend(page);
        }
        bytes
    }
}

/// Encodes the command that aborts a transaction.
#[must_use]
pub fn undo(transaction: u64) -> Vec<u8> {
    let mut bytes = vec![1, 3, 0, 0, 0, 0, 0, 0];
    bytes.extend(transaction.to_le_bytes());
    bytes
}

/// Builds page 1 with a page count of `pages`, and `content` after the header.
#[must_use]
pub fn page_one(pages: u32, content: &[u8]) -> Vec<u8> {
    let mut page = b"SQLite format 3\0".to_vec();
    // Page size 4096, WAL mode, no reserved bytes, and the change counter.
    page.extend([16, 0, 2, 2, 0, 64, 32, 32, 0, 0, 0, 1]);
    page.extend(pages.to_be_bytes());
    page.resize(92, 0);
    page.extend([0, 0, 0, 1, 0, 0, 0, 0]);
    page.extend(content);
    page.resize(PAGE_BYTES, 0);
    page
}

/// Builds a `metadata1` or `metadata2` file.
#[must_use]
pub fn metadata(version: u64, term: u64, voted_for: u64) -> Vec<u8> {
    [1, version, term, voted_for].map(u64::to_le_bytes).concat()
}

/// Builds a closed segment, or the used part of an open segment.
#[must_use]
pub fn segment(batches: &[Vec<Entry>]) -> Vec<u8> {
    let mut bytes = 1_u64.to_le_bytes().to_vec();
    for batch in batches {
        let mut header = length(batch.len());
        let mut data = Vec::new();
        for entry in batch {
            let mut payload = entry.payload.clone();
            payload.resize(payload.len().next_multiple_of(8), 0);
            header.extend(entry.term.to_le_bytes());
            header.extend([entry.kind, 0, 0, 0]);
            header.extend(length32(payload.len()));
            data.extend(payload);
        }
        bytes.extend(checksum(&header).to_le_bytes());
        bytes.extend(checksum(&data).to_le_bytes());
        bytes.extend(header);
        bytes.extend(data);
    }
    bytes
}

/// Builds the `.meta` file of a snapshot.
#[must_use]
pub fn snapshot_meta(configuration_index: u64, members: &[Member]) -> Vec<u8> {
    let configuration = configuration(members);
    let mut rest = configuration_index.to_le_bytes().to_vec();
    rest.extend(length(configuration.len()));
    rest.extend(configuration);
    let mut bytes = 1_u64.to_le_bytes().to_vec();
    bytes.extend(u64::from(checksum(&rest)).to_le_bytes());
    bytes.extend(rest);
    bytes
}

/// Builds a snapshot from each database's name, main file and `-wal` file.
#[must_use]
pub fn snapshot(databases: &[(&str, Vec<u8>, Vec<u8>)]) -> Vec<u8> {
    let mut bytes = 1_u64.to_le_bytes().to_vec();
    bytes.extend(length(databases.len()));
    for (name, main, wal) in databases {
        bytes.extend(text(name));
        bytes.extend(length(main.len()));
        bytes.extend(length(wal.len()));
        bytes.extend(main);
        bytes.extend(wal);
    }
    bytes
}

/// Compresses a snapshot as current dqlite does.
///
/// # Errors
/// Fails if the LZ4 encoder fails.
pub fn compressed(snapshot: &[u8]) -> io::Result<Vec<u8>> {
    let info = FrameInfo::new()
        .block_size(BlockSize::Max64KB)
        .block_mode(BlockMode::Linked)
        .content_checksum(true)
        .content_size(Some(snapshot.len() as u64));
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(snapshot)?;
    Ok(encoder.finish()?)
}

/// Builds a `-wal` file. Each frame is a page number, the database size for a commit frame or else 0, and the page.
#[must_use]
pub fn wal(frames: &[(u32, u32, Vec<u8>)]) -> Vec<u8> {
    const SALTS: [u8; 8] = *b"saltsalt";
    let mut bytes = [0x377f_0682_u32, 3_007_000, 4096, 0]
        .map(u32::to_be_bytes)
        .concat();
    bytes.extend(SALTS);
    let mut sums = wal_sums((0, 0), &bytes);
    bytes.extend([sums.0, sums.1].map(u32::to_be_bytes).concat());
    for (number, size, page) in frames {
        let counted = [number.to_be_bytes(), size.to_be_bytes()].concat();
        sums = wal_sums(wal_sums(sums, &counted), page);
        bytes.extend(counted);
        bytes.extend(SALTS);
        bytes.extend([sums.0, sums.1].map(u32::to_be_bytes).concat());
        bytes.extend(page);
    }
    bytes
}

fn wal_sums(mut sums: (u32, u32), bytes: &[u8]) -> (u32, u32) {
    let (words, _) = bytes.as_chunks();
    for pair in words.chunks_exact(2) {
        if let [first, second] = pair {
            sums.0 = sums
                .0
                .wrapping_add(u32::from_le_bytes(*first))
                .wrapping_add(sums.1);
            sums.1 = sums
                .1
                .wrapping_add(u32::from_le_bytes(*second))
                .wrapping_add(sums.0);
        }
    }
    sums
}

fn configuration(members: &[Member]) -> Vec<u8> {
    let mut bytes = vec![1];
    bytes.extend(length(members.len()));
    for member in members {
        bytes.extend(member.id.to_le_bytes());
        bytes.extend(member.address.as_bytes());
        let role = match member.role {
            Role::Standby => 0,
            Role::Voter => 1,
            Role::Spare => 2,
        };
        bytes.extend([0, role]);
    }
    bytes.resize(bytes.len().next_multiple_of(8), 0);
    bytes
}

fn text(text: &str) -> Vec<u8> {
    let mut bytes = text.as_bytes().to_vec();
    bytes.resize((bytes.len() + 1).next_multiple_of(8), 0);
    bytes
}

fn length(length: usize) -> Vec<u8> {
    (length as u64).to_le_bytes().to_vec()
}

/// Encodes a length in four bytes, which is enough for tests.
fn length32(length: usize) -> [u8; 4] {
    u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes()
}

/// Computes dqlite's CRC bit by bit.
fn checksum(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0, |sum, byte| {
        (0..8).fold(sum ^ u32::from(*byte) << 24, |sum, _| match sum >> 31 {
            0 => sum << 1,
            _ => sum << 1 ^ 0x04c1_1db7,
        })
    })
}
