//! The import check reports what the engine does not support, and a database with a pointer map continues without it.

#[allow(dead_code)]
#[path = "../../../../pager/tests/common/database.rs"]
mod database;

use std::path::Path;
use std::sync::Arc;

use database::{PAGE, Value, at, number, record, row, tree_page};
use ferrolite_pager::{PageFile, validate, write_transaction};
use ferrolite_sql::import_check::{Unsupported, examine};
use ferrolite_sql::{Database, Step, ValueRef};
use ferrolite_wal::view::{FrameLocation, PageSource, TakenTransaction, WalView};

/// Builds an SQLite file in WAL mode from schema rows: type, name, table, and SQL (empty for none). All B-trees are
/// empty.
fn file(format: u32, schema: &[(&str, &str, &str, &str)]) -> Vec<u8> {
    let mut bytes = vec![0; PAGE];
    bytes[..16].copy_from_slice(b"SQLite format 3\0");
    bytes[16..24].copy_from_slice(&[2, 0, 2, 2, 0, 64, 32, 32]);
    let mut rows = Vec::new();
    for (id, (kind, name, table, sql)) in (1..).zip(schema) {
        let has_tree =
            matches!(*kind, "table" | "index") && !sql.to_uppercase().contains("VIRTUAL TABLE");
        let mut root = 0;
        if has_tree {
            root = bytes.len() / PAGE + 1;
            bytes.resize(root * PAGE, 0);
            let is_index = *kind == "index" || sql.contains("WITHOUT ROWID");
            let kind = if is_index { 10 } else { 13 };
            tree_page(&mut bytes[at(root)..], 0, kind, &[], 0);
        }
        // An automatic index has no SQL; any non-text value represents that.
        let sql = if sql.is_empty() {
            Value::Number(0)
        } else {
            Value::Text(sql)
        };
        let (kind, name, table) = (Value::Text(kind), Value::Text(name), Value::Text(table));
        rows.push(row(
            id,
            &record(&[kind, name, table, Value::Number(root as u8), sql]),
        ));
    }
    let pages = (bytes.len() / PAGE) as u32;
    for (field, value) in [(28, pages), (40, 1), (44, format), (56, 1)] {
        number(&mut bytes, field, value);
    }
    tree_page(&mut bytes[..PAGE], 100, 13, &rows, 0);
    bytes
}

fn look(format: u32, schema: &[(&str, &str, &str, &str)]) -> Option<Unsupported> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.sqlite");
    let bytes = file(format, schema);
    validate::file(bytes.as_slice()).unwrap();
    std::fs::write(&path, &bytes).unwrap();
    let found = examine(&path, PAGE as u32, format).unwrap();
    assert!(
        std::fs::read(&path).unwrap() == bytes,
        "the file was changed"
    );
    found
}

/// Each feature that SQLite has and the engine lacks is reported with the object's name and a remedy.
#[test]
fn unsupported_objects_are_reported() {
    let t = ("table", "t", "t", "CREATE TABLE t(a TEXT, b INT)");
    let cases = [
        (
            (
                "table",
                "docs",
                "docs",
                "CREATE VIRTUAL TABLE docs USING fts5(a, tokenize=icu)",
            ),
            "virtual table docs",
            "DROP TABLE \"docs\"",
        ),
        (
            (
                "table",
                "geo",
                "geo",
                "create virtual table geo using geopoly(a)",
            ),
            "virtual table geo",
            "DROP TABLE \"geo\"",
        ),
        (
            ("table", "g", "g", "CREATE TABLE g(a, b AS (a*2) STORED)"),
            "table g",
            "VIRTUAL instead of STORED",
        ),
        (
            ("table", "c", "c", "CREATE TABLE c(a COLLATE localized)"),
            "table c",
            "BINARY, NOCASE or RTRIM",
        ),
        (
            ("index", "i", "t", "CREATE INDEX i ON t(a COLLATE unicode)"),
            "index i",
            "DROP INDEX \"i\"",
        ),
        (
            ("index", "f", "t", "CREATE INDEX f ON t(normal(a))"),
            "index f",
            "DROP INDEX \"f\"",
        ),
        (
            ("index", "p", "t", "CREATE INDEX p ON t(ifnull(a, \"lit\"))"),
            "index p",
            "single quotes",
        ),
        (
            ("table", "k", "k", "CREATE TABLE k(a CHECK (valid(a)))"),
            "table k",
            ".dump",
        ),
    ];
    for (row, object, remedy) in cases {
        // A later object, which would be lost together with the unsupported one.
        let later = ("table", "later", "later", "CREATE TABLE later(x)");
        let found = look(4, &[t, row, later]).unwrap_or_else(|| panic!("{object} was taken"));
        assert_eq!(found.object, object, "{found}");
        assert!(found.remedy.contains(remedy), "{found}");
    }
    let unique = [
        (
            "table",
            "w",
            "w",
            "CREATE TABLE w(a PRIMARY KEY, b UNIQUE) WITHOUT ROWID",
        ),
        ("index", "sqlite_autoindex_w_2", "w", ""),
    ];
    let found = look(4, &unique).unwrap();
    assert_eq!(found.object, "table w");
    assert!(found.remedy.contains("remove WITHOUT ROWID"), "{found}");
}

/// DESC takes effect only from schema format 4 on.
#[test]
fn old_indexes_that_descend_are_refused() {
    let t = ("table", "t", "t", "CREATE TABLE t(a, b)");
    let down = ("index", "down", "t", "CREATE INDEX down ON t(a, b DESC)");
    let up = ("index", "up", "t", "CREATE INDEX up ON t(a)");
    assert_eq!(look(1, &[t, up]), None);
    assert_eq!(look(4, &[t, down]), None);
    let found = look(1, &[t, up, down]).unwrap();
    assert!(found.object.starts_with("index down"), "{found}");
}

