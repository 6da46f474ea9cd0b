//! `ferrolite changes`: what changes in a database, line by line, until Ctrl-C.

mod sql;
mod text;

use std::io::{self, IsTerminal, Write};

use anstream::println;
use clap::{Args, ValueEnum};
use ferrolite_client::{ChangeEvent, ChangesFrom, ChangesOptions, Client};

pub use self::sql::statement;
use crate::cluster;
use crate::error::{Error, Result};
use crate::interrupt::Interrupts;
use crate::render::cell;
use crate::servers::Servers;

/// The arguments of `ferrolite changes`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite changes shop
  ferrolite changes shop --from 1234 --format json --tables customer,invoice
  ferrolite changes shop --from first --until-now --format sql > changes.sql

The nodes keep the changes of a database from when somebody first asks for them. Each comes with its position; whoever goes on
from the last one that was dealt with misses nothing, whichever node answers.")]
pub struct ChangesArgs {
    /// The database's name
    #[arg(value_name = "NAME")]
    pub database: String,
    /// Begin after this position, as changes are told with, or with the `first` that is kept. By default with the next one
    #[arg(long, value_name = "POSITION", value_parser = parse_from)]
    pub from: Option<ChangesFrom>,
    /// How changes are written
    #[arg(long, value_enum, default_value_t)]
    pub format: ChangesFormat,
    /// Tell only of these tables
    #[arg(long, value_name = "TABLE,…", value_delimiter = ',')]
    pub tables: Vec<String>,
    /// Tell only these columns, and only what changes them; TABLE.COLUMN is that of one table
    #[arg(long, value_name = "COLUMN,…", value_delimiter = ',')]
    pub columns: Vec<String>,
    /// End with what is committed by now
    #[arg(long)]
    pub until_now: bool,
    /// Have the nodes no longer keep the changes of this database
    #[arg(long, conflicts_with_all = ["from", "format", "tables", "columns", "until_now"])]
    pub off: bool,
    /// Where the cluster is.
    #[command(flatten)]
    pub servers: Servers,
}

/// How changes are written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum ChangesFormat {
    /// For people
    #[default]
    Text,
    /// A JSON object on each line
    Json,
    /// Statements that make the same changes to a copy
    Sql,
}

fn parse_from(text: &str) -> Result<ChangesFrom, String> {
    match text {
        "first" => Ok(ChangesFrom::First),
        "now" => Ok(ChangesFrom::Now),
        position => position.parse().map(ChangesFrom::After).map_err(|_| {
            "a position is a number, or two with a hyphen between; or `first`".to_owned()
        }),
    }
}

/// Runs `ferrolite changes`.
///
/// # Errors
/// When the cluster cannot be reached or refuses, or does not have all changes since the position any more.
pub async fn run(args: ChangesArgs) -> Result<()> {
    let mut interrupts = Interrupts::listen();
    let working = async {
        let client = cluster::connect(&args.servers).await?;
        let client = client.with_database(&args.database);
        if args.off {
            return end(&client).await;
        }
        follow(&client, &args).await
    };
    match interrupts.or_interrupt(working).await {
        // That is how it ends.
        Err(Error::Interrupted) if !args.until_now => Ok(()),
        ended => ended,
    }
}

async fn end(client: &Client) -> Result<()> {
    let name = client.database();
    client
        .end_changes()
        .await
        .map_err(Error::client(format!("cannot end the changes of {name}")))?;
    println!("the changes of {name} are not kept any more");
    Ok(())
}

async fn follow(client: &Client, args: &ChangesArgs) -> Result<()> {
    let mut options = ChangesOptions::default();
    options.from = args.from.unwrap_or(ChangesFrom::Now);
    options.until_now = args.until_now;
    options.tables.clone_from(&args.tables);
    options.columns.clone_from(&args.columns);
    let doing = || format!("cannot tell the changes of {}", args.database);
    let changes = client.changes(options).await;
    let mut changes = changes.map_err(Error::client(doing()))?;
    let is_terminal = io::stdout().is_terminal();
    let mut is_within = false;
    loop {
        let event = match changes.next().await {
            Ok(Some(event)) => event,
            Ok(None) => return Ok(()),
            Err(error) if error.is_retryable() && !args.until_now => {
                eprintln!("waiting for the cluster: {error}");
                continue;
            }
            Err(error) => return Err(Error::client(doing())(error)),
        };
        let mut line = match args.format {
            ChangesFormat::Text => text::line(&event),
            ChangesFormat::Json => {
                serde_json::to_string(&event.line()).map_err(|error| Error::output(error.into()))?
            }
            ChangesFormat::Sql => statements(&event, &mut is_within),
        };
        if is_terminal {
            line = cell::escape_controls(line.into(), true).into_owned();
        }
        line.push('\n');
        let mut out = io::stdout().lock();
        let written = out.write_all(line.as_bytes()).and_then(|()| out.flush());
        written.map_err(Error::output)?;
    }
}

/// A change as SQL, within the transaction that it was part of.
fn statements(event: &ChangeEvent, is_within: &mut bool) -> String {
    let ends = event.position.change == ferrolite_client::changes::Position::ALL;
    let begin = if *is_within { "" } else { "BEGIN;\n" };
    let end = if ends { "\nCOMMIT;" } else { "" };
    *is_within = !ends;
    format!("{begin}{};{end}", statement(&event.change))
}
