//! Refuses requests that would leave session state behind.
//!
//! Each request runs in a new session. Keeping sessions per TCP connection would not help: curl opens a connection for each request,
//! connection pools pick any of theirs, proxies share them between users, and the leader can change between two requests. So a
//! transaction, a setting or a temporary object ends with its request, and a client must never be led to believe otherwise.
//!
//! A request may create such state for its own statements. It is refused if it leaves a transaction open, or if it creates state
//! that none of its later statements uses, because that state can only be meant for another request. Only
//! [`foreign_keys`](super::foreign_keys), whose loss would delete rows, is carried over to the connection's later requests.

use std::collections::BTreeMap;

use ferrolite_sql_text::lexer::{TokenKind, tokens};
use ferrolite_sql_text::settings::{Affects, SETTINGS, Setting};
use ferrolite_sql_text::{classify, statements};
use ferrolite_wire::ErrorCode;

use super::foreign_keys::{self, ForeignKeys};
use super::request::Statements;
use crate::execution::sql::{self, FOREIGN_KEYS, is_on, unquoted};
use crate::failure::Failure;

const DEFER_FOREIGN_KEYS: &str = "defer_foreign_keys";

/// An upper bound of what the statements of `sql` add to a [`State`]: the names of savepoints and temporary objects.
pub(super) fn max_bytes(sql: &str) -> usize {
    let adds_name =
        |sql: &&str| sql::starts_with(sql, "savepoint") || sql::starts_with(sql, "create");
    let named = statements(sql).filter(adds_name);
    named.map(|sql| sql.len() + 128).sum()
}

/// The transaction that the server puts around a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wrapping {
    None,
    /// All statements after the leading PRAGMAs run in one transaction, which they may not end.
    Request,
}

/// Follows the session state of a request, statement by statement.
#[derive(Debug, Default)]
pub(super) struct State {
    /// The transaction around the request has begun.
    pub(super) is_wrapped: bool,
    /// A BEGIN is open.
    has_begun: bool,
    /// The open savepoints, and whether each has been rolled back to.
    savepoints: Vec<(String, bool)>,
    foreign_keys: foreign_keys::Setting,
    foreign_keys_off_by_default: bool,
    /// `PRAGMA foreign_keys = ON` was ignored because a transaction was open.
    has_ignored_on: bool,
    /// State that no statement has used so far.
    unused_settings: Vec<Setting>,
    unused_tables: BTreeMap<String, &'static str>,
    unused_trigger: Option<String>,
    has_unused_attachment: bool,
    /// The request creates state of any kind, so it needs a session of its own.
    pub(super) is_stateful: bool,
}

impl State {
    /// The state at the start of a request.
    pub(super) fn new(foreign_keys: ForeignKeys) -> Self {
        Self {
            foreign_keys: foreign_keys.setting,
            foreign_keys_off_by_default: foreign_keys.are_off_by_default,
            ..Self::default()
        }
    }

    /// Checks a whole request, before which its connection has left foreign keys on or off.
    pub(super) fn after(
        foreign_keys: ForeignKeys,
        request: &Statements,
        wrapping: Wrapping,
    ) -> Result<Self, Failure> {
        let mut state = Self::new(foreign_keys);
        for sql in request
            .iter()
            .flat_map(|sql_request| statements(sql_request.sql))
        {
            state.is_wrapped |= wrapping == Wrapping::Request && !sql::is_pragma(sql);
            state.step(sql)?;
        }
        state.finish()?;
        Ok(state)
    }

    /// Notes that the server has opened a transaction around the remaining statements.
    pub(super) fn wrap(&mut self) {
        self.is_wrapped = true;
    }

    /// The setting that is in effect. No statement changes it in the transaction around the request.
    pub(super) fn foreign_keys(&self) -> foreign_keys::Setting {
        self.foreign_keys
    }

    /// The setting for the connection's next request. An ignored `PRAGMA foreign_keys = ON` only ends an earlier OFF.
    pub(super) fn foreign_keys_left(&self) -> foreign_keys::Setting {
        match self.has_ignored_on {
            true => foreign_keys::Setting::Unset,
            false => self.foreign_keys,
        }
    }

