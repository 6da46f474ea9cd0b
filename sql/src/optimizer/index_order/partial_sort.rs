//! Partial sort: a loop that returns rows in the order of the leading sort keys ends once the first rows are known.
//!
//! ```sql
//! SELECT name FROM book ORDER BY shelf DESC, price LIMIT 5           -- an index on (shelf)
//! SELECT name FROM book ORDER BY shelf NULLS LAST LIMIT 5
//! SELECT name FROM book WHERE shelf IN (1, 7) ORDER BY added LIMIT 5  -- an index on (shelf, added)
//! ```
//!
//! The engine either needs no sort, or sorts all rows. Here the loop over the index runs in the direction of the sort
//! keys, and in two passes if NULLs sort at the other end. Once one run of the loop has sorted LIMIT + OFFSET rows, the
//! keys of the last of them are a bound: any run ends at its first row beyond that bound. The loop may be an inner loop,
//! which runs once for each value of an IN list or each row of another table.
//!
//! The rule replaces the call that [`mark_sort_keys`](super::mark_sort_keys) has added. It takes the index, its
//! collations and the range from the program, and so does not depend on the plan that the engine was expected to choose.

use limbo_core::types::KeyInfo;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{Func, PreparedProgram};
use turso_parser::ast::{NullsOrder, SortOrder};

use super::scan::{self, Load, Scan, copy};
use crate::ast::visit::Result;
use crate::engine::programs::{self, address, at, goto, instructions, target};
use crate::functions::SORT_KEYS;

/// A call of the marker.
struct Marker {
    address: usize,
    /// The register of the first argument, which is not a key.
    arguments: usize,
    count: usize,
    result: usize,
}

/// The sorter that the rows of a loop are added to.
struct Sort {
    /// The address of `SorterOpen`.
    open: usize,
    /// The address of the instruction that builds the record of a row.
    insert: usize,
    keys: Vec<KeyInfo>,
    /// The registers of LIMIT and OFFSET.
    limit: usize,
    offset: Option<usize>,
}

/// How a loop must run to return its rows in order.
struct Order {
    /// The number of leading sort keys that it then provides.
    keys: usize,
    is_forward: bool,
    /// See [`Scan::redirect`].
    split: Option<bool>,
}

fn markers(program: &PreparedProgram) -> impl Iterator<Item = Marker> {
    let all = instructions(program).enumerate();
    all.filter_map(|(address, instruction)| match instruction {
        Insn::Function {
            func,
            start_reg,
            dest,
            ..
        } if matches!(&func.func, Func::Dialect(name) if name == SORT_KEYS) => Some(Marker {
            address,
            arguments: *start_reg,
            count: func.arg_count,
            result: *dest,
        }),
        _ => None,
    })
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    markers(program).next().is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    let plans = markers(program).filter_map(|marker| {
        let registers = marker.arguments..marker.arguments + marker.count;
        let (loads, first) = scan::loads(program, marker.address, registers)?;
        let test = at(program, marker.address + 1);
        matches!(test, Some(Insn::IfNot { reg, .. }) if *reg == marker.result).then_some(())?;
        Some((plan(program, &marker, loads.get(1..)?), marker, first))
    });
    for (plan, marker, first) in plans.collect::<Vec<_>>() {
        match plan {
            Some((scan, sort, order)) => end_early(program, &marker, &scan, &sort, &order)?,
            None => drop(programs::replace(program, first, goto(marker.address + 2))?),
        }
    }
    Ok(())
}

fn plan(program: &PreparedProgram, marker: &Marker, keys: &[Load]) -> Option<(Scan, Sort, Order)> {
    let scan = Scan::around(program, keys.first()?.cursor, marker.address)?;
    // A hash join may put rows aside, and enters the body with them after the loop.
    let mut body = instructions(program).take(scan.step).skip(scan.top);
    if body.any(|it| matches!(it, Insn::HashProbe { .. })) {
        return None;
    }
    let sort = (marker.address..scan.step).find_map(|insert| sort(program, &scan, insert))?;
    let order = order(&scan, keys, &sort.keys)?;
    Some((scan, sort, order))
}

