//! Generates a coroutine for each operator. It merges the rows of everything to its left with those of one arm.

use ferrolite_sql_bytecode::instructions::{copy, integer, jump};
use ferrolite_sql_bytecode::programs::{self, allocate, goto, target};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use turso_parser::ast::CompoundOperator::{self, Except, Intersect, Union, UnionAll};

use super::layout::{Compound, Key};
use super::seek::Seek;

/// A seek costs as much as several steps, so an arm skips this many rows before each.
const STEPS_PER_SEEK: i64 = 16;

/// A coroutine that returns rows in order.
pub(super) struct Source {
    register: usize,
    start: usize,
    /// The first register of its current row.
    pub(super) columns: usize,
}

impl Source {
    /// Appends the coroutines of a compound query, and returns the last.
    pub(super) fn of(program: &mut PreparedProgram, compound: &Compound) -> Option<Self> {
        let mut arms = compound.arms.iter().map(|arm| Self {
            register: arm.register,
            start: arm.start,
            columns: arm.columns,
        });
        let mut left = arms.next()?;
        let last_set = compound.operators.iter().rposition(|it| *it != UnionAll);
        for (nth, (right, &operator)) in arms.zip(&compound.operators).enumerate() {
            let keys = match last_set.is_some_and(|last| nth <= last) {
                true => &compound.keys,
                false => compound.keys.get(..compound.sorted)?,
            };
            let mut seek = |arm: usize, may_skip: bool| {
                let arm = compound.arms.get(arm).filter(|_| may_skip)?;
                Some((Seek::of(program, arm, keys.first()?)?, allocate(program, 1)))
            };
            let seeks = [
                seek(0, nth == 0 && operator == Intersect),
                seek(nth + 1, matches!(operator, Intersect | Except)),
            ];
            let columns = allocate(program, compound.width);
            let result = Self {
                register: allocate(program, 1),
                start: programs::len(program),
                columns,
            };
            let merge = Merge {
                operator,
                seeks,
                keys,
                width: compound.width,
                is_first: allocate(program, 1),
                left: Rows::new(program, left, keys),
                right: Rows::new(program, right, keys),
                result: Rows::new(program, result, keys),
            };
            // Two passes find the addresses of the labels, because one label may stand for another.
            let labels = (0..2).fold(Labels::default(), |labels, _| merge.code(labels).1);
            programs::append(program, merge.code(labels).0);
            left = merge.result.source;
        }
        Some(left)
    }

    pub(super) fn restart(&self) -> Insn {
        Insn::InitCoroutine {
            yield_reg: self.register,
            jump_on_definition: target(0),
            start_offset: target(self.start),
        }
    }

    /// Returns the instruction that switches between the coroutine and its reader. The reader jumps to `end` if there is no
    /// further row.
    pub(super) fn resume(&self, end: usize) -> Insn {
        Insn::Yield {
            yield_reg: self.register,
            end_offset: target(end),
            subtype_clear_start_reg: 0,
            subtype_clear_count: 0,
        }
    }
}

/// A source, and the keys of its current row in consecutive registers.
struct Rows {
    source: Source,
    keys: usize,
    /// The instructions that fill these registers, unless they are those of the row.
    copies: Vec<Insn>,
}

impl Rows {
    fn new(program: &mut PreparedProgram, source: Source, keys: &[Key]) -> Self {
        let runs = keys.chunk_by(|one, next| one.column + 1 == next.column);
        let runs = runs.filter_map(|run| Some((source.columns + run.first()?.column, run.len())));
        let (keys, copies) = match runs.collect::<Vec<_>>().as_slice() {
            [(first, _)] => (*first, Vec::new()),
            runs => {
                let start = allocate(program, keys.len());
                let copies = runs.iter().scan(start, |next, &(first, count)| {
                    *next += count;
                    Some(copy(first, *next - count, count))
                });
                (start, copies.collect())
            }
        };
        Self {
            source,
            keys,
            copies,
        }
    }

    fn advance(&self, code: &mut Vec<Insn>, end: usize) {
        code.push(self.source.resume(end));
        code.extend_from_slice(&self.copies);
    }
}

struct Merge<'a> {
    operator: CompoundOperator,
    /// For each side that can seek, the register with the steps until it does.
    seeks: [Option<(Seek, usize)>; 2],
    keys: &'a [Key],
    width: usize,
    /// The register that is positive until the first row is returned.
    is_first: usize,
    left: Rows,
    right: Rows,
    result: Rows,
}

/// Addresses in the code of a merge.
#[derive(Default, Clone, Copy)]
struct Labels {
    return_left: usize,
    advance_left: usize,
    return_right: usize,
    advance_right: usize,
    /// The current row has no match, and neither has any other before the row of the other side.
    skip_left: usize,
    skip_right: usize,
    /// Only the right side has rows, and it must be advanced.
    next_of_right: usize,
    /// Only the right side has rows, starting with its current one.
    rest_of_right: usize,
    rest_of_left: usize,
    end: usize,
}

