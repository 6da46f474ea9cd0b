//! The virtual table that the engine reads.
//!
//! It has the columns of the hosted table, and further hidden ones:
//!
//! - [`REQUEST`] is the first hidden column, so the argument of the table-valued form passes it the
//!   [request]. The engine may compare the column with the argument again.
//! - [`POSITION`] returns the packed schema, table name, request and rowid, from which [`call_at`] finds the row again.
//! - Each [result column](result_column) returns a call of an auxiliary function with constant arguments. Its value
//!   passes through sorters, groups and windows like that of any column.

use std::sync::Arc;

use ferrolite_search::Store;
use ferrolite_search::{Error, Role, ValueRef};
use ferrolite_sql_text::literal::identifier;
use limbo_core::native_ext::{VirtualTable, VirtualTableCursor};
use limbo_core::types::IOResultOr;
use limbo_core::{Connection, IOResult, LimboError, Value};
use turso_ext::{
    ConstraintInfo, ConstraintOp, ConstraintUsage, IndexInfo, OrderByInfo, ResultCode,
};

use super::request::{self, Request};
use super::scan::Scan;
use super::store::{SessionStore, borrowed, engine_error, owned};
use super::{Hosted, State};
use crate::budget;
use crate::context::Result;
use crate::context::attached::Attachment;
use crate::engine::packed;

pub(crate) const REQUEST: &str = "ferrolite_request";
pub const POSITION: &str = "ferrolite_position";
pub const RESULT_COLUMNS: usize = 8;
/// The engine's estimate for a request. It is large enough that an inner table without an index gets an automatic one.
const ESTIMATED_ROWS: u32 = 100;

pub fn result_column(nth: usize) -> String {
    format!("ferrolite_result_{nth}")
}

fn request_column(hosted: &Hosted) -> usize {
    hosted
        .table
        .columns()
        .iter()
        .take_while(|it| !it.hidden)
        .count()
}

/// Returns the column definitions for the engine.
pub(crate) fn columns(hosted: &Hosted) -> Vec<String> {
    let own = hosted.table.columns().iter().map(|column| {
        let hidden = if column.hidden { " HIDDEN" } else { "" };
        format!(
            "{} {}{hidden}",
            identifier(&column.name),
            column.declared_type
        )
    });
    let results = (0..RESULT_COLUMNS).map(|nth| result_column(nth) + " HIDDEN");
    let mut columns: Vec<_> = own.chain(results).collect();
    columns.push(format!("{POSITION} HIDDEN"));
    columns.insert(request_column(hosted), format!("{REQUEST} HIDDEN"));
    columns
}

#[derive(Debug)]
pub(crate) struct Reader(pub(super) Arc<Hosted>);

impl VirtualTable for Reader {
    type Cursor = Cursor;

    fn open(&self, connection: Arc<Connection>) -> Result<Cursor> {
        Ok(Cursor {
            connection,
            hosted: Arc::clone(&self.0),
            request_column: request_column(&self.0),
            request: Value::Null,
            scan: Scan::default(),
            rowid: 0,
            attachment: None,
        })
    }

    fn best_index(
        &self,
        constraints: &[ConstraintInfo],
        _: &[OrderByInfo],
    ) -> std::result::Result<IndexInfo, ResultCode> {
        let column = request_column(&self.0);
        let is_request =
            |it: &ConstraintInfo| it.column_index as usize == column && it.op == ConstraintOp::Eq;
        if constraints.iter().any(|it| is_request(it) && !it.usable) {
            return Err(ResultCode::ConstraintViolation);
        }
        let request = constraints.iter().position(is_request);
        let usages = (0..constraints.len()).map(|at| ConstraintUsage {
            argv_index: (request == Some(at)).then_some(1),
            omit: request == Some(at),
        });
        Ok(IndexInfo {
            constraint_usages: usages.collect(),
            estimated_rows: request.map_or(u32::MAX, |_| ESTIMATED_ROWS),
            ..IndexInfo::default()
        })
    }
}

pub struct Cursor {
    connection: Arc<Connection>,
    hosted: Arc<Hosted>,
    request_column: usize,
    request: Value,
    scan: Scan,
    rowid: i64,
    attachment: Option<Attachment>,
}

impl Cursor {
    fn count(&mut self) -> Result<i64> {
        let store = SessionStore::new(&self.connection)?.within(self.attachment.as_ref());
        let mut count = 0;
        while self
            .scan
            .next(&store, &self.hosted)
            .map_err(engine_error)?
            .is_some()
        {
            store.charge(1).map_err(engine_error)?;
            count += 1;
        }
        Ok(count)
    }

    fn position(&self) -> Result<Value> {
        let definition = &self.hosted.definition;
        let database = self.scan.request.database.as_ref();
        packed::pack(&[
            Value::build_text(database.unwrap_or(&definition.schema).clone()),
            Value::build_text(definition.name.clone()),
            self.request.clone(),
            Value::from_i64(self.rowid),
        ])
    }

