//! What the client learns from SQL text: whether it can be retried, how it [controls transactions](control), whether it
//! leaves [session state](state), and how many parameters it has.
//!
//! This is a conservative heuristic, not a parser. If in doubt, it classifies a statement as a write and a string as a
//! script, which may prevent a retry but never affects correctness.

pub(crate) mod control;
pub(crate) mod pragma;
pub(crate) mod state;

use ferrolite_sql_text::lexer::{Lexeme, LexemeKind, Scanner};
use ferrolite_sql_text::transaction::Control;
use ferrolite_sql_text::{Parameters, statements};

use self::control::Step;
use self::state::SessionState;
use crate::{Error, Result};

/// The properties of an SQL string.
#[derive(Debug, Clone)]
pub struct Outline {
    pub(crate) effect: Effect,
    /// The statements of a script, or a transaction control statement. Empty for any other single statement.
    pub(crate) steps: Vec<Step>,
    pub(crate) state: SessionState,
    /// Whether it usually needs the write lock.
    pub(crate) locks: bool,
}

impl Outline {
    /// One statement that does not control the transaction.
    pub(crate) fn single(effect: Effect) -> Self {
        Self {
            effect,
            steps: Vec::new(),
            state: SessionState::None,
            locks: effect == Effect::Write,
        }
    }

    /// The first statement, if it controls the transaction.
    pub fn control(&self) -> Option<&Control> {
        self.steps.first()?.as_ref()
    }

    pub(crate) fn may_write(&self) -> bool {
        matches!(self.effect, Effect::Write | Effect::Script)
    }

    /// Examines an SQL string.
    #[must_use]
    pub fn of(sql: &str) -> Self {
        let effect = effect(sql);
        let steps = match effect {
            Effect::Read | Effect::Write => Vec::new(),
            Effect::Transaction | Effect::Script => {
                let control = |statement| Control::of(statement).map(|(control, _)| control);
                statements(sql).map(control).collect()
            }
        };
        let locks = match effect {
            Effect::Read => false,
            Effect::Write => !begins_with(sql, "PRAGMA"),
            Effect::Transaction => {
                Scanner::new(sql).any(|word| word.is_any(&["IMMEDIATE", "EXCLUSIVE"]))
            }
            Effect::Script => true,
        };
        let state = match effect {
            Effect::Script => SessionState::of_script(sql),
            _ => SessionState::of(sql),
        };
        Self {
            effect,
            steps,
            state,
            locks,
        }
    }
}

fn begins_with(sql: &str, keyword: &str) -> bool {
    Scanner::new(sql).next().is_some_and(|it| it.is(keyword))
}

/// Fails if a parameter has no value, to which the server would bind NULL, or if a script has surplus values, which the
/// server would notice only at its last statement. The server rejects those of a single statement itself.
pub(crate) fn check_parameter_count(sql: &str, given: usize) -> Result<()> {
    let is_single = is_single(sql);
    // A plan does not depend on the values.
    if is_single && (given >= parameter_bound(sql) || (given == 0 && begins_with(sql, "EXPLAIN"))) {
        return Ok(());
    }
    let expected = statements(sql).map(|it| Parameters::of(it).count()).sum();
    if given == expected || (is_single && given > expected) {
        return Ok(());
    }
    let plural = |count| if count == 1 { "" } else { "s" };
    Err(Error::Parameter {
        name: format!("?{}", given.min(expected) + 1),
        message: format!(
            "the SQL has {expected} parameter{}, but the call has {given} value{}",
            plural(expected),
            plural(given)
        ),
    })
}

/// Returns an upper bound for the number of parameters, which is much cheaper than the number itself.
fn parameter_bound(sql: &str) -> usize {
    let (mut markers, mut previous) = (0, 0);
    for byte in sql.bytes() {
        if previous == b'?' && byte.is_ascii_digit() {
            return usize::MAX;
        }
        markers += usize::from(matches!(byte, b'?' | b':' | b'@' | b'$' | b'#'));
        previous = byte;
    }
    markers
}

/// The possible effect of an SQL string, which determines whether it can be retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// One statement that is certainly read-only.
    Read,
    /// One statement that may write.
    Write,
    /// One statement that begins or ends a transaction or a savepoint.
    Transaction,
    /// Possibly several statements, of which the first may be applied before a later one fails.
    Script,
}

