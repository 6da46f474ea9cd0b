//! The contents of `sqlite_schema`, compared with SQLite's.

use crate::support::{open, opened, play, reopened, run};

/// Applications search the schema for the text that they wrote.
#[test]
fn texts_and_names_are_as_written() {
    play(
        r#"CREATE TABLE IF NOT EXISTS main."VersionInfo" ( id  INTEGER PRIMARY KEY, "AppliedOn" TEXT UNIQUE /* when */ ) ;
        CREATE UNIQUE  INDEX  "IDX_Applied" ON versioninfo ( "AppliedOn" ) ;
        CREATE VIEW "AllVersions" AS  SELECT * FROM "VersionInfo" ;
        CREATE TRIGGER IF NOT EXISTS Seen AFTER INSERT ON versionInfo BEGIN  SELECT 1 ; END;
        SELECT type, name, tbl_name FROM sqlite_schema => table|VersionInfo|VersionInfo index|sqlite_autoindex_VersionInfo_1|VersionInfo index|IDX_Applied|VersionInfo view|AllVersions|AllVersions trigger|Seen|versionInfo
        SELECT sql FROM sqlite_schema WHERE type = 'table' => CREATE TABLE "VersionInfo" ( id  INTEGER PRIMARY KEY, "AppliedOn" TEXT UNIQUE /* when */ )
        SELECT sql || '.' FROM sqlite_schema WHERE name = 'IDX_Applied' => CREATE UNIQUE INDEX "IDX_Applied" ON versioninfo ( "AppliedOn" ) .
        SELECT sql FROM sqlite_schema WHERE type = 'view' => CREATE VIEW "AllVersions" AS  SELECT * FROM "VersionInfo"
        SELECT sql FROM sqlite_schema WHERE type = 'trigger' => CREATE TRIGGER Seen AFTER INSERT ON versionInfo BEGIN  SELECT 1 ; END
        CREATE TABLE IF NOT EXISTS versionINFO(a)
        DROP VIEW allversions
        DROP TRIGGER SEEN
        DROP INDEX idx_applied
        SELECT name FROM sqlite_schema => VersionInfo sqlite_autoindex_VersionInfo_1
        DROP TABLE versioninfo
        SELECT count(*) FROM sqlite_schema => 0"#,
    );
}

/// ALTER TABLE preserves constraint names and all other text that it need not change.
#[test]
fn altered_tables_keep_their_text() {
    play(
        r#"CREATE TABLE `Depot` (`id` INTEGER PRIMARY KEY, town VARCHAR(40) NULL, `data` TEXT CHECK (json_valid("data")), CONSTRAINT Once UNIQUE (town, `data`))
        CREATE TABLE c(d REFERENCES depot(id), CHECK (d<9))
        CREATE INDEX i ON Depot(town) WHERE town  IS NOT NULL AND town<>"x"
        CREATE VIEW v AS SELECT town  FROM depot
        ALTER TABLE `depot` ADD COLUMN `size`  DECIMAL(8, 2) ;
        SELECT sql FROM sqlite_schema WHERE name = 'Depot' => CREATE TABLE `Depot` (`id` INTEGER PRIMARY KEY, town VARCHAR(40) NULL, `data` TEXT CHECK (json_valid("data")), `size`  DECIMAL(8, 2), CONSTRAINT Once UNIQUE (town, `data`))
        SELECT name, type FROM pragma_table_info('depot') => id|INTEGER town|VARCHAR(40) data|TEXT size|DECIMAL(8, 2)
        ALTER TABLE depot RENAME COLUMN town TO City
        ALTER TABLE depot RENAME TO Store
        SELECT sql FROM sqlite_schema WHERE name = 'Store' => CREATE TABLE "Store" (`id` INTEGER PRIMARY KEY, City VARCHAR(40) NULL, `data` TEXT CHECK (json_valid("data")), `size`  DECIMAL(8, 2), CONSTRAINT Once UNIQUE (City, `data`))
        SELECT sql FROM sqlite_schema WHERE name = 'c' => CREATE TABLE c(d REFERENCES "Store"(id), CHECK (d<9))
        SELECT sql FROM sqlite_schema WHERE name = 'i' => CREATE INDEX i ON "Store"(City) WHERE City  IS NOT NULL AND City<>'x'
        SELECT sql FROM sqlite_schema WHERE name = 'v' => CREATE VIEW v AS SELECT City  FROM "Store"
        SELECT name, tbl_name FROM sqlite_schema WHERE type = 'index' => sqlite_autoindex_Store_1|Store i|Store
        ALTER TABLE store DROP COLUMN size
        SELECT sql FROM sqlite_schema WHERE name = 'Store' => CREATE TABLE "Store" (`id` INTEGER PRIMARY KEY, City VARCHAR(40) NULL, `data` TEXT CHECK (json_valid("data")), CONSTRAINT Once UNIQUE (City, `data`))"#,
    );
}

