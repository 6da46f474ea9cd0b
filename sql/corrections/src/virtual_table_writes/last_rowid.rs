//! An instruction that sets `last_insert_rowid()`.
//!
//! Apart from an insert into a B-tree, only `VUpdate` does that, with the rowid that its table returns. It is given a
//! table that stores nothing and returns its argument. The engine creates a writable table only for a database, so
//! this one comes from an empty database in memory.

use std::sync::{Arc, OnceLock};

use ferrolite_sql_bytecode::instructions::add_cursor;
use ferrolite_sql_bytecode::programs::{allocate, run_update};
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::virtual_tables::reading;
use limbo_core::native_ext::{self, TableUpdate, VTabKind, VirtualTableModule};
use limbo_core::types::IOResultOr;
use limbo_core::{
    ConnectOpts, Connection, Database, IOResult, LimboError, MemoryIO, OpenFlags, OpenOptions,
    SqliteDialect, Value, VirtualTable,
};
use turso_ext::{ConstraintInfo, IndexInfo, OrderByInfo, ResultCode};

const NAME: &str = "last_rowid";
/// The conflict action REPLACE. The engine ignores the rowid with any other.
const REPLACE: u16 = 5;

/// Sets the last rowid of any connection, between its statements.
#[derive(Debug)]
pub struct Setter {
    table: Arc<VirtualTable>,
    program: Arc<PreparedProgram>,
    register: usize,
    update: Insn,
}

impl Setter {
    /// Returns the only instance.
    pub fn get() -> Result<&'static Self> {
        static SETTER: OnceLock<Setter> = OnceLock::new();
        match SETTER.get() {
            Some(setter) => Ok(setter),
            None => create().map(|setter| SETTER.get_or_init(|| setter)),
        }
    }

    pub fn set(&self, connection: &Arc<Connection>, rowid: i64) -> Result<()> {
        run_update(
            &self.program,
            connection,
            &self.update,
            (self.register, Value::from_i64(rowid)),
        )
    }
}

/// Returns a new register, and the instruction that makes its value the last rowid unless it is NULL.
pub(super) fn setter(program: &mut PreparedProgram) -> Result<(usize, Insn)> {
    Ok(add_update(program, &Setter::get()?.table))
}

fn add_update(program: &mut PreparedProgram, table: &Arc<VirtualTable>) -> (usize, Insn) {
    // The engine requires two arguments.
    let start_reg = allocate(program, 2);
    let update = Insn::VUpdate {
        cursor_id: add_cursor(program, CursorType::VirtualTable(Arc::clone(table))),
        arg_count: 2,
        start_reg,
        conflict_action: REPLACE,
    };
    (start_reg, update)
}

fn create() -> Result<Setter> {
    let options = OpenOptions::new(Arc::new(SqliteDialect))
        .flags(OpenFlags::Create)
        .native_module(NAME, VTabKind::TableValuedFunction, Echo(None));
    let database = Database::do_open(Arc::new(MemoryIO::new()), ":memory:", options)?;
    let connection = database.connect(ConnectOpts::new())?;
    let table = connection
        .current_schema()
        .get_table(MAIN, NAME)
        .and_then(|it| it.virtual_table());
    let table =
        table.ok_or_else(|| LimboError::InternalError("a module has no table".to_owned()))?;
    let mut program = Arc::clone(connection.prepare("VALUES (0)")?.get_program().prepared());
    let (register, update) = add_update(Arc::make_mut(&mut program), &table);
    Ok(Setter {
        table,
        program,
        register,
        update,
    })
}

/// The module, its table, and an update with its rowid.
#[derive(Debug)]
struct Echo(Option<i64>);

impl VirtualTableModule for Echo {
    type Table = Self;

    fn schema(&self, _: &[Value]) -> Result<String> {
        Ok("CREATE TABLE x(unused)".to_owned())
    }

    fn create(&self, _: &[Value]) -> Result<Self> {
        Ok(Self(None))
    }
}

impl native_ext::VirtualTable for Echo {
    type Cursor = reading::Cursor;

    fn open(&self, _: Arc<Connection>) -> Result<Self::Cursor> {
        Err(LimboError::InternalError(format!("{NAME} has no rows")))
    }

    fn best_index(
        &self,
        _: &[ConstraintInfo],
        _: &[OrderByInfo],
    ) -> std::result::Result<IndexInfo, ResultCode> {
        Err(ResultCode::Error)
    }

    fn readonly(&self) -> bool {
        false
    }

    fn create_update(&mut self, arguments: Vec<Value>) -> Result<Box<dyn TableUpdate>> {
        Ok(Box::new(Self(arguments.first().and_then(Value::as_int))))
    }
}

impl TableUpdate for Echo {
    fn step(&mut self) -> IOResultOr<Option<i64>> {
        Ok(IOResult::Done(self.0))
    }
}
