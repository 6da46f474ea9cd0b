//! `ferrolite changes`: prints a database's change feed line by line until Ctrl-C.

mod filter;
mod script;
mod sql;
mod text;

use std::io::{self, IsTerminal, Write};

use anstream::println;
use clap::{Args, ValueEnum};
use ferrolite_client::changes::{Change, FullPosition, History, InvalidPosition};
use ferrolite_client::{ChangesFrom, ChangesOptions, Client, ErrorCode, Staleness};

use self::script::Script;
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
  ferrolite changes shop --from 1234@3fa2c81b.9d04e7aa --format json --tables customer,invoice
  ferrolite changes shop --from first --until-now --format sql > changes.sql

Change data capture is enabled for a database by the first request for its changes. Each change has a position. To \
resume without a gap, on any node, pass the position of the last processed change to --from. A position from \
another cluster or history is rejected. A feed that starts at a bare position, such as 1234, prints bare positions.")]
pub struct ChangesArgs {
    /// Database name; also accepted as --database NAME
    #[arg(value_name = "NAME")]
    pub database: String,
    /// Start after this position of a change or an export, or at the `first` retained change [default: now]
    #[arg(long, value_name = "POSITION", value_parser = parse_from)]
    pub from: Option<(ChangesFrom, Option<History>)>,
    /// Output format
    #[arg(long, value_enum, default_value_t)]
    pub format: ChangesFormat,
    /// Include only these tables. A table that does not exist yet is a warning, or with --until-now an error
    #[arg(long, alias = "table", value_name = "TABLE,…", value_delimiter = ',')]
    pub tables: Vec<String>,
    /// Include only these columns, and only changes that affect them; accepts TABLE.COLUMN
    #[arg(long, alias = "column", value_name = "COLUMN,…", value_delimiter = ',')]
    pub columns: Vec<String>,
    /// Exit after the changes that are already committed
    #[arg(long)]
    pub until_now: bool,
    /// Disable change data capture for the database
    #[arg(long, conflicts_with_all = ["from", "format", "tables", "columns", "until_now"])]
    pub off: bool,
    /// Where the cluster is.
    #[command(flatten)]
    pub servers: Servers,
}

/// The output format of changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum ChangesFormat {
    /// Human-readable text
    #[default]
    Text,
    /// One JSON object per line
    Json,
    /// SQL statements that apply the changes to a copy
    Sql,
}

fn parse_from(text: &str) -> Result<(ChangesFrom, Option<History>), String> {
    match text {
        "first" => Ok((ChangesFrom::First, None)),
        "now" => Ok((ChangesFrom::Now, None)),
        position => {
            let full: Result<FullPosition, InvalidPosition> = position.parse();
            let full = full.map_err(|error| format!("{error}, or `first`"))?;
            Ok((ChangesFrom::After(full.position), full.history))
        }
    }
}

/// Runs `ferrolite changes`.
///
/// # Errors
/// Fails if the cluster is unreachable, rejects the request, or no longer has all changes since the position.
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
        // Ctrl-C is the normal way to end an unbounded feed.
        Err(Error::Interrupted) if !args.until_now => Ok(()),
        ended => ended,
    }
}

async fn end(client: &Client) -> Result<()> {
    let name = client.database();
    client.end_changes().await.map_err(Error::client(format!(
        "cannot disable change data capture for {name}"
    )))?;
    require_database(client).await?;
    println!("change data capture is disabled for {name}");
    Ok(())
}

/// Fails if the client's database does not exist.
async fn require_database(client: &Client) -> Result<()> {
    match crate::deletion::find(client, client.database()).await {
        // A database that has never been written to is not listed, but can have a feed.
        Err(unlisted @ Error::Input { .. }) => {
            match client.stale(Staleness::Unlimited).session().await {
                Err(error) if error.server_code() == Some(ErrorCode::DQLITE_NOTFOUND) => {
                    Err(unlisted)
                }
                _ => Ok(()),
            }
        }
        found => found.map(drop),
    }
}

async fn follow(client: &Client, args: &ChangesArgs) -> Result<()> {
    let mut options = ChangesOptions::default();
    (options.from, options.history) = args.from.unwrap_or((ChangesFrom::Now, None));
    options.until_now = args.until_now;
    options.tables.clone_from(&args.tables);
    options.columns.clone_from(&args.columns);
    let mut missing = filter::missing(client, &options).await?.into_iter();
    // A name that does not exist yet cannot occur in the changes that are already committed.
    if args.until_now
        && let Some(error) = missing.next()
    {
        return Err(error);
    }
    let doing = || format!("cannot read the changes of {}", args.database);
    let changes = client.changes(options).await;
    let mut changes = changes.map_err(Error::client(doing()))?;
    // The feed is open, so it includes whatever is created in response to a warning.
    for name in missing {
        let hint = name.advice().map(|advice| format!(" ({advice})"));
        let warning = format!(
            "warning: {name}{}; its changes will be reported once it exists",
            hint.unwrap_or_default()
        );
        eprintln!("{}", cell::escape_controls(warning.into(), false));
    }
    let mut script = Script::default();
    loop {
        let event = match changes.next().await {
            Ok(Some(event)) => event,
            Ok(None) => return script.end().map_or(Ok(()), print),
            Err(error) if error.is_retryable() && !args.until_now => {
                eprintln!("waiting for the cluster: {error}");
                continue;
            }
            Err(error) => return Err(Error::client(doing())(error)),
        };
        let line = match args.format {
            ChangesFormat::Text => text::line(&event),
            ChangesFormat::Json => serde_json::to_string(&event.full_line())
                .map_err(|error| Error::output(error.into()))?,
            ChangesFormat::Sql if event.change == Change::Replaced => {
                return Err(Error::advised(
                    format!(
                        "the changes of the transaction at {} to {} cannot be listed row by row",
                        event.full_position(),
                        args.database
                    ),
                    "export the database again, and resume from the position of that export",
                ));
            }
            ChangesFormat::Sql if let Some(table) = sql::unidentified(&event.change) => {
                return Err(Error::advised(
                    format!(
                        "SQL cannot identify a changed row of {table}: it has neither an accessible rowid nor a whole key"
                    ),
                    "select all columns of its primary key, or use --format json",
                ));
            }
            ChangesFormat::Sql => script.add(event.full_position(), &event.change),
        };
        print(line)?;
    }
}

fn print(mut line: String) -> Result<()> {
    let mut out = io::stdout().lock();
    if out.is_terminal() {
        line = cell::escape_controls(line.into(), true).into_owned();
    }
    line.push('\n');
    let written = out.write_all(line.as_bytes()).and_then(|()| out.flush());
    written.map_err(Error::output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_history_of_a_position() {
        let history =
            |from| parse_from(from).map(|(_, it)| it.map(|it| (it.cluster, it.fingerprint)));
        assert_eq!(history("7@00000001.00000002-3"), Ok(Some((1, 2))));
        assert_eq!([history("7"), history("first")], [Ok(None), Ok(None)]);
    }
}
