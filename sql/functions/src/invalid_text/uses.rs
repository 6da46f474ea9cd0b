//! Finds out what a program does with the result of an instruction.
//!
//! The analysis ignores the order of instructions: a register has the greatest use of all that read it.

use std::collections::BTreeMap;

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs::{self, at};
use ferrolite_sql_bytecode::verifier::Operands;
use ferrolite_sql_bytecode::{Affinity, CollationSeq, Insn, PreparedProgram};

use crate::like;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Use {
    /// At most, it is the key of an index entry that is removed. Rows that an earlier release stored thus remain deletable.
    None,
    /// Text and a blob with the same bytes have the same effect.
    Bytes,
    /// It is a column of the result.
    Returned,
    /// The reader is unknown, or treats text and blobs differently.
    Any,
    /// It is a column of a row. Constraints and indexes must then see what is stored, whatever its type.
    Stored,
}

pub(super) struct Uses {
    registers: Vec<Use>,
    /// Whether a register holds text or a parameter, so that a blob in it is no stored value.
    is_text: Vec<bool>,
    /// The sorters and ephemeral tables, by the register of the records that they receive.
    buffers: BTreeMap<usize, Buffer>,
}

#[derive(Clone, Default)]
struct Buffer {
    /// How many fields it is sorted by.
    keys: usize,
    /// The fields that are read, each with the register that receives it.
    fields: Vec<(usize, usize)>,
}

impl Uses {
    pub(super) fn of(program: &PreparedProgram) -> Self {
        let operands = Operands::of(program);
        let mut uses = Self {
            registers: vec![Use::None; programs::registers(program)],
            is_text: texts(program, &operands),
            buffers: buffers(program),
        };
        // Most values are read after they are written, so few passes are needed.
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            for (address, instruction) in numbered(program).rev() {
                for register in operands.read_at(address) {
                    let added = uses.by_reader(program, address, instruction, register);
                    if let Some(known) = uses.registers.get_mut(register).filter(|it| **it < added)
                    {
                        (*known, has_changed) = (added, true);
                    }
                }
            }
        }
        uses
    }

    fn of_register(&self, register: usize) -> Use {
        self.registers.get(register).copied().unwrap_or(Use::Any)
    }

    pub(super) fn of_result(&self, program: &PreparedProgram, address: usize) -> Use {
        let Some(
            &(Insn::Concat { dest, .. }
            | Insn::Function { dest, .. }
            | Insn::Cast { reg: dest, .. }),
        ) = at(program, address)
        else {
            return Use::Any;
        };
        // A CAST to BLOB replaces the value in its register, so later readers do not see it.
        let mut next = address + 1;
        loop {
            let jump = match at(program, next) {
                Some(&Insn::Cast { reg, affinity }) if reg == dest => match affinity {
                    Affinity::Blob => return self.of_register(dest).min(Use::Bytes),
                    _ => Some(next + 1),
                },
                Some(&Insn::NotNull { reg, target_pc }) if reg == dest => {
                    programs::address(target_pc)
                }
                Some(&Insn::Goto { target_pc }) => programs::address(target_pc),
                _ => None,
            };
            match jump {
                Some(later) if later > next => next = later,
                _ => return self.of_register(dest),
            }
        }
    }

    /// The use that the instruction at `address` makes of a register.
    #[rustfmt::skip]
    fn by_reader(&self, program: &PreparedProgram, address: usize, reader: &Insn, register: usize) -> Use {
        let is_text = |register: usize| self.is_text.get(register) == Some(&true);
        let computed = |used: Use| match self.of_result(program, address) {
            Use::None => Use::None,
            _ => used,
        };
        match *reader {
            // An affinity leaves the value in its register, and changes no string that has invalid bytes.
            Insn::IdxDelete { .. } | Insn::Affinity { .. } | Insn::Cast { affinity: Affinity::Text | Affinity::Blob, .. } => Use::None,
            Insn::IsNull { .. } | Insn::NotNull { .. } | Insn::ZeroOrNull { .. } | Insn::IsType { .. } => Use::None,
            Insn::AggStep { ref data } if data.func.as_str() == "count" => Use::Bytes,
            Insn::ResultRow { .. } => Use::Returned,
            Insn::Copy { src_reg, dst_reg, .. } => self.of_register(dst_reg + (register - src_reg)),
            Insn::MakeRecord { start_reg, dest_reg, .. } => self.of_field(dest_reg as usize, register - start_reg as usize),
            Insn::Insert { record_reg, .. } if register == record_reg => Use::Stored,
            // A trigger receives the values of a row.
            Insn::Program { .. } => Use::Stored,
            Insn::Eq { lhs, rhs, collation: CollationSeq::Binary, .. } | Insn::Ne { lhs, rhs, collation: CollationSeq::Binary, .. }
                if is_text(lhs) && is_text(rhs) => Use::Bytes,
            Insn::HashDistinct { ref data }
                if is_text(register) && data.collations.get(register - data.key_start_reg) == Some(&CollationSeq::Binary) => Use::Bytes,
            Insn::Concat { .. } | Insn::Function { .. } if keeps_bytes(reader) || reads_bytes(reader) => computed(Use::Bytes),
            Insn::Function { .. } | Insn::Cast { .. } => computed(Use::Any),
            _ => Use::Any,
        }
    }

    fn of_field(&self, record: usize, position: usize) -> Use {
        let Some(buffer) = self.buffers.get(&record) else {
            return self.of_register(record);
        };
        let read = buffer.fields.iter().filter(|(field, _)| *field == position);
        let uses = read.map(|(_, register)| self.of_register(*register));
        let sorted = (position < buffer.keys).then_some(Use::Any);
        uses.chain(sorted).max().unwrap_or(Use::None)
    }
}