/// Supported schemas are accepted, including a trigger that SQLite itself could not run.
#[test]
fn ordinary_schemas_are_accepted() {
    let schema = [
        (
            "table",
            "t",
            "t",
            "CREATE TABLE t(a UNIQUE, b COLLATE NOCASE, c AS (a || b))",
        ),
        ("index", "sqlite_autoindex_t_1", "t", ""),
        (
            "index",
            "p",
            "t",
            "CREATE INDEX p ON t(lower(b)) WHERE a > 'x'",
        ),
        ("view", "v", "v", "CREATE VIEW v AS SELECT a FROM t"),
    ];
    assert_eq!(look(4, &schema), None);
    let lame = (
        "trigger",
        "r",
        "t",
        "CREATE TRIGGER r AFTER INSERT ON t BEGIN DELETE FROM gone; END",
    );
    assert_eq!(look(4, &[schema[0], schema[1], lame]), None);
}

struct File(Arc<PageFile>);

impl PageSource for File {
    fn read_from_log(&self, _: u32, _: FrameLocation, _: &mut [u8]) -> std::io::Result<()> {
        Err(std::io::ErrorKind::NotFound.into())
    }
    fn read_from_file(&self, page_no: u32, page: &mut [u8]) -> std::io::Result<()> {
        self.0.read_at(at(page_no as usize) as u64, page).map(drop)
    }
}

fn open(path: &Path) -> (Arc<Database>, Arc<PageFile>) {
    let file = Arc::new(PageFile::open(path).unwrap());
    let view = WalView::new(PAGE as u32, 1 << 20, Box::new(File(Arc::clone(&file))));
    let database =
        Database::open_any(Arc::default(), None, "a", Arc::clone(&file), Arc::new(view)).unwrap();
    (database, file)
}

fn single(database: &Arc<Database>, sql: &str) -> (i64, Vec<TakenTransaction>) {
    let mut session = database.connect().unwrap();
    let mut statement = session.prepare(sql).unwrap().unwrap();
    session.take_write_lock(database.write_queue().try_take().unwrap());
    let mut value = 0;
    while session.step(&mut statement).unwrap() == Step::Row {
        if let Some(ValueRef::Integer(found)) = statement.row().next() {
            value = found;
        }
    }
    drop(statement);
    let mut taken = Vec::new();
    session.settle(|transaction| taken.push(transaction));
    (value, taken)
}

/// A database with a stale pointer map opens, drops the map before any other write, and passes validation.
#[test]
fn a_pointer_map_is_removed() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.sqlite");
    let mut bytes = include_bytes!("../../../../pager/tests/fixtures/auto-vacuum.sqlite").to_vec();
    bytes[18..20].fill(2);
    bytes[at(2)..at(2) + 20].fill(9);
    std::fs::write(&path, &bytes).unwrap();
    assert!(validate::file(path.as_path()).is_err());

    let (database, file) = open(&path);
    let (tables, _) = single(&database, "SELECT count(*) FROM sqlite_schema");
    let (lock, given_up) = database.remove_pointer_map().unwrap().unwrap();
    assert!(database.write_queue().try_take().is_none());
    drop(lock);
    let (_, mut written) = single(&database, "CREATE TABLE further(a)");
    written.insert(0, given_up);
    let pages = |transaction| -> Vec<_> {
        let pages: Result<Vec<_>, _> = database.view().pages_of(transaction).collect();
        pages.unwrap()
    };
    let written: Vec<_> = written
        .iter()
        .map(|transaction| (transaction.db_size, pages(transaction)))
        .collect();
    database.close();
    for (db_size, pages) in written {
        let pages = pages.iter().map(|page| (page.page_no, page.image.as_ref()));
        write_transaction(&file, PAGE as u32, pages, db_size).unwrap();
    }
    let report = validate::file(path.as_path()).unwrap();
    assert!(!report.header.is_auto_vacuum());

    let (database, _) = open(&path);
    assert!(database.remove_pointer_map().unwrap().is_none());
    let (now, _) = single(&database, "SELECT count(*) FROM sqlite_schema");
    assert_eq!(now, tables + 1);
}

/// A database that the engine cannot read has no sessions, but can still be copied and overwritten.
#[test]
fn an_unusable_database_can_be_copied() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a.sqlite");
    let schema = [
        (
            "table",
            "docs",
            "docs",
            "CREATE VIRTUAL TABLE docs USING vec0(a)",
        ),
        ("table", "t", "t", "CREATE TABLE t(a)"),
    ];
    let bytes = file(4, &schema);
    std::fs::write(&path, &bytes).unwrap();
    let (database, _) = open(&path);
    let said = database.connect().unwrap_err().to_string();
    assert!(said.contains("virtual table docs"), "{said}");
    assert!(database.applier().is_err());
    assert!(database.remove_pointer_map().unwrap().is_none());
    let lock = database.write_queue().try_take().unwrap();
    let copy = database.copy().unwrap();
    let mut copied = vec![0; bytes.len()];
    for (page_no, page) in (1..).zip(copied.chunks_mut(PAGE)) {
        copy.read(page_no, page).unwrap();
    }
    assert!(copied == bytes && copy.pages() == 2);
    assert!(copy.read(3, &mut vec![0; PAGE]).is_err());
    assert!(database.restart_wal(&lock).unwrap());
    database.close();
    assert!(copy.read(1, &mut vec![0; PAGE]).unwrap_err().is_closed());
}
