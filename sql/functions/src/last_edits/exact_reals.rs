//! Strings with an extreme exponent, such as `'1e-300'`, are rounded correctly wherever they become numbers.
//!
//! The engine can miss their last bit, and it converts inside its instructions. Such a string is therefore replaced by
//! its value before one of these [instructions](sites) sees it. Only registers that [may hold one](origins) are tested.
//!
//! A register that nothing else reads is tested where it is written, so a parameter costs nothing for each row:
//!
//! ```text
//!  9 Variable r2              9 Goto 20        20 Variable r2
//!                                              21 IsType r2, 23
//!                                              22 Function (convert r2)
//!                                              23 Goto 10
//! ```
//!
//! Any other register is tested before the instruction that converts it.

mod origins;
mod sites;
pub mod strings;

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{copy, is_called, numbered};
use ferrolite_sql_bytecode::native;
use ferrolite_sql_bytecode::programs::{self, goto};
use ferrolite_sql_bytecode::verifier::count_readers;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::transaction::INFALLIBLE_FUNCTION;
use limbo_core::Connection;
use limbo_core::types::ValueType;

use super::computed_keys;
use crate::arguments::{Arguments, Result};
use origins::{Origin, Origins};
use sites::{Kind, Site};

pub use strings::{Extent, MODERATE, extreme};

/// What is known about the values in the records that a program reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Columns {
    /// The affinity of their column has been applied to them.
    Converted,
    /// Their column may have had another type.
    Retyped,
}

pub(super) fn is_needed(program: &PreparedProgram, connection: &Connection) -> bool {
    !plan(program, connection, Columns::Converted).is_empty()
}

pub(super) fn edit(
    program: &mut PreparedProgram,
    connection: &Arc<Connection>,
    columns: Columns,
) -> Result {
    for (address, detour) in plan(program, connection, columns) {
        let mut moved = programs::replace(program, address, goto(programs::len(program)))?;
        if let Some((mut registers, extent)) = detour.operands {
            copy_operands(program, &mut moved, &mut registers);
            for register in registers {
                append_test(program, connection, register, extent)?;
            }
        }
        programs::append(program, [moved]);
        for (register, extent) in detour.results {
            append_test(program, connection, register, extent)?;
        }
        programs::append(program, [goto(address + 1)]);
    }
    Ok(())
}

/// The registers to test before and after an instruction.
#[derive(Default)]
struct Detour {
    operands: Option<(Vec<usize>, Extent)>,
    results: Vec<(usize, Extent)>,
}

/// Returns the detours by the address of their instruction.
fn plan(
    program: &PreparedProgram,
    connection: &Connection,
    columns: Columns,
) -> BTreeMap<usize, Detour> {
    let mut detours = BTreeMap::<usize, Detour>::new();
    let mut sites = sites::all(program);
    if sites.is_empty() {
        return detours;
    }
    let origins = Origins::of(program, connection, columns);
    // A test of each value of a numeric column would slow every sum, so it is left to programs that can change data.
    let is_strict = !program.readonly || is_called(program) || computed_keys::are_used(program);
    let least_tested = |extent: Extent| match extent {
        Extent::Prefix if is_strict => Origin::Suffixed,
        _ => Origin::Any,
    };
    for site in &mut sites {
        // Against a moderate number, the last bit of an extreme one decides nothing.
        let mut operands = site.registers.iter().map(|it| origins.get(*it));
        if site.kind == Kind::Comparison && operands.any(|it| it == Origin::Moderate) {
            site.registers.clear();
        }
        let least = least_tested(site.extent);
        site.registers.retain(|it| origins.get(*it) >= least);
    }
    sites.retain(|site| !site.registers.is_empty());
    let private = private_registers(program, &sites);
    for mut site in sites {
        site.registers.retain(|it| !private.contains_key(it));
        if !site.registers.is_empty() {
            detours.entry(site.address).or_default().operands = Some((site.registers, site.extent));
        }
    }
    for (address, instruction) in numbered(program).filter(|_| !private.is_empty()) {
        for (nth, register) in origins::outputs(instruction).enumerate() {
            if let Some(extent) = private.get(&register)
                && origins.written(instruction, nth) >= least_tested(*extent)
            {
                let results = &mut detours.entry(address).or_default().results;
                results.push((register, *extent));
            }
        }
    }
    detours
}

/// Returns the registers that only these sites read, all in the same way.
fn private_registers(program: &PreparedProgram, sites: &[Site]) -> BTreeMap<usize, Extent> {
    let mut uses = BTreeMap::<usize, (usize, Extent)>::new();
    for site in sites.iter().filter(|site| site.kind != Kind::Affinity) {
        for register in &site.registers {
            let (count, extent) = uses.entry(*register).or_insert((0, site.extent));
            *count += usize::from(*extent == site.extent);
        }
    }
    if uses.is_empty() {
        return BTreeMap::new();
    }
    for register in programs::instructions(program).flat_map(tested_for_null) {
        uses.entry(register).and_modify(|(count, _)| *count += 1);
    }
    let readers = count_readers(program);
    let private = uses.into_iter();
    let private = private.filter(|(register, (count, _))| readers.get(*register) == Some(count));
    private.map(|(it, (_, extent))| (it, extent)).collect()
}

/// Returns the registers of which an instruction only needs to know whether they are NULL.
fn tested_for_null(instruction: &Insn) -> impl Iterator<Item = usize> + use<> {
    let registers = match *instruction {
        Insn::IsNull { reg, .. } | Insn::NotNull { reg, .. } => [Some(reg), None],
        Insn::ZeroOrNull { rg1, rg2, .. } => [Some(rg1), Some(rg2)],
        // This is how IN looks for a NULL in its list.
        Insn::BitAnd { lhs, rhs, dest } if lhs == dest => [Some(rhs), None],
        _ => [None; 2],
    };
    registers.into_iter().flatten()
}

/// Makes an instruction that leaves its operands unchanged read copies of `registers`, which then name the copies.
fn copy_operands(program: &mut PreparedProgram, instruction: &mut Insn, registers: &mut [usize]) {
    let (spans, width) = match instruction {
        Insn::Add { lhs, rhs, .. }
        | Insn::Subtract { lhs, rhs, .. }
        | Insn::Multiply { lhs, rhs, .. }
        | Insn::Divide { lhs, rhs, .. } => (vec![lhs, rhs], 1),
        Insn::AggStep { data } => (vec![&mut data.col], 1),
        Insn::AggInverse { col, .. } => (vec![col], 1),
        Insn::Function {
            start_reg, func, ..
        } => (vec![start_reg], func.arg_count),
        _ => return,
    };
    for first in spans {
        let span = *first..*first + width;
        if registers.iter().any(|it| span.contains(it)) {
            *first = programs::allocate(program, width);
            programs::append(program, [copy(span.start, *first, width)]);
            let inside = registers.iter_mut().filter(|it| span.contains(&**it));
            inside.take(width).for_each(|it| *it += *first - span.start);
        }
    }
}

fn append_test(
    program: &mut PreparedProgram,
    connection: &Arc<Connection>,
    reg: usize,
    extent: Extent,
) -> Result {
    // It also jumps for an integer and for NULL.
    let skip = Insn::IsType {
        reg,
        target_pc: programs::target(programs::len(program) + 2),
        value_type: ValueType::Float,
    };
    let call = native::call(
        connection,
        INFALLIBLE_FUNCTION,
        (reg, 1),
        reg,
        move |_, it| Ok(extent.convert(Arguments::Registers(it).get(0))),
    )?;
    programs::append(program, [skip, call]);
    Ok(())
}
