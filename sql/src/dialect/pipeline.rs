//! The rule pipeline: every check and rewrite, in the order in which they run.
//!
//! Each rule receives the statement as the earlier rules have left it. Where the order matters, a comment gives the
//! reason. The table is divided into [stages](super::stages), which differ in what their rules can see.
//!
//! Each rule has a golden script of the same name in `sql/tests/rules`. Unless the rule is an optimization, the script
//! contains a canary: a case that the engine gets wrong when the rule is switched off.

mod analysis;
mod preparation;
mod programs;
mod rewrites;
mod tables;
mod text;

use crate::optimizer;
use crate::rule::{Rule, RuleInfo};

pub(super) use analysis::ANALYSIS;
pub(super) use preparation::PREPARATION;
pub(super) use programs::PROGRAM;
pub(super) use rewrites::{EXPANSION, FINAL, REWRITE, SESSION};
pub(super) use tables::TABLES;
pub(super) use text::{INPUT, PARSE, TEXT};

/// Returns all rules in the order in which they run, followed by those of the optimizer. Each is listed once.
pub(crate) fn rules() -> Vec<RuleInfo> {
    let listed = INPUT
        .iter()
        .map(Rule::info)
        .chain(TEXT.iter().map(Rule::info))
        .chain(PARSE.iter().map(Rule::info))
        .chain(PREPARATION.iter().map(Rule::info))
        .chain(ANALYSIS.iter().map(Rule::info))
        .chain(
            [EXPANSION, REWRITE, SESSION, FINAL]
                .into_iter()
                .flatten()
                .map(Rule::info),
        )
        .chain(PROGRAM.iter().map(Rule::info))
        .chain(TABLES.iter().map(Rule::info))
        .chain(optimizer::rules());
    let mut rules = Vec::new();
    for rule in listed {
        if !rules.contains(&rule) {
            rules.push(rule);
        }
    }
    rules
}
