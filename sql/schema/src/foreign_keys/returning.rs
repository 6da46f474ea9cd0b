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
use ferrolite_sql_bytecode::verifier::keys;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_runtime::transaction;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::{Connection, LimboError, Register, Value};
use turso_parser::ast::ResolveType;

use super::orphan_queries;

/// The check of a statement that is being retried.
#[derive(Clone)]
struct Check {
    call: Insn,
    covers_deferred: bool,
    /// The tables whose keys it covers.
    tables: Vec<String>,
    /// The text of the statement. Others may be compiled for its recursive triggers.
    sql: String,
}

thread_local! {
    static CHECK: RefCell<Option<Check>> = const { RefCell::new(None) };
}

/// Empties [`CHECK`], also when the engine panics.
struct Retrying;

impl Drop for Retrying {
    fn drop(&mut self) {
        CHECK.take();
    }
}

/// Runs `act`, which compiles and starts a statement. That statement fails if it adds to the orphans that `queries` find
/// for the keys of `tables`.
pub fn with_check<T>(
    connection: &Arc<Connection>,
    (sql, tables): (String, Vec<String>),
    queries: Vec<String>,
    covers_deferred: bool,
    act: impl FnOnce() -> T,
) -> Result<T> {
    let before = orphan_queries::count_rows(&queries, |sql| connection.prepare(sql))?;
    let check = move |connection: &Arc<Connection>, _: &[Register]| {
        let left = orphan_queries::count_rows(&queries, |sql| transaction::part(connection, sql))?;
        if left.exceeds(&before)? {
            return Err(violation());
        }
        Ok(Value::Null)
    };
    // The registers are chosen when the program is edited.
    let call = native::call(connection, "ferrolite_orphans", (0, 0), 0, check)?;
    let _retrying = Retrying;
    CHECK.set(Some(Check {
        call,
        covers_deferred,
        tables,
        sql,
    }));
    Ok(act())
}

fn violation() -> LimboError {
    LimboError::ForeignKeyConstraint("FOREIGN KEY constraint failed".to_owned())
}

pub fn applies() -> bool {
    CHECK.with_borrow(Option::is_some)
}

/// Fails if the check does not cover each table that the finished programs of a statement write to.
pub fn verify(statement: &PreparedProgram) -> Result {
    CHECK.with_borrow(|check| match check {
        Some(check) => keys::verify_counted(statement, &check.tables),
        None => Ok(()),
    })
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let Some(Check {
        mut call,
        covers_deferred,
        sql,
        ..
    }) = CHECK.with_borrow(Clone::clone)
    else {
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
    if program.resolve_type == ResolveType::Fail {
        program.resolve_type = ResolveType::Abort;
    }
    for instruction in programs::instructions_mut(program) {
        match instruction {
            Insn::FkCheck { deferred: false } => {
                is_checked = true;
                *instruction = call.clone();
            }
            Insn::FkCounter { deferred, .. } if covers_deferred || !*deferred => {
                keys::waive(instruction)
            }
            Insn::Halt {
                err_code,
                constraint_info: Some(_),
                ..
            } if *err_code == code::CONSTRAINT_FOREIGNKEY as usize => keys::waive(instruction),
            // The statement would keep its changes without the check.
            Insn::Halt { on_error, .. } | Insn::HaltIfNull { on_error, .. }
                if *on_error == Some(ResolveType::Fail) =>
            {
                *on_error = Some(ResolveType::Abort);
            }
            _ => {}
        }
    }
    if is_checked {
        return Ok(Recognition::Complete);
    }
    // If only its triggers concern keys, a statement has no test before the loop that returns its rows.
    let row = programs::instructions(program).position(|it| matches!(it, Insn::ResultRow { .. }));
    let is_start =
        |address: &usize| matches!(programs::at(program, *address), Some(Insn::Rewind { .. }));
    let Some(start) = (0..row.unwrap_or(0)).rfind(is_start) else {
        return match row.is_none() && program.sql != sql {
            true => Ok(Recognition::Complete),
            // The rows of a view are returned by a later edit, so the violation of the first run stands.
            false => Err(violation()),
        };
    };
    programs::insert_before(program, start, [call])?;
    Ok(Recognition::Complete)
}
