//! Server discovery: finds the leader, or a server for stale reads.
//!
//! Each server reports the leader, or that it knows none. A search probes the last known leader first and then the
//! other servers at short intervals, so that a dead host costs one interval instead of a full timeout. A server that is
//! named as leader is probed immediately. The search succeeds when a server reports itself as leader under the address
//! at which it was reached. Rounds repeat with exponential backoff until the deadline, or until all responding servers
//! deny access.
//!
//! Behind a tunnel or port forwarding, servers are not reachable at their cluster addresses. A slow search therefore
//! checks whether a server that names a leader is that leader itself.
//!
//! The server list is refreshed from each new leader, so a client outlives its seed servers.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use ferrolite_wire::{NodesFormat, Request, Response};
use parking_lot::Mutex;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use crate::config::Config;
use crate::connection::{Connection, unexpected};
use crate::host::Host;
use crate::{Error, Result};

/// The interval between probes of successive servers.
const STAGGER: Duration = Duration::from_millis(50);
/// The initial delay between rounds. It doubles after each round.
const INITIAL_BACKOFF: Duration = Duration::from_millis(10);
/// The maximum delay between rounds.
const MAX_BACKOFF: Duration = Duration::from_millis(300);
/// How long a search for a reader waits for a follower after the leader has responded.
const FOLLOWER_WAIT: Duration = Duration::from_millis(200);
/// After this time, a search also looks for a leader that is reachable under another address.
const ALIAS_SEARCH_DELAY: Duration = Duration::from_millis(500);
/// The timeout for checking whether a server is the leader. dqlite servers do not respond to that request.
const LEADER_CHECK_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of member addresses to remember.
const MAX_SERVERS: usize = 64;

/// Exponential backoff with jitter, so that clients do not all retry at the same time.
#[derive(Debug)]
pub(crate) struct Backoff(Duration);

impl Backoff {
    pub(crate) fn new() -> Self {
        Self(INITIAL_BACKOFF)
    }

    /// Sleeps for the next delay. Returns false immediately if the delay would pass the deadline.
    pub(crate) async fn pause(&mut self, deadline: Instant) -> bool {
        // Between 50% and 100% of the delay.
        let jitter_percent = 50 + RandomState::new().hash_one(0) % 51;
        let pause = self
            .0
            .mul_f64(f64::from(u32::try_from(jitter_percent).unwrap_or(100)) / 100.0);
        self.0 = (self.0 * 2).min(MAX_BACKOFF);
        if Instant::now() + pause >= deadline {
            return false;
        }
        sleep(pause).await;
        true
    }
}

/// The servers known to a client.
#[derive(Debug)]
pub(crate) struct Servers {
    list: Mutex<List>,
    /// The embedded node, which knows the members without a request.
    host: Option<Arc<dyn Host>>,
}

#[derive(Debug)]
struct List {
    /// The configured addresses, which are never removed.
    seeds: Vec<String>,
    /// The members that the cluster reported most recently.
    members: Vec<String>,
    /// The last known leader.
    leader: Option<String>,
}

impl Servers {
    pub(crate) fn new(seeds: Vec<String>, config: &Config) -> Self {
        Self {
            host: config.host.clone(),
            list: Mutex::new(List {
                seeds,
                members: Vec::new(),
                leader: None,
            }),
        }
    }

