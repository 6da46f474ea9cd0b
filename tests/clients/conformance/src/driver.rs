//! A run: the cluster, the load and the faults, then the checks and their report.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use fastrand::Rng;
use ferrolite_client::{Client as Admin, TransactionMode};
use ferrolite_harness::{Cluster, Node, Program, Result, WAIT_TIMEOUT, eventually};
use ferrolite_workloads::{FINISH, Outcome, ledger};

use crate::adapter::Adapter;
use crate::check::{Checker, calls_of, missing_progress};
use crate::clients::{CLIENTS, Client, named};
use crate::faults::{Fault, heal, recover};
use crate::load::{Load, NODES, Operation, Values};
use crate::protocol::Method;
use crate::workload::{Call, schema};

/// Short timeouts make faults take effect sooner. If a busy machine misses one, that is only another fault.
const NODE_ARGUMENTS: [&str; 3] = [
    "--latency-ms=20",
    "--busy-timeout-ms=1000",
    "--idle-writer-ms=3000",
];
/// The number of calls that are printed for each anomaly.
const EXAMPLES: usize = 2;

/// Checks the outcomes that real clients report while nodes are killed and paused
#[derive(Debug, clap::Parser)]
pub struct Options {
    /// Seed of the calls and faults; default: random
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Number of times that each fault is injected
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Clients to test
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = named, default_values = CLIENTS.iter().map(|it| it.name.as_str()))]
    clients: Vec<Client>,
    /// The program of the nodes
    #[arg(long, value_name = "FILE")]
    program: PathBuf,
    /// The directory of the installed clients, where the files of a failed run are kept too
    #[arg(long, value_name = "DIR")]
    cache: PathBuf,
}

/// Runs the test, prints its checks, and returns whether all passed.
///
/// # Errors
/// Returns an error if the cluster or an adapter cannot be started.
pub async fn run(options: &Options) -> Result<bool> {
    let seed = options.seed.unwrap_or_else(|| fastrand::u64(..1_000_000));
    let mut rng = Rng::with_seed(seed);
    let root = options
        .cache
        .join(format!("history-{seed}-{}", std::process::id()));
    fs::create_dir(&root).map_err(|error| format!("cannot create {}: {error}", root.display()))?;
    println!("seed {seed}, in {}", root.display());

    let (mut cluster, admin) = start_cluster(&options.program, &root).await?;
    let mut adapters = Vec::new();
    for client in &options.clients {
        let mut command = client.command();
        command
            .env("SERVER_PROGRAM", &options.program)
            .env("TMPDIR", &root);
        let log = File::create(root.join(format!("{}.log", client.name)))?;
        adapters.push(Adapter::spawn(
            client,
            command.stderr(log),
            cluster.addresses(),
            (seed + adapters.len() as u64).is_multiple_of(2),
        )?);
    }
    let (load, mut tasks) = Load::start(adapters, &mut rng);
    let mut faults = Vec::new();
    let exercised = tokio::select! {
        ended = exercise(&mut cluster, &admin, &load, options.rounds, &mut rng, &mut faults) => ended,
        Some(failure) = tasks.join_next() => Err(failure?.into()),
    };
    tasks.shutdown().await;
    // The history of a run that was cut short is checked too, because it may show the cause.
    let finished = read_final_state(&mut cluster, &admin, &load).await;
    fs::write(root.join("history.txt"), load.history.to_string())?;
    fs::write(root.join("faults.txt"), faults.join("\n") + "\n")?;

    let mut checks = Checks::default();
    checks.add(
        &format!("the clients continue through {} faults", faults.len()),
        exercised,
    );
    checks.add("the final state can be read", finished);
    checks.add("no node panics", find_panic(&cluster));
    load.history
        .with(|operations| check_history(&mut checks, &options.clients, operations));
    checks.add(
        "the ledger equals a serial run in SQLite",
        check_ledger(&admin).await,
    );
    drop(cluster);
    match checks.failed {
        0 => fs::remove_dir_all(&root)?,
        _ => println!(
            "the history, the faults and the logs are kept in {}",
            root.display()
        ),
    }
    println!("{} passed, {} failed", checks.passed, checks.failed);
    Ok(checks.failed == 0)
}

async fn start_cluster(program: &Path, root: &Path) -> Result<(Cluster, Admin)> {
    let mut cluster = Cluster::new(Admin::builder().database("default"));
    let program = Program {
        path: program.to_owned(),
        runner: Vec::new(),
    };
    for id in (1..).take(NODES) {
        let mut node = Node::on_loopback(id, root, program.clone())?;
        node.arguments = NODE_ARGUMENTS.map(str::to_owned).to_vec();
        cluster.start(node).await?;
    }
    heal(&mut cluster).await?;
    let builder = cluster.builder().retry_deadline(WAIT_TIMEOUT);
    let admin = builder.retry_writes(true).connect().await?;
    for sql in schema() {
        admin.execute(&sql, ()).await?;
    }
    Ok((cluster, admin))
}

