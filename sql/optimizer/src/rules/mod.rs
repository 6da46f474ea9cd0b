//! The optimizations, in the order in which they run.
//!
//! Each rule receives the statement as the earlier rules have left it. Where the order matters, a comment gives the reason.

pub mod features;
mod programs;
mod rewrites;

use ferrolite_sql_runtime::rule::{self, Rule, RuleInfo};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::stage::compiled;
use ferrolite_sql_syntax::stage::rewrite::{self, Round};

pub use features::Features;

/// A statement while these rules rewrite it.
pub(crate) type Rewrite<'a> = rewrite::Rewrite<'a, Features, ()>;
/// A program while these rules edit it.
pub(crate) type Compiled<'a> = compiled::Compiled<'a, ()>;

/// Runs the rules of one round on an AST.
pub fn rewrite(round: Round, input: &mut Rewrite<'_>) -> Result {
    let trace = input.trace;
    match round {
        Round::Names => rule::run_unrolled(rewrites::NAMES, input, trace),
        Round::Meaning => rule::run_unrolled(rewrites::MEANING, input, trace),
        Round::Structure => rule::run_unrolled(rewrites::STRUCTURE, input, trace),
        Round::Indexes => rule::run_unrolled(rewrites::INDEXES, input, trace),
        Round::Groups => rule::run_unrolled(rewrites::GROUPS, input, trace),
        Round::Final => rule::run_unrolled(rewrites::FINAL, input, trace),
        Round::Expressions | Round::Order | Round::Writes => Ok(()),
    }
}

/// Returns whether any rule may edit a program.
pub fn may_edit(input: &Compiled<'_>) -> bool {
    programs::ROUNDS
        .into_iter()
        .flatten()
        .any(|rule| (rule.applies)(input))
}

/// Runs the rules of one round on a program.
pub fn edit(round: usize, input: &mut Compiled<'_>) -> Result {
    input.run(programs::ROUNDS.get(round).copied().unwrap_or_default())
}

/// Lists the rules that [`rewrite()`] runs in a round.
pub fn rewrites_of(round: Round) -> impl Iterator<Item = RuleInfo> {
    let rules = match round {
        Round::Names => rewrites::NAMES,
        Round::Meaning => rewrites::MEANING,
        Round::Structure => rewrites::STRUCTURE,
        Round::Indexes => rewrites::INDEXES,
        Round::Groups => rewrites::GROUPS,
        Round::Final => rewrites::FINAL,
        Round::Expressions | Round::Order | Round::Writes => &[],
    };
    rules.iter().map(Rule::info)
}

/// Lists the rules that [`edit`] runs in a round.
pub fn edits_of(round: usize) -> impl Iterator<Item = RuleInfo> {
    let rules = programs::ROUNDS.get(round).copied().unwrap_or_default();
    rules.iter().map(Rule::info)
}

/// Lists the rules that run within the rule `optimizer`.
pub fn nested() -> impl Iterator<Item = RuleInfo> {
    crate::nested_rules()
}
