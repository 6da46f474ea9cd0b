//! Validates `--tables` and `--columns`, because a misspelled name would silently select nothing.

use ferrolite_client::changes::Change;
use ferrolite_client::{ChangesFrom, ChangesOptions, Client};

use crate::error::{Error, Result};
use crate::spelling;

/// Describes each name that is neither in the schema nor, like that of a dropped table, in the requested part of the feed.
pub(super) async fn missing(client: &Client, options: &ChangesOptions) -> Result<Vec<Error>> {
    let mut missing = Vec::new();
    if options.tables.is_empty() && options.columns.is_empty() {
        return Ok(missing);
    }
    let database = client.database();
    // Reading the schema would create the database.
    super::require_database(client).await?;
    let names = async |sql: &str, params: Vec<ferrolite_client::Value>| {
        let names = client.query::<String>(sql, params).await;
        names.map_err(Error::client(format!(
            "cannot read the schema of {database}"
        )))
    };
    let mut tables = names(
        "SELECT name FROM sqlite_schema WHERE type = 'table'",
        Vec::new(),
    )
    .await?;
    for table in &options.tables {
        let mut only = options.clone();
        (only.tables, only.columns) = (vec![table.clone()], Vec::new());
        if !contains(&tables, table) && !selects_past_change(client, only).await? {
            missing.push(spelling::missing(database, "table", table, &tables));
        }
    }
    if options.columns.is_empty() {
        return Ok(missing);
    }
    tables.retain(|table| options.tables.is_empty() || contains(&options.tables, table));
    let mut columns = Vec::new();
    for table in &tables {
        for column in names(
            "SELECT name FROM pragma_table_xinfo(?)",
            vec![table.as_str().into()],
        )
        .await?
        {
            columns.extend([format!("{table}.{column}"), column]);
        }
    }
    for column in &options.columns {
        let mut only = options.clone();
        only.columns = vec![column.clone()];
        if !contains(&columns, column) && !selects_past_change(client, only).await? {
            let mut error = spelling::missing(database, "column", column, &columns);
            if let (Error::Input { message, .. }, [_, ..]) = (&mut error, &options.tables[..]) {
                message.push_str(" in the selected tables");
            }
            missing.push(error);
        }
    }
    Ok(missing)
}

fn contains(names: &[String], name: &str) -> bool {
    names.iter().any(|it| it.eq_ignore_ascii_case(name))
}

async fn selects_past_change(client: &Client, mut options: ChangesOptions) -> Result<bool> {
    if options.from == ChangesFrom::Now {
        return Ok(false);
    }
    options.until_now = true;
    let is_table = options.columns.is_empty();
    let failed = || Error::client(format!("cannot read the changes of {}", client.database()));
    let mut changes = client.changes(options).await.map_err(failed())?;
    while let Some(event) = changes.next().await.map_err(failed())? {
        match event.change {
            Change::Row(_) => return Ok(true),
            Change::Definition(_) if is_table => return Ok(true),
            _ => {}
        }
    }
    Ok(false)
}
