//! A window whose cursors only move forward needs no B-tree.
//!
//! ```sql
//! SELECT avg(price) OVER (PARTITION BY shelf ORDER BY id ROWS 5 PRECEDING) FROM book
//! ```
//!
//! The engine keeps the rows of a window in an ephemeral table, with cursors on the current row and on both ends of the
//! frame. Each insertion and deletion makes all other cursors search for their row again. In the edited program each
//! cursor has its own [`Queue`], or only a position if it reads no column. Windows that look rows up by rowid, for
//! example for `lag()`, are not changed.

use std::collections::{BTreeMap, HashMap};

use ferrolite_sql_bytecode::assembler::assemble;
use ferrolite_sql_bytecode::instructions::{at_mut, copy, integer, numbered, table_of};
use ferrolite_sql_bytecode::programs::{allocate, at, instructions, target};
use ferrolite_sql_bytecode::queue::{Code, Queue, recorded_row};
use ferrolite_sql_bytecode::{BranchOffset, CmpInsFlags, CollationSeq, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    instructions(program).any(|it| matches!(it, Insn::OpenDup { .. }))
        && !buffers(program).is_empty()
}

/// An instruction that uses the table of a window.
#[derive(Clone, Copy)]
enum Operation {
    Open,
    /// The last of the three instructions that add a row.
    Insert {
        values: usize,
        rowid: usize,
    },
    Rewind {
        if_empty: BranchOffset,
    },
    Next {
        found: BranchOffset,
    },
    /// Reads columns that precede `end`.
    Read {
        end: usize,
    },
    Clear,
    Unneeded,
    Unsupported,
}

/// The operations on one table, each with its address and cursor.
type Buffer = Vec<(usize, usize, Operation)>;

/// Returns the cursor that an instruction uses and its operation, assuming that the cursor is a window's.
fn operation(program: &PreparedProgram, address: usize) -> Option<(usize, Operation)> {
    Some(match *at(program, address)? {
        Insn::OpenEphemeral { cursor_id, .. } => (cursor_id, Operation::Open),
        Insn::Insert { cursor, .. } => {
            let insertion = insertion(program, address);
            (cursor, insertion.unwrap_or(Operation::Unsupported))
        }
        Insn::Rewind {
            cursor_id,
            pc_if_empty: if_empty,
        } => (cursor_id, Operation::Rewind { if_empty }),
        Insn::Next {
            cursor_id,
            pc_if_next: found,
            ..
        } => (cursor_id, Operation::Next { found }),
        Insn::Column {
            cursor_id, column, ..
        } => (cursor_id, Operation::Read { end: column + 1 }),
        Insn::ColumnRange {
            cursor_id,
            start_column,
            ref defaults,
            ..
        } => {
            let end = start_column + defaults.len();
            (cursor_id, Operation::Read { end })
        }
        Insn::ResetSorter { cursor_id } => (cursor_id, Operation::Clear),
        Insn::Delete { cursor_id, .. }
        | Insn::OpenDup {
            new_cursor_id: cursor_id,
            ..
        } => (cursor_id, Operation::Unneeded),
        Insn::RowId { cursor_id, .. }
        | Insn::SeekRowid { cursor_id, .. }
        | Insn::SeekGE { cursor_id, .. }
        | Insn::NullRow { cursor_id }
        | Insn::IfNullRow { cursor_id, .. } => (cursor_id, Operation::Unsupported),
        _ => return None,
    })
}

fn insertion(program: &PreparedProgram, address: usize) -> Option<Operation> {
    let values = recorded_row(program, address.checked_sub(2)?)?;
    match *at(program, address - 1)? {
        Insn::NewRowid {
            rowid_reg: rowid, ..
        } => Some(Operation::Insert { values, rowid }),
        _ => None,
    }
}

/// Returns the tables that queues can replace.
fn buffers(program: &PreparedProgram) -> Vec<Buffer> {
    let mut originals = HashMap::new();
    for instruction in instructions(program) {
        if let Insn::OpenDup {
            new_cursor_id: duplicate,
            original_cursor_id: original,
        } = *instruction
            && table_of(program, original)
                .is_some_and(|it| it.name.starts_with("buffer_table_window"))
        {
            originals.extend([(original, original), (duplicate, original)]);
        }
    }
    let mut buffers = BTreeMap::<usize, Buffer>::new();
    for (address, _) in numbered(program) {
        if let Some((cursor, operation)) = operation(program, address)
            && let Some(&original) = originals.get(&cursor)
        {
            buffers
                .entry(original)
                .or_default()
                .push((address, cursor, operation));
        }
    }
    let is_supported = |buffer: &Buffer| {
        let operations = || buffer.iter().map(|(.., operation)| operation);
        operations()
            .filter(|it| matches!(it, Operation::Open))
            .count()
            == 1
            && !operations().any(|it| matches!(it, Operation::Unsupported))
    };
    buffers.into_values().filter(is_supported).collect()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for buffer in buffers(program) {
        let window = Window::replacing(program, &buffer);
        assemble(program, |code| window.generate(code, &buffer))?;
    }
    Ok(())
}

