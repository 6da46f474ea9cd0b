//! Benchmark phases and their operations.

use clap::ValueEnum;

/// The number of rows per transaction in the `transaction` and `load` phases.
pub const TRANSACTION_ROWS: u64 = 1000;
/// The number of rows per INSERT in the `load` phase. Each row has two parameters, and a dqlite request allows 255.
pub const STATEMENT_ROWS: u64 = 100;
/// The number of rows in a range scan.
pub const SCAN_ROWS: u64 = 100;
/// One in this many operations of the `mixed` phase is an update.
pub const MIXED_PERIOD: u64 = 5;

/// A benchmark workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Phase {
    /// Single-row inserts in autocommit mode
    Insert,
    /// Explicit transactions of 1,000 single-row inserts
    Transaction,
    /// Reads and updates by primary key, four to one
    Mixed,
    /// Reads by primary key, with a prepared statement
    Read,
    /// Reads by primary key, with the SQL text sent each time
    Query,
    /// Range scans of 100 rows
    Scan,
    /// Bulk load: transactions of 1,000 rows in INSERTs of 100
    Load,
}

/// An operation that a client repeats during a phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Inserts a row.
    Insert,
    /// Inserts [`TRANSACTION_ROWS`] rows one by one, in a transaction.
    Transaction,
    /// Changes a row.
    Update,
    /// Reads a row.
    Read,
    /// Reads a row, with a statement that is sent as text.
    Query,
    /// Reads up to [`SCAN_ROWS`] rows.
    Scan,
    /// Inserts up to [`TRANSACTION_ROWS`] rows, [`STATEMENT_ROWS`] a statement, in a transaction.
    Load,
}

impl Phase {
    /// The name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Insert => "insert",
            Self::Transaction => "transaction",
            Self::Mixed => "mixed",
            Self::Read => "read",
            Self::Query => "query",
            Self::Scan => "scan",
            Self::Load => "load",
        }
    }

    /// Returns the title used in the HTML report.
    pub fn title(self) -> &'static str {
        match self {
            Self::Insert => "Single-row inserts",
            Self::Transaction => "Transactions of 1,000 inserts",
            Self::Mixed => "Reads and updates, four to one",
            Self::Read => "Reads by primary key, prepared",
            Self::Query => "Reads by primary key, as text",
            Self::Scan => "Range scans of 100 rows",
            Self::Load => "Bulk load, 1,000 rows per transaction",
        }
    }

    /// Returns the operations of the phase.
    pub fn operations(self) -> &'static [Operation] {
        match self {
            Self::Insert => &[Operation::Insert],
            Self::Transaction => &[Operation::Transaction],
            Self::Mixed => &[Operation::Read, Operation::Update],
            Self::Read => &[Operation::Read],
            Self::Query => &[Operation::Query],
            Self::Scan => &[Operation::Scan],
            Self::Load => &[Operation::Load],
        }
    }

    /// Whether the phase needs a populated table.
    pub fn reads_rows(self) -> bool {
        matches!(self, Self::Mixed | Self::Read | Self::Query | Self::Scan)
    }

    /// Returns an operation's label in reports: the phase name, plus the operation name if the phase has several.
    pub fn label(self, operation: Operation) -> String {
        match self.operations() {
            [_] => self.name().to_owned(),
            _ => format!("{}: {}", self.name(), operation.name()),
        }
    }
}

impl Operation {
    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Insert => "insert",
            Self::Transaction => "transaction",
            Self::Update => "update",
            Self::Read => "read",
            Self::Query => "query",
            Self::Scan => "scan",
            Self::Load => "load",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names in reports match those on the command line.
    #[test]
    fn names_are_those_of_the_command_line() {
        for phase in Phase::value_variants() {
            let typed = phase
                .to_possible_value()
                .map(|value| value.get_name().to_owned());
            assert_eq!(typed.as_deref(), Some(phase.name()));
        }
    }
}
