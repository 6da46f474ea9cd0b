//! Loops over a table or an index in a compiled program: their range and direction, and how to change the order in
//! which they visit it.

use std::ops::Range;
use std::sync::Arc;

use limbo_core::PreparedProgram;
use limbo_core::schema::Index;
use limbo_core::vdbe::CollationSeq;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::insn::{CmpInsFlags, Insn, NullMatchingMask};

use crate::ast::visit::Result;
use crate::engine::programs::{self, address, at, goto, target};

/// A loop as the engine compiles it: a seek, the code of the end key, the test of the end key, the body, and a step.
pub(super) struct Scan {
    pub(super) cursor: usize,
    /// `None` for a loop over a table.
    pub(super) index: Option<Arc<Index>>,
    pub(super) is_forward: bool,
    /// The address of the instruction that finds the first row.
    pub(super) open: usize,
    /// The address at which each row begins.
    pub(super) top: usize,
    /// The first address after the test of the end key.
    pub(super) body: usize,
    /// The address of `Next` or `Prev`.
    pub(super) step: usize,
    pub(super) exit: usize,
    start: Option<Bound>,
    end: Option<Bound>,
    /// The end key is a NULL, which the loop loads for each row.
    ends_at_null: bool,
}

/// One end of a range of keys.
#[derive(Clone, Copy)]
pub(super) struct Bound {
    pub(super) register: usize,
    pub(super) count: usize,
    pub(super) is_inclusive: bool,
}

/// A value that is read from a cursor: a column, or the rowid if that is `None`.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Load {
    pub(super) cursor: usize,
    pub(super) column: Option<usize>,
}

/// Returns what the instructions directly before `end` load into `registers`, and the address of the first of them.
/// Returns `None` if they do anything else.
pub(super) fn loads(
    program: &PreparedProgram,
    end: usize,
    registers: Range<usize>,
) -> Option<(Vec<Load>, usize)> {
    let (mut found, mut address) = (Vec::new(), end);
    while found.len() < registers.len() {
        address = address.checked_sub(1)?;
        let (cursor, dest, columns) = match at(program, address)? {
            Insn::RealAffinity { .. } => continue,
            Insn::RowId { cursor_id, dest } | Insn::IdxRowId { cursor_id, dest } => {
                (*cursor_id, *dest, vec![None])
            }
            Insn::Column {
                cursor_id,
                column,
                dest,
                ..
            } => (*cursor_id, *dest, vec![Some(*column)]),
            Insn::ColumnRange {
                cursor_id,
                start_column,
                dest,
                defaults,
            } => {
                let columns = (*start_column..).take(defaults.len());
                (*cursor_id, *dest, columns.map(Some).collect())
            }
            _ => return None,
        };
        if dest < registers.start || dest + columns.len() + found.len() != registers.end {
            return None;
        }
        found.extend(
            columns
                .into_iter()
                .rev()
                .map(|column| Load { cursor, column }),
        );
    }
    found.reverse();
    Some((found, address))
}

/// Returns a copy of `count` registers, of which there must be at least one.
fn copy(src_reg: usize, dst_reg: usize, count: usize) -> Insn {
    Insn::Copy {
        src_reg,
        dst_reg,
        extra_amount: count - 1,
    }
}

impl Scan {
    /// Returns the loop over a cursor of a stored table or index that contains the address `inside`.
    pub(super) fn around(program: &PreparedProgram, cursor: usize, inside: usize) -> Option<Self> {
        let index = match &program.cursor_ref.get(cursor)?.1 {
            CursorType::BTreeIndex(index) if !index.ephemeral => Some(Arc::clone(index)),
            CursorType::BTreeTable(table) if table.has_rowid => None,
            _ => return None,
        };
        let mut later = programs::instructions(program).enumerate().skip(inside);
        let (step, is_forward, top) = later.find_map(|(step, it)| match it {
            Insn::Next {
                cursor_id,
                pc_if_next: top,
                ..
            }
            | Insn::Prev {
                cursor_id,
                pc_if_prev: top,
                ..
            } if *cursor_id == cursor => Some((step, matches!(it, Insn::Next { .. }), *top)),
            _ => None,
        })?;
        let top = address(top).filter(|top| *top <= inside)?;
        let mut earlier = (0..top).rev();
        let (open, (start, exit)) =
            earlier.find_map(|open| Some((open, opening(at(program, open)?, cursor)?)))?;
        let mut scan = Self {
            cursor,
            index,
            is_forward,
            open,
            top,
            body: top,
            step,
            exit,
            start,
            end: None,
            ends_at_null: false,
        };
        scan.find_end(program);
        (exit > step && (scan.end.is_some() || open + 1 == top)).then_some(scan)
    }

