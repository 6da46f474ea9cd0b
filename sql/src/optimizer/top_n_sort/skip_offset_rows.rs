//! The subqueries of the result columns do not run for the rows that OFFSET skips, in a query that needs no sort.
//!
//! ```sql
//! SELECT name, (SELECT count(*) FROM loan WHERE book = id) FROM book ORDER BY id LIMIT 5 OFFSET 1000
//! ```
//!
//! The engine runs them before it counts the row. The edit [defers](super::subqueries) them until after that.

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use super::flow::Flow;
use super::subqueries;
use crate::ast::visit::Result;
use crate::engine::instructions::numbered;
use crate::engine::programs::{self, address, goto, instructions};

/// Whether a program has a correlated subquery.
pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    instructions(program).any(|it| matches!(it, Insn::BeginSubrtn { .. }))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    if !may_apply(program) {
        return Ok(());
    }
    let flow = Flow::of(program);
    // The registers of the offsets, each with the address that sets it up.
    let mut offsets = Vec::new();
    let mut edits = Vec::new();
    for (at, instruction) in numbered(program) {
        match *instruction {
            Insn::OffsetLimit { offset_reg, .. } => offsets.push((offset_reg, at)),
            Insn::IfPos {
                reg,
                target_pc,
                decrement_by: 1,
            } => {
                let offset = offsets.iter().rfind(|(register, _)| *register == reg);
                if let Some((&(_, start), next_row)) = offset.zip(address(target_pc)) {
                    edits.push((at, subqueries::deferrable(&flow, start, at..next_row)));
                }
            }
            _ => {}
        }
    }
    for (test, deferred) in edits.into_iter().filter(|(_, it)| !it.is_empty()) {
        let start = program.insns.len();
        let skip = programs::replace(program, test, goto(start))?;
        programs::append(program, [skip]);
        subqueries::defer(program, &deferred, test + 1..test + 1)?;
    }
    Ok(())
}
