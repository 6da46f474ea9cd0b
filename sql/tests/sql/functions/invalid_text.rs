//! A statement fails where SQLite would compute text that is not valid UTF-8, unless the difference cannot show.

use super::replace_text;
use crate::support::{open, opened, play, run};

/// Expressions that are valid for the first row of `s`, and not for the second.
const CONVERSIONS: &[&str] = &[
    "CAST(b AS TEXT)",
    "length(CAST(b AS TEXT))",
    "length(b || '')",
    "length(b || b)",
    "lower(b)",
    "trim(b)",
    "trim('aé', b)",
    "replace(b, 'x', 'y')",
    "replace('aé', b, '')",
    "concat(b, 1)",
    "concat_ws(',', b, 1)",
    "printf('%s', b)",
    "printf('%.2s', e)",
    "format('%-5.*q', 2, e)",
    "strftime(b, 0)",
    "unicode(b)",
    "char(97, n)",
    "CAST(b AS TEXT) = e",
    "lower(b) < 'é'",
    "b || '' = b",
    "lower(b) = upper(b) COLLATE NOCASE",
    "typeof(b || '')",
    "'a' LIKE b",
    "b REGEXP 'a'",
    "unhex('61', b)",
    "quote(json_type('{}', CAST('$.' || b AS BLOB)))",
    "json_set('{}', CAST('$.' || b AS BLOB), 1)",
    "quote(json_extract('{' || (j -> 0) || ':1}', '$.a'))",
    "quote(json_extract('{}', '$.' || (j -> 0)))",
    "json_patch('{' || (j -> 0) || ':1}', '{\"a\":2}')",
    "(SELECT key FROM json_each('{' || (j -> 0) || ':1}'))",
    "(SELECT value FROM json_each(CAST('[\"' || b || '\"]' AS BLOB)))",
    "CAST(char(length(b) * 16 + 7) || b AS BLOB) ->> '$'",
    "(SELECT count(*) FROM (SELECT 1 FROM s AS i WHERE i.rowid <= s.rowid GROUP BY i.b || ':' || i.c))",
    "quote(json_type(CAST('{\"' || b || '\":1}' AS BLOB), '$.a' || char(65533)))",
    "j ->> 0",
    "json_extract(j, '$[0]')",
    "jsonb(j) ->> '$[0]'",
    "jsonb(CAST('\"' || b || '\"' AS BLOB))",
    "json(CAST('[\"' || b || '\"]' AS BLOB))",
    "(SELECT value FROM json_each(j))",
    "(SELECT max(atom) FROM json_tree(json_array(json(j))))",
    "(SELECT json_group_object(i.b, 1) FROM s AS i WHERE i.rowid = s.rowid)",
    "(SELECT group_concat(i.b) FROM s AS i WHERE i.rowid = s.rowid)",
    "(SELECT hex(group_concat(i.c, s.b)) FROM s AS i)",
];

#[test]
fn a_statement_that_computes_invalid_text_fails_and_is_undone() {
    for text in CONVERSIONS {
        play(&format!(
            r#"CREATE TABLE s(b, e, n, j, c)
            INSERT INTO s VALUES (x'61', 'éa', 233, '["\ud83d\ude00\\ud800"]', 0), (x'61ff', 'aé', 55296, '["a\uD83Db"]', 0)
            CREATE TABLE t(a UNIQUE)
            CREATE VIEW v AS SELECT a FROM t
            CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NEW.a); END
            CREATE TRIGGER h INSTEAD OF DELETE ON v BEGIN INSERT OR IGNORE INTO t SELECT {text} FROM s; END
            CREATE VIEW w AS SELECT {text} AS a FROM s
            CREATE VIRTUAL TABLE f USING fts5(a)
            BEGIN
            INSERT INTO t SELECT {text} FROM s => !not valid UTF-8
            INSERT INTO v SELECT {text} FROM s => !not valid UTF-8
            INSERT INTO f SELECT a FROM w => !not valid UTF-8
            UPDATE s SET c = {text} => !not valid UTF-8
            DELETE FROM s WHERE ({text}) IS NOT c + 7 => !not valid UTF-8
            INSERT INTO t SELECT {text} FROM s WHERE rowid = 1
            DELETE FROM v => !not valid UTF-8
            INSERT INTO t SELECT a FROM t WHERE true ON CONFLICT DO UPDATE SET a = (SELECT {text} FROM s WHERE rowid = 2) => !not valid UTF-8
            COMMIT
            CREATE TABLE u AS SELECT {text} FROM s => !not valid UTF-8
            CREATE TEMP TABLE u AS SELECT {text} FROM s => !not valid UTF-8
            SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM f), group_concat(c) FROM s => 1|0|0,0
            SELECT a FROM w => !not valid UTF-8
            SELECT c FROM s ORDER BY ({text}), c => !not valid UTF-8
            UPDATE s SET c = 1 RETURNING {text} => !not valid UTF-8
            PRAGMA integrity_check => ok"#
        ));
    }
}

