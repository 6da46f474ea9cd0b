//! The client commands of the `ferrolite` program.
//!
//! This crate uses only the client protocol, and has no access to the SQL engine, the log or a node's files. The same
//! code therefore drives Ferrolite and dqlite clusters, and can be built, tested and embedded without the SQL engine.
//!
//! The commands:
//!
//! - [`shell`]: an interactive SQL shell and script runner. Other programs can embed it with [`shell::run`].
//! - [`cluster`]: membership, roles and leadership.
//! - [`status`]: a health check.
//! - [`mod@bench`]: a benchmark.
//! - [`transfer`]: import and export of databases and tables.
//! - [`changes`]: change data capture.
//! - [`deletion`]: deletion of a database.
//! - [`users`]: users and permissions.
//!
//! Supporting modules: [`arguments`] parses the command line, [`help`] lays out the help text, [`sql`] tokenizes and
//! splits SQL, [`render`] formats results, and [`error`] defines the error messages.
//!
//! ```
//! use ferrolite_cli::sql::Splitter;
//!
//! let mut splitter = Splitter::new();
//! splitter.push("INSERT INTO t VALUES ('one;two'); SELECT\n");
//! let first = splitter.next_statement().ok_or("a whole statement")?;
//! assert_eq!(first.text, "INSERT INTO t VALUES ('one;two');");
//! assert!(splitter.next_statement().is_none(), "the SELECT is not finished");
//! splitter.push("  1;\n");
//! assert_eq!(splitter.next_statement().map(|s| s.line), Some(1));
//! # Ok::<(), &'static str>(())
//! ```
#![forbid(unsafe_code)]

pub mod arguments;
pub mod bench;
pub mod changes;
pub mod cluster;
pub mod deletion;
pub mod error;
pub mod help;
pub mod input;
pub mod interrupt;
mod invocation;
pub mod private;
mod probe;
pub mod progress;
pub mod render;
pub mod report;
pub mod servers;
pub mod shell;
mod spelling;
mod statements;
pub mod status;
mod sys;
pub mod transfer;
pub mod users;

use std::process::ExitCode;

use clap::Subcommand;

pub use error::{Error, Result};
pub use ferrolite_sql_text as sql;
pub use invocation::Invocation;
pub use servers::Servers;

/// The commands, for a program to embed among its own.
#[derive(Debug, Clone, Subcommand)]
pub enum Command {
    /// Open an SQL shell, or run SQL
    Shell(shell::ShellArgs),
    /// Manage cluster membership, roles and leadership
    Cluster(cluster::ClusterArgs),
    /// Show the health of the cluster and its nodes
    Status(status::StatusArgs),
    /// Import an SQLite file, an SQL dump, or a CSV, JSON or xlsx table
    #[command(visible_alias = "restore")]
    Import(transfer::import::ImportArgs),
    /// Import the databases of a dqlite or cowsql server into a cluster
    ImportDqlite(transfer::dqlite::ImportDqliteArgs),
    /// Export a live database as SQLite, SQL, CSV, JSON or xlsx
    Export(transfer::export::ExportArgs),
    /// Export a live database, optionally from a follower
    Backup(transfer::export::BackupArgs),
    /// Stream the row changes of a database (change data capture)
    Changes(changes::ChangesArgs),
    /// Delete a database on all nodes
    Drop(deletion::DropArgs),
    /// Manage users, permissions and tokens
    User(users::UserArgs),
    /// Measure the throughput and latency of a cluster
    Bench(bench::BenchArgs),
}

/// Runs a command. From then on, Ctrl-C no longer terminates the process directly.
///
/// # Errors
/// Returns the command's error.
pub async fn run(command: Command) -> Result<()> {
    match command {
        Command::Shell(args) => shell::run(args.into()).await,
        Command::Cluster(args) => cluster::run(args).await,
        Command::Status(args) => status::run(args).await,
        Command::Import(args) => transfer::import::run(args).await,
        Command::ImportDqlite(args) => transfer::dqlite::run(args).await,
        Command::Export(args) => transfer::export::run(args).await,
        Command::Backup(args) => transfer::export::back_up(args).await,
        Command::Changes(args) => changes::run(args).await,
        Command::Drop(args) => deletion::run(args).await,
        Command::User(args) => users::run(args).await,
        Command::Bench(args) => bench::run(args).await,
    }
}

/// Prints a command's error to standard error, and returns the exit status.
pub fn exit_code(result: Result<()>) -> ExitCode {
    let Err(error) = result else {
        return ExitCode::SUCCESS;
    };
    if !error.is_broken_pipe() {
        eprintln!("{}", error.report());
    }
    ExitCode::from(error.exit_status())
}