/// Classifies an SQL string.
fn effect(sql: &str) -> Effect {
    if !is_single(sql) {
        return Effect::Script;
    }
    let first = Scanner::new(sql).next().map_or("", |token| token.text);
    match first.to_ascii_uppercase().as_str() {
        "SELECT" | "VALUES" | "WITH" if changes_sequence(sql) => Effect::Write,
        "SELECT" | "VALUES" | "EXPLAIN" => Effect::Read,
        "WITH" if !may_write(sql) => Effect::Read,
        "BEGIN" | "COMMIT" | "END" | "ROLLBACK" | "SAVEPOINT" | "RELEASE" => Effect::Transaction,
        _ => Effect::Write,
    }
}

/// Whether no token but semicolons follows the first semicolon.
fn is_single(sql: &str) -> bool {
    let is_semicolon = |token: &Lexeme<'_>| token.kind == LexemeKind::Semicolon;
    let mut rest = Scanner::new(sql).skip_while(|token| !is_semicolon(token));
    !sql.contains(';') || rest.all(|token| is_semicolon(&token))
}

/// Whether the SQL contains any of the keywords that a writing WITH statement requires.
fn may_write(sql: &str) -> bool {
    let lower = sql.to_ascii_lowercase();
    ["insert", "update", "delete", "replace"]
        .iter()
        .any(|word| lower.contains(word))
}

/// Whether the SQL names a sequence function, through which a query can write.
fn changes_sequence(sql: &str) -> bool {
    let lower = sql.to_ascii_lowercase();
    lower.contains("nextval") || lower.contains("setval")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_counted_as_sqlite_counts_them() {
        for (sql, count) in [
            ("SELECT '?', \"a:b\" -- ?", 0),
            ("SELECT ?, ?", 2),
            ("SELECT :a, :a, @a, $b", 3),
            ("SELECT ?3, ?1, ?", 4),
            ("SELECT ?2; ; SELECT ?1, ';'; SELECT :a", 4),
        ] {
            for given in 0..6 {
                let checked = check_parameter_count(sql, given);
                let is_left_to_server = given > count && !sql.contains(';');
                let expected = given == count || is_left_to_server;
                assert_eq!(checked.is_ok(), expected, "{sql} with {given}");
            }
        }
        assert!(check_parameter_count("EXPLAIN QUERY PLAN SELECT ?", 0).is_ok());
        assert!(check_parameter_count("EXPLAIN SELECT 1; DELETE FROM t WHERE a IS ?", 0).is_err());
    }

    /// A write must never be classified as a read, because it could then be sent twice.
    #[test]
    fn only_certain_reads_are_reads() {
        for (sql, expected) in [
            ("SELECT 1", Effect::Read),
            ("  -- x; y\n select 1 ;; \n", Effect::Read),
            ("SELECT 'a;b' AS [c;d]; -- e", Effect::Read),
            ("SELECT 'a'';'; DELETE FROM t", Effect::Script),
            ("SELECT $a('); DELETE FROM t --'", Effect::Script),
            ("  -- x\n /* y */ select 1 ;; \n", Effect::Read),
            ("VALUES (1)", Effect::Read),
            ("EXPLAIN QUERY PLAN DELETE FROM t", Effect::Read),
            ("WITH a AS (SELECT 1) SELECT * FROM a", Effect::Read),
            (
                "WITH a AS (SELECT 1) INSERT INTO t SELECT * FROM a",
                Effect::Write,
            ),
            ("INSERT INTO t VALUES (1) RETURNING a", Effect::Write),
            ("SELECT NextVal('ids')", Effect::Write),
            ("PRAGMA user_version = 3", Effect::Write),
            ("SELECT 1; DELETE FROM t", Effect::Script),
            ("INSERT INTO t VALUES (';x')", Effect::Write),
            ("begin immediate", Effect::Transaction),
            ("END", Effect::Transaction),
            ("BEGIN; INSERT INTO t VALUES (1); COMMIT", Effect::Script),
            ("", Effect::Write),
            ("/* never closed", Effect::Write),
            ("SELECTED", Effect::Write),
        ] {
            assert_eq!(effect(sql), expected, "{sql}");
        }
    }
}
