//! Recognizes the instructions of a compound query with ORDER BY, each arm of which reads one subquery.
//!
//! ```text
//! OpenEphemeral collection       `start`
//! for each arm:
//!     InitCoroutine, the subquery, EndCoroutine
//!     InitCoroutine, Yield, copies, IdxInsert or IdxDelete, Goto
//!     loops that move rows between ephemeral indexes
//! SorterOpen
//! a loop that moves the collection into the sorter
//! Close collection
//! the output loop
//! ```

use std::ops::Range;

use ferrolite_sql_bytecode::instructions::{copy_at, index_of, key_info, numbered};
use ferrolite_sql_bytecode::operands::{expression_output, jump_targets};
use ferrolite_sql_bytecode::programs::{address, at};
use ferrolite_sql_bytecode::{Insn, PreparedProgram, SorterOpenData};
use limbo_core::schema::Index;
use limbo_core::types::KeyInfo;
use turso_parser::ast::{CompoundOperator, SortOrder};

pub(super) struct Compound {
    pub(super) start: usize,
    /// The number of result columns.
    pub(super) width: usize,
    pub(super) arms: Vec<Arm>,
    /// The operator before each arm but the first.
    pub(super) operators: Vec<CompoundOperator>,
    /// The terms of ORDER BY, and then the remaining columns. Rows that tie in all of them are duplicates.
    pub(super) keys: Vec<Key>,
    /// The number of terms of ORDER BY.
    pub(super) sorted: usize,
    pub(super) output: Output,
}

pub(super) struct Key {
    pub(super) column: usize,
    pub(super) info: KeyInfo,
}

/// The coroutine of a subquery.
pub(super) struct Arm {
    pub(super) register: usize,
    pub(super) start: usize,
    /// The address after its code.
    pub(super) end: usize,
    /// The first register of its current row.
    pub(super) columns: usize,
}

/// The addresses of the loop that returns the sorted rows.
pub(super) struct Output {
    /// The evaluation of LIMIT and OFFSET.
    pub(super) start: usize,
    /// `OpenPseudo`.
    pub(super) open: usize,
    /// `SorterSort`.
    pub(super) first: usize,
    /// `SorterData`, and the instructions that read its record.
    pub(super) read: Range<usize>,
    /// The first register that these write.
    pub(super) columns: usize,
    /// `SorterNext`.
    pub(super) next: usize,
}

impl Compound {
    pub(super) fn starting_at(program: &PreparedProgram, start: usize) -> Option<Self> {
        let Insn::OpenEphemeral { cursor_id, .. } = *at(program, start)? else {
            return None;
        };
        let collection = index_of(program, cursor_id).filter(|it| it.has_rowid)?;
        let operators = super::operators(&collection.columns.first()?.name)?;
        let width = collection.columns.len();
        let (mut arms, mut position) = (Vec::new(), start + 1);
        let sorter = loop {
            match at(program, position)? {
                Insn::SorterOpen { data } => break data,
                Insn::InitCoroutine { .. } => {
                    let (arm, end) = Arm::starting_at(program, position, width, arms.is_empty())?;
                    arms.push(arm);
                    position = end;
                }
                other if moves_rows(other) => position += 1,
                _ => return None,
            }
        };
        let is_expected = arms.len() == operators.len() + 1
            && arms.len() > 1
            && sorter.comparators.iter().all(Option::is_none)
            && matches!(at(program, position + 1)?, Insn::Rewind { cursor_id: it, .. } if *it == cursor_id);
        is_expected.then_some(())?;
        let close = jump_targets(at(program, position + 1)?).next()?;
        let (keys, sorted) = keys(program, position + 2..close, sorter, collection)?;
        Some(Self {
            start,
            width,
            arms,
            operators,
            keys,
            sorted,
            output: Output::starting_at(program, close + 1, sorter.cursor_id)?,
        })
    }
}

/// Whether an instruction can be part of the code that moves rows into an ephemeral index.
fn moves_rows(instruction: &Insn) -> bool {
    matches!(
        instruction,
        Insn::Close { .. }
            | Insn::Column { .. }
            | Insn::ColumnRange { .. }
            | Insn::Copy { .. }
            | Insn::IdxDelete { .. }
            | Insn::IdxInsert { .. }
            | Insn::MakeRecord { .. }
            | Insn::Next { .. }
            | Insn::NotFound { .. }
            | Insn::OpenEphemeral { .. }
            | Insn::Rewind { .. }
            | Insn::RowData { .. }
            | Insn::Sequence { .. }
    )
}

