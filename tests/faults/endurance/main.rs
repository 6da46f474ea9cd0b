//! Endurance test: a cluster of real processes under load for several minutes, with a failover every 30 seconds.
//!
//! ```sh
//! cargo build --release -p ferrolite -p ferrolite-harness && target/release/ferrolite-endurance
//! ```
//!
//! This starts three nodes on loopback, with their data on a real disk under the target directory. 64 clients write and
//! 16 read ([`writers`], [`readers`]), while the leader is in turn killed, suspended or made to transfer leadership
//! ([`failovers`]), and the nodes' memory is sampled ([`memory`]). These properties are checked during or after the
//! run:
//!
//! - *No stale or invalid read.* No read returns less than was known when it started, or a value that was never written
//!   ([`ledger`]).
//! - *No lost or extra row.* Each acknowledged row exists once, with the acknowledged rowid. No rejected row exists. A
//!   row with an unknown outcome exists at most once, and of the two rows of a transaction, both exist or neither does
//!   ([`checks`]).
//! - *Identical files.* After shutdown, all nodes have the same file, page for page. `sqlite3`, which must be
//!   installed, accepts the file, and `ferrolite verify` accepts every data directory. No node has exited unexpectedly
//!   or logged an error.
//! - *Availability.* No write outage is longer than [`failovers`] allows.
//! - *Stable memory*, within the bound that [`memory`] defines. This takes five minutes; a shorter run fails unless
//!   `--no-memory-bound` is given.
//!
//! An invalid read ends the run immediately. Ctrl-C ends the load early and still runs the checks; a second Ctrl-C
//! skips them. The exit status is 0 if all checks passed, 1 if one failed, and 2 if the test could not be run. After a
//! failure, the data directories are kept.

mod checks;
mod failovers;
mod ledger;
mod memory;
mod readers;
mod writers;

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use clap::Parser;
use ferrolite_client::{Builder, Client, DEFAULT_DATABASE};
use ferrolite_harness::{Cluster, Node, Program, Result, eventually, files, run_harness};
use tokio::sync::watch;

use crate::checks::Tally;
use crate::failovers::{Failover, Failovers, KINDS};
use crate::ledger::Ledger;
use crate::memory::{SHORTEST_RUN, Samples, Watcher, mib};
use crate::writers::{Outcome, WriterLog};

const NODES: u64 = 3;
/// The interval between progress lines if standard error is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(10);

#[derive(Debug, Parser)]
#[command(
    about = "Three nodes under load for minutes, with failovers; then everything is checked",
    after_help = "Example:\n  ferrolite-endurance --minutes 2 --no-memory-bound --period 10 --seed 7"
)]
struct Options {
    /// For how long
    #[arg(long, value_name = "N", default_value_t = 10.0, value_parser = minutes)]
    minutes: f64,
    /// Do not check that memory is stable, which takes five minutes
    #[arg(long)]
    no_memory_bound: bool,
    /// Clients that write
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clients)]
    writers: usize,
    /// Clients that read
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clients)]
    readers: usize,
    /// Seconds from one failover to the next
    #[arg(long, value_name = "N", default_value_t = 30, value_parser = clap::value_parser!(u64).range(5..=3600))]
    period: u64,
    /// The program; without this, `ferrolite` in the directory of this one
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// What decides which rows are read, for how long a leader sleeps, and who follows it; without this, another one each time
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
}

fn minutes(text: &str) -> Result<f64, String> {
    let minutes: f64 = text.parse().map_err(|_| "not a number".to_owned())?;
    let sensible = (0.1..=1440.0).contains(&minutes);
    sensible
        .then_some(minutes)
        .ok_or_else(|| "0.1 to 1440".to_owned())
}

