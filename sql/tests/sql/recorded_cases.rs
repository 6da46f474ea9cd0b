//! The SQL cases of `tests/sql/*.sql`, compared with answers recorded from stock SQLite.
//!
//! `tests/sql/run` documents the cases and their marks, and `tests/sql/run --record` writes the recordings. The comparison is that of the
//! runner: types, integers, text, blobs, column names and declared types must be equal, and reals to 14 significant digits.
//! The other forms and the check of the exported file run only there, through a node.

use std::fs;
use std::path::{Path, PathBuf};

use ferrolite_sql::{
    Accumulator, Error, Function, FunctionKind, Functions, OwnedValue, Session, Step, ValueRef,
};
use serde_json::{Value, json};

use crate::support::{open, repetitions, run};

/// The number of cases that have no recorded answers: those with an `only where` condition that the recording SQLite does not meet, and
/// those marked `not recorded`.
const SKIPPED_CASES: usize = 10;

/// A case: its header line and the lines of its statements, as `tests/sql/recording.py` writes them.
pub struct Case {
    pub header: Value,
    pub statements: Vec<Value>,
}

impl Case {
    fn is_marked(&self, mark: &str, form: &str) -> bool {
        let forms = self.header[mark].as_array();
        forms.is_some_and(|forms| forms.iter().any(|marked| marked == form))
    }
}

/// How the engine's answer to a statement differs from SQLite's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Difference {
    /// Only SQLite fails.
    Accepted,
    /// Only the engine fails.
    Refused,
    OtherRows,
    OtherOrder,
    OtherNames,
    OtherTypes,
}

pub fn case_files() -> Vec<PathBuf> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/sql");
    let mut files: Vec<PathBuf> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "sql"))
        .collect();
    files.sort();
    files
}

/// Reads the recording of a file of cases. Panics if the file has changed since it was recorded.
pub fn read_cases(source: &Path) -> Vec<Case> {
    let stale = format!("{source:?} has no current recording; run tests/sql/run --record");
    let recording = source.with_file_name("recorded");
    let recording = recording.join(source.file_name().unwrap());
    let recording = fs::read_to_string(recording.with_extension("jsonl")).expect(&stale);
    let mut lines = recording
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let checksum = crc32fast::hash(&fs::read(source).unwrap());
    assert_eq!(lines.next().unwrap()["source_crc32"], checksum, "{stale}");
    let mut cases = Vec::new();
    for line in lines {
        if line["case"].is_string() {
            cases.push(Case {
                header: line,
                statements: Vec::new(),
            });
        } else {
            cases.last_mut().unwrap().statements.push(line);
        }
    }
    cases
}

fn real(number: f64) -> Value {
    json!({ "real": format!("{number:.13e}") })
}

fn encode(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => integer.into(),
        ValueRef::Real(number) => real(number),
        ValueRef::Text(text) => text.into(),
        ValueRef::Blob(blob) => {
            let digits: String = blob.iter().map(|byte| format!("{byte:02x}")).collect();
            json!({ "blob": digits })
        }
    }
}

/// Returns the rows that SQLite returned, each as a JSON string.
fn recorded_rows(statement: &Value) -> Vec<String> {
    let normalize = |value: &Value| match value["real"].as_str() {
        Some(digits) => real(digits.parse().unwrap()),
        None => value.clone(),
    };
    let rows = statement["rows"].as_array().into_iter().flatten();
    rows.map(|row| Value::from_iter(row.as_array().unwrap().iter().map(normalize)).to_string())
        .collect()
}

/// The result of a statement.
#[derive(Debug, Default)]
pub struct Answer {
    /// The rows, each as a JSON string. The column names come first, unless there are no rows.
    pub rows: Vec<String>,
    pub names: Vec<String>,
    pub types: Vec<Option<String>>,
}

/// Runs one statement and returns its [rows](Answer::rows).
pub fn query(session: &mut Session, sql: &str) -> Result<Vec<String>, Error> {
    answer(session, sql).map(|answer| answer.rows)
}