/// Dropping and renaming columns that refer to a parent, and renames that only change case.
#[test]
fn key_columns_are_dropped_and_renamed() {
    play(
        r#"PRAGMA foreign_keys = ON
        CREATE TABLE p(id INTEGER PRIMARY KEY)
        CREATE TABLE t(size, a REFERENCES p, b INT REFERENCES p(id) ON DELETE CASCADE NOT NULL, c, FOREIGN KEY (c) REFERENCES p)
        CREATE VIEW v AS SELECT SIZE, "no column" FROM t
        INSERT INTO p VALUES (1), (2)
        INSERT INTO t VALUES (7, 1, 2, 1)
        ALTER TABLE t RENAME size TO Size
        ALTER TABLE t DROP a
        ALTER TABLE t DROP c => !error in table t after drop column: unknown column "c" in foreign key definition
        CREATE INDEX i ON t(b)
        ALTER TABLE t DROP b => !column
        INSERT INTO t VALUES (8, 9, 1) => !FOREIGN KEY constraint failed
        BEGIN
        DROP INDEX i
        ALTER TABLE t DROP b
        SELECT sql FROM sqlite_schema WHERE name = 't' => CREATE TABLE t(Size, c, FOREIGN KEY (c) REFERENCES p)
        ROLLBACK
        INSERT INTO t VALUES (8, 9, 1) => !FOREIGN KEY constraint failed
        DELETE FROM p WHERE id = 2
        SELECT * FROM t =>
        SELECT sql FROM sqlite_schema WHERE name = 'v' => CREATE VIEW v AS SELECT Size, 'no column' FROM t
        ALTER TABLE t ADD d INT REFERENCES p NOT NULL DEFAULT 1
        INSERT INTO t VALUES (1, 1, 1, 1)
        ALTER TABLE t ADD e REFERENCES p DEFAULT 1 => !Cannot add a REFERENCES column with non-NULL default value"#,
    );
}

/// A default could name a parent that does not exist, so the table must be empty.
#[test]
fn a_new_reference_with_a_default_needs_an_empty_table() {
    for kind in ["TABLE", "TEMP TABLE"] {
        play(&format!(
            "PRAGMA foreign_keys = ON
            CREATE {kind} p(id INTEGER PRIMARY KEY)
            CREATE {kind} t(a)
            INSERT INTO t VALUES (1)
            ALTER TABLE t ADD COLUMN b DEFAULT 1 REFERENCES p => !Cannot add a REFERENCES column with non-NULL default value
            ALTER TABLE t ADD COLUMN b REFERENCES p
            DELETE FROM t
            ALTER TABLE t ADD COLUMN c DEFAULT 1 REFERENCES p"
        ));
    }
}

