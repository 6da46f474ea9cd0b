//! Conditions that an index serves: each statement needs few instructions, and returns the same rows as it does without
//! the rules for conditions.

use ferrolite_sql::{Session, Step, ValueRef};

use crate::support::{open, run};

const RULES: [&str; 12] = [
    "access_paths",
    "keyset_bound",
    "long_in_list",
    "normalize_conditions",
    "or_to_in",
    "partial_index_condition",
    "pattern_range",
    "ranges_for_join_order",
    "row_in_subquery",
    "row_value_conditions",
    "seek_past_rejected_rows",
    "stream_or_branches",
];

/// Reading all rows of one `kind` takes more than twice as many instructions.
const MAX_INSTRUCTIONS: u64 = 1_200;

const SCHEMA: &str = "
    CREATE TABLE t(id INTEGER PRIMARY KEY, kind INT, at INT, name TEXT COLLATE NOCASE, code TEXT, gone INT, token TEXT, note)
    CREATE INDEX t_kind ON t(kind, at)
    CREATE INDEX t_name ON t(name)
    CREATE INDEX t_code ON t(code DESC)
    CREATE INDEX t_upper ON t(upper(code))
    CREATE INDEX t_gone ON t(gone)
    CREATE INDEX t_token ON t(token) WHERE token IS NOT NULL
    INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000)
        SELECT i, i % 3, i / 3, 'Name' || i, 'c_' || i, iif(i % 500 = 0, i, NULL), 't' || i, NULL FROM n
    INSERT INTO t(id, kind, name, code) VALUES (3001, 1, CAST('nAME123' AS BLOB), CAST('c_123' AS BLOB))
    CREATE TABLE pair(kind INT, at INT)
    INSERT INTO pair VALUES (1, 700), (2, 30), (2, NULL)
    CREATE VIEW named AS SELECT id, name AS label FROM t
    CREATE TABLE request(at INT)
    CREATE TRIGGER mark AFTER INSERT ON request BEGIN UPDATE t SET note = 1 WHERE kind IN (1, 2) AND at = NEW.at; END";

fn session(further: &str) -> (tempfile::TempDir, Session) {
    let (directory, _, mut session) = open();
    let schema = SCHEMA.replace("\n        ", " ");
    for sql in schema.lines().chain([further]).filter(|it| !it.is_empty()) {
        run(&mut session, sql).unwrap();
    }
    (directory, session)
}