/// What replaces a cursor that moves over the rows.
enum Reader {
    Queue(Queue),
    /// The register with the number of its row.
    Position(usize),
}

struct Window {
    /// The register with the number of rows in the partition. The `columns` of the newest row follow it.
    count: usize,
    columns: usize,
    readers: BTreeMap<usize, Reader>,
}

impl Window {
    fn replacing(program: &mut PreparedProgram, buffer: &Buffer) -> Self {
        let mut widths = BTreeMap::<usize, usize>::new();
        for &(address, cursor, operation) in buffer {
            let end = match operation {
                Operation::Read { end } => end,
                Operation::Next { .. } => 0,
                _ => continue,
            };
            let width = widths.entry(cursor).or_default();
            *width = end.max(*width);
            // The records begin with the number of their row.
            if let Some(
                Insn::Column { column, .. }
                | Insn::ColumnRange {
                    start_column: column,
                    ..
                },
            ) = at_mut(program, address)
            {
                *column += 1;
            }
        }
        let columns = widths.values().copied().max().unwrap_or(0);
        let count = allocate(program, columns + 1);
        let readers = widths.into_iter().map(|(cursor, width)| match width {
            0 => (cursor, Reader::Position(allocate(program, 1))),
            _ => (
                cursor,
                Reader::Queue(Queue::replacing(program, cursor, width + 1)),
            ),
        });
        Self {
            count,
            columns,
            readers: readers.collect(),
        }
    }

    fn queues(&self) -> impl Iterator<Item = &Queue> {
        self.readers.values().filter_map(|reader| match reader {
            Reader::Queue(queue) => Some(queue),
            Reader::Position(_) => None,
        })
    }

    fn generate(&self, code: &mut Code, buffer: &Buffer) {
        for &(address, cursor, operation) in buffer {
            let after = target(address + 1);
            match operation {
                Operation::Open => self.reset(code, address, Queue::open),
                Operation::Clear => self.reset(code, address, Queue::clear),
                Operation::Insert { values, rowid } => self.insert(code, address, values, rowid),
                // A cursor is rewound only at the first row of a partition, or to test for rows.
                Operation::Rewind { if_empty } => {
                    self.advance(code, address, cursor, after, if_empty)
                }
                Operation::Next { found } => self.advance(code, address, cursor, found, after),
                Operation::Unneeded => code.replace(address, Insn::Noop),
                Operation::Read { .. } | Operation::Unsupported => {}
            }
        }
        self.queues().for_each(|queue| queue.define_push(code));
    }

    fn reset(&self, code: &mut Code, address: usize, reset_queue: fn(&Queue, &mut Code)) {
        code.divert(address);
        code.push(integer(0, self.count));
        for reader in self.readers.values() {
            match reader {
                Reader::Queue(queue) => reset_queue(queue, code),
                Reader::Position(position) => code.push(integer(0, *position)),
            }
        }
        code.goto(target(address + 1));
    }

    fn insert(&self, code: &mut Code, address: usize, values: usize, rowid: usize) {
        code.divert(address - 2);
        code.push(increment(self.count));
        code.push(copy(self.count, rowid, 1));
        if self.columns > 0 {
            code.push(copy(values, self.count + 1, self.columns));
        }
        for queue in self.queues() {
            code.extend(queue.push(code, self.count));
        }
        code.goto(target(address + 1));
    }

    fn advance(
        &self,
        code: &mut Code,
        address: usize,
        cursor: usize,
        found: BranchOffset,
        at_end: BranchOffset,
    ) {
        match self.readers.get(&cursor) {
            Some(Reader::Queue(queue)) => queue.pop(code, address, found, at_end),
            Some(&Reader::Position(position)) => {
                code.divert(address);
                code.push(increment(position));
                code.push(Insn::Le {
                    lhs: position,
                    rhs: self.count,
                    target_pc: found,
                    flags: CmpInsFlags::default(),
                    collation: CollationSeq::Binary,
                });
                code.goto(at_end);
            }
            None => {
                code.divert(address);
                code.jump_if(self.count, found);
                code.goto(at_end);
            }
        }
    }
}

fn increment(register: usize) -> Insn {
    Insn::AddImm { register, value: 1 }
}
