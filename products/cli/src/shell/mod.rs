//! The SQL shell.
//!
//! If standard input is a terminal, the shell is a prompt with line editing, history and completion. Otherwise it runs
//! a script and stops at the first error. In both cases input is read by line ([`lines`], [`editor`]) and split into
//! statements and [commands] (`script.rs`). Statements are sent to the leader ([`connection`]), or to any node for
//! [stale reads](staleness), and rows are rendered as they arrive ([`render`](crate::render)).
//!
//! Guarantees:
//!
//! - All typed or pasted input is run, however fast it arrives.
//! - A result never has to fit into memory.
//! - Ctrl-C always returns to the prompt and never ends a transaction.
//! - A failover is reported, and the shell continues.
//! - A failed script exits with a nonzero status.
//! - `.dump` writes SQL that recreates the same data.

pub(crate) mod batch_inserts;
mod caret;
pub mod catalog;
pub mod commands;
pub mod connection;
pub mod dot;
pub mod dump;
pub mod editor;
pub mod import;
pub mod lines;
pub mod output;
mod pager;
mod parameters;
mod query_plan;
mod run_dot_command;
pub mod runner;
mod script;
mod settings;
pub mod staleness;
mod statement;
#[cfg(test)]
mod tests;

use std::io::IsTerminal;

use clap::Args;
use ferrolite_client::Staleness;

use crate::Started;
use crate::error::Result;
use crate::render::Mode;
use crate::servers::{Access, Servers};
use editor::Editor;
use lines::Lines;
use runner::Shell;

/// The database that a shell opens by default.
pub const DEFAULT_DATABASE: &str = "main";

/// The arguments of `ferrolite shell`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite shell --servers db1:9001,db2:9001,db3:9001
  ferrolite shell orders 'SELECT count(*) FROM customer'
  ferrolite shell orders --mode json 'SELECT * FROM customer' > all.json
  ferrolite shell orders < schema.sql
  ferrolite shell orders .dump > orders.sql
  ferrolite shell orders --stale=500 'SELECT count(*) FROM customer'

In the shell, .help lists the dot commands. All other input is SQL and ends with a semicolon. The exit status is 0 \
on success, 1 after a failed statement, and 130 after Ctrl-C.")]
pub struct ShellArgs {
    /// Where the cluster is.
    #[command(flatten)]
    pub servers: Servers,
    /// Database to open; created if missing. Also accepted as --database NAME
    #[arg(default_value = DEFAULT_DATABASE, value_parser = parse_database)]
    pub database: String,
    /// SQL or dot commands to run instead of reading them from standard input
    #[arg(value_name = "SQL")]
    pub sql: Vec<String>,
    /// Output mode [default: box on a terminal, otherwise list]
    #[arg(long, short = 'm', visible_alias = "format", value_enum)]
    pub mode: Option<Mode>,
    /// Show column names in every mode
    #[arg(long, overrides_with = "no_headers")]
    pub headers: bool,
    /// Omit column names in modes where they are optional
    #[arg(long, overrides_with = "headers")]
    pub no_headers: bool,
    /// Text to show for NULL
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub null_value: String,
    /// Show how long each statement takes
    #[arg(long)]
    pub timer: bool,
    /// Allow stale reads from any node, even without a leader. MS is the maximum staleness, in milliseconds; unlimited
    /// if omitted. With 0, reads on any node are linearizable and need a leader
    #[arg(long, value_name = "MS", num_args = 0..=1, require_equals = true, default_missing_value = "unlimited", value_parser = parse_staleness)]
    pub stale: Option<Staleness>,
    /// Continue a script after a failed statement; the exit status is still 1
    #[arg(long)]
    pub continue_on_error: bool,
}

/// Rejects SQL given in place of the database name, which would otherwise create a database with that name.
fn parse_database(name: &str) -> Result<String, String> {
    let looks_like_sql =
        name.contains(|c: char| c.is_whitespace() || c == ';') || name.starts_with('.');
    match looks_like_sql {
        true => Err(format!(
            "the database name must precede the SQL: ferrolite shell {DEFAULT_DATABASE} '{name}'"
        )),
        false => Ok(name.to_owned()),
    }
}

fn parse_staleness(text: &str) -> Result<Staleness, String> {
    staleness::parse(text)?.ok_or_else(|| "omit --stale instead".to_owned())
}

/// The settings of a shell. [`ShellOptions::new`] provides defaults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShellOptions {
    /// Addresses of nodes, `HOST:PORT`.
    pub servers: Vec<String>,
    /// The TLS and login settings.
    pub access: Access,
    /// The database to open.
    pub database: String,
    /// The SQL strings to run. If there are any, standard input is not read.
    pub sql: Vec<String>,
    /// The output mode. `None` selects it by whether standard output is a terminal.
    pub mode: Option<Mode>,
    /// Whether column names are shown. `None` shows them on a terminal and in CSV.
    pub headers: Option<bool>,
    /// The text shown for NULL.
    pub null_value: String,
    /// Whether statement times are shown initially. The prompt always starts with the timer on.
    pub timer: bool,
    /// Whether a script continues after an error.
    pub continue_on_error: bool,
    /// The staleness bound, if stale reads are allowed.
    pub staleness: Option<Staleness>,
    /// Whether each connection begins with `PRAGMA foreign_keys = ON`. Otherwise ON DELETE actions are refused until the user sets it.
    pub foreign_keys_on: bool,
}

impl ShellOptions {
    /// Returns the default settings for these servers.
    pub fn new(servers: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            servers: servers.into_iter().map(Into::into).collect(),
            access: Access::default(),
            database: DEFAULT_DATABASE.to_owned(),
            sql: Vec::new(),
            mode: None,
            headers: None,
            null_value: String::new(),
            timer: false,
            continue_on_error: false,
            staleness: None,
            foreign_keys_on: false,
        }
    }
}

impl From<ShellArgs> for ShellOptions {
    fn from(args: ShellArgs) -> Self {
        Self {
            database: args.database,
            sql: args.sql,
            mode: args.mode,
            headers: (args.headers || args.no_headers).then_some(args.headers),
            null_value: args.null_value,
            timer: args.timer,
            continue_on_error: args.continue_on_error,
            staleness: args.stale,
            access: args.servers.access,
            ..Self::new(args.servers.addresses)
        }
    }
}

/// Runs a shell until its input ends or the user quits. From then on, Ctrl-C no longer terminates the process directly.
///
/// # Errors
/// Fails if the cluster is unreachable, the terminal or output fails, or a statement in a script fails. With
/// `continue_on_error`, each error is printed to standard error and the returned error gives their number.
#[inline(never)]
pub fn run(options: ShellOptions) -> Started<'static> {
    Box::pin(run_until_end(options))
}

async fn run_until_end(options: ShellOptions) -> Result<()> {
    let prompt = options.sql.is_empty() && std::io::stdin().is_terminal();
    let editor = prompt.then(Editor::start).transpose()?;
    let mut shell = Shell::connect(&options, prompt).await?;
    if let Some((editor, warning)) = editor {
        if let Some(warning) = warning {
            eprintln!("-- {warning}");
        }
        return shell.prompt(editor).await;
    }
    if options.sql.is_empty() {
        return shell.run_script(Lines::of_stdin()?).await;
    }
    shell.run_arguments(&options.sql).await
}
