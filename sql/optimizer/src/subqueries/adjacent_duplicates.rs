//! `IN (SELECT x …)` over an index on `x` skips a value that equals the previous one.
//!
//! ```sql
//! SELECT id FROM shelf WHERE id NOT IN (SELECT shelf FROM book WHERE shelf IS NOT NULL)
//! ```
//!
//! The engine inserts every value into an ephemeral index, although equal values arrive one after another. After it has
//! inserted a value, the edited program advances until it reads another one, and continues the loop with that row.

use ferrolite_sql_bytecode::instructions::{index_of, numbered, read_column};
use ferrolite_sql_bytecode::probes::holds_rows;
use ferrolite_sql_bytecode::programs::{self, at, goto, target};
use ferrolite_sql_bytecode::{CmpInsFlags, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

/// A loop that ends by inserting the first column of an index. Its last four instructions read the value, make a record,
/// insert it, and advance.
struct Loop {
    /// The address of the instruction that advances.
    end: usize,
    cursor_id: usize,
    /// Jumps if the register `rhs`, which is not set yet, equals the value.
    compare: Insn,
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    loops(program).next().is_some()
}

fn loops(program: &PreparedProgram) -> impl Iterator<Item = Loop> {
    numbered(program).filter_map(|(end, instruction)| {
        let &Insn::Next {
            cursor_id,
            pc_if_next,
            ..
        } = instruction
        else {
            return None;
        };
        let start = programs::address(pc_if_next)?;
        // The duplicates could continue far beyond the end of a range.
        if matches!(at(program, start)?, Insn::IdxGT { .. } | Insn::IdxGE { .. }) {
            return None;
        }
        let index = index_of(program, cursor_id)?;
        let value = match *at(program, end.checked_sub(3)?)? {
            Insn::Column {
                cursor_id: read,
                column: 0,
                dest,
                ..
            } if read == cursor_id => dest,
            _ => return None,
        };
        let collation = match (at(program, end - 2)?, at(program, end - 1)?) {
            (
                &Insn::MakeRecord {
                    start_reg,
                    count: 1,
                    ..
                },
                &Insn::IdxInsert { cursor_id: set, .. },
            ) if start_reg as usize == value => {
                let set = index_of(program, set).filter(|it| holds_rows(it))?;
                set.columns.first()?.collation
            }
            _ => return None,
        };
        let compare = Insn::Eq {
            lhs: value,
            rhs: value,
            target_pc: target(end),
            flags: CmpInsFlags::default().null_eq(),
            collation,
        };
        let is_unique = index.unique && index.columns.len() == 1;
        (!is_unique && !index.ephemeral).then_some(Loop {
            end,
            cursor_id,
            compare,
        })
    })
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for found in loops(program).collect::<Vec<_>>() {
        let Loop {
            end,
            cursor_id,
            mut compare,
        } = found;
        let Some(mut advance) = at(program, end).cloned() else {
            continue;
        };
        let (next, detour) = (programs::allocate(program, 1), programs::len(program));
        let skip = detour + 1;
        // A row that WHERE rejects has inserted nothing, so it takes the old path.
        let add = programs::replace(program, end - 1, goto(detour))?;
        let mut start = target(end);
        if let Insn::Next { pc_if_next, .. } = &mut advance {
            start = std::mem::replace(pc_if_next, target(skip + 2));
        }
        if let Insn::Eq { rhs, target_pc, .. } = &mut compare {
            (*rhs, *target_pc) = (next, target(skip));
        }
        let read = read_column(cursor_id, 0, next);
        let differs = Insn::Goto { target_pc: start };
        programs::append(
            program,
            [add, advance, goto(end + 1), read, compare, differs],
        );
    }
    Ok(())
}
