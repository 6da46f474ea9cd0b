//! The default that REPLACE substitutes for NULL is converted to the type of a STRICT column, and checked.
//!
//! ```sql
//! CREATE TABLE t(n INT NOT NULL DEFAULT '5', kind TEXT AS (typeof(n))) STRICT;
//! REPLACE INTO t VALUES (NULL);               -- 5, 'integer'
//! ```
//!
//! If a table has generated columns or BEFORE triggers, the engine checks the row first. That check is repeated.

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::Result;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    unchecked_defaults(program).next().is_some()
}

/// Finds the ends of the substitutions that follow the type check of their row, each with that check.
fn unchecked_defaults(program: &PreparedProgram) -> impl Iterator<Item = (usize, Insn)> {
    numbered(program).filter_map(|(start, instruction)| {
        let &Insn::NotNull { reg, target_pc } = instruction else {
            return None;
        };
        let end = programs::address(target_pc)?;
        if !matches!(*programs::at(program, end)?, Insn::HaltIfNull { target_reg, .. } if target_reg == reg) {
            return None;
        }
        let check = programs::instructions(program).take(start).find(|it| {
            matches!(**it, Insn::TypeCheck { start_reg, count, .. } if (start_reg..start_reg + count).contains(&reg))
        })?;
        Some((end, check.clone()))
    })
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for (end, check) in unchecked_defaults(program).collect::<Vec<_>>() {
        programs::insert_before(program, end, [check])?;
    }
    Ok(Recognition::Complete)
}
