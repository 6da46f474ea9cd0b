//! Tests with directories left by a clean shutdown, a crash or a faulty disk.

use std::fs;
use std::path::Path;

use ferrolite_dqlite_files::testing::{
    Entry, Frames, PAGE_BYTES, compressed, metadata, page_one, segment, snapshot, snapshot_meta,
    undo, wal,
};
use ferrolite_dqlite_files::{Directory, Error, Member, Position, Role, Vote};

fn member(id: u64, role: Role) -> Member {
    Member {
        id,
        address: format!("10.0.0.{id}:9000"),
        role,
    }
}

fn page(byte: u8) -> Vec<u8> {
    vec![byte; PAGE_BYTES]
}

/// Returns an entry with one transaction.
fn entry(database: &str, pages: Vec<(u64, Vec<u8>)>) -> Entry {
    Entry::command(1, &Frames::new(database, pages).command())
}

/// Returns a transaction that sets a database to two pages.
fn two_pages(database: &str, byte: u8) -> Entry {
    entry(database, vec![(1, page_one(2, &[byte])), (2, page(byte))])
}

fn open(path: &Path) -> Directory {
    Directory::open(path).unwrap().unwrap()
}

/// Returns the names and contents of a directory's databases.
fn databases(directory: &Directory) -> Result<Vec<(String, Vec<u8>)>, Error> {
    let into = tempfile::tempdir().unwrap();
    let written = directory.write_databases(into.path())?;
    let names: Vec<String> = written.iter().map(|one| one.name.clone()).collect();
    assert_eq!(directory.database_names().unwrap(), names);
    let contents = written.into_iter().map(|one| {
        let content = fs::read(&one.path).unwrap();
        assert_eq!(content.len() as u64, one.bytes);
        (one.name, content)
    });
    Ok(contents.collect())
}

fn damaged<T: std::fmt::Debug>(result: Result<T, Error>) -> String {
    match result.unwrap_err() {
        Error::Damaged { place, expected } => {
            let file = place.path.file_name().unwrap().to_string_lossy();
            format!("{file} {}: {expected}", place.offset)
        }
        other => panic!("{other}"),
    }
}

/// The members, vote and databases of a killed node are recovered.
#[test]
fn a_killed_node() {
    let place = tempfile::tempdir().unwrap();
    let write = |name: &str, bytes: &[u8]| fs::write(place.path().join(name), bytes).unwrap();
    let members = [
        member(1, Role::Voter),
        member(2, Role::Spare),
        member(3, Role::Standby),
    ];
    let first = segment(&[
        vec![Entry::configuration(1, &members[..1])],
        vec![Entry::barrier(1)],
    ]);
    write("0000000000000001-0000000000000002", &first);
    let mut open_segment = segment(&[
        vec![two_pages("a", 1), two_pages("b/../c", 2)],
        vec![Entry::configuration(2, &members)],
    ]);
    open_segment.resize(1 << 20, 0);
    write("open-4", &open_segment);
    write("open-5", &[0; 4096]);
    write("open-6", b"");
    write("metadata1", &metadata(3, 2, 1));
    write("metadata2", &metadata(2, 1, 9));
    write("cluster.yaml", b"- Address: nonsense");

    let directory = open(place.path());
    assert_eq!(directory.members(), members);
    assert_eq!(directory.last_entry(), Some(Position { term: 2, index: 5 }));
    let vote = Vote {
        term: 2,
        candidate: Some(1),
    };
    assert_eq!(directory.vote(), Some(vote));
    assert_eq!(directory.torn_write(), None);
    let content = |byte| [page_one(2, &[byte]), page(byte)].concat();
    let expected = [
        ("a".to_owned(), content(1)),
        ("b/../c".to_owned(), content(2)),
    ];
    assert_eq!(databases(&directory).unwrap(), expected);
}

/// Databases can shrink, be deleted and be recreated.
#[test]
fn sizes_are_those_of_page_one() {
    let place = tempfile::tempdir().unwrap();
    let log = segment(&[vec![
        Entry::configuration(1, &[]),
        two_pages("a", 1),
        entry("a", vec![(1, page_one(1, b"small"))]),
        entry("a", vec![(1, page_one(2, b"again")), (2, page(5))]),
        two_pages("gone", 1),
        entry("gone", vec![(1, vec![0; PAGE_BYTES])]),
        two_pages("back", 1),
        entry("back", vec![(1, vec![0; PAGE_BYTES])]),
        entry("back", vec![(1, page_one(1, b"new"))]),
        // Transactions often leave page 1 unchanged.
        entry("a", vec![(2, page(6))]),
    ]]);
    fs::write(place.path().join("open-1"), log).unwrap();
    let expected = [
        ("a".to_owned(), [page_one(2, b"again"), page(6)].concat()),
        ("back".to_owned(), page_one(1, b"new")),
    ];
    assert_eq!(databases(&open(place.path())).unwrap(), expected);
}

