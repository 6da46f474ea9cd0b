//! Statements that fail, usually after they have changed or returned some rows.
//!
//! Only the failed statement's changes must be rolled back. The enclosing transaction continues.

use crate::grammar::builder::StatementBuilder;
use crate::grammar::production::Production;
use crate::grammar::statement::{Kind, Statement};

/// Returns an expression that overflows in the rows where `condition` holds, and is 1 in all others.
fn overflow(condition: &str) -> String {
    format!("abs(CASE WHEN {condition} THEN -9223372036854775808 ELSE 1 END)")
}

impl StatementBuilder {
    /// Generates a query or a write that fails.
    pub(crate) fn failing_statement(&mut self) -> Statement {
        match self.percent(50) {
            true => self.failing_query(),
            false => self.half_done(),
        }
    }

    /// Returns an expression that fails in some rows.
    fn failing_expression(&mut self) -> String {
        let (divisor, remainder) = (self.rng.u8(2..9), self.rng.u8(0..9));
        overflow(&format!("c0 % {divisor} = {}", remainder % divisor))
    }

    fn failing_query(&mut self) -> Statement {
        self.note(Production::FailingQuery);
        let table = self.table();
        match self.rng.u8(0..4) {
            0 => self.push("SELECT json_extract('no json', '$.a')"),
            1 => self.push(format_args!(
                "SELECT sum(9223372036854775800 + c0 % 2) FROM {table}"
            )),
            2 => self.push(format_args!("SELECT json_type(c2, '$') FROM {table}")),
            _ => {
                let failing_expression = self.failing_expression();
                self.push(format_args!("SELECT c0, {failing_expression} FROM {table}"));
            }
        }
        self.end(Kind::Read, false)
    }

    /// Generates a multi-row write that fails at one of the rows.
    pub(crate) fn half_done(&mut self) -> Statement {
        self.note(Production::HalfDone);
        let (table, by) = (self.table(), self.rng.u8(1..9));
        let failing_expression = self.failing_expression();
        match self.rng.u8(0..7) {
            // The new keys collide with existing ones.
            0 => self.push(format_args!("UPDATE {table} SET c0 = c0 + {by}")),
            1 => self.push(format_args!(
                "UPDATE {table} SET c1 = c1 + {failing_expression}"
            )),
            2 => self.push(format_args!(
                "DELETE FROM {table} WHERE {failing_expression}"
            )),
            // Without the order, the new rowids would depend on the query plan. Rows with the same c0 are identical.
            3 => self.push(format_args!(
                "INSERT INTO {table} (c0, c1) SELECT c0 + {by}, {failing_expression} FROM {table} ORDER BY c0"
            )),
            4 => {
                let key = self.rng.u16(..);
                self.push(format_args!(
                    "REPLACE INTO {table} (c0, c1) VALUES ({key}, 1), ({by}, 2), ('no key', 3)"
                ));
            }
            5 => {
                let key = self.rng.u16(..);
                self.push(format_args!(
                    "INSERT INTO {table} (c0, c1) VALUES ({key}, 1), ({by}, 2), ({key}, 3)"
                ));
            }
            _ => self.push(format_args!(
                "INSERT INTO {table} (c1, c2) VALUES ({by}, json('no json'))"
            )),
        }
        self.end(Kind::Write, false)
    }
}
