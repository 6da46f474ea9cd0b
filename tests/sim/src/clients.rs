//! Simulated clients: leader discovery, timeouts and broken connections.

pub(crate) mod routed;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_node::simulation::{Refused, SimNode, SimSession};
use ferrolite_wire::{ErrorCode, Value as Wire};
use ferrolite_workloads::{self as workloads, Failure, FailureKind, Value};

use crate::machine::Suspension;
use crate::plan::Fault;
use crate::run::engine_panics;
use crate::trace::Source;
use crate::world::{DATABASE, World};

/// The timeout for a response.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The timeout of every second client when processes are suspended, so that some clients have reached the new leader
/// when the old one resumes.
const SHORT_TIMEOUT: Duration = Duration::from_millis(500);
/// With [`Fault::Clients`], one in this many statements loses its request or its response.
const BREAK_ONE_IN: u64 = 40;

/// One in this many pauses is a long one, of up to `LONG_PAUSE_MS`.
const LONG_PAUSE_ONE_IN: u64 = 20;
const LONG_PAUSE_MS: u64 = 1_500;

/// A workload's view of the simulation.
#[derive(Debug, Clone)]
pub(crate) struct ClientWorld {
    pub(crate) world: Rc<World>,
    database: &'static str,
    rng: Rc<RefCell<Rng>>,
    pause_rng: Rc<RefCell<Rng>>,
}

impl ClientWorld {
    pub(crate) fn new(world: &Rc<World>, number: u64) -> Self {
        Self::of(world, number, DATABASE)
    }

    /// Creates a client of the given database.
    pub(crate) fn of(world: &Rc<World>, number: u64, database: &'static str) -> Self {
        Self {
            world: Rc::clone(world),
            database,
            rng: Rc::new(RefCell::new(world.plan.rng_for("side", number))),
            pause_rng: Rc::new(RefCell::new(world.plan.rng_for("thought", number))),
        }
    }
}

impl ClientWorld {
    fn timeout(&self, client: u64) -> Duration {
        let is_short = self.world.plan.has_suspensions()
            && !self.world.is_healed()
            && client.is_multiple_of(2);
        if is_short { SHORT_TIMEOUT } else { TIMEOUT }
    }

    /// Reaches a random node that is up.
    async fn any_node(&self) -> Result<Rc<SimNode>, Failure> {
        tokio::time::sleep(self.world.network.latency()).await;
        let node = self.rng.borrow_mut().choice(self.world.nodes());
        node.ok_or_else(|| refused("no node is up"))
    }

    /// Opens the database on a node, which must be the leader unless the connection is for linearizable reads.
    async fn open(
        &self,
        client: u64,
        node: Rc<SimNode>,
        is_for_reads: bool,
    ) -> Result<Connected, Failure> {
        let (id, life) = (node.id(), self.world.life(node.id()));
        let suspension = self.world.suspension(id);
        let (database, is_unconfirmed) = (self.database, self.world.plan.unconfirmed_reads);
        let mut opening = Box::pin(async move {
            if is_for_reads && is_unconfirmed {
                node.open_stale(database).await
            } else if is_for_reads {
                node.open_linearizable(database).await
            } else {
                node.open(database).await
            }
        });
        let timeout = self.timeout(client);
        let opened = suspension.gate_session(&mut opening);
        let opened = tokio::time::timeout(timeout, opened).await;
        let session = match opened {
            Ok(opened) => opened.map_err(|why| refused(&why.message))?,
            Err(_) => {
                suspension.discard(opening);
                return Err(refused("it was not opened in time"));
            }
        };
        Ok(Connected {
            client_world: self.clone(),
            client,
            is_concurrent: self.world.plan.has(Fault::Concurrent)
                && self.database == DATABASE
                && !client.is_multiple_of(3),
            node: id,
            life,
            session: Some(session),
            suspension,
        })
    }
}

