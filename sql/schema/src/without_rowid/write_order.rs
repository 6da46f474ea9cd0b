//! UPDATE and DELETE visit the rows of a WITHOUT ROWID table in key order.
//!
//! ```sql
//! CREATE TABLE t(n PRIMARY KEY) WITHOUT ROWID; INSERT INTO t VALUES (2), (1);
//! UPDATE t SET n = n - 1;                     -- succeeds only if 1 moves before 2 does
//! ```
//!
//! If a statement has triggers or changes the index that it scans, the engine first collects the rowids, and then visits
//! them in ascending order. The program is edited to sort them by the primary key. As in SQLite, it then finds each
//! row by its key, so it misses a row that a trigger has moved away, and may meet a row again that was moved there.
//!
//! An UPDATE that assigns a unique column depends on the order too, so the engine is [made](collect_rows) to collect
//! its rows.

use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{
    add_cursor, copy, index_of, narrow, numbered, read_column, table_of,
};
use ferrolite_sql_bytecode::programs::{self, allocate, append, at, goto, replace, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{
    BranchOffset, CursorType, Insn, PreparedProgram, SorterOpenData, seeks,
};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::tables::{finds_one_row, has_rowid};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::LimboError;
use limbo_core::schema::{BTreeTable, Index, IndexColumn, PseudoCursorType, Schema};
use turso_parser::ast::{Expr, Literal, Stmt};

use super::{is_primary_key, primary_key_columns};
use crate::foreign_keys::parent_affinity::is_internal;
use crate::table_syntax::assigns;

/// The engine's name for the ephemeral table in which an UPDATE collects its rows.
const COLLECTED: &str = "ephemeral_scratch";

/// Makes an UPDATE that assigns a unique column in several rows [collect them](with_collection).
pub fn collect_rows(stmt: &mut Stmt, schema: &Schema) {
    let Stmt::Update(update) = stmt else {
        return;
    };
    let table = schema.get_btree_table(MAIN, update.tbl_name.name.as_str());
    let Some(table) = table.filter(|table| !has_rowid(table)) else {
        return;
    };
    let unique = schema.get_indices(MAIN, &table.name).filter(|it| it.unique);
    let mut columns = unique.flat_map(|index| &index.columns);
    let assigns_unique = columns.any(|column| assigns(&update.sets, &column.name));
    let condition = update.where_clause.as_deref();
    if !assigns_unique || condition.is_some_and(|it| finds_one_row(it, schema, &table)) {
        return;
    }
    with_collection(&mut update.where_clause);
}

/// Adds `AND (SELECT 1)` to the condition of an UPDATE. With a subquery there, the engine collects the rows before it
/// changes any, and visits them in rowid order.
pub fn with_collection(condition: &mut Option<Box<Expr>>) {
    let query = properties::select_value(Expr::Literal(Literal::Numeric("1".to_owned())));
    let subquery = Some(Box::new(Expr::Subquery(Box::new(query))));
    *condition = properties::both(condition.take(), subquery);
}

pub fn applies(program: &PreparedProgram) -> bool {
    visits(program).next().is_some() || has_unknown_loop(program)
}

/// Whether a collected rowid is sought in a WITHOUT ROWID table, but not by the next instruction.
fn has_unknown_loop(program: &PreparedProgram) -> bool {
    let is_sought = |rowid: usize| {
        numbered(program).any(|(_, it)| {
            matches!(*it, Insn::NotExists { cursor, rowid_reg, .. }
                if rowid_reg == rowid && table_of(program, cursor).is_some_and(|it| it.root_page != 0 && !has_rowid(it)))
        })
    };
    numbered(program).any(|(address, instruction)| {
        !matches!(at(program, address + 1), Some(Insn::NotExists { .. }))
            && collected_rowid(program, instruction).is_some_and(is_sought)
    })
}

/// Returns the register into which an instruction reads a collected rowid.
fn collected_rowid(program: &PreparedProgram, instruction: &Insn) -> Option<usize> {
    match *instruction {
        Insn::RowSetRead { dest_reg, .. } => Some(dest_reg),
        Insn::RowId { cursor_id, dest } => {
            let table = table_of(program, cursor_id)?;
            (table.root_page == 0 && table.name == COLLECTED).then_some(dest)
        }
        _ => None,
    }
}

/// The start of a visit: an instruction that reads a collected rowid, followed by the seek to its row.
struct Visit {
    address: usize,
    rowid: usize,
    cursor: usize,
    table: Arc<BTreeTable>,
}

fn visits(program: &PreparedProgram) -> impl Iterator<Item = Visit> {
    numbered(program).filter_map(|(address, instruction)| {
        let rowid = collected_rowid(program, instruction)?;
        let &Insn::NotExists { cursor, .. } = at(program, address + 1)? else {
            return None;
        };
        let table = table_of(program, cursor).filter(|table| !has_rowid(table))?;
        Some(Visit {
            address,
            rowid,
            cursor,
            table: Arc::clone(table),
        })
    })
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if has_unknown_loop(program) {
        return Ok(Recognition::Failed);
    }
    for visit in visits(program).collect::<Vec<_>>() {
        let sorter = Sorter::new(program, &visit);
        match at(program, visit.address) {
            Some(&Insn::RowId { cursor_id, .. }) => {
                sort_update(program, &visit, &sorter, cursor_id)?
            }
            Some(&Insn::RowSetRead {
                rowset_reg,
                pc_if_empty,
                ..
            }) => sort_delete(program, &visit, &sorter, rowset_reg, pc_if_empty)?,
            _ => return Ok(Recognition::Failed),
        }
    }
    Ok(Recognition::Complete)
}

/// Replaces the loop over the table `collected`, which holds the rowids and the values of UPDATE … FROM.
fn sort_update(
    program: &mut PreparedProgram,
    visit: &Visit,
    sorter: &Sorter,
    collected: usize,
) -> Result {
    let rewind = numbered(program).find_map(|(address, it)| match *it {
        Insn::Rewind {
            cursor_id,
            pc_if_empty,
        } if cursor_id == collected => Some((address, pc_if_empty)),
        _ => None,
    });
    let next = numbered(program)
        .find(|(_, it)| matches!(it, Insn::Next { cursor_id, .. } if *cursor_id == collected));
    let (Some((rewind, end)), Some((next, _))) = (rewind, next) else {
        return Err(unknown_loop());
    };

    let (advance, fetch) = sorter.append_fetch(program, end);
    let seek = Insn::NotExists {
        cursor: collected,
        rowid_reg: sorter.rowid(),
        target_pc: target(advance),
    };
    append(program, [seek]);
    sorter.append_lookup(program, visit, advance);
    append(program, [goto(rewind + 1)]);

    let fill = programs::len(program);
    let start = Insn::Rewind {
        cursor_id: collected,
        pc_if_empty: end,
    };
    append(program, [start].into_iter().chain(sorter.open()));
    let each = programs::len(program);
    let read = Insn::RowId {
        cursor_id: collected,
        dest: sorter.rowid(),
    };
    append(program, [read]);
    sorter.append_insert(program, visit);
    let repeat = seeks::advance(collected, false, true, false, each);
    append(program, [repeat, sorter.sort(end), goto(fetch)]);

    replace(program, rewind, goto(fill))?;
    replace(program, visit.address, sorter.copy_rowid(visit))?;
    replace(program, next, goto(advance))?;
    Ok(())
}

/// Replaces the loop over the rowids in the register `rowset`. Its last instruction precedes `end`.
fn sort_delete(
    program: &mut PreparedProgram,
    visit: &Visit,
    sorter: &Sorter,
    rowset: usize,
    end: BranchOffset,
) -> Result {
    let last = (end.as_offset_int() as usize).saturating_sub(1);
    let start = target(visit.address);
    if !matches!(at(program, last), Some(Insn::Goto { target_pc }) if *target_pc == start) {
        return Err(unknown_loop());
    }

    let (advance, fetch) = sorter.append_fetch(program, end);
    // The deletion of one row for REPLACE runs in parts, and the key's index entry may be gone.
    if !program.trigger.as_deref().is_some_and(is_internal) {
        sorter.append_lookup(program, visit, advance);
    }
    append(program, [sorter.copy_rowid(visit), goto(visit.address + 1)]);

    let sort = programs::len(program);
    append(program, [sorter.sort(end), goto(fetch)]);

    let fill = programs::len(program);
    append(program, sorter.open());
    let each = programs::len(program);
    let read = Insn::RowSetRead {
        rowset_reg: rowset,
        pc_if_empty: target(sort),
        dest_reg: sorter.rowid(),
    };
    append(program, [read]);
    sorter.append_insert(program, visit);
    append(program, [goto(each)]);

    replace(program, visit.address, goto(fill))?;
    replace(program, last, goto(advance))?;
    Ok(())
}

fn unknown_loop() -> LimboError {
    LimboError::InternalError("a write has no loop over its collected rows".to_owned())
}

/// The index of the primary key and its database, if the program writes to it.
fn changed_key_index(program: &PreparedProgram, table: &BTreeTable) -> Option<(Arc<Index>, usize)> {
    numbered(program).find_map(|(_, instruction)| {
        let &Insn::OpenWrite { cursor_id, db, .. } = instruction else {
            return None;
        };
        let index = index_of(program, cursor_id).filter(|index| is_primary_key(index, table))?;
        Some((Arc::clone(index), db))
    })
}

/// A sorter whose records are a primary key followed by a rowid.
struct Sorter {
    key: Vec<IndexColumn>,
    cursor: usize,
    /// The cursor that reads the current record.
    reader: usize,
    /// The first of the registers for the fields of a record.
    fields: usize,
    record: usize,
}

impl Sorter {
    fn new(program: &mut PreparedProgram, visit: &Visit) -> Self {
        let key = primary_key_columns(&visit.table);
        let column_count = key.len() + 1;
        Self {
            cursor: add_cursor(program, CursorType::Sorter),
            reader: add_cursor(
                program,
                CursorType::Pseudo(PseudoCursorType { column_count }),
            ),
            fields: allocate(program, column_count),
            record: allocate(program, 1),
            key,
        }
    }

    fn rowid(&self) -> usize {
        self.fields + self.key.len()
    }

    fn copy_rowid(&self, visit: &Visit) -> Insn {
        copy(self.rowid(), visit.rowid, 1)
    }

    fn open(&self) -> [Insn; 2] {
        let order = self.key.iter().map(|it| (it.order, it.collation, None));
        let data = Box::new(SorterOpenData {
            cursor_id: self.cursor,
            columns: self.key.len(),
            order_collations_nulls: order.collect(),
            comparators: Vec::new(),
        });
        let reader = Insn::OpenPseudo {
            cursor_id: self.reader,
            content_reg: self.record,
            num_fields: self.key.len() + 1,
        };
        [Insn::SorterOpen { data }, reader]
    }

    fn sort(&self, end: BranchOffset) -> Insn {
        Insn::SorterSort {
            cursor_id: self.cursor,
            pc_if_empty: end,
        }
    }

    /// Appends the instructions that add the row with the rowid in [`rowid`](Self::rowid).
    fn append_insert(&self, program: &mut PreparedProgram, visit: &Visit) {
        let reads = self.key.iter().zip(self.fields..);
        let reads = reads.map(|(column, dest)| {
            let column = visit.table.logical_to_physical_column(column.pos_in_table);
            read_column(visit.cursor, column, dest)
        });
        let insert = [
            Insn::MakeRecord {
                start_reg: narrow(self.fields),
                count: narrow(self.key.len() + 1),
                dest_reg: narrow(self.record),
                index_name: None,
                affinity_str: None,
            },
            Insn::SorterInsert {
                cursor_id: self.cursor,
                record_reg: self.record,
            },
        ];
        let seek = Insn::NotExists {
            cursor: visit.cursor,
            rowid_reg: self.rowid(),
            target_pc: target(programs::len(program) + 1 + self.key.len() + insert.len()),
        };
        append(program, [seek].into_iter().chain(reads).chain(insert));
    }

    /// Appends the instructions that find the row which now has the fetched key. Without one they jump to `advance`.
    fn append_lookup(&self, program: &mut PreparedProgram, visit: &Visit, advance: usize) {
        if let Some((index, db)) = changed_key_index(program, &visit.table) {
            let root_page = index.root_page;
            let cursor_id = add_cursor(program, CursorType::BTreeIndex(index));
            let lookup = [
                Insn::OpenRead {
                    cursor_id,
                    root_page,
                    db,
                },
                Insn::NoConflict {
                    cursor_id,
                    target_pc: target(advance),
                    record_reg: self.fields,
                    num_regs: self.key.len(),
                },
                Insn::IdxRowId {
                    cursor_id,
                    dest: self.rowid(),
                },
                Insn::Close { cursor_id },
            ];
            append(program, lookup);
        }
    }

    /// Appends the instructions that load a record into the fields. Returns their entry points for the next record and
    /// for the current one. After the last record they jump to `end`.
    fn append_fetch(&self, program: &mut PreparedProgram, end: BranchOffset) -> (usize, usize) {
        let advance = programs::len(program);
        let fetch = advance + 2;
        let step = [
            Insn::SorterNext {
                cursor_id: self.cursor,
                pc_if_next: target(fetch),
            },
            Insn::Goto { target_pc: end },
            Insn::SorterData {
                cursor_id: self.cursor,
                dest_reg: self.record,
                pseudo_cursor: self.reader,
            },
        ];
        let reads = (0..=self.key.len())
            .map(|column| read_column(self.reader, column, self.fields + column));
        append(program, step.into_iter().chain(reads));
        (advance, fetch)
    }
}