    /// Returns all addresses without duplicates, the most likely leader first.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let of_host = self.host.as_ref().map(|host| host.servers());
        let list = self.list.lock();
        let mut seen = HashSet::new();
        let all = of_host.iter().flatten().chain(&list.leader);
        let all = all.chain(&list.members).chain(&list.seeds);
        all.filter(|address| seen.insert(address.as_str()))
            .cloned()
            .collect()
    }

    /// Clears the last known leader if it is this server.
    pub(crate) fn not_leader(&self, address: &str) {
        let mut list = self.list.lock();
        if list.leader.as_deref() == Some(address) {
            list.leader = None;
        }
    }

    /// Records the leader. Returns whether it has changed.
    fn leads(&self, address: &str) -> bool {
        let mut list = self.list.lock();
        let changed = list.leader.as_deref() != Some(address);
        list.leader = Some(address.to_owned());
        changed
    }

    /// Fails if the client belongs to an embedded node that has stopped.
    pub(crate) fn check_host(&self) -> Result<()> {
        match &self.host {
            Some(host) if host.has_stopped() => Err(Error::Misuse("the embedded node has stopped")),
            _ => Ok(()),
        }
    }

    /// Connects to the leader.
    ///
    /// # Errors
    /// Returns [`Error::NoLeader`] once the deadline has passed.
    pub(crate) async fn find_leader(
        &self,
        config: &Config,
        deadline: Instant,
    ) -> Result<Connection> {
        let started = Instant::now();
        let mut backoff = Backoff::new();
        let mut attempts = Vec::new();
        loop {
            self.check_host()?;
            let mut results = RoundResults::default();
            let left = deadline.saturating_duration_since(Instant::now());
            let search_aliases = started.elapsed() > ALIAS_SEARCH_DELAY;
            let found = timeout(left, self.probe_all(config, search_aliases, &mut results)).await;
            results.report(&mut attempts, found.is_ok());
            match found {
                Ok(Some(mut connection)) => {
                    if !self.leads(connection.address()) {
                        return Ok(connection);
                    }
                    match self.refresh(&mut connection).await {
                        Ok(()) => return Ok(connection),
                        Err(error) => attempts.push(format!("{}: {error}", connection.address())),
                    }
                }
                Ok(None) => match results.denied {
                    Some(denied) if !results.may_succeed_later => return Err(denied),
                    _ => {}
                },
                Err(_) => {
                    attempts.push("the deadline passed before all servers had answered".to_owned())
                }
            }
            if !backoff.pause(deadline).await {
                return Err(Error::NoLeader {
                    waited: started.elapsed(),
                    attempts,
                });
            }
        }
    }

    /// Runs one round of probes over all servers.
    async fn probe_all(
        &self,
        config: &Config,
        search_aliases: bool,
        results: &mut RoundResults,
    ) -> Option<Connection> {
        let mut asked: HashSet<String> = HashSet::new();
        let mut followers = Vec::new();
        let mut probes = JoinSet::new();
        for (n, address) in (0u32..).zip(self.addresses()) {
            asked.insert(address.clone());
            probes.spawn(probe(address, STAGGER * n, config.clone()));
        }
        // Dropping the set cancels the remaining probes.
        while let Some(joined) = probes.join_next().await {
            let Some((connection, leader)) = results.examine(joined) else {
                continue;
            };
            let address = connection.address();
            if leader == address {
                return Some(connection);
            }
            if leader.is_empty() {
                results.follows(&connection, format!("{address} has no known leader"));
                continue;
            }
            let report = format!("{address} reports {leader} as the leader");
            results.follows(&connection, report);
            followers.push((connection, leader.clone()));
            // Probe the named leader again: its first response may predate its election.
            if asked.insert(format!("again {leader}")) {
                probes.spawn(probe(leader, Duration::ZERO, config.clone()));
            }
        }
        let mut hidden = JoinSet::new();
        for (mut connection, leader) in followers.into_iter().filter(|_| search_aliases) {
            hidden.spawn(async move {
                let leads = timeout(LEADER_CHECK_TIMEOUT, connection.leads_as(&leader)).await;
                matches!(leads, Ok(Ok(true))).then_some(connection)
            });
        }
        while let Some(joined) = hidden.join_next().await {
            if let Ok(Some(leader)) = joined {
                return Some(leader);
            }
        }
        None
    }

    /// Connects to a server for reading: to `preferred` if it responds, or else to a follower if possible. Servers in
    /// `tried` are skipped.
    ///
    /// # Errors
    /// Returns [`Error::NoServer`] once the deadline has passed, or if all servers have been tried.
    pub(crate) async fn find_reader(
        &self,
        config: &Config,
        preferred: Option<String>,
        tried: &HashSet<String>,
        deadline: Instant,
    ) -> Result<Connection> {
        let started = Instant::now();
        let mut backoff = Backoff::new();
        let mut attempts = Vec::new();
        loop {
            self.check_host()?;
            let mut servers = self.addresses();
            shuffle(&mut servers);
            let first = preferred.iter().cloned();
            let mut seen = tried.clone();
            let others = servers.into_iter();
            let round: Vec<_> = first
                .chain(others)
                .filter(|address| seen.insert(address.clone()))
                .collect();
            let mut results = RoundResults::default();
            let left = deadline.saturating_duration_since(Instant::now());
            let is_left = !round.is_empty();
            let asked = self.probe_readers(config, round, preferred.as_deref(), &mut results);
            let found = timeout(left, asked).await;
            results.report(&mut attempts, found.is_ok());
            if let Ok(Some(mut connection)) = found {
                config.identity.keep(&connection);
                let knows_members = !self.list.lock().members.is_empty();
                if knows_members || self.refresh(&mut connection).await.is_ok() {
                    return Ok(connection);
                }
            }
            if let Some(denied) = results.denied
                && !results.may_succeed_later
            {
                return Err(denied);
            }
            if !is_left || !backoff.pause(deadline).await {
                return Err(Error::NoServer {
                    waited: started.elapsed(),
                    attempts,
                });
            }
        }
    }

    /// Runs one round of probes over these servers. The leader is used only if no follower responds soon.
    async fn probe_readers(
        &self,
        config: &Config,
        servers: Vec<String>,
        preferred: Option<&str>,
        results: &mut RoundResults,
    ) -> Option<Connection> {
        let mut probes = JoinSet::new();
        for (n, address) in (0u32..).zip(servers) {
            probes.spawn(probe(address, STAGGER * n, config.clone()));
        }
        let mut leading: Option<Connection> = None;
        loop {
            let next = probes.join_next();
            let joined = match leading.is_some() {
                false => next.await,
                true => timeout(FOLLOWER_WAIT, next).await.ok().flatten(),
            };
            let Some(joined) = joined else {
                return leading;
            };
            if let Some((connection, leader)) = results.examine(joined) {
                if leader != connection.address() || preferred == Some(connection.address()) {
                    return Some(connection);
                }
                leading = Some(connection);
            }
        }
    }

    /// Fetches the member list from a new leader. A leader that rejects the request is still usable.
    async fn refresh(&self, connection: &mut Connection) -> Result<()> {
        let request = Request::Cluster {
            format: NodesFormat::V1,
        };
        match connection.ask(&request).await? {
            Response::Nodes { mut nodes, .. } => {
                nodes.sort_by_key(|node| node.role);
                let members = nodes.into_iter().map(|node| node.address);
                self.list.lock().members = members.take(MAX_SERVERS).collect();
                Ok(())
            }
            Response::Failure { .. } => Ok(()),
            other => Err(unexpected(&request, &other)),
        }
    }
}

