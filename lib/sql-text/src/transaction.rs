//! Transaction control statements, and their effect on a transaction that was aborted.
//!
//! A transaction is *aborted* if it was rolled back without a request from its client. The client's next statements
//! were written for that transaction, so they must run neither in autocommit mode nor on a newer snapshot. They fail
//! until the client ends the transaction. COMMIT fails and also ends it, because drivers consider a transaction
//! finished once they have sent COMMIT, whatever the response, and reuse the connection.

use crate::lexer::Scanner;

/// A transaction control statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Control {
    /// `BEGIN`, in any mode.
    Begin,
    /// `COMMIT` or `END`.
    Commit,
    /// `ROLLBACK` of the whole transaction.
    Rollback,
    /// `SAVEPOINT name`.
    Savepoint(String),
    /// `RELEASE name`.
    Release(String),
    /// `ROLLBACK TO name`.
    RollbackTo(String),
}

impl Control {
    /// Recognizes the first statement of `sql` by its keywords. Also returns the offset after it.
    pub fn of(sql: &str) -> Option<(Self, usize)> {
        let mut tokens = Scanner::new(sql).skip_while(|token| token.is(";"));
        let first = tokens.next()?;
        if !first.is_any(&["begin", "commit", "end", "rollback", "savepoint", "release"]) {
            return None;
        }
        let (mut last, mut has_to, mut end) = (None, false, sql.len());
        for token in tokens {
            if token.is(";") {
                end = token.end();
                break;
            }
            has_to |= token.is("to");
            last = Some(token);
        }
        // In ROLLBACK TRANSACTION TO SAVEPOINT name, only the first and the last token are at fixed positions.
        let name = || last.map(|name| name.value().into_owned());
        let control = match first.text.to_ascii_lowercase().as_str() {
            "begin" => Self::Begin,
            "savepoint" => Self::Savepoint(name()?),
            "release" => Self::Release(name()?),
            "rollback" if has_to => Self::RollbackTo(name()?),
            "rollback" => Self::Rollback,
            _ => Self::Commit,
        };
        Some((control, end))
    }
}

/// Begins a transaction that does not hold the write lock.
pub const BEGIN_CONCURRENT: &str = "BEGIN CONCURRENT";

/// Replaces a deferred BEGIN. A transaction that cannot start as a concurrent one stays deferred.
pub const BEGIN_CONCURRENT_OR_DEFERRED: &str = "BEGIN CONCURRENT /* or deferred */";

/// The strongest BEGIN that a connection turns into [`BEGIN_CONCURRENT`]. BEGIN EXCLUSIVE always takes the lock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Concurrency {
    /// None.
    #[default]
    Off,
    /// BEGIN and BEGIN DEFERRED.
    Deferred,
    /// Also BEGIN IMMEDIATE.
    Immediate,
}

impl Concurrency {
    /// Parses a [name](Self::name), in any case, or a boolean.
    pub fn parse(value: &str) -> Option<Self> {
        match value.to_ascii_lowercase().as_str() {
            "off" | "0" | "false" | "no" => Some(Self::Off),
            "deferred" => Some(Self::Deferred),
            "immediate" | "on" | "1" | "true" | "yes" => Some(Self::Immediate),
            _ => None,
        }
    }

    /// Parses the option `concurrent` or `concurrent=VALUE`. Returns `None` for another option, and an error with an invalid value.
    pub fn of_option(option: &str) -> Option<Result<Self, String>> {
        let value = match option.strip_prefix("concurrent")? {
            "" => "on",
            rest => rest.strip_prefix('=')?,
        };
        let invalid = || format!("concurrent must be off, deferred or immediate, not {value:?}");
        Some(Self::parse(value).ok_or_else(invalid))
    }

    /// Returns the value of the setting.
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Deferred => "deferred",
            Self::Immediate => "immediate",
        }
    }

    /// If this setting converts the first statement of `sql`, returns its replacement and the offset after it.
    pub fn converts(self, sql: &str) -> Option<(&'static str, usize)> {
        if self == Self::Off {
            return None;
        }
        let mut tokens = Scanner::new(sql).skip_while(|it| it.is(";")).peekable();
        tokens.next_if(|it| it.is("begin"))?;
        let mode =
            tokens.next_if(|it| it.is("deferred") || self == Self::Immediate && it.is("immediate"));
        let begin = match mode.is_some_and(|it| it.is("immediate")) {
            true => BEGIN_CONCURRENT,
            false => BEGIN_CONCURRENT_OR_DEFERRED,
        };
        tokens.next_if(|it| it.is("transaction"));
        match tokens.next() {
            Some(end) => end.is(";").then(|| (begin, end.end())),
            None => Some((begin, sql.len())),
        }
    }
}

/// The outcome of a statement in an aborted transaction, where no statement runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outcome {
    /// The statement's effect is already in place.
    pub succeeds: bool,
    /// The statement ends the transaction.
    pub ends: bool,
}

