//! Recognizes the instructions of a sort with LIMIT.
//!
//! ```text
//! SorterOpen
//! OffsetLimit       only with OFFSET
//! IfNot limit       `start`
//! for each row:
//!     subqueries, keys
//!     other result columns      `filter`
//!     MakeRecord
//!     SorterInsert              `insert`
//! SorterSort
//!     IfPos offset, SorterData, …, DecrJumpZero limit
//! SorterNext
//! ```

use std::ops::Range;

use ferrolite_sql_bytecode::operands::{expression_output, jump_targets};
use ferrolite_sql_bytecode::queue::recorded_row;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, SorterOpenData, programs};
use ferrolite_sql_syntax::ast::visit::Result;

use super::flow::Flow;

pub(super) struct Sort {
    pub(super) sorter: SorterOpenData,
    /// The register that holds LIMIT plus OFFSET until the rows are returned. It is negative if there is no limit.
    pub(super) wanted: usize,
    /// The limit is a negative constant.
    pub(super) is_unlimited: bool,
    /// The registers of the sort keys.
    pub(super) keys: Range<usize>,
    /// The address of the last instruction before the rows are produced.
    pub(super) start: usize,
    /// The first address at which the keys are complete, and from which the rest of the row can be skipped.
    pub(super) filter: usize,
    pub(super) insert: usize,
    /// The address of `SorterNext`.
    pub(super) end: usize,
}

/// Returns the register of the limit and the cursor, if two instructions end the output loop of a sort with LIMIT.
pub(super) fn loop_end(first: &Insn, second: &Insn) -> Option<(usize, usize)> {
    match (first, second) {
        (Insn::DecrJumpZero { reg, .. }, Insn::SorterNext { cursor_id, .. }) => {
            Some((*reg, *cursor_id))
        }
        _ => None,
    }
}

impl Sort {
    /// Moves the two instructions at the filter to the end of the program, and returns their new address. The caller fills their place.
    pub(super) fn vacate_filter(&self, program: &mut PreparedProgram) -> Result<usize> {
        let start = programs::len(program);
        for address in [self.filter, self.filter + 1] {
            let moved = programs::replace(program, address, Insn::Noop)?;
            programs::append(program, [moved]);
        }
        programs::append(program, [programs::goto(self.filter + 2)]);
        Ok(start)
    }

    /// Returns the sort whose `SorterNext` is at an address.
    pub(super) fn ending_at(flow: &Flow<'_>, next: usize) -> Option<Self> {
        let (count, advance) = (flow.at(next.checked_sub(1)?)?, flow.at(next)?);
        let (limit, cursor) = loop_end(count, advance)?;
        let data = flow.uses(cursor).find_map(|(_, it)| match it {
            Insn::SorterOpen { data } => Some(data),
            _ => None,
        })?;
        let inserts = flow.uses(cursor);
        let mut inserts = inserts.filter(|(_, it)| matches!(it, Insn::SorterInsert { .. }));
        let (Some((insert, _)), None) = (inserts.next(), inserts.next()) else {
            return None;
        };
        let make = insert.checked_sub(1)?;
        let first = recorded_row(flow.program, make)?;
        // A compound query evaluates its limit after the insertions.
        let mut tests = flow.reads.of(limit..=limit);
        let start = tests.find(|it| matches!(flow.at(*it), Some(Insn::IfNot { .. })))?;
        if start > insert
            || jump_targets(count).ne([next + 1])
            || data.comparators.iter().any(Option::is_some)
        {
            return None;
        }
        let keys = first..first + data.order_collations_nulls.len();
        Some(Self {
            sorter: (**data).clone(),
            is_unlimited: is_negative_constant(flow, limit),
            wanted: wanted(flow, limit, start, next)?,
            filter: end_of_keys(flow, &keys, make).unwrap_or(make),
            keys,
            start,
            insert,
            end: next,
        })
    }
}

fn is_negative_constant(flow: &Flow<'_>, register: usize) -> bool {
    let mut writes = flow.writes.of(register..=register);
    writes.all(|it| matches!(flow.at(it), Some(Insn::Integer { value: ..0, .. })))
}

/// Returns the register with the number of rows that the output loop reads. Only OFFSET may skip a row in that loop.
fn wanted(flow: &Flow<'_>, limit: usize, start: usize, next: usize) -> Option<usize> {
    let mut skips = flow.jumps.of(next..=next);
    let Some(skip) = skips.next() else {
        return Some(limit);
    };
    match (flow.at(skip)?, flow.at(start - 1)?, skips.next()) {
        (
            Insn::IfPos { reg, .. },
            Insn::OffsetLimit {
                limit_reg,
                offset_reg,
                combined_reg,
            },
            None,
        ) if (*limit_reg, offset_reg) == (limit, reg) => Some(*combined_reg),
        _ => None,
    }
}

/// Returns the address after the last write to a key, if only expressions follow it up to the `MakeRecord` at `make`.
///
/// This excludes DISTINCT, which must see every row: a later duplicate may have an earlier key.
fn end_of_keys(flow: &Flow<'_>, keys: &Range<usize>, make: usize) -> Option<usize> {
    let writes = flow.writes.of(keys.start..=keys.end.checked_sub(1)?);
    let end = writes.filter(|it| *it < make).max()? + 1;
    let is_expression = |at: usize| {
        flow.at(at).is_some_and(|instruction| {
            expression_output(instruction).is_some()
                && jump_targets(instruction).all(|to| (end + 2..=make).contains(&to))
        })
    };
    ((end..make).all(is_expression) && flow.has_single_entry(end, make)).then_some(end)
}