pub fn answer(session: &mut Session, sql: &str) -> Result<Answer, Error> {
    let mut answer = Answer::default();
    let rows = &mut answer.rows;
    let result = session.prepare(sql).and_then(|statement| {
        let Some(mut statement) = statement else {
            return Ok(());
        };
        if session.lacks_write_lock(&statement) {
            let lock = session.database().write_queue().try_take().unwrap();
            session.take_write_lock(lock);
        }
        while session.step(&mut statement)? == Step::Row {
            if rows.is_empty() {
                rows.push(json!(statement.columns().names).to_string());
            }
            rows.push(Value::from_iter(statement.row().map(encode)).to_string());
        }
        let columns = statement.columns();
        (answer.names, answer.types) = (columns.names.clone(), columns.declared.clone());
        Ok(())
    });
    session.settle(drop);
    result.map(|()| answer)
}

fn compare(statement: &Value, answer: &Result<Answer, Error>) -> Option<Difference> {
    let answer = match (answer, statement["error"].is_string()) {
        (Err(_), true) => return None,
        (Err(_), false) => return Some(Difference::Refused),
        (Ok(_), true) => return Some(Difference::Accepted),
        (Ok(_), false) if statement["any_rows"] == true => return None,
        (Ok(answer), false) => answer,
    };
    compare_rows(statement, answer.rows.clone()).or_else(|| compare_columns(statement, answer))
}

/// The recording has `names` only if there are no rows, and `types` only if a column has one.
fn compare_columns(statement: &Value, answer: &Answer) -> Option<Difference> {
    let listed = |member: &str| statement[member].as_array().cloned().unwrap_or_default();
    if answer.rows.is_empty() && listed("names") != answer.names {
        return Some(Difference::OtherNames);
    }
    let mut types = listed("types");
    types.resize(answer.types.len(), Value::Null);
    (json!(types) != json!(answer.types)).then_some(Difference::OtherTypes)
}

fn compare_rows(statement: &Value, mut rows: Vec<String>) -> Option<Difference> {
    let mut expected = recorded_rows(statement);
    if rows == expected {
        return None;
    }
    rows.sort();
    expected.sort();
    if rows != expected {
        return Some(Difference::OtherRows);
    }
    (statement["ordered"] == true).then_some(Difference::OtherOrder)
}

/// Runs a case on a new database. Returns a report if its differences are not those that its marks announce.
fn check_case(case: &Case, form: &str, prelude: &[&str]) -> Option<String> {
    let (_directory, _database, mut session) = open();
    for sql in prelude {
        run(&mut session, sql).unwrap();
    }
    let (mut differs, mut accepts, mut report) = (false, false, String::new());
    for statement in &case.statements {
        let answer = answer(&mut session, statement["sql"].as_str().unwrap());
        if let Some(difference) = compare(statement, &answer) {
            accepts |= difference == Difference::Accepted;
            differs |= difference != Difference::Accepted;
            report += &format!("\n  {difference:?}: {statement}\n    engine: {answer:?}");
        }
    }
    let mut passes = true;
    for (mark, is_observed) in [("differs", differs), ("accepts", accepts)] {
        passes &= case.is_marked(mark, form) == is_observed;
        if case.is_marked(mark, form) && !is_observed {
            report += &format!("\n  the line `-- {mark}` no longer applies; remove it");
        }
    }
    (!passes).then(|| format!("[{}]{report}", case.header["case"]))
}

/// Runs one in `every` cases.
fn check_form(form: &str, prelude: &[&str], every: usize) {
    let (skipped, cases): (Vec<Case>, Vec<Case>) = case_files()
        .iter()
        .flat_map(|file| read_cases(file))
        .partition(|case| case.header["skipped"].is_string());
    for Case { header, .. } in &skipped {
        println!("skipped {}: {}", header["case"], header["skipped"]);
    }
    let cases: Vec<Case> = cases.into_iter().step_by(every).collect();
    let failures: Vec<String> = cases
        .iter()
        .filter_map(|case| check_case(case, form, prelude))
        .collect();
    let (passed, failed) = (cases.len() - failures.len(), failures.len());
    println!(
        "{passed} passed, {failed} failed, {} skipped",
        skipped.len()
    );
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(passed > 0, "no cases were found");
    assert_eq!(skipped.len(), SKIPPED_CASES, "cases without answers");
}

