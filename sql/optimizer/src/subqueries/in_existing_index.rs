//! `IN (SELECT column FROM table)` uses the table's rowid or an index on the column, instead of a copy of its values.
//!
//! ```sql
//! SELECT name FROM book WHERE shelf = 7 AND id NOT IN (SELECT book FROM loan)
//! ```
//!
//! The engine first copies the subquery's rows into an ephemeral index. It then probes that index, or iterates over it to
//! look up the rows on the left. The edited program opens the existing B-tree in its place. As in SQLite, the subquery
//! must return plain columns of all rows of one table, and the comparison must have their affinity and collation.
//!
//! The copy is a snapshot. It remains if the statement may change the B-tree before it has finished reading it.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{
    if_null, index_of, integer, numbered, read_column, set_null, table_of,
};
use ferrolite_sql_bytecode::probes::{self, Probe};
use ferrolite_sql_bytecode::programs::{self, at, goto, target};
use ferrolite_sql_bytecode::seeks::first_row;
use ferrolite_sql_bytecode::{
    Affinity, CmpInsFlags, CursorType, Insn, PreparedProgram, RegisterOrLiteral, Subprogram,
};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::{BTreeTable, Column, Index, IndexColumn, Schema};
use turso_parser::ast::SortOrder;

use crate::index_order::scan::loaded_by;

/// The engine's number for the main database.
const MAIN_DB: usize = 0;

/// The instructions that copy columns of all rows of a table into the ephemeral index of an IN.
struct Copy {
    addresses: Range<usize>,
    cursor_id: usize,
    ephemeral: Arc<Index>,
    /// The cursor on the table or on one of its indexes.
    source: usize,
    /// The columns of that cursor. `None` is the rowid.
    columns: Vec<Option<usize>>,
    /// The affinities that are applied to them.
    affinities: Vec<Affinity>,
}

pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    copies(program).next().is_some()
}

fn copies(program: &PreparedProgram) -> impl Iterator<Item = Copy> {
    numbered(program).filter_map(|(address, instruction)| match *instruction {
        Insn::Once {
            target_pc_when_reentered: end,
        } => copy(program, address + 1..programs::address(end)?),
        _ => None,
    })
}

fn copy(program: &PreparedProgram, addresses: Range<usize>) -> Option<Copy> {
    let &Insn::OpenEphemeral { cursor_id, .. } = at(program, addresses.start)? else {
        return None;
    };
    let ephemeral = index_of(program, cursor_id).filter(|it| probes::holds_rows(it))?;
    let body = programs::range(program, addresses.start + 1..addresses.end)?;
    // DISTINCT makes no difference.
    let body = match body.as_slice() {
        [Insn::HashClear { .. }, rest @ ..] => rest,
        body => body,
    };
    let [
        Insn::OpenRead {
            cursor_id: source,
            db: MAIN_DB,
            ..
        },
        Insn::Rewind { .. },
        reads @ ..,
        Insn::MakeRecord {
            start_reg,
            count,
            affinity_str,
            ..
        },
        Insn::IdxInsert { .. },
        Insn::Next { .. },
    ] = body
    else {
        return None;
    };
    let mut read = HashMap::new();
    for instruction in reads {
        match instruction {
            Insn::HashDistinct { data }
                if data
                    .collations
                    .iter()
                    .eq(ephemeral.columns.iter().map(|it| &it.collation)) => {}
            Insn::RealAffinity { .. } => {}
            load => {
                let (_, dest, columns) = loaded_by(load).filter(|it| it.0 == *source)?;
                read.extend((dest..).zip(columns));
            }
        }
    }
    let registers = (*start_reg..start_reg + count).map(|it| read.get(&(it as usize)).copied());
    let affinities = affinity_str.as_deref().unwrap_or_default().chars();
    Some(Copy {
        addresses,
        cursor_id,
        ephemeral: Arc::clone(ephemeral),
        source: *source,
        columns: registers.collect::<Option<_>>()?,
        affinities: affinities.map(Affinity::from_char).collect(),
    })
}

