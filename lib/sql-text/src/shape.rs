//! Statement shapes: a statement with parameters in place of some literals, so that similar statements can share a program.
//!
//! ```
//! use ferrolite_sql_text::shape::{Operand, Outline};
//!
//! let outline = Outline::of("SELECT 1 FROM t WHERE a = 'x' AND b IN (7, ?, 9)", |_| false).unwrap();
//! assert_eq!(outline.slots().collect::<Vec<_>>(), ["'x'", "7, ?, 9"]);
//! let shape = outline.shape(|slot| slot == 1);
//! assert_eq!(shape.sql, "SELECT 1 FROM t WHERE a = 'x' AND b IN (?,?,?,?)");
//! let (first, last) = (Operand::Integer(7), Operand::Integer(9));
//! assert_eq!(shape.operands, [first, Operand::Parameter(0), last, last]);
//! ```
//!
//! A *slot* is a literal, or a whole list after `IN`, where a parameter has the same meaning. That excludes result columns,
//! which are named after their text, and `ORDER BY` and `GROUP BY`, where a number is a position. Patterns are excluded
//! because they decide whether an index can be used. A list is padded with its last element, so that lists of similar lengths
//! have one shape.
//!
//! A shape means the same as its statement if both compile. A string can also be a name, and the shape is then a syntax error.

mod clauses;
mod operands;
#[cfg(test)]
mod tests;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;
use std::ops::Range;

use self::clauses::Clauses;
use self::operands::Found;
pub use self::operands::Operand;
use crate::lexer::{LexemeKind, Scanner};

/// A longer statement has no outline.
const MAX_BYTES: usize = 64 << 10;

/// The first words of statements that end at their first semicolon, and only query or change rows.
const OF_ROWS: &[&str] = &[
    "select", "insert", "update", "delete", "with", "replace", "values",
];
/// The same for statements that control a transaction.
const OF_TRANSACTIONS: &[&str] = &["begin", "commit", "end", "rollback"];

/// A statement and its slots.
#[derive(Debug)]
pub struct Outline<'t> {
    statement: &'t str,
    /// The literals of the slots, and all parameters.
    operands: Vec<(Range<usize>, Operand<'t>)>,
    /// Ranges of `operands`.
    slots: Vec<Range<usize>>,
    parameters: usize,
}

/// A statement whose parameters are all `?`, and their values.
#[derive(Debug, PartialEq)]
pub struct Shape<'t> {
    /// The text.
    pub sql: String,
    /// The value of each parameter.
    pub operands: Vec<Operand<'t>>,
}

impl<'t> Outline<'t> {
    /// Reads the first statement of `sql`. A literal is no slot if its first token `is_kept`.
    ///
    /// Returns `None` if the statement is very long, has named or numbered parameters, or is neither a query, a change of rows, nor the
    /// beginning or end of a transaction.
    pub fn of(sql: &'t str, is_kept: impl Fn(&str) -> bool) -> Option<Self> {
        let mut tokens = Scanner::new(sql);
        let first = tokens.clone().next()?;
        if !first.is_any(OF_ROWS) && !first.is_any(OF_TRANSACTIONS) {
            return None;
        }
        let mut outline = Self {
            statement: sql,
            operands: Vec::new(),
            slots: Vec::new(),
            parameters: 0,
        };
        let (mut clauses, mut list) = (Clauses::default(), None);
        while let Some(token) = tokens.next() {
            match token.kind {
                _ if token.end() > MAX_BYTES => return None,
                LexemeKind::UnclosedQuote => return None,
                LexemeKind::Parameter if token.text != "?" => return None,
                LexemeKind::Semicolon => {
                    outline.statement = sql.get(..token.end())?;
                    break;
                }
                _ => {}
            }
            let previous = clauses.previous();
            let found = match token.kind {
                LexemeKind::Parameter => Found::Value(Operand::Parameter(outline.parameters), "?"),
                _ => operands::read(sql, token, &mut tokens, previous),
            };
            let is_element = match found {
                Found::Value(operand, first) => {
                    let is_slot = clauses.allows_slots() && !is_kept(first);
                    outline.add(token.start..tokens.offset(), operand, is_slot);
                    is_slot && matches!(previous, "(" | ",")
                }
                Found::Other => false,
            };
            list = match (list, token.text) {
                (_, "(") if previous.eq_ignore_ascii_case("in") => Some(outline.operands.len()),
                (Some(_), _) if is_element => list,
                (Some(_), ",") if previous == "?" => list,
                (Some(start), ")") if previous == "?" => {
                    outline.join(start);
                    None
                }
                _ => None,
            };
            match found {
                Found::Value(..) => clauses.pass_value(),
                Found::Other => clauses.pass(token),
            }
        }
        Some(outline)
    }

