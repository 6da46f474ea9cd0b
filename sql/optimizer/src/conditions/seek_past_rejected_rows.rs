//! Loose index scan: when a condition on the columns of an index rejects a row, the loop seeks past the rows that it
//! would reject for the same reason.
//!
//! ```sql
//! CREATE INDEX i ON reading(sensor, at);
//! … WHERE sensor IN (1, 2) AND at > 500
//! … WHERE sensor = 1 AND at IN (5, 500)
//! … WHERE sensor >= 1 AND (sensor, at) > (1, 500)
//! ```
//!
//! The engine searches by the first condition, and tests the second on each row. A test that only compares the first `k`
//! columns of the index with values that are fixed during the loop has the same result until one of the first `k - 1`
//! columns changes, or column `k` reaches the next of the values that it is compared with. The program is edited to seek
//! to that point. The loop returns the same rows in the same order.
//!
//! A seek costs as much as several steps, so the cursor first advances a few times. If that reaches the target, the
//! loop does without seeks for a number of rows that doubles each time.

mod index_loop;
mod rejections;

use ferrolite_sql_bytecode::instructions::{
    at_mut, copy, if_null, if_positive, integer, read_column, set_null,
};
use ferrolite_sql_bytecode::programs::{self, allocate, append, goto, target};
use ferrolite_sql_bytecode::seeks::{self, Bound};
use ferrolite_sql_bytecode::{Affinity, CmpInsFlags, Insn, PreparedProgram};
use limbo_core::schema::Schema;

use index_loop::IndexLoop;
use rejections::{Boundary, Rejection};

/// The number of steps that precede a seek.
const STEPS_BEFORE_SEEK: i64 = 4;
/// The number of seeks without such steps that follow one that was needed.
const DIRECT_SEEKS: i64 = 3;

/// The schemas of the databases other than the main one, by their numbers.
type Others = [(usize, std::sync::Weak<Schema>)];

pub(crate) fn applies(program: &PreparedProgram, schema: &Schema, others: &Others) -> bool {
    !rejections::find(program, schema, others).is_empty()
}

pub(crate) fn edit(program: &mut PreparedProgram, schema: &Schema, others: &Others) {
    let mut initial_values = Vec::new();
    for (index_loop, rejection) in rejections::find(program, schema, others) {
        let skip = Skip {
            index_loop: &index_loop,
            rejection: &rejection,
            pause: allocate(program, 1),
            next_pause: allocate(program, 1),
            direct_seeks: allocate(program, 1),
            key: allocate(program, rejection.column + 1),
            current: allocate(program, 1),
            scratch: allocate(program, 1),
        };
        initial_values.extend([
            integer(0, skip.pause),
            integer(1, skip.next_pause),
            integer(0, skip.direct_seeks),
        ]);
        let start = programs::len(program);
        skip.append_to(program);
        set_target(program, rejection.address, start);
    }
    if let Some(&Insn::Init { target_pc }) = programs::at(program, 0)
        && !initial_values.is_empty()
    {
        set_target(program, 0, programs::len(program));
        append(program, initial_values);
        append(program, [Insn::Goto { target_pc }]);
    }
}

/// Makes the jump at an address lead to another address.
fn set_target(program: &mut PreparedProgram, jump: usize, address: usize) {
    if let Some(
        Insn::Init { target_pc }
        | Insn::Goto { target_pc }
        | Insn::Eq { target_pc, .. }
        | Insn::Ne { target_pc, .. }
        | Insn::Lt { target_pc, .. }
        | Insn::Le { target_pc, .. }
        | Insn::Gt { target_pc, .. }
        | Insn::Ge { target_pc, .. }
        | Insn::If { target_pc, .. }
        | Insn::IfNot { target_pc, .. }
        | Insn::IsNull { target_pc, .. }
        | Insn::NotNull { target_pc, .. }
        | Insn::SeekGE { target_pc, .. }
        | Insn::SeekLE { target_pc, .. },
    ) = at_mut(program, jump)
    {
        *target_pc = target(address);
    }
}

/// Appends a jump whose target is not known yet, and returns its address for [`land`].
fn forward(program: &mut PreparedProgram, jump: Insn) -> usize {
    append(program, [jump]);
    programs::len(program) - 1
}

/// Makes jumps lead to the next instruction that is appended.
fn land(program: &mut PreparedProgram, jumps: impl IntoIterator<Item = usize>) {
    for jump in jumps {
        set_target(program, jump, programs::len(program));
    }
}

/// The code that a rejected row leads to, and its registers.
struct Skip<'a> {
    index_loop: &'a IndexLoop,
    rejection: &'a Rejection,
    /// The number of rejected rows before the next attempt.
    pause: usize,
    /// The pause that follows an attempt in which no seek was needed.
    next_pause: usize,
    /// The remaining number of seeks that no steps precede.
    direct_seeks: usize,
    /// The first register of the key to seek.
    key: usize,
    /// The rejected row's value in the last column of that key.
    current: usize,
    scratch: usize,
}

