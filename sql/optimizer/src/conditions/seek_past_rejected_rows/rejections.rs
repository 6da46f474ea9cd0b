//! Finds the jumps by which a loop over an index rejects a row because of its key alone.
//!
//! The conditions at the start of a loop are analyzed in the order of their addresses, up to the first instruction that
//! may have an effect. They jump only forward. A *test* is a part that every row enters at its first instruction, and
//! leaves either by its last or by a jump to the next row. A row that a test would reject is rejected there or earlier.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{index_of, numbered};
use ferrolite_sql_bytecode::programs::{self, address};
use ferrolite_sql_bytecode::{Affinity, BranchOffset, Insn, PreparedProgram, probes};
use ferrolite_sql_functions as functions;
use ferrolite_sql_runtime::MAIN;
use limbo_core::Func;
use limbo_core::schema::{IndexColumn, Schema, Table};
use turso_parser::ast::SortOrder;

use super::Others;
use super::index_loop::{IndexLoop, body, index_loops};

/// The number of rejections in one loop that are edited.
const MAX_REJECTIONS: usize = 8;

/// A jump to the next row that depends only on the first columns of the index.
pub(super) struct Rejection {
    pub(super) address: usize,
    /// The last of these columns.
    pub(super) column: usize,
    pub(super) key: IndexColumn,
    /// The values that this column has been compared with.
    pub(super) boundaries: Vec<Boundary>,
}

#[derive(Clone, Copy)]
pub(super) enum Boundary {
    Value {
        register: usize,
        /// The address of the instruction that sets the register, if it is inside the loop.
        load: Option<usize>,
        /// The affinity of the comparison.
        affinity: Affinity,
    },
    /// The values of an `IN (SELECT …)`, in an ephemeral index.
    Set { cursor_id: usize },
}

/// Returns the rejections of all loops in a program.
pub(super) fn find(
    program: &PreparedProgram,
    schema: &Schema,
    others: &Others,
) -> Vec<(IndexLoop, Rejection)> {
    let loops: Vec<IndexLoop> = index_loops(program).collect();
    if loops.is_empty() {
        return Vec::new();
    }
    // The last jump to each address. An outer join enters a loop from behind, with a row of NULLs.
    let entries = numbered(program).filter_map(|(at, instruction)| match instruction {
        Insn::Goto { target_pc } | Insn::Gosub { target_pc, .. } => {
            Some((address(*target_pc)?, at))
        }
        _ => None,
    });
    let entries: HashMap<usize, usize> = entries.collect();
    let mut found = Vec::new();
    for index_loop in loops {
        let mut analysis = Analysis {
            program,
            table: table(program, &index_loop, schema, others),
            index_loop: &index_loop,
            table_cursor: None,
            registers: HashMap::new(),
            assignments: Vec::new(),
            pending: BTreeMap::new(),
            test: Test::default(),
            rejections: Vec::new(),
        };
        let first = body(program, &index_loop);
        // Other edits enter a loop at its start too, where an outer join would set its flag.
        let is_entered = |at: usize| {
            entries.get(&at).is_some_and(|from| *from > index_loop.end)
                && (at > first
                    || matches!(
                        programs::at(program, at),
                        Some(Insn::Integer { value: 1, .. })
                    ))
        };
        let mut at = first;
        while at < index_loop.end
            && analysis.rejections.len() < MAX_REJECTIONS
            && !is_entered(at)
            && let Some(next) = analysis.step(at)
        {
            at = next;
        }
        let rejections = analysis.rejections.into_iter();
        found.extend(rejections.map(|rejection| (index_loop.clone(), rejection)));
    }
    found
}

/// Returns the table of a loop's index. Tables of different databases may have the same name.
fn table(
    program: &PreparedProgram,
    index_loop: &IndexLoop,
    main: &Schema,
    others: &Others,
) -> Option<Arc<Table>> {
    let name = &index_loop.index.table_name;
    let mut indexes = main.get_indices(MAIN, name);
    if indexes.any(|it| Arc::ptr_eq(it, &index_loop.index)) {
        return main.get_table(MAIN, name);
    }
    let database = numbered(program).find_map(|(_, instruction)| match *instruction {
        Insn::OpenRead { cursor_id, db, .. } | Insn::OpenWrite { cursor_id, db, .. } => {
            (cursor_id == index_loop.cursor_id).then_some(db)
        }
        _ => None,
    })?;
    let (_, schema) = others.iter().find(|(id, _)| *id == database)?;
    schema.upgrade()?.get_table(MAIN, name)
}

