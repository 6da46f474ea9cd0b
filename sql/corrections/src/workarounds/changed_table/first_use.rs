//! A subquery that reads a table which its statement changes runs when its result is first needed.
//!
//! ```sql
//! UPDATE t SET a = CASE WHEN id = 1 THEN 0 ELSE (SELECT max(a) FROM t) END
//! ```
//!
//! The engine runs it in advance, whichever branch is taken, so it misses the rows that have changed before the first
//! use. The edited program only sets a flag there. The first read of the result finds the flag set, and calls the
//! subquery. A correlated subquery is treated alike if it has parts that are computed once.

use std::ops::Range;

use ferrolite_sql_bytecode::instructions::{index_of, integer, numbered, table_of};
use ferrolite_sql_bytecode::operands::{expression_output, jump_targets};
use ferrolite_sql_bytecode::probes::holds_rows;
use ferrolite_sql_bytecode::programs::{self, address, at, goto, instructions, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

use crate::workarounds::conflicts::insert_program;

/// The code of a subquery.
struct Subquery {
    /// It begins with `Once`, or with `BeginSubrtn` if the subquery is correlated.
    code: Range<usize>,
    is_correlated: bool,
    /// The first instruction after those two.
    body: usize,
    /// An uncorrelated IN is not a subroutine, and has no such register.
    return_register: Option<usize>,
    /// The addresses that read the result.
    reads: Vec<usize>,
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    !find(program).is_empty()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let subqueries = find(program);
    let mut flags = Vec::new();
    // The beginnings are replaced first, because the insertions below may move them.
    for Subquery {
        code,
        is_correlated,
        ..
    } in &subqueries
    {
        let is_pending = programs::allocate(program, 1);
        let first = programs::replace(program, code.start, goto(programs::len(program)))?;
        programs::append(program, (!is_correlated).then_some(first));
        programs::append(program, [integer(1, is_pending), goto(code.end)]);
        flags.push(is_pending);
    }
    for (subquery, is_pending) in subqueries.into_iter().zip(flags) {
        let return_reg = match subquery.return_register {
            Some(register) => register,
            None => {
                let return_reg = programs::allocate(program, 1);
                let leave = Insn::Return {
                    return_reg,
                    can_fallthrough: true,
                };
                programs::insert_before(program, subquery.code.end, [leave])?;
                return_reg
            }
        };
        for read in subquery.reads {
            let call = [
                Insn::IfNot {
                    reg: is_pending,
                    target_pc: target(programs::len(program) + 4),
                    jump_if_null: true,
                },
                integer(0, is_pending),
                Insn::Gosub {
                    target_pc: target(subquery.body),
                    return_reg,
                },
                Insn::Null {
                    dest: return_reg,
                    dest_end: None,
                },
            ];
            programs::insert_before(program, read, call)?;
        }
    }
    Ok(Recognition::Complete)
}

fn find(program: &PreparedProgram) -> Vec<Subquery> {
    if !instructions(program).any(|it| matches!(it, Insn::Once { .. })) {
        return Vec::new();
    }
    // An INSERT may write its first rows while its query still runs, so only its RETURNING clause is edited.
    let start = insert_program::write(program).map_or(0, |it| it.address);
    // The WHEN condition of a trigger is evaluated again for each row.
    let conditions = numbered(program).filter_map(|(start, it)| match it {
        Insn::ResetOnce { region_end } => Some(start..address(*region_end)?),
        _ => None,
    });
    let conditions: Vec<Range<usize>> = conditions.collect();
    let code =
        (start..programs::len(program)).filter(|it| !conditions.iter().any(|c| c.contains(it)));
    let mut found: Vec<Subquery> = code.filter_map(|it| subquery_at(program, it)).collect();
    let all: Vec<Range<usize>> = found.iter().map(|it| it.code.clone()).collect();
    found.retain_mut(|subquery| {
        if !subquery
            .code
            .clone()
            .any(|it| opens_written_table(program, it))
        {
            return false;
        }
        subquery.reads = reads(program, subquery);
        !subquery.reads.is_empty() && (!subquery.is_correlated || can_wait(program, subquery, &all))
    });
    found
}

fn subquery_at(program: &PreparedProgram, start: usize) -> Option<Subquery> {
    let (end, is_correlated, body, return_register) = match *at(program, start)? {
        Insn::Once {
            target_pc_when_reentered: end,
        } => match at(program, start + 1)? {
            Insn::BeginSubrtn { dest, .. } => (address(end)?, false, start + 2, Some(*dest)),
            _ => {
                in_cursor(program, start + 1)?;
                (address(end)?, false, start + 1, None)
            }
        },
        Insn::BeginSubrtn { dest, .. } => {
            if let Some(Insn::Once { .. }) = at(program, start.checked_sub(1)?) {
                return None;
            }
            let is_end =
                |it: &Insn| matches!(it, Insn::Return { return_reg, .. } if *return_reg == dest);
            let length = instructions(program).skip(start).position(is_end)? + 1;
            (start + length, true, start + 1, Some(dest))
        }
        _ => return None,
    };
    Some(Subquery {
        code: start..end,
        is_correlated,
        body,
        return_register,
        reads: Vec::new(),
    })
}

/// Returns the cursor if the instruction at an address opens the index for the rows of an IN. Another rule may have
/// moved that instruction behind one of its own.
fn in_cursor(program: &PreparedProgram, first: usize) -> Option<usize> {
    let instruction = match at(program, first)? {
        Insn::Goto { target_pc } => at(program, address(*target_pc)? + 1)?,
        instruction => instruction,
    };
    match *instruction {
        Insn::OpenEphemeral { cursor_id, .. } if holds_rows(index_of(program, cursor_id)?) => {
            Some(cursor_id)
        }
        _ => None,
    }
}

/// Whether the instruction at an address opens a table, or an index of a table, that the program or its triggers write.
fn opens_written_table(program: &PreparedProgram, address: usize) -> bool {
    fn table(program: &PreparedProgram, cursor: usize) -> Option<&str> {
        let indexed = || index_of(program, cursor).map(|it| it.table_name.as_str());
        (table_of(program, cursor).map(|it| it.name.as_str())).or_else(indexed)
    }
    let Some(&Insn::OpenRead { cursor_id, .. }) = at(program, address) else {
        return false;
    };
    let read = table(program, cursor_id).unwrap_or_default();
    programs::any(program, &|one| {
        instructions(one).any(|it| {
            matches!(*it, Insn::OpenWrite { cursor_id, .. }
                if table(one, cursor_id).is_some_and(|it| it.eq_ignore_ascii_case(read)))
        })
    })
}

/// Returns the addresses outside a subquery at which its result is read.
fn reads(program: &PreparedProgram, subquery: &Subquery) -> Vec<usize> {
    let rows = in_cursor(program, subquery.body);
    // A scalar subquery and EXISTS begin by resetting their result.
    let resets = instructions(program).skip(subquery.body);
    let registers: Vec<usize> = match at(program, subquery.body) {
        Some(&Insn::Integer { value: 0, dest }) => vec![dest],
        _ => resets
            .map_while(|it| match *it {
                Insn::Null {
                    dest,
                    dest_end: None,
                } => Some(dest),
                _ => None,
            })
            .collect(),
    };
    let is_read = |instruction: &Insn| match *instruction {
        Insn::Copy {
            src_reg,
            extra_amount,
            ..
        } => (src_reg..=src_reg + extra_amount).any(|it| registers.contains(&it)),
        Insn::If { reg, .. } | Insn::IfNot { reg, .. } => registers.contains(&reg),
        Insn::Found { cursor_id, .. }
        | Insn::NotFound { cursor_id, .. }
        | Insn::Rewind { cursor_id, .. }
        | Insn::Last { cursor_id, .. } => Some(cursor_id) == rows,
        _ => false,
    };
    let reads = numbered(program).filter(|(at, it)| !subquery.code.contains(at) && is_read(it));
    reads.map(|(at, _)| at).collect()
}

/// Whether a correlated subquery has a part that is computed once, and its outer rows are still current at its reads.
fn can_wait(program: &PreparedProgram, subquery: &Subquery, all: &[Range<usize>]) -> bool {
    let Subquery { code, reads, .. } = subquery;
    let is_once = |it: usize| matches!(at(program, it), Some(Insn::Once { .. }));
    // An edit inserts `Once` through a jump.
    let jumps = code
        .clone()
        .filter_map(|it| at(program, it))
        .filter(|it| matches!(it, Insn::Goto { .. }));
    let has_once = code
        .clone()
        .chain(jumps.flat_map(jump_targets))
        .any(is_once);
    let is_called = instructions(program).any(|it| {
        matches!(it, Insn::Gosub { .. }) && jump_targets(it).any(|to| to == subquery.body)
    });
    let Some(&first) = reads.first().filter(|_| has_once && !is_called) else {
        return false;
    };
    let is_in = |cursor| index_of(program, cursor).is_some_and(|it| holds_rows(it));
    let keeps_rows = |address: usize| {
        (all.iter()).any(|it| it.start >= code.end && it.contains(&address))
            || at(program, address).is_some_and(|it| match *it {
                Insn::Found { .. } | Insn::NotFound { .. } | Insn::MustBeInt { .. } => true,
                Insn::Rewind { cursor_id, .. } | Insn::Next { cursor_id, .. } => is_in(cursor_id),
                _ => expression_output(it).is_some(),
            })
    };
    // The later reads of an IN belong to the same test as its first.
    let last = match in_cursor(program, subquery.body) {
        Some(_) => first,
        None => reads.last().copied().unwrap_or(first),
    };
    first >= code.end && (code.end..last).all(keeps_rows)
}