impl Skip<'_> {
    /// Returns the register for the last column of the key: the nearest boundary, or NULL if there is none.
    fn nearest(&self) -> usize {
        self.key + self.rejection.column
    }

    fn is_ascending(&self) -> bool {
        self.index_loop.is_ascending(self.rejection.column)
    }

    fn append_to(&self, program: &mut PreparedProgram) {
        let (column, unknown) = (self.rejection.column, target(0));
        let wait = if_positive(self.pause, target(self.index_loop.end));
        append(program, [wait]);
        let prefix = (0..column).map(|at| self.index_loop.read(at, self.key + at));
        append(program, prefix);
        let none = set_null(self.nearest());
        append(program, [self.index_loop.read(column, self.current), none]);
        // NULL is a boundary for every test.
        let mut past_current = vec![forward(program, if_null(self.current, unknown))];
        for boundary in &self.rejection.boundaries {
            self.consider(program, boundary);
        }
        // In descending order, the rows with NULL remain after the last boundary.
        let past_prefix = self
            .is_ascending()
            .then(|| forward(program, if_null(self.nearest(), unknown)));
        let is_on_boundary = Insn::Eq {
            lhs: self.nearest(),
            rhs: self.current,
            target_pc: unknown,
            flags: CmpInsFlags::default().with_affinity(Affinity::Blob),
            collation: self.rejection.key.collation,
        };
        past_current.push(forward(program, is_on_boundary));
        self.advance(program, column + 1, true);
        land(program, past_current);
        self.advance(program, column + 1, false);
        if let Some(jump) = past_prefix {
            land(program, [jump]);
            match column {
                0 => append(program, [goto(self.index_loop.end + 1)]),
                _ => self.advance(program, column, false),
            }
        }
    }

    /// Makes a boundary the nearest, unless the loop has passed it or a nearer one is known.
    fn consider(&self, program: &mut PreparedProgram, boundary: &Boundary) {
        let (value, collation) = (self.scratch, self.rejection.key.collation);
        let (is_ascending, target_pc) = (self.is_ascending(), target(0));
        let mut ignore = Vec::new();
        let affinity = match *boundary {
            Boundary::Value {
                register,
                load,
                affinity,
            } => {
                // The path of this row may have bypassed the load.
                let load = load.and_then(|it| programs::at(program, it)).cloned();
                append(program, load.into_iter().chain([copy(register, value, 1)]));
                affinity
            }
            Boundary::Set { cursor_id } => {
                let current = Bound {
                    register: self.current,
                    count: 1,
                    is_inclusive: true,
                };
                let seek = current.seek(cursor_id, true, is_ascending, 0);
                ignore.push(forward(program, seek));
                append(program, [read_column(cursor_id, 0, value)]);
                Affinity::Blob
            }
        };
        let precedes = |one, other, flags| {
            let (lhs, rhs) = if is_ascending {
                (one, other)
            } else {
                (other, one)
            };
            Insn::Lt {
                lhs,
                rhs,
                target_pc,
                flags,
                collation,
            }
        };
        // The first comparison converts the value in its register, exactly as the test has done.
        let flags = CmpInsFlags::default();
        let is_passed = precedes(
            value,
            self.current,
            flags.with_affinity(affinity).jump_if_null(),
        );
        let is_farther = precedes(self.nearest(), value, flags.with_affinity(Affinity::Blob));
        ignore.extend([forward(program, is_passed), forward(program, is_farther)]);
        append(program, [copy(value, self.nearest(), 1)]);
        land(program, ignore);
    }

    /// Continues the loop with the first row that is beyond the first `num_regs` columns of the key, or equal to them if
    /// `is_inclusive`.
    fn advance(&self, program: &mut PreparedProgram, num_regs: usize, is_inclusive: bool) {
        let IndexLoop {
            cursor_id,
            is_forward,
            start,
            end,
            ..
        } = *self.index_loop;
        let step = programs::len(program) + 2;
        let (is_far, is_near) = (step + 6, step + 8);
        let bound = Bound {
            register: self.key,
            count: num_regs,
            is_inclusive,
        };
        let double = Insn::Add {
            lhs: self.pause,
            rhs: self.pause,
            dest: self.next_pause,
        };
        let block = [
            if_positive(self.direct_seeks, target(is_far)),
            integer(STEPS_BEFORE_SEEK - 1, self.scratch),
            seeks::advance(cursor_id, false, is_forward, false, step + 2),
            goto(end + 1),
            bound.if_reached(cursor_id, is_forward, is_near),
            if_positive(self.scratch, target(step)),
            integer(1, self.next_pause),
            integer(DIRECT_SEEKS, self.direct_seeks),
            bound.seek(cursor_id, true, is_forward, end + 1),
            goto(start),
            copy(self.next_pause, self.pause, 1),
            double,
            goto(start),
        ];
        append(program, block);
    }
}
