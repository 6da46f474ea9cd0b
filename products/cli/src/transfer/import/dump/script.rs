//! Reading of a dump's statements. Its own transactions are checked for completeness and then removed.

use std::io::{BufRead, Read};

use crate::error::{Error, Result};
use crate::sql::dump::Loader;
use crate::sql::lexer::Scanner;
use crate::sql::{Splitter, Statement, TransactionEffect, classify};

/// The maximum length of a line or statement. The server would reject a longer statement.
const MAX_BYTES: usize = 256 << 20;

/// Adds the position in the dump to an error.
pub(super) fn located(name: &str, line: u64, error: Error) -> Error {
    Error::Script {
        script: name.to_owned(),
        line,
        source: Box::new(error),
    }
}

pub(super) struct Script<'n, R> {
    name: &'n str,
    reader: R,
    lossy: bool,
    splitter: Splitter,
    lines: u64,
    /// Whether the first line ends in CRLF. Line breaks in strings have then been converted too.
    has_crlf: bool,
    /// The line on which the open transaction began, and the savepoint that began it, if any.
    open: Option<(u64, Option<String>)>,
    /// Whether there was more than settings and comments.
    has_content: bool,
    has_replaced_text: bool,
    /// It has seen the removed statements. The caller passes it the others.
    pub(super) loader: Loader,
    pub(super) warnings: Vec<String>,
}

impl<'n, R: BufRead> Script<'n, R> {
    pub(super) fn new(name: &'n str, reader: R, lossy: bool) -> Self {
        Self {
            name,
            reader,
            lossy,
            splitter: Splitter::new(),
            lines: 0,
            has_crlf: false,
            open: None,
            has_content: false,
            has_replaced_text: false,
            loader: Loader::default(),
            warnings: Vec::new(),
        }
    }

    /// Returns the next statement to run, or `None` at the end of a complete dump.
    pub(super) fn next(&mut self) -> Result<Option<Statement>> {
        while let Some(statement) = self.read_statement()? {
            if self.track(&statement)? {
                return Ok(Some(statement));
            }
        }
        self.expect_committed(self.lines)?;
        match self.has_content {
            true => Ok(None),
            false => Err(Error::input(format!(
                "{} has no statements to import",
                self.name
            ))),
        }
    }

    fn refusal(&self, line: u64, message: impl Into<String>, advice: &str) -> Error {
        located(self.name, line, Error::advised(message, advice))
    }

    fn expect_committed(&self, line: u64) -> Result<()> {
        let Some((begun, _)) = self.open else {
            return Ok(());
        };
        let message =
            format!("the dump is truncated: the transaction of line {begun} has no COMMIT");
        Err(self.refusal(line, message, "create or copy the dump again"))
    }

    /// Tracks the dump's transactions, and returns whether the statement is to be run.
    fn track(&mut self, statement: &Statement) -> Result<bool> {
        let Statement { text, line } = statement;
        let mut words = Scanner::new(text).filter(|word| !word.is(";"));
        let Some(verb) = words.next() else {
            return Ok(false);
        };
        self.has_content |= !verb.is("pragma");
        if verb.is_any(&["begin", "commit", "end"]) {
            // Without its semicolon, the statement would swallow the next one.
            let mut rest =
                words.skip_while(|it| it.is_any(&["deferred", "immediate", "exclusive"]));
            if rest.next().is_some_and(|it| !it.is("transaction")) || rest.nth(1).is_some() {
                return Err(self.refusal(
                    *line,
                    format!("syntax error after {}", verb.text),
                    "add the missing semicolon",
                ));
            }
            if verb.is("begin") {
                self.expect_committed(*line)?;
            }
            self.loader.adapt(text);
            self.open = verb.is("begin").then_some((*line, None));
            return Ok(false);
        }
        if verb.is("rollback") && classify(text).transaction == TransactionEffect::Closes {
            let message = "the dump has a ROLLBACK, which marks it as incomplete";
            return Err(self.refusal(
                *line,
                message,
                "create it again, or change ROLLBACK to COMMIT",
            ));
        }
        if verb.is_any(&["savepoint", "release"]) {
            let name = words.last().map(|it| it.value().to_ascii_lowercase());
            if verb.is("savepoint") {
                self.open.get_or_insert((*line, name));
            } else {
                self.open.take_if(|(_, outermost)| *outermost == name);
            }
        }
        if !text.ends_with(';') {
            self.expect_committed(*line)?;
            self.warnings.push(format!(
                "line {line}: the last statement has no semicolon; check that the file is complete"
            ));
        }
        Ok(true)
    }

