//! Rewrites an AST: the corrections and the optimizer take turns in each [`Round`].

use ferrolite_sql_corrections::rules as corrections;
use ferrolite_sql_corrections::workarounds::table_from_query;
use ferrolite_sql_optimizer::rules as optimizations;
use ferrolite_sql_runtime::rule::Trace;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{description, work_limit};
use ferrolite_sql_syntax::expansion::Measured;
use ferrolite_sql_syntax::stage::rewrite::{Owner, Rewrite, Round};
use turso_parser::ast::Stmt;

use super::replaced_functions;
use super::statement_info::StatementInfo;

/// The [steps](work_limit) that all rewrites of a statement may take: a fixed number, plus a number per term.
const STEPS: u64 = 20_000_000;
const STEPS_PER_TERM: u64 = 100;

pub(crate) fn rewrite(
    owner: Owner<'_>,
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    info: &mut StatementInfo,
    trace: Option<&Trace>,
) -> Result {
    if matches!(owner, Owner::Session { .. }) {
        let columns = description::of_statement(stmt, scope.schema);
        match stmt {
            Stmt::CreateTable { .. } => {
                info.corrections.created_columns =
                    columns.and_then(|it| table_from_query::columns(stmt, it, scope));
            }
            _ => info.result_columns = columns,
        }
    }
    let mut input = Rewrite::new(owner, stmt, scope, &mut info.corrections, trace);
    corrections::measure(&mut input)?;
    run_from(Round::Names, &mut input)
}

/// Runs the rules that follow `upsert_subquery` on a query that this rule has set aside.
pub(crate) fn resume(
    owner: Owner<'_>,
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    measured: Measured,
    trace: Option<&Trace>,
) -> Result {
    let mut unused = corrections::Corrections::default();
    let mut input = Rewrite::new(owner, stmt, scope, &mut unused, trace);
    input.measured = measured;
    run_from(Round::Meaning, &mut input)
}

fn run_from(first: Round, input: &mut corrections::Rewrite<'_>) -> Result {
    let mut optimizable = optimizations::Features::default();
    work_limit::limited(STEPS + STEPS_PER_TERM * input.measured.terms, || {
        let mut both = (input.own, optimizable);
        input.features.add(input.stmt, input.scope, &mut both)?;
        (input.own, optimizable) = both;
        let mut rounds = Round::LIMITED.into_iter().skip_while(|it| *it != first);
        rounds.try_for_each(|round| run(round, input, &mut optimizable))
    })?;
    run(Round::Final, input, &mut optimizable)
}

fn run(
    round: Round,
    input: &mut corrections::Rewrite<'_>,
    optimizable: &mut optimizations::Features,
) -> Result {
    corrections::rewrite(round, input)?;
    if let (Round::Names, Owner::Session { schemas, .. }) = (round, input.owner)
        && replaced_functions::apply(input.stmt, input.scope, schemas)?
    {
        input.refresh()?;
    }
    input.lend(optimizable, |input| optimizations::rewrite(round, input))
}
