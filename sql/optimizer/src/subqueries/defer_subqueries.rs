//! A correlated subquery runs only if its result is read.
//!
//! ```sql
//! SELECT name FROM book WHERE is_public OR EXISTS (SELECT 1 FROM loan WHERE book = book.id)
//! SELECT name, (SELECT count(*) FROM loan WHERE book = book.id) FROM book ORDER BY id LIMIT 20 OFFSET 1000
//! ```
//!
//! The engine runs a subquery as soon as its tables have a row: before OR, CASE, OFFSET or a join with further tables
//! decides whether the result is needed. The edited program only sets a flag there. The first read of the result finds
//! the flag set, and calls the subquery. Nothing between the two places may move the cursors that the subquery reads.

use std::collections::BTreeSet;

use ferrolite_sql_bytecode::instructions::integer;
use ferrolite_sql_bytecode::operands::{expression_output, jump_targets};
use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

use crate::top_n_sort::flow::Flow;
use crate::top_n_sort::subqueries::{Subroutine, ending_at, keeps_outer_rows, may_share_table};

pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(|it| matches!(it, Insn::BeginSubrtn { .. }))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    if !may_apply(program) {
        return Ok(());
    }
    let flow = Flow::of(program);
    let all = (0..programs::len(program)).filter_map(|end| ending_at(&flow, end));
    let all: Vec<Subroutine> = all.collect();
    let deferred = all
        .iter()
        .filter_map(|it| Some((it, conditional_reads(&flow, it, &all)?)));
    for (subroutine, reads) in deferred.collect::<Vec<_>>() {
        let is_pending = programs::allocate(program, 1);
        programs::replace(program, subroutine.begin, goto(programs::len(program)))?;
        programs::append(program, [integer(1, is_pending), goto(subroutine.end + 1)]);
        for read in reads {
            let call = [
                Insn::IfNot {
                    reg: is_pending,
                    target_pc: target(programs::len(program) + 3),
                    jump_if_null: true,
                },
                integer(0, is_pending),
                Insn::Gosub {
                    target_pc: target(subroutine.begin + 1),
                    return_reg: subroutine.return_register,
                },
            ];
            programs::insert_before(program, read, call)?;
        }
    }
    Ok(())
}

/// Returns the addresses at which the results of a subquery are read, if it can run there and a jump may bypass them.
fn conditional_reads(
    flow: &Flow<'_>,
    subroutine: &Subroutine,
    all: &[Subroutine],
) -> Option<BTreeSet<usize>> {
    let body = subroutine.begin..subroutine.end;
    let written = body
        .clone()
        .filter_map(|at| expression_output(flow.at(at)?));
    let written: BTreeSet<usize> = written.flatten().collect();
    let reads = written.iter().flat_map(|it| flow.reads.of(*it..=*it));
    let reads: BTreeSet<usize> = reads.filter(|it| !body.contains(it)).collect();
    let (first, last) = (*reads.first()?, *reads.last()?);
    let mut entries = flow.jumps.of(subroutine.begin + 1..=last);
    // The body of a RIGHT JOIN is a subroutine too, which is called for the unmatched rows.
    let start = subroutine.begin + 1;
    let is_called = flow.jumps.of(start..=start).next().is_some();
    if first < subroutine.end
        || is_called
        || may_share_table(flow, subroutine)
        || entries.any(|from| from < subroutine.begin)
    {
        return None;
    }
    let (mut at, mut is_conditional, mut passed) = (subroutine.end + 1, false, 0);
    while at <= last {
        let instruction = flow.at(at)?;
        if matches!(instruction, Insn::BeginSubrtn { .. }) {
            at = all.iter().find(|it| it.begin == at)?.end;
        } else if keeps_outer_rows(instruction) || matches!(instruction, Insn::IfPos { .. }) {
            is_conditional |= at < first && jump_targets(instruction).any(|to| to > first);
            passed += usize::from(reads.contains(&at));
        } else {
            return None;
        }
        at += 1;
    }
    (is_conditional && passed == reads.len()).then_some(reads)
}
