//! Tests of reading b-trees from databases of all layouts, and of writing them into valid new files.

use std::cmp::Ordering;
use std::io::Cursor;
use std::sync::Arc;

use ferrolite_pager::content::{
    Builder, Collation, Column, Content, Encoding, Kind, Settings, Sorter, Value, compare,
    compare_keys, encode, values,
};
use ferrolite_pager::validate;
use proptest::prelude::*;

/// Created by the sqlite3 program. See `fixtures/make`.
const FIXTURES: [&[u8]; 5] = [
    include_bytes!("../fixtures/plain.sqlite"),
    include_bytes!("../fixtures/auto-vacuum.sqlite"),
    include_bytes!("../fixtures/reserved.sqlite"),
    include_bytes!("../fixtures/utf-16le.sqlite"),
    include_bytes!("../fixtures/utf-16be.sqlite"),
];

type Records = Vec<(Option<i64>, Vec<u8>)>;

fn read(file: &[u8], root: u32) -> Records {
    let content = Content::open(file).unwrap();
    let mut tree = content.tree(root);
    let mut records = Vec::new();
    while tree.advance().unwrap() {
        records.push((tree.row_id(), tree.gather(u64::MAX).unwrap()));
    }
    assert!(content.pages_read() <= content.pages().into());
    records
}

/// Builds a database from these trees, and returns it with their root pages.
fn write(page_size: u32, trees: &[(Kind, Records)]) -> (Vec<u8>, Vec<u32>) {
    let mut builder = Builder::new(Cursor::new(Vec::new()), page_size).unwrap();
    let mut roots = Vec::new();
    for (kind, records) in trees {
        let mut tree = builder.tree(*kind);
        for (row_id, record) in records {
            // Write in chunks, as a reader supplies them.
            tree.begin(*row_id, record.len() as u64).unwrap();
            record.chunks(300).for_each(|part| tree.part(part).unwrap());
            tree.end().unwrap();
        }
        roots.push(tree.finish().unwrap());
    }
    let rows = trees.iter().zip(&roots).map(|((kind, _), root)| {
        let kind: &[u8] = match kind {
            Kind::Index => b"index",
            Kind::Table => b"table",
        };
        let root = Value::Integer((*root).into());
        [
            Value::Text(kind),
            Value::Text(b"t"),
            Value::Text(b"t"),
            root,
            Value::Null,
        ]
    });
    let rows: Vec<_> = rows.collect();
    let settings = Settings {
        schema_cookie: 5,
        user_version: 6,
        application_id: 7,
    };
    let file = builder.finish(rows, &settings).unwrap().into_inner();
    (file, roots)
}

fn page_sizes() -> impl Strategy<Value = u32> {
    (9..=16_u32).prop_map(|bits| 1 << bits)
}

