//! Runs a region when its result is first read.
//!
//! The edited program only sets a flag where the engine has put the region. A read that finds the flag set calls it.
//!
//! Regions are [marked](mark) before other edits change the engine's layout, and [edited](edit) after them, because they would not
//! recognize the result. The marks are comments of the program, which otherwise only EXPLAIN has.

use std::collections::BTreeSet;
use std::iter::successors;

use limbo_core::vdbe::insn::Insn;
use limbo_core::{LimboError, PreparedProgram};

use super::Region;
use super::dataflow::Dataflow;
use super::graph::completion;
use crate::instructions::{if_false, integer, narrow, numbered, set_null};
use crate::operands::expression_output;
use crate::programs::{self, address, at, goto, len, target};

const ONCE: &str = "start of a region";
const REPEATED: &str = "start of a repeated region";
const END: &str = "end of the region";
const RETURN: &str = "return register of the region";

/// Marks regions of an unedited program for [`edit`].
pub fn mark(program: &mut PreparedProgram, regions: Vec<Region>) {
    let resets = numbered(program).filter_map(|(start, instruction)| match *instruction {
        Insn::ResetOnce { region_end } => Some(start..address(region_end)?),
        _ => None,
    });
    let resets: Vec<_> = resets.collect();
    for Region {
        code,
        return_register,
        repeats,
    } in regions
    {
        // The instruction after a region without `Return` is moved, but these two find each other by their addresses.
        let is_fixed = matches!(
            at(program, code.end),
            Some(Insn::Once { .. } | Insn::ResetOnce { .. })
        ) && resets.iter().any(|it| it.contains(&code.end));
        if return_register.is_some() || !is_fixed {
            let marks = [
                (code.start, if repeats { REPEATED } else { ONCE }),
                (code.end, END),
            ];
            let marks = marks.into_iter().chain(return_register.zip(Some(RETURN)));
            program
                .explain
                .comments
                .extend(marks.map(|(number, label)| (narrow(number), label)));
        }
    }
}

/// The regions that await their edit.
pub fn marked(program: &PreparedProgram) -> Vec<Region> {
    let mut regions = Vec::<Region>::new();
    for &(number, label) in &program.explain.comments {
        let number = number as usize;
        match (label, regions.last_mut()) {
            (ONCE | REPEATED, _) => regions.push(Region {
                repeats: label == REPEATED,
                ..Region::once(number..number)
            }),
            (END, Some(region)) => region.code.end = number,
            (RETURN, Some(region)) => region.return_register = Some(number),
            _ => {}
        }
    }
    regions
}

/// Defers each marked region that gives the same result at its reads.
pub fn edit(program: &mut PreparedProgram) -> Result<(), LimboError> {
    let regions = marked(program);
    program.explain.comments = Vec::new();
    let Some(mut flow) = regions
        .first()
        .and_then(|_| Dataflow::of(program, &regions))
    else {
        return Ok(());
    };
    // A later region may be a constant that an earlier one reads. An inner one must be called after the one that contains it.
    let (mut deferred, mut callers) = (Vec::new(), BTreeSet::new());
    for (number, region) in regions.iter().enumerate().rev() {
        let is_trivial =
            |it: &usize| !callers.contains(it) && at(program, *it).is_some_and(is_trivial);
        if (region.repeats
            || program.change_cnt_on
            || program.is_subprogram
            || !flow.members(number).iter().all(is_trivial))
            && let Some(reads) = conditional_reads(program, &mut flow, number, region)
        {
            callers.extend(reads.iter().copied());
            let entries = flow.graph.predecessors(region.code.start).len();
            deferred.push((region, reads, entries != 1));
        }
    }
    // The start of one region may be a read or the end of another. What is inserted last runs first.
    let calls = deferred
        .iter()
        .map(|(region, _, is_called)| bypass(program, region, *is_called));
    let calls = calls.collect::<Result<Vec<_>, _>>()?;
    for ((region, reads, _), call) in deferred.iter().zip(&calls) {
        reads
            .iter()
            .try_for_each(|read| call.insert(program, region, *read))?;
    }
    for ((region, reads, _), call) in deferred.iter().zip(&calls) {
        if region.return_register.is_none() && !reads.is_empty() {
            programs::insert_before(program, region.code.end, [leave(call.return_reg)])?;
        }
    }
    Ok(())
}