    /// Accounts for the next statement.
    pub(super) fn step(&mut self, sql: &str) -> Result<(), Failure> {
        let Some(first) = tokens(sql).next() else {
            return Ok(());
        };
        let is = |keyword| first.is_keyword(sql, keyword);
        if is("pragma") {
            self.has_unused_attachment = false;
            return self.pragma(sql);
        }
        if is("begin") {
            // The engine reports a nested BEGIN.
            self.has_begun |= !self.in_transaction();
        } else if is("attach") {
            self.has_unused_attachment = true;
        } else if is("savepoint") {
            self.savepoints.push((last_name(sql), false));
        } else if is("release") {
            if let Some(position) = self.savepoint(sql) {
                self.savepoints.truncate(position);
            }
        } else if is("rollback") && tokens(sql).any(|token| token.is_keyword(sql, "to")) {
            if let Some(position) = self.savepoint(sql) {
                self.savepoints.truncate(position);
                self.savepoints.push((last_name(sql), true));
            }
        } else if is("commit") || is("end") || is("rollback") {
            return self.end_transaction();
        } else {
            self.use_state(sql, is("drop") || is("alter"))?;
            if is("create") {
                self.create(sql);
            }
            return Ok(());
        }
        self.is_stateful = true;
        Ok(())
    }

