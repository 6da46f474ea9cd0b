//! The callers, which send random calls to the adapters and record the reports in one history.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use ferrolite_harness::{Result, eventually};
use ferrolite_workloads::{History, Outcome};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::adapter::Adapter;
use crate::clients::{Client, Trait};
use crate::protocol::{self, Report};
use crate::workload::{Call, Workload};

/// The number of nodes.
pub(crate) const NODES: usize = 3;
/// The longest pause between two calls of a task, per caller. It leaves processor time for the nodes.
const MAX_PAUSE_MS: u64 = 3;
/// The number of pauses between two calls of a client that is ahead of the others.
const PAUSES_AHEAD: usize = 50;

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
    adapters: Vec<Rc<Adapter>>,
    begun: Instant,
    is_stopping: Cell<bool>,
    /// The number of callers that have not stopped.
    callers: Cell<usize>,
    /// The clients that leave the write lock to those that the run waits for.
    ahead: RefCell<Vec<Client>>,
}

impl Load {
    /// Starts the callers. A task of the returned set ends only if an adapter fails.
    pub(crate) fn start(adapters: Vec<Adapter>, rng: &mut Rng) -> (Rc<Self>, JoinSet<String>) {
        let load = Rc::new(Self {
            history: History::default(),
            workload: Workload::default(),
            adapters: adapters.into_iter().map(Rc::new).collect(),
            begun: Instant::now(),
            is_stopping: Cell::new(false),
            callers: Cell::new(0),
            ahead: RefCell::default(),
        });
        let mut tasks = JoinSet::new();
        for adapter in &load.adapters {
            let client = adapter.client;
            let receiver = Rc::clone(adapter);
            tasks.spawn_local(failure_of(client, async move { receiver.receive().await }));
            for _ in 0..client.tasks {
                let number = load.callers.replace(load.callers.get() + 1);
                let (load, adapter, rng) = (Rc::clone(&load), Rc::clone(adapter), rng.fork());
                let caller = async move {
                    load.call(&adapter, number as u64, number % NODES, rng)
                        .await
                };
                tasks.spawn_local(failure_of(client, caller));
            }
        }
        (load, tasks)
    }

    async fn call(&self, adapter: &Adapter, number: u64, node: usize, mut rng: Rng) -> Result<()> {
        while !self.is_stopping.get() {
            let call = self.workload.call(adapter.client, &mut rng);
            let invocation = self.history.invoke(number, call.clone(), self.now());
            let Report {
                outcome,
                values,
                error,
                ..
            } = adapter.call(&call, number, node).await?;
            let outcome = match outcome {
                protocol::Outcome::Ok => Outcome::Ok(Values(values)),
                protocol::Outcome::Failed => Outcome::Failed(error),
                protocol::Outcome::Unknown | protocol::Outcome::Partial => Outcome::Unknown(error),
            };
            self.history.complete(invocation, call, outcome, self.now());
            for _ in 0..PAUSES_AHEAD {
                let pause = rng.u64(..=MAX_PAUSE_MS * self.callers.get() as u64);
                sleep(Duration::from_millis(pause)).await;
                if !self.ahead.borrow().contains(&adapter.client) {
                    break;
                }
            }
        }
        self.callers.set(self.callers.get() - 1);
        Ok(())
    }

    pub(crate) fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(crate) fn clients(&self) -> Vec<Client> {
        self.adapters.iter().map(|adapter| adapter.client).collect()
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
        self.wait_for_clients(|client, all| {
            let calls = all.iter().skip(since);
            let found = calls.filter(|one| one.request.client == client && counts(one));
            (found.count() < count).then(|| what.to_owned())
        })
        .await
    }

    /// Waits until no client `lacks` anything in the history. Meanwhile those that are done slow down, because the slowest
    /// client would otherwise queue behind all others for each write.
    pub(crate) async fn wait_for_clients(
        &self,
        lacks: impl Fn(Client, &[Operation]) -> Option<String>,
    ) -> Result<()> {
        let lacks = |client| self.history.with(|all| lacks(client, all));
        for client in self.clients() {
            let done = eventually(&client.name, async || {
                let mut ahead = self.ahead.borrow_mut();
                for other in self.clients() {
                    if !ahead.contains(&other) && lacks(other).is_none() {
                        ahead.push(other);
                    }
                }
                Ok(ahead.contains(&client).then_some(()))
            });
            done.await.map_err(|error| {
                format!("{error}: too few {}", lacks(client).unwrap_or_default())
            })?;
        }
        self.ahead.take();
        Ok(())
    }

    /// Waits until no client can send a request to a killed node a second time. If the node restarted before that, the
    /// client's own retry could apply a write twice.
    pub(crate) async fn wait_for_resends(&self, node: usize) -> Result<()> {
        for adapter in self
            .adapters
            .iter()
            .filter(|adapter| adapter.client.has(Trait::Resends))
        {
            let sent = adapter.pending_on(node);
            eventually("the reports of requests to a killed node", async || {
                let is_pending = adapter.pending_on(node).iter().any(|id| sent.contains(id));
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
        Err(error) => format!("{}: {error}", client.name),
    }
}
