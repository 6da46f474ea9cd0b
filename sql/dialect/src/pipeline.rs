//! The rules that prepare a statement for its [rewrites](super::rewrites), and the list of all rules.
//!
//! Each rule receives the statement as the earlier rules have left it. Where the order matters, a comment gives the
//! reason. The table is divided into [stages](super::stages), which differ in what their rules can see.

mod analysis;
mod preparation;
mod programs;
mod text;

use ferrolite_sql_corrections::rules as corrections;
use ferrolite_sql_corrections::rules::tables::TABLES;
use ferrolite_sql_optimizer::rules as optimizations;
use ferrolite_sql_runtime::rule::{Rule, RuleInfo};
use ferrolite_sql_syntax::stage::compiled::PROGRAM_ROUNDS;
use ferrolite_sql_syntax::stage::rewrite::Round;

pub(crate) use analysis::ANALYSIS;
pub(crate) use preparation::PREPARATION;
pub(crate) use programs::PROGRAM;
pub(crate) use text::{INPUT, PARSE, TEXT};

/// Returns all rules in the order in which they run, followed by those of the optimizer. Each is listed once.
pub fn rules() -> Vec<RuleInfo> {
    let rounds = Round::LIMITED.into_iter().chain([Round::Final]);
    let listed = INPUT
        .iter()
        .map(Rule::info)
        .chain(TEXT.iter().map(Rule::info))
        .chain(PARSE.iter().map(Rule::info))
        .chain(PREPARATION.iter().map(Rule::info))
        .chain(ANALYSIS.iter().map(Rule::info))
        .chain(
            rounds
                .flat_map(|it| corrections::rewrites_of(it).chain(optimizations::rewrites_of(it))),
        )
        .chain((0..PROGRAM_ROUNDS).flat_map(|round| {
            let own = PROGRAM.iter().filter(move |_| round == 0).map(Rule::info);
            corrections::edits_of(round)
                .chain(own)
                .chain(optimizations::edits_of(round))
        }))
        .chain(TABLES.iter().map(Rule::info))
        .chain(optimizations::nested());
    let mut rules = Vec::new();
    for rule in listed {
        if !rules.contains(&rule) {
            rules.push(rule);
        }
    }
    rules
}
