//! NULL in `IN (SELECT …)`: the result is NULL only if a row of the subquery differs in no value that is not NULL.
//!
//! ```sql
//! SELECT (NULL, 2) IN (SELECT 1, 3)    -- 0, because 2 and 3 differ
//! ```
//!
//! The engine stores the subquery's rows in an ephemeral index and probes it. If the probe fails, it scans the index for
//! a row that makes the result NULL. That has two faults:
//!
//! - It starts the scan at the first NULL on the left, and compares stale registers in place of the remaining values.
//! - It scans after every failed probe, so the time is the product of the two row counts.
//!
//! The compiled program is edited to compute all values first. It scans only if one of them is NULL or the index
//! contains NULL, which it determines once each time the index is filled. It never scans for a row
//! that is a condition, where NULL and false have the same effect.

use std::collections::HashMap;

use ferrolite_sql_bytecode::instructions::{index_of, numbered};
use ferrolite_sql_bytecode::probes::{Probe, holds_rows, probes, replace_probes};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    lookups(program).next().is_some()
}

/// Returns the addresses of all lookups in such indexes, whatever surrounds them.
fn lookups(program: &PreparedProgram) -> impl Iterator<Item = usize> {
    numbered(program).filter_map(|(address, instruction)| match *instruction {
        Insn::Found { cursor_id, .. } | Insn::NotFound { cursor_id, .. } => {
            holds_rows(index_of(program, cursor_id)?).then_some(address)
        }
        _ => None,
    })
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let probes: Vec<Probe> = probes(program).collect();
    if probes.len() < lookups(program).count() {
        return Ok(Recognition::Failed);
    }
    replace_probes(program, &probes, HashMap::new())?;
    Ok(Recognition::Complete)
}
