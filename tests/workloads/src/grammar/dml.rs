//! Data modification statements: INSERT, UPDATE, DELETE and their clauses.

use crate::grammar::builder::StatementBuilder;
use crate::grammar::production::Production;
use crate::grammar::statement::{Kind, Statement};

/// The maximum number of rows in one INSERT.
const ROWS: u8 = 12;

impl StatementBuilder {
    fn write(&mut self, ordered: bool) -> Statement {
        self.end(Kind::Write, ordered)
    }

    /// Generates a random data modification statement.
    pub(crate) fn change(&mut self) -> Statement {
        match self.weighted(&[40, 12, 3, 10, 14, 24, 20, 1, 4]) {
            0 => self.insert(1),
            1 => {
                let rows = self.rng.u8(2..=ROWS);
                self.insert(rows)
            }
            2 => self.insert_defaults(),
            3 => self.insert_select(),
            4 => self.upsert(),
            5 => self.update(),
            6 => self.delete(),
            7 => self.delete_all(),
            _ => self.half_done(),
        }
    }

    fn push_conflict(&mut self) {
        if self.percent(40) {
            self.note(Production::OrConflict);
            let clauses = [
                "OR REPLACE ",
                "OR IGNORE ",
                "OR ABORT ",
                "OR FAIL ",
                "OR ROLLBACK ",
            ];
            let chosen = self.weighted(&[40, 40, 10, 6, 2]);
            self.push(clauses.get(chosen).copied().unwrap_or_default());
        }
    }

    fn push_returning(&mut self, percent: u32) {
        if self.percent(percent) {
            self.note(Production::Returning);
            self.push(" RETURNING ");
            self.push_one(&[
                "c0",
                "c0, c1",
                "*",
                "c1 + 1 AS one_more, c2",
                "length(c4), typeof(c1)",
            ]);
        }
    }

    /// Chooses the columns of an INSERT, usually without the key.
    fn columns(&mut self) -> Vec<u8> {
        let mut columns: Vec<u8> = (1..6).collect();
        if self.percent(60) {
            let kept = self.rng.usize(1..=5);
            self.rng.shuffle(&mut columns);
            columns.truncate(kept);
            columns.sort_unstable();
        }
        if self.percent(45) {
            columns.insert(0, 0);
        }
        columns
    }

    fn push_columns(&mut self, columns: &[u8]) {
        let named: Vec<String> = columns.iter().map(|column| format!("c{column}")).collect();
        self.push(format_args!(" ({})", named.join(", ")));
    }

    fn push_row(&mut self, columns: &[u8]) {
        self.push('(');
        for (place, column) in columns.iter().enumerate() {
            if place > 0 {
                self.push(", ");
            }
            self.push_value(*column);
        }
        self.push(')');
    }

    fn push_rows(&mut self, columns: &[u8], rows: u8) {
        self.push(" VALUES ");
        for row in 0..rows {
            if row > 0 {
                self.push(", ");
            }
            self.push_row(columns);
        }
    }

    fn insert(&mut self, rows: u8) -> Statement {
        self.note(if rows == 1 {
            Production::Insert
        } else {
            Production::InsertRows
        });
        let (table, columns) = (self.table(), self.columns());
        if self.percent(5) {
            self.note(Production::OrConflict);
            self.push("REPLACE ");
        } else {
            self.push("INSERT ");
            self.push_conflict();
        }
        self.push(format_args!("INTO {table}"));
        self.push_columns(&columns);
        self.push_rows(&columns, rows);
        self.push_returning(15);
        self.write(rows == 1)
    }

    fn insert_defaults(&mut self) -> Statement {
        self.note(Production::InsertDefaults);
        let table = self.table();
        self.push(format_args!("INSERT INTO {table} DEFAULT VALUES"));
        self.push_returning(20);
        self.write(true)
    }

    /// Generates an `INSERT … SELECT`. The rows are ordered, or their rowids would depend on the query plan.
    fn insert_select(&mut self) -> Statement {
        self.note(Production::InsertSelect);
        let (table, from) = (self.table(), self.table());
        self.push("INSERT ");
        self.push_conflict();
        self.push(format_args!("INTO {table}"));
        match self.rng.u8(0..3) {
            0 => {
                self.push(" (c0, c1, c2) SELECT c0 + 1000, c1, substr(c2, 1, 100)");
                self.push_few_rows_of(from);
            }
            1 => {
                self.push(" (c1, c2, c3) SELECT c1, c2, c3");
                self.push_few_rows_of(from);
            }
            _ => self.push(format_args!(
                " (c1, c3) SELECT c1, count(*) FROM {from} WHERE c1 < 10 GROUP BY c1 ORDER BY c1"
            )),
        }
        self.write(false)
    }

