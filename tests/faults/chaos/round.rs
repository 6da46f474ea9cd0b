//! One round: starts a cluster, runs load and faults on it, and checks the results.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use ferrolite_client::DEFAULT_DATABASE;
use ferrolite_harness::{Cluster, Result, files};
use ferrolite_workloads::grammar::Production;
use ferrolite_workloads::{Length, Name, Scenario, World};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::faults::{Faults, Kind, Record};
use crate::load::{ClientWorld, GRAMMAR, send_random_sql, write_and_read};
use crate::progress;
use crate::site::Site;

/// The time limit, after healing, for clients to finish and for the cluster to accept a write.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// The delay between retries.
const RETRY: Duration = Duration::from_millis(50);

/// The parameters of a round.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) program: PathBuf,
    /// The directory for the round's output.
    pub(crate) root: PathBuf,
    pub(crate) nodes: Option<u64>,
    pub(crate) lasts: Duration,
    /// The number of clients per workload.
    pub(crate) clients: u64,
    pub(crate) disk_mib: u32,
    /// The grammar productions to omit.
    pub(crate) without: Vec<Production>,
}

/// The result of one workload.
#[derive(Debug, Clone, Default)]
pub(crate) struct Line {
    pub(crate) operations: u64,
    pub(crate) acknowledged: u64,
    pub(crate) unknown: u64,
    /// The violations found.
    pub(crate) wrong: Vec<String>,
}

/// The result of a round.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) lines: BTreeMap<String, Line>,
    pub(crate) faults: BTreeMap<Kind, u64>,
    /// The failures of nodes and files.
    pub(crate) wrong: Vec<String>,
    /// Known engine bugs that also occur without a cluster, and that the nodes survived.
    pub(crate) engine: Vec<String>,
    /// The time from healing until a write succeeded and all final reads completed.
    pub(crate) recovered: Duration,
}

impl Outcome {
    /// Returns whether all checks passed.
    pub(crate) fn is_good(&self) -> bool {
        self.wrong.is_empty() && self.lines.values().all(|line| line.wrong.is_empty())
    }

    /// Moves known engine bugs out of the lists of failures.
    fn separate_engine_bugs(&mut self) {
        let lines = self.lines.values_mut().map(|line| &mut line.wrong);
        for wrong in lines.chain([&mut self.wrong]) {
            self.engine
                .extend(wrong.extract_if(.., |text| is_known_engine_bug(text)));
        }
    }
}

/// Returns whether a message describes a known engine bug:
///
/// - a panic in the engine's own code, which ends the statement and reopens the databases;
/// - a DELETE that misses an index entry, in which case stock SQLite must still accept the index at the end;
/// - the engine losing track of the schema.
fn is_known_engine_bug(text: &str) -> bool {
    let failed = |why: &str| text.contains("SQL engine failed;") && text.contains(why);
    (text.contains("panicked at") && text.contains("turso_core"))
        || failed("panicked")
        || failed("has lost track of the schema")
        || text.contains("the SQL engine failed on this statement")
        || text.contains("IdxDelete: no matching index entry")
}

/// A workload and its view of the cluster.
struct Running {
    scenario: Rc<Scenario>,
    world: ClientWorld,
}

