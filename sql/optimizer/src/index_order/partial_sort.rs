//! Partial sort: a loop that returns rows in the order of the leading sort keys ends once the first rows are known.
//!
//! ```sql
//! SELECT name FROM book ORDER BY shelf DESC, price LIMIT 5           -- an index on (shelf)
//! SELECT name FROM book ORDER BY shelf NULLS LAST LIMIT 5
//! SELECT name FROM book WHERE shelf IN (1, 7) ORDER BY added LIMIT 5  -- an index on (shelf, added)
//! ```
//!
//! The engine either needs no sort, or sorts all rows. Here the loop over the index runs in the direction of the sort
//! keys, and in two passes if NULLs sort at the other end. It [ends](Exit) at its first row beyond the bound of the
//! [top-N sort](crate::top_n_sort). The loop may be an inner loop, which runs once for each value of an IN
//! list or each row of another table. If the enclosing loop provides the earlier keys and they are unique, the two loops
//! end together.
//!
//! The rule replaces the marker that [`access_paths`](crate::access_paths::impose) has added. It takes the index, its
//! collations and the range from the program, and so does not depend on the plan that the engine was expected to choose.

use std::ops::Range;

use ferrolite_sql_bytecode::instructions::{compare_keys, if_true, jump, key_info};
use ferrolite_sql_bytecode::programs::{self, address, at, goto, instructions, target};
use ferrolite_sql_bytecode::{Insn, PreparedProgram, SorterOpenData};
use ferrolite_sql_functions::{ORDERED_KEYS, SORT_KEYS};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::Func;
use limbo_core::schema::{Column, Index, Schema};
use limbo_core::types::KeyInfo;
use turso_parser::ast::{NullsOrder, SortOrder};

use super::scan::{self, Load, Scan};

/// A call of a marker, which the test of its result follows.
struct Marker {
    address: usize,
    arguments: Range<usize>,
    /// The address to which the test jumps.
    otherwise: usize,
}

/// A point at which a loop has the leading sort keys of a row, and after which it returns no row with earlier ones.
///
/// The top-N sort is the last edit of a program. Until then, the point is a call of [`ORDERED_KEYS`].
pub(crate) struct Exit {
    marker: Marker,
    /// The cursor of the sorter.
    pub(crate) sorter: usize,
}

/// How a loop must run to return its rows in order.
struct Order {
    /// The number of leading sort keys that it then provides.
    keys: usize,
    is_forward: bool,
    /// See [`Scan::redirect`].
    split: Option<bool>,
    /// No two rows of the loop tie in the keys.
    is_unique: bool,
}

fn markers(program: &PreparedProgram, function: &str) -> impl Iterator<Item = Marker> {
    let pairs = instructions(program).zip(instructions(program).skip(1));
    pairs
        .enumerate()
        .filter_map(move |(call, pair)| match pair {
            (
                Insn::Function {
                    func,
                    start_reg,
                    dest,
                    ..
                },
                Insn::IfNot { reg, target_pc, .. },
            ) if reg == dest && matches!(&func.func, Func::Dialect(name) if name == function) => {
                Some(Marker {
                    address: call,
                    arguments: *start_reg..start_reg + func.arg_count,
                    otherwise: address(*target_pc)?,
                })
            }
            _ => None,
        })
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    markers(program, SORT_KEYS).next().is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram, schema: &Schema) -> Result {
    let plans = markers(program, SORT_KEYS).filter_map(|marker| {
        let (loads, first) = scan::loads(program, marker.address, marker.arguments.clone())?;
        Some((
            plan(program, marker.address, loads.get(1..)?, schema),
            marker,
            first,
        ))
    });
    let plans: Vec<_> = plans.collect();
    let exits = plans.iter().map(|(plan, marker, _)| {
        let (scan, order) = plan.as_ref()?;
        let same_sort = plans
            .iter()
            .filter(|(_, it, _)| sorter_cursor(program, it) == sorter_cursor(program, marker));
        let mut loops = same_sort.filter_map(|(plan, ..)| plan.as_ref());
        let outer = loops.find(|(outer, its)| {
            its.is_unique && its.keys < order.keys && outer.runs_once_per_row(program, scan)
        });
        Some(outer.map_or(scan.exit, |(outer, _)| outer.exit))
    });
    let exits: Vec<_> = exits.collect();
    let mut edited = Vec::new();
    for ((plan, marker, first), exit) in plans.into_iter().zip(exits) {
        let Some(((scan, order), exit)) = plan
            .filter(|(scan, _)| !edited.contains(&scan.step))
            .zip(exit)
        else {
            programs::replace(program, first, goto(marker.address + 2))?;
            continue;
        };
        edited.push(scan.step);
        let call = programs::instructions_mut(program)
            .skip(marker.address)
            .take(2);
        for instruction in call {
            match instruction {
                Insn::Function {
                    func, start_reg, ..
                } => {
                    (func.func, func.arg_count) =
                        (Func::Dialect(ORDERED_KEYS.to_owned()), order.keys);
                    *start_reg += 1;
                }
                Insn::IfNot { target_pc, .. } => *target_pc = target(exit),
                _ => {}
            }
        }
        scan.redirect(program, order.is_forward, order.split)?;
    }
    Ok(())
}