/// What a register holds.
#[derive(Clone, Copy, PartialEq)]
enum Content {
    /// The value that a register has for every row, after the instruction at this address if there is one.
    Fixed(usize, Option<usize>),
    /// A column of the index.
    Key(usize),
    /// A value that the comparisons of the test with this number determine.
    Outcome(usize),
    /// A value of which that test determines only whether it is NULL.
    Nullness(usize),
    Unknown,
}

impl Content {
    /// Whether the value can differ between two rows for which all comparisons have the same result.
    fn is_of_row(self) -> bool {
        !matches!(self, Self::Fixed(..) | Self::Outcome(_))
    }
}

/// What is known about the current test.
#[derive(Default)]
struct Test {
    number: usize,
    /// The last column of the index that it has examined.
    column: Option<usize>,
    boundaries: Vec<(usize, Boundary)>,
    /// It depends on something other than comparisons of these columns with fixed values.
    is_opaque: bool,
    has_rejected: bool,
}

struct Analysis<'p> {
    program: &'p PreparedProgram,
    /// The table of the index, if it is known.
    table: Option<Arc<Table>>,
    index_loop: &'p IndexLoop,
    /// The cursor on the table whose row the index entry refers to.
    table_cursor: Option<usize>,
    /// The content of each register that the loop has set, and whether that has ever been a part of the row.
    registers: HashMap<usize, (Content, bool)>,
    /// The addresses and registers of the assignments that precede the current address on every path.
    assignments: Vec<(usize, usize)>,
    /// For each address further on, the first jump to it.
    pending: BTreeMap<usize, usize>,
    test: Test,
    rejections: Vec<Rejection>,
}

