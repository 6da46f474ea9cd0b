//! Finds the correlated subqueries that only result columns need, so that they run after the test that may skip a row.
//!
//! The engine evaluates a subquery as soon as its tables have a row, and before the sort keys. Each is an inline subroutine from `BeginSubrtn`
//! to `Return`, which can also be called.

use std::ops::Range;

use ferrolite_sql_bytecode::operands::expression_output;
use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

use super::flow::Flow;

pub(crate) struct Subroutine {
    /// The address of `BeginSubrtn`.
    pub(crate) begin: usize,
    /// The address of `Return`.
    pub(crate) end: usize,
    pub(crate) return_register: usize,
}

/// Moves the instructions at some addresses to the end of the program, and runs the subqueries directly before them.
/// Returns their new beginning. The caller fills the old addresses.
pub(super) fn defer(
    program: &mut PreparedProgram,
    subqueries: &[Subroutine],
    moved: Range<usize>,
) -> Result<usize> {
    let start = programs::len(program);
    for subroutine in subqueries {
        programs::replace(program, subroutine.begin, goto(subroutine.end + 1))?;
        let call = Insn::Gosub {
            target_pc: target(subroutine.begin + 1),
            return_reg: subroutine.return_register,
        };
        programs::append(program, [call]);
    }
    for address in moved.clone() {
        let instruction = programs::replace(program, address, Insn::Noop)?;
        programs::append(program, [instruction]);
    }
    programs::append(program, [goto(moved.end)]);
    Ok(start)
}

/// Returns the subqueries that can be deferred to the code of the `results`, in the order in which they run. The query's
/// loops begin after the address `start`.
pub(super) fn deferrable(flow: &Flow<'_>, start: usize, results: Range<usize>) -> Vec<Subroutine> {
    let mut found = Vec::new();
    // The instructions from `first` to the results have been examined. `entry` is the earliest jump into them.
    let (mut first, mut entry) = (results.start, results.start);
    let mut keeps_later = false;
    while first > start + 1 {
        let last = first;
        let subroutine = ending_at(flow, first - 1);
        first = match &subroutine {
            Some(subroutine) => subroutine.begin,
            None if flow.at(first - 1).is_some_and(keeps_outer_rows) => first - 1,
            None => break,
        };
        entry = flow.jumps.of(first + 1..=last).fold(entry, usize::min);
        let Some(subroutine) = subroutine else {
            continue;
        };
        if entry >= first
            && is_only_in_results(flow, &results, &subroutine)
            && !(keeps_later && may_share_table(flow, &subroutine))
        {
            found.push(subroutine);
        } else {
            keeps_later = true;
        }
    }
    found.reverse();
    found
}

/// Whether an instruction is part of a condition or opens an inner loop. The enclosing loops then stay on the rows that
/// an earlier subquery refers to, which is not so after an aggregate or a window function.
pub(crate) fn keeps_outer_rows(instruction: &Insn) -> bool {
    expression_output(instruction).is_some()
        || matches!(
            instruction,
            Insn::DeferredSeek { .. }
                | Insn::IdxGE { .. }
                | Insn::IdxGT { .. }
                | Insn::IdxLE { .. }
                | Insn::IdxLT { .. }
                | Insn::Last { .. }
                | Insn::MustBeInt { .. }
                | Insn::Rewind { .. }
                | Insn::SeekGE { .. }
                | Insn::SeekGT { .. }
                | Insn::SeekLE { .. }
                | Insn::SeekLT { .. }
                | Insn::SeekRowid { .. }
        )
}

pub(crate) fn ending_at(flow: &Flow<'_>, end: usize) -> Option<Subroutine> {
    let Insn::Return {
        return_reg,
        can_fallthrough: true,
    } = *flow.at(end)?
    else {
        return None;
    };
    let is_begin = |at: &usize| matches!(flow.at(*at), Some(Insn::BeginSubrtn { dest, .. }) if *dest == return_reg);
    Some(Subroutine {
        begin: (0..end).rfind(is_begin)?,
        end,
        return_register: return_reg,
    })
}

/// Whether the result of a scalar subquery or of EXISTS is read only by the results. Both start by resetting it.
fn is_only_in_results(flow: &Flow<'_>, results: &Range<usize>, subroutine: &Subroutine) -> bool {
    let reset = |at: usize| match *flow.at(at)? {
        Insn::Integer { value: 0, dest }
        | Insn::Null {
            dest,
            dest_end: None,
        } => Some(dest),
        _ => None,
    };
    reset(subroutine.begin + 1).is_some_and(|result| {
        let mut reads = flow.reads.of(result..=result).peekable();
        reads.peek().is_some() && reads.all(|at| results.contains(&at))
    })
}

/// Whether a subquery may materialize a common table expression that a later one reads.
pub(crate) fn may_share_table(flow: &Flow<'_>, subroutine: &Subroutine) -> bool {
    let mut addresses = subroutine.begin..subroutine.end;
    addresses.any(|at| matches!(flow.at(at), Some(Insn::OpenEphemeral { .. })))
}
