//! The stage of the rules on compiled programs.
//!
//! A rule can change a program only through the methods of [`Compiled`]. They [verify](crate::engine::verifier) each
//! edit. An optimization may leave any program as it is. Every other rule must report its [`Recognition`], and the
//! statement is refused if that has failed.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use limbo_core::{Connection, LimboError, PreparedProgram, QueryMode};

use super::StatementInfo;
use super::pipeline::PROGRAM;
use super::program_features::ProgramFeatures;
use crate::ast::visit::Result;
use crate::engine::programs::{self, Handle};
use crate::engine::recognition::Recognition;
use crate::engine::verifier::Baseline;
use crate::rule::{self, Rule, RuleKind, Snapshot, Stage, Trace};

/// A client's statement after the engine has compiled it.
pub(super) struct Compiled<'a> {
    pub(super) program: ReadOnly,
    /// Unknown once the program is being edited.
    pub(super) features: ProgramFeatures,
    pub(super) info: &'a StatementInfo,
    pub(super) connection: &'a Arc<Connection>,
    running: Running,
}

/// A program that only this module can change.
pub(super) struct ReadOnly(Arc<PreparedProgram>);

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

impl Compiled<'_> {
    /// Returns whether the statement changes rows, and `test` holds for one of its programs.
    pub(super) fn writes(&self, test: fn(&PreparedProgram) -> bool) -> bool {
        self.program.change_cnt_on && self.any(test)
    }

    /// Returns whether `test` holds for one of the programs.
    pub(super) fn any(&self, test: fn(&PreparedProgram) -> bool) -> bool {
        match self.features.calls {
            true => programs::any(&self.program, &test),
            false => test(&self.program),
        }
    }

    /// Applies an edit that the statement needs to each of the programs.
    pub(super) fn correct(
        &mut self,
        mut edit: impl FnMut(&mut PreparedProgram) -> Result<Recognition>,
    ) -> Result {
        let rule = self.running;
        programs::edit_all_as(&rule, &mut self.program.0, &mut |program| {
            edit(program)?.require(&rule)
        })
    }

    /// Like [`correct`](Self::correct), without the programs that the statement calls.
    pub(super) fn correct_statement(
        &mut self,
        edit: impl FnOnce(&mut PreparedProgram) -> Result<Recognition>,
    ) -> Result {
        let rule = self.running;
        self.edit_statement(|program| edit(program)?.require(&rule))
    }

    /// Applies an optional edit to each of the programs.
    pub(super) fn optimize(
        &mut self,
        mut edit: impl FnMut(&mut PreparedProgram) -> Result,
    ) -> Result {
        self.check_optional()?;
        programs::edit_all_as(&self.running, &mut self.program.0, &mut edit)
    }

    /// Like [`optimize`](Self::optimize), without the programs that the statement calls.
    pub(super) fn optimize_statement(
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

impl Stage for Compiled<'static> {
    type Input<'a> = Compiled<'a>;

    fn snapshot(input: &Compiled<'_>) -> Snapshot {
        Snapshot::of(&input.program.insns)
    }

    fn may_optimize(input: &Compiled<'_>) -> bool {
        input.info.is_optimized
    }
}

/// Edits the program of a client's statement. EXPLAIN shows the program as the engine has compiled it.
pub(super) fn adjust<S: Handle>(
    statement: S,
    info: &StatementInfo,
    trace: Option<&Trace>,
) -> Result<S> {
    run(PROGRAM, statement, info, trace)
}

#[inline]
fn run<S: Handle>(
    rules: &[Rule<Compiled<'static>>],
    statement: S,
    info: &StatementInfo,
    trace: Option<&Trace>,
) -> Result<S> {
    let program = Arc::clone(statement.get().get_program().prepared());
    let connection = &Arc::clone(&statement.get().get_program().connection);
    let input = |features, program| Compiled {
        program: ReadOnly(program),
        features,
        info,
        connection,
        running: Running::default(),
    };
    let compiled = input(ProgramFeatures::of(&program), program);
    let applies =
        rules.iter().any(|rule| (rule.applies)(&compiled)) || trace.is_some_and(Trace::forces);
    drop(compiled);
    if !applies || statement.get().get_query_mode() != QueryMode::Normal {
        return Ok(statement);
    }
    programs::with_program(statement, |program| {
        let mut compiled = input(ProgramFeatures::UNKNOWN, program);
        for rule in rules {
            compiled.running = Running {
                name: rule.name,
                is_optimization: rule.kind == RuleKind::Optimization,
            };
            rule::run(std::slice::from_ref(rule), &mut compiled, trace)?;
        }
        Ok(compiled.program.0)
    })
}

#[cfg(test)]
mod tests;