/// Returns the sort with LIMIT, if the instruction at `insert` builds a record for a sorter that outlives the loop.
fn sort(program: &PreparedProgram, scan: &Scan, insert: usize) -> Option<Sort> {
    let (
        Insn::MakeRecord { .. },
        Insn::SorterInsert {
            cursor_id: sorter, ..
        },
    ) = (at(program, insert)?, at(program, insert + 1)?)
    else {
        return None;
    };
    let all = || instructions(program).enumerate();
    let (open, keys) = (0..insert)
        .rev()
        .find_map(|open| match at(program, open)? {
            Insn::SorterOpen { data } if data.cursor_id == *sorter => {
                Some((open, &data.order_collations_nulls))
            }
            _ => None,
        })?;
    let (output, next) = all().skip(insert).find_map(|(next, it)| match it {
        Insn::SorterNext {
            cursor_id,
            pc_if_next,
        } if cursor_id == sorter => Some((address(*pc_if_next)?, next)),
        _ => None,
    })?;
    (open < scan.open && next > scan.step).then_some(())?;
    let Insn::DecrJumpZero { reg: limit, .. } = at(program, next - 1)? else {
        return None;
    };
    let offset = all().take(next).skip(output).find_map(|(_, it)| match it {
        Insn::IfPos { reg, .. } => Some(*reg),
        _ => None,
    });
    let keys = keys
        .iter()
        .map(|&(sort_order, collation, nulls_order)| KeyInfo {
            sort_order,
            collation,
            nulls_order,
        });
    Some(Sort {
        open,
        insert,
        keys: keys.collect(),
        limit: *limit,
        offset,
    })
}

fn order(scan: &Scan, loads: &[Load], keys: &[KeyInfo]) -> Option<Order> {
    let columns = scan.index.as_ref().map_or(&[][..], |it| &it.columns);
    let fixed = scan.fixed_columns();
    let mut order = Order {
        keys: 0,
        is_forward: scan.is_forward,
        split: None,
    };
    let mut next = fixed;
    for (load, key) in loads.iter().zip(keys) {
        // The rowid follows the columns of an index.
        let position = load.column.unwrap_or(columns.len());
        let column = columns.get(position);
        let is_comparable = match column {
            Some(column) => column.collation == key.collation && column.nulls_order.is_none(),
            None => load.column.is_none(),
        };
        if load.cursor != scan.cursor || !is_comparable || position > next {
            break;
        }
        if position == next {
            let is_forward = column.map_or(SortOrder::Asc, |it| it.order) == key.sort_order;
            let is_default = |nulls| nulls == NullsOrder::default_for(key.sort_order);
            let moves_nulls = column.is_some() && !key.nulls_order.is_none_or(is_default);
            if next == fixed {
                order.is_forward = is_forward;
                let splits = moves_nulls && !scan.has_range();
                order.split = splits.then_some(key.sort_order == SortOrder::Desc);
            } else if moves_nulls || is_forward != order.is_forward {
                break;
            }
            next += 1;
        }
        order.keys += 1;
    }
    (order.keys > 0).then_some(order)
}

fn end_early(
    program: &mut PreparedProgram,
    marker: &Marker,
    scan: &Scan,
    sort: &Sort,
    order: &Order,
) -> Result {
    let keys = marker.arguments + 1;
    // `Compare` requires one more register than it compares.
    let bound = programs::allocate(program, order.keys + 1);
    let [has_bound, wanted, zero] = [(); 3].map(|()| programs::allocate(program, 1));
    let integer = |value, dest| Insn::Integer { value, dest };

    // The query may run more than once.
    programs::insert_before(
        program,
        sort.open,
        [integer(0, has_bound), integer(0, zero)],
    )?;
    let count = Insn::OffsetLimit {
        limit_reg: sort.limit,
        combined_reg: wanted,
        offset_reg: sort.offset.unwrap_or(zero),
    };
    scan.redirect(program, order.is_forward, order.split, vec![count])?;

    let start = program.insns.len();
    let record = [
        Insn::DecrJumpZero {
            reg: wanted,
            target_pc: target(start + 2),
        },
        goto(start + 4),
        copy(keys, bound, order.keys),
        integer(1, has_bound),
    ];
    programs::insert_before(program, sort.insert, record)?;

    // A row that equals the bound matters only if there are further sort keys.
    let (stay, leave) = (target(marker.address + 2), target(scan.exit));
    let is_complete = order.keys == sort.keys.len();
    let test = Insn::IfNot {
        reg: has_bound,
        target_pc: stay,
        jump_if_null: true,
    };
    programs::replace(program, marker.address, test)?;
    programs::replace(program, marker.address + 1, goto(program.insns.len()))?;
    programs::append(
        program,
        [
            Insn::Compare {
                start_reg_a: keys,
                start_reg_b: bound,
                count: order.keys,
                key_info: sort.keys.iter().take(order.keys).copied().collect(),
            },
            Insn::Jump {
                target_pc_lt: stay,
                target_pc_eq: if is_complete { leave } else { stay },
                target_pc_gt: leave,
            },
        ],
    );
    Ok(())
}
