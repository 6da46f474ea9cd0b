//! Hash tables on a small node.
//!
//! The engine lets each hash table grow to 64 MiB before it spills. That of a join gets the session's
//! [limit](ferrolite_sql_runtime::budget::Limits::hash_bytes) instead. That of DISTINCT has no such setting, so a temporary index takes its place.
//! An index needs a file, which a short statement avoids: with an allowance, it cannot fill its hash table.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::narrow;
use ferrolite_sql_bytecode::instructions::{add_cursor, numbered};
use ferrolite_sql_bytecode::native;
use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::{
    CollationSeq, CursorType, HashDistinctData, IdxInsertFlags, Insn, PreparedProgram,
};
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::transaction::INFALLIBLE_FUNCTION;
use limbo_core::schema::{Index, IndexColumn};
use limbo_core::{Connection, Value};

use crate::arguments::Result;

/// From this limit on, DISTINCT keeps its hash table.
const ROOMY_BYTES: u64 = 32 << 20;
/// The least size at which the engine's join works.
const MIN_JOIN_BYTES: usize = 32 << 10;

pub(super) fn is_needed(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(|instruction| match instruction {
        Insn::HashBuild { data } => join_bytes() < data.mem_budget,
        Insn::HashDistinct { .. } => budget::hash_bytes() < ROOMY_BYTES,
        _ => false,
    })
}

fn join_bytes() -> usize {
    let bytes = usize::try_from(budget::hash_bytes()).unwrap_or(usize::MAX);
    bytes.max(MIN_JOIN_BYTES)
}

pub(super) fn edit(program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result {
    let mut tests = Vec::new();
    for (address, instruction) in programs::instructions_mut(program).enumerate() {
        match instruction {
            Insn::HashBuild { data } => data.mem_budget = data.mem_budget.min(join_bytes()),
            Insn::HashDistinct { data } if budget::hash_bytes() < ROOMY_BYTES => {
                tests.push((address, (**data).clone()));
            }
            _ => {}
        }
    }
    let mut sets = BTreeMap::new();
    for (address, test) in tests {
        let set = sets.entry(test.hash_table_id);
        let set = set.or_insert_with(|| Set::new(program, &test));
        set.divert(program, connection, address, &test)?;
    }
    let clears = numbered(program).filter_map(|(address, instruction)| match instruction {
        Insn::HashClear { hash_table_id } => Some((address, sets.get(hash_table_id)?.is_indexed)),
        _ => None,
    });
    for (address, dest) in clears.collect::<Vec<_>>() {
        let dest_end = None;
        programs::insert_before(program, address, [Insn::Null { dest, dest_end }])?;
    }
    Ok(())
}

/// The values that one DISTINCT has seen.
struct Set {
    cursor_id: usize,
    /// A register: whether they are in the index. It is NULL while there are none.
    is_indexed: usize,
    record: usize,
}

impl Set {
    fn new(program: &mut PreparedProgram, test: &HashDistinctData) -> Self {
        let collation = |nth| {
            test.collations
                .get(nth)
                .copied()
                .unwrap_or(CollationSeq::Binary)
        };
        let columns = (0..test.num_keys).map(|nth| IndexColumn::new(nth, nth, collation(nth)));
        let index = Index {
            name: "distinct".to_owned(),
            table_name: String::new(),
            root_page: 0,
            columns: columns.collect(),
            unique: false,
            ephemeral: true,
            has_rowid: false,
            where_clause: None,
            index_method: None,
            on_conflict: None,
            constraint_name: None,
        };
        Self {
            cursor_id: add_cursor(program, CursorType::BTreeIndex(Arc::new(index))),
            is_indexed: programs::allocate(program, 1),
            record: programs::allocate(program, 1),
        }
    }

    #[rustfmt::skip]
    fn divert(&self, program: &mut PreparedProgram, connection: &Arc<Connection>, address: usize, test: &HashDistinctData) -> Result {
        let Self { cursor_id, is_indexed: reg, record } = *self;
        let (first, count, start) = (test.key_start_reg, test.num_keys, programs::len(program));
        let (decided, hashed) = (start + 4, start + 9);
        let unless_indexed = Insn::IfNot { reg, target_pc: target(hashed), jump_if_null: true };
        let moved = programs::replace(program, address, goto(start))?;
        programs::append(program, [
            Insn::NotNull { reg, target_pc: target(decided) },
            native::call(connection, INFALLIBLE_FUNCTION, (reg, 1), reg, |_, _| Ok(Value::from_i64(budget::may_be_long().into())))?,
            unless_indexed.clone(),
            // This also empties an index that is open already.
            Insn::OpenEphemeral { cursor_id, is_table: false },
            unless_indexed,
            Insn::Found { cursor_id, target_pc: test.target_pc, record_reg: first, num_regs: count },
            Insn::MakeRecord {
                start_reg: narrow(first),
                count: narrow(count),
                dest_reg: narrow(record),
                index_name: None,
                affinity_str: None,
            },
            Insn::IdxInsert {
                cursor_id,
                record_reg: record,
                unpacked_start: None,
                unpacked_count: None,
                flags: IdxInsertFlags::new(),
            },
            goto(address + 1),
            moved,
            goto(address + 1),
        ]);
        Ok(())
    }
}
