//! A multi-index OR under a LIMIT returns each row as soon as one of its searches finds it, as in SQLite.
//!
//! ```sql
//! SELECT * FROM post WHERE state = 'open' OR author = 7 LIMIT 10
//! ```
//!
//! The engine collects the rowids of all searches in a set, and then runs the body of the loop for each. The program is
//! edited to call the body for each rowid that is new to the set. A statement that writes is not edited, because its
//! searches must not see its changes.

use ferrolite_sql_bytecode::instructions::{copy, numbered, set_null};
use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::{BranchOffset, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

/// The loop of a multi-index OR.
struct Union {
    rowset_reg: usize,
    /// The address at which the set is cleared.
    start: usize,
    /// For each search, the address at which it adds a rowid, and the register of that rowid.
    additions: Vec<(usize, usize)>,
    /// The address that reads the next rowid from the set. The body follows it.
    read: usize,
    dest_reg: usize,
    exit: BranchOffset,
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    program.readonly && unions(program).next().is_some()
}

fn unions(program: &PreparedProgram) -> impl Iterator<Item = Union> {
    numbered(program).filter_map(|(read, instruction)| {
        let Insn::RowSetRead {
            rowset_reg,
            pc_if_empty: exit,
            dest_reg,
        } = *instruction
        else {
            return None;
        };
        let mut body = (read..programs::address(exit)?).filter_map(|at| programs::at(program, at));
        body.find(|it| matches!(it, Insn::DecrJumpZero { .. }))?;
        let mut additions = Vec::new();
        for at in (0..read).rev() {
            match *programs::at(program, at)? {
                Insn::Null {
                    dest,
                    dest_end: None,
                } if dest == rowset_reg => {
                    return Some(Union {
                        rowset_reg,
                        start: at,
                        additions,
                        read,
                        dest_reg,
                        exit,
                    });
                }
                Insn::RowSetAdd {
                    rowset_reg: set,
                    value_reg,
                } if set == rowset_reg => additions.push((at, value_reg)),
                // An intersection, or an instruction that another rule has moved.
                Insn::RowSetTest { .. } => return None,
                Insn::Goto { target_pc } if programs::address(target_pc)? > read => return None,
                _ => {}
            }
        }
        None
    })
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for union in unions(program).collect::<Vec<_>>() {
        // It is NULL outside of the body, so the last search falls through to the exit.
        let return_reg = programs::allocate(program, 1);
        let leave = || set_null(return_reg);
        programs::insert_before(program, union.start, [leave()])?;
        // A search finds each rowid once, so it needs to test only those of other batches.
        for (batch, &(at, value_reg)) in (1..).zip(&union.additions) {
            programs::divert(program, at)?;
            let call = [
                Insn::RowSetTest {
                    rowset_reg: union.rowset_reg,
                    pc_if_found: target(at + 1),
                    value_reg,
                    batch,
                },
                copy(value_reg, union.dest_reg, 1),
                Insn::Gosub {
                    target_pc: target(union.read + 1),
                    return_reg,
                },
                leave(),
                goto(at + 1),
            ];
            programs::append(program, call);
        }
        programs::divert(program, union.read)?;
        let resume = Insn::Return {
            return_reg,
            can_fallthrough: true,
        };
        let target_pc = union.exit;
        programs::append(program, [resume, Insn::Goto { target_pc }]);
    }
    Ok(())
}
