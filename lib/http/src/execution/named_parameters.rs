//! Matches a client's arguments to the parameters of its statements.
//!
//! The engine binds parameters by number and treats an unbound one as NULL, so a misspelled name would silently overwrite data.
//! Every parameter that occurs in a statement therefore needs a value, except under EXPLAIN.

use std::collections::HashMap;
use std::fmt;

use ferrolite_sql_text::{Parameters, statements};
use ferrolite_wire::{ErrorCode, Value};

use super::read_only::begins_with;
use crate::failure::Failure;

/// The values that a client sends with its SQL.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Arguments {
    pub(crate) positional: Vec<Value>,
    /// A name with a prefix matches exactly that parameter. A name without one matches it under any prefix.
    pub(crate) named: Vec<(String, Value)>,
}

/// Why arguments do not match the parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Mismatch {
    /// The parameter with this name or number has no value.
    Missing(String),
    /// There are more positional values than parameters.
    TooMany { expected: usize, given: usize },
    /// No parameter has this name.
    Unknown(String),
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(parameter) => write!(f, "missing value for parameter {parameter}"),
            Self::TooMany { expected, given } => {
                write!(f, "too many arguments: expected {expected}, got {given}")
            }
            Self::Unknown(name) => write!(f, "the statement has no parameter named {name}"),
        }
    }
}

impl From<Mismatch> for Failure {
    fn from(mismatch: Mismatch) -> Self {
        Self::new(ErrorCode::RANGE, mismatch.to_string())
    }
}

impl Arguments {
    pub(crate) fn binder(&self) -> Binder<'_> {
        // Reversed, so that the first of two values with one name wins.
        let named = self.named.iter().rev();
        Binder {
            arguments: self,
            named: named
                .map(|(name, value)| (&**name, (value, false)))
                .collect(),
            consumed: 0,
        }
    }

    /// Checks all statements of a script before any of them runs. Unused names are allowed, as in rqlite.
    pub(crate) fn check(&self, text: &str) -> Result<(), Mismatch> {
        let mut binder = self.binder();
        for sql in statements(text) {
            binder.assign(sql, |_, _| {})?;
        }
        binder.check_positional()
    }

    /// The parameter values, by number, of a single statement that must use every argument.
    pub(crate) fn exactly(&self, sql: &str) -> Result<Vec<Value>, Mismatch> {
        let mut binder = self.binder();
        let values = binder.bind(sql)?;
        binder.check_positional()?;
        let mut names = self.named.iter().map(|(name, _)| name);
        match names.find(|name| matches!(binder.named.get(name.as_str()), Some((_, false)))) {
            Some(name) => Err(Mismatch::Unknown(name.clone())),
            None => Ok(values),
        }
    }
}

/// Distributes arguments over consecutive statements. Each statement consumes as many positional values as it needs.
pub(crate) struct Binder<'a> {
    arguments: &'a Arguments,
    /// The named values, and whether each has been used.
    named: HashMap<&'a str, (&'a Value, bool)>,
    /// The number of positional values consumed.
    consumed: usize,
}

impl<'a> Binder<'a> {
    /// The parameter values, by number, of the first statement in `sql`.
    pub(crate) fn bind(&mut self, sql: &str) -> Result<Vec<Value>, Mismatch> {
        let mut values = Vec::new();
        self.assign(sql, |number, value| {
            values.resize(number - 1, Value::Null);
            values.push(value.clone());
        })?;
        Ok(values)
    }

    /// Calls `set` for each parameter in ascending order. A parameter without a named value takes the next positional one.
    fn assign(&mut self, sql: &str, mut set: impl FnMut(usize, &'a Value)) -> Result<(), Mismatch> {
        let mut previous = 0;
        for (number, name) in Parameters::of(sql).iter() {
            // A number that the statement skips still has a position in the list.
            self.consumed += number - previous - 1;
            previous = number;
            let value = name.and_then(|name| self.by_name(name)).or_else(|| {
                self.consumed += 1;
                self.arguments.positional.get(self.consumed - 1)
            });
            match value {
                Some(value) => set(number, value),
                None if begins_with(sql, &["explain"]) => {}
                None => {
                    let name = name.map_or_else(|| format!("?{number}"), str::to_owned);
                    return Err(Mismatch::Missing(name));
                }
            }
        }
        Ok(())
    }

    fn by_name(&mut self, name: &str) -> Option<&'a Value> {
        [name, name.get(1..)?].into_iter().find_map(|key| {
            let (value, is_used) = self.named.get_mut(key)?;
            *is_used = true;
            Some(*value)
        })
    }

    /// Fails if positional values are left over.
    pub(crate) fn check_positional(&self) -> Result<(), Mismatch> {
        let (expected, given) = (self.consumed, self.arguments.positional.len());
        if given > expected {
            return Err(Mismatch::TooMany { expected, given });
        }
        Ok(())
    }
}
