//! What statement statistics need to know about a statement: its text without values, and how much it reads.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::normalize::{Normalized, normalize};
use limbo_core::schema::{Column, Schema, Table, View};
use limbo_core::{QueryMode, StatementStatusCounter};

use super::Statement;

/// The tokens that a table name can follow.
const BEFORE_TABLES: &[&str] = &[
    ",", ".", "abort", "fail", "from", "ignore", "into", "join", "on", "replace", "rollback",
    "table", "update",
];

impl Statement {
    /// Returns `sql`, from which the statement was prepared, without its values.
    #[must_use]
    pub fn normalized(&self, sql: &str) -> Normalized {
        let connection = &self.inner.get_program().connection;
        let names = LazyCell::new(|| Names::of(sql, &connection.current_schema()));
        normalize(sql, |word| names.contains(word))
    }

    /// Returns whether the plan of the last run has a full scan of a table or an index, also in a trigger. A LIMIT may
    /// end the scan early.
    #[must_use]
    pub fn scans(&mut self) -> bool {
        self.shape().scans && self.inner.get_query_mode() == QueryMode::Normal
    }

    /// Returns the number of rows and index entries that were read since the last call. Those that triggers have read
    /// are included until the statement is [reset](Self::reset).
    pub fn take_rows_read(&mut self) -> u64 {
        let rows = self.inner.stmt_status(StatementStatusCounter::RowsRead);
        self.inner
            .reset_stmt_status(StatementStatusCounter::RowsRead);
        rows
    }
}

/// The names that a statement can refer to: its tables and views, their columns, and its aliases.
#[derive(Default)]
struct Names {
    tables: Vec<Arc<Table>>,
    views: Vec<Arc<View>>,
    /// Table names and aliases, in lowercase.
    words: BTreeSet<String>,
}

impl Names {
    fn of(sql: &str, schema: &Schema) -> Self {
        let mut names = Self::default();
        for (previous, token) in Scanner::new(sql).zip(Scanner::new(sql).skip(1)) {
            if previous.is("as") {
                names.words.insert(token.value().to_ascii_lowercase());
            } else if previous.is_any(BEFORE_TABLES) {
                names.add_table(&token.value(), schema);
            }
        }
        names
    }

    fn add_table(&mut self, name: &str, schema: &Schema) {
        if let Some(table) = schema.get_table(MAIN, name) {
            add_once(&mut self.tables, table);
        } else if let Some(view) = schema.get_view(MAIN, name) {
            add_once(&mut self.views, view);
        } else {
            return;
        }
        self.words.insert(name.to_ascii_lowercase());
    }

    fn contains(&self, word: &str) -> bool {
        let is_it = |name: &str| name.eq_ignore_ascii_case(word);
        let has_it = |columns: &[Column]| {
            let mut names = columns.iter().filter_map(|column| column.name.as_deref());
            names.any(is_it)
        };
        self.tables.iter().any(|table| has_it(table.columns()))
            || self.views.iter().any(|view| has_it(&view.columns))
            || self.words.contains(&word.to_ascii_lowercase())
            || is_it("rowid")
    }
}

fn add_once<T>(known: &mut Vec<Arc<T>>, found: Arc<T>) {
    if !known.iter().any(|it| Arc::ptr_eq(it, &found)) {
        known.push(found);
    }
}
