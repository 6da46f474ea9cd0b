//! The effect of statements on the caller's transaction, if they succeed.

use ferrolite_sql_text::transaction::{Control, Savepoints};

/// One statement, which is `None` unless it controls the transaction.
pub(crate) type Step = Option<Control>;

/// The open transaction and its savepoints.
#[derive(Debug, Clone, Default)]
pub(crate) struct Nesting {
    is_open: bool,
    pub(crate) savepoints: Savepoints,
}

/// What a sequence of statements does if all of them succeed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Course {
    /// A statement begins a transaction.
    pub(crate) opens: bool,
    /// A statement ends a transaction.
    pub(crate) closes: bool,
    /// A statement may commit.
    pub(crate) commits: bool,
    /// A statement other than the last may commit.
    pub(crate) commits_early: bool,
    /// A transaction is open afterwards.
    pub(crate) ends_open: bool,
}

impl Nesting {
    /// The state after BEGIN.
    pub(crate) fn begun() -> Self {
        Self {
            is_open: true,
            savepoints: Savepoints::default(),
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_open
    }

    /// Whether a statement commits the open transaction.
    pub(crate) fn commits(&self, control: &Control) -> bool {
        self.savepoints.commits(control)
    }

    /// Returns the course of `steps` from this state.
    pub(crate) fn course(&self, steps: &[Step]) -> Course {
        match steps {
            [] => Course {
                ends_open: self.is_open(),
                ..Course::default()
            },
            _ => self.clone().apply(steps),
        }
    }

    /// Records that `steps` have succeeded.
    pub(crate) fn apply(&mut self, steps: &[Step]) -> Course {
        let (mut course, mut commits) = (Course::default(), false);
        for step in steps {
            let was_open = self.is_open();
            step.iter().for_each(|control| self.step(control));
            course.opens |= !was_open && self.is_open();
            course.closes |= was_open && !self.is_open();
            course.commits_early |= commits;
            commits = !self.is_open() && *step != Some(Control::Rollback);
        }
        course.commits = course.commits_early || commits;
        course.ends_open = self.is_open();
        course
    }

    fn step(&mut self, control: &Control) {
        match control {
            _ if *control == Control::Rollback || self.commits(control) => *self = Self::default(),
            // It fails.
            Control::Begin if self.is_open => {}
            _ => {
                self.savepoints.ran(control, self.is_open);
                self.is_open |= matches!(control, Control::Begin | Control::Savepoint(_));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::Outline;

    #[test]
    fn scripts_end_inside_or_outside_a_transaction() {
        for (sql, ends_open, commits_early) in [
            ("INSERT; INSERT", false, true),
            ("BEGIN; INSERT; COMMIT", false, false),
            ("; begin immediate; INSERT", true, false),
            ("BEGIN; INSERT; END; BEGIN", true, true),
            ("BEGIN; ROLLBACK; INSERT", false, false),
            ("BEGIN; SAVEPOINT a; ROLLBACK TRANSACTION TO a", true, false),
            ("BEGIN; SAVEPOINT a; RELEASE a", true, false),
            (
                "SAVEPOINT a; SAVEPOINT b; RELEASE SAVEPOINT \"A\";",
                false,
                false,
            ),
            ("SAVEPOINT a; SAVEPOINT a; RELEASE a", true, false),
            (
                "SAVEPOINT a; SAVEPOINT b; ROLLBACK TO a; RELEASE b",
                true,
                false,
            ),
            ("SAVEPOINT a; SELECT 'RELEASE a'; -- COMMIT", true, false),
            (
                "CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END",
                false,
                false,
            ),
            (
                "BEGIN; CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END;",
                true,
                false,
            ),
        ] {
            let course = Nesting::default().course(&Outline::of(sql).steps);
            let found = (course.ends_open, course.commits_early);
            assert_eq!(found, (ends_open, commits_early), "{sql}");
        }
    }
}