/// Runs a round.
///
/// # Errors
/// Returns an error if the cluster cannot be set up or a system command fails.
pub(crate) async fn run(plan: &Plan, interrupted: watch::Receiver<u32>) -> Result<Outcome> {
    let mut rng = Rng::with_seed(plan.seed);
    let drawn = rng.choice([3, 3, 5, 4]).unwrap_or(3);
    let nodes = plan.nodes.unwrap_or(drawn);
    let mut site = Site::start(&plan.program, &plan.root, nodes, plan.disk_mib).await?;
    let ended = Rc::new(Cell::new(false));
    let mut running = Vec::new();
    for name in Name::ALL {
        let world = ClientWorld::new(nodes, &name.to_string(), plan.lasts, &ended).await?;
        let scenario = Rc::new(Scenario::new(*name));
        scenario.setup(&mut world.connect(0).await?).await?;
        running.push(Running { scenario, world });
    }
    let drawn = ClientWorld::new(nodes, GRAMMAR, plan.lasts, &ended).await?;
    let (record, begun) = (Record::default(), Instant::now());
    let mut load = Load {
        plan,
        running: &running,
        drawn: &drawn,
        ended: &ended,
        record: &record,
        begun,
    };
    let mut outcome = Outcome::default();
    let mut wrong = load.run(&mut site, &mut rng, interrupted).await;
    let healed = Instant::now();
    let progress = retry_until_timeout(healed, "no write", async || {
        write_and_read(nodes)
            .await
            .map_err(|error| error.to_string())
    });
    wrong.extend(progress.await.err());
    let mut unread = Vec::new();
    for running in &running {
        unread.push(read_last(running, healed).await.err());
    }
    outcome.recovered = healed.elapsed();
    for (running, unread) in running.iter().zip(unread) {
        let mut line = check_history(running);
        line.wrong.extend(unread);
        let name = running.scenario.name().to_string();
        outcome.lines.insert(name, line);
    }
    let tally = &drawn.tally;
    let line = Line {
        operations: tally.statements.get(),
        acknowledged: tally.acknowledged.get(),
        unknown: tally.unknown.get(),
        wrong: tally.findings(),
    };
    outcome.lines.insert(GRAMMAR.to_owned(), line);
    wrong.extend(check_nodes(&mut site.cluster, &plan.program).await);
    outcome.faults = record.counts();
    outcome.wrong = wrong;
    outcome.separate_engine_bugs();
    if !outcome.is_good() {
        keep(plan, &site.cluster, &running, &record).await?;
    }
    Ok(outcome)
}

/// The running clients and faults.
struct Load<'a> {
    plan: &'a Plan,
    running: &'a [Running],
    drawn: &'a ClientWorld,
    ended: &'a Rc<Cell<bool>>,
    record: &'a Record,
    begun: Instant,
}

impl Load<'_> {
    /// Runs clients and faults, and then heals the cluster. Returns the failures.
    async fn run(
        &mut self,
        site: &mut Site,
        rng: &mut Rng,
        mut interrupted: watch::Receiver<u32>,
    ) -> Vec<String> {
        let mut wrong = Vec::new();
        let mut clients = self.start_clients(rng);
        let mut faults = Faults {
            site: &mut *site,
            rng: rng.fork(),
            record: self.record.clone(),
            begun: self.begun,
        };
        tokio::select! {
            () = sleep(self.plan.lasts) => {}
            _ = interrupted.wait_for(|count| *count > 0) => eprintln!("\nending early"),
            () = self.show_progress() => {}
            ended = faults.run() => if let Err(error) = ended {
                wrong.push(format!("making faults: {error}"));
            }
        }
        self.ended.set(true);
        let noted = self
            .record
            .restart_ended(self.begun.elapsed(), &mut site.cluster);
        wrong.extend(noted.err().map(|error| error.to_string()));
        wrong.extend(self.record.unexpected_exits());
        if let Err(error) = site.heal().await {
            wrong.push(format!("healing the cluster: {error}"));
        }
        let all = async {
            while let Some(ended) = clients.join_next().await {
                wrong.extend(ended.err().map(|error| format!("a client failed: {error}")));
            }
        };
        if timeout(RECOVERY_TIMEOUT, all).await.is_err() {
            let seconds = RECOVERY_TIMEOUT.as_secs();
            wrong.push(format!(
                "{} clients were not done {seconds} s after all was healed",
                clients.len()
            ));
        }
        wrong
    }

    fn start_clients(&self, rng: &mut Rng) -> JoinSet<()> {
        let mut clients = JoinSet::new();
        for number in 1..=self.plan.clients {
            for running in self.running {
                let (scenario, world) = (Rc::clone(&running.scenario), running.world.clone());
                let (mut rng, until) = (rng.fork(), Length::Until(self.plan.lasts));
                clients.spawn_local(async move {
                    scenario.client(&world, number, &mut rng, until).await;
                });
            }
            let (drawn, without, rng) = (self.drawn.clone(), self.plan.without.clone(), rng.fork());
            clients.spawn_local(async move { send_random_sql(&drawn, rng, &without).await });
        }
        clients
    }

    async fn show_progress(&self) {
        let tallies = self.running.iter().map(|running| &running.world.tally);
        let tallies: Vec<_> = tallies.chain([&self.drawn.tally]).collect();
        let mut before = 0;
        let mut shown = self.begun;
        loop {
            sleep(progress::PAUSE).await;
            let total = tallies
                .iter()
                .map(|tally| tally.acknowledged.get())
                .sum::<u64>();
            let unknown = tallies.iter().map(|tally| tally.unknown.get()).sum::<u64>();
            let rate = (total - before) as f64 / shown.elapsed().as_secs_f64();
            (before, shown) = (total, Instant::now());
            progress::show(
                &format!(
                    "seed {}  {:>4.0} of {:.0} s  {total} statements acknowledged, {rate:.0} a second, {unknown} unknown  {}",
                    self.plan.seed,
                    self.begun.elapsed().as_secs_f64(),
                    self.plan.lasts.as_secs_f64(),
                    self.record.active(),
                ),
                self.begun.elapsed(),
            );
        }
    }
}

