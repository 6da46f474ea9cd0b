//! Fuzz target for dqlite data directories.

use std::fs;
use std::path::Path;

use ferrolite_dqlite_files::testing::{
    Entry, Frames, compressed, metadata, page_one, segment, snapshot, snapshot_meta, wal,
};
use ferrolite_dqlite_files::{Directory, Error};

use crate::Target;
use crate::tape::Tape;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[("dqlite_directory", dqlite_directory)];

/// The maximum number of files in a directory.
const MAX_FILES: usize = 6;
/// The maximum number of entries in a segment.
const MAX_ENTRIES: usize = 8;

/// Reads a directory with arbitrary, corrupt or forged files.
///
/// Reading terminates without a panic, leaves the directory unchanged, writes only to the destination, and produces
/// output that is bounded by the input. An error names an offset within the file or at its end, and leaves no database
/// behind.
pub fn dqlite_directory(data: &[u8]) {
    let mut tape = Tape::new(data);
    let root = directory();
    let (from, into) = (root.path().join("from"), root.path().join("into"));
    fs::create_dir(&from).expect("room for a directory");
    fs::create_dir(&into).expect("room for a directory");
    let mut read_bytes = 0;
    for _ in 0..MAX_FILES {
        if tape.is_empty() {
            break;
        }
        read_bytes += file(&mut tape, &from);
    }
    let before = contents(&from);

    let directory = match Directory::open(&from) {
        Ok(Some(directory)) => directory,
        Ok(None) => return,
        Err(error) => return is_in_a_file(&error),
    };
    let names = directory.database_names();
    let written = directory.write_databases(&into);
    assert_eq!(contents(&from), before, "the directory was changed");
    let files = contents(&into);
    match written {
        Ok(written) => {
            let written_names = written.iter().map(|one| &one.name);
            assert!(names.expect("as before").iter().eq(written_names));
            assert_eq!(files.len(), written.len());
            let bytes: usize = files.iter().map(|(_, content)| content.len()).sum();
            assert!(
                bytes <= 2 * read_bytes,
                "{bytes} bytes made of {read_bytes}"
            );
        }
        Err(error) => {
            is_in_a_file(&error);
            assert!(names.is_err());
            assert!(files.is_empty(), "an error leaves databases behind");
        }
    }
    assert_eq!(contents(root.path()).len(), 0);
}

fn is_in_a_file(error: &Error) {
    let Error::Damaged { place, expected } = error else {
        panic!("{error}");
    };
    assert!(!expected.is_empty());
    let bytes = fs::metadata(&place.path).expect("it was read").len();
    assert!(place.unpacked || place.offset <= bytes, "{error}");
}

/// Creates one file, or a snapshot with its metadata file, and returns the number of bytes to be read.
fn file(tape: &mut Tape<'_>, directory: &Path) -> usize {
    let kind = tape.byte();
    let number = u64::from(tape.byte() % 16);
    let (name, mut bytes) = match kind % 5 {
        0 => {
            let version = number;
            let bytes = metadata(version, tape.short().into(), tape.byte().into());
            (format!("metadata{}", 2 - version % 2), bytes)
        }
        1 => (format!("open-{number}"), entries(tape).0),
        2 => {
            let (bytes, count) = entries(tape);
            (format!("{number}-{}", number + count.max(1) - 1), bytes)
        }
        _ => {
            let name = format!("snapshot-1-{number}-1");
            fs::write(
                directory.join(format!("{name}.meta")),
                snapshot_meta(0, &[]),
            )
            .expect("room");
            (name, databases(tape))
        }
    };
    // Changes before compression forge the snapshot, and changes after it corrupt the file.
    damage(tape, &mut bytes);
    let mut read = bytes.len();
    if kind % 5 == 4 {
        bytes = compressed(&bytes).expect("memory takes all");
        damage(tape, &mut bytes);
        read = read.max(bytes.len() * 300);
    }
    fs::write(directory.join(name), bytes).expect("room for a file");
    read
}

fn damage(tape: &mut Tape<'_>, bytes: &mut Vec<u8>) {
    let change = tape.byte() % 8;
    let at = match change {
        1..=4 => tape.place(bytes.len()),
        _ => return,
    };
    match change {
        1 => bytes.truncate(at),
        2 => bytes.resize(bytes.len() + at, 0),
        _ => {
            let new = tape.piece(9);
            for (byte, new) in bytes.iter_mut().skip(at).zip(new) {
                *byte = *new;
            }
        }
    }
}

/// Returns a segment with valid checksums, and its number of entries.
fn entries(tape: &mut Tape<'_>) -> (Vec<u8>, u64) {
    let count = usize::from(tape.byte()) % MAX_ENTRIES;
    let mut entries = vec![Entry::configuration(1, &[])];
    for _ in 0..count {
        let kind = tape.byte();
        let mut entry = Entry::command(tape.byte().into(), &command(tape, kind));
        if kind & 0x40 != 0 {
            damage(tape, &mut entry.payload);
        }
        if kind & 0x80 != 0 {
            entry.kind = tape.byte() % 5;
        }
        entries.push(entry);
    }
    let count = entries.len() as u64;
    (segment(&[entries]), count)
}

fn command(tape: &mut Tape<'_>, kind: u8) -> Vec<u8> {
    if kind % 4 == 3 {
        return tape.piece(60).to_vec();
    }
    let pages = (0..kind % 4).map(|_| match tape.byte() % 32 {
        0 | 1 => (1, page_one(tape.byte().into(), b"")),
        number => (number.into(), vec![number; 4096]),
    });
    let mut frames = Frames::new(["a", "b"][usize::from(kind >> 2 & 1)], pages.collect());
    frames.commits = kind & 0x18 != 0;
    frames.command()
}

fn databases(tape: &mut Tape<'_>) -> Vec<u8> {
    let pages = u32::from(tape.byte() % 4);
    let mut main = page_one(pages, b"");
    main.resize(pages as usize * 4096, 7);
    let frames = (0..tape.byte() % 4).map(|_| {
        let number = u32::from(tape.byte() % 6);
        let page = if number == 1 {
            page_one(tape.byte().into(), b"")
        } else {
            vec![9; 4096]
        };
        (number, number, page)
    });
    let frames: Vec<_> = frames.collect();
    let log = if frames.is_empty() {
        Vec::new()
    } else {
        wal(&frames)
    };
    snapshot(&[("a", main, log), ("b", Vec::new(), Vec::new())])
}

/// Returns the names and contents of the files in a directory.
fn contents(directory: &Path) -> Vec<(String, Vec<u8>)> {
    let entries = fs::read_dir(directory).expect("it is there");
    let paths = entries.map(|entry| entry.expect("it was listed").path());
    let mut files: Vec<_> = paths
        .filter(|path| path.is_file())
        .map(|path| {
            let content = fs::read(&path).expect("it was listed");
            (path.display().to_string(), content)
        })
        .collect();
    files.sort();
    files
}

/// Creates a temporary directory, in memory if `/dev/shm` exists.
fn directory() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    let made = match memory.is_dir() {
        true => tempfile::tempdir_in(memory),
        false => tempfile::tempdir(),
    };
    made.expect("room for a directory")
}