/// Returns the innermost loop that provides some of the keys of the marker at an address.
fn plan(
    program: &PreparedProgram,
    marker: usize,
    keys: &[Load],
    schema: &Schema,
) -> Option<(Scan, Order)> {
    let (sorter, rows) = sorter(program, marker)?;
    keys.iter().rev().find_map(|key| {
        let scan = Scan::around(program, key.cursor, marker)?;
        // A hash join may put rows aside, and enters the body with them after the loop.
        let mut body = instructions(program).take(scan.step).skip(scan.top);
        let is_plain = !body.any(|it| matches!(it, Insn::HashProbe { .. }));
        (is_plain && rows.start < scan.open && rows.end < scan.step).then_some(())?;
        let order = order(program, &scan, keys, &key_info(sorter), schema)?;
        // The row of NULLs of a LEFT JOIN would start the second pass again.
        (order.split.is_none() || !scan.has_null_row(program)).then_some(())?;
        Some((scan, order))
    })
}

fn sorter_cursor(program: &PreparedProgram, marker: &Marker) -> Option<usize> {
    Some(sorter(program, marker.address)?.0.cursor_id)
}

/// Returns the innermost sorter that is opened before an address and filled after it, and the addresses of both.
fn sorter(program: &PreparedProgram, inside: usize) -> Option<(&SorterOpenData, Range<usize>)> {
    let mut later = instructions(program).enumerate().skip(inside);
    later.find_map(|(insert, instruction)| {
        let Insn::SorterInsert { cursor_id, .. } = instruction else {
            return None;
        };
        let (data, open) = (0..insert)
            .rev()
            .find_map(|open| match at(program, open)? {
                Insn::SorterOpen { data } if data.cursor_id == *cursor_id => Some((&**data, open)),
                _ => None,
            })?;
        (open < inside).then_some((data, open..insert))
    })
}

fn order(
    program: &PreparedProgram,
    scan: &Scan,
    loads: &[Load],
    keys: &[KeyInfo],
    schema: &Schema,
) -> Option<Order> {
    let columns = scan.index.as_ref().map_or(&[][..], |it| &it.columns);
    let fixed = scan.fixed_columns();
    let mut order = Order {
        keys: 0,
        is_forward: scan.is_forward,
        split: None,
        is_unique: false,
    };
    let mut next = fixed;
    for (load, key) in loads.iter().zip(keys) {
        if load.cursor != scan.cursor && !scan.moves(program, load.cursor) {
            order.keys += 1;
            continue;
        }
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
    let index = scan.index.as_deref();
    order.is_unique =
        next > columns.len() || next == columns.len() && index.is_some_and(|it| is_key(it, schema));
    (order.keys > 0).then_some(order)
}

/// Whether the columns of an index are unique and never NULL.
fn is_key(index: &Index, schema: &Schema) -> bool {
    let Some(table) = schema.get_table(MAIN, &index.table_name) else {
        return false;
    };
    let mut columns = index.columns.iter();
    // A temporary table may have the same name.
    schema
        .get_indices(MAIN, &index.table_name)
        .any(|it| std::ptr::eq(&**it, index))
        && index.unique
        && columns.all(|key| {
            table
                .columns()
                .get(key.pos_in_table)
                .is_some_and(Column::notnull)
        })
}

impl Exit {
    pub(crate) fn all(program: &PreparedProgram) -> Vec<Self> {
        let exits = markers(program, ORDERED_KEYS).filter_map(|marker| {
            let sorter = sorter_cursor(program, &marker)?;
            Some(Self { marker, sorter })
        });
        exits.collect()
    }

    /// Returns the address of the two instructions of the call.
    pub(crate) fn address(&self) -> usize {
        self.marker.address
    }

    /// Returns the registers of the keys.
    pub(crate) fn keys(&self) -> Range<usize> {
        self.marker.arguments.clone()
    }

    /// Returns the address after the loop.
    pub(crate) fn loop_end(&self) -> usize {
        self.marker.otherwise
    }

    /// Removes the call, and if possible the code of its arguments.
    pub(crate) fn remove(&self, program: &mut PreparedProgram) -> Result {
        let (call, keys) = (self.address(), self.keys());
        let loads = scan::loads(program, call, keys.start - 1..keys.end);
        let first = loads.map_or(call, |(_, first)| first);
        programs::replace(program, first, goto(call + 2)).map(drop)
    }

    /// Ends the loop at a row beyond the keys in the registers from `bound`, provided that `has_bound` is true.
    pub(crate) fn edit(
        &self,
        program: &mut PreparedProgram,
        sorter: &SorterOpenData,
        has_bound: usize,
        bound: usize,
    ) -> Result {
        let Marker {
            address,
            arguments,
            otherwise,
        } = &self.marker;
        let (stay, leave) = (address + 2, *otherwise);
        let mut key_info = key_info(sorter);
        // A row that equals the bound matters only if there are further sort keys.
        let is_complete = arguments.len() == key_info.len();
        key_info.truncate(arguments.len());
        let test = if_true(has_bound, target(programs::len(program)));
        programs::replace(program, *address, test)?;
        programs::replace(program, address + 1, Insn::Noop)?;
        let compare = compare_keys(arguments.start, bound, key_info);
        let if_equal = if is_complete { leave } else { stay };
        programs::append(program, [compare, jump(stay, if_equal, leave)]);
        Ok(())
    }
}
