//! Changes the order in which a loop visits its range.

use ferrolite_sql_bytecode::instructions::{copy, if_true, integer, set_null};
use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::seeks::{self, Bound};
use ferrolite_sql_bytecode::{CmpInsFlags, CollationSeq, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

use super::Scan;

impl Scan {
    /// Makes the loop run in a direction. With `split`, it begins at the NULLs of the first column that is not fixed, or
    /// after them if `split` is false, and visits the skipped rows last.
    pub(crate) fn redirect(
        &self,
        program: &mut PreparedProgram,
        is_forward: bool,
        split: Option<bool>,
    ) -> Result {
        if is_forward == self.is_forward && split.is_none() {
            return Ok(());
        }
        // The original seek remains: it ends the loop if the range is empty.
        let open = programs::divert(program, self.open)?;
        programs::append(program, [open]);
        let start = self.start.map(|start| self.save(program, start));
        if self.end.is_some() {
            programs::append(program, [goto(self.open + 1)]);
            let first = programs::divert(program, self.top)?;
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
        let pass = |value| integer(value, is_second);
        programs::append(program, [set_null(key + fixed)]);
        programs::append(program, start.map(|start| copy(start.register, key, fixed)));
        let second = programs::len(program) + 2;
        programs::append(program, [pass(0), goto(second)]);
        programs::append(program, [pass(1)]);
        let skipped_end = Some(nulls(!includes_nulls));
        let second_test = self.append_pass(program, is_forward, from, skipped_end, self.exit);
        programs::divert(program, second - 1)?;
        let first_test =
            self.append_pass(program, is_forward, Some(nulls(includes_nulls)), to, second);
        let step = programs::len(program);
        programs::replace(program, self.step, goto(step))?;
        let block = [
            if_true(is_second, target(step + 3)),
            self.advance(is_forward, first_test),
            goto(second),
            self.advance(is_forward, second_test),
            goto(self.exit),
        ];
        programs::append(program, block);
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
        let test = programs::len(program);
        if let Some(bound) = to {
            let instruction = if self.index.is_some() {
                bound.if_passed(self.cursor, is_forward, exit)
            } else {
                // A loop over a table is only ever reversed, so it ends at a saved rowid.
                let rowid = programs::allocate(program, 1);
                programs::append(program, [self.rowid(rowid)]);
                let (lhs, rhs) = if is_forward {
                    (bound.register, rowid)
                } else {
                    (rowid, bound.register)
                };
                Insn::Lt {
                    lhs,
                    rhs,
                    target_pc: target(exit),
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
    pub(crate) fn seek(&self, is_forward: bool, from: Option<Bound>, exit: usize) -> Insn {
        match from {
            Some(bound) => bound.seek(self.cursor, self.index.is_some(), is_forward, exit),
            None => seeks::first_row(self.cursor, is_forward, target(exit)),
        }
    }

    fn advance(&self, is_forward: bool, top: usize) -> Insn {
        let fullscan = self.start.is_none() && self.end.is_none();
        seeks::advance(self.cursor, self.index.is_some(), is_forward, fullscan, top)
    }

    fn rowid(&self, dest: usize) -> Insn {
        Insn::RowId {
            cursor_id: self.cursor,
            dest,
        }
    }
}
