//! The queue of a recursive common table expression without ORDER BY needs no B-tree.
//!
//! ```sql
//! WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) SELECT sum(i) FROM n
//! ```
//!
//! The engine inserts each row into an ephemeral index, under a sequence number, and later searches for it to delete it.
//! The edited program uses a [`Queue`].

use std::collections::BTreeMap;

use ferrolite_sql_bytecode::assembler::assemble;
use ferrolite_sql_bytecode::instructions::{index_of, numbered};
use ferrolite_sql_bytecode::programs::{self, at, target};
use ferrolite_sql_bytecode::queue::{Code, Queue, recorded_row};
use ferrolite_sql_bytecode::{BranchOffset, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    (0..programs::cursors(program).len()).any(|cursor| queue_columns(program, cursor).is_some())
}

/// Returns the number of columns of a cursor's index, if it is a queue that is ordered only by its sequence number.
fn queue_columns(program: &PreparedProgram, cursor: usize) -> Option<usize> {
    let index = index_of(program, cursor)?;
    let is_queue = index.ephemeral && index.name.starts_with("recursive-queue-");
    (is_queue && index.columns.first()?.name == "sequence").then_some(index.columns.len())
}

/// An instruction that operates on a queue.
#[derive(Clone, Copy)]
enum Operation {
    Open,
    Push { values: usize },
    Pop { if_empty: BranchOffset },
    Delete,
    Close,
}

/// Returns the operation at an address, or `None` if it has an unknown form.
fn operation(program: &PreparedProgram, address: usize) -> Option<Operation> {
    match *at(program, address)? {
        Insn::OpenEphemeral { .. } => Some(Operation::Open),
        Insn::Rewind { pc_if_empty, .. } => Some(Operation::Pop {
            if_empty: pc_if_empty,
        }),
        Insn::IdxDelete { .. } => Some(Operation::Delete),
        Insn::Close { .. } => Some(Operation::Close),
        _ => {
            recorded_row(program, address.checked_sub(1)?).map(|values| Operation::Push { values })
        }
    }
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    let mut queues = BTreeMap::<_, Vec<usize>>::new();
    for (address, instruction) in numbered(program) {
        if let Insn::OpenEphemeral { cursor_id, .. }
        | Insn::IdxInsert { cursor_id, .. }
        | Insn::Rewind { cursor_id, .. }
        | Insn::IdxDelete { cursor_id, .. }
        | Insn::Close { cursor_id } = *instruction
            && let Some(columns) = queue_columns(program, cursor_id)
        {
            queues
                .entry((cursor_id, columns))
                .or_default()
                .push(address);
        }
    }
    for ((cursor, columns), addresses) in queues {
        let operations = addresses
            .iter()
            .map(|&it| Some((it, operation(program, it)?)));
        if let Some(operations) = operations.collect::<Option<Vec<_>>>() {
            let queue = Queue::replacing(program, cursor, columns);
            assemble(program, |code| generate(code, &queue, &operations))?;
        }
    }
    Ok(())
}

fn generate(code: &mut Code, queue: &Queue, operations: &[(usize, Operation)]) {
    for &(address, operation) in operations {
        let after = target(address + 1);
        match operation {
            Operation::Open => {
                code.divert(address);
                queue.open(code);
                code.goto(after);
            }
            Operation::Push { values } => {
                let [record, call] = queue.push(code, values);
                code.replace(address - 1, record);
                code.replace(address, call);
            }
            Operation::Pop { if_empty } => queue.pop(code, address, after, if_empty),
            Operation::Delete => code.replace(address, Insn::Noop),
            Operation::Close => {
                code.divert(address);
                queue.clear(code);
                code.goto(after);
            }
        }
    }
    queue.define_push(code);
}
