//! Linearizable reads that are spread over the servers; see [`Client::follower_reads`].
//!
//! Each read is sent with a staleness bound of zero to the embedded node, if there is one, or to the next server in
//! turn. If that server cannot serve it, the read is repeated as an ordinary one on the leader. The followers of dqlite
//! reject all reads, so its leader serves them.
//!
//! A server that has failed is skipped until a background probe succeeds, so that reads do not wait for it again.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use ferrolite_wire::{ErrorCode, Role};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::connection::check;
use crate::discovery::connect_to;
use crate::pool::{Pool, PooledSession};
use crate::session::Call;
use crate::session_ref::SessionRef;
use crate::{Client, Error, FromRow, Result, RowStream, Session};

/// The delay before the first probe of a failed server. It doubles with each probe, up to the maximum.
const FIRST_PROBE_DELAY: Duration = Duration::from_millis(500);
const MAX_PROBE_DELAY: Duration = Duration::from_secs(8);
/// A probe that has not ended after this time is replaced. Its runtime may have dropped it.
const PROBE_TIMEOUT: Duration = Duration::from_secs(120);
/// The maximum age of the member list while there are reads.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Spread {
    /// The sessions with all servers.
    pool: Arc<Pool>,
    pub(super) leader: Client,
    rotation: Mutex<Rotation>,
}

/// Decides which server is next.
#[derive(Debug)]
struct Rotation {
    servers: Vec<String>,
    /// When `servers` is fetched again.
    refresh_at: Instant,
    turn: usize,
    failed: HashMap<String, Failed>,
}

#[derive(Debug)]
struct Failed {
    probe_at: Instant,
    delay: Duration,
}

impl Rotation {
    /// Returns the next server that has not failed.
    fn next(&mut self) -> Option<String> {
        let usable = |server: &&String| !self.failed.contains_key(*server);
        let mut usable = self.servers.iter().filter(usable);
        self.turn = self.turn.wrapping_add(1);
        let nth = self.turn.checked_rem(usable.clone().count())?;
        usable.nth(nth).cloned()
    }

    fn fail(&mut self, server: &str, now: Instant) {
        self.failed.entry(server.to_owned()).or_insert(Failed {
            probe_at: now + FIRST_PROBE_DELAY,
            delay: FIRST_PROBE_DELAY,
        });
    }

    /// Returns the servers to probe now.
    fn begin_probes(&mut self, now: Instant) -> Vec<String> {
        let due = self.failed.iter_mut().filter(|(_, it)| it.probe_at <= now);
        let due = due.map(|(server, failed)| {
            failed.probe_at = now + PROBE_TIMEOUT;
            server.clone()
        });
        due.collect()
    }

    fn end_probe(&mut self, server: &str, has_recovered: bool, now: Instant) {
        if has_recovered {
            self.failed.remove(server);
        } else if let Some(failed) = self.failed.get_mut(server) {
            failed.delay = (failed.delay * 2).min(MAX_PROBE_DELAY);
            failed.probe_at = now + failed.delay;
        }
    }

    fn set_servers(&mut self, servers: Vec<String>) {
        self.failed.retain(|server, _| servers.contains(server));
        self.servers = servers;
    }
}

impl Spread {
    pub(super) fn new(pool: Arc<Pool>, leader: Client) -> Self {
        let rotation = Rotation {
            servers: leader.servers(),
            refresh_at: Instant::now(),
            // Clients that read only once must not all choose the same server.
            turn: usize::try_from(RandomState::new().hash_one(0) >> 32).unwrap_or(0),
            failed: HashMap::new(),
        };
        Self {
            pool,
            leader,
            rotation: Mutex::new(rotation),
        }
    }

    /// Runs a query and collects its rows.
    pub(super) async fn collect<T: FromRow>(self: &Arc<Self>, mut call: Call) -> Result<Vec<T>> {
        if let Some((server, rows)) = self.start(&mut call).await? {
            let rows = rows.collect_attempt(&mut call.losses).await;
            if let Some(rows) = self.served(&server, rows)? {
                return Ok(rows);
            }
        }
        self.leader.collect(call).await
    }