fn refused(why: &str) -> Failure {
    Failure::new(FailureKind::Refused, why)
}

/// A client's connection to a node.
#[derive(Debug)]
pub(crate) struct Connected {
    client_world: ClientWorld,
    client: u64,
    /// Its BEGIN and BEGIN IMMEDIATE are sent as BEGIN CONCURRENT.
    pub(crate) is_concurrent: bool,
    node: u64,
    life: u64,
    session: Option<SimSession>,
    suspension: Rc<Suspension>,
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.close();
    }
}

impl workloads::World for ClientWorld {
    type Connection = Connected;

    fn now(&self) -> Duration {
        self.world.now()
    }

    async fn pause(&self, time: Duration) {
        tokio::time::sleep(time).await;
        if self.world.plan.has_suspensions() && !self.world.is_healed() {
            // A client that never pauses already has a request in flight when a process is suspended. A stale response
            // is detectable only if its request was sent after other requests were answered.
            let long = {
                let mut pause_rng = self.pause_rng.borrow_mut();
                (pause_rng.u64(..LONG_PAUSE_ONE_IN) == 0)
                    .then(|| Duration::from_millis(pause_rng.u64(..LONG_PAUSE_MS)))
            };
            if let Some(long) = long {
                tokio::time::sleep(long).await;
            }
        }
    }

    async fn connect(&self, client: u64) -> Result<Connected, Failure> {
        let asked = self.any_node().await?;
        let status = asked.status();
        let node: Rc<SimNode> = if status.serves {
            asked
        } else {
            let leader = status.leader.and_then(|leader| self.world.node(leader));
            leader.ok_or_else(|| refused("no leader is known"))?
        };
        self.open(client, node, false).await
    }
}

/// Classifies an error by what is known about the statement's effect.
fn kind(refused: &Refused) -> FailureKind {
    let code = ErrorCode(refused.code);
    if refused.closes || code == ErrorCode::IOERR_LEADERSHIP_LOST {
        FailureKind::Unknown
    } else if code == ErrorCode::IOERR_NOT_LEADER
        || code.primary() == ErrorCode::BUSY
        || code == ErrorCode::FULL
    {
        FailureKind::Refused
    } else {
        FailureKind::Statement
    }
}

impl Connected {
    /// Returns whether the node considers the connection to be in a transaction.
    pub(crate) fn in_transaction(&self) -> bool {
        self.session
            .as_ref()
            .is_some_and(SimSession::in_transaction)
    }

    /// Closes the connection, on purpose or because it broke.
    fn close(&mut self) {
        if let Some(session) = self.session.take() {
            self.suspension.discard(session);
        }
    }