fn records(kind: Kind) -> impl Strategy<Value = Records> {
    let blob = prop_oneof![8 => 0..40_usize, 4 => 0..600_usize, 1 => 0..70_000_usize];
    prop::collection::btree_map(any::<i64>(), blob, 0..400).prop_map(move |rows| {
        let records = rows.into_iter().map(|(id, len)| {
            let mut record = Vec::new();
            encode(
                &[Value::Integer(id), Value::Blob(&vec![1; len])],
                &mut record,
            );
            ((kind == Kind::Table).then_some(id), record)
        });
        records.collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Every written file is valid and reads back, for all page sizes and tree heights, and in particular for the last
    /// pages of a level.
    #[test]
    fn what_is_written_is_read(
        page_size in page_sizes(),
        table in records(Kind::Table),
        index in records(Kind::Index),
    ) {
        let trees = [(Kind::Table, table), (Kind::Index, index)];
        let (file, roots) = write(page_size, &trees);
        let report = validate::file(file.as_slice()).unwrap();
        prop_assert_eq!(report.header.page_size, page_size);
        prop_assert_eq!((report.header.user_version, report.header.application_id), (6, 7));
        for ((_, records), root) in trees.iter().zip(roots) {
            prop_assert_eq!(&read(&file, root), records);
        }
    }

    /// Covers the record sizes around those that exactly fill a page.
    #[test]
    fn pages_that_are_just_full(len in 1..600_usize, count in 0..120_i64) {
        for kind in [Kind::Table, Kind::Index] {
            let records = (0..count).map(|id| {
                let mut record = Vec::new();
                encode(&[Value::Blob(&vec![1; len]), Value::Integer(id)], &mut record);
                ((kind == Kind::Table).then_some(id), record)
            });
            let records: Records = records.collect();
            let (file, roots) = write(512, &[(kind, records.clone())]);
            validate::file(file.as_slice()).unwrap();
            prop_assert_eq!(read(&file, roots[0]), records);
        }
    }

    #[test]
    fn values_are_read_as_they_were_written(integers in prop::collection::vec(any::<i64>(), 0..5), shift in 0..64_u32, real: f64, text: String) {
        let mut given: Vec<_> = integers.iter().map(|it| Value::Integer(it >> shift)).collect();
        given.extend([Value::Null, Value::Text(text.as_bytes()), Value::Blob(text.as_bytes())]);
        if !real.is_nan() {
            given.push(Value::Real(real));
        }
        let mut record = Vec::new();
        encode(&given, &mut record);
        prop_assert_eq!(values(&record).unwrap(), given);
    }

    /// Corrupt input causes an error, not a panic.
    #[test]
    fn no_bytes_are_fatal(
        fixture in 0..FIXTURES.len(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8),
        root in 0..40_u32,
    ) {
        let mut file = FIXTURES[fixture].to_vec();
        for (at, byte) in damage {
            let at = at.index(file.len());
            file[at] = byte;
        }
        if let Ok(content) = Content::open(file.as_slice()) {
            let mut tree = content.tree(root);
            while let Ok(true) = tree.advance() {
                if let Ok(record) = tree.gather(1 << 20) {
                    let _ = values(&record);
                }
            }
        }
    }

    /// The order is the same with and without spilling to disk.
    #[test]
    fn records_are_sorted(
        rows in prop::collection::vec((0..4_u8, -3..3_i64, "[aAbB ]{0,3}"), 0..200),
        descending: bool,
        collation in prop::sample::select(vec![Collation::Binary, Collation::NoCase, Collation::Rtrim]),
        memory_bytes in prop::sample::select(vec![200_usize, 1 << 20]),
    ) {
        let columns = [Column { collation, descending }];
        let mut sorter = Sorter::new(&columns, memory_bytes, Arc::new(tempfile::tempfile().unwrap()));
        let mut expected = Vec::new();
        for (id, (kind, number, text)) in (0..).zip(&rows) {
            #[allow(clippy::cast_precision_loss)]
            let value = match kind {
                0 => Value::Integer(*number),
                1 => Value::Real(*number as f64 / 2.0),
                2 => Value::Text(text.as_bytes()),
                _ => Value::Null,
            };
            let mut record = Vec::new();
            encode(&[value, Value::Integer(id)], &mut record);
            sorter.push(&record).unwrap();
            expected.push(record);
        }
        expected.sort_by(|a, b| compare(&columns, a, b));
        let mut sorted = Vec::new();
        sorter.finish(|record| { sorted.push(record.to_vec()); Ok(()) }).unwrap();
        prop_assert_eq!(sorted, expected);
    }
}

/// Every b-tree that SQLite created can be copied into a file with another page size.
#[test]
fn trees_move_to_pages_of_another_size() {
    for fixture in FIXTURES {
        let schema = validate::schema(fixture).unwrap();
        assert!(schema.len() >= 3);
        let trees = schema.iter().filter(|entry| entry.root > 0).map(|entry| {
            let records = read(fixture, entry.root as u32);
            assert!(!records.is_empty() || entry.name.starts_with('a'));
            let kind = match records.first() {
                Some((None, _)) => Kind::Index,
                _ => Kind::Table,
            };
            (kind, records)
        });
        let trees: Vec<_> = trees.collect();
        for page_size in [512, 4096, 65536] {
            let (file, roots) = write(page_size, &trees);
            assert!(validate::examine(file.as_slice()).unwrap().is_sound());
            for ((_, records), root) in trees.iter().zip(roots) {
                assert_eq!(&read(&file, root), records);
            }
        }
    }
}

/// The same rows read equally in all three encodings.
#[test]
fn texts_are_read_in_every_encoding() {
    let texts = |fixture: &[u8]| {
        let encoding = Content::open(fixture).unwrap().encoding();
        let schema = validate::schema(fixture).unwrap();
        let table = schema.iter().find(|entry| entry.name == "t").unwrap();
        assert!(table.sql.as_ref().unwrap().starts_with("CREATE TABLE t("));
        let rows = read(fixture, table.root as u32).into_iter();
        let text = |(_, record): (_, Vec<u8>)| match values(&record).unwrap()[1] {
            Value::Text(bytes) => encoding.read(bytes).unwrap().into_owned(),
            other => panic!("{other:?}"),
        };
        rows.map(text).collect::<Vec<_>>()
    };
    let expected = texts(FIXTURES[2]);
    assert_eq!(expected.len(), 60);
    assert_eq!(expected[0], "A\u{2329} 1");
    assert_eq!(texts(FIXTURES[3]), expected);
    assert_eq!(texts(FIXTURES[4]), expected);
    for (bytes, encoding) in [
        (&[0xff][..], Encoding::Utf8),
        (&[0, 0xd8], Encoding::Utf16Le),
        (&[0xd8, 0], Encoding::Utf16Be),
        (&[0], Encoding::Utf16Be),
    ] {
        assert_eq!(encoding.read(bytes), None);
        assert_eq!(encoding.read_lossy(bytes), "\u{fffd}");
    }
}

/// Row ids out of order and records of the wrong length are rejected.
#[test]
fn what_is_no_tree_is_refused() {
    let mut builder = Builder::new(Cursor::new(Vec::new()), 512).unwrap();
    let mut tree = builder.tree(Kind::Table);
    tree.push(Some(5), &[1]).unwrap();
    assert!(tree.push(Some(5), &[1]).is_err());
    assert!(tree.push(None, &[1]).is_err());
    tree.begin(Some(6), 3).unwrap();
    tree.part(&[1, 2]).unwrap();
    assert!(tree.end().is_err());
    assert!(tree.part(&[1, 2]).is_err());
    assert!(Builder::new(Cursor::new(Vec::new()), 1000).is_err());
}

/// Two keys of a unique index are equal if all their columns are equal and none is NULL.
#[test]
fn keys_are_compared_without_what_follows() {
    let record = |values: &[Value<'_>]| {
        let mut record = Vec::new();
        encode(values, &mut record);
        record
    };
    let columns = [Column::default()];
    let key = |value, id| record(&[value, Value::Integer(id)]);
    let (one, other) = (key(Value::Text(b"a"), 1), key(Value::Text(b"a"), 2));
    assert_eq!(compare_keys(&columns, &one, &other), Some(Ordering::Equal));
    assert_eq!(compare(&columns, &one, &other), Ordering::Less);
    let nothing = key(Value::Null, 1);
    assert_eq!(compare_keys(&columns, &nothing, &nothing), None);
}

/// The schema rows without their root pages, and the records of each b-tree.
fn objects(file: &[u8]) -> Vec<(Vec<u8>, Records)> {
    let object = |(_, record): (_, Vec<u8>)| {
        let mut row = values(&record).unwrap();
        let records = match row.remove(3) {
            Value::Integer(root @ 1..) => read(file, root.try_into().unwrap()),
            _ => Vec::new(),
        };
        let mut definition = Vec::new();
        encode(&row, &mut definition);
        (definition, records)
    };
    read(file, 1).into_iter().map(object).collect()
}

/// Free pages and a pointer map are dropped, and reserved bytes are kept.
#[test]
fn a_compacted_copy_has_the_same_records() {
    for fixture in &FIXTURES[..3] {
        let mut file = fixture.to_vec();
        // The suggested cache size.
        file[51] = 77;
        let content = Content::open(file.as_slice()).unwrap();
        let mut pages = Vec::new();
        let write = |page_no, page: &[u8]| {
            pages.push((page_no, page.to_vec()));
            Ok(())
        };
        content.compact(write).unwrap();
        pages.rotate_right(1);
        assert!((1..).zip(&pages).all(|(nth, page)| nth == page.0));
        let copy: Vec<u8> = pages.into_iter().flat_map(|page| page.1).collect();

        let report = validate::file(copy.as_slice()).unwrap();
        assert!(report.is_sound(), "{report:?}");
        let (old, new) = (content.header(), report.header);
        assert_eq!((new.freelist_pages, new.largest_root_page), (0, 0));
        assert_eq!(new.reserved_bytes, old.reserved_bytes);
        assert_eq!(new.schema_cookie, old.schema_cookie);
        assert_eq!(copy[51], 77);
        assert_eq!(objects(&copy), objects(&file));
    }
    let utf_16 = Content::open(FIXTURES[3]).unwrap();
    assert!(utf_16.compact(|_, _| Ok(())).is_err());
}