    /// Runs a query and streams its rows.
    pub(super) async fn stream(self: &Arc<Self>, mut call: Call) -> Result<RowStream<'static>> {
        match self.start(&mut call).await? {
            Some((_, rows)) => Ok(rows),
            None => self.leader.run_stream(call).await,
        }
    }

    /// Opens a dedicated session.
    pub(super) async fn session(self: &Arc<Self>) -> Result<Session> {
        match self.checkout().await? {
            Some((_, session)) => Ok(session.detach()),
            None => self.leader.session().await,
        }
    }

    /// Starts a query on the next server. Returns `None` if the leader has to run it.
    async fn start(
        self: &Arc<Self>,
        call: &mut Call,
    ) -> Result<Option<(String, RowStream<'static>)>> {
        let Some((server, mut session)) = self.checkout().await? else {
            return Ok(None);
        };
        let first = session.run(call).await;
        let Some(first) = self.served(&server, first)? else {
            return Ok(None);
        };
        let rows = RowStream::new(SessionRef::Pooled(Box::new(session)), call, first)?;
        Ok(Some((server, rows)))
    }

    /// Returns the next server and a session that it has opened, or `None` if there is none.
    async fn checkout(self: &Arc<Self>) -> Result<Option<(String, PooledSession)>> {
        let Some(server) = self.next_server() else {
            return Ok(None);
        };
        let session = self.pool.checkout_at(&server, self.leader.deadline());
        let session = session.await?;
        match async { open(session?).await }.await {
            Ok(session) => {
                *self.pool.preferred.lock() = Some(server.clone());
                Ok(Some((server, session)))
            }
            Err(error) => {
                self.unserved(&server, &error);
                Ok(None)
            }
        }
    }

    /// Examines a server's result. Returns `None` if the leader may have a better one.
    fn served<T>(&self, server: &str, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(error) if is_specific_to_server(&error) => {
                self.unserved(server, &error);
                Ok(None)
            }
            Err(error) if error.is_server_lost() => {
                self.unserved(server, &error);
                Err(error)
            }
            result => result.map(Some),
        }
    }

    /// Records that a server has not served a read.
    fn unserved(&self, server: &str, error: &Error) {
        if !lacks_database(error) {
            self.rotation.lock().fail(server, Instant::now());
        }
    }

    /// Selects the next server, and starts the background work that is due.
    fn next_server(self: &Arc<Self>) -> Option<String> {
        let now = Instant::now();
        let local = self.pool.config.host.as_ref().and_then(|it| it.replica());
        let mut rotation = self.rotation.lock();
        if let Some(local) = local.filter(|it| !rotation.failed.contains_key(*it)) {
            return Some(local.to_owned());
        }
        let is_outdated = now >= rotation.refresh_at;
        if is_outdated {
            rotation.refresh_at = now + REFRESH_INTERVAL;
        }
        let (probes, next) = (rotation.begin_probes(now), rotation.next());
        drop(rotation);
        if is_outdated {
            tokio::spawn(Arc::clone(self).refresh());
        }
        for server in probes {
            tokio::spawn(Arc::clone(self).probe(server));
        }
        next
    }

    /// Replaces the servers by the members that store data.
    async fn refresh(self: Arc<Self>) {
        if let Ok(members) = self.leader.cluster().await {
            let members = members.into_iter().filter(|it| it.role != Role::Spare);
            let servers = members.map(|member| member.address).collect();
            self.rotation.lock().set_servers(servers);
        }
    }

    /// Checks whether a failed server serves reads again.
    async fn probe(self: Arc<Self>, server: String) {
        let read = async {
            let connection = connect_to(&server, &self.pool.config).await?;
            let mut session = self.pool.session(connection);
            session.query::<i64>("SELECT 1", ()).await
        };
        let has_recovered = read.await.err().as_ref().is_none_or(lacks_database);
        let mut rotation = self.rotation.lock();
        rotation.end_probe(&server, has_recovered, Instant::now());
    }
}

async fn open(mut session: PooledSession) -> Result<PooledSession> {
    match session.open().await {
        Ok(Ok(_)) => Ok(session),
        Ok(Err(answer)) => check(answer).and(Err(Error::Closed)),
        Err(error) => Err(error.into_read_error()),
    }
}

/// A database exists only on the leader until its first write. That is no fault of a follower.
fn lacks_database(error: &Error) -> bool {
    error.server_code() == Some(ErrorCode::DQLITE_NOTFOUND)
}

/// Whether an error describes the server rather than the statement.
fn is_specific_to_server(error: &Error) -> bool {
    match error {
        Error::Server { code, .. } => !matches!(
            code.primary(),
            ErrorCode::ERROR
                | ErrorCode::CONSTRAINT
                | ErrorCode::INTERRUPT
                | ErrorCode::MISMATCH
                | ErrorCode::MISUSE
                | ErrorCode::NOMEM
                | ErrorCode::RANGE
                | ErrorCode::READONLY
                | ErrorCode::TOOBIG
        ),
        error => matches!(
            error,
            Error::ConnectionLost { .. } | Error::Connect { .. } | Error::Closed
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turns(rotation: &mut Rotation, count: usize) -> String {
        (0..count).filter_map(|_| rotation.next()).collect()
    }

    /// A failed server gets no reads until a probe succeeds. It is probed once at a time, and less and less often.
    #[test]
    fn failed_servers_are_probed() {
        let mut now = Instant::now();
        let mut rotation = Rotation {
            servers: ["a", "b", "c"].map(str::to_owned).into(),
            refresh_at: now,
            turn: usize::MAX,
            failed: HashMap::new(),
        };
        assert_eq!(turns(&mut rotation, 6), "abcabc");
        rotation.fail("b", now);
        assert_eq!(turns(&mut rotation, 6), "acacac");
        for delay_ms in [500, 1000, 2000, 4000, 8000, 8000] {
            now += Duration::from_millis(delay_ms - 1);
            assert!(rotation.begin_probes(now).is_empty());
            now += Duration::from_millis(1);
            assert_eq!(rotation.begin_probes(now), ["b"]);
            assert!(rotation.begin_probes(now).is_empty());
            rotation.end_probe("b", false, now);
        }
        rotation.end_probe("b", true, now);
        assert_eq!(turns(&mut rotation, 6), "abcabc");
        rotation.fail("a", now);
        rotation.fail("b", now);
        rotation.set_servers(vec!["b".to_owned()]);
        assert_eq!(rotation.next(), None);
        now += MAX_PROBE_DELAY;
        assert_eq!(rotation.begin_probes(now), ["b"]);
        // That probe never ends.
        assert_eq!(rotation.begin_probes(now + PROBE_TIMEOUT), ["b"]);
    }
}
