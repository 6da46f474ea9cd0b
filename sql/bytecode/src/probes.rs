//! The lookups of `IN (SELECT …)` in an ephemeral index: finds them, and replaces them with code that handles NULL correctly.

use std::collections::HashMap;
use std::ops::Range;

use limbo_core::schema::Index;
use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{LimboError, PreparedProgram};

use super::instructions::{if_null, if_true, index_of, integer, numbered, read_column, set_null};
use super::programs::{self, target};
use super::seeks::{advance, first_row};

type Result = std::result::Result<(), LimboError>;

/// The prefix of the name of the index that holds a subquery's rows.
const INDEX_PREFIX: &str = "ephemeral_index_where_sub_";

/// The lookup of a row in the index that holds a subquery's rows.
pub struct Probe {
    pub address: usize,
    pub cursor_id: usize,
    /// The registers of the left side.
    pub values: Range<usize>,
    /// Where the program continues if the row is found.
    pub found: BranchOffset,
    /// The start of the scan for NULL.
    pub scan: usize,
    /// Where the program continues if the result is false.
    pub absent: BranchOffset,
}

/// Whether an index holds the rows of a subquery.
pub fn holds_rows(index: &Index) -> bool {
    index.ephemeral && index.name.starts_with(INDEX_PREFIX)
}

pub fn probes(program: &PreparedProgram) -> impl Iterator<Item = Probe> {
    let instructions = numbered(program);
    instructions.filter_map(|(address, instruction)| {
        let (cursor_id, first, count, found, scan) = match *instruction {
            Insn::Found {
                cursor_id,
                target_pc,
                record_reg,
                num_regs,
            } => (cursor_id, record_reg, num_regs, target_pc, address + 1),
            Insn::NotFound {
                cursor_id,
                target_pc,
                record_reg,
                num_regs,
            } => {
                let (found, scan) = (target(address + 1), programs::address(target_pc)?);
                (cursor_id, record_reg, num_regs, found, scan)
            }
            _ => return None,
        };
        let index = index_of(program, cursor_id)?;
        let Insn::Rewind {
            cursor_id: scanned,
            pc_if_empty: absent,
        } = *programs::at(program, scan)?
        else {
            return None;
        };
        (holds_rows(index) && scanned == cursor_id && count > 0).then_some(Probe {
            address,
            cursor_id,
            values: first..first + count,
            found,
            scan,
            absent,
        })
    })
}

/// `known` has, for the cursor of an index, the register that records whether it is free of NULL. That register is NULL
/// while it is unknown.
pub fn replace_probes(
    program: &mut PreparedProgram,
    probes: &[Probe],
    mut known: HashMap<usize, usize>,
) -> Result {
    let scans: HashMap<usize, &Probe> = probes.iter().map(|it| (it.scan, it)).collect();
    let length = program.insns.len();
    for probe in probes {
        let register = || programs::allocate(program, 1);
        let is_complete = *known.entry(probe.cursor_id).or_insert_with(register);
        replace_probe(program, probe, is_complete)?;
    }
    for address in 0..length {
        match programs::at(program, address) {
            Some(&Insn::IsNull { reg, target_pc }) => {
                let probe = programs::address(target_pc).and_then(|scan| scans.get(&scan));
                if probe.is_some_and(|probe| probe.values.contains(&reg)) {
                    programs::replace(program, address, Insn::Noop)?;
                }
            }
            Some(Insn::OpenEphemeral { cursor_id, .. }) => {
                if let Some(&dest) = known.get(cursor_id) {
                    programs::insert_before(program, address, [set_null(dest)])?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Whether the result of IN only decides a jump that does not distinguish NULL from false.
fn is_condition(program: &PreparedProgram, probe: &Probe) -> bool {
    let code = programs::address(probe.absent).and_then(|it| program.insns.get(it..it + 4));
    matches!(code, Some([
        (Insn::Integer { value: 0, dest }, _),
        (Insn::Goto { .. }, _),
        (Insn::Null { .. }, _),
        (Insn::IfNot { reg, jump_if_null: true, .. } | Insn::If { reg, jump_if_null: false, .. }, _),
    ]) if reg == dest)
}

fn replace_probe(program: &mut PreparedProgram, probe: &Probe, is_complete: usize) -> Result {
    let Probe {
        cursor_id, absent, ..
    } = *probe;
    let skips_scan = probe.values.len() > 1 && is_condition(program, probe);
    let scan = if skips_scan {
        absent
    } else {
        target(probe.scan)
    };
    let value = programs::allocate(program, 1);
    let scan_if_null = |reg| if_null(reg, scan);
    let record = |complete: bool| integer(complete.into(), is_complete);
    programs::divert(program, probe.address)?;
    programs::append(program, probe.values.clone().map(scan_if_null));
    let found = Insn::Found {
        cursor_id,
        target_pc: probe.found,
        record_reg: probe.values.start,
        num_regs: probe.values.len(),
    };
    if skips_scan {
        programs::append(program, [found, Insn::Goto { target_pc: absent }]);
        return Ok(());
    }
    let lookup = [
        found,
        if_true(is_complete, absent),
        Insn::NotNull {
            reg: is_complete,
            target_pc: scan,
        },
        record(false),
        first_row(cursor_id, true, absent),
    ];
    programs::append(program, lookup);
    let next_row = program.insns.len();
    for column in 0..probe.values.len() {
        let read = read_column(cursor_id, column, value);
        programs::append(program, [read, scan_if_null(value)]);
    }
    let next = advance(cursor_id, false, true, false, next_row);
    let done = Insn::Goto { target_pc: absent };
    programs::append(program, [next, record(true), done]);
    Ok(())
}
