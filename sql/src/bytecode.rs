//! What the session needs to know about the engine's bytecode.
//!
//! The engine does not export its instruction type, so instructions are identified by their `Debug` output. `tests/limits.rs` fails
//! if a new engine changes the names or the operands that are read here.

use std::fmt::{self, Write as _};

use limbo_core::PreparedProgram;

/// The classes of instructions that matter here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    /// Calls a function.
    Computes,
    /// Counts rows whose parent may come later. Only the statement journal undoes the count.
    Counts,
    /// Fails unless its operand is an integer.
    Converts,
    /// Closes a loop, or runs a trigger or a foreign key action.
    Repeats,
    CopiesRegisters,
    ReadsColumn,
    ReadsColumns,
    ReadsParameter,
    Other,
}

/// A place that holds a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Place {
    Register(u64),
    Column { cursor: u64, column: u64 },
    Parameter(u64),
}

/// The class of each instruction of a program.
pub(crate) fn classes(program: &PreparedProgram) -> impl Iterator<Item = Class> {
    program.insns.iter().map(|(insn, _)| class(insn))
}

/// Each copy of a value that a program can make: its source and its target.
pub(crate) fn copies(program: &PreparedProgram) -> Vec<(Place, Place)> {
    use Place::{Column, Parameter, Register};
    let mut copies = Vec::new();
    for (insn, _) in &program.insns {
        match class(insn) {
            Class::CopiesRegisters => {
                let [from, to, extra] = operands(insn);
                copies.extend((0..=extra).map(|nth| (Register(from + nth), Register(to + nth))));
            }
            // Of a range of columns the first stands for all: repeating the range repeats each of them.
            Class::ReadsColumn | Class::ReadsColumns => {
                let [cursor, column, to] = operands(insn);
                copies.push((Column { cursor, column }, Register(to)));
            }
            Class::ReadsParameter => {
                let [index, to] = operands(insn);
                copies.push((Parameter(index), Register(to)));
            }
            _ => {}
        }
    }
    copies
}

/// The first numeric operands of an instruction.
fn operands<const N: usize>(insn: &impl fmt::Debug) -> [u64; N] {
    let text = format!("{insn:?}");
    let words = text.split(|character: char| !character.is_ascii_digit());
    let mut numbers = words.filter_map(|word| word.parse().ok());
    std::array::from_fn(|_| numbers.next().unwrap_or(0))
}

fn class(insn: &impl fmt::Debug) -> Class {
    /// Accepts the name of the instruction, and ends the formatting there.
    struct Name(Class);

    impl fmt::Write for Name {
        fn write_str(&mut self, name: &str) -> fmt::Result {
            self.0 = match name {
                "Function" | "AggStep" => Class::Computes,
                "FkCounter" => Class::Counts,
                "MustBeInt" => Class::Converts,
                "Next" | "Prev" | "VNext" | "SorterNext" | "Yield" | "RowSetRead" | "HashNext"
                | "Program" => Class::Repeats,
                "Copy" => Class::CopiesRegisters,
                "Column" => Class::ReadsColumn,
                "ColumnRange" => Class::ReadsColumns,
                "Variable" => Class::ReadsParameter,
                _ => Class::Other,
            };
            Err(fmt::Error)
        }
    }

    let mut name = Name(Class::Other);
    // The error only ends the formatting.
    let _ = write!(name, "{insn:?}");
    name.0
}
