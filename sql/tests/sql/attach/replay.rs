//! The recorded SQL cases, with their tables in an attached database.

use ferrolite_sql::Error;
use ferrolite_sql_text::lexer::Scanner;

use crate::recorded_cases::{case_files, query, read_cases};
use crate::support::{open, run};

/// One in this many cases runs, unless `FERROLITE_ALL_CASES` is set.
const SAMPLE: u32 = 16;

/// Returns the statements of the cases that contain none of the `excluded` texts.
fn cases(excluded: &[&str]) -> Vec<Vec<String>> {
    let step = std::env::var("FERROLITE_ALL_CASES").map_or(SAMPLE, |_| 1);
    let cases = case_files().into_iter().flat_map(|file| read_cases(&file));
    let texts = cases.map(|case| {
        let statements = case.statements.iter();
        Vec::from_iter(statements.map(|it| without_leading_comments(it["sql"].as_str().unwrap())))
    });
    let texts = texts.filter(|case| !case.iter().any(|sql| mentions(sql, excluded)));
    // New cases do not change which others are selected.
    let is_selected =
        |case: &Vec<String>| crc32fast::hash(case.concat().as_bytes()).is_multiple_of(step);
    texts.filter(is_selected).collect()
}

fn without_leading_comments(sql: &str) -> String {
    let first = Scanner::new(sql).next();
    sql[first.map_or(0, |token| token.start)..].to_owned()
}

fn mentions(sql: &str, texts: &[&str]) -> bool {
    let sql = sql.to_ascii_lowercase();
    texts.iter().any(|text| sql.contains(text))
}

/// Texts of statements whose result depends on the database's name, or varies.
const VARYING: [&str; 10] = [
    "rtreecheck",
    "vector_top_k",
    "main",
    "sqlite_",
    "random",
    "now",
    "current_",
    "explain",
    "table_list",
    "database_list",
];

fn differs(expected: &Result<Vec<String>, Error>, actual: &Result<Vec<String>, Error>) -> bool {
    expected.as_ref().ok() != actual.as_ref().ok()
}

#[test]
fn queries_through_an_attachment() {
    let (_directory, _main, mut reader) = open();
    let (mut compared, mut failures) = (0, Vec::new());
    for case in cases(&["temp", "case_sensitive_like", "column_names", "attach"]) {
        let (_directory, database, mut owner) = open();
        reader.set_attachment("aux", "a", Ok(&database)).unwrap();
        for sql in &case {
            let expected = query(&mut owner, sql);
            let is_query = ferrolite_sql_text::classify(sql).is_read_only
                && !mentions(sql, &["pragma"])
                || mentions(sql, &["info(", "_list("]) && !mentions(sql, &["create", "insert"]);
            let is_own = owner.in_transaction() || mentions(sql, &["changes", "last_insert"]);
            if !is_query || is_own || mentions(sql, &VARYING) {
                continue;
            }
            let actual = query(&mut reader, sql);
            compared += 1;
            if differs(&expected, &actual) {
                failures.push(format!("{sql}\n  {expected:?}\n  {actual:?}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    println!("{compared} queries");
    assert!(compared > 50, "too few cases were found");
}

#[test]
fn statements_in_a_private_database() {
    let (mut compared, mut failures) = (0, Vec::new());
    for case in cases(&[
        "temp",
        "main",
        "trigger",
        "virtual table",
        "where date(",
        "attach",
        "sqlite_s",
    ]) {
        let ((_first, _, mut plain), (_second, _, mut session)) = (open(), open());
        run(&mut session, "ATTACH ':memory:' AS aux").unwrap();
        for sql in &case {
            let prefixes = ["TABLE IF NOT EXISTS", "VIEW IF NOT EXISTS", "TABLE", "VIEW"];
            let mut prefixes = prefixes.iter().map(|it| format!("CREATE {it} "));
            let mut moved = sql.clone();
            if let Some(prefix) = prefixes.find(|it| sql.to_ascii_uppercase().starts_with(it)) {
                moved.insert_str(prefix.len(), "aux.");
            }
            let (expected, actual) = (query(&mut plain, sql), query(&mut session, &moved));
            if matches!(&actual, Err(error) if error.to_string().contains("attached database")) {
                break;
            }
            let is_of_main = mentions(sql, &["pragma"]) && !mentions(sql, &["info(", "_list("]);
            compared += 1;
            if !is_of_main && !mentions(sql, &VARYING) && differs(&expected, &actual) {
                failures.push(format!("{moved}\n  {expected:?}\n  {actual:?}"));
                break;
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    println!("{compared} statements");
    assert!(compared > 50, "too few cases were found");
}
