//! Derived tables: subqueries in FROM, nested views and WITH.
//!
//! All of them have the columns `c0` to `c5` of the tables, so an enclosing query can treat them alike. Selected values
//! that compare as equal have the same representation, so ordering by all columns gives a deterministic result.

use crate::grammar::builder::StatementBuilder;
use crate::grammar::names::{self, Name, VIEWS};
use crate::grammar::production::Production;
use crate::grammar::statement::{Kind, Statement};

const COLUMNS: &str = "c0, c1, c2, c3, c4, c5";

impl StatementBuilder {
    /// Generates a query on a derived table.
    pub(crate) fn derived(&mut self) -> Statement {
        self.note(Production::Derived);
        let defined = self.percent(25);
        if defined {
            self.note(Production::CommonTable);
            self.push("WITH near AS ");
            self.push_query(1);
            self.push(' ');
        }
        self.push("SELECT ");
        let joined = self.percent(35);
        self.push_shown("a");
        let mut shown = 1;
        if joined || self.percent(50) {
            self.push(", ");
            self.push_shown(if joined { "b" } else { "a" });
            shown += 1;
        }
        self.push(" FROM ");
        match defined {
            true => self.push("near"),
            false => self.push_source(2),
        }
        self.push(" AS a");
        if joined {
            self.push_one(&[" JOIN ", " JOIN ", " LEFT JOIN "]);
            self.push_source(1);
            self.push(" AS b ON ");
            self.push_one(&[
                "a.c0 = b.c0",
                "b.c0 = a.c1",
                "b.c0 = a.c1 AND b.c2 IS NOT NULL",
            ]);
        }
        match self.rng.u8(0..10) {
            0..=4 => {
                self.push(" WHERE ");
                self.push_key_condition("a");
            }
            5..=7 => {
                self.push(" WHERE ");
                self.push_condition("a");
            }
            _ => {}
        }
        let ordered = self.push_full_order(shown);
        self.end(Kind::Read, ordered)
    }

    fn push_full_order(&mut self, shown: usize) -> bool {
        if self.percent(40) {
            return false;
        }
        // A column may have a case-insensitive collation.
        let by: Vec<String> = (1..=shown)
            .map(|nth| format!("{nth} COLLATE BINARY"))
            .collect();
        self.push(format_args!(" ORDER BY {}", by.join(", ")));
        if self.percent(50) {
            self.note(Production::Limit);
            let limit = self.rng.u8(0..20);
            self.push(format_args!(" LIMIT {limit}"));
        }
        true
    }

    fn push_shown(&mut self, of: &str) {
        let column = self.rng.u8(0..6);
        match column {
            4 => self.push(format_args!("length({of}.c4)")),
            5 => self.push(format_args!("typeof({of}.c5)")),
            column => self.push_column(of, column),
        }
    }

    /// Appends a table, a view or a parenthesized query.
    fn push_source(&mut self, depth: u8) {
        match self.rng.u8(0..10) {
            _ if depth == 0 => {
                let table = self.table();
                self.push(table);
            }
            0..=2 => {
                let view = Name('w', self.rng.u8(0..VIEWS));
                self.push(view);
            }
            3 => {
                let table = self.table();
                self.push(table);
            }
            _ => self.push_query(depth - 1),
        }
    }

    fn push_query(&mut self, depth: u8) {
        self.push('(');
        self.push_whole(depth);
        self.push(')');
    }

    /// Appends a query with all columns.
    fn push_whole(&mut self, depth: u8) {
        match self.rng.u8(0..12) {
            0 => self.push(format_args!("SELECT DISTINCT {COLUMNS} FROM ")),
            1 => self.push("SELECT c0, c1 + 1 AS c1, upper(c2) AS c2, c3, c4, c5 FROM "),
            2 => self.push("SELECT c0, c0 AS c1, c2 || 'x' AS c2, c3 * 2 AS c3, c4, NULL AS c5 FROM "),
            3 => self.push("SELECT max(c0) AS c0, c1, min(c2) AS c2, total(c3) AS c3, x'' AS c4, count(*) AS c5 FROM "),
            4 | 5 => self.push("SELECT * FROM "),
            _ => self.push(format_args!("SELECT {COLUMNS} FROM ")),
        }
        let is_grouped = self.ends_with("count(*) AS c5 FROM ");
        self.push_source(depth);
        if self.percent(60) {
            self.push(" WHERE ");
            self.push_condition("");
        }
        if is_grouped {
            return self.push(" GROUP BY c1");
        }
        if self.percent(12) {
            self.push(format_args!(" UNION ALL SELECT {COLUMNS} FROM "));
            self.push_source(0);
        }
    }

    /// Generates `CREATE VIEW` with the columns of the tables, on a table or on a view with a lower number.
    pub(crate) fn create_wide_view(&mut self) -> Statement {
        self.in_schema = true;
        self.note(Production::WideView);
        let number = self.rng.u8(0..VIEWS);
        self.push("CREATE VIEW ");
        if self.percent(60) {
            self.push("IF NOT EXISTS ");
        }
        self.push(Name('w', number));
        if self.percent(20) {
            self.push("(c0, c1, c2, c3, c4, c5)");
        }
        self.push(format_args!(" AS SELECT {COLUMNS} FROM "));
        match number > 0 && self.percent(60) {
            true => {
                let below = self.rng.u8(0..number);
                self.push(Name('w', below));
            }
            false => {
                let table = self.table();
                self.push(table);
            }
        }
        if self.percent(70) {
            self.push(" WHERE ");
            self.push_condition("");
        }
        self.end(Kind::Schema, false)
    }

    /// Generates bare columns next to a single `max()` or `min()`, which take their values from its row.
    pub(crate) fn bare_column(&mut self) -> Statement {
        self.note(Production::BareColumn);
        let table = self.table();
        let by = self
            .one(&["c1 % 5", "typeof(c5)", "length(c2)"])
            .unwrap_or("c1");
        self.push(format_args!("SELECT {by} AS grouped, "));
        // The rowid is unique, so there are no ties.
        self.push_one(&["max(rowid)", "min(rowid)"]);
        self.push(", c2, c1, length(c4)");
        self.push(format_args!(
            " FROM {table} GROUP BY grouped ORDER BY grouped"
        ));
        self.end(Kind::Read, true)
    }

    /// Generates double-quoted words: column names, and string literals where no column has the name.
    pub(crate) fn quoted(&mut self) -> Statement {
        self.note(Production::Quoted);
        let table = names::table(&mut self.rng);
        match self.rng.u8(0..4) {
            0 => {
                self.push(format_args!(
                    "UPDATE {table} SET c2 = \"left\" || \"c1\" WHERE \"c0\" = "
                ));
                self.push_value(0);
                self.end(Kind::Write, false)
            }
            1 => {
                self.push(format_args!("INSERT OR IGNORE INTO \"{table}\" (\"c1\", [c2]) VALUES (length(\"four\"), upper(\"x\") || \"y\")"));
                self.end(Kind::Write, false)
            }
            _ => {
                self.push(format_args!(
                    "SELECT \"c1\", \"no column\", `c2` FROM \"{table}\" WHERE \"c2\" <> \"abc\""
                ));
                self.end(Kind::Read, false)
            }
        }
    }
}
