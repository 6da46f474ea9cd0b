//! Reports of tables and databases that do not exist.

use std::time::Duration;

use super::{tables, texts};
use crate::error::{Error, Result};
use crate::shell::DEFAULT_DATABASE;
use crate::shell::connection::{Connection, Target};
use crate::spelling;
use crate::sql::literal;

/// The database that HTTP requests use by default.
const HTTP_DATABASE: &str = "default";
/// The maximum number of other databases that are searched for a table.
const MAX_SEARCHED: usize = 8;
/// The maximum delay of an error by that search.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Fails if no table has this name. A pattern with `%` may match nothing.
pub(in crate::shell) async fn require_table(connection: &mut Connection, name: &str) -> Result<()> {
    if name.contains('%') || name.starts_with("sqlite_") {
        return Ok(());
    }
    let sql = format!(
        "SELECT name FROM sqlite_schema WHERE name LIKE {}",
        literal::text(name)
    );
    if !texts(connection, &sql).await?.is_empty() {
        return Ok(());
    }
    Err(Error::Input {
        message: format!("no such table: {name}"),
        advice: table_hint(connection, name).await,
    })
}

/// Returns a hint for a missing table: the database that has it, or a table with a similar name. The search uses its own
/// connections, so it cannot affect an open transaction, and finds only what the user may read.
pub(in crate::shell) async fn table_hint(connection: &Connection, table: &str) -> Option<String> {
    let table = table.strip_prefix("main.").unwrap_or(table);
    let hint = tokio::time::timeout(SEARCH_TIMEOUT, search(connection, table));
    hint.await.ok()?
}

async fn search(connection: &Connection, table: &str) -> Option<String> {
    let current = connection.database();
    let mut others = database_names(connection).await?;
    let has_content = others.iter().any(|name| name == current);
    others.retain(|name| name != current && !name.starts_with("ferrolite."));
    let similar = spelling::nearest(current, &others).map(str::to_owned);
    others.sort_by_key(|name| {
        let is_default = [DEFAULT_DATABASE, HTTP_DATABASE].contains(&name.as_str());
        (Some(name) != similar.as_ref(), !is_default)
    });
    for other in others.iter().take(MAX_SEARCHED) {
        let names = tables_of(connection, other).await.unwrap_or_default();
        if names.iter().any(|name| name.eq_ignore_ascii_case(table)) {
            return Some(format!(
                "this is the database {current}; the table is in the database {other} (.use {other})"
            ));
        }
    }
    if !has_content {
        return Some(format!(
            "the database {current} is empty; .databases lists the others"
        ));
    }
    let names = tables_of(connection, current).await.ok()?;
    let near = spelling::nearest(table, &names).filter(|it| !it.eq_ignore_ascii_case(table))?;
    Some(format!("did you mean {near}?"))
}

/// The databases that have content and that the user may read, or `None` if the server does not list them.
async fn database_names(connection: &Connection) -> Option<Vec<String>> {
    let listed = connection.databases().await.ok()?;
    Some(listed.into_iter().map(|database| database.name).collect())
}

async fn tables_of(connection: &Connection, database: &str) -> Result<Vec<String>> {
    let target = Target {
        database: database.to_owned(),
        ..connection.target()
    };
    let mut other = Connection::connect(target, |_| {}).await?;
    tables(&mut other, None).await
}

/// An open database that has never been written to. The shell creates a database by opening it, so its name may be misspelled.
pub(in crate::shell) struct NewDatabase {
    name: String,
    /// An existing database with a similar name.
    pub(in crate::shell) similar: Option<String>,
}

impl NewDatabase {
    /// Returns `None` for the default databases and for one that has content.
    pub(in crate::shell) async fn detect(connection: &mut Connection) -> Option<Self> {
        let name = connection.database().to_owned();
        if [DEFAULT_DATABASE, HTTP_DATABASE].contains(&name.as_str())
            || connection.in_transaction()
            || !texts(connection, "SELECT name FROM sqlite_schema LIMIT 1")
                .await
                .ok()?
                .is_empty()
        {
            return None;
        }
        let known = database_names(connection).await?;
        let similar = spelling::nearest(&name, &known).map(str::to_owned);
        (!known.contains(&name)).then_some(Self { name, similar })
    }

    pub(in crate::shell) fn notice(&self) -> String {
        let suggestion = self
            .similar
            .as_ref()
            .map(|it| format!("; did you mean {it}?"));
        format!(
            "-- {} is a new, empty database{}",
            self.name,
            suggestion.unwrap_or_default()
        )
    }

    pub(in crate::shell) fn into_error(self) -> Error {
        Error::advised(
            format!("the cluster has no database {}", self.name),
            match self.similar {
                Some(similar) => format!("did you mean {similar}?"),
                None => ".databases lists the databases".to_owned(),
            },
        )
    }
}
