//! Session state: the settings, temporary objects and attachments that a statement leaves on its connection.
//!
//! This is an allow-list, so an unknown statement is assumed to leave state.

use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use ferrolite_sql_text::settings::{INSPECTING_PRAGMAS, SETTINGS};
use ferrolite_sql_text::statements;

use super::pragma::Assignment;

/// The first words of statements that leave no state.
const STATELESS: [&str; 19] = [
    "SELECT",
    "INSERT",
    "UPDATE",
    "DELETE",
    "BEGIN",
    "COMMIT",
    "WITH",
    "VALUES",
    "REPLACE",
    "END",
    "ROLLBACK",
    "SAVEPOINT",
    "RELEASE",
    "DROP",
    "ALTER",
    "ANALYZE",
    "REINDEX",
    "VACUUM",
    ";",
];

/// PRAGMAs whose value belongs to the database, not to the session.
const STORED_PRAGMAS: [&str; 2] = ["application_id", "user_version"];

/// The state that SQL leaves on its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SessionState {
    None,
    /// State that later statements can do without, such as a cache size, or that the same script has used.
    Incidental,
    /// State that changes the results of later statements, which is the only purpose of the SQL.
    Essential,
}

impl SessionState {
    pub(super) fn of_script(sql: &str) -> Self {
        let (mut state, mut is_used) = (Self::None, false);
        for next in statements(sql).map(Self::of) {
            is_used |= state != Self::None && next == Self::None;
            state = state.max(next);
        }
        if is_used { Self::Incidental } else { state }
    }

    pub(crate) fn of(statement: &str) -> Self {
        let mut words = Scanner::new(statement);
        let Some(first) = words.next().filter(|it| !it.is_any(&STATELESS)) else {
            return Self::None;
        };
        if first.is("EXPLAIN") {
            // Some PRAGMAs take effect when they are compiled.
            let has_pragma = words.take(3).any(|it| it.is("PRAGMA"));
            return if has_pragma {
                Self::Incidental
            } else {
                Self::None
            };
        }
        let words: Vec<_> = Scanner::new(statement).take(9).collect();
        match Assignment::of(&words) {
            Some(pragma) => Self::of_pragma(&pragma),
            None if first.is("PRAGMA") => Self::None,
            None if first.is("CREATE") && !is_temporary(statement) => Self::None,
            None if first.is_any(&["CREATE", "ATTACH"]) => Self::Essential,
            None => Self::Incidental,
        }
    }

    fn of_pragma(pragma: &Assignment<'_, '_>) -> Self {
        match SETTINGS.iter().find(|setting| pragma.is(setting.name)) {
            // It changes only how long a writer waits.
            Some(_) if pragma.is("busy_timeout") => Self::Incidental,
            Some(setting) if setting.default.is_none() || setting.default != pragma.boolean() => {
                Self::Essential
            }
            _ if INSPECTING_PRAGMAS
                .iter()
                .chain(&STORED_PRAGMAS)
                .any(|name| pragma.is(name)) =>
            {
                Self::None
            }
            _ => Self::Incidental,
        }
    }
}

/// Whether the first tokens of a CREATE statement name the temporary database.
pub fn is_temporary(statement: &str) -> bool {
    let words: Vec<_> = Scanner::new(statement).take(9).collect();
    let is_schema = |pair: &[Lexeme<'_>]| matches!(pair, [name, dot] if dot.is(".") && name.inner().eq_ignore_ascii_case("temp"));
    let keyword = words.get(1);
    keyword.is_some_and(|it| it.is_any(&["TEMP", "TEMPORARY"])) || words.windows(2).any(is_schema)
}

#[cfg(test)]
mod tests {
    use super::SessionState::{Essential, Incidental, None};
    use crate::sql::Outline;

    #[test]
    fn only_known_statements_leave_no_state() {
        for (sql, expected) in [
            ("/* PRAGMA a = 1 */ select temp FROM t", None),
            ("CREATE TABLE temp(temporary)", None),
            ("PRAGMA foreign_keys", None),
            ("PRAGMA main.table_info('t')", None),
            ("PRAGMA user_version = 3; INSERT INTO t VALUES (1)", None),
            ("", None),
            ("PRAGMA foreign_keys = ON", Incidental),
            (
                "PRAGMA cache_size = 10; PRAGMA busy_timeout = 1",
                Incidental,
            ),
            ("EXPLAIN QUERY PLAN PRAGMA foreign_keys = OFF", Incidental),
            ("DETACH other", Incidental),
            ("PRAGMA foreign_keys = OFF; DROP TABLE t", Incidental),
            (
                "CREATE TEMP TABLE u(a); INSERT INTO t SELECT * FROM u",
                Incidental,
            ),
            ("pragma main.\"FOREIGN_KEYS\"(0);", Essential),
            ("; PRAGMA foreign_keys = 0", Essential),
            ("PRAGMA cache_size = 10; PRAGMA query_only = 1", Essential),
            ("SELECT 1; PRAGMA ferrolite_staleness = 500", Essential),
            ("create temporary view v AS SELECT 1", Essential),
            (
                "CREATE VIRTUAL TABLE IF NOT EXISTS 'Temp' . f USING fts5(a)",
                Essential,
            ),
            (
                "CREATE TEMP TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END",
                Essential,
            ),
            ("ATTACH 'other' AS other", Essential),
        ] {
            assert_eq!(Outline::of(sql).state, expected, "{sql}");
        }
    }
}
