//! Which registers of a program may hold a string that is an extreme number.
//!
//! The analysis ignores the order of instructions: a register may hold whatever any of them writes to it.

use std::ops::Range;

use ferrolite_sql_bytecode::operands::expression_output;
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::instructions;
use ferrolite_sql_bytecode::{Affinity, CursorType, Insn, PreparedProgram};
use ferrolite_sql_runtime::MAIN;
use limbo_core::schema::{BTreeTable, Column, Index};
use limbo_core::{Connection, Func};

use super::{Columns, Extent, MODERATE, extreme};

/// The functions and aggregates that never return a string, besides the mathematical ones.
#[rustfmt::skip]
const NUMERIC: &[&str] = &[
    "abs", "avg", "count", "dense_rank", "instr", "julianday", "length", "random", "rank", "round", "row_number",
    "sum", "total", "unicode", "unixepoch",
];

/// What a register may hold. Each variant includes the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// A rowid, or a constant that is not extreme.
    Moderate,
    /// An extreme number, but no such string.
    Number,
    /// A value of a numeric column. It may be a string that only begins with a number, such as `'1e-300 m'`.
    Suffixed,
    /// Any value.
    Any,
}

pub(super) struct Origins<'a> {
    program: &'a PreparedProgram,
    connection: &'a Connection,
    columns: Columns,
    registers: Vec<Origin>,
    /// For each position, the fields of all the records that the program builds.
    fields: Vec<Origin>,
    /// Whether a cursor reads a table or an index of a database, and not such records.
    is_stored: Vec<bool>,
}

impl<'a> Origins<'a> {
    pub(super) fn of(
        program: &'a PreparedProgram,
        connection: &'a Connection,
        columns: Columns,
    ) -> Self {
        let mut origins = Self {
            program,
            connection,
            columns,
            registers: vec![Origin::Moderate; programs::registers(program)],
            fields: Vec::new(),
            is_stored: vec![false; programs::cursors(program).len()],
        };
        for instruction in instructions(program) {
            if let Insn::OpenRead { cursor_id, .. } | Insn::OpenWrite { cursor_id, .. } =
                instruction
                && let Some(is_stored) = origins.is_stored.get_mut(*cursor_id)
            {
                *is_stored = true;
            }
        }
        let mut relays = Vec::new();
        for instruction in instructions(program) {
            if origins.is_relay(instruction) {
                relays.push(instruction);
            } else {
                origins.add(instruction);
            }
        }
        while relays.iter().filter(|it| origins.add(it)).count() > 0 {}
        origins
    }

    pub(super) fn get(&self, register: usize) -> Origin {
        let origin = self.registers.get(register);
        origin.copied().unwrap_or(Origin::Any)
    }

    /// Returns what an instruction writes to the `nth` of its [outputs].
    #[rustfmt::skip]
    pub(super) fn written(&self, instruction: &Insn, nth: usize) -> Origin {
        let result = |name: &str| if NUMERIC.contains(&name) { Origin::Number } else { Origin::Any };
        match *instruction {
            Insn::Integer { .. } | Insn::RowId { .. } | Insn::IdxRowId { .. } | Insn::Null { .. } => Origin::Moderate,
            Insn::Real { value, .. } if MODERATE.contains(&value.abs()) => Origin::Moderate,
            Insn::Variable { .. } => Origin::Any,
            Insn::String8 { ref value, .. } => match extreme(value.as_bytes(), Extent::Prefix) {
                None => Origin::Moderate,
                Some(_) => Origin::Any,
            },
            Insn::Blob { ref value, .. } if extreme(value, Extent::Prefix).is_some() => Origin::Any,
            Insn::Concat { .. } | Insn::VColumn { .. } | Insn::Cast { affinity: Affinity::Text | Affinity::Blob, .. } => {
                Origin::Any
            }
            Insn::Function { ref func, .. } => match &func.func {
                Func::Math(_) => Origin::Number,
                Func::Scalar(it) => result(&it.to_string()),
                _ => Origin::Any,
            },
            Insn::AggFinal { ref func, .. } | Insn::AggValue { ref func, .. } => result(func.as_str()),
            Insn::Copy { src_reg: first, .. } | Insn::Move { source_reg: first, .. } => self.get(first + nth),
            Insn::Column { cursor_id, column, .. } | Insn::ColumnRange { cursor_id, start_column: column, .. } => {
                self.column(cursor_id, column + nth)
            }
            _ if payload(instruction).is_some() => self.field(nth),
            _ => Origin::Number,
        }
    }

