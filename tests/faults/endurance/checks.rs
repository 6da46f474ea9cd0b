//! Final checks: the outcomes that the writers recorded are compared with the rows in the cluster and in a database
//! file.

use std::path::Path;
use std::process::Stdio;

use ferrolite_client::Client;
use ferrolite_harness::Result;
use ferrolite_harness::files::integrity_check;
use tokio::io::AsyncBufReadExt;
use tokio::process::Command;

use crate::writers::{Outcome, WriterLog, number, writer_and_index};

/// The maximum number of violations that are listed.
const MAX_REPORTED: usize = 5;

/// The number of rows found, in total and among those with an unknown outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) there: usize,
    pub(crate) unknown_and_there: usize,
}

/// Compares rows, supplied in rowid order, with the writers' logs.
pub(crate) struct Rows<'a> {
    logs: &'a [WriterLog],
    seen: Vec<Vec<bool>>,
    tally: Tally,
    last_rowid: i64,
    wrong: Vec<String>,
    wrong_in_all: usize,
}

impl<'a> Rows<'a> {
    pub(crate) fn new(logs: &'a [WriterLog]) -> Self {
        let none = |logs: &WriterLog| vec![false; logs.outcomes.len()];
        Self {
            logs,
            seen: logs.iter().map(none).collect(),
            tally: Tally::default(),
            last_rowid: 0,
            wrong: Vec::new(),
            wrong_in_all: 0,
        }
    }

    fn wrong(&mut self, what: String) {
        self.wrong_in_all += 1;
        if self.wrong.len() < MAX_REPORTED {
            self.wrong.push(what);
        }
    }

    /// Checks the next row.
    pub(crate) fn see(&mut self, rowid: i64, number: i64) {
        if rowid != self.last_rowid + 1 {
            let last = self.last_rowid;
            self.wrong(format!("row {rowid} follows row {last}"));
        }
        self.last_rowid = rowid;
        self.tally.there += 1;
        let found = writer_and_index(number).and_then(|(writer, index)| {
            let outcome = *self.logs.get(writer)?.outcomes.get(index)?;
            let seen = self.seen.get_mut(writer)?.get_mut(index)?;
            Some((outcome, std::mem::replace(seen, true)))
        });
        match found {
            None => self.wrong(format!("{number} in row {rowid} was never sent")),
            Some((_, true)) => self.wrong(format!("{number} is there twice, once in row {rowid}")),
            Some((Outcome::Refused, _)) => {
                self.wrong(format!("{number} in row {rowid} was refused"));
            }
            Some((Outcome::Unknown, _)) => self.tally.unknown_and_there += 1,
            Some((Outcome::Acknowledged(expected), _)) if expected != rowid => self.wrong(format!(
                "{number} is in row {rowid}, and its writer was told {expected}"
            )),
            Some((Outcome::Acknowledged(_), _)) => {}
        }
    }

    /// Finishes the check after the last row.
    ///
    /// # Errors
    /// Returns the violations found.
    pub(crate) fn end(mut self) -> Result<Tally, Vec<String>> {
        let (logs, seen) = (self.logs, std::mem::take(&mut self.seen));
        for (writer, (logs, seen)) in logs.iter().zip(&seen).enumerate() {
            for (index, (outcome, seen)) in logs.outcomes.iter().zip(seen).enumerate() {
                if let (Outcome::Acknowledged(rowid), false) = (outcome, seen) {
                    let number = number(writer, index);
                    self.wrong(format!(
                        "{number} was acknowledged as row {rowid}, and is lost"
                    ));
                }
            }
            let halves = seen
                .chunks_exact(2)
                .filter(|pair| pair.first() != pair.last());
            if logs.pairs && halves.count() > 0 {
                self.wrong(format!(
                    "halves of transactions of writer {writer} are there"
                ));
            }
        }
        if self.wrong_in_all == 0 {
            return Ok(self.tally);
        }
        let more = self.wrong_in_all - self.wrong.len();
        if more > 0 {
            self.wrong.push(format!("and {more} more"));
        }
        Err(self.wrong)
    }
}

/// Checks the rows in the cluster.
///
/// # Errors
/// Returns an error if the rows cannot be read. The inner error lists the violations.
pub(crate) async fn rows_of_cluster(
    client: &Client,
    logs: &[WriterLog],
) -> Result<Result<Tally, Vec<String>>> {
    let mut rows = Rows::new(logs);
    let all = "SELECT rowid, number FROM rows ORDER BY rowid";
    let mut stream = client.query_stream(all, ()).await?;
    while let Some((rowid, number)) = stream.next_as::<(i64, i64)>().await? {
        rows.see(rowid, number);
    }
    Ok(rows.end())
}

/// Checks the integrity and the rows of a database file with the `sqlite3` program.
///
/// # Errors
/// Returns an error if a check fails or the program cannot be run.
pub(crate) async fn stock_sqlite(path: &Path, logs: &[WriterLog]) -> Result<()> {
    integrity_check(path).await?;
    let mut child = Command::new("sqlite3")
        .arg("-readonly")
        .arg(path)
        .arg("SELECT rowid, number FROM rows ORDER BY rowid")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let out = child.stdout.take().ok_or("sqlite3 has no output")?;
    let mut lines = tokio::io::BufReader::new(out).lines();
    let mut rows = Rows::new(logs);
    while let Some(line) = lines.next_line().await? {
        let (rowid, number) = line.split_once('|').ok_or("sqlite3 prints no columns")?;
        rows.see(rowid.parse()?, number.parse()?);
    }
    rows.end().map_err(|wrong| wrong.join("; "))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use Outcome::{Acknowledged, Refused, Unknown};

    fn check(rows: &[(i64, i64)]) -> Result<Tally, Vec<String>> {
        let of = |outcomes: &[Outcome], pairs| WriterLog {
            outcomes: outcomes.to_vec(),
            pairs,
            ..WriterLog::default()
        };
        let logs = [
            of(&[Acknowledged(1), Unknown, Refused, Acknowledged(2)], false),
            of(&[Unknown, Unknown, Acknowledged(3), Acknowledged(4)], true),
        ];
        let mut seen = Rows::new(&logs);
        for (rowid, number) in rows {
            seen.see(*rowid, *number);
        }
        seen.end()
    }

    /// Each kind of violation is detected, and valid results pass.
    #[test]
    fn each_violation_is_detected() {
        let (one, two) = (number(0, 0), number(1, 0));
        let good = [(1, one), (2, one + 3), (3, two + 2), (4, two + 3)];
        let with = |more: &[(i64, i64)]| check(&[&good, more].concat());
        assert_eq!(with(&[]).map(|tally| tally.there), Ok(4));
        let tally = with(&[(5, one + 1)]).map(|tally| tally.unknown_and_there);
        assert_eq!(tally, Ok(1));
        assert!(with(&[(5, two), (6, two + 1)]).is_ok());
        for (what, wrong) in [
            ("refused", with(&[(5, one + 2)])),
            ("twice", with(&[(5, one)])),
            ("never sent", with(&[(5, one + 4)])),
            ("never sent", with(&[(5, -1)])),
            ("follows", with(&[(6, one + 1)])),
            ("halves", with(&[(5, two)])),
            ("lost", check(good.get(..3).unwrap_or_default())),
            (
                "was told",
                check(&[(1, one + 3), (2, one), (3, two + 2), (4, two + 3)]),
            ),
        ] {
            let wrong = wrong.err().unwrap_or_default().join("; ");
            assert!(wrong.contains(what), "{what}: {wrong}");
        }
    }
}