    fn upsert(&mut self) -> Statement {
        let (table, rows) = (self.table(), self.rng.u8(1..4));
        let mut columns = self.columns();
        if columns.first() != Some(&0) {
            columns.insert(0, 0);
        }
        self.push(format_args!("INSERT INTO {table}"));
        self.push_columns(&columns);
        self.push_rows(&columns, rows);
        self.push(" ON CONFLICT");
        if self.percent(30) {
            self.note(Production::UpsertNothing);
            self.push_one(&[" DO NOTHING", "(c0) DO NOTHING"]);
        } else {
            self.note(Production::UpsertUpdate);
            self.push("(c0) DO UPDATE SET ");
            match self.rng.u8(0..3) {
                0 => self.push("c1 = coalesce(c1, 0) + 1"),
                1 => self.push("c1 = excluded.c1, c2 = excluded.c2"),
                _ => {
                    self.push("c2 = ");
                    self.push_value(2);
                }
            }
            if self.percent(20) {
                self.push(" WHERE excluded.c1 IS NOT c1");
            }
        }
        self.push_returning(20);
        self.write(rows == 1)
    }

    fn update(&mut self) -> Statement {
        self.note(Production::Update);
        let table = self.table();
        self.push("UPDATE ");
        if self.percent(15) {
            self.note(Production::OrConflict);
            self.push_one(&["OR IGNORE ", "OR REPLACE ", "OR ABORT "]);
        }
        self.push(format_args!("{table} SET "));
        let columns = self.rng.u8(1..3);
        let first = self.rng.u8(1..6);
        for place in 0..columns {
            let column = (first + place - 1) % 5 + 1;
            if place > 0 {
                self.push(", ");
            }
            self.push(format_args!("c{column} = "));
            self.push_new_value(column);
        }
        if self.percent(3) {
            // Change the key.
            self.push(", c0 = c0 + 100000");
        }
        self.push_where(70);
        self.push_returning(12);
        self.write(false)
    }

    /// Appends a WHERE clause, which filters on the key with a probability of `keyed_percent`.
    fn push_where(&mut self, keyed_percent: u32) {
        self.push(" WHERE ");
        if self.percent(keyed_percent) {
            self.push_key_condition("");
        } else {
            self.push_condition("");
        }
    }

    fn delete(&mut self) -> Statement {
        self.note(Production::Delete);
        let table = self.table();
        self.push(format_args!("DELETE FROM {table}"));
        // Deleting by condition keeps the tables small.
        self.push_where(45);
        self.push_returning(12);
        self.write(false)
    }

    fn delete_all(&mut self) -> Statement {
        self.note(Production::DeleteAll);
        let table = self.table();
        self.push(format_args!("DELETE FROM {table}"));
        self.write(false)
    }

    /// Generates part of a transaction that changes hundreds of pages, using rows of almost a page each.
    pub(crate) fn bulk(&mut self) -> Statement {
        let table = self.table();
        let bytes = self.rng.u16(1000..4000);
        match self.rng.u8(0..8) {
            0..=3 => {
                self.note(Production::Random);
                self.note(Production::Recursive);
                let rows = self.rng.u16(100..400);
                self.push(format_args!(
                    "INSERT INTO {table} (c1, c4) WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n \
                     WHERE x < {rows}) SELECT x, randomblob({bytes}) FROM n"
                ));
            }
            4 | 5 => {
                self.note(Production::InsertRows);
                self.push(format_args!("INSERT INTO {table} (c1, c4) VALUES "));
                let rows = self.rng.u8(20..60);
                for row in 0..rows {
                    self.push(format_args!(
                        "{}({row}, zeroblob({bytes}))",
                        if row > 0 { ", " } else { "" }
                    ));
                }
            }
            6 => {
                self.note(Production::Update);
                self.note(Production::Random);
                self.push(format_args!(
                    "UPDATE {table} SET c4 = randomblob({bytes}) WHERE length(c4) > 500"
                ));
            }
            _ => {
                self.note(Production::Update);
                self.push(format_args!("UPDATE {table} SET c1 = coalesce(c1, 0) + 1"));
            }
        }
        self.write(false)
    }

    /// Deletes the rows that large transactions have left behind.
    pub(crate) fn tidy(&mut self) -> Statement {
        self.note(Production::Delete);
        let (table, left) = (self.table(), self.rng.u8(20..120));
        self.push(format_args!(
            "DELETE FROM {table} WHERE rowid NOT IN (SELECT rowid FROM {table} ORDER BY rowid LIMIT {left})"
        ));
        self.write(false)
    }
}
