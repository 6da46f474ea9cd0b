//! Error messages and codes, compared with SQLite's.
//!
//! `cases.sql` has several hundred failing statements, each with the error from stock SQLite.

use crate::support::{open, run};

/// Many applications match on codes or on whole messages.
#[test]
fn errors_match_sqlite() {
    let cases = include_str!("cases.sql");
    let mut differ = Vec::new();
    let (mut _directory, mut _database, mut session) = open();
    let mut lines = cases.lines().filter(|line| !line.is_empty()).peekable();
    while let Some(line) = lines.next() {
        if line.starts_with("--") {
            continue;
        }
        if line.starts_with('@') {
            (_directory, _database, session) = open();
            continue;
        }
        let (sql, sqlites) = line.split_once(" => ").unwrap_or((line, ""));
        let own = lines.peek().and_then(|next| next.strip_prefix("-- but: "));
        let wanted = own.unwrap_or(sqlites);
        let said = match run(&mut session, sql) {
            Ok(_) => String::new(),
            Err(error) => format!("{} {error}", error.code()),
        };
        if said != wanted {
            differ.push(format!("{sql}\n    {wanted}\n    {said}"));
        }
    }
    assert!(
        differ.is_empty(),
        "{} differ:\n{}",
        differ.len(),
        differ.join("\n")
    );
}
