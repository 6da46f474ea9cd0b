//! Row changes decoded from the pages of a transaction. Each script runs on an engine, and a replica receives only the
//! events of its transactions. Both must end with the same content.

mod corrupt_pages;
mod random_transactions;
mod replica;

use std::io::Cursor;

use ferrolite_pager::content::{Builder, Kind, Settings, Value, encode};
use ferrolite_sql::rows::Reader;
use replica::{Pages, Replicated, events};

/// Values are reported as a query returns them, not as they are stored.
#[test]
fn values_are_those_of_sql() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE t(id INTEGER PRIMARY KEY, r REAL, n, g AS (n * 2), s TEXT AS (upper(r)) STORED)");
    replicated.events();
    replicated.run("INSERT INTO t(id, r, n) VALUES (-9223372036854775808, 3, 9223372036854775807), (7, 0.5, x'00ff')");
    assert_eq!(
        replicated.events(),
        [
            "+t -9223372036854775808: -9223372036854775808|3.0|9223372036854775807|1.8446744073709552e19|'3.0'",
            "+t 7: 7|0.5|x'00ff'|0|'0.5'",
        ]
    );
    replicated.run("UPDATE t SET r = 4, id = 8 WHERE id = 7");
    assert_eq!(
        replicated.events(),
        ["-t 7: 7|0.5|x'00ff'|0|'0.5'", "+t 8: 8|4.0|x'00ff'|0|'4.0'"]
    );
    replicated.run("UPDATE t SET n = NULL WHERE id = 8");
    assert_eq!(
        replicated.events(),
        ["=t 8: 8|4.0|x'00ff'|0|'4.0' -> 8|4.0|NULL|NULL|'4.0'"]
    );
}

/// Another column's default may be invalid, or fail a generated column.
#[test]
fn older_rows_have_the_converted_default() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE t(a INTEGER PRIMARY KEY, j DEFAULT '{', g AS (j ->> 'n'))");
    replicated.run("INSERT INTO t VALUES (1, '{}')");
    for column in [
        "b DECIMAL DEFAULT '5.00'",
        "c TEXT DEFAULT \"false\"",
        "d REAL DEFAULT 2",
        "e TEXT DEFAULT -1.50",
    ] {
        replicated.run(&format!("ALTER TABLE t ADD COLUMN {column}"));
    }
    replicated.events();
    replicated.run("DELETE FROM t");
    assert_eq!(
        replicated.events(),
        ["-t 1: 1|'{}'|NULL|5|'false'|2.0|'-1.5'"]
    );
}

/// SQLite 3.40 would read other values from the older rows of a copy.
#[test]
fn an_ambiguous_default_is_assigned() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE t(a)");
    replicated.run("INSERT INTO t VALUES (1)");
    replicated.events();
    for (name, definition, value) in [
        ("b", "DEFAULT 1.0", "1.0"),
        ("c", "TEXT DEFAULT 1.50", "'1.5'"),
        ("d", "TEXT DEFAULT -0.0", "'0.0'"),
        ("e", "TEXT DEFAULT true", "'1'"),
    ] {
        let add = format!("ALTER TABLE \"t\" ADD COLUMN {name} {definition}");
        replicated.run(&add);
        let assign = format!("UPDATE \"t\" SET \"{name}\" = {value}");
        assert_eq!(replicated.events(), [add, assign]);
    }
}