/// The B-tree that has the values of a copy.
enum Existing {
    Rowid(Arc<BTreeTable>),
    Index {
        index: Arc<Index>,
        is_nullable: bool,
    },
}

fn existing(program: &PreparedProgram, copy: &Copy, schema: &Schema) -> Option<Existing> {
    let (table, positions): (_, Vec<Option<usize>>) = match index_of(program, copy.source) {
        Some(index) if is_plain(index) => {
            let in_table = |column: &Option<usize>| match column {
                Some(column) => index.columns.get(*column).map(|it| Some(it.pos_in_table)),
                None => Some(None),
            };
            let positions = copy.columns.iter().map(in_table).collect::<Option<_>>()?;
            (schema.get_btree_table(MAIN, &index.table_name)?, positions)
        }
        Some(_) => return None,
        None => {
            // Virtual columns shift the positions in a record.
            let table = table_of(program, copy.source).filter(|it| !it.has_virtual_columns)?;
            (Arc::clone(table), copy.columns.clone())
        }
    };
    if let [None] = positions.as_slice() {
        let is_numeric = copy.affinities.first();
        let is_numeric =
            is_numeric.is_some_and(|it| keeps(*it, Affinity::Integer) && it.is_numeric());
        return is_numeric.then_some(Existing::Rowid(table));
    }
    let positions: Vec<usize> = positions.into_iter().collect::<Option<_>>()?;
    let columns = positions.iter().map(|at| table.columns().get(*at));
    let columns: Vec<&Column> = columns.collect::<Option<_>>()?;
    let mut applied = columns.iter().zip(&copy.affinities);
    if !applied.all(|(column, applied)| keeps(*applied, stored_affinity(&table, column))) {
        return None;
    }
    let key = |it: &IndexColumn| (it.pos_in_table, it.collation);
    let collations = copy.ephemeral.columns.iter().map(|it| it.collation);
    let wanted: Vec<_> = positions.iter().copied().zip(collations).collect();
    let indexes = schema.get_indices(MAIN, &table.name).filter(|index| {
        let keys = index.columns.iter().take(positions.len()).map(key);
        is_plain(index) && keys.eq(wanted.iter().copied())
    });
    let index = indexes.min_by_key(|index| (is_descending(index), index.columns.len()))?;
    Some(Existing::Index {
        index: Arc::clone(index),
        is_nullable: !columns.iter().all(|column| column.notnull()),
    })
}

/// Whether an index has all rows of its table, and only columns as keys.
fn is_plain(index: &Index) -> bool {
    let is_column = |key: &IndexColumn| key.expr.is_none() && key.nulls_order.is_none();
    !index.ephemeral
        && index.where_clause.is_none()
        && index.index_method.is_none()
        && index.columns.iter().all(is_column)
}

fn is_descending(index: &Index) -> bool {
    let first = index.columns.first();
    first.is_some_and(|key| key.order == SortOrder::Desc)
}

fn stored_affinity(table: &BTreeTable, column: &Column) -> Affinity {
    match table.is_strict && column.ty_str.eq_ignore_ascii_case("ANY") {
        true => Affinity::Blob,
        false => column.affinity(),
    }
}

/// Whether the values that a column has stored compare as before when another affinity is applied to them.
fn keeps(applied: Affinity, stored: Affinity) -> bool {
    match applied {
        Affinity::None | Affinity::Blob => true,
        Affinity::Integer | Affinity::Numeric => stored.is_numeric(),
        Affinity::Text | Affinity::Real => applied == stored,
    }
}

