//! Power failures at every disk operation, with samples of the unsynced sectors, whole and torn.

use ferrolite_encryption::{Error, KEYRING_FILE, Keyring};

use super::*;

/// Runs `work` on copies of `disk`, which stop after each number of changes. `check` gets each crashed disk and the work's result.
fn explore<T>(
    disk: &FaultBackend,
    work: impl Fn(&FaultBackend) -> T,
    check: impl Fn(&FaultBackend, &T),
) {
    for changes in 0.. {
        let stopped = disk.fork();
        stopped.stop_after(disk.changes() + changes);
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
        for tear in [|len| 0..len * 7 / 8, |len| len / 8..len] {
            let crashed = stopped.fork();
            crashed.crash_tearing(|_| true, tear);
            check(&crashed, &result);
        }
        if !stopped.has_stopped() {
            return assert!(changes > 5);
        }
    }
}

/// Appends entries up to `last`, and returns the last that is acknowledged.
fn append(directory: Arc<dyn Backend>, last: u64) -> u64 {
    let Ok((log, recovery)) = open_log(directory) else {
        return 0;
    };
    let is_durable = |index: &u64| {
        log.append(&[record(*index)])
            .and_then(|_| log.sync())
            .is_ok()
    };
    (recovery.last_index + 1..=last)
        .take_while(is_durable)
        .last()
        .unwrap_or(recovery.last_index)
}

/// The log on `disk` has `earlier` acknowledged entries.
fn assert_appends_are_safe(disk: &FaultBackend, earlier: u64, last: u64) {
    explore(
        disk,
        |disk| append(through(disk, Layout::Records), last),
        |disk, acknowledged| {
            assert_log(through(disk, Layout::Records), earlier.max(*acknowledged));
        },
    );
}

#[test]
fn the_log_keeps_acknowledged_entries_and_reports_no_damage() {
    assert_appends_are_safe(&FaultBackend::new(), 0, 14);
}

/// Its segments have no gaps, like those of 0.2.0.
#[test]
fn a_log_that_was_plain_keeps_its_entries() {
    let (plain, disk) = (FaultBackend::new(), FaultBackend::new());
    let (log, _) = open_log(Arc::new(plain.clone())).unwrap();
    log.append(&[1, 2].map(record)).unwrap();
    log.sync().unwrap();
    for name in plain.list().unwrap() {
        write(
            &*through(&disk, Layout::Records),
            &name,
            0,
            &read(&plain, &name),
        );
    }
    assert_appends_are_safe(&disk, 2, 3);
}

/// The first crash loses the hint, so that recovery rewrites an acknowledged entry, and keeps only the start of a batch.
#[test]
fn a_second_power_failure_keeps_what_the_first_has_left() {
    for sectors in [0, 3] {
        let disk = FaultBackend::new();
        let (log, _) = open_log(through(&disk, Layout::Records)).unwrap();
        log.append(&[record(1)]).unwrap();
        log.sync().unwrap();
        let before = disk.unsynced();
        log.append(&[2, 3].map(record)).unwrap();
        disk.crash(|part| (before..before + sectors).contains(&part));
        let (_, found) = open_log(through(&disk.fork(), Layout::Records)).unwrap();
        assert_eq!(found.last_index, if sectors == 0 { 1 } else { 2 });
        assert_appends_are_safe(&disk, 1, found.last_index + 1);
    }
}

#[test]
fn a_log_with_an_erased_prefix_keeps_its_entries() {
    let disk = FaultBackend::new();
    let (log, _) = open_log(through(&disk, Layout::Records)).unwrap();
    log.append(&(1..=10).map(record).collect::<Vec<_>>())
        .unwrap();
    assert!(log.erase_prefix(1).unwrap());
    log.append(&[record(11)]).unwrap();
    disk.crash_tearing(|_| true, |len| 0..len / 2);
    assert_log(through(&disk, Layout::Records), 10);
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
    let layer = encrypt(&encrypted, keys).unwrap().file_layer().unwrap();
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
    let both = KeySource::rotated([2; 32], &[[1; 32]]).load().unwrap();
    for capacity in [None, Some(disk.used())] {
        disk.set_capacity(capacity);
        keyring.clone().rotate(&disk.fork(), &both).unwrap();
        explore(
            &disk,
            |disk| keyring.clone().rotate(disk, &both).is_ok(),
            |disk, is_done| {
                let opens = [1, 2].map(|key| Keyring::unlock(disk, &keys(key)).is_ok());
                assert!(opens == [false, true] || opens == [true, false] && !is_done);
                disk.set_capacity(None);
                assert_resumable(disk, &both);
            },
        );
    }
}
