//! Conversions on a disk that is nearly full.

use std::io::ErrorKind;

use ferrolite_encryption::{Error, Keyring};
use ferrolite_wal::backend::{FaultKind, Operation};

use super::*;

const LARGE: usize = 300_000;

/// The small files, and four large ones that grow when they are encrypted.
fn files(disk: &FaultBackend) -> Vec<StoredFile> {
    let small = stored_files(disk);
    let large = ["a", "b", "c", "d"].map(|name| StoredFile {
        name: name.to_owned(),
        ..small[0].clone()
    });
    small.into_iter().chain(large).collect()
}

fn directory() -> FaultBackend {
    let disk = plain_directory();
    for file in &files(&disk)[3..] {
        write(&disk, &file.name, 0, &pattern(LARGE));
    }
    disk
}

fn encrypt(disk: &FaultBackend) -> Result<Keyring, Error> {
    Keyring::encrypt(disk, &keys(1), Cipher::fastest(), &files(disk))
}

fn assert_all_or_nothing(
    disk: &FaultBackend,
    convert: impl Fn(&FaultBackend) -> Result<(), Error>,
) {
    let all = |disk: &FaultBackend| {
        disk.list()
            .unwrap()
            .iter()
            .map(|it| read(disk, it))
            .collect::<Vec<_>>()
    };
    for free in (0..2 * LARGE as u64).step_by(20_000) {
        let small = disk.fork();
        small.set_capacity(Some(disk.used() + free));
        let Err(error) = convert(&small) else {
            return assert!(free > 0);
        };
        assert!(matches!(error, Error::NoSpace { .. }), "{free}: {error}");
        assert!(all(&small) == all(disk), "{free}");
    }
    panic!("twice the largest file is not enough");
}

#[test]
fn a_conversion_succeeds_or_changes_nothing() {
    let disk = directory();
    assert_all_or_nothing(&disk, |disk| encrypt(disk).map(drop));
    let keyring = encrypt(&disk).unwrap();
    assert_all_or_nothing(&disk, |disk| keyring.clone().decrypt(disk, &files(disk)));
    assert_all_or_nothing(&disk, |disk| {
        keyring
            .clone()
            .replace_data_key(disk, Cipher::fastest(), &files(disk))
            .map(drop)
    });
}

#[test]
fn a_new_data_key_is_undone_if_the_disk_has_filled_meanwhile() {
    let disk = directory();
    let old = encrypt(&disk).unwrap();
    // After those of the keyring and the two small files.
    disk.inject(
        Operation::Rename,
        3,
        FaultKind::Fails(ErrorKind::StorageFull),
    );
    let before = read(&disk, "pages");
    assert!(
        old.clone()
            .replace_data_key(&disk, Cipher::fastest(), &files(&disk))
            .unwrap_err()
            .is_full()
    );
    assert_ne!(read(&disk, "pages"), before);
    disk.set_capacity(Some(disk.used() + 100_000));
    let keyring = encrypt(&disk).unwrap();
    assert_eq!(keyring.data_key_id(), old.data_key_id());
    let directory = keyring
        .file_layer()
        .unwrap()
        .directory(Arc::new(disk), Layout::Records);
    assert_whole(&*directory);
    assert!(read(&*directory, "a") == pattern(LARGE));
}
