//! `ferrolite bench`: a load generator that measures a cluster's throughput and latency from the client side.
//!
//! It uses only the client protocol, so the same run can drive and compare Ferrolite and dqlite clusters. Each
//! [`Phase`] runs for a fixed time with each client count:
//!
//! ```text
//! phase × clients ──► clients: connection, closed loop ──► Recorder ──► Outcome ──► table, JSON, HTML
//! (tables, setup)     (worker)                             (measure)               (report, html, plot)
//! ```
//!
//! # Method
//! Each client has its own connection and runs a *closed loop*: it starts an operation when the previous one has ended.
//! The latency of an operation runs from its first attempt to its success, including busy errors, backoff and leader
//! discovery. An operation that is still pending when the phase ends counts as unfinished, and its waiting time is
//! recorded as a lower bound of its latency.
//!
//! A closed loop sends fewer requests while the server is slow, so it does not show the queueing delay of requests that
//! arrive at a fixed rate (*coordinated omission*). Near saturation, such requests see higher latencies than those
//! reported here, which apply to a fixed number of clients that wait for their responses.
//!
//! # Guarantees
//! The benchmark writes only to its own uniquely named tables and drops them at the end. This includes Ctrl-C, which
//! stops the measurement and reports the results so far. The same seed generates the same keys and values in the same
//! order for each client.

mod html;
mod live;
mod measure;
mod phase;
mod plot;
mod report;
mod tables;
mod worker;

use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, ValueEnum};
use ferrolite_client::Client;

pub use phase::Phase;

use crate::error::{Error, Result};
use crate::interrupt::Interrupts;
use crate::servers::Servers;
use measure::Outcome;
use tables::Tables;

/// The maximum number of clients in a phase. Each uses one connection and one task.
const MAX_CLIENTS: u64 = 1024;

/// The arguments of `ferrolite bench`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite bench --servers db1:9001,db2:9001,db3:9001
  ferrolite bench --phases insert,read --clients 16 --duration 30 --html report.html
  ferrolite bench --format json | jq '.phases[] | {phase, clients, operations}'

Phases:
  insert       one row per autocommit transaction
  transaction  BEGIN IMMEDIATE, 1,000 single-row inserts, COMMIT
  mixed        reads and updates by primary key, four to one
  read         one row by primary key, with a prepared statement
  query        one row by primary key, with the SQL text sent each time, as most drivers do
  scan         100 rows in primary key order, starting at a random key
  load         --rows rows, 1,000 per transaction and 100 per INSERT; ends when all are loaded

The benchmark is a closed loop: each client has its own connection and starts an operation when the previous one \
has completed. Latency runs from the first attempt to success and includes retries and backoff. An open-loop \
workload would queue requests and see higher latencies.

An operation is retried after a transient error (\"database is locked\", not the leader) or if its connection fails \
before it can have taken effect. The backoff is that of dqlite's Go driver: 200 ms, doubled on each retry up to 1 \
s, less a random jitter of up to 20%. (That driver applies it to connection attempts only.) Other failures, wrong \
results and writes with an unknown outcome count as errors. Operations in progress at the end of a phase count as \
unfinished: they are included in the latencies but not in the throughput.

The benchmark uses only the dqlite protocol, so it also runs against dqlite clusters. It creates tables named \
ferrolite_bench_… and drops them at the end. Ctrl-C stops the run, drops the tables, reports the results so far and \
exits with status 130.")]
pub struct BenchArgs {
    /// Where the cluster is.
    #[command(flatten)]
    pub servers: Servers,
    /// Database to use; created if missing, and kept afterwards
    #[arg(long, short = 'd', value_name = "NAME", default_value = "bench")]
    pub database: String,
    /// Duration of each phase at each client count, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = parse_duration)]
    pub duration: Duration,
    /// Numbers of concurrent clients to run each phase with, at most 1024
    #[arg(long, value_name = "N,…", value_delimiter = ',', default_value = "1,16,64",
          value_parser = clap::value_parser!(u64).range(1..=MAX_CLIENTS))]
    pub clients: Vec<u64>,
    /// Phases to run, in order
    #[arg(
        long,
        value_enum,
        value_name = "PHASE,…",
        value_delimiter = ',',
        default_value = "insert,transaction,mixed,read,query,scan,load"
    )]
    pub phases: Vec<Phase>,
    /// Number of rows to read from and to load
    #[arg(long, value_name = "N", default_value_t = 100_000,
          value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    pub rows: u64,
    /// Size of the text in each row, in bytes
    #[arg(long, value_name = "N", default_value_t = 100,
          value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub value_bytes: u64,
    /// Random seed for keys and values
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub seed: u64,
    /// Initial retry backoff, in milliseconds; doubles on each retry. 0 retries immediately
    #[arg(long, value_name = "MS", default_value_t = 200)]
    pub backoff_ms: u64,
    /// Maximum retry backoff, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 1000)]
    pub backoff_max_ms: u64,
    /// Output format
    #[arg(long, value_enum, default_value_t)]
    pub format: BenchFormat,
    /// Also write an HTML report with plots to this file
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

/// The output format of the results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum BenchFormat {
    /// Human-readable table
    #[default]
    #[value(alias = "table")]
    Text,
    /// JSON
    Json,
}

