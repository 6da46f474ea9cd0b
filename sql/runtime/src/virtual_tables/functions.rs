//! The functions of virtual tables, and those that
//! their queries call.

use std::any::Any;
use std::sync::Arc;

use ferrolite_search::{RTree, ValueRef};
use limbo_core::native_ext::{FunctionArity, ScalarCall, ScalarFunction};
use limbo_core::types::IOResultOr;
use limbo_core::{Connection, ExternalFunc, Func, IOResult, LimboError, Register, Value};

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
    let native = match name {
        CALL_AT => Native::CallAt,
        CHECK_IN_SNAPSHOT => Native::Check,
        _ => {
            let found = OVERLOADED
                .into_iter()
                .chain([ROWID])
                .find(|it| it.eq_ignore_ascii_case(name));
            return Ok(found.map(|name| Func::Dialect(name.to_owned())));
        }
    };
    let function =
        ExternalFunc::new_native_scalar(name.to_owned(), FunctionArity::Variadic, false, native)?;
    Ok(Some(Func::External(Arc::new(function))))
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

/// The functions that run nested statements, for which they need the shared connection.
#[derive(Debug, Clone, Copy)]
enum Native {
    CallAt,
    Check,
}

impl ScalarFunction for Native {
    type Call = Self;

    fn create_call(&self) -> Result<Self> {
        Ok(*self)
    }
}

impl ScalarCall for Native {
    fn step(&mut self, connection: &Arc<Connection>, registers: &[Register]) -> IOResultOr<Value> {
        let arguments: Vec<_> = registers
            .iter()
            .map(|it| borrowed(it.get_value()))
            .collect();
        Ok(IOResult::Done(match (self, arguments.as_slice()) {
            (Self::CallAt, [position, ValueRef::Text(name), rest @ ..]) => {
                reading::call_at(connection, *position, name, rest)
            }
            (Self::Check, [schema, table, _]) if connection.get_pager().holds_read_lock() => {
                let [schema, table] = [schema, table].map(|it| it.to_text().unwrap_or_default());
                check(connection, &schema, &table)
            }
            (Self::CallAt, _) => Err(reading::misuse(CALL_AT)),
            (Self::Check, _) => Err(reading::misuse(CHECK)),
        }?))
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