/// Returns all keys, and the number of those in ORDER BY. `body` reads a row of the collection, and copies first these
/// keys and then a sequence number.
fn keys(
    program: &PreparedProgram,
    body: Range<usize>,
    sorter: &SorterOpenData,
    collection: &Index,
) -> Option<(Vec<Key>, usize)> {
    let row = expression_output(at(program, body.start)?)?.start;
    let mut infos = key_info(sorter);
    infos.pop();
    let sorted = infos.len();
    let copies = body.filter_map(|address| copy_at(program, address));
    let keys = copies.zip(infos).map(|((source, _), info)| {
        let column = source.checked_sub(row)?;
        (column < collection.columns.len()).then_some(Key { column, info })
    });
    let mut keys: Vec<Key> = keys.collect::<Option<_>>()?;
    (keys.len() == sorted && sorted > 0).then_some(())?;
    for (column, definition) in collection.columns.iter().enumerate() {
        let collation = definition.collation;
        if !keys
            .iter()
            .any(|it| it.column == column && it.info.collation == collation)
        {
            let info = KeyInfo {
                sort_order: SortOrder::Asc,
                collation,
                nulls_order: None,
            };
            keys.push(Key { column, info });
        }
    }
    Some((keys, sorted))
}

impl Arm {
    /// Returns the arm, and the address after it.
    fn starting_at(
        program: &PreparedProgram,
        definition: usize,
        width: usize,
        is_first: bool,
    ) -> Option<(Self, usize)> {
        let Insn::InitCoroutine {
            yield_reg: register,
            jump_on_definition,
            start_offset,
        } = *at(program, definition)?
        else {
            return None;
        };
        let (start, reader) = (address(start_offset)?, address(jump_on_definition)?);
        let mut columns = None;
        for position in start..reader {
            match *at(program, position)? {
                Insn::Yield {
                    yield_reg,
                    subtype_clear_start_reg: first,
                    subtype_clear_count: count,
                    ..
                } if yield_reg == register => {
                    (count == width && *columns.get_or_insert(first) == first).then_some(())?;
                }
                // It may read a table that an earlier arm has not filled yet.
                Insn::OpenDup { .. } if !is_first => return None,
                _ => {}
            }
        }
        let end = match (at(program, reader)?, at(program, reader + 1)?) {
            (
                Insn::InitCoroutine { .. },
                Insn::Yield {
                    yield_reg,
                    end_offset,
                    ..
                },
            ) if *yield_reg == register => address(*end_offset)?,
            _ => return None,
        };
        let keeps_rows = (reader + 2..end.checked_sub(1)?).all(|position| {
            at(program, position).is_some_and(|it| {
                (moves_rows(it) || expression_output(it).is_some())
                    && jump_targets(it).next().is_none()
            })
        });
        let arm = Self {
            register,
            start,
            end: reader,
            columns: columns?,
        };
        (keeps_rows && end > definition).then_some((arm, end))
    }
}

impl Output {
    fn starting_at(program: &PreparedProgram, start: usize, sorter: usize) -> Option<Self> {
        let find = |is_it: &dyn Fn(&Insn) -> bool| {
            let mut later = numbered(program).skip(start);
            later.find(|(_, it)| is_it(it)).map(|(address, _)| address)
        };
        let data =
            find(&|it| matches!(*it, Insn::SorterData { cursor_id, .. } if cursor_id == sorter))?;
        let Insn::SorterData {
            pseudo_cursor: row, ..
        } = *at(program, data)?
        else {
            return None;
        };
        let reads = numbered(program).skip(data + 1).take_while(|(_, it)| {
            matches!(**it, Insn::Column { cursor_id, .. } | Insn::ColumnRange { cursor_id, .. } if cursor_id == row)
        });
        Some(Self {
            start,
            open: find(
                &|it| matches!(*it, Insn::OpenPseudo { cursor_id, .. } if cursor_id == row),
            )?,
            first: find(
                &|it| matches!(*it, Insn::SorterSort { cursor_id, .. } if cursor_id == sorter),
            )?,
            read: data..reads.last()?.0 + 1,
            columns: expression_output(at(program, data + 1)?)?.start,
            next: find(
                &|it| matches!(*it, Insn::SorterNext { cursor_id, .. } if cursor_id == sorter),
            )?,
        })
    }
}
