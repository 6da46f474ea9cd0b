//! End-of-statement foreign key checks for a statement with RETURNING.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, parent REFERENCES tree(id));
//! DELETE FROM tree RETURNING id;              -- parents go before their children do
//! ```
//!
//! The [session](crate::session) cannot check the keys after such a statement, because its rows would already be
//! returned. When it retries the statement, the program therefore ignores violations of immediate keys, and counts the
//! orphans between its last write and its first row. A statement that commits treats deferred keys alike.

use std::cell::RefCell;
use std::sync::Arc;

use limbo_core::native_ext::{FunctionArity, ScalarCall, ScalarFunction};
use limbo_core::types::IOResultOr;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{
    Connection, ExternalFunc, Func, IOResult, LimboError, PreparedProgram, Register, Value,
};

use super::orphan_queries;
use crate::ast::visit::Result;
use crate::engine::instructions::is_called;
use crate::engine::programs::allocate;
use crate::engine::recognition::Recognition;
use crate::error::code;
use crate::{functions, transaction};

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

/// A function that fails if its queries find more orphans than before the statement.
#[derive(Debug, Clone)]
struct Check {
    queries: Vec<String>,
    before: i64,
}

impl ScalarFunction for Check {
    type Call = Self;

    fn create_call(&self) -> Result<Self> {
        Ok(self.clone())
    }
}

impl ScalarCall for Check {
    fn step(&mut self, connection: &Arc<Connection>, _: &[Register]) -> IOResultOr<Value> {
        let prepare = |sql: &str| transaction::part(connection, sql);
        if orphan_queries::count_rows(&self.queries, prepare)? > self.before {
            let message = "FOREIGN KEY constraint failed".to_owned();
            return Err(LimboError::ForeignKeyConstraint(message).into());
        }
        Ok(IOResult::Done(Value::Null))
    }
}

/// Runs `act`, which compiles and starts a statement. That statement fails if it adds to the orphans that `queries` find.
pub(crate) fn with_check<T>(
    connection: &Arc<Connection>,
    queries: Vec<String>,
    covers_deferred: bool,
    act: impl FnOnce() -> T,
) -> Result<T> {
    let before = orphan_queries::count_rows(&queries, |sql| connection.prepare(sql))?;
    let check = Check { queries, before };
    let name = "ferrolite_orphans".to_owned();
    let check = ExternalFunc::new_native_scalar(name, FunctionArity::Variadic, false, check)?;
    let mut call = functions::call_template(connection)?.clone();
    if let Insn::Function { func, .. } = &mut call {
        func.func = Func::External(Arc::new(check));
    }
    let _retrying = Retrying;
    CHECK.set(Some((call, covers_deferred)));
    Ok(act())
}

pub(crate) fn applies() -> bool {
    CHECK.with_borrow(Option::is_some)
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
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
    for (instruction, _) in &mut program.insns {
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