/// The results of one round of probes, other than a connection.
#[derive(Debug, Default)]
struct RoundResults {
    /// One line for each server.
    attempts: Vec<String>,
    /// The error from a server that denied access.
    denied: Option<Error>,
    /// Whether another server may accept the client in a later round.
    may_succeed_later: bool,
}

impl RoundResults {
    /// Records a probe that has ended. Returns its connection and leader, unless it has failed.
    fn examine(&mut self, joined: Result<Probe, JoinError>) -> Option<(Connection, String)> {
        match joined {
            Ok((_, Ok(answer))) => return Some(answer),
            Ok((address, Err(error))) => self.failed(&address, error),
            Err(error) => self.answered(format!("a probe failed: {error}")),
        }
        None
    }

    /// Replaces the lines of the previous round. A round that the deadline has cut short may have missed the server with the remedy.
    fn report(&mut self, attempts: &mut Vec<String>, is_complete: bool) {
        if attempts.is_empty() || (is_complete && !self.attempts.is_empty()) {
            *attempts = std::mem::take(&mut self.attempts);
        }
    }

    fn answered(&mut self, what: String) {
        self.may_succeed_later = true;
        self.attempts.push(what);
    }

    /// Records a server that is not the leader. An embedded node accepts its clients regardless of their credentials, so
    /// its response gives no hope that the leader will.
    fn follows(&mut self, connection: &Connection, what: String) {
        self.may_succeed_later |= !connection.is_in_memory();
        self.attempts.push(what);
    }

    fn failed(&mut self, address: &str, error: Error) {
        match error {
            denied @ Error::Denied { .. } => {
                self.attempts.push(denied.to_string());
                self.denied = Some(denied);
            }
            named @ Error::Connect { .. } => self.answered(named.to_string()),
            other => self.answered(format!("{address}: {other}")),
        }
    }
}

/// Shuffles the servers to spread readers over them.
fn shuffle(servers: &mut [String]) {
    for end in (1..servers.len()).rev() {
        let random = RandomState::new().hash_one(end);
        let upto = u64::try_from(end).unwrap_or(u64::MAX).saturating_add(1);
        let other = usize::try_from(random % upto).unwrap_or(0);
        servers.swap(end, other);
    }
}

/// A server's address, its connection, and the leader that it reported, which is empty if it knows none.
type Probe = (String, Result<(Connection, String)>);

/// Connects to one server, and checks that it responds.
pub(crate) async fn connect_to(address: &str, config: &Config) -> Result<Connection> {
    let probed = probe(address.to_owned(), Duration::ZERO, config.clone());
    let (_, answer) = probed.await;
    answer.map(|(connection, _)| connection)
}

async fn probe(address: String, delay: Duration, config: Config) -> Probe {
    sleep(delay).await;
    let ask = async {
        let mut connection = Connection::open(&address, &config).await?;
        let leader = connection.leader().await?;
        config.identity.check(&connection, &leader)?;
        Ok((connection, leader))
    };
    let asked = timeout(config.connect_timeout, ask)
        .await
        .unwrap_or_else(|_| {
            Err(Error::Connect {
                address: address.clone(),
                source: std::io::ErrorKind::TimedOut.into(),
            })
        });
    (address, asked)
}
