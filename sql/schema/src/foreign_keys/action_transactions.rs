//! A statement begins a transaction in each database that the triggers of its foreign key actions use.
//!
//! ```sql
//! CREATE TEMP TABLE child(p REFERENCES parent ON DELETE CASCADE);
//! CREATE TEMP TRIGGER r AFTER DELETE ON child BEGIN INSERT INTO main.log VALUES (OLD.p); END;
//! DELETE FROM temp.parent;                    -- writes to the main database too
//! ```
//!
//! The engine passes the databases of a trigger on to the program that calls it, but not those of an action. The
//! trigger then changes pages outside a write transaction. They are not committed, and the next rollback discards them.

use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::{Connection, LimboError, MAIN_DB_ID, TEMP_DB_ID};

/// The databases, in the order in which their transactions begin.
const DATABASES: [(usize, &str); 2] = [(MAIN_DB_ID, "main"), (TEMP_DB_ID, "temp")];

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Access {
    None,
    Read,
    Write,
}

/// Returns how a program itself uses a database.
fn declared(program: &PreparedProgram, database: usize) -> Access {
    if program.write_databases.get(database) {
        Access::Write
    } else if program.read_databases.get(database) {
        Access::Read
    } else {
        Access::None
    }
}

/// Returns how the called programs use a database, if that is more than the statement declares.
fn undeclared(statement: &PreparedProgram, database: usize) -> Option<Access> {
    [Access::Write, Access::Read].into_iter().find(|&access| {
        access > declared(statement, database)
            && programs::any(statement, &|it| declared(it, database) == access)
    })
}

pub fn applies(statement: &PreparedProgram) -> bool {
    let mut databases = DATABASES.into_iter();
    !statement.write_databases.is_empty()
        && databases.any(|(database, _)| undeclared(statement, database).is_some())
}

pub fn edit(statement: &mut PreparedProgram, connection: &Arc<Connection>) -> Result<Recognition> {
    let (start, write_mode) = numbered(statement)
        .find_map(|(address, instruction)| match *instruction {
            Insn::Transaction { db, tx_mode, .. } if statement.write_databases.get(db) => {
                Some((address, tx_mode))
            }
            _ => None,
        })
        .ok_or_else(no_transaction)?;
    let mut transactions = Vec::new();
    for (database, name) in DATABASES {
        let access = undeclared(statement, database);
        let mut begin = match (transaction(statement, database), access) {
            (Some(address), _) => programs::replace(statement, address, Insn::Noop)?,
            (None, Some(_)) => read_transaction(connection, database, name)?,
            (None, None) => continue,
        };
        match (access, &mut begin) {
            (Some(Access::Write), Insn::Transaction { tx_mode, .. }) => {
                *tx_mode = write_mode;
                statement.write_databases.set(database)?;
            }
            (Some(_), _) => statement.read_databases.set(database)?,
            (None, _) => {}
        }
        transactions.push(begin);
    }
    programs::insert_before(statement, start, transactions)?;
    Ok(Recognition::Complete)
}

/// Returns the address at which a program begins its transaction in a database.
fn transaction(program: &PreparedProgram, database: usize) -> Option<usize> {
    programs::instructions(program)
        .position(|it| matches!(it, Insn::Transaction { db, .. } if *db == database))
}

/// Compiles the beginning of a read transaction. It contains the schema's version, which only the engine knows.
fn read_transaction(connection: &Arc<Connection>, database: usize, name: &str) -> Result<Insn> {
    let query = connection.prepare(format!("SELECT 1 FROM {name}.sqlite_schema"))?;
    let program = query.get_program().prepared();
    let begin = transaction(program, database).and_then(|address| programs::at(program, address));
    begin.cloned().ok_or_else(no_transaction)
}

fn no_transaction() -> LimboError {
    LimboError::InternalError("the compiled statement begins no transaction".to_owned())
}
