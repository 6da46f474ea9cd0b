//! Generates the instructions that bound a sort.

use ferrolite_sql_bytecode::instructions::{
    add_cursor, compare_keys, copy, if_false, if_null, if_positive, if_true, integer, jump,
    key_info, read_column,
};
use ferrolite_sql_bytecode::programs::{self, allocate, goto, target};
use ferrolite_sql_bytecode::{
    Affinity, CmpInsFlags, CursorType, Insn, PreparedProgram, SorterOpenData, native,
};
use ferrolite_sql_functions::top_n::{BATCH, HOLD};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::Func;
use limbo_core::schema::PseudoCursorType;
use turso_parser::ast::SortOrder;

use super::first_key::FirstKey;
use super::sort::Sort;
use crate::index_order::partial_sort::Exit;

/// The first rows are sorted without any test, so that a small sort costs almost nothing more.
const UNTESTED_ROWS: i64 = 16;

/// The registers of a bounded sort. N is LIMIT plus OFFSET.
pub(super) struct Emitter<'a> {
    sort: &'a Sort,
    /// The remaining [`UNTESTED_ROWS`].
    untested: usize,
    /// A record that is moved between the sorters. The register before it is the first argument of [`BATCH`].
    record: usize,
    /// The rows until the bound is known, and then until the next truncation. NULL before the first tested row.
    countdown: usize,
    /// Whether the bound is known.
    has_bound: usize,
    /// The first key of the bound, or NULL until it is known.
    first_bound: usize,
    /// The first of the keys of the bound: N rows of the sorter do not sort after it.
    bound: usize,
}

impl<'a> Emitter<'a> {
    pub(super) fn new(program: &mut PreparedProgram, sort: &'a Sort) -> Self {
        let state = allocate(program, 3);
        Self {
            sort,
            untested: allocate(program, 1),
            record: allocate(program, 2) + 1,
            countdown: state,
            has_bound: state + 1,
            first_bound: state + 2,
            bound: allocate(program, sort.keys.len()),
        }
    }

    /// Resets the state whenever the query starts. A subquery may run many times. If a loop `has_exit`, the bound is
    /// needed as early as possible.
    pub(super) fn reset(&self, program: &mut PreparedProgram, has_exit: bool) -> Result {
        let reset = [
            integer(if has_exit { 0 } else { UNTESTED_ROWS }, self.untested),
            Insn::Null {
                dest: self.countdown,
                dest_end: Some(self.first_bound),
            },
        ];
        programs::insert_before(program, self.sort.start, reset)
    }

    /// Ends a loop that returns rows in the order of the leading keys, once they sort after the bound's.
    pub(super) fn end_loop(&self, program: &mut PreparedProgram, exit: &Exit) -> Result {
        exit.edit(program, &self.sort.sorter, self.has_bound, self.bound)
    }

    /// Skips a row of the first key's table if that key sorts after the bound's. NULL on either side skips nothing.
    pub(super) fn filter_first_key(&self, program: &mut PreparedProgram, key: FirstKey) -> Result {
        let Some(&(order, collation, _)) = self.sort.sorter.order_collations_nulls.first() else {
            return Ok(());
        };
        let (lhs, rhs) = match order {
            SortOrder::Asc => (self.sort.keys.start, self.first_bound),
            SortOrder::Desc => (self.first_bound, self.sort.keys.start),
        };
        let test = Insn::Gt {
            lhs,
            rhs,
            target_pc: target(key.skip),
            flags: CmpInsFlags::default().with_affinity(Affinity::Blob),
            collation,
        };
        programs::insert_before(program, key.position, key.load.into_iter().chain([test]))
    }

    /// Skips a row that does not sort before the bound. For any other row, updates the bound. `call` is any function call.
    pub(super) fn filter(&self, program: &mut PreparedProgram, call: &Insn) -> Result {
        let filter = self.sort.filter;
        // Each block jumps only to itself and to the blocks that were appended before it.
        let admit = self.sort.vacate_filter(program)?;
        let truncate = self.truncate(program, admit, call);
        let test = self.test_row(program, admit, truncate);
        let entry = self.find_bound(program, admit, test, call);
        let first = if_positive(self.untested, target(admit));
        programs::replace(program, filter, first)?;
        programs::replace(program, filter + 1, goto(entry)).map(drop)
    }