/// Migrations such as Django's and LXD's replace a table under `legacy_alter_table`.
#[test]
fn legacy_alter_table_keeps_the_old_name() {
    play(
        r#"CREATE TABLE t(a, CHECK (a > 0))
        CREATE TABLE log(a)
        CREATE TABLE child(t REFERENCES t(a))
        CREATE INDEX i ON t(a)
        CREATE VIEW v AS SELECT a FROM t
        CREATE TRIGGER g AFTER INSERT ON log BEGIN INSERT INTO t VALUES (new.a); END
        CREATE TRIGGER h AFTER INSERT ON t BEGIN SELECT a FROM v; END
        PRAGMA foreign_keys = OFF
        PRAGMA legacy_alter_table = ON
        ALTER TABLE t RENAME TO old
        SELECT sql FROM sqlite_schema => CREATE TABLE "old"(a, CHECK (a > 0)) CREATE TABLE log(a) CREATE TABLE child(t REFERENCES t(a)) CREATE INDEX i ON "old"(a) CREATE VIEW v AS SELECT a FROM t CREATE TRIGGER g AFTER INSERT ON log BEGIN INSERT INTO t VALUES (new.a); END CREATE TRIGGER h AFTER INSERT ON "old" BEGIN SELECT a FROM v; END
        CREATE TABLE new(a UNIQUE, b DEFAULT 2)
        INSERT INTO new(a) SELECT a FROM old
        DROP TABLE old
        BEGIN
        ALTER TABLE new RENAME TO t
        ROLLBACK
        ALTER TABLE new RENAME TO log => !there is already another table
        ALTER TABLE new RENAME TO t
        DROP TRIGGER g
        CREATE TRIGGER g AFTER INSERT ON log BEGIN INSERT INTO t(a) SELECT new.a FROM t UNION SELECT new.a; END
        INSERT INTO log VALUES (7)
        SELECT * FROM t => 7|2
        SELECT * FROM v => 7
        PRAGMA foreign_keys = ON
        ALTER TABLE t RENAME TO "T2"
        SELECT sql FROM sqlite_schema WHERE name = 'child' => CREATE TABLE child(t REFERENCES "T2"(a))
        ALTER TABLE t2 RENAME TO t
        PRAGMA legacy_alter_table = OFF
        ALTER TABLE t DROP b
        INSERT INTO log VALUES (8)
        SELECT * FROM v => 7 8"#,
    );
}

/// Applications see only their own tables and SQLite's, and find a table's counter under its name.
#[test]
fn autoincrement_makes_no_table_of_the_engine() {
    play(
        r#"CREATE TABLE "Item"(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE)
        CREATE TABLE part(id INTEGER, PRIMARY KEY (id AUTOINCREMENT))
        SELECT name FROM sqlite_schema => Item sqlite_autoindex_Item_1 sqlite_sequence part
        INSERT INTO item(name) VALUES ('a'), ('b')
        INSERT INTO part VALUES (7)
        SELECT * FROM sqlite_sequence => Item|2 part|7
        DELETE FROM item
        INSERT INTO "Item"(name) VALUES ('c')
        SELECT id FROM item => 3
        UPDATE sqlite_sequence SET seq = 10 WHERE name = 'Item'
        SELECT changes() => 1
        INSERT INTO ITEM(name) VALUES ('d')
        SELECT max(id) FROM item => 11
        ALTER TABLE item RENAME TO "Things"
        SELECT * FROM sqlite_sequence => Things|11 part|7
        DELETE FROM sqlite_sequence
        INSERT INTO things(name) VALUES ('e')
        SELECT * FROM sqlite_sequence => Things|12
        VACUUM
        SELECT name FROM sqlite_schema ORDER BY name => Things part sqlite_autoindex_Things_1 sqlite_sequence
        CREATE TABLE x(a TEXT PRIMARY KEY AUTOINCREMENT) => !AUTOINCREMENT is only allowed on an INTEGER PRIMARY KEY
        DROP TABLE things
        SELECT count(*) FROM sqlite_sequence => 0"#,
    );
}

/// A failed schema change leaves the schema and the enclosing transaction intact.
#[test]
fn a_change_that_fails_leaves_nothing() {
    play(
        r#"CREATE TABLE t(a, b)
        INSERT INTO t VALUES (1, 1), (1, 2)
        CREATE UNIQUE INDEX "I" ON t(a) => !UNIQUE
        BEGIN
        CREATE TABLE "U"(a)
        CREATE UNIQUE INDEX "I" ON t(a) => !UNIQUE
        ALTER TABLE t ADD COLUMN a => !duplicate column name
        COMMIT
        SELECT name FROM sqlite_schema => t U
        BEGIN
        ALTER TABLE "U" RENAME TO "V"
        ROLLBACK
        SELECT name, sql FROM sqlite_schema WHERE name <> 't' => U|CREATE TABLE "U"(a)
        SELECT * FROM u =>"#,
    );
}

