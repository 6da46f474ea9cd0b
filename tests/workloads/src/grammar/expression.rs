//! Expressions over the columns of one table, or of several aliased tables.

use crate::grammar::builder::StatementBuilder;
use crate::grammar::names::Name;
use crate::grammar::production::Production;

/// The maximum expression depth. Deeper expressions test nothing new and fail more often.
const DEPTH: u8 = 3;

impl StatementBuilder {
    /// Appends a column, qualified with `of` unless that is empty.
    pub(crate) fn push_column(&mut self, of: &str, column: u8) {
        match of {
            "" => self.push(format_args!("c{column}")),
            of => self.push(format_args!("{of}.c{column}")),
        }
    }

    /// Appends a scalar expression with a small value, for use as a result column.
    pub(crate) fn push_expression(&mut self, of: &str) {
        self.scalar(of, DEPTH);
    }

    fn scalar(&mut self, of: &str, depth: u8) {
        if depth == 0 || self.percent(35) {
            let column = self.rng.u8(0..6);
            return match self.rng.u8(0..10) {
                0 => self.push_value(column),
                1 => self.push_literal(column),
                _ => self.push_column(of, column),
            };
        }
        let depth = depth - 1;
        match self.rng.u8(0..14) {
            0 | 1 => {
                self.push('(');
                self.number(of);
                self.push_one(&[" + ", " - ", " * ", " / ", " % ", " & ", " | "]);
                self.number(of);
                self.push(')');
            }
            2 => self.call("length", of, depth),
            3 => self.call("typeof", of, depth),
            4 => {
                self.push_one(&["lower(", "upper(", "trim(", "quote("]);
                self.push_column(of, 2);
                self.push(')');
            }
            5 => {
                self.push("substr(");
                self.push_column(of, 2);
                self.push_one(&[", 1, 3)", ", -2)", ", 2, 1000)"]);
            }
            6 => {
                self.push_one(&["coalesce(", "ifnull(", "nullif("]);
                self.scalar(of, depth);
                self.push(", ");
                self.scalar(of, depth);
                self.push(')');
            }
            7 => {
                self.push("CASE WHEN ");
                self.condition(of, depth);
                self.push(" THEN ");
                self.scalar(of, depth);
                self.push(" ELSE ");
                self.scalar(of, depth);
                self.push(" END");
            }
            8 => {
                self.push("CAST(");
                self.push_column(of, 1);
                self.push_one(&[" AS TEXT)", " AS REAL)", " AS INTEGER)"]);
            }
            9 => {
                self.push("hex(");
                self.push_column(of, 4);
                self.push(')');
            }
            10 => {
                self.push_one(&["min(", "max("]);
                self.number(of);
                self.push(", ");
                self.number(of);
                self.push(')');
            }
            11 => {
                self.push_column(of, 2);
                self.push(" || ");
                self.push_literal(2);
            }
            12 if !self.in_schema => self.scalar_query(),
            _ => {
                self.push("round(");
                self.push_column(of, 3);
                self.push(", 1)");
            }
        }
    }

    fn call(&mut self, function: &str, of: &str, depth: u8) {
        self.push(function);
        self.push('(');
        self.scalar(of, depth);
        self.push(')');
    }

    fn number(&mut self, of: &str) {
        match self.rng.u8(0..4) {
            0 => self.push_literal(1),
            1 => self.push_column(of, 3),
            _ => self.push_column(of, 1),
        }
    }

    fn scalar_query(&mut self) {
        self.note(Production::Subquery);
        let table = self.table();
        self.push_one(&["(SELECT count(*)", "(SELECT max(c1)", "(SELECT min(c0)"]);
        self.push(format_args!(" FROM {table})"));
    }

    /// Appends a condition.
    pub(crate) fn push_condition(&mut self, of: &str) {
        self.condition(of, DEPTH - 1);
    }

