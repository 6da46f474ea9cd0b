//! An instruction that sets `last_insert_rowid()`.
//!
//! Apart from an insert into a B-tree, only `VUpdate` does that, with the rowid that its table returns. It is given a
//! table that stores nothing and returns its argument. The engine creates a writable table only for a database, so
//! this one comes from an empty database in memory.

use std::sync::{Arc, OnceLock};

use ferrolite_sql_bytecode::instructions::add_cursor;
use ferrolite_sql_bytecode::programs::allocate;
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

/// Returns a new register, and the instruction that makes its value the last rowid unless it is NULL.
pub(super) fn setter(program: &mut PreparedProgram) -> Result<(usize, Insn)> {
    static TABLE: OnceLock<Arc<VirtualTable>> = OnceLock::new();
    let table = match TABLE.get() {
        Some(table) => table,
        None => create_table().map(|table| TABLE.get_or_init(|| table))?,
    };
    // The engine requires two arguments.
    let start_reg = allocate(program, 2);
    let update = Insn::VUpdate {
        cursor_id: add_cursor(program, CursorType::VirtualTable(Arc::clone(table))),
        arg_count: 2,
        start_reg,
        conflict_action: REPLACE,
    };
    Ok((start_reg, update))
}

fn create_table() -> Result<Arc<VirtualTable>> {
    let options = OpenOptions::new(Arc::new(SqliteDialect))
        .flags(OpenFlags::Create)
        .native_module(NAME, VTabKind::TableValuedFunction, Echo(None));
    let database = Database::do_open(Arc::new(MemoryIO::new()), ":memory:", options)?;
    let schema = database.connect(ConnectOpts::new())?.current_schema();
    let table = schema
        .get_table(MAIN, NAME)
        .and_then(|it| it.virtual_table());
    table.ok_or_else(|| LimboError::InternalError("a module has no table".to_owned()))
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
