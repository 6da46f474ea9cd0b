//! Chaos testing: clusters of real processes under checked load and injected faults. Each node has its own network
//! namespace and file system.
//!
//! The `run` script in this directory starts the program in new network, mount and PID namespaces, so everything that
//! it creates is cleaned up however it exits. A run is a sequence of *rounds* ([`round`]). Each round bootstraps a
//! cluster of three to five nodes. All workloads of `ferrolite-workloads` and clients with random SQL ([`load`]) run on
//! it while nodes, links and disks fail ([`faults`]). Then all faults are healed, and these properties are checked:
//!
//! - *Progress.* Within a minute, all clients finish and each workload completes its final reads.
//! - *Consistency.* The history of each workload passes its checker.
//! - *Identical files.* After shutdown, all nodes have the same files, page for page. `ferrolite verify` accepts every
//!   data directory, and `sqlite3`, which must be installed, accepts every database. No node has logged an engine
//!   failure, except for known bugs that also occur without a cluster, which are reported.
//!
//! The exit status is 0 if all checks passed, 1 if one failed, and 2 if the test could not be run. The files and
//! histories of a failed round are kept. A round's seed is the run's seed plus the round number, so passing a printed
//! seed to `--seed` repeats that round first. The timing of the nodes and of the operating system is not reproducible.

mod disk;
mod faults;
mod load;
mod network;
mod progress;
mod report;
mod round;
mod site;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use ferrolite_harness::{Result, files, run_harness};
use ferrolite_workloads::grammar::Production;
use tokio::sync::watch;
use tokio::task::LocalSet;

use crate::report::Report;
use crate::round::Plan;

#[derive(Debug, Parser)]
#[command(
    about = "Clusters of real processes with faults of all kinds, under load whose answers are judged"
)]
struct Options {
    /// For how long there is load, in all rounds together
    #[arg(long, value_name = "N", default_value_t = 10.0, value_parser = minutes)]
    minutes: f64,
    /// How long the load of a round lasts, in seconds
    #[arg(long, value_name = "N", default_value_t = 60, value_parser = clap::value_parser!(u64).range(5..=3600))]
    round: u64,
    /// What decides everything that can be decided; without this, another one each time
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Nodes; without this, 3 to 5, as the seed decides
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=network::MAX_NODES))]
    nodes: Option<u64>,
    /// Clients of each workload
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=64))]
    clients: u64,
    /// Room on each node's disk, in MiB
    #[arg(long, value_name = "N", default_value_t = 192, value_parser = clap::value_parser!(u32).range(64..=4096))]
    disk: u32,
    /// Parts of the grammar that are left out, by the names that `ferrolite_workloads::grammar::Production` has for them
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    without: Vec<Production>,
    /// The program of the nodes
    #[arg(long, value_name = "FILE")]
    program: PathBuf,
    /// A directory for what is kept of rounds that went wrong
    #[arg(long, value_name = "DIR")]
    keep: PathBuf,
}

fn minutes(text: &str) -> Result<f64, String> {
    let minutes: f64 = text.parse().map_err(|_| "not a number".to_owned())?;
    let sensible = (0.1..=1440.0).contains(&minutes);
    sensible
        .then_some(minutes)
        .ok_or_else(|| "0.1 to 1440".to_owned())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let options = Options::parse();
    let local = LocalSet::new();
    run_harness("chaos", async |interrupted| {
        local.run_until(run(&options, interrupted)).await
    })
    .await
}

/// Returns whether all checks passed.
async fn run(options: &Options, interrupted: watch::Receiver<u32>) -> Result<bool> {
    // Fail now, not after the first round, if the files cannot be checked.
    files::sqlite_version().await?;
    let seed = options.seed.unwrap_or_else(|| fastrand::u64(..1_000_000));
    let lasts = Duration::from_secs_f64(options.minutes * 60.0);
    let (begun, mut loaded) = (Instant::now(), Duration::ZERO);
    let mut table = Report::default();
    println!(
        "{} minutes of load in rounds of {} s, seed {seed}",
        options.minutes, options.round
    );
    for number in 0.. {
        let rest = lasts.saturating_sub(loaded);
        // A short remainder is merged into the last round.
        let round = match rest.as_secs() < options.round + options.round / 2 {
            true => rest,
            false => Duration::from_secs(options.round),
        };
        if round < Duration::from_secs(1) || *interrupted.borrow() > 0 {
            break;
        }
        loaded += round;
        let seed = seed + number;
        let root = options.keep.join(format!("seed-{seed}"));
        std::fs::create_dir_all(&root)?;
        let plan = Plan {
            seed,
            program: options.program.clone(),
            root: root.clone(),
            nodes: options.nodes,
            lasts: round,
            clients: options.clients,
            disk_mib: options.disk,
            without: options.without.clone(),
        };
        let outcome = round::run(&plan, interrupted.clone()).await?;
        progress::clear();
        report::describe(&outcome, seed);
        if outcome.is_good() {
            std::fs::remove_dir_all(&root)?;
        } else {
            println!("what nodes and clients had is kept in {}", root.display());
        }
        table.add(outcome);
    }
    Ok(table.print(begun.elapsed()))
}
