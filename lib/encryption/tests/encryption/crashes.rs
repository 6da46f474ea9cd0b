//! Power failures at every disk operation, with samples of the unsynced sectors.

use ferrolite_encryption::{Error, KEYRING_FILE, Keyring};
use ferrolite_wal::{Log, LogOptions, Record};

use super::*;

/// Runs `work` on copies of `disk`, which stop after each number of changes. `check` gets each crashed disk and the work's result.
fn explore<T>(
    disk: &FaultBackend,
    work: impl Fn(&FaultBackend) -> T,
    check: impl Fn(&FaultBackend, &T),
) {
    for changes in 0.. {
        let stopped = disk.fork();
        stopped.stop_after(changes);
        let result = work(&stopped);
        for mask in [
            0,
            u64::MAX,
            1,
            !1,
            2,
            0x5555_5555_5555_5555,
            0xaaaa_aaaa_aaaa_aaaa,
            0x9e37_79b9_7f4a_7c15,
        ] {
            let crashed = stopped.fork();
            crashed.crash(|part| mask >> (part % 64) & 1 == 1);
            check(&crashed, &result);
        }
        if !stopped.has_stopped() {
            return assert!(changes > 5);
        }
    }
}

#[test]
fn the_log_keeps_acknowledged_entries_and_reports_no_damage() {
    let open = |disk: &FaultBackend| {
        let mut options = LogOptions::default();
        options.segment_bytes = 64 << 10;
        Log::open(through(disk, Layout::Records), options)
    };
    let record = |index: u64| {
        let payload = pattern([30, 700, 5, 25_000][index as usize % 4]).into();
        Record {
            index,
            term: 1,
            kind: 0,
            payload,
        }
    };
    let append = |disk: &FaultBackend| {
        let Ok((log, _)) = open(disk) else { return 0 };
        let is_durable = |index: &u64| {
            log.append(&[record(*index)])
                .and_then(|_| log.sync())
                .is_ok()
        };
        (1..=14).take_while(is_durable).last().unwrap_or(0)
    };
    explore(&FaultBackend::new(), append, |disk, acknowledged| {
        let (log, recovery) = open(disk).unwrap();
        assert!(recovery.damaged.is_empty(), "{recovery:?}");
        assert!(recovery.last_index >= *acknowledged);
        for index in 1..=recovery.last_index {
            assert_eq!(log.entry(index).unwrap(), record(index));
        }
    });
}

fn encrypt(disk: &FaultBackend, keys: &Keys) -> Result<Keyring, Error> {
    Keyring::encrypt(disk, keys, Cipher::fastest(), &stored_files(disk))
}

fn decrypt(disk: &FaultBackend, keys: &Keys) -> Result<(), Error> {
    Keyring::unlock(disk, keys)?.map_or(Ok(()), |it| it.decrypt(disk, &stored_files(disk)))
}

/// Both directions complete whatever was interrupted.
fn assert_resumable(disk: &FaultBackend, keys: &Keys) {
    let encrypted = disk.fork();
    let layer = encrypt(&encrypted, keys).unwrap().layer(1 << 16).unwrap();
    assert_whole(&*layer.directory(Arc::new(encrypted.clone()), Layout::Records));
    for name in encrypted.list().unwrap() {
        assert!(
            !read(&encrypted, &name)
                .windows(16)
                .any(|it| it == pattern(16)),
            "{name}"
        );
    }
    decrypt(disk, keys).unwrap();
    assert_whole(disk);
    assert!(disk.open(KEYRING_FILE, false).is_err());
}

#[test]
fn conversions_can_be_resumed_in_either_direction() {
    let (disk, keys) = (plain_directory(), keys(1));
    let check = |disk: &FaultBackend, (): &()| assert_resumable(disk, &keys);
    explore(&disk, |disk| drop(encrypt(disk, &keys)), check);
    let keyring = encrypt(&disk, &keys).unwrap();
    explore(&disk, |disk| drop(decrypt(disk, &keys)), check);
    let replace = |disk: &FaultBackend| {
        drop(
            keyring
                .clone()
                .replace_data_key(disk, Cipher::XChaCha20Poly1305, &stored_files(disk)),
        )
    };
    explore(&disk, replace, check);
}

#[test]
fn a_rotation_leaves_one_of_the_keys() {
    let disk = plain_directory();
    let keyring = encrypt(&disk, &keys(1)).unwrap();
    explore(
        &disk,
        |disk| keyring.clone().rotate(disk, &keys(2)).is_ok(),
        |disk, is_done| {
            let opens = [1, 2].map(|key| Keyring::unlock(disk, &keys(key)).is_ok());
            assert!(opens == [false, true] || opens == [true, false] && !is_done);
            assert_resumable(
                disk,
                &KeySource::rotated([2; 32], &[[1; 32]]).load().unwrap(),
            );
        },
    );
}