/// Rows that predate a column have its default, whether or not they were written since.
#[test]
fn columns_come_and_go() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE t(a INTEGER PRIMARY KEY, b, c)");
    replicated.run("INSERT INTO t VALUES (1, 'x', 1), (2, 'y', 2)");
    replicated.events();
    replicated.run("ALTER TABLE t ADD COLUMN d TEXT DEFAULT 5");
    assert_eq!(
        replicated.events(),
        ["ALTER TABLE \"t\" ADD COLUMN d TEXT DEFAULT 5"]
    );
    replicated.run("UPDATE t SET b = 'z' WHERE a = 1");
    assert_eq!(replicated.events(), ["=t 1: 1|'x'|1|'5' -> 1|'z'|1|'5'"]);
    replicated.run("UPDATE t SET d = '5'");
    assert_eq!(replicated.events(), [""; 0], "it was so");
    replicated.run("ALTER TABLE t DROP COLUMN b");
    assert_eq!(replicated.events(), ["ALTER TABLE \"t\" DROP COLUMN \"b\""]);
    replicated.run("ALTER TABLE t RENAME COLUMN c TO e");
    assert_eq!(
        replicated.events(),
        ["ALTER TABLE \"t\" RENAME COLUMN \"c\" TO \"e\""]
    );
    replicated.run("BEGIN");
    replicated.run("ALTER TABLE t ADD COLUMN f DEFAULT 1.5");
    replicated.run("UPDATE t SET f = e WHERE a = 2");
    replicated.run("ALTER TABLE t RENAME TO u");
    replicated.run("COMMIT");
    assert_eq!(
        replicated.events(),
        [
            "ALTER TABLE \"t\" RENAME TO \"u\"",
            "ALTER TABLE \"u\" ADD COLUMN f DEFAULT 1.5",
            "=u 2: 2|2|'5'|1.5 -> 2|2|'5'|2",
        ]
    );
}

/// A WITHOUT ROWID table is reported as such, although it is stored as an ordinary table.
#[test]
fn tables_without_rowid_are_known_by_their_key() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE kv(k TEXT, v, PRIMARY KEY (k)) WITHOUT ROWID");
    replicated.events();
    replicated.run("INSERT INTO kv VALUES ('a', 1), ('b', 2)");
    assert_eq!(replicated.events(), ["+kv: 'a'|1", "+kv: 'b'|2"]);
    replicated.run("REPLACE INTO kv VALUES ('a', 3)");
    assert_eq!(replicated.events(), ["=kv: 'a'|1 -> 'a'|3"]);
    replicated.run("UPDATE kv SET k = 'c' WHERE k = 'a'");
    assert_eq!(replicated.events(), ["-kv: 'a'|3", "+kv: 'c'|3"]);
}

/// The replica can search a virtual table, whatever its content. The rows of shadow tables follow all others.
#[test]
fn virtual_tables_are_reported_with_their_shadow_tables() {
    let mut replicated = Replicated::new(4096);
    for sql in [
        "CREATE VIRTUAL TABLE F USING fts5(a, content=f_content)",
        "CREATE TABLE f_content(a)",
        "CREATE VIRTUAL TABLE n USING fts4(a, content='')",
        "CREATE VIRTUAL TABLE r USING rtree(id, x0, x1)",
        "INSERT INTO n(docid, a) VALUES (4, 'bee')",
        "INSERT INTO r VALUES (1, 2, 3)",
        "ALTER TABLE r RENAME TO s",
        "INSERT INTO s VALUES (2, 2, 3)",
        "VACUUM",
    ] {
        replicated.run(sql);
        replicated.events();
    }
    for sql in [
        "BEGIN",
        "INSERT INTO f_content VALUES ('hive')",
        "INSERT INTO f(f) VALUES ('rebuild')",
        "CREATE INDEX i ON f_content(a)",
        "COMMIT",
    ] {
        replicated.run(sql);
    }
    assert_eq!(
        replicated.events()[..2],
        ["+f_content 1: 'hive'", "CREATE INDEX i ON f_content(a)"]
    );
    let search = "SELECT rowid FROM f('hive') UNION ALL SELECT docid FROM n WHERE n MATCH 'bee' \
                  UNION ALL SELECT sum(id) FROM s WHERE x0 < 5";
    assert_eq!(replicated.rows_of_copy(search), ["1", "4", "3"]);
    replicated.run("DROP TABLE f");
    assert_eq!(replicated.events(), [r#"DROP TABLE "F""#]);
}

/// A counter is reported only if the replica's inserts do not produce it.
#[test]
fn counters_and_header_fields() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT)");
    replicated.events();
    let set = |value| format!("UPDATE sqlite_sequence SET seq = {value} WHERE name = 't'");
    for (script, expected) in [
        ("INSERT INTO t VALUES (3)", "+t 3: 3".to_owned()),
        (
            "INSERT INTO t VALUES (7); DELETE FROM t WHERE id = 7",
            set(7),
        ),
        (
            "UPDATE t SET id = 9",
            format!("-t 3: 3; +t 9: 9; {}", set(7)),
        ),
        (
            "ALTER TABLE t RENAME TO u",
            r#"ALTER TABLE "t" RENAME TO "u""#.to_owned(),
        ),
        (
            "PRAGMA user_version = -7",
            "PRAGMA user_version = -7".to_owned(),
        ),
        (
            "PRAGMA application_id = 5",
            "PRAGMA application_id = 5".to_owned(),
        ),
    ] {
        replicated.commit(script);
        assert_eq!(replicated.events().join("; "), expected);
    }
}