/// The settings of a run, as shown in its report.
#[derive(Debug, Clone)]
struct RunSettings {
    /// The start time, in seconds since the Unix epoch.
    begun_unix_s: u64,
    servers: Vec<String>,
    leader: String,
    database: String,
    duration: Duration,
    rows: u64,
    value_bytes: u64,
    seed: u64,
    backoff: worker::Backoff,
}

/// Runs `ferrolite bench`.
///
/// # Errors
/// Fails if the cluster is unreachable, a table cannot be created or dropped, no operation of a phase succeeds, or the
/// report cannot be written. Returns [`Error::Interrupted`] after Ctrl-C. Results measured so far are reported first.
pub async fn run(args: BenchArgs) -> Result<()> {
    let mut interrupts = Interrupts::listen();
    check_html(&args)?;
    let client = interrupts.or_interrupt(connect(&args)).await?;
    let setting = interrupts.or_interrupt(setting(&args, &client)).await?;
    let mut tables = Tables::new(client.clone());
    tables.warn_of_others().await;
    let mut outcomes = Vec::new();
    let measured = measure_all(&args, &setting, &mut tables, &mut interrupts, &mut outcomes).await;
    // Only a new Ctrl-C aborts the cleanup.
    interrupts.forget();
    let dropped = tables.drop_all(&mut interrupts).await;
    let interrupted = measured.as_ref().is_err_and(Error::is_interrupted);
    if !outcomes.is_empty() {
        report::print(args.format, &setting, &outcomes, interrupted)?;
        if let Some(path) = &args.html {
            let page = html::page(&setting, &outcomes, interrupted);
            std::fs::write(path, page).map_err(Error::file("cannot write", path))?;
        }
    }
    dropped?;
    measured?;
    outcomes.iter_mut().try_for_each(Outcome::check_success)
}

/// Runs each phase with each client count.
async fn measure_all(
    args: &BenchArgs,
    setting: &RunSettings,
    tables: &mut Tables,
    interrupts: &mut Interrupts,
    outcomes: &mut Vec<Outcome>,
) -> Result<()> {
    if args.phases.iter().any(|phase| phase.reads_rows()) {
        interrupts.or_interrupt(tables.fill_rows(setting)).await?;
    }
    for &phase in &args.phases {
        for &clients in &args.clients {
            interrupts.or_interrupt(tables.prepare(phase)).await?;
            let outcome = worker::run_phase(phase, clients, setting, tables, interrupts).await?;
            let interrupted = outcome.interrupted;
            outcomes.push(outcome);
            if interrupted {
                return Err(Error::Interrupted);
            }
        }
    }
    Ok(())
}

async fn connect(args: &BenchArgs) -> Result<Client> {
    let most_clients = args.clients.iter().copied().max().unwrap_or(1);
    let connections = usize::try_from(most_clients).unwrap_or(1).saturating_add(1);
    let builder = args.servers.builder()?.database(&args.database);
    crate::cluster::connect_with(builder.max_connections(connections)).await
}

async fn setting(args: &BenchArgs, client: &Client) -> Result<RunSettings> {
    let leader = crate::cluster::leader(client).await?;
    Ok(RunSettings {
        begun_unix_s: SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, |since| since.as_secs()),
        servers: args.servers.addresses.clone(),
        leader: leader.address,
        database: args.database.clone(),
        duration: args.duration,
        rows: args.rows,
        value_bytes: args.value_bytes,
        seed: args.seed,
        backoff: worker::Backoff::new(args.backoff_ms, args.backoff_max_ms),
    })
}

/// Checks before the run that the HTML report can be written.
fn check_html(args: &BenchArgs) -> Result<()> {
    let Some(path) = &args.html else {
        return Ok(());
    };
    // Do not truncate an existing report before there is a new one.
    let existed = path.exists();
    let opened = std::fs::OpenOptions::new()
        .append(true)
        .create(true)
        .open(path);
    opened
        .and_then(|_| match existed {
            true => Ok(()),
            false => std::fs::remove_file(path),
        })
        .map_err(Error::file("cannot write", path))
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    let seconds = text.trim().parse::<f64>().ok();
    match seconds.filter(|seconds| (0.1..=86_400.0).contains(seconds)) {
        Some(seconds) => Ok(Duration::from_secs_f64(seconds)),
        None => Err("expected a number of seconds from 0.1 to 86400".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        bench: BenchArgs,
    }

    /// The command line is parsed, and settings that would measure nothing are rejected.
    #[test]
    fn the_command_line_is_checked() {
        let parse = |words: &[&str]| Line::try_parse_from([&["bench"], words].concat());
        let Ok(Line { bench }) = parse(&[]) else {
            panic!("the defaults do not parse");
        };
        assert_eq!(bench.clients, [1, 16, 64]);
        assert_eq!(bench.phases, Phase::value_variants());
        assert_eq!(bench.duration, Duration::from_secs(10));
        assert!(
            parse(&[
                "--duration",
                "0.5",
                "--phases",
                "read,scan",
                "--format",
                "table"
            ])
            .is_ok()
        );
        for wrong in [
            ["--duration", "0"],
            ["--duration", "NaN"],
            ["--duration", "soon"],
            ["--clients", "0"],
            ["--clients", "4,5000"],
            ["--phases", "write"],
            ["--rows", "0"],
            ["--value-bytes", "0"],
        ] {
            assert!(parse(&wrong).is_err(), "{wrong:?}");
        }
    }
}
