//! Savepoint tracking for a transaction that began with SAVEPOINT, and that therefore commits when that savepoint is
//! released.

use ferrolite_sql_text::lexer::Scanner;
use parking_lot::Mutex;

/// The names of the open savepoints. The first one began the transaction.
#[derive(Debug, Default)]
pub(super) struct Savepoints(Mutex<Vec<String>>);

impl Savepoints {
    /// Returns whether a statement releases the savepoint that began the transaction.
    pub(super) fn ends_with(&self, sql: &str) -> bool {
        let names = self.0.lock();
        matches!(Command::of(sql), Some(Command::Release(name)) if place(&names, &name) == Some(0))
    }

    /// Records a savepoint statement that has run. `was_open` is whether a transaction was open before it.
    pub(super) fn ran(&self, sql: &str, was_open: bool) {
        let mut names = self.0.lock();
        match Command::of(sql) {
            // Savepoints after a BEGIN cannot end the transaction.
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

    /// Clears the savepoints when no transaction is open.
    pub(super) fn forget(&self) {
        self.0.lock().clear();
    }
}

/// A name refers to the most recent savepoint with that name.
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
        // In ROLLBACK TRANSACTION TO SAVEPOINT name, only the first and the last token are at fixed positions.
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