    /// Makes the bound the last of N rows. Returns the address of the block, as do the next functions.
    fn find_bound(
        &self,
        program: &mut PreparedProgram,
        admit: usize,
        test: usize,
        call: &Insn,
    ) -> usize {
        let start = programs::len(program);
        let (first, take, count, found) = (start + 4, start + 6, start + 7, start + 9);
        let block = [
            if_true(self.has_bound, target(test)),
            if_null(self.countdown, target(first)),
            self.compare(),
            jump(count, count, take),
            self.hold(call),
            copy(self.sort.wanted, self.countdown, 1),
            copy(self.sort.keys.start, self.bound, self.sort.keys.len()),
            count_down(self.countdown, found),
            goto(admit),
            integer(1, self.has_bound),
            integer(1, self.countdown),
            copy(self.bound, self.first_bound, 1),
            goto(admit),
        ];
        programs::append(program, block);
        start
    }

    /// A row that ties with the bound is skipped, because the sort is stable.
    fn test_row(&self, program: &mut PreparedProgram, admit: usize, truncate: usize) -> usize {
        let start = programs::len(program);
        let skip = self.sort.insert + 1;
        let block = [
            self.compare(),
            jump(start + 2, skip, skip),
            count_down(self.countdown, truncate),
            goto(admit),
        ];
        programs::append(program, block);
        start
    }

    /// Returns the instructions that set the number of rows until the next truncation.
    fn plan_batch(&self, call: &Insn) -> [Insn; 2] {
        let wanted = self.record - 1;
        [
            copy(self.sort.wanted, wanted, 1),
            self.call(call, BATCH, wanted, 2),
        ]
    }

    /// Returns the instruction that keeps the sorter in memory, and sets the countdown to 0 if that is not possible.
    fn hold(&self, call: &Insn) -> Insn {
        self.call(call, HOLD, self.sort.wanted, 1)
    }

    /// Turns any call into one of a function whose result is the countdown.
    fn call(&self, call: &Insn, function: &str, first: usize, count: usize) -> Insn {
        let function = Func::Dialect(function.to_owned());
        native::call_like(call, function, (first, count), self.countdown)
    }

    /// Keeps the first N rows, and makes the last of them the bound. A sorter cannot delete rows, so they are moved to a
    /// second one and back. On disk that could cost more than it saves, so a sorter that outgrows its memory keeps its bound
    /// and its rows: the countdown is then negative, and never ends.
    fn truncate(&self, program: &mut PreparedProgram, done: usize, call: &Insn) -> usize {
        let (main, keys) = (self.sort.sorter.cursor_id, self.sort.keys.len());
        let spare = add_cursor(program, CursorType::Sorter);
        let row = PseudoCursorType { column_count: keys };
        let row = add_cursor(program, CursorType::Pseudo(row));
        let open = |cursor_id| Insn::SorterOpen {
            data: Box::new(SorterOpenData {
                cursor_id,
                ..self.sort.sorter.clone()
            }),
        };
        let move_rows = |program: &mut PreparedProgram, from, to| {
            let start = programs::len(program);
            let (body, end) = (start + 3, start + 7);
            let block = [
                open(to),
                copy(self.sort.wanted, self.countdown, 1),
                Insn::SorterSort {
                    cursor_id: from,
                    pc_if_empty: target(end),
                },
                Insn::SorterData {
                    cursor_id: from,
                    dest_reg: self.record,
                    pseudo_cursor: row,
                },
                Insn::SorterInsert {
                    cursor_id: to,
                    record_reg: self.record,
                },
                count_down(self.countdown, end),
                Insn::SorterNext {
                    cursor_id: from,
                    pc_if_next: target(body),
                },
            ];
            programs::append(program, block);
        };
        let start = programs::len(program);
        let open_row = Insn::OpenPseudo {
            cursor_id: row,
            content_reg: self.record,
            num_fields: keys,
        };
        let is_on_disk = if_false(self.countdown, target(done));
        programs::append(program, [self.hold(call), is_on_disk, open_row]);
        move_rows(program, main, spare);
        move_rows(program, spare, main);
        let bound = (0..keys).map(|column| read_column(row, column, self.bound + column));
        let end = [
            copy(self.bound, self.first_bound, 1),
            Insn::Close { cursor_id: spare },
            goto(done),
        ];
        programs::append(program, bound.chain(self.plan_batch(call)).chain(end));
        start
    }

    /// Compares the keys of the row with the bound, as the sorter does.
    fn compare(&self) -> Insn {
        let keys = key_info(&self.sort.sorter);
        compare_keys(self.sort.keys.start, self.bound, keys)
    }
}

fn count_down(reg: usize, at_zero: usize) -> Insn {
    Insn::DecrJumpZero {
        reg,
        target_pc: target(at_zero),
    }
}