    fn read_statement(&mut self) -> Result<Option<Statement>> {
        loop {
            if let Some(statement) = self.splitter.next_statement() {
                return Ok(Some(statement));
            }
            let Some(line) = self.read_line()? else {
                return Ok(self.splitter.finish());
            };
            if self.splitter.is_pending() {
                self.splitter.push(&line);
            } else if line.trim_start().starts_with('.') {
                return Err(self.refusal(
                    self.lines,
                    "a dump cannot contain dot commands",
                    "run the script with ferrolite shell",
                ));
            } else if line.starts_with('#') || line.trim_end() == "\u{1a}" {
                // A comment, as in sqlite3, or the end-of-file mark that Windows' `copy` appends.
                self.splitter.push("\n");
            } else {
                // Concatenated files may each have a byte order mark.
                self.splitter.push(line.trim_start_matches('\u{feff}'));
            }
        }
    }

    fn read_line(&mut self) -> Result<Option<String>> {
        let mut bytes = Vec::new();
        let room = MAX_BYTES.saturating_sub(self.splitter.pending_bytes());
        let read = (&mut self.reader)
            .take(room as u64 + 1)
            .read_until(b'\n', &mut bytes);
        if read.map_err(Error::file("cannot read", self.name))? == 0 {
            return Ok(None);
        }
        self.lines += 1;
        let line = self.lines;
        if bytes.len() > room {
            return Err(self.refusal(
                line,
                "a line or statement is longer than 256 MiB",
                "import the SQLite file instead",
            ));
        }
        if bytes.contains(&0) {
            return Err(self.refusal(
                line,
                "the line contains a NUL byte",
                "create or copy the dump again",
            ));
        }
        if line == 1 && !bytes.ends_with(b"\n") && bytes.contains(&b'\r') {
            // The lines end in CR alone, which would not end a comment.
            bytes
                .iter_mut()
                .filter(|it| **it == b'\r')
                .for_each(|it| *it = b'\n');
        }
        self.has_crlf |= line == 1 && bytes.ends_with(b"\r\n");
        if self.has_crlf && bytes.ends_with(b"\r\n") {
            bytes.remove(bytes.len() - 2);
        }
        match String::from_utf8(bytes) {
            Ok(text) => Ok(Some(text)),
            Err(error) if self.lossy => {
                if !std::mem::replace(&mut self.has_replaced_text, true) {
                    self.warnings.push(format!("replaced invalid text with U+FFFD, first in line {line}"));
                }
                Ok(Some(String::from_utf8_lossy(error.as_bytes()).into_owned()))
            }
            Err(_) => Err(self.refusal(
                line,
                "the text is not valid UTF-8 or UTF-16",
                "name its encoding, as in --encoding windows-1252, or replace the invalid bytes with --lossy",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn read(dump: &[u8]) -> Result<String> {
        let mut script = Script::new("d", dump, false);
        let statements = std::iter::from_fn(|| script.next().transpose());
        statements
            .map(|it| it.map(|it| format!("{}{}", it.line, it.text)))
            .collect()
    }

    #[test]
    fn transactions_are_removed() {
        for (dump, expected) in [
            ("a;\n# it's\nb", "1a;3b"),
            (
                "a;\nBEGIN IMMEDIATE TRANSACTION;b;END;\n\u{feff}begin;c;commit",
                "1a;2b;3c;",
            ),
            (
                "SAVEPOINT s;ROLLBACK TO s;RELEASE S;",
                "1SAVEPOINT s;1ROLLBACK TO s;1RELEASE S;",
            ),
            ("a;\r\n'\r\n.';\r\n", "1a;2'\n.';"),
            ("a;\n'\r\n';\n", "1a;2'\r\n';"),
            ("a;-- b\rc;\r", "1a;2c;"),
        ] {
            assert_eq!(read(dump.as_bytes()).unwrap(), expected);
        }
    }

    #[test]
    fn incomplete_dumps_are_refused() {
        for (dump, expected) in [
            (&b"BEGIN;\na;\n"[..], "d line 2: the dump is truncated"),
            (b"BEGIN;\na('x", "d line 2: the dump is truncated"),
            (
                b"BEGIN;a;\nBEGIN;b;COMMIT;",
                "d line 2: the dump is truncated",
            ),
            (b"SAVEPOINT dump;a;", "d line 1: the dump is truncated"),
            (
                b"BEGIN;a;\nROLLBACK; -- due to errors",
                "d line 2: the dump has a ROLLBACK",
            ),
            (
                b"BEGIN TRANSACTION\nDELETE FROM t;COMMIT;",
                "d line 1: syntax error",
            ),
            (b"PRAGMA foreign_keys=OFF;\n", "d has no statements"),
            (b"a;\n'\xe9';", "d line 2: the text is not valid"),
            (b"a;\n.output x\n", "d line 2: a dump cannot contain dot"),
        ] {
            let error = read(dump).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