/// Runs a statement in a transaction that is rolled back. Returns its sorted rows and its number of instructions.
fn measure(session: &mut Session, sql: &str, values: &[ValueRef<'_>]) -> (Vec<String>, u64) {
    run(session, "BEGIN IMMEDIATE").unwrap();
    let mut statement = session.prepare(sql).unwrap().unwrap();
    statement.bind(values.iter().copied()).unwrap();
    let mut rows = Vec::new();
    while session.step(&mut statement).unwrap() == Step::Row {
        rows.push(format!("{:?}", statement.row().collect::<Vec<_>>()));
    }
    let instructions = statement.instructions();
    drop(statement);
    rows.push(run(session, "SELECT total(id) FROM t WHERE note").unwrap());
    run(session, "ROLLBACK").unwrap();
    rows.sort();
    (rows, instructions)
}

/// Checks each line of `statements`.
fn check(session: &mut Session, statements: &str, values: &[ValueRef<'_>]) {
    for sql in statements.lines().map(str::trim) {
        session.trace_rules(&RULES).unwrap();
        let (expected, before) = measure(session, sql, values);
        session.trace_rules(&[]).unwrap();
        let (rows, after) = measure(session, sql, values);
        assert_eq!(rows, expected, "{sql}");
        assert!(rows.len() > 1, "no rows: {sql}");
        assert!(
            after <= MAX_INSTRUCTIONS && 2 * after < before,
            "{after} instructions, and {before} without the rules: {sql}"
        );
    }
}

#[test]
fn a_prefix_finds_strings_and_blobs() {
    let (_directory, mut session) = session("");
    check(
        &mut session,
        r"SELECT id FROM t WHERE name LIKE 'nAme123%'
        SELECT note FROM t WHERE name LIKE 'name123' ORDER BY name DESC
        SELECT id FROM named WHERE label LIKE 'name123_'
        SELECT note FROM t WHERE code GLOB 'c_123*'
        SELECT note FROM t WHERE code GLOB 'c_123*' OR name LIKE 'name2999%'
        SELECT note FROM t WHERE upper(code) GLOB 'C_123*'
        SELECT note FROM t WHERE name LIKE 'name123%' ORDER BY id LIMIT 20
        SELECT other.note FROM t AS other JOIN t ON t.id = other.id WHERE t.name LIKE 'name123%'
        DELETE FROM t WHERE code GLOB 'c_123[0-4]' RETURNING id",
        &[],
    );
    check(
        &mut session,
        "SELECT note FROM t WHERE name LIKE ?
        SELECT note FROM t WHERE name LIKE ? || '%'",
        &[ValueRef::Text("NAME123")],
    );
    run(&mut session, "PRAGMA case_sensitive_like = ON").unwrap();
    let escaped = r"SELECT note FROM t WHERE code LIKE 'c\_123%' ESCAPE '\'";
    check(&mut session, escaped, &[]);
}

#[test]
fn a_condition_on_a_later_column_skips_rows() {
    let (_directory, mut session) = session("");
    check(
        &mut session,
        "SELECT note FROM t WHERE kind IN (1, 2) AND at > 995
        SELECT id FROM t WHERE kind IN (1, 2) AND at < 100 ORDER BY at DESC, id LIMIT 4
        SELECT note FROM t WHERE (kind = 1 OR kind = 2) AND at BETWEEN 500 AND 502
        SELECT note FROM t WHERE kind = 1 AND at IN (5, '500', NULL, 900.0) ORDER BY at DESC
        SELECT note FROM t WHERE kind = 1 AND at IN (1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 500, 900)
        SELECT note FROM t WHERE kind = 2 AND at IN (SELECT value FROM json_each('[7, 800]'))
        SELECT note FROM t WHERE (kind, at) IN (VALUES (1, 700), (2, 30))
        SELECT note FROM t WHERE (kind, at) IN (SELECT kind, at FROM pair)
        SELECT t.id FROM pair LEFT JOIN t ON t.kind IN (0, 1) AND t.at = pair.at WHERE t.at IS NOT 30
        SELECT id FROM t WHERE gone IS NULL AND id > 2990
        SELECT count(*) FROM t WHERE gone IS NOT NULL
        UPDATE t SET at = at + 1 WHERE kind IN (1, 2) AND at > 997 RETURNING id
        INSERT INTO request VALUES (800) RETURNING at",
        &[],
    );
}

#[test]
fn a_page_begins_at_its_key() {
    let (_directory, mut session) = session("");
    check(
        &mut session,
        "SELECT id FROM t WHERE (kind, at) > (1, 900) ORDER BY kind, at LIMIT 5
        SELECT id FROM t WHERE (kind, at, id) < (1, 100, 0) ORDER BY kind DESC, at DESC, id DESC LIMIT 5
        SELECT id FROM t WHERE kind > 1 OR kind = 1 AND at > 900 ORDER BY kind, at LIMIT 5
        SELECT id FROM t WHERE kind >= 1 AND (at > 900 OR 1 < kind) ORDER BY kind, at LIMIT 5
        SELECT id FROM t WHERE kind > 1 OR kind = 1 AND (at > 900 OR at = 900 AND id > 5) ORDER BY kind, at, id LIMIT 5",
        &[],
    );
    check(
        &mut session,
        "SELECT id FROM t WHERE kind < ? OR (kind = ? AND at < ?) ORDER BY kind DESC, at DESC LIMIT 5",
        &[ValueRef::Null, ValueRef::Text("1"), ValueRef::Integer(100)],
    );
}

#[test]
fn other_spellings_of_a_comparison_use_the_index() {
    let (_directory, mut session) = session("");
    check(
        &mut session,
        "SELECT note FROM t WHERE (name) = 'name7'
        SELECT note FROM t WHERE name COLLATE NOCASE IN ('name7', 'name8')
        SELECT note FROM t WHERE 'x' IS NULL OR 1 = 0 OR name = 'name7'
        SELECT note FROM t WHERE NOT (code <> 'c_7')
        SELECT note FROM t WHERE unlikely(gone = 500)
        SELECT note FROM t WHERE upper(code) IN ('C_7', 'C_8')
        SELECT note FROM t WHERE upper(code) IN (SELECT upper(value) FROM json_each(json_array('c_7', 'c_8')))
        SELECT note FROM t WHERE (kind, at) IS (1, NULL)
        SELECT note FROM t WHERE token = 't7'",
        &[],
    );
}

#[test]
fn a_range_is_preferred_to_a_scan() {
    let (_directory, mut session) = session("");
    check(
        &mut session,
        "SELECT gone FROM t WHERE id < 4
        SELECT count(*) FROM t WHERE gone IN (SELECT gone FROM t WHERE 2990 < id)
        SELECT note FROM t WHERE gone BETWEEN 2400 AND 2600 ORDER BY id LIMIT 5",
        &[],
    );
}

#[test]
fn an_or_of_several_indexes_stops_at_the_limit() {
    let (_directory, mut session) = session("");
    check(
        &mut session,
        "SELECT count(*) FROM (SELECT note FROM t WHERE gone = 500 OR kind = 1 LIMIT 5)
        SELECT (SELECT 1 FROM t WHERE t.kind = pair.kind OR t.gone = pair.at LIMIT 1) FROM pair",
        &[],
    );
}

#[test]
fn statistics_allow_a_skip_scan() {
    let (_directory, mut session) = session("ANALYZE");
    check(
        &mut session,
        "SELECT note FROM t WHERE at = 500
        DELETE FROM t WHERE at BETWEEN 500 AND 501 RETURNING id",
        &[],
    );
}