/// Whether an instruction can neither fail nor repeat others. Running such code once costs less than a test for each row.
fn is_trivial(instruction: &Insn) -> bool {
    match instruction {
        Insn::Function { .. } | Insn::VColumn { .. } => false,
        Insn::OpenRead { .. }
        | Insn::SeekRowid { .. }
        | Insn::DecrJumpZero { .. }
        | Insn::MustBeInt { .. }
        | Insn::OffsetLimit { .. }
        | Insn::IfPos { .. }
        | Insn::Return { .. } => true,
        other => expression_output(other).is_some(),
    }
}

/// Returns the reads of a region, if it can run there and the program may bypass them.
fn conditional_reads(
    program: &PreparedProgram,
    flow: &mut Dataflow<'_>,
    number: usize,
    region: &Region,
) -> Option<BTreeSet<usize>> {
    let (inputs, mut reads) = (flow.inputs(number), BTreeSet::new());
    for read in flow.reads(number, flow.outputs(number)) {
        if region.repeats || !flow.is_exclusive(read, number) {
            let paths = flow.paths_to(read, number, &inputs, &reads);
            if paths.from_start
                || paths.from_region
                    && (paths.from_other || region.repeats && (paths.moves_input || paths.writes))
            {
                return None;
            } else if !paths.from_region {
                continue;
            }
        }
        reads.insert(read.address);
    }
    let nodes = &flow.graph.nodes;
    let following = successors(Some(completion(program, number)), |it| nodes.get(*it)?.next);
    let is_certain = following.take(CERTAIN_STEPS).any(|it| reads.contains(&it));
    // The engine may copy a subquery to where nothing reads it. A constant has a reader, even if that is unknown.
    let has_cursor = |it: &usize| matches!(at(program, *it), Some(Insn::OpenEphemeral { .. }));
    let is_subquery =
        region.return_register.is_some() || flow.members(number).iter().any(has_cursor);
    let is_reachable = !flow.members(number).is_empty();
    (is_reachable
        && (is_subquery || !reads.is_empty())
        && !is_certain
        && !flow.shares_cursor(number))
    .then_some(reads)
}

/// How far the search goes for a read that no branch precedes.
const CERTAIN_STEPS: usize = 256;

/// How a deferred region is called.
struct Call {
    is_pending: usize,
    entry: usize,
    return_reg: usize,
}

fn leave(return_reg: usize) -> Insn {
    Insn::Return {
        return_reg,
        can_fallthrough: true,
    }
}

/// Makes the start of a region set its flag and skip the rest. The engine also calls some subqueries, for rows of NULL.
fn bypass(
    program: &mut PreparedProgram,
    region: &Region,
    is_called: bool,
) -> Result<Call, LimboError> {
    let is_pending = programs::allocate(program, 1);
    let return_reg = region
        .return_register
        .unwrap_or_else(|| programs::allocate(program, 1));
    let (set, skip) = (integer(1, is_pending), goto(region.code.end));
    let before = region.code.start - 1;
    let first = if !is_called && matches!(at(program, before), Some(Insn::BeginSubrtn { .. })) {
        programs::replace(program, before, set)?;
        programs::replace(program, region.code.start, skip)?
    } else {
        let first = programs::divert(program, region.code.start)?;
        let leave = region.return_register.map(leave);
        programs::append(program, [set].into_iter().chain(leave).chain([skip]));
        first
    };
    let entry = len(program);
    programs::append(
        program,
        [integer(0, is_pending), first, goto(region.code.start + 1)],
    );
    Ok(Call {
        is_pending,
        entry,
        return_reg,
    })
}

impl Call {
    fn insert(
        &self,
        program: &mut PreparedProgram,
        region: &Region,
        read: usize,
    ) -> Result<(), LimboError> {
        let return_reg = self.return_reg;
        // The program itself passes the `Return` that is added after a region.
        let is_inline = region.return_register.is_none();
        let clear = is_inline.then_some(set_null(return_reg));
        let after = len(program) + 2 + clear.iter().len();
        let call = [
            if_false(self.is_pending, target(after)),
            Insn::Gosub {
                target_pc: target(self.entry),
                return_reg,
            },
        ];
        programs::insert_before(program, read, call.into_iter().chain(clear))
    }
}