pub(crate) fn edit(program: &mut PreparedProgram, schema: &Schema) -> Result {
    // All decisions precede the edits, whose jumps would hide the order of reads and writes.
    let replaceable = copies(program).filter_map(|copy| {
        let existing = existing(program, &copy, schema)?;
        is_replaceable(program, &copy, &existing).then_some((copy, existing))
    });
    for (copy, existing) in replaceable.collect::<Vec<_>>() {
        let probes = probes(program, &copy);
        let (kind, root_page) = match &existing {
            Existing::Rowid(table) => (CursorType::BTreeTable(Arc::clone(table)), table.root_page),
            Existing::Index { index, .. } => {
                (CursorType::BTreeIndex(Arc::clone(index)), index.root_page)
            }
        };
        if let Some(old) = programs::cursor_mut(program, copy.cursor_id) {
            *old = kind;
        }
        let open = Insn::OpenRead {
            cursor_id: copy.cursor_id,
            root_page,
            db: MAIN_DB,
        };
        programs::replace(program, copy.addresses.start, open)?;
        for address in copy.addresses.clone().skip(1) {
            programs::replace(program, address, goto(copy.addresses.end))?;
        }
        match existing {
            Existing::Rowid(_) => use_rowid(program, &copy, &probes)?,
            Existing::Index { index, is_nullable } => {
                use_index(program, &copy, &probes, &index, is_nullable)?;
            }
        }
    }
    Ok(())
}

fn probes(program: &PreparedProgram, copy: &Copy) -> Vec<Probe> {
    let probes = probes::probes(program);
    probes.filter(|it| it.cursor_id == copy.cursor_id).collect()
}

fn is_replaceable(program: &PreparedProgram, copy: &Copy, existing: &Existing) -> bool {
    let (mut scans, mut last_read) = (0, 0);
    for (address, instruction) in numbered(program) {
        match *instruction {
            Insn::Rewind { cursor_id, .. } if cursor_id == copy.cursor_id => scans += 1,
            Insn::Next { cursor_id, .. } if cursor_id == copy.cursor_id => last_read = address,
            Insn::Last { cursor_id, .. } if cursor_id == copy.cursor_id => return false,
            _ => {}
        }
    }
    let (root, is_sorted) = match existing {
        Existing::Rowid(table) => (table.root_page, true),
        Existing::Index { index, .. } => (
            index.root_page,
            copy.columns.len() == 1 && !is_descending(index),
        ),
    };
    // Each probe has one scan. Any other is an iteration, which needs the order of the ephemeral index.
    (is_sorted || scans == probes(program, copy).len())
        && first_write(program, root).is_none_or(|write| never_returns(program, write, last_read))
}

/// Returns the address of the first instruction that may change a B-tree.
fn first_write(program: &PreparedProgram, root: i64) -> Option<usize> {
    let cursors = programs::instructions(program).filter_map(|instruction| match *instruction {
        Insn::OpenWrite {
            root_page: RegisterOrLiteral::Literal(page),
            ..
        } if page != root => None,
        Insn::OpenWrite { cursor_id, .. } => Some(cursor_id),
        _ => None,
    });
    let cursors: Vec<usize> = cursors.collect();
    programs::instructions(program).position(|instruction| match instruction {
        Insn::Insert {
            cursor: cursor_id, ..
        }
        | Insn::Delete { cursor_id, .. }
        | Insn::IdxInsert { cursor_id, .. }
        | Insn::IdxDelete { cursor_id, .. } => cursors.contains(cursor_id),
        Insn::ClearBtree { root: cleared, .. } => *cleared == root,
        Insn::Program { program, .. } => match program {
            Subprogram::PreparedProgram(called) => first_write(called, root).is_some(),
            Subprogram::Pending(_) => true,
        },
        _ => false,
    })
}

/// Whether a program that has reached `from` stays after the address `read`. That is so if it collects its rows before
/// it writes any.
fn never_returns(program: &PreparedProgram, from: usize, read: usize) -> bool {
    let mut lowest = from;
    for (address, instruction) in numbered(program).rev() {
        if address < lowest {
            break;
        }
        let jump = match *instruction {
            // The end of the preamble, which runs first.
            Insn::Goto { target_pc } if target_pc == target(1) => continue,
            Insn::Goto { target_pc: jump }
            | Insn::Next {
                pc_if_next: jump, ..
            }
            | Insn::Prev {
                pc_if_prev: jump, ..
            }
            | Insn::SorterNext {
                pc_if_next: jump, ..
            }
            | Insn::VNext {
                pc_if_next: jump, ..
            } => jump,
            Insn::Yield { .. }
            | Insn::EndCoroutine { .. }
            | Insn::Gosub { .. }
            | Insn::Return { .. } => return false,
            _ => continue,
        };
        lowest = lowest.min(programs::address(jump).unwrap_or(0));
    }
    lowest > read
}