impl Analysis<'_> {
    /// Analyzes the instruction at an address. Returns the next address, or `None` where the analysis ends.
    fn step(&mut self, at: usize) -> Option<usize> {
        self.arrive(at);
        let own = self.index_loop.cursor_id;
        match *programs::at(self.program, at)? {
            // The end of the range.
            Insn::IdxGT { cursor_id, .. }
            | Insn::IdxGE { cursor_id, .. }
            | Insn::IdxLT { cursor_id, .. }
            | Insn::IdxLE { cursor_id, .. }
                if cursor_id == own => {}
            Insn::DeferredSeek {
                index_cursor_id,
                table_cursor_id,
            } if index_cursor_id == own => {
                self.table_cursor = Some(table_cursor_id);
            }
            Insn::RealAffinity { .. } => {}
            Insn::Null {
                dest,
                dest_end: None,
            }
            | Insn::Integer { dest, .. }
            | Insn::Real { dest, .. }
            | Insn::String8 { dest, .. }
            | Insn::Blob { dest, .. }
            | Insn::Variable { dest, .. } => self.assign(at, dest, Content::Fixed(dest, Some(at))),
            Insn::Copy {
                src_reg,
                dst_reg,
                extra_amount: 0,
            } => self.assign(at, dst_reg, self.content(src_reg)),
            Insn::Column {
                cursor_id,
                column,
                dest,
                ..
            } => self.read(at, cursor_id, column, dest),
            Insn::ColumnRange {
                cursor_id,
                start_column,
                dest,
                ref defaults,
            } => {
                (0..defaults.len())
                    .for_each(|nth| self.read(at, cursor_id, start_column + nth, dest + nth));
            }
            Insn::IdxRowId { cursor_id, dest } | Insn::RowId { cursor_id, dest } => {
                let is_own = Some(cursor_id) == self.table_cursor;
                let cursor_id = if is_own { own } else { cursor_id };
                self.read(at, cursor_id, self.index_loop.index.columns.len(), dest);
            }
            Insn::Affinity {
                start_reg,
                count,
                ref affinities,
            } => {
                for (register, code) in (start_reg..start_reg + count.get()).zip(affinities.chars())
                {
                    let affinity = Affinity::from_char(code);
                    // Unlike a comparison, this rounds large integers.
                    let is_kept = matches!(self.content(register), Content::Key(column)
                        if self.is_unconverted(column, affinity)
                            && (affinity != Affinity::Real || self.affinity(column) == affinity));
                    if !is_kept {
                        self.assign(at, register, Content::Unknown);
                    }
                }
            }
            Insn::Function { dest, ref func, .. } if !has_effect(&func.func) => {
                self.assign(at, dest, Content::Unknown)
            }
            Insn::Cast { reg: dest, .. }
            | Insn::Add { dest, .. }
            | Insn::Subtract { dest, .. }
            | Insn::Multiply { dest, .. }
            | Insn::Divide { dest, .. }
            | Insn::Remainder { dest, .. }
            | Insn::Concat { dest, .. } => self.assign(at, dest, Content::Unknown),
            Insn::ZeroOrNull { rg1, rg2, dest } => {
                self.test_null(rg1);
                self.test_null(rg2);
                self.assign(at, dest, Content::Outcome(self.test.number));
            }
            // IN as a value combines its operands to learn whether one is NULL.
            Insn::BitAnd { lhs, rhs, dest } if lhs == rhs || lhs == dest => {
                self.test_null(lhs);
                self.test_null(rhs);
                self.assign(at, dest, Content::Nullness(self.test.number));
            }
            Insn::BitAnd { dest, .. } => self.assign(at, dest, Content::Unknown),
            Insn::AddImm {
                register: reg @ dest,
                ..
            }
            | Insn::Not { reg, dest }
            | Insn::IsTrue { reg, dest, .. } => {
                self.test_truth(reg);
                self.assign(at, dest, Content::Outcome(self.test.number));
            }
            Insn::And { lhs, rhs, dest } | Insn::Or { lhs, rhs, dest } => {
                self.test_truth(lhs);
                self.test_truth(rhs);
                self.assign(at, dest, Content::Outcome(self.test.number));
            }
            Insn::Rewind { cursor_id, .. } => return self.search_for_null(at, cursor_id),
            ref other => self.branch(at, other)?,
        }
        Some(at + 1)
    }

    fn branch(&mut self, at: usize, instruction: &Insn) -> Option<()> {
        let target_pc = match *instruction {
            Insn::Goto { target_pc } => target_pc,
            Insn::If { reg, target_pc, .. } | Insn::IfNot { reg, target_pc, .. } => {
                self.test_truth(reg);
                target_pc
            }
            Insn::IsNull { reg, target_pc } | Insn::NotNull { reg, target_pc } => {
                self.test_null(reg);
                target_pc
            }
            Insn::Eq {
                lhs,
                rhs,
                target_pc,
                flags,
                collation,
            }
            | Insn::Ne {
                lhs,
                rhs,
                target_pc,
                flags,
                collation,
            }
            | Insn::Lt {
                lhs,
                rhs,
                target_pc,
                flags,
                collation,
            }
            | Insn::Le {
                lhs,
                rhs,
                target_pc,
                flags,
                collation,
            }
            | Insn::Gt {
                lhs,
                rhs,
                target_pc,
                flags,
                collation,
            }
            | Insn::Ge {
                lhs,
                rhs,
                target_pc,
                flags,
                collation,
            } => {
                match (self.content(lhs), self.content(rhs)) {
                    (Content::Key(column), Content::Fixed(register, load))
                    | (Content::Fixed(register, load), Content::Key(column)) => {
                        let affinity = flags.get_affinity();
                        let key = self.index_loop.index.columns.get(column);
                        self.test.is_opaque |= flags.has_array_cmp()
                            || !self.is_unconverted(column, affinity)
                            || key.is_some_and(|key| key.collation != collation);
                        self.compare(
                            column,
                            Boundary::Value {
                                register,
                                load,
                                affinity,
                            },
                        );
                    }
                    _ => [lhs, rhs].into_iter().for_each(|it| self.test_truth(it)),
                }
                target_pc
            }
            Insn::Found {
                cursor_id,
                target_pc,
                record_reg,
                num_regs,
            }
            | Insn::NotFound {
                cursor_id,
                target_pc,
                record_reg,
                num_regs,
            } => {
                let set = index_of(self.program, cursor_id).filter(|it| probes::holds_rows(it))?;
                match (self.content(record_reg), set.columns.as_slice()) {
                    (Content::Key(column), [value]) if num_regs == 1 => {
                        let key = self.index_loop.index.columns.get(column);
                        self.test.is_opaque |= value.order != SortOrder::Asc
                            || key.is_some_and(|key| key.collation != value.collation);
                        self.compare(column, Boundary::Set { cursor_id });
                    }
                    _ => self.test.is_opaque = true,
                }
                target_pc
            }
            _ => return None,
        };
        // `<>` and NOT IN reject few rows in a row.
        let is_worthwhile = !matches!(
            instruction,
            Insn::Eq { .. } | Insn::Found { .. } | Insn::NotFound { .. }
        );
        self.jump(at, target_pc, is_worthwhile)
    }

    fn jump(&mut self, at: usize, target_pc: BranchOffset, is_worthwhile: bool) -> Option<()> {
        let target = address(target_pc).filter(|it| at < *it && *it <= self.index_loop.end)?;
        if target < self.index_loop.end {
            self.pending.entry(target).or_insert(at);
            return Some(());
        }
        self.test.has_rejected = true;
        if let Some(column) = self.test.column
            && is_worthwhile
            && !self.test.is_opaque
        {
            let boundaries = self.test.boundaries.iter();
            let boundaries = boundaries.filter_map(|&(its, it)| (its == column).then_some(it));
            self.rejections.push(Rejection {
                address: at,
                column,
                key: self.index_loop.key(column)?.clone(),
                boundaries: boundaries.collect(),
            });
        }
        Some(())
    }

    /// Passes the loop by which `IN (SELECT …)` decides between false and NULL after a failed lookup. For a single value,
    /// that depends only on whether the value is NULL.
    fn search_for_null(&mut self, start: usize, set: usize) -> Option<usize> {
        index_of(self.program, set).filter(|it| probes::holds_rows(it))?;
        for at in start..self.index_loop.end {
            self.arrive(at);
            match *programs::at(self.program, at)? {
                Insn::Next { cursor_id, .. } if cursor_id == set => return Some(at + 1),
                Insn::Column {
                    cursor_id, dest, ..
                } if cursor_id == set => self.assign(at, dest, Content::Unknown),
                Insn::Rewind {
                    pc_if_empty: target_pc,
                    ..
                }
                | Insn::Ne { target_pc, .. }
                | Insn::Goto { target_pc } => self.jump(at, target_pc, false)?,
                _ => return None,
            }
        }
        None
    }

    /// Merges the paths that lead to an address, and begins a new test if there are no others.
    fn arrive(&mut self, at: usize) {
        if let Some(jump) = self.pending.remove(&at) {
            while let Some((_, register)) = self.assignments.pop_if(|(it, _)| *it > jump) {
                if let Some((content, is_of_row)) = self.registers.get_mut(&register) {
                    *content = match is_of_row {
                        true => Content::Unknown,
                        false => Content::Outcome(self.test.number),
                    };
                }
            }
        }
        if self.test.has_rejected && self.pending.is_empty() {
            self.test = Test {
                number: self.test.number + 1,
                ..Test::default()
            };
        }
    }

    fn content(&self, register: usize) -> Content {
        match self.registers.get(&register) {
            None => Content::Fixed(register, None),
            Some(&(Content::Outcome(test) | Content::Nullness(test), _))
                if test != self.test.number =>
            {
                Content::Unknown
            }
            Some(&(content, _)) => content,
        }
    }

    fn assign(&mut self, at: usize, register: usize, content: Content) {
        let was_of_row = self.registers.get(&register).is_some_and(|(_, it)| *it);
        let is_of_row = was_of_row || content.is_of_row();
        self.registers.insert(register, (content, is_of_row));
        self.assignments.push((at, register));
    }

    fn read(&mut self, at: usize, cursor_id: usize, column: usize, dest: usize) {
        let content = match cursor_id {
            _ if cursor_id == self.index_loop.cursor_id => Content::Key(column),
            _ if Some(cursor_id) == self.table_cursor => Content::Unknown,
            _ => Content::Fixed(dest, Some(at)),
        };
        self.assign(at, dest, content);
    }

    /// Returns the affinity that the values in a column of the index are known to have.
    fn affinity(&self, column: usize) -> Affinity {
        let index = &self.index_loop.index;
        let Some(key) = index.columns.get(column) else {
            return Affinity::Integer;
        };
        let table = self.table.as_ref();
        let declared = table.and_then(|it| Some(it.columns().get(key.pos_in_table)?.affinity()));
        declared.unwrap_or(Affinity::Blob)
    }

    /// Whether a comparison with this affinity orders the values of a column as the index does.
    fn is_unconverted(&self, column: usize, affinity: Affinity) -> bool {
        self.affinity(column).index_affinity_ok(affinity)
    }

    fn compare(&mut self, column: usize, boundary: Boundary) {
        self.test.column = self.test.column.max(Some(column));
        self.test.boundaries.push((column, boundary));
    }

    /// Records that the test depends on whether a register is NULL.
    fn test_null(&mut self, register: usize) {
        match self.content(register) {
            Content::Key(column) => self.test.column = self.test.column.max(Some(column)),
            Content::Nullness(_) => {}
            _ => self.test_truth(register),
        }
    }

    /// Records that the test depends on the value of a register.
    fn test_truth(&mut self, register: usize) {
        self.test.is_opaque |= self.content(register).is_of_row();
    }
}

/// Whether a function may have to be called for each row: it is one that a rule has added for its effect.
fn has_effect(function: &Func) -> bool {
    matches!(function, Func::Dialect(name)
        if name.starts_with("ferrolite_") && name != functions::like::FUNCTION)
}