#[rustfmt::skip]
fn buffers(program: &PreparedProgram) -> BTreeMap<usize, Buffer> {
    let (mut by_cursor, mut aliases) = (BTreeMap::<usize, Buffer>::new(), BTreeMap::new());
    for instruction in programs::instructions(program) {
        match *instruction {
            Insn::OpenEphemeral { cursor_id, is_table: true } => drop(by_cursor.entry(cursor_id).or_default()),
            Insn::SorterOpen { ref data } => by_cursor.entry(data.cursor_id).or_default().keys = data.order_collations_nulls.len(),
            Insn::OpenDup { new_cursor_id: alias, original_cursor_id: cursor_id }
            | Insn::SorterData { pseudo_cursor: alias, cursor_id, .. } => drop(aliases.insert(alias, cursor_id)),
            _ => {}
        }
    }
    let original = |cursor: usize| aliases.get(&cursor).copied().unwrap_or(cursor);
    for instruction in programs::instructions(program) {
        let (cursor, field, dest, count) = match *instruction {
            Insn::Column { cursor_id, column, dest, .. } => (cursor_id, column, dest, 1),
            Insn::ColumnRange { cursor_id, start_column, dest, ref defaults } => (cursor_id, start_column, dest, defaults.len()),
            // Its records move on as they are, and count as stored.
            Insn::RowData { cursor_id, .. } => {
                by_cursor.remove(&original(cursor_id));
                continue;
            }
            _ => continue,
        };
        if let Some(buffer) = by_cursor.get_mut(&original(cursor)) {
            buffer.fields.extend((field..).zip(dest..dest + count));
        }
    }
    let mut buffers = BTreeMap::<usize, Buffer>::new();
    for instruction in programs::instructions(program) {
        if let Insn::Insert { cursor, record_reg, .. } | Insn::SorterInsert { cursor_id: cursor, record_reg } = *instruction
            && let Some(buffer) = by_cursor.get(&original(cursor))
        {
            let merged = buffers.entry(record_reg).or_default();
            merged.keys = merged.keys.max(buffer.keys);
            merged.fields.extend(&buffer.fields);
        }
    }
    buffers
}

/// Returns, for each register, whether only literals, parameters and conversions to text write it.
fn texts(program: &PreparedProgram, operands: &Operands) -> Vec<bool> {
    let mut is_text = vec![true; programs::registers(program)];
    for (address, instruction) in numbered(program) {
        let writes_text = matches!(
            instruction,
            Insn::String8 { .. } | Insn::Variable { .. } | Insn::Null { .. }
        );
        if !writes_text && !keeps_bytes(instruction) {
            for register in operands.written_at(address) {
                is_text
                    .get_mut(register)
                    .into_iter()
                    .for_each(|it| *it = false);
            }
        }
    }
    // A CAST replaces whatever has been written.
    for instruction in programs::instructions(program) {
        if let Insn::Cast { reg, affinity } = *instruction
            && let Some(is_text) = is_text.get_mut(reg)
        {
            *is_text = affinity == Affinity::Text;
        }
    }
    is_text
}

/// Whether a function treats a string and a blob with the same bytes alike.
#[rustfmt::skip]
fn reads_bytes(instruction: &Insn) -> bool {
    matches!(instruction, Insn::Function { func, .. } if matches!(
        func.func.to_string().as_str(),
        "base64_encode" | "glob" | "hex" | "like" | like::FUNCTION | "md5" | "octet_length" | "sha1" | "sha224" | "sha256" | "sha384" | "sha512"
    ))
}

/// Whether an instruction returns a blob with SQLite's bytes in place of invalid text.
pub(super) fn keeps_bytes(instruction: &Insn) -> bool {
    match instruction {
        Insn::Concat { .. } => true,
        Insn::Cast { affinity, .. } => *affinity == Affinity::Text,
        Insn::Function { func, .. } => {
            func.arg_count == 1
                && matches!(
                    func.func.to_string().as_str(),
                    "btrim" | "lower" | "ltrim" | "rtrim" | "trim" | "upper"
                )
        }
        _ => false,
    }
}
