//! Finds where a first sort key that is a column becomes available, so that a join looks up nothing for a row that
//! sorts too late.

use ferrolite_sql_bytecode::Insn;
use ferrolite_sql_bytecode::operands::{expression_output, jump_targets};

use super::flow::Flow;
use super::sort::Sort;

pub(super) struct FirstKey {
    /// The instructions that load the key into its register.
    pub(super) load: Vec<Insn>,
    /// The address after the conditions on the key's table.
    pub(super) position: usize,
    /// The address at which a row of that table is skipped.
    pub(super) skip: usize,
}

pub(super) fn find(flow: &Flow<'_>, sort: &Sort) -> Option<FirstKey> {
    let key = sort.keys.start;
    let mut writes = flow.writes.of(key..=key);
    let loaded = writes.next()?;
    let (cursor, load) = single_load(flow.at(loaded)?, key)?;
    let mut load = vec![load];
    for write in writes {
        let conversion = flow.at(write);
        let conversion = conversion.filter(|it| matches!(it, Insn::RealAffinity { .. }))?;
        load.push(conversion.clone());
    }
    let is_expression = |at: usize| flow.at(at).and_then(expression_output).is_some();
    // With DISTINCT, the filter follows an instruction that must see every row.
    let mut before_filter = loaded..sort.filter;
    if before_filter.is_empty()
        || !before_filter.all(is_expression)
        || !flow.has_single_entry(loaded, sort.filter)
    {
        return None;
    }
    let (first, skip) = row_of(flow, sort, cursor, loaded)?;
    let is_condition = |at: usize| {
        is_expression(at)
            || matches!(
                flow.at(at),
                Some(
                    Insn::IdxGE { .. }
                        | Insn::IdxGT { .. }
                        | Insn::IdxLE { .. }
                        | Insn::IdxLT { .. }
                        | Insn::DeferredSeek { .. }
                )
            )
    };
    let position = (first..loaded).find(|at| !is_condition(*at));
    let position = position.unwrap_or(loaded);
    // `ResetOnce` finds a `Once` by its address, so that instruction cannot be moved.
    let is_fixed = matches!(flow.at(position)?, Insn::Once { .. }) && flow.resets_once;
    // The unmatched rows of an outer join enter the loop from elsewhere, and must return there.
    let mut entries = flow.jumps.of(first..=position);
    let is_in_loop = entries.all(|source| source == skip || (first..position).contains(&source));
    (is_in_loop && !is_fixed).then_some(FirstKey {
        load,
        position,
        skip,
    })
}

/// Returns the cursor from which an instruction loads the key, and an instruction that loads nothing else.
fn single_load(instruction: &Insn, key: usize) -> Option<(usize, Insn)> {
    match *instruction {
        Insn::Column { cursor_id, .. }
        | Insn::RowId { cursor_id, .. }
        | Insn::IdxRowId { cursor_id, .. } => Some((cursor_id, instruction.clone())),
        Insn::ColumnRange {
            cursor_id,
            start_column,
            dest,
            ref defaults,
        } if dest == key => {
            let load = Insn::Column {
                cursor_id,
                column: start_column,
                dest,
                default: defaults.first()?.clone(),
            };
            Some((cursor_id, load))
        }
        _ => None,
    }
}

/// Returns the first address at which a cursor is on the row that is read at `loaded`, and the address that skips the
/// row. The cursor must belong to a stored table or index, and no outer join may replace its row with NULLs.
fn row_of(flow: &Flow<'_>, sort: &Sort, cursor: usize, loaded: usize) -> Option<(usize, usize)> {
    let uses = || flow.uses(cursor);
    if !uses().any(|(_, it)| matches!(it, Insn::OpenRead { .. }))
        || uses().any(|(_, it)| matches!(it, Insn::NullRow { .. }))
    {
        return None;
    }
    let seek = uses().rfind(|(at, it)| {
        *at < loaded && matches!(it, Insn::SeekRowid { .. } | Insn::DeferredSeek { .. })
    });
    let loop_of = |cursor: usize| {
        let mut uses = flow.uses(cursor);
        let (end, next) =
            uses.rfind(|(_, it)| matches!(it, Insn::Next { .. } | Insn::Prev { .. }))?;
        Some((jump_targets(next).next()?, end))
    };
    let (first, skip) = match seek {
        Some((
            at,
            Insn::DeferredSeek {
                index_cursor_id, ..
            },
        )) => {
            let (first, end) = loop_of(*index_cursor_id)?;
            (first <= at).then_some((at + 1, end))?
        }
        Some((at, seek)) => (at + 1, jump_targets(seek).next()?),
        None => loop_of(cursor)?,
    };
    ((sort.start + 1..=loaded).contains(&first) && (sort.insert + 1..sort.end).contains(&skip))
        .then_some((first, skip))
}
