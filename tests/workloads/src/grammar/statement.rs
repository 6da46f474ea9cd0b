//! The output of a generator: steps, statements and parameters.

use crate::grammar::production::Production;

/// A parameter of a statement. A real is never NaN, which SQLite does not store.
pub use crate::Value;

/// The category of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Kind {
    /// Changes nothing.
    Read,
    /// May change rows, and returns rows if it has a RETURNING clause.
    Write,
    /// Controls a transaction or a savepoint, or changes a session setting.
    Control,
    /// May change the schema, or the file as a whole.
    Schema,
}

/// A statement.
#[derive(Debug, Clone, PartialEq)]
pub struct Statement {
    /// The SQL, without a trailing semicolon.
    pub sql: String,
    /// The parameters, in the order of their `?` placeholders.
    pub params: Vec<Value>,
    /// The category.
    pub kind: Kind,
    /// Whether the contents of the database determine the order of the result rows.
    pub ordered: bool,
    /// The productions that the statement contains.
    pub productions: Vec<Production>,
}

impl Statement {
    /// Returns whether the statement should be run as a query.
    #[must_use]
    pub fn has_rows(&self) -> bool {
        self.kind == Kind::Read || self.sql.contains(" RETURNING ")
    }
}

/// Statements that a client sends without pausing.
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    /// The statements, in order.
    pub statements: Vec<Statement>,
    /// Whether the statements begin and end a transaction.
    pub transactional: bool,
}
