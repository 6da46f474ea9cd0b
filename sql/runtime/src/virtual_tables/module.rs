//! The modules through which the engine puts virtual tables into its schemas.
//!
//! A module of the engine receives neither the name of its table nor the arguments as they were written. The engine is
//! therefore given a [reference](reference()) to a table that is connected already. Only when it opens a database does
//! it read the stored text, and then gets a placeholder.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use ferrolite_search::{Definition, MODULES};
use ferrolite_sql_text::literal;
use limbo_core::native_ext::{VTabKind, VirtualTableModule};
use limbo_core::schema::{Schema, Table};
use limbo_core::{
    Connection, InternalVirtualTable, InternalVirtualTableCursor, LimboError, OpenOptions, Value,
    VirtualTable,
};
use parking_lot::RwLock;
use turso_ext::{ConstraintInfo, IndexInfo, OrderByInfo, ResultCode};

use super::reading::{self, Reader};
use super::{Hosted, ID_COLUMN, stand_in};
use crate::MAIN;
use crate::context::Result;
use crate::context::temporary::database_of;

const MODULE: &str = "ferrolite_hosted";

thread_local! {
    /// The quoted names of the further columns of all placeholders, once [`opening`] has met one.
    static JOINED: RefCell<Option<BTreeSet<String>>> = const { RefCell::new(None) };
}

/// Opens a database with `open`. The engine fails if a view joins a table USING a column that it lacks, and the columns
/// of a virtual table are not known yet. The placeholders then get that column, and `open` runs again.
pub fn opening<T>(open: impl Fn() -> Result<T>) -> Result<T> {
    let add_missing = |error: &LimboError| {
        let message = error.to_string();
        let (_, rest) = message.split_once("cannot join using column ")?;
        let (name, _) = rest.rsplit_once(" - column not present")?;
        JOINED.with_borrow_mut(|names| Some(names.as_mut()?.insert(literal::identifier(name))))
    };
    loop {
        match open() {
            Err(error) if add_missing(&error) == Some(true) => {}
            opened => {
                JOINED.take();
                return opened;
            }
        }
    }
}

pub fn register(options: OpenOptions) -> OpenOptions {
    let options = options.native_module(MODULE, VTabKind::VirtualTable, Referenced);
    MODULES.iter().fold(options, |options, name| {
        options.native_module(name, VTabKind::VirtualTable, Placeholder)
    })
}

/// Returns the text from which the engine loads `table`, which must be kept alive until then.
pub fn reference(table: &Hosted) -> String {
    format!("CREATE VIRTUAL TABLE x USING {MODULE}({})", table.id)
}

/// Returns whether a schema has a table of one of these modules.
pub fn is_used(schema: &Schema) -> bool {
    schema.tables(MAIN).any(|table| {
        matches!(**table, Table::Virtual(_)) && table.get_column_by_name(ID_COLUMN).is_some()
    })
}

/// Returns the names of the columns of `SELECT *` from a table or view.
pub fn column_names(schema: &Schema, name: &str) -> Option<Vec<String>> {
    let columns = match schema.get_table(MAIN, name) {
        Some(table) => table.columns().to_vec(),
        None => schema.get_view(MAIN, name)?.columns.to_vec(),
    };
    let visible = columns.into_iter().filter(|column| !column.hidden());
    visible.map(|column| column.name).collect()
}

/// Adds a table to a schema that only rules read, such as the session's copy of its temporary schema.
pub fn add_to_copy(schema: &mut Schema, name: &str, sql: &str) -> Result {
    let invalid = || LimboError::Corrupt(format!("not a CREATE VIRTUAL TABLE statement: {sql}"));
    let mut definition = Definition::parse(database_of(schema), sql).ok_or_else(invalid)?;
    name.clone_into(&mut definition.name);
    let hosted = Hosted::connect(definition, &|name| column_names(schema, name));
    stand_in::add(schema, &hosted)?;
    let table = Described(hosted);
    let (name, sql) = (table.name(), table.sql());
    let table = Arc::new(RwLock::new(table));
    let table = VirtualTable::new_internal(name, sql, VTabKind::VirtualTable, table)?;
    schema.add_virtual_table(MAIN, Arc::new(table))
}

fn declaration(table: &Hosted) -> String {
    let (columns, id) = (reading::columns(table).join(", "), table.id);
    format!("CREATE TABLE x({columns}, {ID_COLUMN} HIDDEN DEFAULT {id})")
}

#[derive(Debug)]
struct Referenced;

impl Referenced {
    fn find(arguments: &[Value]) -> Result<Arc<Hosted>> {
        let id = arguments.first().and_then(Value::to_text);
        let missing = || LimboError::ParseError(format!("no such module: {MODULE}"));
        id.and_then(super::with_id).ok_or_else(missing)
    }
}

impl VirtualTableModule for Referenced {
    type Table = Reader;

    fn schema(&self, arguments: &[Value]) -> Result<String> {
        Ok(declaration(&*Self::find(arguments)?))
    }

    fn create(&self, arguments: &[Value]) -> Result<Reader> {
        Self::find(arguments).map(Reader)
    }

    fn innocuous(&self) -> bool {
        true
    }
}

#[derive(Debug)]
struct Placeholder;

impl VirtualTableModule for Placeholder {
    type Table = Reader;

    fn schema(&self, _: &[Value]) -> Result<String> {
        let joined = JOINED.with_borrow_mut(|names| names.get_or_insert_default().clone());
        let columns: Vec<_> = joined
            .iter()
            .map(String::as_str)
            .chain([ID_COLUMN])
            .collect();
        Ok(format!("CREATE TABLE x({})", columns.join(", ")))
    }

    fn create(&self, _: &[Value]) -> Result<Reader> {
        let definition = Definition {
            schema: "main".to_owned(),
            name: String::new(),
            module: MODULE.to_owned(),
            arguments: Vec::new(),
        };
        Ok(Reader(Hosted::connect(definition, &|_| None)))
    }
}

/// A table that has columns, but that no program reads.
#[derive(Debug)]
struct Described(Arc<Hosted>);

impl InternalVirtualTable for Described {
    fn name(&self) -> String {
        self.0.definition.name.clone()
    }

    fn sql(&self) -> String {
        declaration(&self.0)
    }

    fn open(&self, _: Arc<Connection>) -> Result<Arc<RwLock<dyn InternalVirtualTableCursor>>> {
        Err(LimboError::InternalError(
            "a program reads a copy of a schema".to_owned(),
        ))
    }

    fn best_index(
        &self,
        _: &[ConstraintInfo],
        _: &[OrderByInfo],
    ) -> std::result::Result<IndexInfo, ResultCode> {
        Err(ResultCode::Error)
    }
}
