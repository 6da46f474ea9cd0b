//! Conversion of all kinds of SQLite databases to the cluster's format, with the same rows.

use std::sync::Arc;

use ferrolite_pager::{PageFile, validate};
use ferrolite_sql::convert::{ConversionOptions, Progress, Target, convert, is_needed};
use ferrolite_sql::{Database, Error, Session, Step, ValueRef};
use ferrolite_wal::view::{NoPages, WalView};

/// Files written by the sqlite3 program; see `fixtures/make`.
const UTF_16: &[u8] = include_bytes!("../../fixtures/utf-16.sqlite");
const OLD_FORMAT: &[u8] = include_bytes!("../../fixtures/old-format.sqlite");
const SEARCH: &[u8] = include_bytes!("../../fixtures/search.sqlite");
const TOKENIZERS: &[u8] = include_bytes!("../../fixtures/tokenizers.sqlite");
const BROKEN_TEXT: &[u8] = include_bytes!("../../fixtures/broken-text.sqlite");
const LAYOUTS: &[u8] = include_bytes!("../../fixtures/layouts.sqlite");

const TARGET: Target = Target {
    page_size: 4096,
    schema_cookie: 77,
    schema_format: 4,
};

struct Converted {
    session: Session,
    _directory: tempfile::TempDir,
}

/// Converts a file. Returns the result, or the reason why the file is unsupported.
fn attempt(file: &[u8], format: u32, options: &ConversionOptions) -> Result<Converted, String> {
    let directory = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "to"].map(|name| directory.path().join(name));
    std::fs::write(&from, file).unwrap();
    let target = Target {
        schema_format: format,
        ..TARGET
    };
    let progress = Progress::default();
    if let Some(obstacle) = convert(&from, &to, &target, options, &progress).unwrap() {
        return Err(obstacle.to_string());
    }
    assert!(
        std::fs::read(&from).unwrap() == file,
        "the old file was changed"
    );
    assert!(progress.pages() > 0);
    let report = validate::file(&to).unwrap();
    assert_eq!(report.header.page_size, 4096);
    assert_eq!(report.header.schema_cookie, 77);
    assert_eq!(report.header.text_encoding, 1);
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    let database = Database::open("a", Arc::new(PageFile::open(&to).unwrap()), view).unwrap();
    Ok(Converted {
        session: database.connect().unwrap(),
        _directory: directory,
    })
}

fn converted(file: &[u8], format: u32) -> Converted {
    attempt(file, format, &ConversionOptions::default()).unwrap()
}

fn refused(file: &[u8], without: &[&str]) -> String {
    let options = ConversionOptions {
        without: without.iter().map(|name| (*name).to_owned()).collect(),
        lossy: false,
    };
    match attempt(file, 4, &options) {
        Ok(_) => panic!("it was converted"),
        Err(obstacle) => obstacle,
    }
}

impl Converted {
    /// Returns the rows of a query, one string per row.
    fn rows(&mut self, sql: &str) -> Vec<String> {
        let mut statement = self.session.prepare(sql).unwrap().unwrap();
        if statement.needs_write_lock() {
            let lock = self.session.database().write_queue().try_take().unwrap();
            self.session.take_write_lock(lock);
        }
        let mut rows = Vec::new();
        while self.session.step(&mut statement).unwrap() == Step::Row {
            let values = statement.row().map(|value| match value {
                ValueRef::Null => "NULL".to_owned(),
                ValueRef::Integer(integer) => integer.to_string(),
                ValueRef::Real(real) => real.to_string(),
                ValueRef::Text(text) => text.to_owned(),
                ValueRef::Blob(bytes) => format!("{bytes:?}"),
            });
            rows.push(values.collect::<Vec<_>>().join("|"));
        }
        self.session.settle(|_| {});
        rows
    }

    fn is_sound(&mut self) {
        assert_eq!(self.rows("PRAGMA integrity_check"), ["ok"]);
    }
}

/// Text values are preserved, and indexes are in UTF-8 order.
#[test]
fn utf_16_becomes_utf_8() {
    let mut database = converted(UTF_16, 4);
    database.is_sound();
    // SQLite reads the schema in row order, so a table must precede its triggers.
    let names = database.rows("SELECT name FROM sqlite_schema");
    assert_eq!(
        names,
        ["t", "sqlite_autoindex_t_1", "tn", "v", "r", "bytes"]
    );
    let name = |i: u32| -> String {
        let letters = [65 + i % 26, 200 + i * 7, 57344 + i, 65536 + i];
        letters
            .map(|letter| char::from_u32(letter).unwrap())
            .iter()
            .collect()
    };
    let expected: Vec<_> = (1..=300)
        .map(|i| format!("{i}|{}|{}", name(i), i % 7))
        .collect();
    assert_eq!(database.rows("SELECT * FROM t ORDER BY id"), expected);
    for i in [1, 26, 299] {
        let query = format!("SELECT id FROM t WHERE name = '{}'", name(i));
        assert_eq!(database.rows(&query), [i.to_string()]);
    }
    // The same text now has different bytes.
    let by_bytes = "SELECT id FROM t INDEXED BY bytes WHERE id > 50 AND hex(name) = hex((SELECT name FROM t WHERE id = 299))";
    assert_eq!(database.rows(by_bytes), ["299"]);
    let mut sorted: Vec<_> = (1..=300).map(name).collect();
    sorted.sort();
    assert_eq!(database.rows("SELECT name FROM v ORDER BY name"), sorted);
    assert_eq!(database.rows("PRAGMA user_version"), ["42"]);
    database.rows("DELETE FROM t WHERE id = 1");
    let back = format!("SELECT count(*) FROM t WHERE name = '{}!'", name(1));
    assert_eq!(database.rows(&back), ["1"]);
    database.is_sound();
}

