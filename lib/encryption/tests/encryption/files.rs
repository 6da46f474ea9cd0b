//! An encrypted file behaves like a plain one, and reveals every modification.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use ferrolite_wal::backend::{DirBackend, FaultKind, MemBackend, Operation};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

/// Mostly at or next to the end of a block.
fn place() -> impl Strategy<Value = usize> {
    let near = |size: usize| {
        (0..5_usize, 0..3_usize).prop_map(move |(n, d)| (n * size + d).saturating_sub(1))
    };
    prop_oneof![3 => near(460), 3 => near(1024), 3 => 0..5000_usize, 1 => 300_000..300_010_usize]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_file_matches_the_model(
        cipher in prop::sample::select(&Cipher::ALL[..]),
        layout in prop::sample::select(&[Layout::Records, PAGES][..]),
        steps in prop::collection::vec((0..3, place(), place()), 1..16),
    ) {
        let directory = layer_with_key(cipher, &[1; 32]).directory(Arc::new(MemBackend::new()), layout);
        let handles = [(); 2].map(|()| directory.open("a", true).unwrap());
        let mut model = Vec::new();
        for (number, (kind, offset, len)) in steps.into_iter().enumerate() {
            let file = &handles[number % 2];
            match kind {
                0 if len > 0 => {
                    file.write_at(offset as u64, &pattern(len)).unwrap();
                    model.resize(model.len().max(offset + len), 0);
                    model[offset..offset + len].copy_from_slice(&pattern(len));
                }
                1 => {
                    file.set_len(offset as u64).unwrap();
                    model.resize(offset, 0);
                }
                _ => {
                    let mut bytes = vec![9; len];
                    let read = file.read_at(offset as u64, &mut bytes).unwrap();
                    prop_assert!(bytes[..read] == model[offset.min(model.len())..(offset + len).min(model.len())]);
                }
            }
            prop_assert!(contents(&*handles[1 - number % 2]) == model);
        }
    }
}

#[test]
fn every_modified_byte_of_a_page_is_detected() {
    let disk = FaultBackend::new();
    write(&*through(&disk, PAGES), "a", 0, &pattern(3 * 1024));
    let (file, mut page) = (through(&disk, PAGES).open("a", false).unwrap(), [0; 1024]);
    for byte in HEADER + PAGE..HEADER + 2 * PAGE {
        assert_eq!(file.read_at(1024, &mut page).unwrap(), 1024);
        disk.flip_bit("a", byte as u64 * 8);
        assert_eq!(
            file.read_at(1024, &mut page).unwrap_err().kind(),
            ErrorKind::InvalidData
        );
        assert_eq!(
            [0, 2048].map(|at| file.read_at(at, &mut page).unwrap()),
            [1024; 2]
        );
        disk.flip_bit("a", byte as u64 * 8);
    }
}

#[test]
fn a_modified_block_of_records_reads_as_noise() {
    let disk = FaultBackend::new();
    let (directory, data) = (through(&disk, Layout::Records), pattern(3 * 460));
    write(&*directory, "a", 0, &data);
    disk.flip_bit("a", (HEADER + SECTOR + 100) as u64 * 8);
    let (first, second) = (read(&*directory, "a"), read(&*directory, "a"));
    assert_eq!((&first[..460], &first[920..]), (&data[..460], &data[920..]));
    assert_ne!(first[460..500], data[460..500]);
    assert_ne!(first[460..500], second[460..500]);
}

#[test]
fn a_block_is_bound_to_its_file_and_position() {
    let disk = FaultBackend::new();
    let directory = through(&disk, PAGES);
    for name in ["a", "b"] {
        write(&*directory, name, 0, &[5; 2048]);
    }
    let block = read(&disk, "a")[HEADER..HEADER + PAGE].to_vec();
    for (name, index) in [("a", 1), ("b", 0)] {
        write(&disk, name, HEADER + index * PAGE, &block);
        let moved = directory
            .open(name, false)
            .unwrap()
            .read_at(index as u64 * 1024, &mut [0; 8]);
        assert_eq!(moved.unwrap_err().kind(), ErrorKind::InvalidData);
    }
}