/// Each second transaction resembles an ALTER TABLE, or no change at all, that has another effect.
#[test]
fn similar_states_are_distinguished() {
    let rebuild = |columns, values| {
        format!(
            "CREATE TABLE n({columns}); INSERT INTO n SELECT {values} FROM t; DROP TABLE t; ALTER TABLE n RENAME TO t"
        )
    };
    for (setup, change) in [
        ("UPDATE t SET b = 0.0", "UPDATE t SET b = -0.0"),
        ("SELECT 1", "ALTER TABLE t RENAME COLUMN a TO A"),
        ("SELECT 1", &rebuild("a, c INTEGER", "*")),
        ("SELECT 1", &rebuild("a, b, c UNIQUE", "*, 3")),
        ("SELECT 1", &rebuild("a, b, c NOT NULL", "*, 3")),
        (
            "CREATE VIEW v AS SELECT 'a'",
            "DROP VIEW v; CREATE VIEW v AS SELECT 'A'",
        ),
        (
            "CREATE INDEX i ON t(a)",
            "ALTER TABLE t RENAME TO u; DROP INDEX i; CREATE TABLE t(a, b); CREATE INDEX i ON t(a)",
        ),
        (
            "CREATE TABLE c(a REFERENCES t)",
            "DROP TABLE t; CREATE TABLE u(a, b)",
        ),
        (
            "CREATE TABLE u(a, b)",
            "ALTER TABLE t RENAME TO x; ALTER TABLE u RENAME TO t; ALTER TABLE x RENAME TO u; CREATE TABLE x(a)",
        ),
    ] {
        let mut replicated = Replicated::new(4096);
        replicated.commit(&format!(
            "CREATE TABLE t(a, b); INSERT INTO t VALUES (1, 2); {setup}"
        ));
        replicated.commit(change);
        replicated.compare();
    }
}

/// Changes can be applied in the order reported: no row conflicts with a row that must stay.
#[test]
fn keys_change_places() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE t(id INTEGER PRIMARY KEY, k UNIQUE)");
    replicated.run("INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd')");
    replicated.run("BEGIN");
    replicated.run("DELETE FROM t WHERE id = 4");
    replicated.run("UPDATE t SET k = k || '!'");
    replicated.run("UPDATE t SET k = CASE id WHEN 1 THEN 'b' WHEN 2 THEN 'c' ELSE 'a' END");
    replicated.run("INSERT INTO t VALUES (0, 'd')");
    replicated.run("COMMIT");
    replicated.events();
}

/// Moving rows is not a change, whether between pages or for the whole database.
#[test]
fn moved_rows_are_not_reported() {
    let mut replicated = Replicated::new(512);
    replicated.run("CREATE TABLE t(id INTEGER PRIMARY KEY, a, long)");
    replicated.run("CREATE TABLE u(a, b)");
    replicated.run("CREATE INDEX i ON t(a)");
    replicated.events();
    replicated.run("BEGIN");
    for id in 0..300 {
        let insert = format!(
            "INSERT INTO t VALUES ({}, {id}, zeroblob({}))",
            id * 10,
            id * 7
        );
        replicated.run(&insert);
        replicated.run(&format!("INSERT INTO u VALUES ({id}, 'some text')"));
    }
    replicated.run("COMMIT");
    assert_eq!(replicated.events().len(), 600);
    replicated.run("INSERT INTO t VALUES (1505, 1, zeroblob(150))");
    assert_eq!(replicated.events().len(), 1);
    replicated.run("DELETE FROM u WHERE a BETWEEN 100 AND 250");
    assert_eq!(replicated.events().len(), 151);
    replicated.run("VACUUM");
    assert_eq!(replicated.events(), [""; 0]);
    replicated.run("UPDATE t SET long = zeroblob(length(long)) || x'01' WHERE id = 2000");
    assert_eq!(replicated.events().len(), 1);
    replicated.run("DELETE FROM t");
    assert_eq!(replicated.events().len(), 301);
}

