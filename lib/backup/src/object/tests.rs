//! Tests of the object codec: round trips and corruption detection.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use super::*;
use crate::{Link, Time};

const CLUSTER: Cluster = Cluster(0xfe);

fn locked(byte: u8) -> Codec {
    Codec::new(Some(Key([byte; 32])))
}

fn snapshot(attempt: u64) -> Snapshot {
    Snapshot {
        cluster: CLUSTER,
        index: 9,
        base: 0,
        attempt,
    }
}

fn entry(index: u64, payload: &[u8]) -> Entry {
    Entry {
        index,
        term: 3,
        kind: 1,
        time: Time::from_micros(index * 1000),
        payload: Bytes::copy_from_slice(payload),
    }
}

fn name<T>(piece: &EncodedObject, of: impl Fn(Name) -> Option<T>) -> T {
    of(piece.name.parse().unwrap()).unwrap()
}

fn log_name(piece: &EncodedObject) -> LogRange {
    name(piece, |name| match name {
        Name::Log(range) => Some(range),
        _ => None,
    })
}

fn part_name(piece: &EncodedObject) -> Part {
    name(piece, |name| match name {
        Name::Part(part) => Some(part),
        _ => None,
    })
}

/// Covers lengths around block boundaries, with compressible and incompressible data.
#[test]
fn round_trip() {
    let block = 256 << 10;
    for codec in [
        Codec::default(),
        Codec::default().without_compression(),
        locked(7),
    ] {
        for length in [0, 1, block, block + 1] {
            let mut random = fastrand::Rng::with_seed(length as u64);
            let noise: Vec<u8> = (0..length).map(|_| random.u8(..)).collect();
            for content in [vec![0; length], noise] {
                let piece = codec.part(&snapshot(1), 5, &content).unwrap();
                let name = part_name(&piece);
                assert_eq!(name.number, 5);
                assert!(codec.read_part(&name, &piece.bytes).unwrap() == content);
                assert!(piece.bytes.len() < length + 400, "{length}");
            }
        }
    }
}

#[test]
fn entries_and_summaries() {
    let codec = locked(1);
    // The clock was set back between the entries.
    let mut entries = vec![entry(9, b"one"), entry(10, b""), entry(11, &[5; 100_000])];
    entries[0].time = Time::from_micros(99_000);
    let piece = codec.log(CLUSTER, &entries).unwrap();
    let name = log_name(&piece);
    assert_eq!((name.first, name.last), (9, 11));
    assert_eq!(name.until, entries[0].time);
    assert_eq!(codec.read_log(&name, &piece.bytes).unwrap(), entries);

    for wrong in [&entries[..0], &[entries[0].clone(), entries[2].clone()]] {
        let error = codec.log(CLUSTER, wrong).unwrap_err();
        assert!(matches!(error, Error::Unfit { .. }), "{error}");
    }
    let vast = entry(1, &vec![0; MAX_CONTENT_BYTES]);
    let error = codec.log(CLUSTER, &[vast]).unwrap_err();
    assert!(error.to_string().contains("too large"), "{error}");

    let end = End {
        snapshot: snapshot(1),
        newest: 12,
        time: Time::from_micros(12_000),
        parts: 3,
    };
    let summary = Summary {
        term: 3,
        bytes: 1 << 40,
        databases: vec![("app".to_owned(), 4096), ("größe/x".to_owned(), 0)],
        more: Bytes::from_static(b"members"),
    };
    let piece = codec.end(&end, &summary).unwrap();
    assert_eq!(piece.name.parse(), Ok(Name::End(end)));
    assert_eq!(codec.read_end(&end, &piece.bytes).unwrap(), summary);
}

/// Every bit flip and every truncation is detected.
#[test]
fn damage() {
    for codec in [Codec::default(), locked(1)] {
        let piece = codec.log(CLUSTER, &[entry(1, b"payload")]).unwrap();
        let name = log_name(&piece);
        for at in 0..piece.bytes.len() * 8 {
            let mut bytes = piece.bytes.to_vec();
            bytes[at / 8] ^= 1 << (at % 8);
            let error = codec.read_log(&name, &bytes).unwrap_err();
            assert_eq!(error.lost(), Some(Name::Log(name)), "bit {at}: {error}");
        }
        for length in 0..piece.bytes.len() {
            let error = codec.read_log(&name, &piece.bytes[..length]).unwrap_err();
            assert!(matches!(error, Error::Damaged { .. }), "{length}: {error}");
        }
        let longer = [&piece.bytes[..], b"x"].concat();
        codec.read_log(&name, &longer).unwrap_err();
    }
}