/// Retries `attempt` until it succeeds, for at most [`RECOVERY_TIMEOUT`] since `healed`.
///
/// # Errors
/// On timeout, returns a message that starts with `none` and ends with the last error.
async fn retry_until_timeout(
    healed: Instant,
    none: &str,
    mut attempt: impl AsyncFnMut() -> Result<(), String>,
) -> Result<(), String> {
    while let Err(error) = attempt().await {
        if healed.elapsed() > RECOVERY_TIMEOUT {
            let seconds = RECOVERY_TIMEOUT.as_secs();
            return Err(format!(
                "{none} within {seconds} s after all was healed: {error}"
            ));
        }
        sleep(RETRY).await;
    }
    Ok(())
}

/// Runs the final reads of a workload.
async fn read_last(running: &Running, healed: Instant) -> Result<(), String> {
    retry_until_timeout(healed, "no last read", async || {
        let read = async {
            let mut connection = running.world.connect(0).await?;
            running
                .scenario
                .finish(&running.world, &mut connection)
                .await
        };
        read.await.map_err(|error| error.to_string())
    })
    .await
}

/// Checks the history of a workload.
fn check_history(running: &Running) -> Line {
    let mut line = Line::default();
    match running.scenario.check() {
        Ok(summary) => {
            line.operations = summary.operations;
            line.acknowledged = summary.acknowledged;
            line.unknown = summary.unknown;
            if summary.acknowledged == 0 {
                line.wrong.push("nothing was acknowledged".to_owned());
            }
        }
        Err(violation) => line.wrong.push(violation.to_string()),
    }
    line.wrong.extend(running.world.tally.findings());
    line
}

/// Stops the nodes and checks their files. Returns the failures.
async fn check_nodes(cluster: &mut Cluster, program: &Path) -> Vec<String> {
    let mut wrong = Vec::new();
    if let Err(error) = cluster.stop().await {
        wrong.push(error.to_string());
        for node in cluster.nodes_mut() {
            // Their files are still checked.
            let _ = node.kill();
        }
    }
    let databases = Name::ALL.iter().map(Name::to_string);
    for name in databases.chain([GRAMMAR, DEFAULT_DATABASE].map(str::to_owned)) {
        match files::compare(cluster, &name) {
            Ok((first, differences)) => {
                wrong.extend(differences);
                if let Err(error) = files::integrity_check(&first).await {
                    wrong.push(format!("SQLite finds in {}: {error}", first.display()));
                }
            }
            Err(error) => wrong.push(error.to_string()),
        }
    }
    for node in cluster.nodes() {
        if let Err(error) = files::verify(program, node).await {
            wrong.push(format!("node {}: {error}", node.id));
        }
        let errors = node.errors();
        let engine =
            |line: &&String| line.contains("panicked") || line.contains("SQL engine failed");
        wrong.extend(
            errors
                .iter()
                .filter(engine)
                .map(|line| format!("node {} logged: {line}", node.id)),
        );
    }
    wrong
}

/// Copies the nodes' data directories next to their logs, and writes the client histories and the fault log.
async fn keep(plan: &Plan, cluster: &Cluster, running: &[Running], record: &Record) -> Result<()> {
    for node in cluster.nodes() {
        let to = plan.root.join(format!("node-{}", node.id));
        let copied = tokio::process::Command::new("cp")
            .arg("-r")
            .args([&node.directory, &to])
            .status()
            .await?;
        if !copied.success() {
            eprintln!("{} could not be copied", node.directory.display());
        }
    }
    for running in running {
        let file = plan
            .root
            .join(format!("{}.history", running.scenario.name()));
        std::fs::write(file, running.scenario.to_string())?;
    }
    std::fs::write(plan.root.join("faults"), record.log())?;
    Ok(())
}
