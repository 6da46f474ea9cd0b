//! The statement builder.
//!
//! All productions append to it from left to right, so parameters are in the order of their `?` placeholders. The other
//! modules add their productions as methods.

use std::fmt;

use fastrand::Rng;

use crate::grammar::names::{self, Name};
use crate::grammar::production::Production;
use crate::grammar::profile::Profile;
use crate::grammar::statement::{Kind, Statement, Value};

/// The random number generator and the statement built so far.
#[derive(Debug, Clone)]
pub(crate) struct StatementBuilder {
    pub(crate) rng: Rng,
    pub(crate) profile: Profile,
    sql: String,
    params: Vec<Value>,
    productions: Vec<Production>,
    /// Whether the SQL will be stored in the schema, which allows no parameters and no random functions.
    pub(crate) in_schema: bool,
}

impl StatementBuilder {
    pub(crate) fn new(rng: Rng, profile: Profile) -> Self {
        Self {
            rng,
            profile,
            sql: String::new(),
            params: Vec::new(),
            productions: Vec::new(),
            in_schema: false,
        }
    }

    /// Appends text.
    pub(crate) fn push(&mut self, text: impl fmt::Display) {
        use fmt::Write;
        // Writing to a `String` cannot fail.
        let _ = write!(self.sql, "{text}");
    }

    /// Returns whether the SQL so far ends with `end`.
    pub(crate) fn ends_with(&self, end: &str) -> bool {
        self.sql.ends_with(end)
    }

    /// Records that the statement contains a production.
    pub(crate) fn note(&mut self, production: Production) {
        if !self.productions.contains(&production) {
            self.productions.push(production);
        }
    }

    /// Appends a parameter, or NULL if the SQL will be stored in the schema.
    pub(crate) fn bind(&mut self, value: Value) {
        if self.in_schema {
            self.push("NULL");
        } else {
            self.push('?');
            self.params.push(value);
        }
    }

    /// Returns the finished statement and resets the builder.
    pub(crate) fn end(&mut self, kind: Kind, ordered: bool) -> Statement {
        self.in_schema = false;
        Statement {
            sql: std::mem::take(&mut self.sql),
            params: std::mem::take(&mut self.params),
            kind,
            ordered,
            productions: std::mem::take(&mut self.productions),
        }
    }

    /// Returns `true` with a probability of `percent`.
    pub(crate) fn percent(&mut self, percent: u32) -> bool {
        self.rng.u32(0..100) < percent
    }

    /// Chooses a random item, or returns `None` if `of` is empty.
    pub(crate) fn one<T: Copy>(&mut self, of: &[T]) -> Option<T> {
        self.rng.choice(of).copied()
    }

    /// Appends a random item of `of`.
    pub(crate) fn push_one(&mut self, of: &[&str]) {
        let chosen = self.one(of).unwrap_or_default();
        self.push(chosen);
    }

    /// Chooses a random index, with probabilities proportional to `weights`.
    pub(crate) fn weighted(&mut self, weights: &[u32]) -> usize {
        let mut at = self.rng.u32(0..weights.iter().sum::<u32>().max(1));
        for (place, weight) in weights.iter().enumerate() {
            if at < *weight {
                return place;
            }
            at -= weight;
        }
        0
    }

    /// Chooses a random table.
    pub(crate) fn table(&mut self) -> Name {
        names::table(&mut self.rng)
    }
}