    fn find_end(&mut self, program: &PreparedProgram) {
        let first = at(program, self.top);
        self.ends_at_null = matches!(first, Some(Insn::Null { .. }));
        let rowid = match first {
            Some(Insn::RowId { cursor_id, dest }) if *cursor_id == self.cursor => Some(*dest),
            _ => None,
        };
        let test = self.top + usize::from(self.ends_at_null || rowid.is_some());
        let Some(instruction) = at(program, test) else {
            return;
        };
        let (register, count, exit) = match instruction {
            Insn::IdxGT {
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            }
            | Insn::IdxGE {
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            }
            | Insn::IdxLT {
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            }
            | Insn::IdxLE {
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            } if *cursor_id == self.cursor => (*start_reg, *num_regs, *target_pc),
            Insn::Gt {
                lhs,
                rhs,
                target_pc,
                ..
            }
            | Insn::Ge {
                lhs,
                rhs,
                target_pc,
                ..
            }
            | Insn::Lt {
                lhs,
                rhs,
                target_pc,
                ..
            }
            | Insn::Le {
                lhs,
                rhs,
                target_pc,
                ..
            } if Some(*lhs) == rowid => (*rhs, 1, *target_pc),
            _ => return,
        };
        if address(exit) == Some(self.exit) {
            self.body = test + 1;
            self.end = Some(Bound {
                register,
                count,
                is_inclusive: matches!(
                    instruction,
                    Insn::IdxGT { .. } | Insn::IdxLT { .. } | Insn::Gt { .. } | Insn::Lt { .. }
                ),
            });
        }
    }

    /// Returns the number of leading index columns that are equal in all rows of one run of the loop.
    pub(super) fn fixed_columns(&self) -> usize {
        let (Some(start), Some(end), Some(_)) = (self.start, self.end, &self.index) else {
            return 0;
        };
        // Both keys are in the same registers, and only the last of the end key can be overwritten.
        let is_overwritten = self.open + 1 != self.top || self.ends_at_null;
        start.count.min(end.count - usize::from(is_overwritten))
    }

    /// Whether another cursor may be on different rows during one run of the loop.
    pub(super) fn moves(&self, program: &PreparedProgram, cursor: usize) -> bool {
        let is_stored = match program.cursor_ref.get(cursor) {
            Some((_, CursorType::BTreeIndex(index))) => !index.ephemeral,
            other => matches!(other, Some((_, CursorType::BTreeTable(_)))),
        };
        let mut body = programs::instructions(program)
            .take(self.step)
            .skip(self.top);
        !is_stored
            || body.any(|instruction| match instruction {
                Insn::DeferredSeek {
                    table_cursor_id: cursor_id,
                    ..
                }
                | Insn::NotExists {
                    cursor: cursor_id, ..
                }
                | Insn::NullRow { cursor_id }
                | Insn::SeekRowid { cursor_id, .. } => *cursor_id == cursor,
                other => opening(other, cursor).is_some(),
            })
    }

    /// Whether the first column that is not fixed has a bound, which excludes NULL.
    pub(super) fn has_range(&self) -> bool {
        let mut bounds = [self.start, self.end].into_iter().flatten();
        bounds.any(|bound| bound.count > self.fixed_columns())
    }

