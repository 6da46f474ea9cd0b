//! Follows the leader and the membership of a cluster, and connects to the leader.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_client::{Builder, Client, Error};
use ferrolite_socket::{Socket, dial};
use ferrolite_tls::ClientCredentials;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

/// How often the leader is asked whether it still leads.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The number of polls after which the members are read again.
const POLLS_PER_REFRESH: usize = 5;
/// How long a search may take before the cluster counts as having no leader.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a search that the cluster has refused.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Shared {
    leader: watch::Sender<Option<(u64, String)>>,
    /// Signals that a connection to the leader has failed.
    doubt: Notify,
    /// How long a node may take to accept a connection or to respond.
    patience: Duration,
    /// Remembers the cluster for all searches.
    configured: Builder,
}

/// The proxy's view of the cluster.
#[derive(Debug)]
pub(super) struct Followed {
    shared: Arc<Shared>,
    tls: Option<ClientCredentials>,
}

/// Keeps a [`Followed`] up to date.
pub(super) struct Follower {
    shared: Arc<Shared>,
    builder: Builder,
    seeds: Vec<String>,
    members: Vec<String>,
    /// The number of leaders so far.
    leaders: u64,
}

/// `builder` has the proxy's own login, and `tls` the settings for its clients' requests.
pub(super) fn follow(
    builder: Builder,
    seeds: Vec<String>,
    tls: Option<ClientCredentials>,
    patience: Duration,
) -> (Followed, Follower) {
    let shared = Arc::new(Shared {
        leader: watch::Sender::new(None),
        doubt: Notify::new(),
        patience,
        configured: Client::builder(),
    });
    let follower = Follower {
        shared: Arc::clone(&shared),
        builder: builder
            .connect_timeout(patience)
            .retry_deadline(SEARCH_TIMEOUT),
        seeds,
        members: Vec::new(),
        leaders: 0,
    };
    (Followed { shared, tls }, follower)
}

impl ferrolite_http::Cluster for Followed {
    type Stream = Socket;

    fn leader(&self) -> Option<(u64, String)> {
        self.shared.leader.borrow().clone()
    }

    fn identity(&self) -> Option<u64> {
        self.shared.configured.cluster_identity()
    }

    async fn wait_for_leader(
        &self,
        is_wanted: impl Fn(Option<u64>) -> bool + Send + Sync,
    ) -> Option<u64> {
        let number = |leader: &Option<(u64, String)>| leader.as_ref().map(|(number, _)| *number);
        let mut leader = self.shared.leader.subscribe();
        let wanted = leader.wait_for(|now| is_wanted(number(now))).await;
        wanted.ok().and_then(|leader| number(&leader))
    }

    async fn dial(&self, leader: u64) -> io::Result<Socket> {
        let current = self.leader().filter(|(number, _)| *number == leader);
        let (_, address) = current.ok_or_else(|| io::Error::other("the leader has changed"))?;
        let connected = self.connect(&address).await;
        connected.inspect_err(|_| self.shared.doubt.notify_one())
    }
}

impl Followed {
    async fn connect(&self, address: &str) -> io::Result<Socket> {
        let stream = dial::connect(address, self.shared.patience).await?;
        let Some(tls) = &self.tls else {
            return Ok(Socket::new(stream));
        };
        let socket = Socket::secure(
            stream,
            tls.connection_to(address).map_err(io::Error::other)?,
        );
        socket.handshake(None).await?;
        Ok(socket)
    }
}

impl Follower {
    /// Runs forever, unless the cluster refuses the proxy before it has ever accepted it.
    pub(super) async fn run(mut self) -> Error {
        let mut reported = None;
        loop {
            let error = match self.find_leader().await {
                Ok((client, address)) => {
                    reported = None;
                    self.publish(&address);
                    if let Err(error) = self.watch(&client, &address).await {
                        log::debug!(address, error:%; "the leader does not respond");
                        sleep(POLL_INTERVAL / 10).await;
                    }
                    continue;
                }
                Err(error) => error,
            };
            let is_refusal = !error.is_retryable();
            if is_refusal && self.leaders == 0 {
                return error;
            }
            self.shared.leader.send_replace(None);
            // A changed response may name a remedy.
            let responses: BTreeSet<_> = match &error {
                Error::NoLeader { attempts, .. } => attempts.iter().cloned().collect(),
                other => [other.to_string()].into(),
            };
            if reported.as_ref() != Some(&responses) {
                reported = Some(responses);
                log::warn!(error:%; "cannot find the leader");
            }
            if is_refusal {
                sleep(REFUSAL_PAUSE).await;
            }
        }
    }

    /// Returns a client, and the address at which it has reached the leader.
    async fn find_leader(&mut self) -> Result<(Client, String), Error> {
        let servers = self.members.iter().chain(&self.seeds);
        let client = self
            .builder
            .clone()
            .servers(servers)
            .same_cluster_as(&self.shared.configured)
            .connect()
            .await?;
        if self.members.is_empty() {
            // The leader may fail before it is watched.
            self.members = addresses(client.cluster().await?);
        }
        let address = client.session().await?.address().to_owned();
        Ok((client, address))
    }

    fn publish(&mut self, address: &str) {
        self.shared.leader.send_if_modified(|leader| {
            if leader.as_ref().is_some_and(|(_, known)| known == address) {
                return false;
            }
            log::info!(address; "forwarding to a new leader");
            self.leaders += 1;
            *leader = Some((self.leaders, address.to_owned()));
            true
        });
    }

    /// Returns when the node may no longer lead. It stays the target of requests until another leader is found, so that a pause does
    /// not abort them.
    async fn watch(&mut self, client: &Client, address: &str) -> Result<(), Error> {
        let patience = self.shared.patience;
        let Ok(node) = timeout(patience, client.node(address)).await else {
            return Ok(());
        };
        let (mut node, mut first) = (node?, None);
        node.check_cluster(&self.shared.configured).await?;
        loop {
            let Ok(members) = timeout(patience, node.cluster()).await else {
                return Ok(());
            };
            self.members = addresses(members?);
            for _ in 0..POLLS_PER_REFRESH {
                drop(timeout(POLL_INTERVAL, self.shared.doubt.notified()).await);
                let Ok(named) = timeout(patience, node.leader()).await else {
                    return Ok(());
                };
                let named = named?;
                if named.is_none() || *first.get_or_insert(named.clone()) != named {
                    return Ok(());
                }
            }
            // Behind a tunnel, only a search can tell whether the node names itself.
            if first.iter().flatten().any(|it| it.address != address) {
                return Ok(());
            }
        }
    }
}

/// Returns the addresses, those of the voters first.
fn addresses(mut members: Vec<ferrolite_client::NodeInfo>) -> Vec<String> {
    members.sort_by_key(|member| member.role);
    members.into_iter().map(|member| member.address).collect()
}
