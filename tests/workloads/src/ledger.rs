//! Transactions that insert rows, some of which depend on the order of rowids, and their oracle.
//!
//! Each transaction has a number, which determines its statements, and which it adds to the [commit order](ORDER). SQLite runs the
//! committed ones in that order, with its own rowids. The [contents](CONTENTS), which have no rowids, must then be the same.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::Command;

/// Creates the tables. The statements can be repeated.
pub const SCHEMA: [&str; 12] = [
    "CREATE TABLE IF NOT EXISTS commits(id INTEGER PRIMARY KEY, numbers TEXT)",
    "CREATE TABLE IF NOT EXISTS ledger(id INTEGER PRIMARY KEY, amount, balance)",
    "CREATE TABLE IF NOT EXISTS purchase(id INTEGER PRIMARY KEY AUTOINCREMENT, number)",
    "CREATE TABLE IF NOT EXISTS line(purchase REFERENCES purchase, number, latest)",
    "CREATE TABLE IF NOT EXISTS item(id INTEGER PRIMARY KEY, number, batch, nth)",
    "CREATE TABLE IF NOT EXISTS till(id INTEGER PRIMARY KEY, total)",
    "CREATE TABLE IF NOT EXISTS receipt(total)",
    "CREATE TABLE IF NOT EXISTS audit(total)",
    "CREATE TRIGGER IF NOT EXISTS audited AFTER UPDATE ON till BEGIN INSERT INTO audit VALUES (new.total); END",
    "INSERT OR IGNORE INTO commits VALUES (0, '')",
    "INSERT OR IGNORE INTO ledger VALUES (1, 0, 0)",
    "INSERT OR IGNORE INTO till VALUES (0, 0)",
];

/// Returns the numbers of the committed transactions, as one text.
pub const ORDER: &str = "SELECT numbers FROM commits WHERE id = 0";

/// Returns all that must equal the serial run, as one text with a line for each row.
pub const CONTENTS: &str = "SELECT group_concat(row, char(10)) FROM (SELECT row FROM (
    SELECT 'ledger ' || row_number() OVER (ORDER BY id) || ': ' || amount || ' ' || balance AS row FROM ledger UNION ALL
    SELECT 'receipt ' || row_number() OVER (ORDER BY rowid) || ': ' || total FROM receipt UNION ALL
    SELECT 'audit ' || row_number() OVER (ORDER BY rowid) || ': ' || total FROM audit UNION ALL
    SELECT 'line ' || line.number || ': ' || p.number || ' ' || quote(latest) FROM line JOIN purchase p ON id = purchase UNION ALL
    SELECT 'item ' || number || ' ' || batch || ' ' || nth || ': ' || row_number() OVER (PARTITION BY number ORDER BY id) FROM item UNION ALL
    SELECT 'batch ' || number || ' ' || batch || ': ' || (max(id) - min(id)) FROM item GROUP BY number, batch) ORDER BY row)";

/// Returns the statements of a transaction, without BEGIN and COMMIT.
#[must_use]
pub fn statements(number: i64) -> Vec<String> {
    let mut rng = fastrand::Rng::with_seed(number.cast_unsigned());
    let kinds = BTreeSet::from([(); 3].map(|()| rng.u8(..8)));
    let commit = format!("UPDATE commits SET numbers = numbers || ' {number}' WHERE id = 0");
    kinds
        .into_iter()
        .flat_map(|kind| part(kind, number))
        .chain([commit])
        .collect()
}

fn part(kind: u8, number: i64) -> Vec<String> {
    let purchase = format!("INSERT INTO purchase(number) VALUES ({number})");
    let line = |of| format!("INSERT INTO line VALUES ({of}, {number}, NULL)");
    let items = |batch| {
        format!(
            "INSERT INTO item(number, batch, nth) SELECT {number}, {batch}, column1 FROM (VALUES (0), (-1), (-2))"
        )
    };
    let payment = format!("UPDATE till SET total = total + {number} WHERE id = 0");
    match kind {
        0 => vec![format!(
            "INSERT INTO ledger(amount, balance) SELECT {number}, balance + {number} FROM ledger ORDER BY id DESC LIMIT 1"
        )],
        1 => vec![purchase, line("(SELECT max(id) FROM purchase)")],
        2 => vec![purchase, line("last_insert_rowid()")],
        3 => vec![
            purchase,
            line("last_insert_rowid()"),
            format!(
                "UPDATE line SET latest = {number} WHERE purchase = (SELECT max(purchase) FROM line)"
            ),
        ],
        4 | 5 => vec![items(-i64::from(kind))],
        6 => vec![
            payment,
            "INSERT INTO receipt SELECT total FROM till WHERE id = 0".to_owned(),
        ],
        _ => vec![payment],
    }
}

/// Returns the statements of the serial run, for the result of [`ORDER`].
pub fn serial_run(order: &str) -> impl Iterator<Item = String> {
    let numbers = order.split_whitespace().filter_map(|it| it.parse().ok());
    SCHEMA
        .map(str::to_owned)
        .into_iter()
        .chain(numbers.flat_map(statements))
}

/// Returns the [`CONTENTS`] after the serial run in Python's SQLite.
///
/// # Errors
/// Returns an error if Python cannot be run, or fails.
pub fn contents_in_sqlite(order: &str) -> std::io::Result<String> {
    const RUN: &str = "import sqlite3, sys; db = sqlite3.connect(':memory:'); db.executescript(sys.stdin.read()); print(*db.execute(sys.argv[1]).fetchone(), end='')";
    let (input, mut script) = std::io::pipe()?;
    let mut python = Command::new("python3");
    let child = python
        .args(["-c", RUN, CONTENTS])
        .stdin(input)
        .stdout(std::process::Stdio::piped())
        .spawn()?;
    // The command has a copy of the pipe.
    drop(python);
    let written = serial_run(order).try_for_each(|sql| writeln!(script, "{sql};"));
    drop(script);
    let output = child.wait_with_output()?;
    match written.is_ok() && output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(std::io::Error::other("python3 has failed")),
    }
}

/// Compares two results of [`CONTENTS`].
///
/// # Errors
/// Returns the first difference.
pub fn compare(stored: &str, serial: &str) -> Result<(), String> {
    let mut rows = stored
        .lines()
        .chain(["nothing"])
        .zip(serial.lines().chain(["nothing"]));
    match rows.find(|(stored, serial)| stored != serial) {
        Some((stored, serial)) => Err(format!(
            "the database has {stored}, and a serial run {serial}"
        )),
        None => Ok(()),
    }
}