/// The results are SQLite's.
#[test]
fn binary_data_can_be_searched_and_appended_to() {
    play(
        r#"CREATE TABLE t(b CHECK (trim(b) <> ''), c, g AS (lower(b)))
        INSERT INTO t VALUES (x'61ff', 0)
        UPDATE t SET c = hex(b), b = CAST(b || x'fe' AS BLOB) WHERE CAST(b AS TEXT) LIKE 'a%' RETURNING c, hex(b) => 61FF|61FFFE
        UPDATE t SET b = CAST(x'ff' || x'80' || b || 'é' || 1 AS BLOB) WHERE b GLOB 'a*' RETURNING hex(b) => FF8061FFFEC3A931
        UPDATE t SET c = hex('a' || x'c3' || b) || ' ' || instr(b, 'a') || instr(b, 'é') || instr('aé', x'a9') RETURNING c => 61C3FF8061FFFEC3A931 250
        UPDATE t SET c = x'c3' || x'a9' WHERE b || NULL IS NULL RETURNING c => é
        SELECT hex('a' || x'ff'), hex(CAST(x'ff' || 2 AS BLOB)) => 61FF|FF32
        INSERT INTO t VALUES (1, char(65533) || CAST(x'efbfbd' AS TEXT) || printf('%!.1s', 'éé'))
        INSERT INTO t SELECT value ->> 'a', value -> 'b' FROM json_each('[{"a":2,"b":"\ud800"}]') RETURNING b, c => 2|"\ud800"
        DELETE FROM t WHERE b || '' LIKE '%a%' RETURNING c => é
        PRAGMA integrity_check => ok"#,
    );
}

#[test]
fn queries_that_need_only_the_bytes_have_the_results_of_sqlite() {
    play(
        r#"CREATE TABLE t(id INTEGER PRIMARY KEY, b)
        INSERT INTO t VALUES (1, x'61ff'), (2, x'61fe'), (3, x'41ff20'), (4, 'aé'), (5, x'80c3a9ff')
        SELECT count(DISTINCT b || '-'), count(DISTINCT lower(trim(b))) FROM t => 5|4
        SELECT id FROM t WHERE CAST(b AS TEXT) = CAST(x'61ff' AS TEXT) => 1
        SELECT id FROM t WHERE lower(b) = 'aé' => 4
        SELECT hex(CAST(b AS TEXT)), hex(upper(b)), hex(CAST(rtrim(b) || 1 AS BLOB)), length(b) FROM t WHERE id = 3 => 41FF20|41FF20|41FF31|3
        SELECT id FROM t WHERE b LIKE 'a_' => 1 2 4
        SELECT id FROM t WHERE CAST(b AS TEXT) GLOB '?é?' => 5
        SELECT x'e2' || x'82' || x'ac', instr(x'8080c331', 1), octet_length('é' || x'ff') => €|3|3
        WITH m AS MATERIALIZED (SELECT id, b || '-' AS x FROM t) SELECT hex(x) FROM m WHERE id < 3 ORDER BY -id => 61FE2D 61FF2D
        SELECT hex(x) FROM (SELECT CAST(coalesce(b || '-', '') AS BLOB) AS x FROM t WHERE id < 3 GROUP BY 1) => 61FE2D 61FF2D
        SELECT j ->> 'a', j -> 'b', j ->> 'c' FROM (SELECT '{"a":"\\ud800\ud83d\ude00","b":"\ud800","c":["\ud800"]}' AS j) => \ud800😀|"\ud800"|["\ud800"]
        SELECT count(*), max(type) FROM json_each('["\ud800"]') => 1|text
        SELECT jsonb('["\ufffd�"]') ->> 0, x'4b133117ff' ->> 0 => ��|1"#,
    );
}

#[test]
fn joined_binary_data_is_returned_as_a_blob() {
    let (_directory, _database, mut session) = open();
    let mut ask = |sql: &str| run(&mut session, sql).unwrap();
    ask("CREATE TABLE t(id, b)");
    let (first, second) = (ask("SELECT x'ff2d'"), ask("SELECT x'fe2d'"));
    assert_ne!(first, second);
    assert_eq!(
        ask("INSERT INTO t VALUES (2, x'fe'), (1, x'ff') RETURNING b || '-'"),
        format!("{second} {first}")
    );
    assert_eq!(
        ask("SELECT b || '-' FROM t ORDER BY id"),
        format!("{first} {second}")
    );
}