/// A transaction can span several commands, and can be aborted.
#[test]
fn transactions_in_parts() {
    let place = tempfile::tempdir().unwrap();
    let part = |transaction, commits, pages| {
        let frames = Frames {
            transaction,
            commits,
            ..Frames::new("a", pages)
        };
        Entry::command(1, &frames.command())
    };
    let log = segment(&[vec![
        Entry::configuration(1, &[]),
        part(7, false, vec![(3, page(3)), (1, page_one(1, b"early"))]),
        part(7, true, vec![(2, page(2)), (1, page_one(3, b"late"))]),
        part(8, false, vec![(2, page(8))]),
        Entry::command(1, &undo(8)),
        part(9, false, vec![(2, page(9))]),
        part(0, true, vec![(3, page(4))]),
        part(10, false, vec![(3, page(10))]),
    ]]);
    fs::write(place.path().join("open-1"), log).unwrap();
    let expected = [page_one(3, b"late"), page(2), page(4)].concat();
    assert_eq!(
        databases(&open(place.path())).unwrap(),
        [("a".to_owned(), expected)]
    );
}

/// Snapshots of all versions are read, together with the entries after them.
#[test]
fn snapshots() {
    let main = [page_one(3, b"main"), page(2), page(3)].concat();
    let logged = wal(&[
        (2, 0, page(4)),
        (1, 2, page_one(2, b"wal")),
        (1, 2, page_one(2, b"newest")),
    ]);
    let whole = [page_one(2, b"newest"), page(4)].concat();
    let plain = snapshot(&[
        ("a", main, logged.clone()),
        ("empty", Vec::new(), Vec::new()),
        ("only wal", Vec::new(), wal(&[(1, 1, page_one(1, b"w"))])),
    ]);
    for bytes in [plain.clone(), compressed(&plain).unwrap()] {
        let place = tempfile::tempdir().unwrap();
        let write = |name: &str, bytes: &[u8]| fs::write(place.path().join(name), bytes).unwrap();
        write("snapshot-2-10-77", &bytes);
        write(
            "snapshot-2-10-77.meta",
            &snapshot_meta(4, &[member(8, Role::Voter)]),
        );
        write("snapshot-2-9-99", b"older");
        write("snapshot-2-9-99.meta", b"older");
        let expected = [
            ("a".to_owned(), whole.clone()),
            ("only wal".to_owned(), page_one(1, b"w")),
        ];

        // Segments that end before the snapshot are not read.
        write("1-3", b"nonsense");
        let directory = open(place.path());
        assert_eq!(
            directory.last_entry(),
            Some(Position { term: 2, index: 10 })
        );
        assert_eq!(directory.members(), [member(8, Role::Voter)]);
        assert_eq!(databases(&directory).unwrap(), expected);

        // The snapshot already covers the first two of these entries.
        let late = entry("a", vec![(2, page(9))]);
        write(
            "9-11",
            &segment(&[vec![two_pages("a", 1), two_pages("a", 1)], vec![late]]),
        );
        let directory = open(place.path());
        assert_eq!(
            directory.last_entry(),
            Some(Position { term: 1, index: 11 })
        );
        let newest = [page_one(2, b"newest"), page(9)].concat();
        assert_eq!(databases(&directory).unwrap()[0].1, newest);

        fs::rename(place.path().join("9-11"), place.path().join("12-14")).unwrap();
        let error = damaged(Directory::open(place.path()));
        assert_eq!(error, "12-14 0: entry 11, which is in no file");
    }
}

/// A compressed snapshot without its trailing checksum is rejected.
#[test]
fn a_compressed_snapshot_has_an_end() {
    let place = tempfile::tempdir().unwrap();
    let bytes = compressed(&snapshot(&[("a", page_one(1, b"a"), Vec::new())])).unwrap();
    fs::write(
        place.path().join("snapshot-1-1-1.meta"),
        snapshot_meta(1, &[]),
    )
    .unwrap();
    for missing in 1..=8 {
        let cut = bytes.len() - missing;
        fs::write(place.path().join("snapshot-1-1-1"), &bytes[..cut]).unwrap();
        let error = damaged(open(place.path()).database_names());
        assert_eq!(
            error,
            format!("snapshot-1-1-1 {cut}: the end of the LZ4 frame")
        );
    }
}

