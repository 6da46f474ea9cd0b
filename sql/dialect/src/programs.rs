//! Edits a compiled program: the corrections and the optimizer take turns.

use std::sync::Arc;

use ferrolite_sql_bytecode::programs::{self, Handle};
use ferrolite_sql_corrections::rules as corrections;
use ferrolite_sql_corrections::workarounds::evaluation::safe_plan;
use ferrolite_sql_optimizer::rules as optimizations;
use ferrolite_sql_runtime::rule::Trace;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::stage::compiled::{Compiled, PROGRAM_ROUNDS};
use ferrolite_sql_syntax::stage::program_features::ProgramFeatures;
use limbo_core::QueryMode;

use super::StatementInfo;
use super::pipeline::PROGRAM;

/// Edits the program of a client's statement. EXPLAIN shows the program as the engine has compiled it.
pub(crate) fn adjust<S: Handle>(
    statement: S,
    info: &StatementInfo,
    trace: Option<&Trace>,
) -> Result<S> {
    let program = Arc::clone(statement.get().get_program().prepared());
    if statement.get().get_query_mode() != QueryMode::Normal {
        // This selects the plan that would run.
        drop(safe_plan::verify(&program));
        return Ok(statement);
    }
    let connection = &Arc::clone(&statement.get().get_program().connection);
    let input = |features, program| {
        let mut compiled = Compiled::new(program, features, connection, trace);
        (compiled.is_optimized, compiled.other_schemas) = (info.is_optimized, &info.other_schemas);
        compiled
    };
    let applies = may_edit(input(ProgramFeatures::of(&program), program), info)
        || trace.is_some_and(Trace::forces);
    if !applies {
        return Ok(statement);
    }
    programs::with_program(statement, |program| {
        let unedited = input(ProgramFeatures::UNKNOWN, program);
        let edited = (0..PROGRAM_ROUNDS).try_fold(unedited, |it, round| edit(round, it, info))?;
        Ok(edited.into_program())
    })
}

fn may_edit<'a>(compiled: Compiled<'a, ()>, info: &'a StatementInfo) -> bool {
    if optimizations::may_edit(&compiled) {
        return true;
    }
    let compiled = compiled.with_info(info);
    PROGRAM.iter().any(|rule| (rule.applies)(&compiled))
        || corrections::may_edit(&compiled.with_info(&info.corrections))
}

fn edit<'a>(
    round: usize,
    compiled: Compiled<'a, ()>,
    info: &'a StatementInfo,
) -> Result<Compiled<'a, ()>> {
    let mut compiled = compiled.with_info(&info.corrections);
    corrections::edit(round, &mut compiled)?;
    let mut compiled = compiled.with_info(info);
    if round == 0 {
        compiled.run(PROGRAM)?;
    }
    let mut compiled = compiled.with_info(&());
    optimizations::edit(round, &mut compiled)?;
    Ok(compiled)
}

#[cfg(test)]
mod tests;
