//! Loops over a table or an index in a compiled program: their range and direction.

mod loads;
mod redirect;

use std::sync::Arc;

use ferrolite_sql_bytecode::operands::jump_targets;
use ferrolite_sql_bytecode::programs::{self, address, at};
use ferrolite_sql_bytecode::seeks::Bound;
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram};
use limbo_core::schema::Index;

pub(crate) use loads::{Load, loaded_by, loads};

/// A loop as the engine compiles it: a seek, the code of the end key, the test of the end key, the body, and a step.
pub(crate) struct Scan {
    pub(crate) cursor: usize,
    /// `None` for a loop over a table.
    pub(crate) index: Option<Arc<Index>>,
    pub(crate) is_forward: bool,
    /// The address of the instruction that finds the first row.
    pub(crate) open: usize,
    /// The address at which each row begins.
    pub(crate) top: usize,
    /// The first address after the test of the end key.
    pub(crate) body: usize,
    /// The address of `Next` or `Prev`.
    pub(crate) step: usize,
    pub(crate) exit: usize,
    start: Option<Bound>,
    end: Option<Bound>,
    /// The end key is a NULL, which the loop loads for each row.
    ends_at_null: bool,
}

impl Scan {
    /// Returns the loop over a cursor of a stored table or index that contains the address `inside`.
    pub(crate) fn around(program: &PreparedProgram, cursor: usize, inside: usize) -> Option<Self> {
        let index = match programs::cursor(program, cursor)? {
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
    pub(crate) fn fixed_columns(&self) -> usize {
        let (Some(start), Some(end), Some(_)) = (self.start, self.end, &self.index) else {
            return 0;
        };
        // Both keys are in the same registers, and only the last of the end key can be overwritten.
        let is_overwritten = self.open + 1 != self.top || self.ends_at_null;
        start.count.min(end.count - usize::from(is_overwritten))
    }

    /// Whether another cursor may be on different rows during one run of the loop.
    pub(crate) fn moves(&self, program: &PreparedProgram, cursor: usize) -> bool {
        let is_stored = match programs::cursor(program, cursor) {
            Some(CursorType::BTreeIndex(index)) => !index.ephemeral,
            other => matches!(other, Some(CursorType::BTreeTable(_))),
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

    /// Whether another loop is inside this one, and runs at most once for each of its rows.
    pub(crate) fn runs_once_per_row(&self, program: &PreparedProgram, inner: &Self) -> bool {
        let rest = programs::instructions(program)
            .take(self.step)
            .skip(inner.open);
        self.body <= inner.open
            && inner.exit <= self.step
            && rest
                .flat_map(jump_targets)
                .all(|to| to > inner.open || to == 0)
    }

    /// Whether the loop is the right side of a LEFT JOIN.
    pub(crate) fn has_null_row(&self, program: &PreparedProgram) -> bool {
        let mut all = programs::instructions(program);
        all.any(|it| matches!(it, Insn::NullRow { cursor_id } if *cursor_id == self.cursor))
    }

    /// Whether the first column that is not fixed has a bound, which excludes NULL.
    pub(crate) fn has_range(&self) -> bool {
        let mut bounds = [self.start, self.end].into_iter().flatten();
        bounds.any(|bound| bound.count > self.fixed_columns())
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
