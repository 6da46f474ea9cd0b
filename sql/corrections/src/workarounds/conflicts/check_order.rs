//! A conflict of the rowid is resolved before the types of a STRICT table are checked.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY, n INT) STRICT;
//! INSERT OR FAIL INTO t VALUES (1, 1), (1, 'a');      -- keeps the first row
//! ```
//!
//! The engine checks the types first, which aborts the statement. Unless the conflict would abort it too, the rowid is
//! therefore also looked up before that. With CHECK constraints or generated columns, SQLite has the engine's order.

use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::ResolveType;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    early_checks(program).next().is_some()
}

/// Finds the pairs of type checks that directly precede such a lookup, each with that lookup.
fn early_checks(program: &PreparedProgram) -> impl Iterator<Item = (usize, Insn)> {
    (0..programs::len(program)).filter_map(|start| {
        let at = |offset: usize| programs::at(program, start + offset);
        let (Insn::TypeCheck { .. }, Insn::TypeCheck { .. }, lookup @ Insn::NotExists { .. }) =
            (at(0)?, at(1)?, at(2)?)
        else {
            return None;
        };
        let is_resolved = match at(3)? {
            Insn::Goto { .. } => true,
            Insn::Halt { on_error, .. } => {
                on_error.unwrap_or(program.resolve_type) != ResolveType::Abort
            }
            Insn::Copy { .. } => at(4).is_some_and(|it| does_nothing(program, it)),
            _ => false,
        };
        is_resolved.then(|| (start, lookup.clone()))
    })
}

/// Whether an instruction jumps to a last clause DO NOTHING, which the engine also uses for OR IGNORE with several rows.
fn does_nothing(program: &PreparedProgram, instruction: &Insn) -> bool {
    let jump = |instruction: &Insn| match *instruction {
        Insn::Goto { target_pc } => programs::address(target_pc),
        _ => None,
    };
    jump(instruction)
        .is_some_and(|clause| programs::at(program, clause).and_then(jump) == Some(clause + 1))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for (start, mut lookup) in early_checks(program).collect::<Vec<_>>() {
        if let Insn::NotExists { target_pc, .. } = &mut lookup {
            *target_pc = target(programs::len(program) + 2);
        }
        programs::insert_before(program, start, [lookup, goto(start + 3)])?;
    }
    Ok(Recognition::Complete)
}
