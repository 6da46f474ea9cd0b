//! The corrections, in the order in which they run.
//!
//! Each rule receives the statement as the earlier rules have left it. Where the order matters, a comment gives the reason.

mod expansion;
pub mod features;
mod meaning;
mod names;
pub mod programs;
mod queries;
pub mod table_stage;
pub mod tables;
mod writes;

use ferrolite_sql_runtime::rule::{self, Rule, RuleInfo};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::stage::compiled;
use ferrolite_sql_syntax::stage::rewrite::{self, Owner, Round};

use crate::workarounds::table_from_query::Created;

pub use features::Features;

/// A statement while these rules rewrite it.
pub type Rewrite<'a> = rewrite::Rewrite<'a, Features, Corrections>;
/// A program while these rules edit it.
pub(crate) type Compiled<'a> = compiled::Compiled<'a, Corrections>;

/// What the corrections have determined about a statement, for its program and its session.
#[derive(Debug, Default)]
pub struct Corrections {
    /// The columns of the table that CREATE TABLE AS creates.
    pub created_columns: Option<Vec<Created>>,
    /// The statement inserts into a WITHOUT ROWID table, so the session's last rowid does not change.
    pub keeps_rowid: bool,
    /// The session has switched `case_sensitive_like` on.
    pub(crate) is_like_case_sensitive: bool,
    /// The statement's target is a virtual table.
    pub table_write: Option<crate::virtual_table_writes::statements::Write>,
    /// The temporary triggers that a DROP TABLE must keep, because they are on a permanent table of the same name.
    pub kept_triggers: Vec<String>,
    /// The conflict resolution that is added to the program of an INSERT.
    pub(crate) conflicts: Option<crate::workarounds::conflicts::upsert_resolution::Plan>,
    /// The statement is compiled for a schema with [canonical names](crate::workarounds::canonical_names).
    pub respells_schema: bool,
    /// What must be changed in the calls of triggers once the statement is compiled.
    pub edits: crate::workarounds::triggers::Edits,
}

/// Checks the size of a statement. This precedes the first round.
pub fn measure(input: &mut Rewrite<'_>) -> Result {
    let trace = input.trace;
    rule::run_unrolled(expansion::EXPANSION, input, trace)
}

/// Runs the rules of one round on an AST.
pub fn rewrite(round: Round, input: &mut Rewrite<'_>) -> Result {
    let trace = input.trace;
    match round {
        Round::Names => rule::run_unrolled(names::NAMES, input, trace),
        Round::Expressions => rule::run_unrolled(meaning::EXPRESSIONS, input, trace),
        Round::Meaning => rule::run_unrolled(meaning::MEANING, input, trace),
        Round::Structure => rule::run_unrolled(queries::STRUCTURE, input, trace),
        Round::Indexes => rule::run_unrolled(queries::INDEXES, input, trace),
        Round::Groups => rule::run_unrolled(queries::GROUPS, input, trace),
        Round::Order => rule::run_unrolled(queries::ORDER, input, trace),
        Round::Writes => rule::run_unrolled(writes::WRITES, input, trace),
        Round::Final => {
            if matches!(input.owner, Owner::Session { .. }) {
                rule::run_unrolled(writes::SESSION, input, trace)?;
            }
            rule::run_unrolled(writes::FINAL, input, trace)
        }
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

/// Lists the rules that [`rewrite()`] runs in a round. Those of [`measure`] count as the first.
pub fn rewrites_of(round: Round) -> impl Iterator<Item = RuleInfo> {
    let lists: &[&[_]] = match round {
        Round::Names => &[expansion::EXPANSION, names::NAMES],
        Round::Expressions => &[meaning::EXPRESSIONS],
        Round::Meaning => &[meaning::MEANING],
        Round::Structure => &[queries::STRUCTURE],
        Round::Indexes => &[queries::INDEXES],
        Round::Groups => &[queries::GROUPS],
        Round::Order => &[queries::ORDER],
        Round::Writes => &[writes::WRITES],
        Round::Final => &[writes::SESSION, writes::FINAL],
    };
    lists.iter().copied().flatten().map(Rule::info)
}

/// Lists the rules that [`edit`] runs in a round.
pub fn edits_of(round: usize) -> impl Iterator<Item = RuleInfo> {
    programs::ROUNDS
        .into_iter()
        .nth(round)
        .into_iter()
        .flatten()
        .map(Rule::info)
}
