//! Definitions of vector indexes, their checks, and `vector_top_k`.

use ferrolite_sql::convert::{ConversionOptions, Progress, Target, convert};

use crate::support::{opened, play, run};

fn with_items(script: &str) {
    play(&format!("
        CREATE TABLE t(n INTEGER PRIMARY KEY, tag, e F32_BLOB(2))
        INSERT INTO t VALUES (1, 'a', vector('[1,0]')), (2, 'b', vector('[9,9]')), (3, 'a', NULL), (4, 'b', '[0,2]')
        CREATE INDEX IF NOT EXISTS i ON t (libsql_vector_idx(e));
        {script}"));
}

#[test]
fn queries() {
    with_items("
        SELECT rowid, * FROM vector_top_k('i', '[1,2]', 9223372036854775807) => 2|2 4|4 1|1
        SELECT count(*) FROM vector_top_k('main.I', '[1,2]', 0) => 0
        SELECT n, tag FROM vector_top_k('i', vector('[1,2]'), 2.0) JOIN t ON t.rowid = id => 2|b 4|b
        SELECT n FROM vector_top_k('i', '[1,2]', CAST('3' AS INTEGER)) top JOIN t ON top.rowid = t.rowid => 2 4 1
        SELECT n FROM t JOIN vector_top_k('i', '[1,2]', 3) v ON n = v.id => 2 4 1
        SELECT n FROM vector_top_k('i', '[1,2]', 3) LEFT JOIN t ON n = id WHERE tag = 'b' => 2 4
        SELECT n FROM t WHERE n IN vector_top_k('i', '[1,2]', 1) => 2
        SELECT n, id FROM t, vector_top_k('i', t.e, 2) WHERE e NOT NULL AND id <> n => 1|2 2|1 4|2
        SELECT (SELECT count(*) FROM vector_top_k('i', '[1,1]', n)) FROM t => 1 2 3 3
        CREATE VIEW best AS SELECT id FROM vector_top_k('i', '[1,2]', 1)
        CREATE TRIGGER tagged AFTER INSERT ON t BEGIN UPDATE t SET tag = (SELECT group_concat(id) FROM vector_top_k('i', new.e, 2)) WHERE n = new.n; END
        BEGIN
        INSERT INTO t(e) VALUES ('[1,2]')
        SELECT n, tag FROM t, best WHERE n = id => 5|5,2
        ROLLBACK
        DELETE FROM t WHERE n IN best RETURNING n => 2
        SELECT * FROM vector_top_k('i', '[1]', 1) => !vector index(search): dimensions are different: 1 != 2
        SELECT * FROM vector_top_k('i', vector64('[1,2]'), 1) => !vector type differs from column type: 2 != 1
        SELECT * FROM vector_top_k('i', '[1,2]', -1) => !must be a non-negative integer
        SELECT * FROM vector_top_k('i', '[1,2]', 1.5) => !but float value were provided
        SELECT * FROM vector_top_k('i', '[1,2]') => !got 2 parameters, expected 3
        SELECT * FROM vector_top_k('j', '[1,2]', 1) => !no vector index j
        SELECT count(*) FROM pragma_table_list WHERE name LIKE 'vector%' => 0
    ");
}

#[test]
fn every_write_is_checked() {
    let writes = [
        "INSERT INTO t(e) VALUES (vector('[1,1]')), (vector('[1]'))",
        "INSERT OR IGNORE INTO t(e) VALUES ('[1]')",
        "REPLACE INTO t VALUES (1, 'x', vector('[1]'))",
        "INSERT INTO t SELECT * FROM other",
        "INSERT INTO t(n) VALUES (1) ON CONFLICT DO UPDATE SET e = vector('[1]')",
        "UPDATE t SET e = iif(n = 4, vector('[1]'), NULL)",
        "UPDATE t SET n = t.n + 100, e = other.e FROM other RETURNING 1",
        "DELETE FROM other",
    ];
    let writes = writes
        .map(|it| format!("{it} => !vector index(insert): dimensions are different: 1 != 2"))
        .join("\n");
    with_items(&format!(
        "
        CREATE TABLE other(n INTEGER PRIMARY KEY, tag, e F32_BLOB(2))
        INSERT INTO other VALUES (9, 0, vector('[1]'))
        CREATE TRIGGER moved AFTER DELETE ON other BEGIN INSERT INTO t(e) VALUES (old.e); END
        {writes}
        BEGIN
        INSERT INTO t(e) VALUES ('[-1,0]')
        {writes}
        CREATE INDEX j ON other(libsql_vector_idx(e)) => !dimensions are different: 1 != 2
        COMMIT
        CREATE INDEX j ON other(libsql_vector_idx(e)) => !dimensions are different: 1 != 2
        INSERT INTO t(e) VALUES (vector8('[1,2]')) => !vector type differs from column type: 4 != 1
        INSERT INTO t(e) VALUES (5) => !got INTEGER, expected TEXT or BLOB
        SELECT id FROM vector_top_k('i', '[1,2]', 9) => 2 4 1 5
        PRAGMA integrity_check => ok
    "
    ));
}

#[test]
fn partial_indexes_survive_schema_changes() {
    with_items(
        r#"
        DROP INDEX i
        INSERT INTO t VALUES (5, 'a', '[1]')
        create index main.[P] on `t`(LIBSQL_VECTOR_IDX("e", 'METRIC=L2', 'compress_neighbors=float8')) where lower(t.tag) = "b" or n = 1 and date('2020-01-01', n || ' days') not null -- note
        CREATE INDEX IF NOT EXISTS p ON t(libsql_vector_idx(e))
        INSERT INTO t VALUES (6, 'a', '[1,2]'), (7, NULL, x'00')
        UPDATE t SET tag = 'b' WHERE n = 5 => !dimensions are different
        SELECT id FROM vector_top_k('p', '[1,2]', 9) => 4 1 2
        ALTER TABLE t RENAME e TO "the vector"
        ALTER TABLE t RENAME tag TO label
        ALTER TABLE t RENAME TO u
        ALTER TABLE u DROP "the vector" => !error in index
        REINDEX
        ANALYZE
        VACUUM
        SELECT id FROM vector_top_k('p', '[1,2]', 9) => 4 1 2
        SELECT count(*), count("the vector") FROM u => 7|6
        UPDATE u SET label = 'B' => !dimensions are different
        PRAGMA integrity_check => ok
        DROP TABLE u
    "#,
    );
}

#[test]
fn kinds_of_tables_and_columns() {
    play("
        CREATE TABLE w(word TEXT PRIMARY KEY, source, e F32_BLOB(2) AS (trim(source))) WITHOUT ROWID
        CREATE INDEX wi ON w(libsql_vector_idx(e))
        INSERT INTO w VALUES ('east', '[1,0]'), ('north', '[0,1]')
        UPDATE w SET source = '[1]' => !dimensions are different
        SELECT id FROM vector_top_k('wi', vector('[1,2]'), 2) => north east
        CREATE TABLE t(rowid, g AS (1), unused)
        INSERT INTO t VALUES ('x', 0)
        ALTER TABLE t ADD e FLOAT32(1)
        ALTER TABLE t ADD d FLOAT32(1) DEFAULT '[1]'
        CREATE INDEX e ON t(libsql_vector_idx(e))
        CREATE INDEX d ON t(d) WHERE 0 AND 'libsql_vector_idx'
        INSERT INTO t(e) VALUES (vector('[1]'))
        SELECT id FROM vector_top_k('e', '[1]', 9) UNION ALL SELECT id FROM vector_top_k('d', '[1]', 9) => 2 1 2
        ALTER TABLE t DROP unused
        SELECT id FROM vector_top_k('e', '[1]', 9) => 2
    ");
    let types = ["32", "64", "16", "B16", "8", "1BIT"];
    play(
        &types
            .map(|name| {
                format!(
                    "
        CREATE TABLE t(a FLOAT{name}(2), b F{name}_BLOB ( 2 ))
        CREATE INDEX a ON t(libsql_vector_idx(a))
        CREATE INDEX b ON t(libsql_vector_idx(b))
        INSERT INTO t(b) VALUES (vector{name}('[1,-1]')), (vector{name}('[-1,1]'))
        SELECT id FROM vector_top_k('b', vector{name}('[-1,2]'), 2) => 2 1
        DROP TABLE t
    "
                )
            })
            .concat(),
    );
}

#[test]
fn a_temporary_table_hides_a_permanent_one() {
    with_items(
        "
        CREATE TEMP TABLE t(e F32_BLOB(1))
        CREATE INDEX temp.i ON t(libsql_vector_idx(e))
        INSERT INTO t VALUES ('[1]')
        INSERT INTO t VALUES ('[1,2]') => !dimensions are different: 2 != 1
        SELECT * FROM vector_top_k('i', '[1]', 1) a, vector_top_k('main.i', '[1,2]', 1) b => 1|2
        DROP TABLE t
        SELECT * FROM vector_top_k('i', '[1,2]', 1) => 2
    ",
    );
}

#[test]
fn invalid_definitions() {
    play("
        CREATE TABLE t(a BLOB, e F32_BLOB(2), z FLOAT32(0))
        CREATE INDEX i ON t(libsql_vector_idx(a)) => !vector index: unexpected vector column type: BLOB
        CREATE INDEX i ON t(libsql_vector_idx(z)) => !must have non-zero dimension
        CREATE INDEX i ON t(libsql_vector_idx(b)) => !no such column: b
        CREATE INDEX i ON t(libsql_vector_idx()) => !must be a column token
        CREATE INDEX i ON t(libsql_vector_idx(\"b\")) => !must be a column token
        CREATE INDEX i ON t(a, libsql_vector_idx(e)) => !exactly one column
        CREATE INDEX i ON t(libsql_vector_idx(e, 1)) => !must be strings
        CREATE INDEX i ON t(libsql_vector_idx(e, 'metric=dot')) => !'metric=dot': invalid parameter
        CREATE TABLE w(a, b, e F32_BLOB(2), PRIMARY KEY (a, b)) WITHOUT ROWID
        CREATE INDEX i ON w(libsql_vector_idx(e)) => !composite primary key
    ");
}

#[test]
fn a_file_of_libsql_is_converted() {
    let directory = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "a"].map(|name| directory.path().join(name));
    std::fs::write(&from, include_bytes!("../../fixtures/libsql.sqlite")).unwrap();
    let target = Target {
        page_size: 4096,
        schema_cookie: 1,
        schema_format: 4,
    };
    let refusal = convert(
        &from,
        &to,
        &target,
        &ConversionOptions::default(),
        &Progress::default(),
    );
    assert_eq!(refusal.unwrap(), None);
    let mut session = opened(&directory).connect().unwrap();
    for (sql, rows) in [
        (
            "SELECT name FROM sqlite_schema WHERE sql NOT NULL",
            "item Near word similar item_shadow",
        ),
        ("SELECT id FROM vector_top_k('near', '[1,1]', 9)", "4 2"),
        (
            "SELECT id FROM vector_top_k('similar', vector16('[1,2]'), 9)",
            "north east",
        ),
        ("PRAGMA integrity_check", "ok"),
    ] {
        assert_eq!(run(&mut session, sql).unwrap(), rows);
    }
    assert!(run(&mut session, "UPDATE item SET e = '[1]'").is_err());
}