/// In an old file DESC has no effect on an index. After the conversion it does.
#[test]
fn old_indexes_descend() {
    let mut database = converted(OLD_FORMAT, 1);
    database.is_sound();
    let mut sorted: Vec<_> = (1..=300).map(|i| (-(i % 7), format!("row {i}"))).collect();
    sorted.sort();
    let expected: Vec<_> = sorted
        .into_iter()
        .map(|(n, name)| format!("{}|{name}", -n))
        .collect();
    let query = "SELECT n, name FROM t INDEXED BY tn ORDER BY n DESC, name";
    assert_eq!(database.rows(query), expected);
}

/// Full-text tables work at once, also through views and triggers.
#[test]
fn virtual_tables_are_kept() {
    let mut database = converted(SEARCH, 4);
    assert_eq!(database.rows("SELECT * FROM found"), ["one"]);
    database.rows("INSERT INTO t VALUES ('new')");
    database.rows("DELETE FROM t");
    assert_eq!(database.rows("SELECT rowid FROM bare('new')"), ["1"]);
    let rows = database.rows("SELECT docid, * FROM four WHERE four MATCH 'third'");
    assert_eq!(rows, ["7|three|third"]);
    database.is_sound();
    for (without, expected) in [
        ("bare", "trigger feed: it uses bare"),
        ("nothing", "nothing: "),
        (
            "bare_data",
            "virtual table bare: its shadow table bare_data is excluded",
        ),
    ] {
        let said = refused(SEARCH, &[without]);
        assert!(said.starts_with(expected), "{said}");
    }
}

#[test]
fn excluding_a_shadow_table_keeps_only_the_text() {
    let options = ConversionOptions {
        without: ["Five_data", "found"].map(str::to_owned).to_vec(),
        lossy: false,
    };
    let mut database = attempt(SEARCH, 4, &options).unwrap();
    database.is_sound();
    let names = database.rows("SELECT name FROM sqlite_schema WHERE name LIKE 'five%'");
    assert_eq!(names, ["five"]);
    let rows = database.rows("SELECT rowid, title FROM five");
    assert_eq!(rows, ["3|one", "9|two"]);
}

/// A table with an unknown tokenizer becomes an ordinary one if it stores its text, and is reported otherwise.
#[test]
fn unknown_tokenizers_are_reported() {
    let said = refused(TOKENIZERS, &[]);
    assert!(
        said.starts_with("virtual table other: no such tokenizer: custom"),
        "{said}"
    );
    assert!(said.contains("--without other --without feed;"), "{said}");
    let said = refused(TOKENIZERS, &["other", "feed"]);
    assert!(said.starts_with("view found: "), "{said}");
    let options = ConversionOptions {
        without: ["Other", "feed", "found"].map(str::to_owned).to_vec(),
        lossy: false,
    };
    let mut database = attempt(TOKENIZERS, 4, &options).unwrap();
    database.is_sound();
    let names = database.rows("SELECT name, sql LIKE '%tokenizer: custom%' FROM sqlite_schema");
    assert_eq!(names, ["own|1", "other_content|0"]);
    let rows = database.rows("SELECT rowid, title, \"the body\" FROM own");
    assert_eq!(rows, ["3|one|first"]);
}

/// Invalid text is replaced only on request. Two values may then become equal.
#[test]
fn invalid_text_is_replaced_on_request() {
    let lossy = ConversionOptions {
        lossy: true,
        without: Vec::new(),
    };
    let mut database = attempt(BROKEN_TEXT, 4, &lossy).unwrap();
    database.is_sound();
    let rows = database.rows("SELECT a, b FROM t ORDER BY b");
    assert_eq!(rows, ["good|1", "caf\u{fffd}|2", "\u{fffd}|3"]);
}

/// SQLite accepts an unpaired surrogate. The conversion must not produce an index whose text differs from its table's.
#[test]
fn half_characters_are_found_in_tables_and_indexes() {
    // The low surrogate of a character in row 7.
    let places = UTF_16.windows(4).enumerate();
    let places = places.filter(|(_, bytes)| bytes == &[0, 0xd8, 7, 0xdc]);
    let said = places.map(|(at, _)| {
        let mut file = UTF_16.to_vec();
        file[at + 3] = 0xd4;
        refused(&file, &[])
    });
    let mut said: Vec<_> = said.collect();
    said.sort();
    let begin = [
        "index sqlite_autoindex_t_1: ",
        "index tn: ",
        "table t, row 7, column 2: ",
    ];
    assert_eq!(said.len(), begin.len());
    for (said, begin) in said.iter().zip(begin) {
        assert!(said.starts_with(begin), "{said}");
    }
}

