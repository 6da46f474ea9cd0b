//! The savepoints of a transaction that began with one, because it ends when that is released.

use ferrolite_sql_text::lexer::Scanner;
use parking_lot::Mutex;

/// Their names, the first of which has begun the transaction.
#[derive(Debug, Default)]
pub(super) struct Savepoints(Mutex<Vec<String>>);

impl Savepoints {
    /// Whether a statement releases the savepoint that has begun the transaction.
    pub(super) fn ends_with(&self, sql: &str) -> bool {
        let names = self.0.lock();
        matches!(Command::of(sql), Some(Command::Release(name)) if place(&names, &name) == Some(0))
    }

    /// A statement about savepoints has run. `was_open` is whether there was a transaction before.
    pub(super) fn ran(&self, sql: &str, was_open: bool) {
        let mut names = self.0.lock();
        match Command::of(sql) {
            // Those behind a BEGIN end nothing.
            Some(Command::Begin(name)) if !was_open || !names.is_empty() => names.push(name),
            Some(Command::Release(name)) => {
                if let Some(place) = place(&names, &name) {
                    names.truncate(place);
                }
            }
            Some(Command::RollbackTo(name)) => {
                if let Some(place) = place(&names, &name) {
                    names.truncate(place + 1);
                }
            }
            Some(Command::Begin(_)) | None => {}
        }
    }

    /// There is no transaction.
    pub(super) fn forget(&self) {
        self.0.lock().clear();
    }
}

/// The last savepoint of a name is the one that is meant.
fn place(names: &[String], name: &str) -> Option<usize> {
    names.iter().rposition(|one| one.eq_ignore_ascii_case(name))
}

enum Command {
    Begin(String),
    Release(String),
    RollbackTo(String),
}

impl Command {
    fn of(sql: &str) -> Option<Self> {
        let mut words = Scanner::new(sql).take_while(|token| !token.is(";"));
        let first = words.next()?;
        // ROLLBACK TRANSACTION TO SAVEPOINT name: all but the first and the last may be missing.
        let name = words.last()?.value().into_owned();
        if first.is("savepoint") {
            Some(Self::Begin(name))
        } else if first.is("release") {
            Some(Self::Release(name))
        } else {
            first.is("rollback").then_some(Self::RollbackTo(name))
        }
    }
}
