//! Generates a coroutine for each operator. It merges the rows of everything to its left with those of one arm.

use ferrolite_sql_bytecode::assembler::{Assembler, assemble};
use ferrolite_sql_bytecode::instructions::{compare_keys, copy, if_positive, integer, jump};
use ferrolite_sql_bytecode::programs::{self, allocate, target};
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
            let [seek_left, seek_right] = [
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
                keys,
                width: compound.width,
                is_first: allocate(program, 1),
                left: Rows::new(program, left, keys, seek_left),
                right: Rows::new(program, right, keys, seek_right),
                result: Rows::new(program, result, keys, None),
            };
            // Only the replacement of an instruction can fail.
            assemble(program, |code| merge.generate(code)).ok()?;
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
    /// If the source can seek: its entry, and the register with the steps until it does.
    seek: Option<(Seek, usize)>,
}

impl Rows {
    fn new(
        program: &mut PreparedProgram,
        source: Source,
        keys: &[Key],
        seek: Option<(Seek, usize)>,
    ) -> Self {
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
            seek,
        }
    }

    fn advance(&self, code: &mut Code, end: Label) {
        code.push(self.source.resume(code.address(end)));
        code.extend(self.copies.iter().cloned());
    }
}

struct Merge<'a> {
    operator: CompoundOperator,
    keys: &'a [Key],
    width: usize,
    /// The register that is positive until the first row is returned.
    is_first: usize,
    left: Rows,
    right: Rows,
    result: Rows,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Side {
    Left,
    Right,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Label {
    Return(Side),
    Advance(Side),
    /// The current row has no match, and neither has any other before the row of the other side.
    Skip(Side),
    /// Only this side has rows, starting with its current one.
    Rest(Side),
    /// Only this side has rows, and it must be advanced.
    Next(Side),
    End,
}

type Code = Assembler<Label>;

impl Merge<'_> {
    fn generate(&self, code: &mut Code) {
        use Label::{Advance, End, Next, Rest, Return, Skip};
        use Side::{Left, Right};
        let (left, right) = (&self.left, &self.right);
        let skip = |side, rows: &Rows| rows.seek.as_ref().map_or(Advance(side), |_| Skip(side));
        // The targets for a left row that sorts before, with and after the right one. UNION skips it if they are equal.
        let targets = match self.operator {
            UnionAll => [Return(Left), Return(Left), Return(Right)],
            Union => [Return(Left), Advance(Left), Return(Right)],
            Intersect => [skip(Left, left), Return(Left), skip(Right, right)],
            Except => [Return(Left), Advance(Left), skip(Right, right)],
        };
        let targets = targets.map(|it| code.address(it));
        let (right_alone, after_left, after_right) = match self.operator {
            UnionAll | Union => (Next(Right), Rest(Right), Rest(Left)),
            Intersect => (End, End, End),
            Except => (End, End, Rest(Left)),
        };
        code.push(integer(1, self.is_first));
        code.extend([left.source.restart(), right.source.restart()]);
        let steps = left.seek.iter().chain(&right.seek);
        code.extend(steps.map(|(_, steps)| integer(STEPS_PER_SEEK, *steps)));
        left.advance(code, right_alone);
        code.goto(code.to(Advance(Right)));

        for (side, rows, after) in [(Left, left, after_left), (Right, right, after_right)] {
            code.label(Return(side));
            self.return_row(code, rows);
            code.label(Advance(side));
            rows.advance(code, after);
            self.compare(code, self.keys.len(), left, right, targets);
        }

        self.skip(code, Left, left, right);
        self.skip(code, Right, right, left);

        for (side, rows) in [(Right, right), (Left, left)] {
            code.label(Rest(side));
            self.return_row(code, rows);
            code.label(Next(side));
            rows.advance(code, End);
            code.goto(code.to(Rest(side)));
        }

        code.label(End);
        code.push(Insn::EndCoroutine {
            yield_reg: self.result.source.register,
        });
    }

    /// If a side can seek, counts a row that it skips, and lets it seek after enough of them. It is advanced afterwards.
    fn skip(&self, code: &mut Code, side: Side, rows: &Rows, other: &Rows) {
        let Some((seek, steps)) = &rows.seek else {
            return;
        };
        let (start, advance) = (code.next_address(), code.address(Label::Advance(side)));
        code.label(Label::Skip(side));
        code.push(if_positive(*steps, target(advance)));
        code.push(integer(STEPS_PER_SEEK, *steps));
        // If the first keys are equal, the seek would go back.
        self.compare(code, 1, rows, other, [start + 4, advance, advance]);
        code.extend(seek.prepare(start + 4, other.keys, advance));
    }

    /// Returns the current row of one side, unless it duplicates the previous row of a set.
    fn return_row(&self, code: &mut Code, side: &Rows) {
        let result = &self.result;
        let mut row = vec![copy(side.source.columns, result.source.columns, self.width)];
        if self.operator != UnionAll {
            row.extend_from_slice(&result.copies);
            let new = code.next_address() + 3;
            code.push(if_positive(self.is_first, target(new)));
            let targets = [new, new + row.len() + 1, new];
            self.compare(code, self.keys.len(), side, result, targets);
        }
        code.extend(row);
        code.push(result.source.resume(0));
    }

    /// Jumps to the target for `one` sorting before, with or after `other` in the first `count` keys.
    fn compare(&self, code: &mut Code, count: usize, one: &Rows, other: &Rows, mut to: [usize; 3]) {
        // The engine requires the lower registers first.
        if one.keys > other.keys {
            to.reverse();
        }
        let (lower, higher) = (one.keys.min(other.keys), one.keys.max(other.keys));
        let keys = self.keys.iter().take(count).map(|key| key.info);
        code.push(compare_keys(lower, higher, keys.collect()));
        let [less, equal, greater] = to;
        code.push(jump(less, equal, greater));
    }
}
