//! The callers, which send random calls to the workers and record the reports in one history.

use std::cell::Cell;
use std::fmt;
use std::rc::Rc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use ferrolite_harness::{Result, eventually};
use ferrolite_workloads::{History, Outcome};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::clients::Client;
use crate::protocol::{self, Report};
use crate::worker::Worker;
use crate::workload::{Call, Workload};

/// The number of nodes.
pub(crate) const NODES: usize = 3;
/// The longest pause between two calls of a task. It leaves processor time for the nodes.
const MAX_PAUSE_MS: u64 = 40;

/// The result of each read of a call: numbers, separated by spaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Values(pub(crate) Vec<String>);

impl fmt::Display for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ok {:?}", self.0)
    }
}

/// A call and its outcome.
pub(crate) type Operation = ferrolite_workloads::Operation<Call, Values>;

/// The state that the callers share.
#[derive(Debug)]
pub(crate) struct Load {
    pub(crate) history: History<Call, Values>,
    pub(crate) workload: Workload,
    workers: Vec<Rc<Worker>>,
    begun: Instant,
    is_stopping: Cell<bool>,
    /// The number of callers that have not stopped.
    callers: Cell<usize>,
}

impl Load {
    /// Starts the callers. A task of the returned set ends only if a worker fails.
    pub(crate) fn start(workers: Vec<Worker>, rng: &mut Rng) -> (Rc<Self>, JoinSet<String>) {
        let load = Rc::new(Self {
            history: History::default(),
            workload: Workload::default(),
            workers: workers.into_iter().map(Rc::new).collect(),
            begun: Instant::now(),
            is_stopping: Cell::new(false),
            callers: Cell::new(0),
        });
        let mut tasks = JoinSet::new();
        for worker in &load.workers {
            let client = worker.client;
            let receiver = Rc::clone(worker);
            tasks.spawn_local(failure_of(client, async move { receiver.receive().await }));
            for task in 0..client.tasks() {
                let number = load.callers.replace(load.callers.get() + 1) as u64;
                let (load, worker, rng) = (Rc::clone(&load), Rc::clone(worker), rng.fork());
                let caller = async move { load.call(&worker, number, task % NODES, rng).await };
                tasks.spawn_local(failure_of(client, caller));
            }
        }
        (load, tasks)
    }

    async fn call(&self, worker: &Worker, number: u64, node: usize, mut rng: Rng) -> Result<()> {
        while !self.is_stopping.get() {
            let call = self.workload.call(worker.client, &mut rng);
            let invocation = self.history.invoke(number, call.clone(), self.now());
            let Report {
                outcome,
                values,
                error,
                ..
            } = worker.call(&call, node).await?;
            let outcome = match outcome {
                protocol::Outcome::Ok => Outcome::Ok(Values(values)),
                protocol::Outcome::Failed => Outcome::Failed(error),
                protocol::Outcome::Unknown => Outcome::Unknown(error),
            };
            self.history.complete(invocation, call, outcome, self.now());
            sleep(Duration::from_millis(rng.u64(..=MAX_PAUSE_MS))).await;
        }
        self.callers.set(self.callers.get() - 1);
        Ok(())
    }

    pub(crate) fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(crate) fn clients(&self) -> Vec<Client> {
        self.workers.iter().map(|worker| worker.client).collect()
    }

    /// Waits until `count` calls that begin from now on satisfy `counts`.
    pub(crate) async fn wait_for(
        &self,
        count: usize,
        what: &str,
        counts: impl Fn(&Operation) -> bool,
    ) -> Result<()> {
        let since = self.history.len();
        let found = |all: &[Operation]| all.iter().skip(since).filter(|one| counts(one)).count();
        eventually(what, async || {
            Ok((self.history.with(found) >= count).then_some(()))
        })
        .await
    }

    /// The same, for each client.
    pub(crate) async fn wait_for_each_client(
        &self,
        count: usize,
        what: &str,
        counts: impl Fn(&Operation) -> bool,
    ) -> Result<()> {
        let since = self.history.len();
        for client in self.clients() {
            let counts = |one: &&Operation| one.request.client == client && counts(one);
            let found = |all: &[Operation]| all.iter().skip(since).filter(counts).count();
            let what = format!("{what} of {}", client.name());
            eventually(&what, async || {
                Ok((self.history.with(found) >= count).then_some(()))
            })
            .await?;
        }
        Ok(())
    }

    /// Waits until no client can send a request to a killed node a second time. If the node restarted before that, the
    /// client's own retry could apply a write twice.
    pub(crate) async fn wait_for_resends(&self, node: usize) -> Result<()> {
        for worker in self.workers.iter().filter(|worker| worker.client.resends()) {
            let sent = worker.pending_on(node);
            eventually("the reports of requests to a killed node", async || {
                let is_pending = worker.pending_on(node).iter().any(|id| sent.contains(id));
                Ok((!is_pending).then_some(()))
            })
            .await?;
        }
        Ok(())
    }

    /// Lets every caller finish its call, and starts no new ones.
    pub(crate) async fn stop(&self) -> Result<()> {
        self.is_stopping.set(true);
        eventually("the reports of the last calls", async || {
            Ok((self.callers.get() == 0).then_some(()))
        })
        .await
    }
}

/// Returns the error of `work`, or never.
async fn failure_of(client: Client, work: impl Future<Output = Result<()>>) -> String {
    match work.await {
        Ok(()) => std::future::pending().await,
        Err(error) => format!("{}: {error}", client.name()),
    }
}
