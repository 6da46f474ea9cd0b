//! Child lookup: finds the children of a parent row through any index that begins with a column of their key.
//!
//! ```sql
//! CREATE TABLE post(author REFERENCES person(id), made);
//! CREATE INDEX by_author ON post(author, made);
//! REPLACE INTO person VALUES (5, 'a');        -- also DELETE, and an UPDATE of the key
//! ```
//!
//! The engine uses an index only if it has exactly the columns of the key, in their order, and the table does not refer
//! to itself. Otherwise it scans the child table for each parent row, even if the key is the rowid. Here the loop keeps
//! its comparisons and its body, and visits only the rows that an index or the rowid finds.
//!
//! An index must not miss a row that the comparisons accept, so it needs their collation and a suitable affinity, and
//! cannot be partial. In a table that refers to itself, it must also not be half updated when the loop runs.

use std::num::NonZero;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{
    add_cursor, copy, if_null, index_of, numbered, table_of,
};
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::{
    address, allocate, append, at, goto, insert_before, replace, target,
};
use ferrolite_sql_bytecode::seeks::{self, Bound};
use ferrolite_sql_bytecode::{BranchOffset, CursorType, Insn, PreparedProgram};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::MAIN_DB_ID;
use limbo_core::schema::{BTreeTable, Index, IndexColumn, Schema};

/// The engine's loop over all rows of a child table.
struct Scan {
    table: Arc<BTreeTable>,
    cursor: usize,
    /// The addresses of the loop's `Rewind` and `Next`. The cursor is closed right after the latter.
    rewind: usize,
    next: usize,
    terms: Vec<Term>,
}

/// The comparison of a child column with the parent's value.
struct Term {
    /// The position in the record, which has no generated columns. `None` stands for the rowid.
    column: Option<usize>,
    /// The address of the `Eq`.
    comparison: usize,
    /// The register with the parent's value.
    parent: usize,
}

/// Whether a program scans a child table.
pub fn applies(program: &PreparedProgram) -> bool {
    scans(program).next().is_some()
}

/// Replaces the scans for which `schema` has an index.
pub fn edit(program: &mut PreparedProgram, schema: &Schema) -> Result {
    for scan in scans(program).collect::<Vec<_>>() {
        if let Some(rowid) = scan.terms.iter().find(|term| term.column.is_none()) {
            let seek = Insn::SeekRowid {
                cursor_id: scan.cursor,
                src_reg: rowid.parent,
                target_pc: target(scan.next + 1),
            };
            replace(program, scan.rewind, seek)?;
            replace(program, scan.next, Insn::Noop)?;
            continue;
        }
        let indexes = schema.get_indices(MAIN, &scan.table.name);
        let best = indexes
            .filter(|index| index.where_clause.is_none() && index.has_rowid)
            .filter(|index| scan.agrees_with_table(program, index))
            .map(|index| {
                let key = index.columns.iter();
                let key: Vec<_> = key.map_while(|it| scan.probe(program, it)).collect();
                (index, key)
            })
            .max_by_key(|(_, key)| key.len());
        if let Some((index, key)) = best {
            scan.seek(program, index, &key)?;
        }
    }
    Ok(())
}

fn scans(program: &PreparedProgram) -> impl Iterator<Item = Scan> {
    numbered(program).filter_map(|(rewind, instruction)| match *instruction {
        Insn::Rewind {
            cursor_id,
            pc_if_empty,
        } => Scan::of(program, rewind, cursor_id, address(pc_if_empty)?),
        _ => None,
    })
}

impl Scan {
    fn of(program: &PreparedProgram, rewind: usize, cursor: usize, end: usize) -> Option<Self> {
        let next = end.checked_sub(1)?;
        let is_loop = matches!(
            (at(program, rewind.checked_sub(1)?)?, at(program, next)?, at(program, end)?),
            (
                Insn::OpenRead { cursor_id: opened, db: MAIN_DB_ID, .. },
                Insn::Next { cursor_id: advanced, pc_if_next, .. },
                Insn::Close { cursor_id: closed },
            ) if [*opened, *advanced, *closed] == [cursor; 3] && address(*pc_if_next) == Some(rewind + 1)
        );
        let table =
            table_of(program, cursor).filter(|it| is_loop && !it.foreign_keys.is_empty())?;
        let term = |start| Term::of(program, start, cursor, next);
        let terms: Vec<Term> =
            std::iter::successors(term(rewind + 1), |last| term(last.comparison + 2)).collect();
        (!terms.is_empty()).then(|| Self {
            table: Arc::clone(table),
            cursor,
            rewind,
            next,
            terms,
        })
    }