    /// Makes the loop run in a direction. With `split`, it begins at the NULLs of the first column that is not fixed, or
    /// after them if `split` is false, and visits the skipped rows last.
    pub(super) fn redirect(
        &self,
        program: &mut PreparedProgram,
        is_forward: bool,
        split: Option<bool>,
    ) -> Result {
        if is_forward == self.is_forward && split.is_none() {
            return Ok(());
        }
        // The original seek remains: it ends the loop if the range is empty.
        let open = programs::replace(program, self.open, goto(program.insns.len()))?;
        programs::append(program, [open]);
        let start = self.start.map(|start| self.save(program, start));
        if self.end.is_some() {
            programs::append(program, [goto(self.open + 1)]);
            let first = programs::replace(program, self.top, goto(program.insns.len()))?;
            if self.ends_at_null {
                programs::append(program, [first]);
            }
        }
        let (from, to) = match is_forward == self.is_forward {
            true => (start, self.end),
            false => (self.end, start),
        };
        let Some(includes_nulls) = split else {
            let test = self.append_pass(program, is_forward, from, to, self.exit);
            return programs::replace(program, self.step, self.advance(is_forward, test)).map(drop);
        };
        let fixed = self.fixed_columns();
        let (key, is_second) = (
            programs::allocate(program, fixed + 1),
            programs::allocate(program, 1),
        );
        let nulls = |is_inclusive| Bound {
            register: key,
            count: fixed + 1,
            is_inclusive,
        };
        let pass = |value| Insn::Integer {
            value,
            dest: is_second,
        };
        // The last of the key's registers is never written, and is therefore NULL.
        programs::append(program, start.map(|start| copy(start.register, key, fixed)));
        let second = program.insns.len() + 2;
        programs::append(program, [pass(0), goto(second)]);
        programs::append(program, [pass(1)]);
        let second_test = self.append_pass(
            program,
            is_forward,
            from,
            Some(nulls(!includes_nulls)),
            self.exit,
        );
        programs::replace(program, second - 1, goto(program.insns.len()))?;
        let first_test =
            self.append_pass(program, is_forward, Some(nulls(includes_nulls)), to, second);
        let step = program.insns.len();
        programs::replace(program, self.step, goto(step))?;
        programs::append(
            program,
            [
                Insn::If {
                    reg: is_second,
                    target_pc: target(step + 3),
                    jump_if_null: false,
                },
                self.advance(is_forward, first_test),
                goto(second),
                self.advance(is_forward, second_test),
                goto(self.exit),
            ],
        );
        Ok(())
    }

    /// Appends code that keeps the start key, which the end key overwrites. On a table that is the first rowid found.
    fn save(&self, program: &mut PreparedProgram, start: Bound) -> Bound {
        let register = programs::allocate(program, start.count);
        let (instruction, is_inclusive) = match self.index {
            Some(_) => (
                copy(start.register, register, start.count),
                start.is_inclusive,
            ),
            None => (self.rowid(register), true),
        };
        programs::append(program, [instruction]);
        Bound {
            register,
            count: start.count,
            is_inclusive,
        }
    }

    /// Appends code that finds the first row of a range and enters the body. Returns the address for the further rows.
    fn append_pass(
        &self,
        program: &mut PreparedProgram,
        is_forward: bool,
        from: Option<Bound>,
        to: Option<Bound>,
        exit: usize,
    ) -> usize {
        programs::append(program, [self.seek(is_forward, from, exit)]);
        let test = program.insns.len();
        let (cursor_id, target_pc) = (self.cursor, target(exit));
        if let Some(Bound {
            register,
            count: num_regs,
            is_inclusive,
        }) = to
        {
            let start_reg = register;
            let instruction = if self.index.is_some() {
                match (is_forward, is_inclusive) {
                    (true, true) => Insn::IdxGT {
                        cursor_id,
                        start_reg,
                        num_regs,
                        target_pc,
                    },
                    (true, false) => Insn::IdxGE {
                        cursor_id,
                        start_reg,
                        num_regs,
                        target_pc,
                    },
                    (false, true) => Insn::IdxLT {
                        cursor_id,
                        start_reg,
                        num_regs,
                        target_pc,
                    },
                    (false, false) => Insn::IdxLE {
                        cursor_id,
                        start_reg,
                        num_regs,
                        target_pc,
                    },
                }
            } else {
                // A loop over a table is only ever reversed, so it ends at a saved rowid.
                let rowid = programs::allocate(program, 1);
                programs::append(program, [self.rowid(rowid)]);
                let (lhs, rhs) = if is_forward {
                    (register, rowid)
                } else {
                    (rowid, register)
                };
                Insn::Lt {
                    lhs,
                    rhs,
                    target_pc,
                    flags: CmpInsFlags::default(),
                    collation: CollationSeq::Binary,
                }
            };
            programs::append(program, [instruction]);
        }
        programs::append(program, [goto(self.body)]);
        test
    }

