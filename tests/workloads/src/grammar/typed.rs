//! Typed SQL: freely nested queries and writes over a schema that the generator tracks.
//!
//! Unlike a [`Generator`](crate::grammar::Generator), a [`Typed`] generator is the only client of its database. It knows
//! the tables and views and the type of each expression, so it can combine any constructs and still generate only
//! statements whose result SQL determines:
//!
//! - Values of one [type](model::Type) that compare as equal are identical, so DISTINCT, GROUP BY, UNION and `min()`
//!   have no choice. Different types are compared only between columns whose affinity is defined.
//! - Numbers are small, and reals are multiples of 0.25, so sums are exact in any order and nothing overflows.
//! - LIMIT, scalar subqueries and window functions that count rows follow a total order.
//! - A write to several rows does not read what it changes, and leaves unique columns alone.
//!
//! Productions return SQL text. A parameter is written as `?{literal}` until the statement is finished.

mod alter;
mod condition;
mod expression;
mod model;
mod objects;
mod query;
mod rich;
mod tables;
mod window;
mod write;

use fastrand::Rng;

use crate::grammar::builder::StatementBuilder;
use crate::grammar::production::Production;
use crate::grammar::profile::Profile;
use crate::grammar::statement::{Kind, Statement, Step, Value};
use model::{Relation, Schema, TableSet};

/// Generates a schema, and then queries, writes and schema changes on it.
#[derive(Debug, Clone)]
pub struct Typed {
    builder: StatementBuilder,
    schema: Schema,
    /// Whether names are written in double quotes.
    quotes: bool,
    /// Whether it was created by [`Typed::rich`].
    is_rich: bool,
    /// The number in the last generated name.
    last_name: u32,
    /// The finished statements of the current step.
    statements: Vec<Statement>,
    limits: Limits,
    /// The common table expressions that are in scope.
    common_tables: Vec<Relation>,
    /// Those that nothing has read yet. SQLite would not check their names in ALTER TABLE, so they are read next.
    unused_common_tables: Vec<Relation>,
}

/// What the current statement may read.
#[derive(Debug, Clone, Copy, Default)]
struct Limits {
    /// How many more table references it may contain, including those in views. This bounds its size and its run time.
    sources: u8,
    /// The tables that it must not read.
    excluded: TableSet,
    /// The tables that it reads so far.
    read: TableSet,
    /// Whether it defines a permanent object, which cannot refer to temporary ones.
    permanent: bool,
}

impl Typed {
    /// Creates a generator that takes all its choices from `rng`. Its first step creates and fills the tables.
    #[must_use]
    pub fn new(mut rng: Rng) -> Self {
        Self {
            quotes: rng.u8(0..4) == 0,
            is_rich: false,
            builder: StatementBuilder::new(rng, Profile::mixed()),
            schema: Schema::default(),
            last_name: 10,
            statements: Vec::new(),
            limits: Limits::default(),
            common_tables: Vec::new(),
            unused_common_tables: Vec::new(),
        }
    }

    /// Like [`new`](Self::new), with many more RIGHT and FULL joins, recursive common table expressions and window
    /// functions, and with bare columns beside `min()` and `max()`.
    #[must_use]
    pub fn rich(rng: Rng) -> Self {
        Self {
            is_rich: true,
            ..Self::new(rng)
        }
    }

    /// Returns the next step. The sequence is endless.
    pub fn next_step(&mut self) -> Step {
        let transactional = !self.schema.relations.is_empty() && self.percent(3);
        if self.schema.relations.is_empty() {
            self.create_tables();
        } else if transactional {
            self.rolled_back();
        } else {
            match self.weighted(&[self.rate(52, 170), 24, 24]) {
                0 => self.query_statement(),
                1 => self.write(),
                _ => self.change_schema(),
            }
        }
        Step {
            statements: std::mem::take(&mut self.statements),
            transactional,
        }
    }

    /// Generates a transaction that changes the schema and is rolled back.
    fn rolled_back(&mut self) {
        let before = self.schema.clone();
        self.finish(Production::Transaction, Kind::Control, "BEGIN");
        self.change_schema();
        self.write();
        self.query_statement();
        self.finish(Production::Rollback, Kind::Control, "ROLLBACK");
        self.schema = before;
    }

    fn change_schema(&mut self) {
        match self.weighted(&[20, 24, 14, 10, 10, 24, 4, 2]) {
            0 => self.create_index(),
            1 => self.create_view(),
            2 => self.create_trigger(),
            3 => self.create_updatable_view(),
            4 => self.hide_or_reveal(),
            5 => self.alter_table(),
            6 => self.finish(
                Production::IntegrityCheck,
                Kind::Read,
                "PRAGMA integrity_check",
            ),
            _ => self.finish(Production::Analyze, Kind::Schema, "ANALYZE"),
        }
    }

    /// Begins a statement with up to `sources` table references, none of which reads an `excluded` table.
    fn begin(&mut self, sources: u8, excluded: TableSet) {
        self.limits = Limits {
            sources: self.builder.rng.u8(sources.min(1)..=sources),
            excluded,
            ..Limits::default()
        };
    }

    /// Begins a statement whose text is stored in the schema.
    fn begin_definition(&mut self, sources: u8, excluded: TableSet, temporary: bool) {
        self.begin(sources, excluded);
        self.limits.permanent = !temporary;
        self.builder.in_schema = true;
    }

    /// Adds a statement whose rows have no order to the step.
    fn finish(&mut self, production: Production, kind: Kind, sql: &str) {
        self.note(production);
        let mut rest = sql;
        while let Some((before, after)) = rest.split_once("?{") {
            let (literal, after) = after.split_once('}').unwrap_or((after, ""));
            self.builder.push(before);
            self.builder.bind(match literal.parse() {
                Ok(integer) => Value::Integer(integer),
                Err(_) => Value::Text(literal.trim_matches('\'').to_owned()),
            });
            rest = after;
        }
        self.builder.push(rest);
        self.statements.push(self.builder.end(kind, false));
    }

    fn note(&mut self, production: Production) {
        self.builder.note(production);
    }

    fn percent(&mut self, percent: u32) -> bool {
        self.builder.percent(percent)
    }

    /// Chooses between the usual probability or weight of a production, and that of a rich generator.
    fn rate(&self, usual: u32, rich: u32) -> u32 {
        if self.is_rich { rich } else { usual }
    }

    fn weighted(&mut self, weights: &[u32]) -> usize {
        self.builder.weighted(weights)
    }

    fn one(&mut self, of: &[&'static str]) -> &'static str {
        self.builder.one(of).unwrap_or_default()
    }

    /// Returns `text` with a probability of `percent`, and otherwise nothing.
    fn maybe(&mut self, percent: u32, text: &'static str) -> &'static str {
        if self.percent(percent) { text } else { "" }
    }

    /// Chooses one of the items that are `eligible`.
    fn choose<T: Clone>(&mut self, items: &[T], eligible: impl Fn(&T) -> bool) -> Option<T> {
        let items: Vec<&T> = items.iter().filter(|item| eligible(item)).collect();
        self.builder.rng.choice(items).cloned()
    }

    fn number(&mut self, range: std::ops::RangeInclusive<u8>) -> u8 {
        self.builder.rng.u8(range)
    }

    /// Returns a name that has not been used yet.
    fn new_name(&mut self, prefix: &str) -> String {
        self.last_name += 1;
        format!("{prefix}{}", self.last_name)
    }

    fn quoted(&self, name: &str) -> String {
        match self.quotes {
            true => format!("\"{name}\""),
            false => name.to_owned(),
        }
    }
}
