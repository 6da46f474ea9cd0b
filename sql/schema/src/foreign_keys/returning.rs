//! End-of-statement foreign key checks for a statement with RETURNING.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, parent REFERENCES tree(id));
//! DELETE FROM tree RETURNING id;              -- parents go before their children do
//! ```
//!
//! The session cannot check the keys after such a statement, because its rows would already be
//! returned. When it retries the statement, the program therefore ignores violations of immediate keys, and counts the
//! orphans between its last write and its first row. A statement that commits treats deferred keys alike.

use std::cell::RefCell;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::is_called;
use ferrolite_sql_bytecode::native;
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::allocate;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_runtime::transaction;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::{Connection, LimboError, Register, Value};

use super::orphan_queries;

thread_local! {
    /// The call that checks the statement which is being retried, and whether it covers deferred keys.
    static CHECK: RefCell<Option<(Insn, bool)>> = const { RefCell::new(None) };
}

/// Empties [`CHECK`], also when the engine panics.
struct Retrying;

impl Drop for Retrying {
    fn drop(&mut self) {
        CHECK.take();
    }
}

/// Runs `act`, which compiles and starts a statement. That statement fails if it adds to the orphans that `queries` find.
pub fn with_check<T>(
    connection: &Arc<Connection>,
    queries: Vec<String>,
    covers_deferred: bool,
    act: impl FnOnce() -> T,
) -> Result<T> {
    let before = orphan_queries::count_rows(&queries, |sql| connection.prepare(sql))?;
    let check = move |connection: &Arc<Connection>, _: &[Register]| {
        if orphan_queries::count_rows(&queries, |sql| transaction::part(connection, sql))? > before
        {
            let message = "FOREIGN KEY constraint failed".to_owned();
            return Err(LimboError::ForeignKeyConstraint(message));
        }
        Ok(Value::Null)
    };
    // The registers are chosen when the program is edited.
    let call = native::call(connection, "ferrolite_orphans", (0, 0), 0, check)?;
    let _retrying = Retrying;
    CHECK.set(Some((call, covers_deferred)));
    Ok(act())
}

pub fn applies() -> bool {
    CHECK.with_borrow(Option::is_some)
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let Some((mut call, covers_deferred)) = CHECK.with_borrow(Clone::clone) else {
        return Ok(Recognition::Complete);
    };
    if let Insn::Function {
        start_reg, dest, ..
    } = &mut call
    {
        *dest = allocate(program, 1);
        *start_reg = *dest;
    }
    let mut is_checked = is_called(program);
    for instruction in programs::instructions_mut(program) {
        *instruction = match instruction {
            Insn::FkCheck { deferred: false } => {
                is_checked = true;
                call.clone()
            }
            Insn::FkCounter { deferred, .. } if covers_deferred || !*deferred => Insn::Noop,
            Insn::Halt {
                err_code,
                constraint_info: Some(_),
                ..
            } if *err_code == code::CONSTRAINT_FOREIGNKEY as usize => Insn::Noop,
            _ => continue,
        };
    }
    Ok(Recognition::complete_if(is_checked))
}
