//! No write stores U+FFFD in place of the bytes of a blob. SQLite stores those bytes.

use crate::support::play;

#[test]
fn a_write_that_would_store_replaced_bytes_is_undone() {
    for text in [
        "CAST(b AS TEXT)",
        "b || ''",
        "lower(b)",
        "trim(b)",
        "replace(b, 'x', 'y')",
        "concat(b, 1)",
        "concat_ws(',', b, 1)",
        "printf('%s', b)",
        "(SELECT group_concat(i.b) FROM s AS i WHERE i.rowid = s.rowid)",
    ] {
        play(&format!(
            "CREATE TABLE s(b, c)
            INSERT INTO s VALUES (x'61', 0), (x'61ff', 0)
            CREATE TABLE t(a UNIQUE)
            CREATE VIEW v AS SELECT a FROM t
            CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NEW.a); END
            CREATE VIRTUAL TABLE f USING fts5(a)
            BEGIN
            INSERT INTO t SELECT {text} FROM s => !not valid UTF-8
            INSERT INTO v SELECT {text} FROM s => !not valid UTF-8
            INSERT INTO f SELECT {text} FROM s => !not valid UTF-8
            UPDATE s SET c = {text} => !not valid UTF-8
            COMMIT
            CREATE TABLE u AS SELECT {text} FROM s => !not valid UTF-8
            SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM f), group_concat(c) FROM s => 0|0|0,0
            PRAGMA integrity_check => ok"
        ));
    }
}

#[test]
fn binary_data_can_still_be_searched_and_indexed() {
    play(
        "CREATE TABLE t(b, c)
        CREATE INDEX i ON t(lower(b))
        INSERT INTO t VALUES (x'61ff', 0)
        UPDATE t SET c = hex(b), b = CAST(b || x'fe' AS BLOB) WHERE CAST(b AS TEXT) LIKE 'a%' RETURNING c, hex(b) => 61FF|61FFFE
        INSERT INTO t VALUES (1, char(65533) || CAST(x'efbfbd' AS TEXT))
        DELETE FROM t WHERE b || '' LIKE 'a%' RETURNING c => 61FF
        PRAGMA integrity_check => ok",
    );
}
