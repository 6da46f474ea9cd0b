//! Fuzz target for reading the B-trees of any database file and rebuilding them.

use std::io::Cursor;

use ferrolite_pager::content::{Builder, Content, Kind, Settings, Value, values};
use ferrolite_pager::validate;

/// The maximum record size that is read, in bytes. A few input bytes can declare a huge record.
const MAX_RECORD_BYTES: u64 = 1 << 20;

/// Reads each B-tree of the input to its end or to an error. A valid database is rebuilt with another page size, and
/// the copy must be valid and have the same content.
pub fn pager_content(data: &[u8]) {
    let Ok(content) = Content::open(data) else {
        return;
    };
    let (report, _) = validate::examine_texts(data).expect("it has a header");
    let roots = validate::schema(data).expect("it has a header");
    let roots = roots
        .iter()
        .filter_map(|entry| u32::try_from(entry.root).ok());
    let trees: Vec<_> = roots.filter_map(|root| read(&content, root)).collect();
    if !report.is_sound() {
        return;
    }
    let mut builder = Builder::new(Cursor::new(Vec::new()), 1024).expect("it is a page size");
    let mut schema = Vec::new();
    for (kind, records) in &trees {
        let mut tree = builder.tree(*kind);
        for (row_id, record) in records {
            tree.push(*row_id, record).expect("they are in order");
        }
        let name = match kind {
            Kind::Table => "table",
            Kind::Index => "index",
        };
        let mut row = [Value::Text(name.as_bytes()); 5];
        row[3] = Value::Integer(tree.finish().expect("nothing fails in memory").into());
        schema.push(row);
    }
    let file = builder.finish(schema, &Settings::default());
    let file = file.expect("nothing fails in memory").into_inner();
    let file = file.as_slice();
    validate::file(file).expect("what is written is sound");
    let content = Content::open(file).expect("what is written is sound");
    let schema = validate::schema(file).expect("what is written is sound");
    assert_eq!(schema.len(), trees.len());
    for (entry, (_, records)) in schema.iter().zip(&trees) {
        let root = u32::try_from(entry.root).expect("it was one");
        let (_, read) = read(&content, root).expect("what is written is sound");
        assert_eq!(&read, records);
    }
}

type Records = Vec<(Option<i64>, Vec<u8>)>;

fn read(content: &Content<'_>, root: u32) -> Option<(Kind, Records)> {
    let mut tree = content.tree(root);
    let mut records = Vec::new();
    while tree.advance().ok()? {
        let record = tree.gather(MAX_RECORD_BYTES).ok()?;
        let _ = values(&record);
        records.push((tree.row_id(), record));
    }
    assert!(content.pages_read() > 0);
    Some((tree.kind()?, records))
}
