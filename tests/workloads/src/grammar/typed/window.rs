//! Window functions.

use super::Typed;
use super::model::{Scope, Type};
use crate::grammar::production::Production;

impl Typed {
    /// Returns a call of a window function over the rows of `scope`.
    pub(super) fn window_call(&mut self, scope: &Scope, of: Type) -> String {
        self.note(Production::Window);
        let local = scope.uncorrelated();
        let mut clauses = Vec::new();
        if let Some(term) = self.term(&local, |_| true).filter(|_| self.percent(50)) {
            clauses.push(format!("PARTITION BY {}", term.sql));
        }
        let sorted_by = self.term(&local, |_| true).filter(|_| self.percent(75));
        let mut order = Vec::from_iter(
            sorted_by
                .iter()
                .map(|term| term.sql.clone() + self.direction()),
        );
        // Only with a total order may the result depend on the position of a row among its peers.
        let keys = scope.keys.as_ref().filter(|_| self.percent(55));
        order.extend(keys.into_iter().flatten().cloned());
        if !order.is_empty() {
            clauses.push(format!("ORDER BY {}", order.join(", ")));
        }
        let is_total = keys.is_some();
        let (call, has_frame) = self.window_function(scope, of, is_total);
        if has_frame && !order.is_empty() && self.percent(50) {
            let is_numeric = order.len() == 1 && sorted_by.is_some_and(|it| it.of == Type::Integer);
            clauses.push(self.frame(is_total, is_numeric));
        }
        format!("{call} OVER ({})", clauses.join(" "))
    }

    /// Returns a call, and whether it depends on the frame.
    fn window_function(&mut self, scope: &Scope, of: Type, is_total: bool) -> (String, bool) {
        let (ranks, picks) = (u32::from(of == Type::Integer), u32::from(is_total));
        match self.weighted(&[5, 2 * ranks, 3 * ranks * picks, 3 * picks, 3 * picks]) {
            0 => {
                let call = self.aggregate_call(scope, of, false);
                // SQLite 3.40 ignores the FILTER of these two in a moving frame.
                match call.starts_with("min") || call.starts_with("max") {
                    true => (call, true),
                    false => (call + &self.filter(scope), true),
                }
            }
            1 => (self.one(&["rank()", "dense_rank()"]).to_owned(), false),
            2 => (self.one(&["row_number()", "ntile(3)"]).to_owned(), false),
            3 => {
                let (function, value) = (self.one(&["lag", "lead"]), self.expression(scope, of, 0));
                let rest = match self.weighted(&[2, 1, 1]) {
                    0 => String::new(),
                    1 => ", 2".to_owned(),
                    _ => format!(", 1, {}", self.operand(scope, of)),
                };
                (format!("{function}({value}{rest})"), false)
            }
            _ => {
                let call = self.one(&["first_value(@)", "last_value(@)", "nth_value(@, 2)"]);
                (call.replace('@', &self.expression(scope, of, 0)), true)
            }
        }
    }

    fn frame(&mut self, is_total: bool, is_numeric: bool) -> String {
        self.note(Production::WindowFrame);
        let unit = match is_total && self.percent(70) {
            true => "ROWS",
            false => self.one(&["RANGE", "GROUPS"]),
        };
        let bounds = match (unit != "RANGE" || is_numeric) && self.percent(70) {
            true => self.one(&[
                "1 PRECEDING AND CURRENT ROW",
                "1 PRECEDING AND 1 FOLLOWING",
                "2 PRECEDING AND 1 PRECEDING",
                "UNBOUNDED PRECEDING AND 1 PRECEDING",
                "CURRENT ROW AND 2 FOLLOWING",
                "1 FOLLOWING AND UNBOUNDED FOLLOWING",
            ]),
            false => self.one(&[
                "UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING",
                "CURRENT ROW AND UNBOUNDED FOLLOWING",
                "CURRENT ROW AND CURRENT ROW",
            ]),
        };
        let excluded = match self.percent(20) {
            true => self.one(&[" EXCLUDE CURRENT ROW", " EXCLUDE GROUP", " EXCLUDE TIES"]),
            false => "",
        };
        format!("{unit} BETWEEN {bounds}{excluded}")
    }
}
