//! The result of stepping a statement.

/// The result of one step of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// A row, to be read with `Statement::row`.
    Row,
    /// The statement is done.
    Done,
}
