//! Reading the old value of a foreign key or a parent key computes no other generated column.
//!
//! ```sql
//! CREATE TABLE child(doc, kind AS (doc ->> 'kind'), name, title AS (name || '!'), p REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
//! UPDATE child SET p = 1;
//! ```
//!
//! The engine reads only the columns that the key needs, but then computes all generated columns. It keeps every other
//! column in register 0, so they receive each other's values, and `->>` fails with `malformed JSON`. The calls that
//! depend on that register are removed.
//!
//! A key that is generated from another generated column really needs the register. The statement is rejected if a third
//! generated column could overwrite it.

use std::collections::HashMap;

use ferrolite_sql_bytecode::instructions::{numbered, set_null};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::verifier::Operands;
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::{Result, refuse};

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(|it| matches!(it, Insn::Copy { src_reg: 0, .. }))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if !applies(program) {
        return Ok(Recognition::Complete);
    }
    let operands = Operands::of(program);
    // A run is a sequence of instructions that only compute. Each register that depends on register 0 has that of its value.
    let (mut run, mut runs) = (0_usize, HashMap::new());
    let mut calls = Vec::new();
    for (address, instruction) in numbered(program) {
        run += usize::from(
            operands.uses_cursor(address) || matches!(instruction, Insn::Program { .. }),
        );
        let mut is_dependent = false;
        for register in operands.read_at(address) {
            match runs.get(&register) {
                _ if register == 0 => is_dependent |= !operands.uses_cursor(address),
                Some(own) if *own != run => return check_chain(program),
                known => is_dependent |= known.is_some(),
            }
        }
        if is_dependent {
            runs.extend(operands.written_at(address).map(|it| (it, run)));
            if let Insn::Function { dest, .. } = *instruction {
                calls.push((address, dest));
            }
        }
    }
    for (address, dest) in calls {
        programs::replace(program, address, set_null(dest))?;
    }
    Ok(Recognition::Complete)
}

fn check_chain(program: &PreparedProgram) -> Result<Recognition> {
    for cursor in programs::cursors(program) {
        if let CursorType::BTreeTable(table) = cursor
            && table
                .columns()
                .iter()
                .filter(|it| it.is_generated())
                .count()
                > 2
        {
            return refuse(format!(
                "cannot check a foreign key whose column is generated from another generated column, because {} has \
                 more than two generated columns; define the key's column by ordinary columns only",
                table.name
            ));
        }
    }
    Ok(Recognition::Complete)
}