#[test]
fn plain() {
    check_form("plain", &[], 1);
}

#[test]
fn unoptimized() {
    check_form(
        "unoptimized",
        &["PRAGMA ferrolite_optimizer = OFF"],
        repetitions(8, 1),
    );
}

/// `count()` as an application would define it.
struct Tally(i64);

impl Accumulator for Tally {
    fn step(&mut self, arguments: &[ValueRef<'_>]) -> Result<(), String> {
        self.0 += i64::from(arguments != [ValueRef::Null]);
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<OwnedValue, String> {
        Ok(OwnedValue::Integer(self.0))
    }
}

/// Each rule treats an application-defined aggregate like a built-in one: the cases pass with it in the place of `count()`.
#[test]
fn application_defined_aggregate() {
    let tally = Function::aggregate("tally", 0..=1, FunctionKind::Fast, || Box::new(Tally(0)));
    let functions = Functions::new(vec![tally]).unwrap();
    let is_window = |sql: &str| sql.to_ascii_lowercase().contains(" over");
    let (mut checked, mut failures) = (0, Vec::new());
    for mut case in case_files().iter().flat_map(|file| read_cases(file)) {
        let mut is_changed = false;
        for statement in &mut case.statements {
            let sql = statement["sql"].as_str().unwrap();
            // Window functions are not supported, and nor are functions in the definitions of tables and indexes.
            let calls_count = sql.contains("count(") && !sql.contains("account(");
            if calls_count && !is_window(sql) && !sql.starts_with("CREATE") {
                *statement =
                    serde_json::from_str(&statement.to_string().replace("count(", "tally("))
                        .unwrap();
                is_changed = true;
            }
        }
        if is_changed && !case.header["skipped"].is_string() {
            checked += 1;
            failures.extend(functions.provide(|| check_case(&case, "plain", &[])));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(checked > 100, "only {checked} cases were found");
}

#[test]
fn comparison_includes_columns() {
    let (_directory, _database, mut session) = open();
    run(&mut session, "CREATE TABLE t(a DATE)").unwrap();
    let answer = answer(&mut session, "SELECT a FROM t");
    for (recorded, difference) in [
        (json!({"names": ["a"], "types": ["DATE"]}), None),
        (
            json!({"names": ["(a)"], "types": ["DATE"]}),
            Some(Difference::OtherNames),
        ),
        (json!({"names": ["a"]}), Some(Difference::OtherTypes)),
    ] {
        assert_eq!(compare(&recorded, &answer), difference, "{recorded}");
    }
}

/// The comparison distinguishes types and large integers, and reports a statement that only SQLite refuses.
#[test]
fn comparison_is_exact() {
    let (_directory, _database, mut session) = open();
    for (literal, recorded, is_equal) in [
        ("1.0", json!({"real": "1"}), true),
        ("1.0", json!(1), false),
        ("1", json!({"real": "1"}), false),
        ("'1'", json!(1), false),
        ("x'61'", json!("a"), false),
        ("9007199254740993", json!(9_007_199_254_740_993_i64), true),
        ("9007199254740993", json!(9_007_199_254_740_992_i64), false),
    ] {
        let answer = answer(&mut session, &format!("SELECT {literal} AS v"));
        let difference = compare(&json!({"rows": [["v"], [recorded]]}), &answer);
        assert_eq!(difference.is_none(), is_equal, "{literal}");
        let difference = compare(&json!({"error": "refused"}), &answer);
        assert_eq!(difference, Some(Difference::Accepted));
    }
}