/// Renamed objects and misplaced blocks are detected.
#[test]
fn mixed_up() {
    let content = vec![1; 600 << 10];
    for codec in [Codec::default(), locked(1)] {
        let codec = codec.without_compression();
        let one = codec.part(&snapshot(1), 0, &content).unwrap();
        let other = codec.part(&snapshot(2), 0, &content).unwrap();
        let name = part_name(&one);
        codec.read_part(&name, &other.bytes).unwrap_err();
        // Substitute the other object's first block, which has the same content.
        let header = 44 + one.name.len() + 4;
        let block = 9 + (256 << 10) + if codec.key.is_some() { 16 } else { 4 };
        let mut mixed = one.bytes.to_vec();
        mixed[header..header + block].copy_from_slice(&other.bytes[header..header + block]);
        codec.read_part(&name, &mixed).unwrap_err();
        // Reorder the blocks, then omit one.
        let mut mixed = one.bytes.to_vec();
        mixed[header..header + 2 * block].rotate_left(block);
        codec.read_part(&name, &mixed).unwrap_err();
        let mut mixed = one.bytes.to_vec();
        mixed.drain(header..header + block);
        codec.read_part(&name, &mixed).unwrap_err();
    }
}

#[test]
fn keys() {
    let open = Codec::default();
    let plain = open.log(CLUSTER, &[entry(1, b"x")]).unwrap();
    let secret = locked(1).log(CLUSTER, &[entry(1, b"hush hush")]).unwrap();
    let name = log_name(&plain);
    assert!(!secret.bytes.windows(4).any(|bytes| bytes == b"hush"));
    for (codec, piece, why) in [
        (&open, &secret, "no key was given"),
        (&locked(2), &secret, "encrypted with another key"),
        (&locked(1), &plain, "is not encrypted"),
    ] {
        let error = codec.read_log(&name, &piece.bytes).unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
        assert_eq!(error.lost(), Some(Name::Log(name)));
    }
    // Equal content must not produce equal ciphertext.
    let again = locked(1).log(CLUSTER, &[entry(1, b"hush hush")]).unwrap();
    assert_ne!(again.bytes, secret.bytes);
}

#[test]
fn newer_versions() {
    let codec = Codec::default();
    let piece = codec.log(CLUSTER, &[entry(1, b"x")]).unwrap();
    let mut bytes = piece.bytes.to_vec();
    bytes[8] = 3;
    let sum = crc32fast::hash(&bytes[..12]).to_le_bytes();
    bytes[12..16].copy_from_slice(&sum);
    let error = codec.read_log(&log_name(&piece), &bytes).unwrap_err();
    assert!(
        error.to_string().contains("has format version 3"),
        "{error}"
    );
}

/// Log objects of format 1 stay readable.
#[test]
fn written_by_the_first_version() {
    let object = include_bytes!("../../testdata/log-1");
    let entries = [entry(9, b"one one one one one one one one"), entry(10, b"")];
    let name = log_name(&Codec::default().log(CLUSTER, &entries).unwrap());
    let read = Codec::default().read_log(&name, object).unwrap();
    assert_eq!(read, entries);
}

/// Log objects of format 2 stay readable, and their checksums keep their meaning.
#[test]
fn written_by_the_second_version() {
    let object = include_bytes!("../../testdata/log-2");
    let entries = [entry(9, b"one one one one one one one one"), entry(10, b"")];
    let origin = Origin {
        follows: Link::start(7, 2).then(&entry(8, b"before")),
        writer: 0xabcd,
    };
    let codec = Codec::default();
    let name = log_name(&codec.chained_log(CLUSTER, origin, &entries).unwrap());
    let read = codec.read_log_object(&name, object).unwrap();
    assert_eq!((read.origin, &read.entries[..]), (origin, &entries[..]));
    codec
        .chained_log(CLUSTER, origin, &entries[1..])
        .unwrap_err();
}
