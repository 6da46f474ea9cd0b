//! Tests of the simulated disk. The tests that use it are valid only if it fails exactly as documented.

use std::io;

use ferrolite_wal::backend::{Backend, FaultBackend, FaultKind, Operation};

fn content(disk: &FaultBackend, name: &str) -> Vec<u8> {
    let file = disk.open(name, false).unwrap();
    let mut bytes = vec![0; file.len().unwrap() as usize];
    file.read_at(0, &mut bytes).unwrap();
    bytes
}

/// Each sector of an unsynced write is kept or lost independently, and synced data survives.
#[test]
fn crash_tears_writes_at_sectors() {
    let disk = FaultBackend::new();
    let file = disk.open("a", true).unwrap();
    file.write_at(0, &[1; 1024]).unwrap();
    file.sync().unwrap();
    disk.sync().unwrap();
    file.write_at(500, &[2; 24]).unwrap();
    assert_eq!(disk.unsynced(), 2);
    let fork = disk.fork();
    disk.crash(|part| part == 1);
    let bytes = content(&disk, "a");
    assert_eq!(
        (bytes[500..512].to_vec(), bytes[512..524].to_vec()),
        (vec![1; 12], vec![2; 12])
    );
    assert!(
        file.write_at(0, &[3]).is_err(),
        "a handle from before the crash is dead"
    );
    fork.crash(|_| false);
    assert_eq!(content(&fork, "a"), [1; 1024]);
}

/// Names are durable only after a directory sync. A rename is lost if the file's creation is lost.
#[test]
fn names_need_their_own_sync() {
    let disk = FaultBackend::new();
    let file = disk.open("a", true).unwrap();
    file.write_at(0, &[1]).unwrap();
    file.sync().unwrap();
    disk.rename("a", "b").unwrap();
    let fork = disk.fork();
    disk.crash(|part| part == 1);
    assert!(disk.list().unwrap().is_empty());
    fork.crash(|part| part == 0);
    assert_eq!(fork.list().unwrap(), ["a"]);
    let elsewhere = fork.directory("elsewhere");
    assert!(elsewhere.list().unwrap().is_empty());
}

/// The machine stops at exactly the requested operation, and a write at that point may survive.
#[test]
fn stops_in_the_middle() {
    let disk = FaultBackend::new();
    let file = disk.open("a", true).unwrap();
    file.sync().unwrap();
    disk.sync().unwrap();
    disk.stop_after(disk.changes());
    assert!(file.write_at(0, &[1]).is_err());
    assert!(file.sync().is_err());
    assert!(disk.open("a", false).is_err());
    disk.crash(|_| true);
    assert_eq!(content(&disk, "a"), [1]);
}

/// An injected fault affects the intended operation exactly once.
#[test]
fn faults_hit_once() {
    let disk = FaultBackend::new();
    let file = disk.open("a", true).unwrap();
    disk.inject(
        Operation::Write,
        1,
        FaultKind::Fails(io::ErrorKind::StorageFull),
    );
    file.write_at(0, &[1; 4]).unwrap();
    assert_eq!(
        file.write_at(0, &[2; 4]).unwrap_err().kind(),
        io::ErrorKind::StorageFull
    );
    disk.inject(Operation::Write, 0, FaultKind::Half);
    assert!(file.write_at(0, &[3; 4]).is_err());
    assert_eq!(content(&disk, "a"), [3, 3, 1, 1]);
    disk.set_capacity(Some(4));
    assert_eq!(
        file.write_at(4, &[1]).unwrap_err().kind(),
        io::ErrorKind::StorageFull
    );
    disk.inject(Operation::Sync, 0, FaultKind::Fails(io::ErrorKind::Other));
    assert!(file.sync().is_err());
    assert!(file.sync().is_ok(), "a second sync says yes");
    disk.sync().unwrap();
    disk.inject(Operation::Read, 0, FaultKind::Half);
    assert_eq!(file.read_at(0, &mut [0; 4]).unwrap(), 2);
    disk.flip_bit("a", 1);
    assert_eq!(content(&disk, "a"), [1, 3, 1, 1]);
}

/// Data discarded by a failed sync is not made durable by a later successful sync.
#[test]
fn data_of_a_failed_sync_stays_lost() {
    let disk = FaultBackend::new();
    let file = disk.open("a", true).unwrap();
    disk.sync().unwrap();
    file.write_at(0, &[1; 4]).unwrap();
    disk.inject(Operation::Sync, 0, FaultKind::Fails(io::ErrorKind::Other));
    assert!(file.sync().is_err());
    file.write_at(2, &[2; 4]).unwrap();
    file.sync().unwrap();
    assert_eq!(content(&disk, "a"), [1, 1, 2, 2, 2, 2]);
    disk.crash(|_| true);
    assert_eq!(content(&disk, "a"), [0, 0, 2, 2, 2, 2]);
}

#[test]
fn sectors_tear_and_reads_fail_on_request() {
    let disk = FaultBackend::new();
    let file = disk.open("a", true).unwrap();
    file.write_at(510, b"....").unwrap();
    file.sync().unwrap();
    file.write_at(510, b"abcd").unwrap();
    disk.crash_tearing(|_| true, |len| 1..len);
    let (file, mut bytes) = (disk.open("a", false).unwrap(), [0; 4]);
    file.read_at(510, &mut bytes).unwrap();
    assert_eq!(&bytes, b".b.d");
    disk.set_unreadable("a", Some(512..514));
    file.read_at(508, &mut bytes).unwrap();
    file.read_at(509, &mut bytes).unwrap_err();
    file.write_at(512, b"cd").unwrap();
    file.read_at(509, &mut bytes).unwrap();
    disk.fail_reads(true);
    file.read_at(0, &mut bytes).unwrap_err();
}
