//! Returns rows before their loop has ended, if the outermost loop provides the [leading keys](Exit) in order.
//!
//! If it provides all keys, each row goes straight to the output loop. Otherwise a sort without a limit returns its rows
//! whenever the leading keys change, so that its reader can stop it early.

use ferrolite_sql_bytecode::instructions::{
    compare_keys, copy, if_false, if_positive, integer, jump, key_info,
};
use ferrolite_sql_bytecode::programs::{self, allocate, goto, target};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

use super::flow::Flow;
use super::sort::Sort;
use crate::index_order::partial_sort::Exit;

pub(super) struct Stream<'a> {
    exit: &'a Exit,
    /// The `OpenPseudo` through which the output loop reads a record.
    open: Insn,
    /// The address of `SorterSort`.
    first: usize,
    /// The register of OFFSET.
    offset: Option<usize>,
    /// The address of `SorterData`.
    data: usize,
}

impl<'a> Stream<'a> {
    pub(super) fn of(flow: &Flow<'_>, sort: &Sort, exit: &'a Exit) -> Option<Self> {
        // Only the outermost loop is directly followed by the output loop.
        let (open, first) = (flow.at(exit.loop_end())?, exit.loop_end() + 1);
        let offset = match *flow.at(first + 1)? {
            Insn::IfPos { reg, .. } => Some(reg),
            _ => None,
        };
        let data = first + 1 + usize::from(offset.is_some());
        let is_expected = matches!(
            (open, flow.at(first)?, flow.at(data)?, flow.at(sort.insert)?),
            (
                Insn::OpenPseudo { content_reg, .. },
                Insn::SorterSort { cursor_id, .. },
                Insn::SorterData { .. },
                Insn::SorterInsert { record_reg, .. },
            ) if content_reg == record_reg && *cursor_id == exit.sorter
        );
        let stream = Self {
            exit,
            open: open.clone(),
            first,
            offset,
            data,
        };
        let applies = exit.sorter == sort.sorter.cursor_id
            && (sort.is_unlimited || stream.has_all_keys(sort));
        (is_expected && applies).then_some(stream)
    }

    fn has_all_keys(&self, sort: &Sort) -> bool {
        self.exit.keys().len() == sort.keys.len()
    }

    /// Returns the address of the exit, if that remains in use.
    pub(super) fn edit(self, program: &mut PreparedProgram, sort: &Sort) -> Result<Option<usize>> {
        if self.has_all_keys(sort) {
            self.bypass_sorter(program, sort)?;
            return Ok(None);
        }
        let address = self.exit.address();
        self.sort_in_blocks(program, sort)?;
        Ok(Some(address))
    }

    fn bypass_sorter(self, program: &mut PreparedProgram, sort: &Sort) -> Result {
        let next_row = sort.insert + 1;
        programs::insert_before(program, sort.start, [self.open])?;
        programs::replace(program, sort.insert, goto(self.data + 1))?;
        programs::replace(program, sort.end, goto(next_row))?;
        programs::replace(program, self.first, goto(sort.end + 1))?;
        if let Some(offset) = self.offset {
            let rest = sort.vacate_filter(program)?;
            let skip = if_positive(offset, target(next_row));
            programs::replace(program, sort.filter, skip)?;
            programs::replace(program, sort.filter + 1, goto(rest))?;
        }
        Ok(())
    }

    fn sort_in_blocks(self, program: &mut PreparedProgram, sort: &Sort) -> Result {
        let (call, keys) = (self.exit.address(), self.exit.keys());
        let [is_first, continues, previous] =
            [1, 1, keys.len()].map(|count| allocate(program, count));
        let reset = [self.open, integer(1, is_first), integer(0, continues)];
        programs::insert_before(program, sort.start, reset)?;
        let start = programs::len(program);
        let (output, next, reopen, save) = (start + 3, start + 6, start + 8, start + 10);
        let mut key_info = key_info(&sort.sorter);
        key_info.truncate(keys.len());
        programs::replace(program, call, goto(start))?;
        let block = [
            if_positive(is_first, target(save)),
            compare_keys(keys.start, previous, key_info),
            jump(output, call + 2, output),
            integer(1, continues),
            Insn::SorterSort {
                cursor_id: sort.sorter.cursor_id,
                pc_if_empty: target(reopen),
            },
            goto(self.first + 1),
            programs::replace(program, sort.end, goto(next))?,
            if_false(continues, target(sort.end + 1)),
            integer(0, continues),
            Insn::SorterOpen {
                data: Box::new(sort.sorter.clone()),
            },
            copy(keys.start, previous, keys.len()),
            goto(call + 2),
        ];
        programs::append(program, block);
        Ok(())
    }
}
