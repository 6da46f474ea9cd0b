//! The generation of steps: statements that a client sends without pausing.

use std::collections::VecDeque;

use fastrand::Rng;

use crate::grammar::builder::StatementBuilder;
use crate::grammar::names::{Name, TABLES};
use crate::grammar::production::Production;
use crate::grammar::profile::Profile;
use crate::grammar::statement::{Kind, Statement, Step};

/// The maximum nesting depth of savepoints.
const SAVEPOINTS: u8 = 3;

/// The statement generator of one client. See the [module documentation](crate::grammar).
#[derive(Debug, Clone)]
pub struct Generator {
    builder: StatementBuilder,
    /// Steps to return before any new ones.
    planned: VecDeque<Step>,
}

impl Generator {
    /// Creates a generator that takes all its choices from `rng`. Its first steps create any missing tables.
    #[must_use]
    pub fn new(rng: Rng, profile: Profile) -> Self {
        let mut builder = StatementBuilder::new(rng, profile);
        let tables = (0..TABLES).map(|table| single(builder.create_table(Name('t', table), true)));
        let planned = tables.collect();
        Self { builder, planned }
    }

    /// Returns the next step. The sequence is endless.
    pub fn next_step(&mut self) -> Step {
        if let Some(step) = self.planned.pop_front() {
            return step;
        }
        let builder = &mut self.builder;
        let Profile {
            reads,
            writes,
            transactions,
            schema,
            pragmas,
            large,
            vacuum,
            ..
        } = builder.profile;
        match builder.weighted(&[reads, writes, transactions, schema, pragmas, large, vacuum]) {
            0 => single(builder.query()),
            1 => single(builder.change()),
            2 => builder.transaction(),
            3 => builder.schema_step(),
            4 => single(builder.pragma()),
            5 => builder.large_transaction(),
            _ => single(builder.vacuum()),
        }
    }
}

fn single(statement: Statement) -> Step {
    Step {
        statements: vec![statement],
        transactional: false,
    }
}

impl StatementBuilder {
    fn control(&mut self, sql: &str, production: Production) -> Statement {
        self.note(production);
        self.push(sql);
        self.end(Kind::Control, false)
    }

    fn begin(&mut self) -> Statement {
        match self.percent(50) {
            true => self.control("BEGIN IMMEDIATE", Production::Immediate),
            false => self.control("BEGIN", Production::Transaction),
        }
    }

    fn finish(&mut self) -> Statement {
        let rollbacks = self.profile.rollbacks_percent;
        match self.percent(rollbacks) {
            true => self.control("ROLLBACK", Production::Rollback),
            false => self.control("COMMIT", Production::Transaction),
        }
    }

    fn in_transaction(&mut self, inner: impl IntoIterator<Item = Statement>) -> Step {
        let mut statements = vec![self.begin()];
        statements.extend(inner);
        statements.push(self.finish());
        Step {
            statements,
            transactional: true,
        }
    }

    /// Generates a transaction of queries and writes, some of them within savepoints.
    fn transaction(&mut self) -> Step {
        let count = self
            .rng
            .usize(1..=self.profile.transaction_statements.max(1));
        let mut inner = Vec::new();
        let mut depth = 0;
        for _ in 0..count {
            if depth < SAVEPOINTS && self.percent(15) {
                depth += 1;
                let name = format!("SAVEPOINT s{depth}");
                if depth > 1 {
                    self.note(Production::NestedSavepoint);
                }
                inner.push(self.control(&name, Production::Savepoint));
            }
            inner.push(match self.rng.u8(0..22) {
                0..=5 => self.query(),
                6 => self.schema_statement(),
                7 | 8 => self.failing_statement(),
                _ => self.change(),
            });
            if depth > 0 && self.percent(35) {
                depth = self.leave_savepoint(depth, &mut inner);
            }
        }
        if depth > 0 && self.percent(70) {
            // Releasing a savepoint also releases the nested ones.
            inner.push(self.control("RELEASE s1", Production::Release));
        }
        // Occasionally use a savepoint instead of BEGIN.
        if self.percent(8) {
            let mut statements = vec![self.control("SAVEPOINT s0", Production::Savepoint)];
            statements.append(&mut inner);
            statements.push(self.control("RELEASE s0", Production::Release));
            return Step {
                statements,
                transactional: true,
            };
        }
        self.in_transaction(inner)
    }