/// The engine takes `INTEGER(11)` for the rowid and `"INTEGER"` for an ordinary column. SQLite does the opposite.
#[test]
fn primary_keys_keep_their_values() {
    let mut database = converted(include_bytes!("../../fixtures/spellings.sqlite"), 4);
    database.is_sound();
    assert_eq!(
        database.rows("SELECT t.rowid, t.id, q.rowid, q.id FROM t, q"),
        ["1|7|7|7"]
    );
    database.rows("INSERT INTO t VALUES (8, 'eight')");
    assert_eq!(
        database.rows("SELECT b FROM q JOIN w ON w.a = id ORDER BY id"),
        ["7x", "8x"]
    );
    database.is_sound();
}

/// A cancelled conversion stops.
#[test]
fn a_conversion_can_be_cancelled() {
    let directory = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "to"].map(|name| directory.path().join(name));
    std::fs::write(&from, UTF_16).unwrap();
    let progress = Progress::default();
    progress.cancel();
    let ended = convert(
        &from,
        &to,
        &TARGET,
        &ConversionOptions::default(),
        &progress,
    );
    assert_eq!(ended, Err(Error::Interrupted));
}

/// WITHOUT ROWID tables and tables with STORED columns keep their rows, indexes and generated values.
#[test]
fn rows_get_the_layout_of_a_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("a");
    std::fs::write(&path, LAYOUTS).unwrap();
    assert!(is_needed(&path).unwrap());
    std::fs::write(&path, OLD_FORMAT).unwrap();
    assert!(!is_needed(&path).unwrap());

    let mut database = converted(LAYOUTS, 4);
    database.is_sound();
    let mut sorted: Vec<_> = (1..=300).map(|i| (i % 10, format!("b{i}"), i)).collect();
    sorted.sort();
    let row = |(a, b, i): &(i32, String, i32)| format!("{i}|{b}|{a}|{}|{}|NULL", i % 7, i % 7 * 2);
    let expected: Vec<_> = sorted.iter().map(row).collect();
    assert_eq!(database.rows("SELECT * FROM w ORDER BY a, b"), expected);
    assert_eq!(
        database.rows("SELECT a, b FROM w WHERE v = 123"),
        ["3|b123"]
    );
    let count = "SELECT count(*) FROM w INDEXED BY wn WHERE n = 3";
    assert_eq!(database.rows(count), ["43"]);

    let row = |i| format!("{}|{i}|{}|c{i}|{}|{}", i * 2, i * 2, i + 1, i * 2 + 1);
    let expected: Vec<_> = (1..=300).map(row).collect();
    assert_eq!(database.rows("SELECT * FROM s ORDER BY id"), expected);
    let found = database.rows("SELECT id FROM s INDEXED BY sb WHERE b = 20");
    assert_eq!(found, ["20"]);
    database.rows("UPDATE w SET n = 100 WHERE a = 3 AND b = 'b123'");
    database.rows("UPDATE s SET a = 1000 WHERE id = 20");
    assert_eq!(database.rows("SELECT e FROM s WHERE b = 2000"), ["2001"]);
    database.is_sound();
}

/// An index on a WITHOUT ROWID table may contain values that no row stores (a default, an expression), and may be
/// partial.
#[test]
fn indexes_find_rows_that_were_named_by_key() {
    let mut database = converted(LAYOUTS, 4);
    database.is_sound();
    let name = |i: u32| format!("{}{i}", char::from_u32(65 + i % 26).unwrap());
    let mut names: Vec<_> = (1..=300).map(name).collect();
    names.sort();
    let by_default = "SELECT a FROM k INDEXED BY by_default WHERE d = 'later' ORDER BY a";
    assert_eq!(database.rows(by_default), names);
    let by_part = "SELECT count(*), sum(b) FROM k INDEXED BY by_part WHERE c = 2 AND b > 100";
    assert_eq!(database.rows(by_part), ["20|2490"]);
    let by_expression = "SELECT a, b FROM k INDEXED BY by_expression WHERE lower(a) = 'w100'";
    assert_eq!(database.rows(by_expression), ["W100|50"]);
    let twice = database.rows("SELECT * FROM twice ORDER BY b");
    assert_eq!(twice, ["x|1|2", "X|3|2", "x|5|1"]);
    let by_b = database.rows("SELECT a, \"the c\" FROM twice INDEXED BY twice_b WHERE b = 3");
    assert_eq!(by_b, ["X|2"]);
    database.rows("UPDATE k SET a = 'x' WHERE a = 'W100'");
    database.is_sound();
}