/// DDL is reported in an order that a replica can apply.
#[test]
fn definitions_are_statements_for_a_copy() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE p(id INTEGER PRIMARY KEY, a)");
    replicated.run("CREATE TABLE c(p REFERENCES p(id), b)");
    replicated.run("CREATE INDEX i ON c(b)");
    replicated.run("CREATE VIEW v AS SELECT a FROM p");
    replicated.run("INSERT INTO p VALUES (1, 1), (2, 1)");
    replicated.events();
    replicated.run("BEGIN");
    replicated.run("UPDATE p SET a = id");
    replicated.run("CREATE UNIQUE INDEX u ON p(a)");
    replicated.run("COMMIT");
    assert_eq!(
        replicated.events(),
        ["=p 2: 2|1 -> 2|2", "CREATE UNIQUE INDEX u ON p(a)"]
    );
    replicated.run("ALTER TABLE p RENAME TO parents");
    assert_eq!(
        replicated.events(),
        ["ALTER TABLE \"p\" RENAME TO \"parents\""]
    );
    replicated.run("DROP TABLE c");
    assert_eq!(replicated.events(), ["DROP TABLE \"c\""]);
    replicated.run("DROP VIEW v");
    assert_eq!(replicated.events(), ["DROP VIEW \"v\""]);
    replicated.run("CREATE TABLE n(id INTEGER PRIMARY KEY AUTOINCREMENT, a)");
    replicated.run("INSERT INTO n(a) VALUES (1)");
    assert_eq!(
        replicated.events(),
        [
            "CREATE TABLE n(id INTEGER PRIMARY KEY AUTOINCREMENT, a)",
            "+n 1: 1|1"
        ]
    );
}

/// The procedure that SQLite documents for changes that ALTER TABLE cannot make.
#[test]
fn a_recreated_table() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE t(id INTEGER PRIMARY KEY, a)");
    replicated.run("CREATE INDEX i ON t(a)");
    replicated.run("INSERT INTO t VALUES (1, 'x'), (2, 'y')");
    replicated.events();
    replicated.run("BEGIN");
    replicated.run("CREATE TABLE new(id INTEGER PRIMARY KEY, a CHECK (a != 'z'))");
    replicated.run("INSERT INTO new SELECT * FROM t");
    replicated.run("DROP TABLE t");
    replicated.run("ALTER TABLE new RENAME TO t");
    replicated.run("CREATE INDEX i ON t(a)");
    replicated.run("COMMIT");
    assert_eq!(
        replicated.events(),
        [
            "DROP TABLE \"t\"",
            "CREATE TABLE \"t\"(id INTEGER PRIMARY KEY, a CHECK (a != 'z'))",
            "+t 1: 1|'x'",
            "+t 2: 2|'y'",
            "CREATE INDEX i ON t(a)",
        ]
    );
    replicated.run("BEGIN");
    replicated.run("ALTER TABLE t RENAME TO t_old");
    replicated.run("CREATE TABLE t(id INTEGER PRIMARY KEY, a CHECK (a != 'z'))");
    replicated.run("COMMIT");
    assert_eq!(
        replicated.events(),
        [
            "ALTER TABLE \"t\" RENAME TO \"t_old\"",
            "CREATE TABLE t(id INTEGER PRIMARY KEY, a CHECK (a != 'z'))",
        ]
    );
}

