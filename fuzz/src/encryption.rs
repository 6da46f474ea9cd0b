//! Fuzz target for encrypted files and their keyring.

use std::sync::Arc;

use ferrolite_encryption::{Cipher, KEYRING_FILE, KeySource, Keyring, StoredFile};
use ferrolite_wal::backend::{Backend, Layout, MemBackend};

use crate::Target;
use crate::tape::Tape;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[("encrypted_file", encrypted_file)];

const MAX_CHANGES: usize = 8;
/// The length of a header before its checksum.
const HEADER_BYTES: usize = 36;

/// Encrypts a file, and then modifies, truncates or forges it and its keyring.
///
/// Nothing panics, and a read of pages returns only the original bytes, or zeros for an erased block. A conversion terminates.
pub fn encrypted_file(data: &[u8]) {
    let mut tape = Tape::new(data);
    let cipher = Cipher::ALL[tape.below(2)];
    let layout = [Layout::Records, Layout::Pages(512), Layout::Pages(4096)][tape.below(3)];
    let original: Vec<u8> = (0..tape.short() % 10_000)
        .map(|it| (it % 255) as u8 + 1)
        .collect();
    let disk = Arc::new(MemBackend::new());
    disk.open("a", true)
        .unwrap()
        .write_at(0, &original)
        .unwrap();
    let files = [StoredFile {
        directory: disk.clone(),
        name: "a".to_owned(),
        layout,
    }];
    let keys = KeySource::bytes([1; 32]).load().unwrap();
    Keyring::encrypt(&*disk, &keys, cipher, &files).unwrap();
    let mut has_other_layout = false;
    for _ in 0..tape.below(MAX_CHANGES) {
        let file = disk
            .open(["a", "a", "a", KEYRING_FILE][tape.below(4)], false)
            .unwrap();
        let (kind, at) = (tape.below(3), tape.place(file.len().unwrap() as usize + 1));
        match kind {
            0 => file.write_at(at as u64, tape.piece(40)).unwrap(),
            1 => file.set_len(at as u64).unwrap(),
            _ => {
                let mut header = vec![0; HEADER_BYTES];
                file.read_at(0, &mut header).unwrap();
                header[at % HEADER_BYTES] = tape.byte();
                header.extend(crc32fast::hash(&header).to_le_bytes());
                file.write_at(0, &header).unwrap();
                has_other_layout |= at % HEADER_BYTES >= HEADER_BYTES - 4;
            }
        }
    }
    let Ok(Some(keyring)) = Keyring::unlock(&*disk, &keys) else {
        return;
    };
    let file = keyring
        .file_layer()
        .unwrap()
        .directory(disk.clone(), layout)
        .open("a", false)
        .unwrap();
    let mut bytes = [0; 700];
    for offset in (0..file.len().unwrap_or(0)).step_by(bytes.len()) {
        let read = file.read_at(offset, &mut bytes).unwrap_or(0);
        // Noise is the answer for records, whose readers have checksums.
        if layout != Layout::Records && !has_other_layout {
            let is_original =
                |(byte, at): (&u8, usize)| *byte == 0 || original.get(at) == Some(byte);
            assert!(bytes[..read].iter().zip(offset as usize..).all(is_original));
        }
    }
    drop(file.write_at(tape.short().into(), tape.piece(200)));
    drop(file.set_len(tape.short().into()));
    drop(
        keyring
            .replace_data_key(&*disk, cipher, &files)
            .and_then(|it| it.decrypt(&*disk, &files)),
    );
}
