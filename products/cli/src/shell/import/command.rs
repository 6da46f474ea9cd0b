//! `ferrolite import` for tabular files.

use anstream::println;
use clap::Args;

use super::encoding::Encoding;
use super::options::{HEADING, ImportOptions};
use super::{Import, print_note};
use crate::cluster;
use crate::error::{Error, Result};
use crate::input::Input;
use crate::render::cell::escape_controls;
use crate::servers::Servers;
use crate::shell::connection::{Connection, Target};
use crate::shell::runner::counted;
use crate::spelling;

/// The options of `ferrolite import` for tabular files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct TableArgs {
    /// Table to create or append to; by default, the file name without its extension
    #[arg(long, short = 't', value_name = "NAME", help_heading = HEADING)]
    table: Option<String>,
    #[command(flatten)]
    options: ImportOptions,
}

impl TableArgs {
    /// The value of `--encoding`, if there is no other option. That one also applies to an SQL dump.
    pub(crate) fn only_encoding(&self) -> Option<Encoding> {
        let mut only = Self::default();
        only.options.encoding = self.options.encoding;
        self.options.encoding.filter(|_| *self == only)
    }
}

/// What an import does with its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableMode {
    /// Creates the table unless it exists.
    CreateOrAppend,
    /// Fails unless the table exists.
    Append,
    /// Drops the table if it exists.
    Replace,
}

/// Imports a tabular file into a table, and prints the column types and a summary.
///
/// # Errors
/// Fails if the file is invalid, the cluster is unreachable, or a row is rejected.
pub async fn import_table(
    input: Input,
    args: &TableArgs,
    servers: &Servers,
    database: &str,
    mode: TableMode,
) -> Result<()> {
    let Some(table) = args.table.as_deref().or(input.stem()) else {
        return Err(Error::advised(
            format!("cannot derive a table name from {}", input.name()),
            "name the table with --table",
        ));
    };
    let options = ImportOptions {
        file: input.name().to_owned(),
        table: table.to_owned(),
        replace: mode == TableMode::Replace,
        ..args.options.clone()
    };
    let target = Target {
        servers: servers.addresses.clone(),
        access: servers.access.clone(),
        database: database.to_owned(),
        staleness: None,
    };
    let import = Import {
        options: &options,
        prefix: "",
    };
    let connect = || Connection::connect(target.clone(), |note| print_note("", note));
    // Opening a database creates it, so a new one is opened only after the file has been validated.
    let listed = cluster::database(&cluster::connect(servers).await?, database).await;
    let existing = match listed.is_ok_and(|listed| listed.is_none()) {
        true => Vec::new(),
        false => import.existing_columns(&mut connect().await?).await?,
    };
    if mode == TableMode::Append && existing.is_empty() {
        return Err(spelling::missing(database, "table", &options.table, &[]));
    }
    let prepared = import.prepare(input, existing).await?;
    import.load(&mut connect().await?, &prepared).await?;

    let plan = &prepared.plan;
    let print = |line: String| println!("{}", escape_controls(line.into(), false));
    let verb = if plan.create.is_some() {
        "in the new table"
    } else {
        "appended to the table"
    };
    print(format!(
        "{} imported into {database}: {} {verb} {}",
        options.file,
        counted(plan.rows, "row"),
        options.table
    ));
    if plan.create.is_some() {
        print(format!("columns: {}", plan.types()));
    }
    Ok(())
}