/// A database with such names loads again after a restart or a leader change.
#[test]
fn what_is_stored_is_read_again() {
    let (directory, database, mut session) = open();
    for sql in [
        r#"CREATE TABLE "Item"(id INTEGER PRIMARY KEY AUTOINCREMENT, name VARCHAR(9) UNIQUE, x CHECK (x <> "no"))"#,
        r#"CREATE INDEX "ByName" ON item(name, "a" || x) WHERE x <> "a  'b'""#,
        r#"CREATE VIEW "Names" AS SELECT name, "is" FROM "Item""#,
        r#"CREATE TRIGGER "Grow" AFTER INSERT ON "Item" WHEN new.name = "a" BEGIN INSERT INTO item(name) VALUES ("z"); END"#,
        r#"INSERT INTO item(name) VALUES ('a')"#,
    ] {
        run(&mut session, sql).unwrap();
    }
    let all = "SELECT name, tbl_name, sql FROM sqlite_schema";
    let before = run(&mut session, all).unwrap();
    assert!(
        before.contains(r#"ON item(name, 'a' || x) WHERE x <> 'a  ''b'''"#),
        "{before}"
    );
    drop(session);
    let database = reopened(&directory, &database);
    let mut session = database.connect().unwrap();
    assert_eq!(run(&mut session, all).unwrap(), before);
    for (sql, answer) in [
        ("SELECT * FROM names", "a|is z|is"),
        ("INSERT INTO item(name, x) VALUES ('b', 'a')", ""),
        ("SELECT * FROM sqlite_sequence", "Item|3"),
        ("DROP VIEW names", ""),
        ("DROP TRIGGER grow", ""),
        ("ALTER TABLE item RENAME TO \"Other\"", ""),
        ("CREATE TABLE item(a UNIQUE)", ""),
        ("DROP INDEX byname", ""),
        (
            "SELECT name FROM sqlite_schema",
            "Other sqlite_autoindex_Other_1 sqlite_sequence item sqlite_autoindex_item_1",
        ),
    ] {
        assert_eq!(run(&mut session, sql).unwrap(), answer, "{sql}");
    }
}

/// The fixture, in WAL mode like a node's file, was exported from 0.3.0 while a voter was down, after `CREATE TABLE "Item"`, `CREATE INDEX "ByA"`, `CREATE VIEW "All"` and
/// `RENAME TO "Parts"`.
#[test]
fn lowercase_names_of_an_earlier_release_are_restored() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::copy(
        "tests/fixtures/lowercase-names.sqlite",
        directory.path().join("a"),
    )
    .unwrap();
    let database = opened(&directory);
    let mut session = database.connect().unwrap();
    let names = "SELECT name, tbl_name FROM sqlite_schema WHERE name <> 'sqlite_sequence'";
    let small = "item|item sqlite_autoindex_item_1|item bya|item all|all parts|parts";
    assert_eq!(run(&mut session, names).unwrap(), small);
    let counters = "SELECT * FROM sqlite_sequence";
    assert_eq!(run(&mut session, counters).unwrap(), "item|1");
    drop(session);

    let (lock, transactions) = database.migrate().unwrap().unwrap();
    assert_eq!(transactions.len(), 1);
    drop(lock);
    let mut session = database.connect().unwrap();
    let written = "Item|Item sqlite_autoindex_Item_1|Item ByA|Item All|All Parts|Parts";
    assert_eq!(run(&mut session, names).unwrap(), written);
    assert_eq!(run(&mut session, counters).unwrap(), "Item|1");
    run(&mut session, "INSERT INTO item(a) VALUES (2)").unwrap();
    assert_eq!(run(&mut session, counters).unwrap(), "Item|2");
    run(&mut session, r#"DROP TABLE "ITEM""#).unwrap();
    assert_eq!(run(&mut session, names).unwrap(), "All|All Parts|Parts");
    assert!(!database.has_stale_schema());
}

/// Databases written by the first release remain fully usable.
#[test]
fn a_released_database_can_be_used_in_full() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::copy("tests/fixtures/released.sqlite", directory.path().join("a")).unwrap();
    let database = opened(&directory);
    let (lock, transactions) = database.migrate().unwrap().unwrap();
    assert!(!transactions.is_empty());
    drop(lock);
    let mut session = database.connect().unwrap();
    for (sql, answer) in [
        (
            "SELECT type, name, tbl_name FROM sqlite_schema ORDER BY type, name",
            "index|IX_Author_Name|Author index|sqlite_autoindex_Author_1|Author index|sqlite_autoindex_Book_1|Book index|sqlite_autoindex_tag_1|tag table|Author|Author table|Book|Book table|log|log table|sqlite_sequence|sqlite_sequence table|tag|tag trigger|Seen|Author view|Shelf|Shelf",
        ),
        ("SELECT * FROM sqlite_sequence", "Author|3"),
        ("SELECT * FROM shelf", "1-1|Ann 1-2|Ann 2-1|Bo"),
        ("SELECT * FROM tag", "1-1|sea 1-2|sky"),
        ("SELECT id FROM author", "1 2 3"),
        ("DELETE FROM tag WHERE word = 'sky'", ""),
        ("UPDATE book SET price = 9 WHERE isbn = '1-1'", ""),
        ("DELETE FROM \"Author\" WHERE id = 2", ""),
        ("SELECT * FROM book", "1-1|1|9 1-2|1|3"),
        ("ALTER TABLE log RENAME TO \"Log\"", "!"),
        ("ALTER TABLE \"Author\" ADD COLUMN x", ""),
        ("PRAGMA integrity_check", "ok"),
    ] {
        let said = run(&mut session, sql).unwrap_or_else(|error| format!("!{error}"));
        assert!(
            said == answer || answer == "!" && said.starts_with('!'),
            "{sql}: {said}"
        );
    }
}