fn clients(text: &str) -> Result<usize, String> {
    let clients: usize = text.parse().map_err(|_| "not a number".to_owned())?;
    let sensible = (1..=256).contains(&clients);
    sensible
        .then_some(clients)
        .ok_or_else(|| "1 to 256".to_owned())
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> ExitCode {
    let options = Options::parse();
    run_harness("ferrolite-endurance", async |interrupted| {
        run(&options, interrupted).await
    })
    .await
}

/// Returns whether all checks passed.
async fn run(options: &Options, interrupted: watch::Receiver<u32>) -> Result<bool> {
    let shortest = SHORTEST_RUN.as_secs_f64() / 60.0;
    if options.minutes < shortest && !options.no_memory_bound {
        return Err(format!(
            "the memory bound needs {shortest} minutes: run longer, or pass --no-memory-bound"
        )
        .into());
    }
    let own = std::env::current_exe()?;
    let beside = own.parent().ok_or("this program is nowhere")?;
    let program = options
        .program
        .clone()
        .unwrap_or_else(|| beside.join("ferrolite"));
    if !program.is_file() {
        return Err(format!(
            "there is no program {}: build it, or name it with --program",
            program.display()
        )
        .into());
    }
    let sqlite = files::sqlite_version().await?;
    let seed = options.seed.unwrap_or_else(|| fastrand::u64(..1_000_000));
    let root = tempfile::Builder::new()
        .prefix("endurance-")
        .tempdir_in(beside.parent().unwrap_or(beside))?;
    println!(
        "{} writers and {} readers for {} minutes, a failover every {} s, seed {seed}, in {}",
        options.writers,
        options.readers,
        options.minutes,
        options.period,
        root.path().display()
    );
    let mut cluster = start(&program, root.path()).await?;
    let load = Load::run(&mut cluster, options, seed, interrupted).await?;
    let (tally, mut wrong) = check(&mut cluster, &program, &load).await;
    println!("checked    with SQLite {sqlite}");
    let (memory, not_flat) = load.samples.report(load.ran);
    load.describe(tally, &memory);
    if options.no_memory_bound {
        println!("unchecked  the memory bound");
    } else {
        wrong.extend(not_flat);
    }
    for wrong in &wrong {
        println!("WRONG      {wrong}");
    }
    if wrong.is_empty() {
        println!("all held");
        return Ok(true);
    }
    drop(cluster);
    println!("what the nodes had is kept in {}", root.keep().display());
    Ok(false)
}

/// Starts the nodes, with all their files under `root`.
async fn start(program: &Path, root: &Path) -> Result<Cluster> {
    let mut cluster = Cluster::new(short_timeouts());
    for id in 1..=NODES {
        let program = Program {
            path: program.to_owned(),
            ..Program::default()
        };
        cluster.start(Node::on_loopback(id, root, program)?).await?;
    }
    eventually("all nodes are voters", async || {
        let known = cluster.statuses().await;
        let voters = known.iter().filter(|status| status.is_voter()).count();
        Ok((voters == cluster.nodes().count()).then_some(()))
    })
    .await?;
    Ok(cluster)
}

/// Returns a client builder with short timeouts. A request that times out has an unknown outcome.
fn short_timeouts() -> Builder {
    Client::builder()
        .answer_timeout(Duration::from_secs(2))
        .connect_timeout(Duration::from_secs(1))
        .retry_deadline(Duration::from_secs(30))
}

/// Describes the nodes that have exited unexpectedly.
fn unexpected_exits(cluster: &mut Cluster) -> Result<Vec<String>> {
    let mut ended = Vec::new();
    for node in cluster.nodes_mut() {
        if let Some(status) = node.exited()? {
            ended.push(format!("node {} ended by itself with {status}", node.id));
        }
    }
    Ok(ended)
}

/// The results of the load phase.
struct Load {
    ran: Duration,
    ledger: Arc<Ledger>,
    logs: Vec<WriterLog>,
    failovers: Vec<Failover>,
    samples: Samples,
}

impl Load {
    async fn run(
        cluster: &mut Cluster,
        options: &Options,
        seed: u64,
        mut interrupted: watch::Receiver<u32>,
    ) -> Result<Self> {
        let builder = cluster.builder();
        let client = builder.clone().max_connections(64).connect().await?;
        writers::make_tables(&client).await?;
        let ledger = Arc::new(Ledger::new(options.writers));
        let mut random = fastrand::Rng::with_seed(seed);
        let mut writing = Vec::new();
        for writer in 0..options.writers {
            writing.push(writers::start(&builder, &ledger, writer).await?);
        }
        let mut reading = Vec::new();
        for reader in 0..options.readers {
            let seed = random.u64(..);
            let started = readers::start(&builder, &ledger, reader, options.writers, seed);
            reading.push(started.await?);
        }
        let begun = Instant::now();
        let samples = Samples::default();
        let sampling = tokio::spawn(samples.clone().take(Watcher::of(cluster)?, begun));
        let mut done = Vec::new();
        let mut failovers = Failovers {
            cluster: &mut *cluster,
            ledger: &ledger,
            client: &client,
            period: Duration::from_secs(options.period),
            random,
            begun,
            done: &mut done,
        };
        let lasts = Duration::from_secs_f64(options.minutes * 60.0);
        tokio::select! {
            () = tokio::time::sleep(lasts) => {}
            _ = interrupted.wait_for(|count| *count > 0) => eprintln!("\nending early"),
            () = ledger.found() => {}
            () = show_progress(&ledger, &samples, begun, lasts) => {}
            ended = failovers.run() => if let Err(error) = ended {
                ledger.report(error.to_string());
            }
        }
        failovers.note_pause();
        let ran = begun.elapsed();
        sampling.abort();
        ledger.end();
        if let Err(error) = cluster.revive().await {
            ledger.report(error.to_string());
        }
        let mut logs = Vec::new();
        for writer in writing {
            logs.push(writer.await?);
        }
        for reader in reading {
            reader.await?;
        }
        if std::io::stderr().is_terminal() {
            eprint!("\r\x1b[K");
        }
        Ok(Self {
            ran,
            ledger,
            logs,
            failovers: done,
            samples,
        })
    }

    fn count(&self, wanted: impl Fn(&Outcome) -> bool) -> usize {
        let outcomes = self.logs.iter().flat_map(|logs| &logs.outcomes);
        outcomes.filter(|outcome| wanted(outcome)).count()
    }

    fn describe(&self, tally: Option<Tally>, memory: &str) {
        let seconds = self.ran.as_secs_f64().max(0.001);
        let acknowledged = self.count(|outcome| matches!(outcome, Outcome::Acknowledged(_)));
        let there = tally.map_or("?".to_owned(), |tally| tally.unknown_and_there.to_string());
        let count = |number: &std::sync::atomic::AtomicU64| number.load(Ordering::Relaxed);
        println!(
            "rows       {acknowledged} acknowledged ({:.0} a second), {} of unknown outcome, of which {there} are there, {} refused",
            acknowledged as f64 / seconds,
            self.count(|outcome| *outcome == Outcome::Unknown),
            self.count(|outcome| *outcome == Outcome::Refused),
        );
        for (reason, times) in self.logs.iter().flat_map(|logs| &logs.refusals) {
            println!("           refused {times} times: {reason}");
        }
        println!(
            "registers  {} updates acknowledged",
            count(&self.ledger.updates)
        );
        println!(
            "reads      {} checked ({:.0} a second), {} not answered",
            count(&self.ledger.reads),
            count(&self.ledger.reads) as f64 / seconds,
            count(&self.ledger.failed_reads),
        );
        println!(
            "failovers  {} in {:.0} s, {} terms; the longest time without an acknowledged row after each:",
            self.failovers.len(),
            self.ran.as_secs_f64(),
            self.samples.terms(),
        );
        for kind in KINDS {
            let of_kind = self.failovers.iter().filter(|one| one.kind == kind);
            let mut pauses: Vec<f64> = of_kind.map(|one| one.pause.as_secs_f64()).collect();
            pauses.sort_by(f64::total_cmp);
            if let (Some(median), Some(longest)) = (pauses.get(pauses.len() / 2), pauses.last()) {
                println!(
                    "  {kind:<12} {:>3} times, median {median:.2} s, longest {longest:.2} s",
                    pauses.len()
                );
            }
        }
        for one in &self.failovers {
            println!(
                "  at {:>4.0} s    node {} {kind:<12} {:.2} s",
                one.at.as_secs_f64(),
                one.leader,
                one.pause.as_secs_f64(),
                kind = one.kind,
            );
        }
        print!("memory\n{memory}");
    }
}

/// Shows progress until the future is dropped.
async fn show_progress(ledger: &Ledger, samples: &Samples, begun: Instant, lasts: Duration) {
    let terminal = std::io::stderr().is_terminal();
    let (mut rows_before, mut shown) = (0, begun);
    loop {
        let pause = if terminal {
            Duration::from_secs(1)
        } else {
            LINE_EVERY
        };
        tokio::time::sleep(pause).await;
        let rows = ledger.acknowledged_rows();
        let rate = (rows - rows_before) as f64 / shown.elapsed().as_secs_f64();
        (rows_before, shown) = (rows, Instant::now());
        let nodes: Vec<String> = (samples.latest().iter())
            .map(|sample| {
                let leads = if sample.leads { "*" } else { "" };
                format!("{}{leads} {}", sample.node, mib(Some(sample.kib)))
            })
            .collect();
        let text = format!(
            "{:>4.0} of {:.0} s   {rows} rows, {rate:.0} a second   {} reads   MiB: {}",
            begun.elapsed().as_secs_f64(),
            lasts.as_secs_f64(),
            ledger.reads.load(Ordering::Relaxed),
            nodes.join(", "),
        );
        let mut err = std::io::stderr().lock();
        // Progress output is best effort.
        let _ = match terminal {
            true => write!(err, "\r{text}\x1b[K"),
            false => writeln!(err, "{text}"),
        };
        let _ = err.flush();
    }
}

/// Runs the final checks, and returns all violations of the run.
async fn check(cluster: &mut Cluster, program: &Path, load: &Load) -> (Option<Tally>, Vec<String>) {
    let mut wrong = load.ledger.findings();
    if load.count(|outcome| matches!(outcome, Outcome::Acknowledged(_))) == 0 {
        wrong.push("no row was acknowledged".to_owned());
    }
    if load.ledger.reads.load(Ordering::Relaxed) == 0 {
        wrong.push("no read succeeded".to_owned());
    }
    let mut tally = None;
    match rows(cluster, &load.logs).await {
        Ok(Ok(counted)) => tally = Some(counted),
        Ok(Err(found)) => wrong.extend(found),
        Err(error) => wrong.push(format!("reading the rows: {error}")),
    }
    if let Err(error) = cluster.stop().await {
        wrong.push(error.to_string());
    }
    wrong.extend(unexpected_exits(cluster).unwrap_or_default());
    match files::compare(cluster, DEFAULT_DATABASE) {
        Ok((first, differences)) => {
            wrong.extend(differences);
            if let Err(error) = checks::stock_sqlite(&first, &load.logs).await {
                wrong.push(format!("SQLite finds in {}: {error}", first.display()));
            }
        }
        Err(error) => wrong.push(error.to_string()),
    }
    for node in cluster.nodes() {
        if let Err(error) = files::verify(program, node).await {
            wrong.push(format!("node {}: {error}", node.id));
        }
        wrong.extend((node.errors().iter()).map(|line| format!("node {} logged: {line}", node.id)));
    }
    (tally, wrong)
}

async fn rows(cluster: &Cluster, logs: &[WriterLog]) -> Result<Result<Tally, Vec<String>>> {
    let patient = cluster.builder().answer_timeout(Duration::from_secs(60));
    checks::rows_of_cluster(&patient.connect().await?, logs).await
}