    /// Sends a statement, executes it with `run` and waits for the response.
    async fn ask<T: 'static>(
        &mut self,
        sql: &str,
        run: impl AsyncFnOnce(&mut SimSession) -> Result<T, Refused> + 'static,
    ) -> Result<T, Failure> {
        let world = Rc::clone(&self.client_world.world);
        let broken = |why: &str| Failure::new(FailureKind::Unknown, why);
        if !world.is_sent(self.client) {
            self.close();
            return Err(Failure::new(FailureKind::Refused, "it was not sent"));
        }
        let breaks = !world.is_healed()
            && world.plan.has(Fault::Clients)
            && self.client_world.rng.borrow_mut().u64(..BREAK_ONE_IN) == 0;
        let breaks_before = breaks && self.client_world.rng.borrow_mut().bool();
        tokio::time::sleep(world.network.latency()).await;
        if breaks {
            world.count(Fault::Clients);
        }
        if breaks_before || !world.is_alive(self.node, self.life) {
            self.close();
            return Err(broken("the connection broke"));
        }
        let Some(mut session) = self.session.take() else {
            return Err(broken("the connection is broken"));
        };
        let mut running = Box::pin(async move {
            let answer = run(&mut session).await;
            (answer, session)
        });
        let timeout = self.client_world.timeout(self.client);
        let ran = self.suspension.gate_session(&mut running);
        let ran = match tokio::time::timeout(timeout, ran).await {
            Ok((answer, session)) => {
                self.session = Some(session);
                Ok(answer)
            }
            Err(late) => {
                self.suspension.discard(running);
                Err(late)
            }
        };
        // The node may lose power before it sends the response.
        if !world.is_alive(self.node, self.life) {
            self.close();
            return Err(broken("the connection broke"));
        }
        let answer = match ran {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(refused)) => {
                let code = ErrorCode(refused.code).primary();
                if refused.message.contains("the transaction conflicts") {
                    world.count(Fault::Concurrent);
                } else if code == ErrorCode::CORRUPT {
                    world.counts.borrow_mut().corrupt += 1;
                } else if code == ErrorCode::INTERNAL && engine_panics() == 0 {
                    world.fail(format!("{sql}: {}", refused.message));
                }
                Err(Failure::new(kind(&refused), refused.message))
            }
            Err(_) => Err(broken("no answer came in time")),
        };
        tokio::time::sleep(world.network.latency()).await;
        if breaks {
            self.close();
            return Err(broken("the connection broke before the answer came"));
        }
        match &answer {
            Ok(_) => world.counts.borrow_mut().successes += 1,
            Err(failure) if failure.kind != FailureKind::Statement => {
                // A client reconnects after such an error.
                self.close();
                world.record(Source::Client(self.client), format!("{sql}: {failure}"));
            }
            Err(_) => {}
        }
        answer
    }
}

impl workloads::Connection for Connected {
    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<u64, Failure> {
        let sql = if self.is_concurrent && matches!(sql, "BEGIN" | "BEGIN IMMEDIATE") {
            "BEGIN CONCURRENT"
        } else {
            sql
        };
        let (text, given) = (sql.to_owned(), params.iter().map(wire).collect());
        let run = async move |session: &mut SimSession| session.execute(&text, given).await;
        let changed = self.ask(sql, run);
        let changed = changed.await;
        self.client_world
            .world
            .answered(self.client, || format!("{sql} {params:?}: {changed:?}"));
        let changed = changed?;
        self.client_world.world.trace.count(&changed.to_le_bytes());
        Ok(u64::try_from(changed).unwrap_or(0))
    }

    async fn query(&mut self, sql: &str, params: &[Value]) -> Result<Vec<Vec<Value>>, Failure> {
        let (text, given) = (sql.to_owned(), params.iter().map(wire).collect());
        let run = async move |session: &mut SimSession| session.query(&text, given).await;
        let rows = self.ask(sql, run);
        let rows = rows.await;
        self.client_world
            .world
            .answered(self.client, || format!("{sql} {params:?}: {rows:?}"));
        let rows = rows?;
        let rows: Vec<Vec<Value>> = rows
            .into_iter()
            .map(|row| row.into_iter().map(own).collect())
            .collect();
        self.client_world
            .world
            .trace
            .count(format!("{rows:?}").as_bytes());
        Ok(rows)
    }
}

fn wire(value: &Value) -> Wire {
    match value {
        Value::Null => Wire::Null,
        Value::Integer(integer) => Wire::Integer(*integer),
        Value::Real(real) => Wire::Float(*real),
        Value::Text(text) => Wire::Text(text.clone()),
        Value::Blob(blob) => Wire::Blob(blob.clone().into()),
    }
}

fn own(value: Wire) -> Value {
    match value {
        Wire::Null => Value::Null,
        Wire::Integer(integer) | Wire::UnixTime(integer) => Value::Integer(integer),
        Wire::Float(real) => Value::Real(real),
        Wire::Text(text) | Wire::Iso8601(text) => Value::Text(text),
        Wire::Blob(blob) => Value::Blob(blob.to_vec()),
        Wire::Boolean(truth) => Value::Integer(truth.into()),
    }
}
