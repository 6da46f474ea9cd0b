//! The stage of the rules on compiled programs.
//!
//! A rule can change a program only through the methods of [`Compiled`]. They [verify](ferrolite_sql_bytecode::verifier) each
//! edit. An optimization may leave any program as it is. Every other rule must report its [`Recognition`], and the
//! statement is refused if that has failed.

use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, Weak};

use ferrolite_sql_bytecode::PreparedProgram;
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::regions::first_use;
use ferrolite_sql_bytecode::verifier::Baseline;
use ferrolite_sql_runtime::rule::{self, Rule, RuleKind, Snapshot, Stage, Trace};
use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError};

use super::program_features::ProgramFeatures;
use crate::ast::visit::Result;

/// The number of turns that corrections and optimizations take.
pub const PROGRAM_ROUNDS: usize = 5;

/// A client's statement after the engine has compiled it.
pub struct Compiled<'a, I> {
    pub program: ReadOnly,
    /// Unknown once the program is being edited.
    pub features: ProgramFeatures,
    /// What the rules of this crate have reported about the AST.
    pub info: &'a I,
    /// The session has not switched the optimizer off.
    pub is_optimized: bool,
    /// The schemas of the temporary and the attached databases, by their numbers.
    pub other_schemas: &'a [(usize, Weak<Schema>)],
    pub connection: &'a Arc<Connection>,
    trace: Option<&'a Trace>,
    running: Running,
}

/// A program that only this module can change.
pub struct ReadOnly(Arc<PreparedProgram>);

impl Deref for ReadOnly {
    type Target = PreparedProgram;

    fn deref(&self) -> &PreparedProgram {
        &self.0
    }
}

/// The rule that is being applied.
#[derive(Clone, Copy, Default)]
struct Running {
    name: &'static str,
    is_optimization: bool,
}

impl fmt::Display for Running {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the rule {}", self.name)
    }
}

impl<'a> Compiled<'a, ()> {
    pub fn new(
        program: Arc<PreparedProgram>,
        features: ProgramFeatures,
        connection: &'a Arc<Connection>,
        trace: Option<&'a Trace>,
    ) -> Self {
        Self {
            program: ReadOnly(program),
            features,
            info: &(),
            is_optimized: false,
            other_schemas: &[],
            connection,
            trace,
            running: Running::default(),
        }
    }
}

impl<'a, I: 'static> Compiled<'a, I> {
    /// Prepares the program for the rules of another crate.
    #[inline]
    pub fn with_info<J>(self, info: &'a J) -> Compiled<'a, J> {
        Compiled {
            program: self.program,
            features: self.features,
            info,
            is_optimized: self.is_optimized,
            other_schemas: self.other_schemas,
            connection: self.connection,
            trace: self.trace,
            running: self.running,
        }
    }

    pub fn into_program(self) -> Arc<PreparedProgram> {
        self.program.0
    }

    /// Runs rules in order.
    pub fn run(&mut self, rules: &[Rule<Compiled<'static, I>>]) -> Result {
        let trace = self.trace;
        for rule in rules {
            self.running = Running {
                name: rule.name,
                is_optimization: rule.kind == RuleKind::Optimization,
            };
            rule::run(std::slice::from_ref(rule), self, trace)?;
        }
        Ok(())
    }

    /// Returns whether the statement changes rows, and `test` holds for one of its programs.
    pub fn writes(&self, test: fn(&PreparedProgram) -> bool) -> bool {
        self.program.change_cnt_on && self.any(test)
    }

    /// Returns whether `test` holds for one of the programs.
    pub fn any(&self, test: fn(&PreparedProgram) -> bool) -> bool {
        match self.features.calls {
            true => programs::any(&self.program, &test),
            false => test(&self.program),
        }
    }

    /// Applies an edit that the statement needs to each of the programs.
    pub fn correct(
        &mut self,
        mut edit: impl FnMut(&mut PreparedProgram) -> Result<Recognition>,
    ) -> Result {
        let rule = self.running;
        programs::edit_all_as(&rule, &mut self.program.0, &mut |program| {
            edit(program)?.require(&rule)
        })
    }

    /// Like [`correct`](Self::correct), without the programs that the statement calls.
    pub fn correct_statement(
        &mut self,
        edit: impl FnOnce(&mut PreparedProgram) -> Result<Recognition>,
    ) -> Result {
        let rule = self.running;
        self.edit_statement(|program| edit(program)?.require(&rule))
    }

    /// Applies an optional edit to each of the programs.
    pub fn optimize(&mut self, mut edit: impl FnMut(&mut PreparedProgram) -> Result) -> Result {
        self.check_optional()?;
        programs::edit_all_as(&self.running, &mut self.program.0, &mut edit)
    }

    /// Like [`optimize`](Self::optimize), without the programs that the statement calls.
    pub fn optimize_statement(
        &mut self,
        edit: impl FnOnce(&mut PreparedProgram) -> Result,
    ) -> Result {
        self.check_optional()?;
        self.edit_statement(edit)
    }

    fn check_optional(&self) -> Result {
        match self.running.is_optimization {
            true => Ok(()),
            false => Err(LimboError::InternalError(format!(
                "{} is not an optimization, and must report whether it recognizes a program",
                self.running
            ))),
        }
    }

    fn edit_statement(&mut self, edit: impl FnOnce(&mut PreparedProgram) -> Result) -> Result {
        let baseline = Baseline::of(&self.program);
        edit(Arc::make_mut(&mut self.program.0))?;
        baseline.verify(&self.program, &self.running)
    }
}

impl<I: 'static> Stage for Compiled<'static, I> {
    type Input<'a> = Compiled<'a, I>;

    fn snapshot(input: &Compiled<'_, I>) -> Snapshot {
        let instructions: Vec<_> = programs::instructions(&input.program).collect();
        Snapshot::of((instructions, first_use::marked(&input.program)))
    }

    fn may_optimize(input: &Compiled<'_, I>) -> bool {
        input.is_optimized
    }
}