    /// Whether an instruction passes on values that others have written.
    fn is_relay(&self, instruction: &Insn) -> bool {
        match *instruction {
            Insn::Copy { .. }
            | Insn::Move { .. }
            | Insn::MakeRecord { .. }
            | Insn::HashBuild { .. } => true,
            Insn::Column { cursor_id, .. } | Insn::ColumnRange { cursor_id, .. } => {
                self.is_stored.get(cursor_id) != Some(&true)
            }
            _ => payload(instruction).is_some(),
        }
    }

    /// Records what an instruction writes. Returns whether that is new.
    fn add(&mut self, instruction: &Insn) -> bool {
        let mut is_new = false;
        let mut raise = |known: Option<&mut Origin>, origin: Origin| {
            if let Some(known) = known.filter(|known| **known < origin) {
                (*known, is_new) = (origin, true);
            }
        };
        for (nth, register) in outputs(instruction).enumerate() {
            let origin = self.written(instruction, nth);
            raise(self.registers.get_mut(register), origin);
        }
        let (first, count) = match *instruction {
            Insn::MakeRecord {
                start_reg, count, ..
            } => (start_reg as usize, count as usize),
            Insn::HashBuild { ref data } => (data.payload_start_reg.unwrap_or(0), data.num_payload),
            _ => (0, 0),
        };
        self.fields
            .resize(self.fields.len().max(count), Origin::Number);
        for nth in 0..count {
            let origin = self.get(first + nth);
            raise(self.fields.get_mut(nth), origin);
        }
        is_new
    }

    fn field(&self, position: usize) -> Origin {
        self.fields.get(position).copied().unwrap_or(Origin::Number)
    }

    fn column(&self, cursor: usize, position: usize) -> Origin {
        if self.is_stored.get(cursor) != Some(&true) {
            return self.field(position);
        }
        let is_numeric = match programs::cursor(self.program, cursor) {
            _ if self.columns == Columns::Retyped => false,
            Some(CursorType::BTreeTable(table)) => {
                let mut columns = table.logical_to_physical_map.iter().zip(table.columns());
                let column = columns.find(|(physical, _)| **physical == position);
                column.is_some_and(|(_, column)| is_numeric(table, column))
            }
            Some(CursorType::BTreeIndex(index)) => self.is_numeric_key(index, position),
            _ => false,
        };
        if is_numeric {
            Origin::Suffixed
        } else {
            Origin::Any
        }
    }

    fn is_numeric_key(&self, index: &Index, position: usize) -> bool {
        let Some(key) = index.columns.get(position) else {
            return index.has_rowid;
        };
        let has_numbers = |table: &BTreeTable| {
            let column = table.columns().get(key.pos_in_table);
            column.is_some_and(|column| is_numeric(table, column))
        };
        let schema = self.connection.current_schema();
        let mut of_main = schema.get_indices(MAIN, &index.table_name);
        if of_main.any(|it| std::ptr::eq(&**it, index)) {
            let table = schema.get_btree_table(MAIN, &index.table_name);
            return table.is_some_and(|table| has_numbers(&table));
        }
        programs::cursors(self.program).any(|cursor| {
            matches!(cursor, CursorType::BTreeTable(table)
                if table.name.eq_ignore_ascii_case(&index.table_name) && has_numbers(table))
        })
    }
}

/// Whether a column converts the strings that are numbers.
fn is_numeric(table: &BTreeTable, column: &Column) -> bool {
    column.affinity().is_numeric()
        && !(table.is_strict && column.ty_str.eq_ignore_ascii_case("any"))
}

/// Returns the registers to which an instruction may write something other than an integer or a record.
#[rustfmt::skip]
pub(super) fn outputs(instruction: &Insn) -> Range<usize> {
    match *instruction {
        Insn::AggFinal { register: dest, .. } | Insn::AggValue { dest_reg: dest, .. } => dest..dest + 1,
        Insn::Move { dest_reg, count, .. } => dest_reg..dest_reg + count,
        _ => payload(instruction).or_else(|| expression_output(instruction)).unwrap_or_default(),
    }
}

/// Returns the registers into which an instruction reads an entry of a hash table.
#[rustfmt::skip]
fn payload(instruction: &Insn) -> Option<Range<usize>> {
    let (first, count) = match *instruction {
        Insn::HashProbe { payload_dest_reg, num_payload, .. } => (payload_dest_reg? as usize, num_payload as usize),
        Insn::HashNext { payload_dest_reg, num_payload, .. }
        | Insn::HashScanUnmatched { payload_dest_reg, num_payload, .. }
        | Insn::HashNextUnmatched { payload_dest_reg, num_payload, .. } => (payload_dest_reg?, num_payload),
        _ => return None,
    };
    Some(first..first + count)
}
