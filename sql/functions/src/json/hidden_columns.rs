//! The hidden columns `json` and `root` of `json_each()` and `json_tree()`, which return the function's arguments.
//!
//! The engine returns NULL for both. The arguments are therefore saved when the scan begins, and read from there.

use ferrolite_sql_bytecode::instructions::{copy, if_null, numbered};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};

use crate::arguments::Result;
use crate::guards::reads_json;

/// A column that is NULL only in the row that an outer join adds.
const TYPE: usize = 2;
/// The first hidden column.
const JSON: usize = 8;

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    let instructions = numbered(program);
    let reads = instructions.filter_map(|(address, instruction)| match *instruction {
        Insn::VColumn {
            cursor_id,
            column: column @ JSON..,
            dest,
        } if reads_json(program, cursor_id) => Some((address, cursor_id, column - JSON, dest)),
        _ => None,
    });
    for (address, cursor_id, argument, dest) in reads.collect::<Vec<_>>() {
        let saved = programs::allocate(program, 1);
        save(program, cursor_id, argument, saved)?;
        programs::replace(program, address, programs::goto(programs::len(program)))?;
        let read = [
            Insn::VColumn {
                cursor_id,
                column: TYPE,
                dest,
            },
            if_null(dest, programs::target(address + 1)),
            copy(saved, dest, 1),
            programs::goto(address + 1),
        ];
        programs::append(program, read);
    }
    Ok(())
}

/// Copies an argument to the register `saved` before each scan of a cursor. The default root is `$`.
fn save(program: &mut PreparedProgram, cursor: usize, argument: usize, saved: usize) -> Result {
    let instructions = numbered(program);
    let scans = instructions.filter_map(|(address, instruction)| match *instruction {
        Insn::VFilter {
            cursor_id,
            args_reg,
            arg_count,
            ..
        } if cursor_id == cursor => Some((address, (argument < arg_count).then_some(args_reg))),
        _ => None,
    });
    let scans: Vec<_> = scans.collect();
    Recognition::complete_if(!scans.is_empty()).require(&"the rule for hidden JSON columns")?;
    for (address, arguments) in scans {
        let instruction = match arguments {
            Some(first) => copy(first + argument, saved, 1),
            None => Insn::String8 {
                value: "$".to_owned(),
                dest: saved,
            },
        };
        programs::insert_before(program, address, [instruction])?;
    }
    Ok(())
}
