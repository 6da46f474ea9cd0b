//! Test helpers: temporary databases, and scripts with expected results.

use std::fmt::Write as _;
use std::sync::Arc;

use ferrolite_pager::PageFile;
use ferrolite_sql::{Database, Error, Session, Statement, Step, ValueRef};
use ferrolite_wal::view::{NoPages, WalView};

/// Returns `full` if `FERROLITE_FULL_TESTS` is set, as in CI.
pub fn repetitions<T>(quick: T, full: T) -> T {
    std::env::var_os("FERROLITE_FULL_TESTS").map_or(quick, |_| full)
}

/// Creates a database and a session.
pub fn open() -> (tempfile::TempDir, Arc<Database>, Session) {
    let directory = tempfile::tempdir().unwrap();
    let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    let database = Database::open("a", file, view).unwrap();
    let session = database.connect().unwrap();
    (directory, database, session)
}

/// Checkpoints and closes the database, and opens its file again as the next leader would. The old sessions become
/// unusable.
pub fn reopened(directory: &tempfile::TempDir, database: &Arc<Database>) -> Arc<Database> {
    let lock = database.write_queue().try_take().unwrap();
    assert!(database.restart_wal(&lock).unwrap());
    database.close();
    opened(directory)
}

/// Opens the database file in `directory`.
pub fn opened(directory: &tempfile::TempDir) -> Arc<Database> {
    let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    Database::open("a", file, view).unwrap()
}

/// Runs one statement as a node does. Returns its rows, with `|` between values and a space between rows.
pub fn run(session: &mut Session, sql: &str) -> Result<String, Error> {
    let mut rows = String::new();
    let ran = session.prepare(sql).and_then(|statement| {
        let mut statement = statement.unwrap();
        if session.lacks_write_lock(&statement) {
            let lock = session
                .database()
                .write_queue()
                .try_take()
                .ok_or(Error::Busy)?;
            session.take_write_lock(lock);
        }
        while session.step(&mut statement)? == Step::Row {
            let separator = if rows.is_empty() { "" } else { " " };
            rows.push_str(separator);
            for (nth, value) in statement.row().enumerate() {
                let separator = if nth == 0 { "" } else { "|" };
                match value {
                    ValueRef::Null => write!(rows, "{separator}NULL"),
                    ValueRef::Integer(value) => write!(rows, "{separator}{value}"),
                    ValueRef::Real(value) => write!(rows, "{separator}{value}"),
                    ValueRef::Text(value) => write!(rows, "{separator}{value}"),
                    ValueRef::Blob(value) => write!(rows, "{separator}{value:?}"),
                }
                .unwrap();
            }
        }
        Ok(())
    });
    session.settle(drop);
    ran.map(|()| rows)
}

/// Runs a prepared statement that returns no rows, as a node does.
pub fn run_prepared(session: &mut Session, statement: &mut Statement) {
    if session.lacks_write_lock(statement) {
        session.take_write_lock(session.database().write_queue().try_take().unwrap());
    }
    assert_eq!(session.step(statement), Ok(Step::Done));
    statement.reset().unwrap();
    session.settle(drop);
}

/// Runs a script on a new database. Each line is a statement, optionally followed by `=>` and either its rows or `!`
/// and a part of its error message. The expected results are SQLite's unless noted otherwise.
pub fn play(script: &str) {
    let (_directory, database, mut session) = open();
    for line in script
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
    {
        let (sql, wanted) = line.split_once(" =>").unwrap_or((line, ""));
        let wanted = wanted.trim_start();
        let answer = run(&mut session, sql).unwrap_or_else(|error| format!("!{error}"));
        let fits = match wanted.strip_prefix('!') {
            Some(words) => answer.starts_with('!') && answer.contains(words),
            None => answer == wanted,
        };
        assert!(
            fits,
            "{sql}\n  {answer}\ninstead of\n  {wanted}\nin\n{script}"
        );
    }
    assert!(
        !database.has_stale_schema(),
        "others cannot go on after {script}"
    );
}

/// Runs the first statement of `sql`, removes it from `sql`, and returns its rows.
pub fn run_first(
    session: &mut Session,
    sql: &mut &str,
    with_columns: bool,
) -> Result<String, Error> {
    let mut statement = session.prepare(sql)?.unwrap();
    *sql = sql[statement.tail()..].trim_start();
    if session.lacks_write_lock(&statement) {
        let lock = session.database().write_queue().try_take().unwrap();
        session.take_write_lock(lock);
    }
    let mut rows = Vec::new();
    if with_columns {
        let columns = statement.columns();
        for (name, declared) in columns.names.iter().zip(&columns.declared) {
            let declared = declared.as_ref().map(|it| format!(" {it}"));
            rows.push(format!("<{name}{}>", declared.unwrap_or_default()));
        }
    }
    while session.step(&mut statement)? == Step::Row {
        let values = statement.row().map(|value| match value {
            ValueRef::Null => "NULL".to_owned(),
            ValueRef::Integer(value) => value.to_string(),
            ValueRef::Real(value) => format!("{value:?}"),
            ValueRef::Text(value) => format!("'{value}'"),
            ValueRef::Blob(value) => format!("{value:?}"),
        });
        rows.push(format!("({})", values.collect::<Vec<_>>().join(", ")));
    }
    Ok(if rows.is_empty() {
        "ok".to_owned()
    } else {
        rows.join(" ")
    })
}

/// Runs statements up to the first that fails. Returns their results, and whether all succeeded.
pub fn run_all(session: &mut Session, mut sql: &str, with_columns: bool) -> (String, bool) {
    let mut results = Vec::new();
    let mut is_ok = true;
    while is_ok && !sql.is_empty() {
        let result = run_first(session, &mut sql, with_columns);
        session.settle(drop);
        is_ok = result.is_ok();
        results.push(result.unwrap_or_else(|error| format!("error: {error}")));
    }
    (results.join("; "), is_ok)
}
