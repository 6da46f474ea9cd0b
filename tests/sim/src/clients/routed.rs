//! Clients that write on the leader and read on any node, with [`Fault::FollowerReads`].
//!
//! Their operations are recorded in the same histories as all others, so the checkers hold follower reads to the same
//! guarantees as the leader's. Nodes are chosen regardless of partitions, suspensions and roles.

use std::time::Duration;

use ferrolite_workloads::{Connection, Failure, Value, World};

use super::{ClientWorld, Connected};
use crate::plan::Fault;
use crate::world::DATABASE;

/// One in this many reads moves to another node.
const MOVE_ONE_IN: u64 = 16;
/// One in this many deferred transactions runs on the node for reads. A follower rejects it if it writes.
const TRANSACTION_ONE_IN: u64 = 3;

/// A [`ClientWorld`] whose connections route reads. Without the fault, it behaves like the inner one.
#[derive(Debug)]
pub(crate) struct RoutedWorld(pub(crate) ClientWorld);

/// A client's connections.
#[derive(Debug)]
pub(crate) struct Routed {
    leader: Connected,
    reader: Option<Connected>,
    /// Whether the client reads on any node. Half of the clients do not, so that the leader's reads stay covered.
    routes: bool,
}

impl World for RoutedWorld {
    type Connection = Routed;

    fn now(&self) -> Duration {
        self.0.now()
    }

    async fn pause(&self, time: Duration) {
        self.0.pause(time).await;
    }

    async fn connect(&self, client: u64) -> Result<Routed, Failure> {
        Ok(Routed {
            leader: self.0.connect(client).await?,
            reader: None,
            routes: self.0.world.plan.has(Fault::FollowerReads) && !client.is_multiple_of(2),
        })
    }
}

/// Whether an error states that a database or a table does not exist.
pub(crate) fn is_missing(failure: &Failure) -> bool {
    let words = ["no database named", "no such table"];
    words.iter().any(|words| failure.message.contains(words))
}

impl Routed {
    fn draw(&self, one_in: u64) -> bool {
        self.leader.client_world.rng.borrow_mut().u64(..one_in) == 0
    }

    /// Returns the connection for reads if it is to run this statement.
    async fn route(&mut self, sql: &str) -> Result<Option<&mut Connected>, Failure> {
        if self.reader.as_ref().is_some_and(Connected::in_transaction) {
            return Ok(self.reader.as_mut());
        }
        let is_routed = self.routes
            && !self.leader.in_transaction()
            && (sql.starts_with("SELECT") || sql == "BEGIN" && self.draw(TRANSACTION_ONE_IN));
        if !is_routed {
            return Ok(None);
        }
        if self.reader.is_none() || self.draw(MOVE_ONE_IN) {
            let (client_world, client) = (&self.leader.client_world, self.leader.client);
            let node = client_world.any_node().await?;
            let reader = client_world.open(client, node, true).await;
            self.reader = Some(self.check(reader)?);
        }
        Ok(self.reader.as_mut())
    }

    /// Fails the simulation if a node denies the workloads' tables, which exist before any client starts.
    fn check<T>(&self, answer: Result<T, Failure>) -> Result<T, Failure> {
        let client_world = &self.leader.client_world;
        if let Err(failure) = &answer
            && client_world.database == DATABASE
            && is_missing(failure)
        {
            let what = format!("a linearizable read is stale: {failure}");
            client_world.world.fail(what);
        }
        answer
    }
}

impl Connection for Routed {
    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<u64, Failure> {
        match self.route(sql).await? {
            Some(reader) => reader.execute(sql, params).await,
            None => self.leader.execute(sql, params).await,
        }
    }

    async fn query(&mut self, sql: &str, params: &[Value]) -> Result<Vec<Vec<Value>>, Failure> {
        let Some(reader) = self.route(sql).await? else {
            return self.leader.query(sql, params).await;
        };
        let rows = reader.query(sql, params).await;
        let world = &reader.client_world.world;
        let node = world.node(reader.node);
        if rows.is_ok() && node.is_some_and(|node| !node.status().serves) {
            world.count(Fault::FollowerReads);
        }
        self.check(rows)
    }
}
