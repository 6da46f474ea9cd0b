//! A first-in, first-out queue of records, built from registers and sorters.
//!
//! The queue reads one batch of rows while it collects the next. The first row of a batch is kept in a register, so a
//! queue that never holds two rows opens no sorter. Two sorters alternate between being written and being read. The
//! first column of the records must be a rising sequence number.

use limbo_core::PreparedProgram;
use limbo_core::schema::PseudoCursorType;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::insn::{Insn, SorterOpenData};
use limbo_core::vdbe::{BranchOffset, CollationSeq};
use turso_parser::ast::SortOrder;

use crate::assembler::Assembler;
use crate::instructions::{add_cursor, copy, narrow};
use crate::programs::{allocate, at};

/// The number is the cursor of a queue, or for a removal the address that it replaces. The `bool` selects a sorter.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Label {
    Push(usize),
    PushLater(usize),
    Write(usize, bool),
    Insert(usize, bool),
    Read(usize, bool),
    NextBatch(usize),
    Sort(usize, bool),
}

pub type Code = Assembler<Label>;

/// The cursors and registers of a queue.
pub struct Queue {
    /// A pseudo cursor on `current`.
    cursor: usize,
    columns: usize,
    sorters: [(bool, usize); 2],
    /// The records of the row that is added, the first row of the next batch, and the row that was removed.
    incoming: usize,
    first: usize,
    current: usize,
    /// Whether the next batch has a first row, and further rows.
    has_first: usize,
    has_rest: usize,
    /// Whether the current batch has further rows.
    is_reading: usize,
    /// Which sorter receives the next batch.
    written: usize,
    return_address: usize,
}

impl Queue {
    /// Creates a queue, and makes a B-tree's cursor read the row that was last removed from it.
    pub fn replacing(program: &mut PreparedProgram, cursor: usize, columns: usize) -> Self {
        if let Some((_, kind)) = program.cursor_ref.get_mut(cursor) {
            *kind = CursorType::Pseudo(PseudoCursorType {
                column_count: columns,
            });
        }
        Self {
            cursor,
            columns,
            sorters: [false, true].map(|side| (side, add_cursor(program, CursorType::Sorter))),
            incoming: allocate(program, 1),
            first: allocate(program, 1),
            current: allocate(program, 1),
            has_first: allocate(program, 1),
            has_rest: allocate(program, 1),
            is_reading: allocate(program, 1),
            written: allocate(program, 1),
            return_address: allocate(program, 1),
        }
    }

    pub fn open(&self, code: &mut Code) {
        code.push(Insn::OpenPseudo {
            cursor_id: self.cursor,
            content_reg: self.current,
            num_fields: self.columns,
        });
        self.clear(code);
    }

    pub fn clear(&self, code: &mut Code) {
        for flag in [self.has_first, self.has_rest, self.is_reading] {
            code.set(flag, false);
        }
        for (_, cursor_id) in self.sorters {
            code.push(Insn::Close { cursor_id });
        }
    }

    /// Returns the instructions that add the row in the registers from `values` on. They call the
    /// [subroutine](Self::define_push).
    pub fn push(&self, code: &Code, values: usize) -> [Insn; 2] {
        let call = Insn::Gosub {
            target_pc: code.to(Label::Push(self.cursor)),
            return_reg: self.return_address,
        };
        let record = Insn::MakeRecord {
            start_reg: narrow(values),
            count: narrow(self.columns),
            dest_reg: narrow(self.incoming),
            index_name: None,
            affinity_str: None,
        };
        [record, call]
    }

    pub fn define_push(&self, code: &mut Code) {
        let queue = self.cursor;
        let done = || Insn::Return {
            return_reg: self.return_address,
            can_fallthrough: false,
        };
        code.label(Label::Push(queue));
        code.jump_if(self.has_first, code.to(Label::PushLater(queue)));
        code.push(copy(self.incoming, self.first, 1));
        code.set(self.has_first, true);
        code.push(done());
        code.label(Label::PushLater(queue));
        code.jump_if(self.written, code.to(Label::Write(queue, true)));
        for (side, cursor_id) in self.sorters {
            code.label(Label::Write(queue, side));
            code.jump_if(self.has_rest, code.to(Label::Insert(queue, side)));
            code.push(open_sorter(cursor_id));
            code.set(self.has_rest, true);
            code.label(Label::Insert(queue, side));
            code.push(Insn::SorterInsert {
                cursor_id,
                record_reg: self.incoming,
            });
            code.push(done());
        }
    }

    /// Replaces the instruction at an address with the removal of the oldest row.
    pub fn pop(
        &self,
        code: &mut Code,
        address: usize,
        found: BranchOffset,
        if_empty: BranchOffset,
    ) {
        code.divert(address);
        code.jump_unless(self.is_reading, code.to(Label::NextBatch(address)));
        code.jump_unless(self.written, code.to(Label::Read(address, true)));
        for (side, cursor_id) in self.sorters {
            code.label(Label::Read(address, side));
            code.push(Insn::SorterData {
                cursor_id,
                dest_reg: self.current,
                pseudo_cursor: self.cursor,
            });
            code.push(Insn::SorterNext {
                cursor_id,
                pc_if_next: found,
            });
            code.set(self.is_reading, false);
            code.goto(found);
        }
        code.label(Label::NextBatch(address));
        code.jump_unless(self.has_first, if_empty);
        code.push(copy(self.first, self.current, 1));
        code.set(self.has_first, false);
        code.jump_unless(self.has_rest, found);
        code.set(self.has_rest, false);
        code.set(self.is_reading, true);
        code.jump_if(self.written, code.to(Label::Sort(address, true)));
        for (side, cursor_id) in self.sorters {
            code.label(Label::Sort(address, side));
            code.set(self.written, !side);
            code.push(Insn::SorterSort {
                cursor_id,
                pc_if_empty: found,
            });
            code.goto(found);
        }
    }
}

/// The key is needed because a sort that spills is not stable.
fn open_sorter(cursor_id: usize) -> Insn {
    Insn::SorterOpen {
        data: Box::new(SorterOpenData {
            cursor_id,
            columns: 1,
            order_collations_nulls: vec![(SortOrder::Asc, CollationSeq::Binary, None)],
            comparators: Vec::new(),
        }),
    }
}

/// Returns the first register of the row whose record the instruction at an address makes, if it converts no value.
pub fn recorded_row(program: &PreparedProgram, address: usize) -> Option<usize> {
    match *at(program, address)? {
        Insn::MakeRecord {
            start_reg,
            affinity_str: None,
            ..
        } => Some(start_reg as usize),
        _ => None,
    }
}
