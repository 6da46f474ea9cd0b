//! The functions of virtual tables, and those that their queries call.

use std::any::Any;
use std::sync::Arc;

use ferrolite_search::{RTree, ValueRef};
use ferrolite_sql_bytecode::native;
use limbo_core::{Connection, Func, LimboError, Value};

use super::store::{SessionStore, borrowed, engine_error};
use super::{reading, request};
use crate::context::Result;

/// `ferrolite_rowid(value)`: the integer that equals the value, or NULL.
pub const ROWID: &str = "ferrolite_rowid";
/// `ferrolite_call_at(position, function, arguments…)`; see [`reading::call_at`].
pub const CALL_AT: &str = "ferrolite_call_at";
pub const CHECK: &str = "rtreecheck";
/// `ferrolite_rtreecheck(schema, table, subquery)`.
pub const CHECK_IN_SNAPSHOT: &str = "ferrolite_rtreecheck";

/// These functions exist, but fail unless a rule has replaced their call. An application may define them as well.
pub const OVERLOADED: [&str; 8] = [
    "bm25",
    "fts5_get_locale",
    "highlight",
    "matchinfo",
    "offsets",
    "optimize",
    "snippet",
    CHECK,
];

pub fn resolve(name: &str) -> Result<Option<Func>> {
    let run = match name {
        CALL_AT => call_at,
        CHECK_IN_SNAPSHOT => check_in_snapshot,
        _ => {
            let mut known = OVERLOADED.into_iter().chain([ROWID]);
            let found = known.find(|it| it.eq_ignore_ascii_case(name));
            return Ok(found.map(|name| Func::Dialect(name.to_owned())));
        }
    };
    // These run nested statements, for which they need the shared connection.
    let function = native::function(name, move |connection, registers| {
        let arguments = registers.iter().map(|it| borrowed(it.get_value()));
        run(connection, &arguments.collect::<Vec<_>>())
    });
    function.map(Some)
}

pub fn execute(name: &str, arguments: &[Value]) -> Option<Result<Value>> {
    if name == ROWID {
        let rowid = arguments.first().map(borrowed).and_then(request::as_rowid);
        return Some(Ok(rowid.map_or(Value::Null, Value::from_i64)));
    }
    OVERLOADED
        .contains(&name)
        .then(|| Err(reading::misuse(name)))
}

fn call_at(connection: &Arc<Connection>, arguments: &[ValueRef<'_>]) -> Result<Value> {
    match arguments {
        [position, ValueRef::Text(name), rest @ ..] => {
            reading::call_at(connection, *position, name, rest)
        }
        _ => Err(reading::misuse(CALL_AT)),
    }
}

fn check_in_snapshot(connection: &Arc<Connection>, arguments: &[ValueRef<'_>]) -> Result<Value> {
    match arguments {
        [schema, table, _] if connection.get_pager().holds_read_lock() => {
            let [schema, table] = [schema, table].map(|it| it.to_text().unwrap_or_default());
            check(connection, &schema, &table)
        }
        _ => Err(reading::misuse(CHECK)),
    }
}

fn check(connection: &Arc<Connection>, schema: &str, table: &str) -> Result<Value> {
    let attachment = super::State::of(connection)?.attachment(schema)?;
    let hosted = super::find(connection, schema, table)
        .filter(|it| (&*it.table as &dyn Any).is::<RTree>())
        .ok_or_else(|| LimboError::ExtensionError("SQL logic error".to_owned()))?;
    let store = SessionStore::new(connection)?.within(attachment.as_ref());
    let lines = store
        .flush(&hosted)
        .and_then(|()| hosted.table.check(&store));
    let report = lines.map_err(engine_error)?.join("\n");
    Ok(Value::build_text(if report.is_empty() {
        "ok".to_owned()
    } else {
        report
    }))
}
