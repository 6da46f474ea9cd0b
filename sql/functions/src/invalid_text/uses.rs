//! Finds out what a program does with the result of an instruction.
//!
//! The analysis ignores the order of instructions: a register has the uses of all that read it. An unknown reader is [`Use::Any`].

use std::collections::BTreeMap;

use ferrolite_sql_bytecode::instructions::{is_called, numbered};
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::at;
use ferrolite_sql_bytecode::verifier::Operands;
use ferrolite_sql_bytecode::{Affinity, Insn, PreparedProgram};

use super::is_plain_pattern;
use crate::json::subtype::CAST_TO_TEXT;
use crate::like;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Use {
    /// At most, it is returned to the client, or is the key of an index entry that is removed. Rows that an earlier release
    /// stored thus remain deletable.
    Harmless,
    /// It is compared with an ASCII literal, which gives the same result if its invalid bytes are replaced.
    Match,
    /// Only its bytes are read, by `hex()` or a CAST to BLOB.
    Bytes,
    /// Both [`Bytes`](Self::Bytes) and [`Harmless`](Self::Harmless).
    HarmlessBytes,
    Any,
}

impl Use {
    fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Harmless, it) | (it, Self::Harmless) => it,
            _ if self == other => self,
            _ if self.is_bytes() && other.is_bytes() => Self::Bytes,
            _ => Self::Any,
        }
    }

    /// The use of a value from whose bytes a result with this use is computed.
    fn of_bytes(self) -> Self {
        match self {
            Self::Harmless | Self::HarmlessBytes => Self::HarmlessBytes,
            _ => Self::Bytes,
        }
    }

    pub(super) fn is_bytes(self) -> bool {
        matches!(self, Self::Bytes | Self::HarmlessBytes)
    }

    /// The use of an operand from which a result with this use is computed.
    fn of_operand(self, keeps_characters: bool) -> Self {
        match self {
            Self::Harmless | Self::HarmlessBytes => Self::Harmless,
            Self::Match if keeps_characters => self,
            _ => Self::Any,
        }
    }
}

/// The use of each register.
pub(super) struct Uses(Vec<Use>);

impl Uses {
    pub(super) fn of(program: &PreparedProgram) -> Self {
        let operands = Operands::of(program);
        let (literals, buffers) = (literals(program, &operands), buffers(program));
        let mut uses = Self(vec![Use::Harmless; programs::registers(program)]);
        // Most values are read after they are written, so few passes are needed.
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            for (address, _) in numbered(program).rev() {
                for register in operands.read_at(address) {
                    let added = uses.by_reader(program, address, register, &literals, &buffers);
                    if let Some(known) = uses.0.get_mut(register) {
                        has_changed |= known.and(added) != *known;
                        *known = known.and(added);
                    }
                }
            }
        }
        uses
    }

    pub(super) fn of_register(&self, register: usize) -> Use {
        self.0.get(register).copied().unwrap_or(Use::Any)
    }

    pub(super) fn of_result(&self, program: &PreparedProgram, address: usize) -> Use {
        match at(program, address) {
            Some(
                &(Insn::Concat { dest, .. }
                | Insn::Function { dest, .. }
                | Insn::Cast { reg: dest, .. }),
            ) => {
                // A cast replaces the value in its register, so later readers do not see it.
                match at(program, address + 1) {
                    Some(&Insn::Cast {
                        reg,
                        affinity: Affinity::Blob,
                    }) if reg == dest => self.of_register(dest).of_bytes(),
                    _ => self.of_register(dest),
                }
            }
            _ => Use::Any,
        }
    }

    /// The use that the instruction at `address` makes of a register.
    fn by_reader(
        &self,
        program: &PreparedProgram,
        address: usize,
        register: usize,
        literals: &[Option<&str>],
        buffers: &BTreeMap<usize, Vec<usize>>,
    ) -> Use {
        let Some(instruction) = at(program, address) else {
            return Use::Any;
        };
        let literal = |register: usize| literals.get(register).copied().flatten();
        let match_if = |is_safe| if is_safe { Use::Match } else { Use::Any };
        let result = self.of_result(program, address);
        match *instruction {
            // An affinity leaves the value in its register, and changes no string that has invalid bytes.
            Insn::IdxDelete { .. }
            | Insn::Affinity { .. }
            | Insn::IsNull { .. }
            | Insn::NotNull { .. }
            | Insn::ZeroOrNull { .. } => Use::Harmless,
            // The rows of a query may be part of a write.
            Insn::ResultRow { .. } if !program.readonly || is_called(program) => Use::Harmless,
            Insn::MakeRecord { dest_reg, .. } => {
                self.of_register(dest_reg as usize).of_operand(false)
            }
            Insn::Insert {
                cursor, record_reg, ..
            } if register == record_reg => {
                let is_harmless = |it: &usize| self.of_register(*it) == Use::Harmless;
                match buffers
                    .get(&cursor)
                    .is_some_and(|it| it.iter().all(is_harmless))
                {
                    true => Use::Harmless,
                    false => Use::Any,
                }
            }
            Insn::Copy {
                src_reg, dst_reg, ..
            } => self.of_register(dst_reg + (register - src_reg)),
            Insn::Eq { lhs, rhs, .. } | Insn::Ne { lhs, rhs, .. } => {
                let other = literal(if register == lhs { rhs } else { lhs });
                match_if(other.is_some_and(str::is_ascii))
            }
            Insn::Function {
                start_reg,
                ref func,
                ..
            } if matches!(
                func.func.to_string().as_str(),
                "like" | "glob" | like::FUNCTION
            ) =>
            {
                match_if(literal(start_reg).is_some_and(|it| is_plain_pattern(it.as_bytes())))
            }
            Insn::Concat { .. } if result.is_bytes() => result,
            Insn::Function { .. } if reads_bytes(instruction) => result.of_bytes(),
            Insn::Concat { .. } | Insn::Function { .. } | Insn::Cast { .. } => {
                result.of_operand(keeps_characters(instruction))
            }
            _ => Use::Any,
        }
    }
}