    /// Returns a column of the hosted table, or one of the hidden columns that follow them.
    fn value(&mut self, column: usize) -> Result<Value> {
        let Some(cursor) = &mut self.scan.cursor else {
            return Ok(Value::Null);
        };
        let store = SessionStore::new(&self.connection)?.within(self.attachment.as_ref());
        let columns = self.hosted.table.columns();
        match columns.get(column).map(|it| it.role) {
            Some(Role::Rowid) => Ok(Value::from_i64(self.rowid)),
            // SQLite returns a cursor number in FTS5, and NULL in FTS3.
            Some(Role::Handle) if columns.iter().any(|it| it.role == Role::Rank) => {
                Ok(Value::from_i64(1))
            }
            Some(Role::Handle) => Ok(Value::Null),
            Some(Role::Data | Role::Rank) => cursor
                .column(&store, column)
                .map(owned)
                .map_err(engine_error),
            None if column == columns.len() + RESULT_COLUMNS => self.position(),
            None => match self.scan.request.calls.get(column - columns.len()) {
                Some((name, arguments)) => {
                    let arguments: Vec<_> = arguments.iter().map(|it| it.as_ref()).collect();
                    admitted(cursor.call(&store, name, &arguments))
                }
                None => Ok(Value::Null),
            },
        }
    }
}

impl VirtualTableCursor for Cursor {
    fn filter(&mut self, arguments: &[Value], _: Option<&str>, _: i32) -> IOResultOr<bool> {
        budget::announce(
            arguments
                .first()
                .map(borrowed)
                .map_or(0, request::working_bytes),
        )?;
        self.request = arguments.first().cloned().unwrap_or(Value::Null);
        let request = Request::decode(borrowed(&self.request), &*self.hosted.table);
        self.scan = Scan::new(request.ok_or_else(|| misuse("MATCH"))?);
        if let (Some(alias), None) = (&self.scan.request.database, &self.attachment) {
            let found = State::of(&self.connection)?.attachment(alias)?;
            self.attachment = Some(found.ok_or_else(|| misuse("MATCH"))?);
        }
        if !self.scan.request.counts {
            return self.next();
        }
        self.rowid = self.count()?;
        Ok(IOResult::Done(true))
    }

    fn next(&mut self) -> IOResultOr<bool> {
        let store = SessionStore::new(&self.connection)?.within(self.attachment.as_ref());
        let rowid = self.scan.next(&store, &self.hosted).map_err(engine_error)?;
        self.rowid = rowid.unwrap_or(self.rowid);
        Ok(IOResult::Done(rowid.is_some()))
    }

    fn column(&mut self, column: usize) -> IOResultOr<Value> {
        Ok(IOResult::Done(match column == self.request_column {
            true => {
                budget::announce(borrowed(&self.request).payload())?;
                self.request.clone()
            }
            false => self.value(column - usize::from(column > self.request_column))?,
        }))
    }

    fn rowid(&self) -> i64 {
        self.rowid
    }
}

/// Returns SQLite's error for MATCH or an auxiliary function that no virtual table evaluates.
pub(crate) fn misuse(function: &str) -> LimboError {
    let message = format!("unable to use function {function} in the requested context");
    engine_error(Error::Invalid(message))
}

/// Checks the result of an auxiliary function against the statement's limits.
fn admitted(result: ferrolite_search::Result<ferrolite_search::Value>) -> Result<Value> {
    let value = result.map_err(engine_error)?;
    budget::admit_value(value.as_ref().payload())?;
    Ok(owned(value))
}

/// Calls an auxiliary function on the row at a position, which takes a search. The position is NULL if an outer join
/// has found no row.
pub(crate) fn call_at(
    connection: &Arc<Connection>,
    position: ValueRef<'_>,
    name: &str,
    arguments: &[ValueRef<'_>],
) -> Result<Value> {
    if position == ValueRef::Null {
        return Ok(Value::Null);
    }
    budget::announce(request::working_bytes(position))?;
    let decoded = request::unpack(position).and_then(|mut values| {
        let (schema, table) = (values.next()?.to_text()?, values.next()?.to_text()?);
        let hosted = super::find(connection, &schema, &table)?;
        let mut request = Request::decode(values.next()?, &*hosted.table)?;
        request.common.lists = vec![vec![values.next()?.to_integer()]];
        request.order = None;
        let attachment = State::of(connection).ok()?.attachment(&schema).ok()?;
        connection
            .get_pager()
            .holds_read_lock()
            .then(|| (hosted, attachment, Scan::new(request)))
    });
    let (hosted, attachment, mut scan) = decoded.ok_or_else(|| misuse(name))?;
    let store = SessionStore::new(connection)?.within(attachment.as_ref());
    scan.next(&store, &hosted).map_err(engine_error)?;
    let mut cursor = scan.cursor.ok_or_else(|| misuse(name))?;
    admitted(cursor.call(&store, name, arguments))
}