/// Errors name the file, the offset and what was expected.
#[test]
fn errors_say_where() {
    let place = tempfile::tempdir().unwrap();
    let path = place.path().join("1-3");
    let first = vec![Entry::configuration(1, &[]), two_pages("a", 1)];
    let sound = segment(&[first.clone(), vec![Entry::barrier(1)]]);
    let second = sound.len() - 40;
    let write = |bytes: &[u8]| fs::write(&path, bytes).unwrap();
    let error = || damaged(Directory::open(place.path()));

    write(&sound[..sound.len() - 1]);
    assert_eq!(
        error(),
        format!(
            "1-3 {}: 8 more bytes before the end of the data",
            sound.len() - 8
        )
    );
    write(&sound[..second]);
    assert_eq!(error(), format!("1-3 {second}: 1 more entries"));
    write(&[&sound[..], &[0; 8]].concat());
    assert_eq!(error(), format!("1-3 {}: the end of the file", sound.len()));
    let mut flipped = sound.clone();
    flipped[100] ^= 1;
    write(&flipped);
    assert_eq!(error(), "1-3 8: the checksum of the data that follows");
    write(&[&[2], &sound[1..]].concat());
    assert_eq!(error(), "1-3 0: format 1, not 2");

    // The following errors are detected while writing the databases, and leave no files.
    let into = tempfile::tempdir().unwrap();
    let write_databases = |entry: Entry| {
        write(&segment(&[first.clone(), vec![entry]]));
        damaged(open(place.path()).write_databases(into.path()))
    };
    let far = write_databases(entry("a", vec![(1 << 40, page(1))]));
    assert!(
        far.ends_with(": a page from 1 to 4, not 1099511627776"),
        "{far}"
    );
    let long = write_databases(entry("a", vec![(1, page_one(1 << 30, b""))]));
    assert!(
        long.ends_with(": a page 1 that counts the 2 pages that a has, not 1073741824"),
        "{long}"
    );
    let other = write_databases(entry("a", vec![(1, vec![0; 512])]));
    assert!(
        other.ends_with(": pages of 4096 bytes as before, not of 512"),
        "{other}"
    );
    assert_eq!(fs::read_dir(into.path()).unwrap().count(), 0);
}

/// A torn write is tolerated only at the end of the log, not before another segment's entries.
#[test]
fn an_open_segment_is_cut_off_only_at_the_end_of_the_log() {
    let place = tempfile::tempdir().unwrap();
    let founded = segment(&[vec![Entry::configuration(1, &[])]]);
    fs::write(place.path().join("1-1"), founded).unwrap();
    let first = segment(&[vec![two_pages("a", 1)], vec![two_pages("a", 2)]]);
    let torn = first.len() - 4096;
    let mut bytes = first.clone();
    bytes[torn..].fill(0);
    fs::write(place.path().join("open-1"), &bytes).unwrap();
    fs::write(place.path().join("open-2"), vec![0; 4096]).unwrap();
    let directory = open(place.path());
    let torn_write = directory.torn_write().unwrap();
    assert_eq!(torn_write.offset, (first.len() as u64 - 8) / 2 + 8);
    assert!(torn_write.path.ends_with("open-1"));
    assert_eq!(directory.last_entry(), Some(Position { term: 1, index: 2 }));

    fs::write(
        place.path().join("open-2"),
        segment(&[vec![Entry::barrier(1)]]),
    )
    .unwrap();
    let error = damaged(Directory::open(place.path()));
    assert!(error.starts_with("open-1 "), "{error}");
}

/// If the snapshot is lost, later entries must not be mistaken for the start of the log.
#[test]
fn a_log_begins_with_the_members() {
    let place = tempfile::tempdir().unwrap();
    fs::write(place.path().join("snapshot-1-10-1"), b"").unwrap();
    fs::write(
        place.path().join("open-1"),
        segment(&[vec![two_pages("a", 1)]]),
    )
    .unwrap();
    assert_eq!(
        damaged(Directory::open(place.path())),
        "open-1 40: entry 1, a configuration"
    );
}

/// A directory that a recent dqlite version has locked is rejected, and an open directory is locked against dqlite.
#[test]
fn a_running_node_is_noticed() {
    let place = tempfile::tempdir().unwrap();
    fs::write(place.path().join("metadata1"), metadata(1, 1, 0)).unwrap();
    let lock = fs::File::create(place.path().join("dqlite-lock")).unwrap();
    lock.lock().unwrap();
    let error = Directory::open(place.path()).unwrap_err();
    assert!(matches!(error, Error::Running { .. }), "{error}");
    lock.unlock().unwrap();
    let directory = open(place.path());
    assert!(lock.try_lock().is_err());
    drop(directory);
    lock.try_lock().unwrap();
}