/// A session that was idle while another one changed the schema does not use stale views.
#[test]
fn views_are_never_stale() {
    let (_directory, database, mut one) = open();
    let mut other = database.connect().unwrap();
    for (now, sql) in [
        ("old", "CREATE VIEW v AS SELECT 'old' AS x"),
        ("new", "CREATE VIEW v AS SELECT 'new' AS x"),
    ] {
        run(&mut one, "DROP VIEW IF EXISTS v").unwrap();
        run(&mut one, sql).unwrap();
        assert_eq!(run(&mut other, "SELECT x FROM v").unwrap(), now);
    }
}

/// Regression test: the engine panicked when a session with a stale schema renamed a parent key column.
#[test]
fn a_table_is_altered_that_others_have_just_made() {
    let (_directory, database, mut one) = open();
    let mut other = database.connect().unwrap();
    run(&mut other, "SELECT 1").unwrap();
    for sql in [
        "CREATE TABLE parent(id INTEGER PRIMARY KEY, a)",
        "CREATE TABLE child(p TEXT REFERENCES parent(id))",
    ] {
        run(&mut one, sql).unwrap();
    }
    for (table, change) in [
        ("parent", "RENAME COLUMN id TO number"),
        ("parent", "RENAME TO parents"),
        ("parents", "DROP COLUMN a"),
        ("parents", "RENAME COLUMN number TO id"),
    ] {
        run(&mut other, &format!("ALTER TABLE {table} {change}")).unwrap();
        run(&mut one, "CREATE TABLE more(a)").unwrap();
        run(&mut one, "DROP TABLE more").unwrap();
    }
    let columns = "SELECT name FROM pragma_table_info('parents')";
    assert_eq!(run(&mut one, columns).unwrap(), "id");
}

#[test]
fn errors_and_plans_of_writes_have_the_declared_names() {
    let (_directory, _database, mut session) = open();
    let create = "CREATE TABLE t(Имя UNIQUE, oid NOT NULL)";
    for sql in [create, "INSERT INTO t VALUES (1, 1)"] {
        run(&mut session, sql).unwrap();
    }
    for (sql, expected) in [
        (
            "INSERT INTO t VALUES (1, 2)",
            "UNIQUE constraint failed: t.Имя",
        ),
        (
            "UPDATE t SET oid = NULL",
            "NOT NULL constraint failed: t.oid",
        ),
        (
            "EXPLAIN QUERY PLAN UPDATE t SET oid = 2 WHERE Имя = 1",
            "(Имя=?)",
        ),
    ] {
        let shown = run(&mut session, sql).unwrap_or_else(|error| error.to_string());
        assert!(shown.ends_with(expected), "{sql}: {shown}");
    }
}