    fn add(&mut self, place: Range<usize>, operand: Operand<'t>, is_slot: bool) {
        let nth = self.operands.len();
        match operand {
            Operand::Parameter(_) => self.parameters += 1,
            _ if is_slot => self.slots.push(nth..nth + 1),
            _ => return,
        }
        self.operands.push((place, operand));
    }

    /// Makes the operands from `start` on one slot.
    fn join(&mut self, start: usize) {
        let before = self.slots.partition_point(|slot| slot.start < start);
        self.slots.truncate(before);
        self.slots.push(start..self.operands.len());
    }

    /// Returns the statement, with its semicolon if it has one.
    #[must_use]
    pub fn statement(&self) -> &'t str {
        self.statement
    }

    /// Returns the number of the statement's own parameters.
    #[must_use]
    pub fn parameter_count(&self) -> usize {
        self.parameters
    }

    /// Returns the text of each slot.
    pub fn slots(&self) -> impl ExactSizeIterator<Item = &'t str> {
        self.slots.iter().map(|slot| self.text(self.place(slot)))
    }

    /// Returns a hash that is equal for statements that differ only in their slots. Single literals must have the same type,
    /// and lists the same padded length.
    #[must_use]
    pub fn key(&self) -> u64 {
        let (mut hasher, mut done) = (DefaultHasher::new(), 0);
        for slot in &self.slots {
            let place = self.place(slot);
            self.text(done..place.start).hash(&mut hasher);
            let first = self.operands.get(slot.start).map(|(_, it)| it);
            (padded(slot.len()), first.map(discriminant)).hash(&mut hasher);
            done = place.end;
        }
        self.text(done..self.statement.len()).hash(&mut hasher);
        hasher.finish()
    }

    /// Returns the shape in which parameters replace each slot whose position `is_variable`.
    pub fn shape(&self, is_variable: impl Fn(usize) -> bool) -> Shape<'t> {
        let mut shape = Shape {
            sql: String::with_capacity(self.statement.len()),
            operands: Vec::with_capacity(self.operands.len()),
        };
        let operands = |range: Range<usize>| self.operands.get(range).into_iter().flatten();
        let own = |range| {
            let all = operands(range).map(|(_, it)| *it);
            all.filter(|it| matches!(it, Operand::Parameter(_)))
        };
        let (mut bytes_done, mut operands_done) = (0, 0);
        let slots = self.slots.iter().enumerate();
        for (_, slot) in slots.filter(|(nth, _)| is_variable(*nth)) {
            let place = self.place(slot);
            shape.sql.push_str(self.text(bytes_done..place.start));
            shape.operands.extend(own(operands_done..slot.start));
            let elements = operands(slot.clone()).map(|(_, it)| *it);
            let padding = elements.clone().next_back().into_iter().cycle();
            for element in elements.chain(padding).take(padded(slot.len())) {
                shape.sql.push_str("?,");
                shape.operands.push(element);
            }
            shape.sql.pop();
            (bytes_done, operands_done) = (place.end, slot.end);
        }
        shape
            .sql
            .push_str(self.text(bytes_done..self.statement.len()));
        shape
            .operands
            .extend(own(operands_done..self.operands.len()));
        shape
    }

    fn place(&self, slot: &Range<usize>) -> Range<usize> {
        match self.operands.get(slot.clone()).unwrap_or_default() {
            [(only, _)] => only.clone(),
            [(first, _), .., (last, _)] => first.start..last.end,
            [] => 0..0,
        }
    }

    fn text(&self, place: Range<usize>) -> &'t str {
        self.statement.get(place).unwrap_or_default()
    }
}

/// The length of a padded list: 1, 2, 4, 6, 8, 12, 16, 24 and so on.
fn padded(len: usize) -> usize {
    let power = len.next_power_of_two();
    match power / 4 * 3 {
        between if between >= len && len > 4 => between,
        _ => power,
    }
}
