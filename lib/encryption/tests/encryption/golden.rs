//! Directories that were encrypted in format 1 stay readable, on machines of any byte order and with any instructions.
//!
//! Nonces are random, so the files cannot be reproduced. `UPDATE_GOLDENFILES=1` writes only those of a new cipher.

use std::path::Path;

use ferrolite_encryption::{KEYRING_FILE, Keyring};

use super::*;

fn golden(cipher: Cipher) -> FaultBackend {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/golden")
        .join(format!("{}-1", cipher.name()));
    let names = ["records", "pages", "empty", KEYRING_FILE];
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() && !folder.exists() {
        let disk = plain_directory();
        Keyring::encrypt(&disk, &keys(1), cipher, &stored_files(&disk)).unwrap();
        std::fs::create_dir_all(&folder).unwrap();
        for name in names {
            std::fs::write(folder.join(name), read(&disk, name)).unwrap();
        }
    }
    let disk = FaultBackend::new();
    for name in names {
        write(&disk, name, 0, &std::fs::read(folder.join(name)).unwrap());
    }
    disk
}

#[test]
fn format_1_is_readable() {
    for cipher in Cipher::ALL {
        let disk = golden(cipher);
        let keyring = Keyring::unlock(&disk, &keys(1)).unwrap().unwrap();
        assert_eq!((keyring.cipher(), keyring.key_version()), (cipher, 1));
        assert_eq!(read(&disk, "pages").len(), HEADER + 2 * PAGE);
        assert_whole(
            &*keyring
                .file_layer()
                .unwrap()
                .directory(Arc::new(disk), Layout::Records),
        );
    }
}

#[test]
fn a_newer_format_is_refused() {
    let disk = FaultBackend::new();
    let mut prefix = b"FERRCRYP\x02\0\0\0".to_vec();
    prefix.extend(crc32fast::hash(&prefix).to_le_bytes());
    write(&disk, "a", 0, &prefix);
    let file = through(&disk, PAGES).open("a", false).unwrap();
    for error in [file.len().unwrap_err(), file.write_at(0, b"x").unwrap_err()] {
        assert!(error.to_string().contains("format 2"), "{error}");
    }
    assert_eq!(read(&disk, "a"), prefix);
}

/// The file is the start of the decrypted segment.
#[test]
fn a_segment_with_gaps_has_format_2() {
    const NAME: &str = "0000000000000001.log";
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/segment-2");
    let directory = through(&FaultBackend::new(), Layout::Records);
    let (log, _) = open_log(Arc::clone(&directory)).unwrap();
    (1..=2).for_each(|index| log.append(&[record(index)]).unwrap());
    let written = &read(&*directory, NAME)[..6144];
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(&path, written).unwrap();
    }
    let golden = std::fs::read(path).unwrap();
    assert!(golden == written && golden[8] == 2);
    let plain = FaultBackend::new();
    write(&plain, NAME, 0, &golden);
    assert_log(Arc::new(plain), 2);
}