/// Injects every fault in each round, and continues until the history is meaningful. `faults` receives a line for each.
async fn exercise(
    cluster: &mut Cluster,
    admin: &Admin,
    load: &Load,
    rounds: u32,
    rng: &mut Rng,
    faults: &mut Vec<String>,
) -> Result<()> {
    recover(load).await?;
    for _ in 0..rounds {
        let mut round = Fault::ALL;
        rng.shuffle(&mut round);
        for fault in round {
            let begun = load.now();
            let failed = |error| format!("{fault:?} at {begun:.3?}: {error}");
            fault
                .inject(cluster, admin, load, rng)
                .await
                .map_err(failed)?;
            let line = format!("{fault:?} from {begun:.3?} to {:.3?}", load.now());
            println!("{line}");
            faults.push(line);
            heal(cluster).await.map_err(failed)?;
            recover(load).await.map_err(failed)?;
        }
    }
    load.wait_for_clients(|client, operations| {
        let missing = missing_progress(client, operations);
        (!missing.is_empty()).then(|| missing.join(", "))
    })
    .await?;
    load.stop().await
}

/// Appends a read of all lists and accounts to the history.
async fn read_final_state(cluster: &mut Cluster, admin: &Admin, load: &Load) -> Result<()> {
    heal(cluster).await?;
    let call = Call {
        client: named("rust")?,
        method: Method::Deferred,
        steps: load.workload.final_reads(),
        cancel: None,
    };
    let invocation = load.history.invoke(FINISH, call.clone(), load.now());
    let read = async || -> ferrolite_client::Result<Values> {
        let mut transaction = admin.transaction_with(TransactionMode::Deferred).await?;
        let mut values = Vec::new();
        for statement in call.statements() {
            values.push(transaction.query_one(&statement.sql, ()).await?);
        }
        Ok(Values(values))
    };
    let values = eventually("the final read", async || match read().await {
        Ok(values) => Ok(Some(values)),
        Err(error) if error.is_retryable() || error.is_outcome_unknown() => Ok(None),
        Err(error) => Err(error.into()),
    })
    .await?;
    load.history
        .complete(invocation, call, Outcome::Ok(values), load.now());
    Ok(())
}

async fn check_ledger(admin: &Admin) -> Result<()> {
    let sql = format!("SELECT ({}), ({})", ledger::ORDER, ledger::CONTENTS);
    let (order, stored): (String, String) = admin.query_one(&sql, ()).await?;
    Ok(ledger::compare(
        &stored,
        &ledger::contents_in_sqlite(&order)?,
    )?)
}

fn find_panic(cluster: &Cluster) -> Result<(), String> {
    let mut errors = cluster.nodes().flat_map(Node::errors);
    errors
        .find(|line| line.contains("panicked"))
        .map_or(Ok(()), Err)
}

fn check_history(checks: &mut Checks, clients: &[Client], operations: &[Operation]) {
    let checker = match Checker::new(operations) {
        Ok(checker) => checker,
        Err(error) => return checks.add("the history is complete", Err(error)),
    };
    for client in clients {
        let count =
            |counts: fn(&&Operation) -> bool| calls_of(client, operations).filter(counts).count();
        let (ok, failed) = (count(|call| call.is_ok()), count(|call| call.is_failed()));
        let unknown = count(|_| true) - ok - failed;
        let name = format!(
            "{} reports true outcomes ({ok} ok, {failed} failed, {unknown} unknown)",
            client.name
        );
        let anomalies = checker.outcomes(client);
        let counts = anomalies
            .iter()
            .map(|(anomaly, calls)| format!("{} × {anomaly}", calls.len()));
        let mut text = counts.collect::<Vec<_>>().join(", ");
        for (anomaly, calls) in &anomalies {
            for call in calls.iter().take(EXAMPLES) {
                // Writing to a string cannot fail.
                let _ = write!(text, "\n  {anomaly}: {call}");
            }
        }
        checks.add(&name, anomalies.is_empty().then_some(()).ok_or(text));
    }
    checks.add("the lists are strictly serializable", checker.lists());
    checks.add("the balances match the transfers", checker.balances());
}

/// The numbers of checks, which are printed as they are added.
#[derive(Debug, Default)]
struct Checks {
    passed: usize,
    failed: usize,
}

impl Checks {
    fn add(&mut self, name: &str, result: Result<(), impl std::fmt::Display>) {
        match result {
            Ok(()) => {
                self.passed += 1;
                println!("ok - {name}");
            }
            Err(error) => {
                self.failed += 1;
                println!("not ok - {name}: {error}");
            }
        }
    }
}