    /// Whether the program has written the row for each entry of `index` that it writes before the loop.
    fn agrees_with_table(&self, program: &PreparedProgram, index: &Index) -> bool {
        let is_index = |cursor| index_of(program, cursor).is_some_and(|it| it.name == index.name);
        let is_table =
            |cursor| table_of(program, cursor).is_some_and(|it| it.name == self.table.name);
        // Earlier edits may have moved a write to the end of the program, where its address does not show when it runs.
        let end = match at(program, 0) {
            Some(&Insn::Init { target_pc }) => address(target_pc).filter(|end| *end > self.next),
            _ => None,
        };
        let (mut deleted, mut is_inserted) = (0_usize, false);
        for (address, instruction) in numbered(program) {
            match *instruction {
                Insn::IdxDelete { cursor_id, .. } | Insn::IdxInsert { cursor_id, .. }
                    if is_index(cursor_id) && end.is_none_or(|end| address >= end) =>
                {
                    return false;
                }
                _ if address > self.rewind => {}
                Insn::IdxDelete { cursor_id, .. } if is_index(cursor_id) => deleted += 1,
                Insn::IdxInsert { cursor_id, .. } if is_index(cursor_id) => is_inserted = true,
                Insn::Delete { cursor_id, .. } if is_table(cursor_id) => {
                    deleted = deleted.saturating_sub(1);
                }
                Insn::Insert { cursor, .. } if is_table(cursor) => {
                    (deleted, is_inserted) = (deleted.saturating_sub(1), false);
                }
                _ => {}
            }
        }
        deleted == 0 && !is_inserted
    }

    /// Returns the register and the affinity of the value to seek in an index column, if a term allows that.
    fn probe(&self, program: &PreparedProgram, indexed: &IndexColumn) -> Option<(usize, char)> {
        let column = self.table.columns().get(indexed.pos_in_table);
        let column = column.filter(|it| !it.is_virtual_generated())?;
        let position = Some(self.table.logical_to_physical_column(indexed.pos_in_table));
        let term = self.terms.iter().find(|term| term.column == position)?;
        let Insn::Eq {
            flags, collation, ..
        } = at(program, term.comparison)?
        else {
            return None;
        };
        let (compared, stored) = (flags.get_affinity(), column.affinity());
        let is_unconverted = self.table.is_strict && column.ty_str.eq_ignore_ascii_case("any");
        let affinity = match compared.aff_mask() {
            // The affinity REAL would round a large integer.
            _ if compared.is_numeric() => {
                (stored.is_numeric() && !is_unconverted).then_some('C')?
            }
            'B' => (stored == compared).then_some('B')?,
            _ => 'A',
        };
        (indexed.expr.is_none() && indexed.collation == *collation)
            .then_some((term.parent, affinity))
    }

    /// Makes the loop visit the rows whose entries in `index` begin with `key`, unless that is empty.
    fn seek(
        &self,
        program: &mut PreparedProgram,
        index: &Arc<Index>,
        key: &[(usize, char)],
    ) -> Result {
        let Some(count) = NonZero::new(key.len()) else {
            return Ok(());
        };
        let cursor_id = add_cursor(program, CursorType::BTreeIndex(Arc::clone(index)));
        let (start_reg, rowid) = (allocate(program, key.len()), allocate(program, 1));
        let end = target(self.next + 1);
        replace(program, self.rewind, goto(programs::len(program)))?;
        let open = Insn::OpenRead {
            cursor_id,
            root_page: index.root_page,
            db: MAIN_DB_ID,
        };
        append(program, [open]);
        for (&(src_reg, _), dst_reg) in key.iter().zip(start_reg..) {
            let skip = if_null(src_reg, end);
            append(program, [skip, copy(src_reg, dst_reg, 1)]);
        }
        let convert = Insn::Affinity {
            start_reg,
            count,
            affinities: key.iter().map(|(_, affinity)| affinity).collect(),
        };
        let bound = Bound {
            register: start_reg,
            count: key.len(),
            is_inclusive: true,
        };
        let seek = bound.seek(cursor_id, true, true, self.next + 1);
        append(program, [convert, seek]);
        let advance = seeks::advance(cursor_id, true, true, false, programs::len(program));
        replace(program, self.next, advance)?;
        let visit = [
            bound.if_passed(cursor_id, true, self.next + 1),
            Insn::IdxRowId {
                cursor_id,
                dest: rowid,
            },
            Insn::SeekRowid {
                cursor_id: self.cursor,
                src_reg: rowid,
                target_pc: target(self.next),
            },
            goto(self.rewind + 1),
        ];
        append(program, visit);
        insert_before(program, self.next + 1, [Insn::Close { cursor_id }])
    }
}

impl Term {
    /// Recognizes a comparison at `start` that skips to `next` unless the row matches.
    fn of(program: &PreparedProgram, start: usize, cursor: usize, next: usize) -> Option<Self> {
        let (column, value) = match *at(program, start)? {
            Insn::Column {
                cursor_id,
                column,
                dest,
                ..
            } if cursor_id == cursor => (Some(column), dest),
            Insn::RowId { cursor_id, dest } if cursor_id == cursor => (None, dest),
            _ => return None,
        };
        let is_real = matches!(at(program, start + 1)?, Insn::RealAffinity { .. });
        let comparison = start + usize::from(is_real) + 2;
        let [test, compare, skip] =
            [comparison - 1, comparison, comparison + 1].map(|it| at(program, it));
        let &Insn::Eq {
            lhs,
            rhs,
            target_pc,
            ..
        } = compare?
        else {
            return None;
        };
        let skips = |to: BranchOffset| address(to) == Some(next);
        let is_term = lhs == value
            && address(target_pc) == Some(comparison + 2)
            && matches!(*test?, Insn::IsNull { reg, target_pc } if reg == value && skips(target_pc))
            && matches!(*skip?, Insn::Goto { target_pc } if skips(target_pc));
        is_term.then_some(Self {
            column,
            comparison,
            parent: rhs,
        })
    }
}