#[test]
fn full_text_search_replaces_no_bytes() {
    play(
        "CREATE VIRTUAL TABLE f USING fts5(a, tokenize=ascii)
        CREATE VIRTUAL TABLE g USING fts4(a)
        CREATE VIRTUAL TABLE f_terms USING fts5vocab(f, row)
        CREATE VIRTUAL TABLE g_terms USING fts4aux(g)
        INSERT INTO f VALUES (x'6120ff20fe')
        INSERT INTO g VALUES (x'6120ff20fe')
        SELECT DISTINCT hex(term) FROM f_terms => 61 FE FF
        SELECT DISTINCT hex(term) FROM g_terms => 61 FE FF
        SELECT hex(a) FROM f('a') => 6120FF20FE
        SELECT hex(a) FROM f(x'ff') => !not valid UTF-8
        SELECT highlight(f, 0, '[', ']') FROM f('a') => !not valid UTF-8
        SELECT snippet(g) FROM g WHERE g MATCH 'a' => !not valid UTF-8",
    );
}

#[test]
fn no_index_gets_a_key_that_differs_from_sqlites() {
    play(
        "CREATE TABLE t(b)
        INSERT INTO t VALUES (x'61ff')
        CREATE INDEX i ON t(lower(b)) => !not valid UTF-8
        CREATE INDEX i ON t(b) WHERE length(trim(b)) > 1 => !not valid UTF-8
        DELETE FROM t
        CREATE INDEX i ON t(lower(b))
        INSERT INTO t VALUES (x'61ff') => !not valid UTF-8
        SELECT count(*) FROM t => 0",
    );
}

/// Such an index is imitated by replacing the text of another one, and rebuilding it.
#[test]
fn rows_in_an_index_of_an_earlier_release_can_be_changed_and_deleted() {
    for key in [
        "(lower(b))",
        "(hex(trim(b)))",
        "(b || c)",
        "(g)",
        "(c) WHERE trim(b) <> ''",
    ] {
        const OLD: &str = "(c) WHERE c = c OR c IS NULL";
        let (directory, database, mut session) = open();
        for sql in [
            "CREATE TABLE t(b, c, d, g AS (upper(b)))",
            &format!("CREATE INDEX i ON t{OLD}"),
            "INSERT INTO t VALUES (x'61ff', 0, 0), (x'62ff', 0, 0), (x'63ff', 0, 0)",
        ] {
            run(&mut session, sql).unwrap();
        }
        drop(session);
        replace_text(&directory, &database, OLD, key);
        let mut session = opened(&directory).connect().unwrap();
        let mut ask = |sql: &str| {
            run(&mut session, sql).unwrap_or_else(|error| panic!("{key}, {sql}: {error}"))
        };
        ask("REINDEX i");
        ask("UPDATE t SET d = 1");
        ask("UPDATE t SET b = hex(b) WHERE rowid = 1");
        ask("DELETE FROM t WHERE rowid = 2");
        assert_eq!(ask("SELECT hex(b) FROM t"), "36314646 63FF");
        assert_eq!(ask("PRAGMA integrity_check"), "ok");
    }
}

#[test]
fn a_key_of_joined_bytes_is_the_same_in_every_statement() {
    play(
        "CREATE TABLE t(a, b)
        CREATE INDEX i ON t(CAST(a || b AS BLOB), hex(a || b || a)) WHERE a <> ''
        INSERT INTO t VALUES ('a', x'ff'), ('b', x'ff'), ('c', x'fe')
        UPDATE t SET b = x'80' WHERE a = 'a'
        DELETE FROM t WHERE a = 'b'
        SELECT a FROM t WHERE a <> '' AND CAST(a || b AS BLOB) IN (x'6180', x'62ff') => a
        PRAGMA integrity_check => ok",
    );
}

#[test]
fn binary_data_can_be_appended() {
    play(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, b BLOB NOT NULL UNIQUE CHECK (length(b) < 99))
        CREATE TABLE log(b)
        CREATE TRIGGER g AFTER UPDATE ON t BEGIN INSERT INTO log VALUES (OLD.b || NEW.b); END
        INSERT INTO t VALUES (1, x'')
        UPDATE t SET b = b || x'01'
        UPDATE t SET b = b || x'ff' RETURNING hex(b), typeof(b) => 01FF|blob
        UPDATE t SET b = CASE WHEN id THEN x'80' || coalesce(b, x'') || x'00' END
        INSERT INTO t VALUES (1, x'fe') ON CONFLICT (id) DO UPDATE SET b = b || excluded.b
        INSERT INTO t SELECT 2, b || x'fd' FROM t ORDER BY b || x'fd'
        SELECT hex(b) FROM t ORDER BY id => 8001FF00FE 8001FF00FEFD
        SELECT hex(b) FROM log WHERE rowid = 2 => 0101FF
        CREATE INDEX doubled ON t(b || b) => !not valid UTF-8
        CREATE INDEX doubled ON t(CAST(b || b AS BLOB))
        UPDATE t SET b = b || x'fc'
        DELETE FROM t WHERE id = 2
        PRAGMA integrity_check => ok",
    );
}