fn use_rowid(program: &mut PreparedProgram, copy: &Copy, probes: &[Probe]) -> Result {
    let cursor_id = copy.cursor_id;
    for instruction in programs::instructions_mut(program) {
        if let Insn::Column {
            cursor_id: read,
            dest,
            ..
        } = *instruction
            && read == cursor_id
        {
            *instruction = Insn::RowId { cursor_id, dest };
        }
    }
    for (probe, key) in probes.iter().zip(copy.ephemeral.columns.iter().cycle()) {
        let dest = programs::allocate(program, 1);
        programs::divert(program, probe.address)?;
        let lookup = [
            Insn::SeekRowid {
                cursor_id,
                src_reg: probe.values.start,
                target_pc: probe.absent,
            },
            // The seek may have rounded a real number.
            Insn::RowId { cursor_id, dest },
            Insn::Ne {
                lhs: dest,
                rhs: probe.values.start,
                target_pc: probe.absent,
                flags: CmpInsFlags::default(),
                collation: key.collation,
            },
            Insn::Goto {
                target_pc: probe.found,
            },
        ];
        programs::append(program, lookup);
    }
    Ok(())
}

fn use_index(
    program: &mut PreparedProgram,
    copy: &Copy,
    probes: &[Probe],
    index: &Index,
    is_nullable: bool,
) -> Result {
    let cursor_id = copy.cursor_id;
    let is_single = copy.columns.len() == 1;
    if is_single && !is_descending(index) && !(index.unique && index.columns.len() == 1) {
        skip_duplicates(program, cursor_id)?;
    }
    // NULL is the lowest value, so one entry shows whether a single column has any.
    let lowest = |if_empty| first_row(cursor_id, !is_descending(index), if_empty);
    let (is_complete, done) = (programs::allocate(program, 2), target(copy.addresses.end));
    let record = |complete: bool| integer(complete.into(), is_complete);
    programs::divert(program, copy.addresses.start + 1)?;
    match (is_nullable, is_single) {
        (false, _) => programs::append(program, [record(true)]),
        (true, true) => {
            let reg = is_complete + 1;
            let is_value = Insn::NotNull {
                reg,
                target_pc: done,
            };
            let read = read_column(cursor_id, 0, reg);
            let check = [record(true), lowest(done), read, is_value, record(false)];
            programs::append(program, check);
        }
        (true, false) => programs::append(program, [set_null(is_complete)]),
    }
    programs::append(program, [goto(copy.addresses.end)]);
    for probe in probes.iter().filter(|_| is_single) {
        programs::replace(program, probe.scan, lowest(probe.absent))?;
    }
    probes::replace_probes(program, probes, HashMap::from([(cursor_id, is_complete)]))
}

/// Makes each iteration over an index return a value of its first column only once, except NULL.
fn skip_duplicates(program: &mut PreparedProgram, cursor_id: usize) -> Result {
    for address in 0..programs::len(program) {
        let detour = programs::len(program);
        let target_pc = match at(program, address) {
            Some(&Insn::Next {
                cursor_id: advanced,
                pc_if_next,
                ..
            }) if advanced == cursor_id => pc_if_next,
            _ => continue,
        };
        let next = programs::replace(program, address, goto(detour))?;
        let reg = programs::allocate(program, 1);
        let advance = [
            read_column(cursor_id, 0, reg),
            if_null(reg, target(detour + 4)),
            Insn::SeekGT {
                is_index: true,
                cursor_id,
                start_reg: reg,
                num_regs: 1,
                target_pc: target(address + 1),
            },
            Insn::Goto { target_pc },
            next,
            goto(address + 1),
        ];
        programs::append(program, advance);
    }
    Ok(())
}