    fn leave_savepoint(&mut self, depth: u8, inner: &mut Vec<Statement>) -> u8 {
        if self.percent(50) {
            inner.push(self.control(&format!("RELEASE s{depth}"), Production::Release));
            return depth - 1;
        }
        let to = self.rng.u8(1..=depth);
        inner.push(self.control(&format!("ROLLBACK TO s{to}"), Production::RollbackTo));
        to
    }

    fn large_transaction(&mut self) -> Step {
        if self.percent(40) {
            return single(self.tidy());
        }
        let parts = self.rng.u8(1..5);
        let mut inner: Vec<Statement> = (0..parts).map(|_| self.bulk()).collect();
        if let Some(first) = inner.first_mut() {
            first.productions.push(Production::LargeTransaction);
        }
        self.in_transaction(inner)
    }

    /// Generates one schema change, or a group of related ones.
    fn schema_step(&mut self) -> Step {
        let table = self.table();
        let pair = match self.rng.u8(0..20) {
            0 => {
                let column = self.rng.u8(3..6);
                vec![
                    self.rename_column(table, column, false),
                    self.change(),
                    self.rename_column(table, column, true),
                ]
            }
            1 => vec![
                self.rename_table(table, false),
                self.query(),
                self.rename_table(table, true),
            ],
            2 => {
                let column = self.rng.u8(3..6);
                vec![
                    self.drop_column(table, column),
                    self.add_column(table, column),
                ]
            }
            3 | 4 => vec![
                self.drop_table(table),
                self.create_table(table, true),
                self.change(),
            ],
            _ => return single(self.schema_statement()),
        };
        if self.percent(70) {
            return self.in_transaction(pair);
        }
        Step {
            statements: pair,
            transactional: false,
        }
    }

    /// Generates a single schema change.
    fn schema_statement(&mut self) -> Statement {
        let (table, column) = (self.table(), self.rng.u8(3..6));
        match self.weighted(&[30, 3, 6, 40, 24, 3, 10, 14, 14, 8, 1, 1, 16]) {
            0 => self.create_table(table, false),
            1 => self.drop_table(table),
            2 => self.add_column(table, column),
            3 => self.create_index(),
            4 => self.drop_index(),
            5 => self.rebuild(),
            6 => self.create_trigger(),
            7 => self.drop_trigger(),
            8 => self.create_view(),
            9 => self.drop_view(),
            10 => {
                let back = self.percent(70);
                self.rename_table(table, back)
            }
            11 => {
                let back = self.percent(70);
                self.rename_column(table, column, back)
            }
            _ => self.create_wide_view(),
        }
    }

    fn pragma(&mut self) -> Statement {
        match self.weighted(&[6, 4, 1, 6]) {
            0 => {
                self.note(Production::IntegrityCheck);
                self.push_one(&["PRAGMA integrity_check", "PRAGMA quick_check"]);
                self.end(Kind::Read, true)
            }
            1 => {
                self.note(Production::SetUserVersion);
                let version = self.rng.u16(..);
                self.push(format_args!("PRAGMA user_version = {version}"));
                self.end(Kind::Write, false)
            }
            2 => {
                self.note(Production::ForeignKeysSetting);
                self.push_one(&[
                    "PRAGMA foreign_keys = ON",
                    "PRAGMA foreign_keys = ON",
                    "PRAGMA foreign_keys = OFF",
                ]);
                self.end(Kind::Control, false)
            }
            _ => {
                self.note(Production::TellingPragma);
                let table = self.table();
                match self.rng.u8(0..6) {
                    0 => self.push("PRAGMA user_version"),
                    1 => self.push(format_args!("PRAGMA table_info({table})")),
                    2 => self.push(format_args!("PRAGMA foreign_key_list({table})")),
                    3 => self.push("PRAGMA foreign_key_check"),
                    4 => self.push(format_args!(
                        "SELECT name, type, pk FROM pragma_table_xinfo('{table}')"
                    )),
                    _ => self.push(format_args!("PRAGMA index_list({table})")),
                }
                self.end(Kind::Read, false)
            }
        }
    }
}