#[test]
fn a_lost_header_is_restored_from_the_blocks() {
    let (disk, data) = (FaultBackend::new(), pattern(2048));
    write(&*through(&disk, PAGES), "a", 0, &data);
    let header = read(&disk, "a")[..HEADER].to_vec();
    write(&disk, "a", 0, &[0; 256]);
    assert_eq!(read(&*through(&disk, PAGES), "a"), data);
    write(&disk, "a", 0, &[1; HEADER + 100]);
    let (file, mut page) = (
        through(&disk, Layout::Records).open("a", false).unwrap(),
        [0; 1024],
    );
    assert_eq!(
        file.read_at(0, &mut page).unwrap_err().kind(),
        ErrorKind::InvalidData
    );
    assert_eq!(file.read_at(1024, &mut page).unwrap(), 1024);
    assert_eq!(
        (&page[..], &read(&disk, "a")[..HEADER]),
        (&data[1024..], &header[..])
    );
}

#[test]
fn a_file_without_an_authentic_block_can_be_rewritten() {
    let disk = FaultBackend::new();
    write(&disk, "a", 0, &[1; HEADER + 2 * PAGE]);
    let file = through(&disk, PAGES).open("a", false).unwrap();
    assert_eq!(file.len().unwrap(), 2048);
    for at in [0, 1024] {
        assert_eq!(
            file.read_at(at, &mut [0; 8]).unwrap_err().kind(),
            ErrorKind::InvalidData
        );
        file.write_at(at, &[2; 1024]).unwrap();
    }
    assert_eq!(contents(&*file), [2; 2048]);
}

/// Copies of one disk stand for restored images and cloned directories.
#[test]
fn no_nonce_is_reused() {
    let (original, mut nonces) = (FaultBackend::new(), BTreeSet::new());
    write(&*through(&original, Layout::Records), "a", 0, &[0; 10]);
    for disk in [original.fork(), original.fork()] {
        let file = through(&disk, Layout::Records).open("a", false).unwrap();
        for _ in 0..50 {
            file.set_len(0).unwrap();
            file.write_at(0, &[0; 3000]).unwrap();
            for block in read(&disk, "a")[HEADER..].chunks(SECTOR) {
                assert!(nonces.insert(block[8..32].to_vec()));
            }
        }
    }
}

#[test]
fn a_failed_write_keeps_the_bytes_beside_it() {
    for len in [10, 700] {
        let disk = FaultBackend::new();
        let file = through(&disk, Layout::Records).open("a", true).unwrap();
        file.write_at(0, &pattern(100)).unwrap();
        disk.inject(
            Operation::Write,
            0,
            FaultKind::HalfFails(ErrorKind::StorageFull),
        );
        assert_eq!(
            file.write_at(100, &pattern(len)).unwrap_err().kind(),
            ErrorKind::StorageFull
        );
        assert_eq!(contents(&*file), pattern(100));
    }
}

#[test]
fn a_reader_never_sees_half_of_a_rewritten_block() {
    let root = tempfile::tempdir().unwrap();
    let stored = Arc::new(DirBackend::open(root.path()).unwrap());
    let directory = layer_with_key(Cipher::fastest(), &[1; 32]).directory(stored, Layout::Records);
    let [writer, reader] = [(); 2].map(|()| directory.open("a", true).unwrap());
    writer.write_at(0, &[7; 100]).unwrap();
    let writing = std::thread::spawn(move || {
        (0..20_000).for_each(|_| writer.write_at(100, &[1; 100]).unwrap())
    });
    let mut bytes = [7; 100];
    while !writing.is_finished() {
        assert_eq!(reader.read_at(0, &mut bytes).unwrap(), 100);
        assert_eq!(bytes, [7; 100]);
    }
    writing.join().unwrap();
}
