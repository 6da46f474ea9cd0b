//! The arguments of table-valued functions, which the engine offers as constraints on hidden columns.

use turso_ext::{ConstraintInfo, ConstraintOp, ConstraintUsage, ResultCode};

/// Returns the positions of the usable equalities on a column. Rejects the plan if it has only unusable ones.
pub fn usable_equalities(
    constraints: &[ConstraintInfo],
    column: u32,
) -> Result<impl DoubleEndedIterator<Item = usize>, ResultCode> {
    let all = constraints.iter().enumerate();
    let all = all.filter(move |(_, it)| it.op == ConstraintOp::Eq && it.column_index == column);
    match all.clone().map(|(_, it)| it.usable).max() {
        Some(false) => Err(ResultCode::ConstraintViolation),
        _ => Ok(all.filter_map(|(nth, it)| it.usable.then_some(nth))),
    }
}

/// Passes the constraints at the `given` positions as arguments, and leaves the others to the engine.
pub fn passing(constraints: &[ConstraintInfo], given: &[usize]) -> Vec<ConstraintUsage> {
    let usage = |nth| {
        let argv_index = (1..).zip(given).find(|it| *it.1 == nth).map(|it| it.0);
        let omit = argv_index.is_some();
        ConstraintUsage { argv_index, omit }
    };
    (0..constraints.len()).map(usage).collect()
}