impl Merge<'_> {
    /// Returns the instructions with jumps to the labels in `to`, and the addresses that the labels have in them.
    fn code(&self, to: Labels) -> (Vec<Insn>, Labels) {
        let (left, right) = (&self.left, &self.right);
        // The targets for a left row that sorts before, with and after the right one. UNION skips it if they are equal.
        let targets = match self.operator {
            UnionAll => [to.return_left, to.return_left, to.return_right],
            Union => [to.return_left, to.advance_left, to.return_right],
            Intersect => [to.skip_left, to.return_left, to.skip_right],
            Except => [to.return_left, to.advance_left, to.skip_right],
        };
        let (right_alone, after_left) = match self.operator {
            UnionAll | Union => (to.next_of_right, to.rest_of_right),
            Intersect | Except => (to.end, to.end),
        };
        let after_right = match self.operator {
            Intersect => to.end,
            UnionAll | Union | Except => to.rest_of_left,
        };
        let mut at = to;
        let mut code = vec![
            integer(1, self.is_first),
            left.source.restart(),
            right.source.restart(),
        ];
        let steps = self.seeks.iter().flatten();
        code.extend(steps.map(|(_, steps)| integer(STEPS_PER_SEEK, *steps)));
        left.advance(&mut code, right_alone);
        code.push(goto(to.advance_right));

        at.return_left = self.here(&code);
        self.return_row(&mut code, left);
        at.advance_left = self.here(&code);
        left.advance(&mut code, after_left);
        self.compare(&mut code, self.keys.len(), left, right, targets);

        at.return_right = self.here(&code);
        self.return_row(&mut code, right);
        at.advance_right = self.here(&code);
        right.advance(&mut code, after_right);
        self.compare(&mut code, self.keys.len(), left, right, targets);

        let [seek_left, seek_right] = &self.seeks;
        at.skip_left = self.skip(
            &mut code,
            seek_left.as_ref(),
            [left, right],
            to.advance_left,
        );
        at.skip_right = self.skip(
            &mut code,
            seek_right.as_ref(),
            [right, left],
            to.advance_right,
        );

        at.rest_of_right = self.here(&code);
        self.return_row(&mut code, right);
        at.next_of_right = self.here(&code);
        right.advance(&mut code, to.end);
        code.push(goto(to.rest_of_right));

        at.rest_of_left = self.here(&code);
        self.return_row(&mut code, left);
        left.advance(&mut code, to.end);
        code.push(goto(to.rest_of_left));

        at.end = self.here(&code);
        code.push(Insn::EndCoroutine {
            yield_reg: self.result.source.register,
        });
        (code, at)
    }

    /// Returns the address of the next instruction.
    fn here(&self, code: &[Insn]) -> usize {
        self.result.source.start + code.len()
    }

    /// Counts a row that a side skips, and lets it seek after enough of them. Returns the address of this code, which
    /// continues at `advance`.
    fn skip(
        &self,
        code: &mut Vec<Insn>,
        seek: Option<&(Seek, usize)>,
        [side, other]: [&Rows; 2],
        advance: usize,
    ) -> usize {
        let Some((seek, steps)) = seek else {
            return advance;
        };
        let start = self.here(code);
        code.push(Insn::IfPos {
            reg: *steps,
            target_pc: target(advance),
            decrement_by: 1,
        });
        code.push(integer(STEPS_PER_SEEK, *steps));
        // If the first keys are equal, the seek would go back.
        self.compare(code, 1, side, other, [start + 4, advance, advance]);
        code.extend(seek.prepare(start + 4, other.keys, advance));
        start
    }

    /// Returns the current row of one side, unless it duplicates the previous row of a set.
    fn return_row(&self, code: &mut Vec<Insn>, side: &Rows) {
        let result = &self.result;
        let mut row = vec![copy(side.source.columns, result.source.columns, self.width)];
        if self.operator != UnionAll {
            row.extend_from_slice(&result.copies);
            let new = self.here(code) + 3;
            code.push(Insn::IfPos {
                reg: self.is_first,
                target_pc: target(new),
                decrement_by: 1,
            });
            self.compare(
                code,
                self.keys.len(),
                side,
                result,
                [new, new + row.len() + 1, new],
            );
        }
        code.append(&mut row);
        code.push(result.source.resume(0));
    }

    /// Jumps to the target for `one` sorting before, with or after `other` in the first `count` keys.
    fn compare(
        &self,
        code: &mut Vec<Insn>,
        count: usize,
        one: &Rows,
        other: &Rows,
        mut targets: [usize; 3],
    ) {
        // The engine requires the lower registers first.
        if one.keys > other.keys {
            targets.reverse();
        }
        let [less, equal, greater] = targets;
        code.push(Insn::Compare {
            start_reg_a: one.keys.min(other.keys),
            start_reg_b: one.keys.max(other.keys),
            count,
            key_info: self.keys.iter().take(count).map(|key| key.info).collect(),
        });
        code.push(jump(less, equal, greater));
    }
}