/// A reader can start at any state, or receive a whole database as in an import.
#[test]
fn a_reader_begins_anywhere() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE t(a)");
    replicated.run("INSERT INTO t VALUES (1), (2)");
    replicated.events();
    assert_eq!(
        replicated.all_from_nothing(),
        ["CREATE TABLE t(a)", "+t 1: 1", "+t 2: 2"]
    );
    assert_eq!(
        replicated.up_to(1).len(),
        3,
        "rows side by side are one place"
    );
    assert_eq!(replicated.up_to(0), ["Replaced"]);
    replicated.reset_reader();
    replicated.run("DELETE FROM t WHERE a = 1");
    assert_eq!(replicated.events(), ["-t 1: 1"]);
}

/// Small transactions in large databases read few pages, even when large values reuse the pages of others.
#[test]
fn what_is_read_is_what_was_written() {
    let mut replicated = Replicated::new(512);
    replicated.run("CREATE TABLE large(a, b)");
    replicated.run("CREATE TABLE t(id INTEGER PRIMARY KEY, a UNIQUE, b)");
    let numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000)";
    replicated.run(&format!(
        "INSERT INTO large {numbers} SELECT i, zeroblob(250) FROM n"
    ));
    for sql in [
        "INSERT INTO t VALUES (1, printf('%.*c', 900, 'x'), zeroblob(5000)), (2, 'y', zeroblob(3000))",
        "DELETE FROM t",
        "INSERT INTO t VALUES (3, printf('%.*c', 800, 'z'), zeroblob(4000)), (4, 'y', zeroblob(2000))",
        "UPDATE t SET b = b || x'01', a = a || 'a'",
    ] {
        replicated.run("BEGIN");
        replicated.run(sql);
        // Values move to other pages while there are free ones.
        replicated.run("UPDATE t SET b = b || x'02'");
        replicated.run("DELETE FROM t WHERE id = 1");
        replicated
            .run("INSERT OR IGNORE INTO t VALUES (1, printf('%.*c', 700, 'v'), zeroblob(4500))");
        replicated.run("COMMIT");
        let (read, written) = (replicated.read, replicated.written);
        assert!(
            read < 20 * written + 100,
            "{sql}: {read} read, {written} written"
        );
    }
    replicated.events();
}

/// A row whose generated column cannot be evaluated does not stop the feed.
#[test]
fn a_generated_column_may_make_no_sense() {
    let mut replicated = Replicated::new(4096);
    replicated.run("CREATE TABLE t(a)");
    replicated.run("INSERT INTO t VALUES ('{')");
    replicated.run("ALTER TABLE t ADD COLUMN b AS (json_extract(a, '$.b'))");
    assert!(replicated.rows_of("SELECT b FROM t").is_err());
    assert_eq!(replicated.all_from_nothing()[1..], ["+t 1: '{'|NULL"]);
}

/// A feed continues across an upgrade. Releases up to 0.1 stored WITHOUT ROWID tables by their key, and such tables are
/// rebuilt.
#[test]
fn tables_of_old_releases_are_recreated() {
    let mut record = Vec::new();
    encode(&[Value::Text(b"a"), Value::Integer(1)], &mut record);
    let state = |kind, text: &str| {
        let mut builder = Builder::new(Cursor::new(Vec::new()), 512).unwrap();
        let mut tree = builder.tree(kind);
        let row_id = (kind == Kind::Table).then_some(1);
        tree.push(row_id, &record).unwrap();
        let root = tree.finish().unwrap();
        let mut schema = ["table", "t", "t", "", text].map(|text| Value::Text(text.as_bytes()));
        schema[3] = Value::Integer(root.into());
        let file = builder.finish([schema], &Settings::default()).unwrap();
        Pages::new(&file.into_inner(), 512)
    };
    let old = "CREATE TABLE t(k PRIMARY KEY, v) WITHOUT ROWID";
    let new = "CREATE TABLE t(k NOT NULL, v, CONSTRAINT \"without rowid\" PRIMARY KEY (k))";
    let before = state(Kind::Index, old);
    let after = state(Kind::Table, new);
    assert_eq!(
        events(Reader::new(), &before, &after),
        ["DROP TABLE \"t\"", new, "+t: 'a'|1"]
    );
}
