//! Tests of databases whose names differ only in case, or are Windows device names.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use ferrolite_pager::{
    Directory, Error, FileNames, SnapshotSink, SnapshotSource, database_name, file_name,
};
use ferrolite_wal::backend::{Backend, FaultBackend};
use proptest::prelude::*;

use crate::node::{Entry, Node, PAGE, disk, meta, truth};

/// Returns a log that writes one distinct page to each database.
fn log(names: &[&str]) -> Vec<Entry> {
    let entry = |(name, byte): (&&str, u8)| Entry {
        database: (*name).to_owned(),
        pages: vec![(1, byte)],
        size: 1,
    };
    names.iter().zip(1..).map(entry).collect()
}

fn databases(disk: &FaultBackend) -> Directory {
    let backend = Arc::new(disk.directory("databases"));
    Directory::on(backend, Path::new("databases"))
}

/// Checks that the files can exist side by side on macOS and Windows.
fn assert_portable(files: &[String]) {
    let folded: BTreeSet<_> = files.iter().map(|file| file.to_uppercase()).collect();
    assert_eq!(folded.len(), files.len(), "{files:?}");
    for file in folded {
        let stem = file.split('.').next().unwrap();
        let is_device = ["CON", "PRN", "AUX", "NUL", "COM1", "LPT9"].contains(&stem);
        assert!(!is_device && file.len() <= 255, "{file}");
    }
}

/// Checks the content of all databases, and that every page still has its checksum.
fn assert_holds(node: &mut Node, log: &[Entry]) {
    assert_eq!(node.content().unwrap(), truth(log, log.len() as u64));
    for (name, file) in node.files().unwrap() {
        assert!(file.page_checksum(1).unwrap().is_some(), "{name}");
    }
    assert_portable(&node.listing());
}

/// Stops `work` at each of its operations, and passes `check` the disk after various power failures there.
fn crash_everywhere(
    start: &FaultBackend,
    work: impl Fn(&FaultBackend) -> Result<(), Error>,
    check: impl Fn(&FaultBackend),
) {
    for stop in 0.. {
        let disk = start.fork();
        disk.stop_after(stop);
        let is_done = work(&disk).is_ok();
        for odd in 0..=disk.unsynced() {
            for keeps_others in [false, true] {
                let crashed = disk.fork();
                crashed.crash(|part| (part == odd) != keeps_others);
                check(&crashed);
            }
        }
        if is_done {
            assert!(stop > 5, "the work ended after {stop} operations");
            return;
        }
    }
}

/// Gives all files below `prefix` the names of earlier releases, which had no numbers.
fn remove_numbers(disk: &FaultBackend, prefix: &str) {
    let directory = disk.directory("databases");
    for file in directory.list().unwrap() {
        let own = file.strip_prefix(prefix).filter(|own| !own.contains('/'));
        if let Some((_, plain)) = own.and_then(|own| own.split_once('+')) {
            let plain = format!("{prefix}{plain}");
            directory.rename(&file, &plain).unwrap();
        }
    }
    directory.sync().unwrap();
}

#[test]
fn only_conflicting_names_get_a_number() {
    let mut names = FileNames::default();
    let (long, longer) = ("x".repeat(240), "X".repeat(240));
    for (database, file) in [
        ("Shop", "Shop.sqlite"),
        ("shop", "2+shop.sqlite"),
        ("SHOP", "3+SHOP.sqlite"),
        ("Shop", "Shop.sqlite"),
        ("2+shop", "2%2Bshop.sqlite"),
        ("shop.", "shop..sqlite"),
        ("shop ", "shop%20.sqlite"),
        ("é", "%C3%A9.sqlite"),
        ("É", "%C3%89.sqlite"),
        ("e\u{301}", "e%CC%81.sqlite"),
        ("nul", "2+nul.sqlite"),
        ("NUL", "3+NUL.sqlite"),
        ("Com1.db", "2+Com1.db.sqlite"),
        ("conin$", "conin%24.sqlite"),
        ("console", "console.sqlite"),
        ("com10", "com10.sqlite"),
        (&long, &format!("{long}.sqlite")),
        (&longer, &format!("2+{longer}.db")),
    ] {
        assert_eq!(names.assign(database).unwrap(), file);
        assert_eq!(database_name(file).as_deref(), Some(database));
    }
}

