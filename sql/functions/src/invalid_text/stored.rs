//! Finds the concatenations whose results are stored, either as they are or as parts of longer ones.

use std::collections::BTreeSet;

use ferrolite_sql_bytecode::instructions::{index_of, numbered};
use ferrolite_sql_bytecode::programs::instructions;
use ferrolite_sql_bytecode::verifier::Operands;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};

use super::uses::{Use, Uses};

/// Sets of registers.
#[derive(Default)]
pub(super) struct Stored {
    in_row: BTreeSet<usize>,
    passed_on: BTreeSet<usize>,
}

impl Stored {
    pub(super) fn of(program: &PreparedProgram, uses: &Uses) -> Self {
        if !instructions(program).any(|it| matches!(it, Insn::Concat { .. })) {
            return Self::default();
        }
        let operands = Operands::of(program);
        let sources = |is_sink: &dyn Fn(&Insn) -> bool| {
            let (mut found, mut known) = (BTreeSet::new(), None);
            while known.replace(found.len()) != Some(found.len()) {
                for (address, instruction) in numbered(program).rev() {
                    for register in operands.read_at(address) {
                        let is_found = is_sink(instruction)
                            || match *instruction {
                                Insn::Copy {
                                    src_reg, dst_reg, ..
                                } => found.contains(&(dst_reg + (register - src_reg))),
                                Insn::Concat { dest, .. } => found.contains(&dest),
                                Insn::MakeRecord { dest_reg, .. } => {
                                    found.contains(&(dest_reg as usize))
                                }
                                _ => false,
                            };
                        found.extend(is_found.then_some(register));
                    }
                }
            }
            found
        };
        // A key must be the same in each statement, even in one that also copies it into a row.
        let joins_keys = instructions(program).any(|it| {
            matches!(*it, Insn::OpenWrite { cursor_id, .. } if index_of(program, cursor_id)
                .is_some_and(|index| index.columns.iter().flat_map(|it| &it.expr).any(|it| it.to_string().contains("||"))))
        });
        Self {
            in_row: sources(&|it| {
                !joins_keys
                    && matches!(*it, Insn::Insert { record_reg, .. } if uses.of_register(record_reg) != Use::Harmless)
            }),
            passed_on: sources(&|it| {
                matches!(
                    it,
                    Insn::MakeRecord { .. } | Insn::Program { .. } | Insn::ResultRow { .. }
                )
            }),
        }
    }

    /// Whether an instruction is a concatenation for a row of a table.
    pub(super) fn is_in_row(&self, instruction: &Insn) -> bool {
        matches!(instruction, Insn::Concat { dest, .. } if self.in_row.contains(dest))
    }

    /// Whether it is one for any record, for a trigger, or for the statement that has run this query.
    pub(super) fn is_passed_on(&self, instruction: &Insn) -> bool {
        matches!(instruction, Insn::Concat { dest, .. } if self.passed_on.contains(dest))
    }
}