    /// Refuses what the end of the request would discard.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        const SAME_REQUEST: &str = "send it in the same request as the statements that need it";
        let is_open = |(_, is_used): &(String, bool)| !self.is_wrapped || !is_used;
        if self.has_begun || self.savepoints.iter().any(is_open) {
            return Err(refused(
                "a transaction or savepoint cannot outlast its request: end it in the same request, or use ?transaction",
            ));
        }
        if let Some(Setting { name, .. }) = self.unused_settings.first() {
            return Err(refused(format!(
                "PRAGMA {name} lasts for one request only: {SAME_REQUEST}"
            )));
        }
        if self.has_unused_attachment {
            return Err(refused(format!(
                "ATTACH lasts for one request only: {SAME_REQUEST}"
            )));
        }
        let table = self.unused_tables.iter().map(|(name, kind)| (name, *kind));
        let trigger = self.unused_trigger.iter().map(|name| (name, "trigger"));
        match table.chain(trigger).next() {
            Some((name, kind)) => Err(refused(format!(
                "temporary {kind} {name} lasts for one request only: use or drop it in the same request"
            ))),
            None => Ok(()),
        }
    }

    fn in_transaction(&self) -> bool {
        self.is_wrapped || self.has_begun || !self.savepoints.is_empty()
    }

    /// The position of the savepoint that a RELEASE or ROLLBACK TO names.
    fn savepoint(&self, sql: &str) -> Option<usize> {
        let name = last_name(sql);
        self.savepoints.iter().rposition(|(open, _)| *open == name)
    }

    fn end_transaction(&mut self) -> Result<(), Failure> {
        if self.is_wrapped {
            return Err(refused(
                "cannot commit or roll back: the whole request runs in one transaction, and no other is open",
            ));
        }
        if self.in_transaction() {
            self.use_foreign_keys();
        }
        self.has_begun = false;
        self.savepoints.clear();
        self.is_stateful = true;
        Ok(())
    }

    /// Counts the foreign key settings as used. Dumps set them around their transaction even if they contain no rows.
    pub(super) fn use_foreign_keys(&mut self) {
        self.unused_settings
            .retain(|setting| ![FOREIGN_KEYS, DEFER_FOREIGN_KEYS].contains(&setting.name));
    }

    fn pragma(&mut self, sql: &str) -> Result<(), Failure> {
        let Some((name, value)) = sql::pragma(sql) else {
            return Ok(());
        };
        if matches!(&*name, "integrity_check" | "quick_check") {
            self.unused_settings
                .retain(|setting| setting.name != "ignore_check_constraints");
        }
        let Some(setting) = SETTINGS.iter().find(|setting| setting.name == name) else {
            return Ok(());
        };
        // Reading a setting uses it, and a new value replaces the old one.
        self.unused_settings.retain(|unused| unused.name != name);
        let Some(is_on) = value.as_deref().map(is_on) else {
            return Ok(());
        };
        self.is_stateful = true;
        if name == FOREIGN_KEYS {
            let were_off = self.foreign_keys == foreign_keys::Setting::Off;
            if !self.in_transaction() {
                self.foreign_keys = if is_on {
                    foreign_keys::Setting::On
                } else {
                    foreign_keys::Setting::Off
                };
                self.has_ignored_on = false;
            } else if is_on {
                self.has_ignored_on = were_off;
            } else if !were_off {
                return Err(ignored_in_transaction());
            }
        }
        let is_default_off = name == FOREIGN_KEYS && self.foreign_keys_off_by_default;
        if setting.default != Some(is_on) && !is_default_off {
            self.unused_settings.push(*setting);
        }
        Ok(())
    }

    /// Accounts for a statement that is neither a PRAGMA nor transaction control.
    fn use_state(&mut self, sql: &str, drops_or_alters: bool) -> Result<(), Failure> {
        if !self.is_stateful {
            return Ok(());
        }
        self.has_unused_attachment = false;
        let writes = drops_or_alters || classify(sql).counts_changes;
        if writes {
            if self.has_ignored_on {
                return Err(ignored_in_transaction());
            }
            self.unused_trigger = None;
        }
        self.unused_settings
            .retain(|setting| setting.affects == Affects::Writes && !writes);
        if !self.unused_tables.is_empty() {
            self.use_tables(sql);
        }
        Ok(())
    }

    /// A temporary table is used when a statement reads or drops it. Filling or indexing it only prepares that.
    fn use_tables(&mut self, sql: &str) {
        let mut is_target = false;
        let mut previous = String::new();
        for token in tokens(sql) {
            let word = unquoted(token.text(sql));
            if !is_target {
                self.unused_tables.remove(&word);
            }
            if word == "temp" || word == "." {
                continue;
            }
            is_target = token.kind == TokenKind::Word
                && (matches!(&*word, "into" | "update" | "on")
                    || word == "from" && previous == "delete");
            previous = word;
        }
    }

    /// Notes `CREATE TEMP kind [IF NOT EXISTS] name` and `CREATE kind [IF NOT EXISTS] temp.name`.
    fn create(&mut self, sql: &str) {
        let words = tokens(sql).skip(1).take(8);
        let words: Vec<String> = words.map(|token| unquoted(token.text(sql))).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let (is_declared_temporary, kind, rest) = match words.as_slice() {
            ["temp" | "temporary", kind, rest @ ..] => (true, *kind, rest),
            [kind, rest @ ..] => (false, *kind, rest),
            [] => return,
        };
        let name = match rest.strip_prefix(&["if", "not", "exists"]).unwrap_or(rest) {
            ["temp", ".", name, ..] => *name,
            [name, ..] if is_declared_temporary => *name,
            _ => return,
        };
        self.is_stateful = true;
        match kind {
            "table" => drop(self.unused_tables.insert(name.to_owned(), "table")),
            "view" => drop(self.unused_tables.insert(name.to_owned(), "view")),
            "trigger" => self.unused_trigger = Some(name.to_owned()),
            _ => {}
        }
    }
}

/// The failure of a request whose transaction is still open at its end, because its COMMIT failed or was not reached.
pub(super) fn left_open() -> Failure {
    refused("the transaction was still open at the end of the request and has been rolled back")
}

fn ignored_in_transaction() -> Failure {
    refused(
        "PRAGMA foreign_keys has no effect inside a transaction: make it the first statement of the request",
    )
}

fn refused(message: impl Into<String>) -> Failure {
    Failure::new(ErrorCode::MISUSE, message)
}