#[test]
fn a_removal_affects_one_database_and_frees_its_name() {
    let (disk, log) = (disk(), log(&["Shop", "shop"]));
    Node::start(&disk, &log)
        .unwrap()
        .checkpoint(&log, 2)
        .unwrap();
    let directory = databases(&disk);
    assert!(directory.is_blank("SHOP", PAGE as u32).unwrap());
    assert!(!directory.is_blank("shop", PAGE as u32).unwrap());
    directory.remove_database("SHOP").unwrap();
    let mut names = FileNames::list(&directory).unwrap();
    names.remove(&directory, "Shop").unwrap();
    let left = directory.names().unwrap();
    assert_eq!(left, ["2+shop.sqlite", "2+shop.sqlite-sums"]);
    assert_eq!(names.assign("shop").unwrap(), "2+shop.sqlite");
    assert_eq!(names.assign("SHOP").unwrap(), "SHOP.sqlite");
}

#[test]
fn other_files_keep_their_names() {
    let disk = disk();
    let create = |file| drop(disk.directory("databases").open(file, true).unwrap());
    create("A.SQLITE");
    create("B.sqlite-sums");
    let mut names = FileNames::list(&databases(&disk)).unwrap();
    assert_eq!(names.assign("a").unwrap(), "2+a.sqlite");
    assert_eq!(names.assign("b").unwrap(), "2+b.sqlite");
    assert_eq!(names.assign("B").unwrap(), "B.sqlite");
    create("c.sqlite");
    create("2+c.sqlite");
    assert!(FileNames::list(&databases(&disk)).unwrap_err().is_damaged());
}

#[test]
fn the_files_of_earlier_releases_are_renamed_despite_crashes() {
    let (old, log) = (disk(), log(&["Shop", "shop", "SHOP", "aux", "Other"]));
    Node::start(&old, &log)
        .unwrap()
        .checkpoint(&log, 5)
        .unwrap();
    remove_numbers(&old, "");
    let migrate = |disk: &FaultBackend| FileNames::make_portable(&databases(disk)).map(drop);
    crash_everywhere(&old, migrate, |disk| {
        migrate(disk).unwrap();
        let mut node = Node::start(disk, &log).unwrap();
        assert_holds(&mut node, &log);
        let files = node.listing();
        assert_eq!(files.len(), 10, "{files:?}");
        for kept in ["shop", "Other"] {
            assert!(files.contains(&file_name(kept).unwrap()), "{files:?}");
        }
    });
}

/// The receiver has numbered its files differently from the staged ones, and has a database that the snapshot lacks.
/// With `is_old`, an earlier release staged the snapshot.
#[test]
fn snapshots_are_installed_despite_crashes() {
    let log = log(&["aa", "Aa", "AA", "aa", "nul"]);
    let mut sender = Node::start(&disk(), &log).unwrap();
    sender.checkpoint(&log, 5).unwrap();
    for (base, is_old) in [(0, false), (0, true), (2, false), (2, true)] {
        let start = disk();
        let mut receiver = Node::start(&start, &log).unwrap();
        receiver.file("aA").unwrap();
        receiver.checkpoint(&log, 2).unwrap();
        let source = SnapshotSource::since(sender.files().unwrap(), PAGE as u32, base).unwrap();
        let (stream, _) = source.read(0, usize::MAX).unwrap();
        let mut sink = SnapshotSink::begin_in(&receiver.incoming, 1, base).unwrap();
        sink.write(0, &stream).unwrap();
        sink.finish(&meta(5, 5)).unwrap();
        assert_portable(&receiver.incoming.names().unwrap());
        if is_old {
            remove_numbers(&start, "incoming/");
        }
        let install = |disk: &FaultBackend| Node::start(disk, &log).map(drop);
        crash_everywhere(&start, install, |disk| {
            assert_holds(&mut Node::start(disk, &log).unwrap(), &log);
        });
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// After any creations and removals, the cached names equal those of a new listing.
    #[test]
    fn names_stay_distinct(steps in prop::collection::vec(("[nN][uU][lL]\\.?|[aA]{1,2}", any::<bool>()), 0..30)) {
        let disk = disk();
        let directory = databases(&disk);
        let (mut names, mut expected) = (FileNames::default(), BTreeMap::new());
        for (database, creates) in steps {
            if creates {
                let file = names.assign(&database).unwrap();
                disk.directory("databases").open(&file, true).unwrap();
                expected.insert(database, file);
            } else {
                names.remove(&directory, &database).unwrap();
                expected.remove(&database);
            }
            let (files, listed) = (directory.names().unwrap(), FileNames::list(&directory).unwrap());
            assert_portable(&files);
            prop_assert_eq!(files.len(), expected.len());
            for (database, file) in &expected {
                prop_assert_eq!(listed.get(database), Some(file.as_str()));
            }
        }
    }
}
