//! A nested query for keys and vectors, which is compiled on first use.

use std::num::NonZero;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use ferrolite_search::ValueRef;
use ferrolite_sql_bytecode::PreparedProgram;
use ferrolite_sql_functions::guard_functions;
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_runtime::virtual_tables::store::{borrowed, engine_error};
use limbo_core::{Connection, LimboError, QueryMode, Statement, StepResult, Value};

/// Receives the key and the vector of a row.
pub(super) type Visitor<'a> =
    &'a mut dyn FnMut(ValueRef<'_>, ValueRef<'_>) -> ferrolite_search::Result;

/// It must not outlive the program or cursor that it is part of, which are replaced when the schema changes.
#[derive(Debug)]
pub(super) struct RowQuery {
    sql: String,
    program: OnceLock<Arc<PreparedProgram>>,
}

impl RowQuery {
    pub(super) fn new(sql: String) -> Self {
        Self {
            sql,
            program: OnceLock::new(),
        }
    }

    pub(super) fn run(
        &self,
        connection: &Arc<Connection>,
        rowid: Option<&Value>,
        visit: Visitor<'_>,
    ) -> Result {
        let _nested = Nested::part(connection);
        let program = Arc::clone(self.program(connection)?).bind(Arc::clone(connection));
        let mut statement = Box::new(Statement::new(
            program,
            connection.get_pager(),
            QueryMode::Normal,
            0,
        ));
        if let Some(rowid) = rowid {
            statement.bind_at(NonZero::<usize>::MIN, rowid.clone())?;
        }
        loop {
            match statement.step_subprogram()? {
                StepResult::Row => {
                    let Some(row) = statement.row() else { continue };
                    let [key, vector] = [0, 1].map(|column| borrowed(row.get_value(column)));
                    visit(key, vector).map_err(engine_error)?;
                    charge()?;
                }
                StepResult::Done => return Ok(()),
                StepResult::Interrupt => return Err(LimboError::Interrupt),
                StepResult::Busy => return Err(LimboError::Busy),
                StepResult::IO | StepResult::Yield | StepResult::Sleep { .. } => {
                    statement.get_pager().io.step()?
                }
            }
        }
    }

    fn program(&self, connection: &Arc<Connection>) -> Result<&Arc<PreparedProgram>> {
        if let Some(program) = self.program.get() {
            return Ok(program);
        }
        budget::borrowed_thread::refuse_compilation()?;
        // The budget would count this as a recompilation of the outer statement, which prevents its restart.
        let statement = budget::unstoppable(|| guard_functions(connection.prepare(&self.sql)?))?;
        let program = statement.get_program().prepared();
        program
            .needs_stmt_subtransactions
            .store(false, Ordering::Relaxed);
        Ok(self.program.get_or_init(|| Arc::clone(program)))
    }
}

/// Charges the statement for a page, or for a typical vector.
pub(super) fn charge() -> Result {
    match budget::tick() {
        true => Err(LimboError::Interrupt),
        false => Ok(()),
    }
}