    fn condition(&mut self, of: &str, depth: u8) {
        if depth > 0 && self.percent(30) {
            if self.percent(15) {
                self.push("NOT ");
            }
            self.push('(');
            self.condition(of, depth - 1);
            self.push_one(&[" AND ", " OR "]);
            self.condition(of, depth - 1);
            return self.push(')');
        }
        let column = self.rng.u8(0..6);
        match self.rng.u8(0..12) {
            0 => {
                self.push_column(of, column);
                self.push_one(&[" IS NULL", " IS NOT NULL"]);
            }
            1 => {
                self.push_column(of, 1);
                self.push(" BETWEEN ");
                self.push_value(1);
                self.push(" AND ");
                self.push_literal(1);
            }
            2 => {
                self.push_column(of, column);
                self.push(" IN (");
                for _ in 0..self.rng.u8(1..4) {
                    self.push_value(column);
                    self.push(", ");
                }
                self.push_literal(column);
                self.push(')');
            }
            3 => {
                self.push_column(of, 2);
                self.push_one(&[" LIKE 'a%'", " LIKE '%b%'", " GLOB 'a*'", " NOT LIKE 'z%'"]);
            }
            4 if !self.in_schema => {
                self.push_column(of, column);
                self.in_query(column);
            }
            5 if !self.in_schema => self.exists(of),
            6 => {
                self.push_column(of, 1);
                self.push_one(&[" % 3 = 0", " % 2 = 1", " & 1", " + 1 > 5"]);
            }
            7 => {
                self.push("length(");
                self.push_column(of, 4);
                self.push_one(&[") > 100", ") < 10", ") BETWEEN 5 AND 5000"]);
            }
            8 => {
                self.push_column(of, 2);
                self.push(" COLLATE NOCASE = ");
                self.push_value(2);
            }
            _ => {
                self.push_column(of, column);
                self.push_one(&[" = ", " < ", " > ", " >= ", " <> ", " IS "]);
                self.push_value(column);
            }
        }
    }

    fn in_query(&mut self, column: u8) {
        self.note(Production::Subquery);
        let table = self.table();
        self.push_one(&[" IN ", " NOT IN "]);
        self.push(format_args!("(SELECT c{column} FROM {table} WHERE "));
        self.condition("", 0);
        self.push(')');
    }

    fn exists(&mut self, of: &str) {
        self.note(Production::Exists);
        let table = self.table();
        self.push_one(&["EXISTS ", "NOT EXISTS "]);
        self.push(format_args!(
            "(SELECT 1 FROM {table} AS inner_row WHERE inner_row.c0 = "
        ));
        self.push_column(of, 1);
        self.push(')');
    }

    /// Appends a selective condition: `c0 = …` or a range of keys.
    pub(crate) fn push_key_condition(&mut self, of: &str) {
        self.push_column(of, 0);
        match self.rng.u8(0..4) {
            0 => {
                let from = self.key();
                let to = from + self.rng.i64(0..20);
                self.push(format_args!(" BETWEEN {from} AND {to}"));
            }
            1 => {
                self.push(" IN (");
                self.push_value(0);
                self.push(", ");
                self.push_value(0);
                self.push(')');
            }
            _ => {
                self.push(" = ");
                self.push_value(0);
            }
        }
    }

    /// Appends a new value for a column. Repeated assignment does not make it grow without bound.
    pub(crate) fn push_new_value(&mut self, column: u8) {
        if self.percent(55) {
            return self.push_value(column);
        }
        match column {
            1 => self.push_one(&[
                "c1 + 1",
                "c1 - 1",
                "abs(c1) % 1000",
                "coalesce(c1, 0) + 1",
                "length(c2)",
            ]),
            2 => self.push_one(&[
                "substr(c2 || 'xyz', 2, 1000)",
                "upper(c2)",
                "typeof(c5)",
                "coalesce(c2, 'none')",
                "CASE WHEN c1 > 5 THEN 'big' ELSE substr(c2, 1, 50) END",
            ]),
            3 => self.push_one(&["c3 / 2", "c3 + 0.25", "c1 * 0.5", "round(c3)"]),
            4 => self.push_one(&[
                "zeroblob(length(c4) % 5000)",
                "CAST(substr(c2, 1, 100) AS BLOB)",
                "c4",
            ]),
            _ => self.push_one(&["c1", "c3", "substr(c2, 1, 20)", "NULL", "length(c4)"]),
        }
    }

    /// Appends `FROM` with a few rows of a table, in rowid order.
    pub(crate) fn push_few_rows_of(&mut self, table: Name) {
        let (limit, offset) = (self.rng.u8(1..20), self.rng.u8(0..10));
        self.push(format_args!(
            " FROM {table} ORDER BY rowid LIMIT {limit} OFFSET {offset}"
        ));
    }
}