/// The name at the end of a SAVEPOINT, RELEASE or ROLLBACK TO.
fn last_name(sql: &str) -> String {
    let names = tokens(sql).filter(|token| token.kind != TokenKind::Semicolon);
    let last = names.last();
    last.map_or_else(String::new, |name| unquoted(name.text(sql)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(sql: &str, wrapping: Wrapping) -> String {
        let request = Statements::plain(sql, None, &ferrolite_memory::Account::default());
        let request = request.unwrap_or_default();
        State::after(ForeignKeys::default(), &request, wrapping)
            .map_or_else(|failure| failure.message, |_| String::new())
    }

    /// State that a request uses or restores is accepted.
    #[test]
    fn accepted() {
        for sql in [
            "BEGIN; INSERT INTO t VALUES ('BEGIN;'); END",
            "SAVEPOINT a; SAVEPOINT b; ROLLBACK TO b; RELEASE SAVEPOINT \"A\"",
            "SAVEPOINT a; COMMIT",
            "BEGIN; SAVEPOINT a; ROLLBACK",
            "EXPLAIN BEGIN",
            "CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END; SELECT 1",
            "PRAGMA foreign_keys = ON; PRAGMA foreign_keys('yes'); PRAGMA foreign_keys",
            "PRAGMA cache_size = 5; PRAGMA user_version = 1; PRAGMA table_info(t)",
            "PRAGMA foreign_keys = OFF; DROP TABLE t",
            "PRAGMA foreign_keys = OFF; CREATE TABLE t(a); PRAGMA foreign_keys = 1",
            "PRAGMA foreign_keys=OFF; BEGIN TRANSACTION; COMMIT;",
            "PRAGMA case_sensitive_like = 1; SELECT 'a' LIKE 'A'",
            "CREATE TEMP TABLE t(a); INSERT INTO t VALUES (1); INSERT INTO u SELECT * FROM [T]",
            "CREATE TABLE temp.t(a); DROP TABLE IF EXISTS temp.t",
            "CREATE TEMP TABLE temp(a); SELECT * FROM temp",
            "CREATE TABLE temp(a); CREATE TABLE main.t(a)",
            "CREATE TEMP TRIGGER g AFTER DELETE ON t BEGIN SELECT 1; END; DELETE FROM t",
        ] {
            assert_eq!(refusal(sql, Wrapping::None), "", "{sql}");
        }
        for sql in [
            "PRAGMA foreign_keys = OFF; DROP TABLE t; PRAGMA foreign_keys = ON",
            "SAVEPOINT a; DELETE FROM t; ROLLBACK TO a",
        ] {
            assert_eq!(refusal(sql, Wrapping::Request), "", "{sql}");
        }
    }

    /// State that only a later request could use is refused, however it is spelled.
    #[test]
    fn refused() {
        let (open, inside) = ("cannot outlast", "no effect inside a transaction");
        for (sql, expected) in [
            ("\u{feff}; /* c */ begin immediate", open),
            ("BEGIN; COMMIT; BEGIN; DELETE FROM t", open),
            ("SAVEPOINT a; ROLLBACK TO a", open),
            ("SAVEPOINT a; SAVEPOINT a; RELEASE a", open),
            ("BEGIN; SAVEPOINT a; RELEASE a", open),
            (
                "pragma main.\"FOREIGN_KEYS\"(no)",
                "PRAGMA foreign_keys lasts",
            ),
            ("DELETE FROM t; PRAGMA foreign_keys = -1", "lasts"),
            (
                "PRAGMA foreign_keys = 0; CREATE TABLE t(a); SELECT 1",
                "lasts",
            ),
            ("PRAGMA busy_timeout = 0", "PRAGMA busy_timeout lasts"),
            ("BEGIN; PRAGMA foreign_keys = 0; DROP TABLE t; END", inside),
            (
                "PRAGMA foreign_keys = 0; BEGIN; PRAGMA foreign_keys = 1; DELETE FROM t; END",
                inside,
            ),
            ("CREATE TEMPORARY VIEW v AS SELECT 1", "temporary view v"),
            (
                "CREATE TABLE IF NOT EXISTS \"temp\".t(a); INSERT INTO temp.t VALUES (1); DELETE FROM t",
                "temporary table t",
            ),
            (
                "CREATE TEMP TRIGGER g AFTER DELETE ON t BEGIN DELETE FROM u; END",
                "temporary trigger g",
            ),
        ] {
            assert!(refusal(sql, Wrapping::None).contains(expected), "{sql}");
        }
        for (sql, expected) in [
            ("SAVEPOINT a", open),
            ("ROLLBACK", "cannot commit or roll back"),
            ("PRAGMA foreign_keys = OFF", "lasts"),
            ("SELECT 1; PRAGMA foreign_keys = OFF; DROP TABLE t", inside),
        ] {
            assert!(refusal(sql, Wrapping::Request).contains(expected), "{sql}");
        }
    }
}
