//! An uncorrelated subquery of an upsert is evaluated once, when its value is first needed.
//!
//! ```sql
//! INSERT INTO t VALUES (1, 0), (2, 0) ON CONFLICT DO UPDATE SET v = (SELECT max(v) + 1 FROM t)    -- one value
//! ```
//!
//! Such a subquery [has become a function call](crate::compat::upsert_subquery), which the engine would run for each
//! row. The program keeps its first result in a register instead.

use ferrolite_sql_bytecode::instructions::copy;
use ferrolite_sql_bytecode::programs::{self, goto, instructions, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::engine::subquery::UNCORRELATED;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::Func;

/// Returns the register of the result, if an instruction runs an uncorrelated query.
fn result(instruction: &Insn) -> Option<usize> {
    match instruction {
        Insn::Function { func, dest, .. } => {
            matches!(&func.func, Func::Dialect(name) if name == UNCORRELATED).then_some(*dest)
        }
        _ => None,
    }
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    instructions(program).any(|it| result(it).is_some())
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let calls = instructions(program).enumerate();
    let calls = calls.filter_map(|(address, it)| Some((address, result(it)?)));
    for (address, result) in calls.collect::<Vec<_>>() {
        let (start, saved) = (programs::len(program), programs::allocate(program, 1));
        let block = [
            Insn::Once {
                target_pc_when_reentered: target(start + 3),
            },
            programs::replace(program, address, goto(start))?,
            copy(result, saved, 1),
            copy(saved, result, 1),
            goto(address + 1),
        ];
        programs::append(program, block);
    }
    Ok(Recognition::Complete)
}
