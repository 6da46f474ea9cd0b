//! `RAISE(IGNORE)` does not discard the violations that its trigger has counted.
//!
//! ```sql
//! CREATE TRIGGER g AFTER INSERT ON t BEGIN DELETE FROM parent; SELECT RAISE(IGNORE); END;
//! ```
//!
//! The engine tests the count of a trigger only at its regular end. It is therefore also tested before each IGNORE. As
//! after the regular test, the session determines whether a later row would have resolved the violation.

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::verifier::keys;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::Result;

pub fn applies(program: &PreparedProgram) -> bool {
    keys::has_count(program) && programs::instructions(program).any(keys::ignores)
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if applies(program) {
        let exits = numbered(program).filter(|(_, it)| keys::ignores(it));
        for address in exits.map(|it| it.0).collect::<Vec<_>>() {
            programs::insert_before(program, address, [Insn::FkCheck { deferred: false }])?;
        }
    }
    Ok(Recognition::Complete)
}