/// The savepoints of a transaction that began with SAVEPOINT, and that therefore ends when that savepoint is released.
#[derive(Debug, Clone, Default)]
pub struct Savepoints {
    /// Empty after BEGIN, where no savepoint can end the transaction.
    names: Vec<String>,
    /// The client has rolled an aborted transaction back to its first savepoint.
    is_undone: bool,
}

impl Savepoints {
    /// Returns the name of the savepoint that began the transaction.
    pub fn outermost(&self) -> Option<&str> {
        self.names.first().map(String::as_str)
    }

    /// Returns whether a statement commits the transaction.
    pub fn commits(&self, control: &Control) -> bool {
        match control {
            Control::Release(name) => self.position(name) == Some(0),
            other => *other == Control::Commit,
        }
    }

    /// Records a statement that has succeeded. `was_open` is whether a transaction was open before it.
    pub fn ran(&mut self, control: &Control, was_open: bool) {
        if !was_open {
            *self = Self::default();
        }
        let kept = match control {
            Control::Savepoint(name) => {
                if !was_open || !self.names.is_empty() {
                    self.names.push(name.clone());
                }
                None
            }
            Control::Release(name) => self.position(name),
            Control::RollbackTo(name) => self.position(name).map(|position| position + 1),
            Control::Begin | Control::Commit | Control::Rollback => Some(0),
        };
        self.names.truncate(kept.unwrap_or(usize::MAX));
    }

    /// Returns the outcome of a statement after the transaction was aborted. `control` is `None` for other statements.
    pub fn in_aborted(&mut self, control: Option<&Control>) -> Outcome {
        let (succeeds, ends) = match control {
            Some(Control::Rollback) => (true, true),
            Some(control) if self.commits(control) => (self.is_undone, true),
            Some(Control::RollbackTo(name)) if self.position(name) == Some(0) => {
                self.is_undone = true;
                (true, false)
            }
            other => {
                // The RELEASE of a nested savepoint with the outermost one's name must not end the transaction.
                if let Some(control @ Control::Savepoint(_)) = other {
                    self.ran(control, true);
                }
                self.is_undone = false;
                (false, false)
            }
        };
        Outcome { succeeds, ends }
    }

    /// A name refers to the most recent savepoint with that name.
    fn position(&self, name: &str) -> Option<usize> {
        let mut names = self.names.iter();
        names.rposition(|known| known.eq_ignore_ascii_case(name))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn statements_are_recognized() {
        let name = || "a b".to_owned();
        for (sql, control) in [
            ("; /* ; */ Begin IMMEDIATE;", Control::Begin),
            ("END TRANSACTION;", Control::Commit),
            ("ROLLBACK TRANSACTION \"to\";", Control::Rollback),
            ("SAVEPOINT 'a b';", Control::Savepoint(name())),
            ("RELEASE SAVEPOINT [a b];", Control::Release(name())),
            ("ROLLBACK TO SAVEPOINT `a b`;", Control::RollbackTo(name())),
        ] {
            let script = format!("{sql} SELECT 1");
            assert_eq!(Control::of(&script), Some((control, sql.len())), "{sql}");
        }
        for sql in ["", "EXPLAIN COMMIT", "SELECT 1; COMMIT", "RELEASE"] {
            assert_eq!(Control::of(sql), None, "{sql}");
        }
    }

    /// In the outcomes, `+` is a success, `-` a failure, and `.` the end of the transaction.
    #[test]
    fn aborted_transactions_end_only_on_request() {
        for (before, after, expected) in [
            ("BEGIN", "SELECT 1; BEGIN; ROLLBACK", "--+."),
            ("BEGIN", "COMMIT", "-."),
            ("BEGIN; SAVEPOINT a", "ROLLBACK TO a; RELEASE a", "--"),
            ("SAVEPOINT a; SAVEPOINT b", "RELEASE b; RELEASE A", "--."),
            ("SAVEPOINT a", "ROLLBACK TO a; RELEASE a", "++."),
            ("SAVEPOINT a", "ROLLBACK TO a; DELETE FROM t; END", "+--."),
            ("SAVEPOINT a", "SAVEPOINT a; RELEASE a; ROLLBACK", "--+."),
            ("SAVEPOINT a; SAVEPOINT a; RELEASE a", "RELEASE a", "-."),
        ] {
            let control = |sql| Control::of(sql).map(|(control, _)| control);
            let mut savepoints = Savepoints::default();
            for (nth, sql) in before.split(';').enumerate() {
                savepoints.ran(&control(sql).unwrap(), nth > 0);
            }
            let mut outcomes = String::new();
            for sql in after.split(';') {
                let outcome = savepoints.in_aborted(control(sql).as_ref());
                outcomes.push(if outcome.succeeds { '+' } else { '-' });
                outcomes.extend(outcome.ends.then_some('.'));
            }
            assert_eq!(outcomes, expected, "{before} | {after}");
        }
    }
}
