//! Parameters, rows, streams and the status as Rust types.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

#[cfg(all(
    feature = "chrono",
    feature = "jiff",
    feature = "time",
    feature = "uuid",
    feature = "json"
))]
mod libraries;
mod parameters;
#[cfg(feature = "serde")]
mod status;
mod streams;
#[cfg(feature = "serde")]
mod structs;

use ferrolite_client::{Client, IntoParams, Row, Value};
use ferrolite_wire::{Request, Response, RowsBatch};

use crate::scripted::{Act, Leadership, Server};

/// Starts a server that responds to a query with its parameters as one row. The columns are named by the words after
/// `SELECT`, without a prefix. Like SQLite, it stores a boolean as an integer, unless the column's name ends in `_bool`.
async fn echo() -> (Server, Client) {
    let server = Server::start(&Leadership::default(), |_, request| {
        let (sql, params) = match request {
            Request::QuerySql { sql, params, .. } => (sql.as_str(), params),
            Request::Query { params, .. } => ("SELECT a b", params),
            _ => return None,
        };
        let names = sql.split(' ').skip(1).map(|name| name.replace(':', ""));
        let columns: Vec<String> = names.collect();
        let row = params.iter().zip(&columns).map(|cell| match cell {
            (Value::Boolean(v), name) if !name.ends_with("_bool") => Value::Integer((*v).into()),
            (value, _) => value.clone(),
        });
        Some(vec![Act::Answer(Response::Rows(RowsBatch {
            rows: vec![row.collect()],
            columns,
            more: false,
        }))])
    })
    .await;
    let client = Client::connect([&server.address]).await.unwrap();
    (server, client)
}

/// Returns a row with these columns, which are separated by spaces.
async fn row(columns: &str, values: impl IntoParams) -> Row {
    let (_server, client) = echo().await;
    let sql = format!("SELECT {columns}");
    client.query_one(&sql, values).await.unwrap()
}

/// Returns the values that are bound to `sql`, or the error message.
fn bound(sql: &str, params: impl IntoParams) -> Result<Vec<Value>, String> {
    let values = params.try_into_params(sql);
    values.map_err(|error| error.to_string())
}