    /// Returns the instruction that finds the first row from a bound, and jumps to `exit` if there is none.
    pub(super) fn seek(&self, is_forward: bool, from: Option<Bound>, exit: usize) -> Insn {
        let (cursor_id, target_pc, is_index) = (self.cursor, target(exit), self.index.is_some());
        let Some(Bound {
            register: start_reg,
            count: num_regs,
            is_inclusive,
        }) = from
        else {
            let pc_if_empty = target_pc;
            return match is_forward {
                true => Insn::Rewind {
                    cursor_id,
                    pc_if_empty,
                },
                false => Insn::Last {
                    cursor_id,
                    pc_if_empty,
                },
            };
        };
        let (eq_only, null_matching_mask) = (false, NullMatchingMask::default());
        match (is_forward, is_inclusive) {
            (true, true) => Insn::SeekGE {
                is_index,
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
                eq_only,
                null_matching_mask,
            },
            (true, false) => Insn::SeekGT {
                is_index,
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            },
            (false, true) => Insn::SeekLE {
                is_index,
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
                eq_only,
                null_matching_mask,
            },
            (false, false) => Insn::SeekLT {
                is_index,
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            },
        }
    }

    fn advance(&self, is_forward: bool, top: usize) -> Insn {
        let (cursor_id, is_index) = (self.cursor, self.index.is_some());
        let fullscan = self.start.is_none() && self.end.is_none();
        match is_forward {
            true => Insn::Next {
                cursor_id,
                pc_if_next: target(top),
                fullscan,
                is_index,
            },
            false => Insn::Prev {
                cursor_id,
                pc_if_prev: target(top),
                fullscan,
                is_index,
            },
        }
    }

    fn rowid(&self, dest: usize) -> Insn {
        Insn::RowId {
            cursor_id: self.cursor,
            dest,
        }
    }
}

/// Returns the start key and the exit of a loop, if the instruction positions its cursor.
fn opening(instruction: &Insn, cursor: usize) -> Option<(Option<Bound>, usize)> {
    match instruction {
        Insn::Rewind {
            cursor_id,
            pc_if_empty,
        }
        | Insn::Last {
            cursor_id,
            pc_if_empty,
        } if *cursor_id == cursor => Some((None, address(*pc_if_empty)?)),
        Insn::SeekGE {
            cursor_id,
            start_reg,
            num_regs,
            target_pc,
            ..
        }
        | Insn::SeekGT {
            cursor_id,
            start_reg,
            num_regs,
            target_pc,
            ..
        }
        | Insn::SeekLE {
            cursor_id,
            start_reg,
            num_regs,
            target_pc,
            ..
        }
        | Insn::SeekLT {
            cursor_id,
            start_reg,
            num_regs,
            target_pc,
            ..
        } if *cursor_id == cursor => {
            let start = Bound {
                register: *start_reg,
                count: *num_regs,
                is_inclusive: matches!(instruction, Insn::SeekGE { .. } | Insn::SeekLE { .. }),
            };
            Some((Some(start), address(*target_pc)?))
        }
        _ => None,
    }
}