/// Returns the cursors of ephemeral tables, such as the one for RETURNING, with the registers that receive their columns.
fn buffers(program: &PreparedProgram) -> BTreeMap<usize, Vec<usize>> {
    let opened = programs::instructions(program).filter_map(|it| match *it {
        Insn::OpenEphemeral {
            cursor_id,
            is_table: true,
        } => Some((cursor_id, Vec::new())),
        _ => None,
    });
    let mut buffers: BTreeMap<_, _> = opened.collect();
    for instruction in programs::instructions(program) {
        let (cursor, first, count) = match *instruction {
            Insn::Column {
                cursor_id, dest, ..
            }
            | Insn::RowData { cursor_id, dest } => (cursor_id, dest, 1),
            Insn::ColumnRange {
                cursor_id,
                dest,
                ref defaults,
                ..
            } => (cursor_id, dest, defaults.len()),
            Insn::OpenDup {
                new_cursor_id,
                original_cursor_id,
            } => {
                buffers.remove(&new_cursor_id);
                buffers.remove(&original_cursor_id);
                continue;
            }
            _ => continue,
        };
        if let Some(registers) = buffers.get_mut(&cursor) {
            registers.extend(first..first + count);
        }
    }
    buffers
}

/// Returns, for each register, the string if it holds nothing but that.
fn literals<'p>(program: &'p PreparedProgram, operands: &Operands) -> Vec<Option<&'p str>> {
    let mut writers = vec![0_usize; programs::registers(program)];
    for register in numbered(program).flat_map(|(address, _)| operands.written_at(address)) {
        writers
            .get_mut(register)
            .into_iter()
            .for_each(|it| *it += 1);
    }
    let mut literals = vec![None; programs::registers(program)];
    for (_, instruction) in numbered(program) {
        if let Insn::String8 { value, dest } = instruction
            && let Some(literal) = literals
                .get_mut(*dest)
                .filter(|_| writers.get(*dest) == Some(&1))
        {
            *literal = Some(value.as_str());
        }
    }
    literals
}

/// Whether an instruction treats a string and a blob with the same bytes alike.
pub(super) fn reads_bytes(instruction: &Insn) -> bool {
    match instruction {
        Insn::Cast { affinity, .. } => *affinity == Affinity::Blob,
        Insn::Function { func, .. } => func.func.to_string() == "hex",
        _ => false,
    }
}

/// Whether the result of an instruction differs from SQLite's only in characters that are not ASCII, if its operands do.
pub(super) fn keeps_characters(instruction: &Insn) -> bool {
    match instruction {
        Insn::Concat { .. } => true,
        Insn::Cast { affinity, .. } => *affinity == Affinity::Text,
        Insn::Function { func, .. } => {
            let name = func.func.to_string();
            func.arg_count == 1
                && matches!(
                    name.as_str(),
                    "lower" | "upper" | "trim" | "ltrim" | "rtrim" | CAST_TO_TEXT
                )
        }
        _ => false,
    }
}
