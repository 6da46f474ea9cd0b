//! The node's TLS certificates: loaded at startup and reloaded when the files change.
//!
//! [`ferrolite_tls`] describes how they are used. An established connection keeps the certificates of its handshake,
//! and is closed when the peer's certificate expires or is no longer trusted.

mod handshake;
mod node_names;
mod secured;

use std::collections::HashMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::available_parallelism;
use std::time::{Duration, SystemTime};

use ferrolite_client::Builder;
use ferrolite_consensus::NodeId;
use ferrolite_socket::Socket;
use ferrolite_tls::rustls::pki_types::CertificateDer;
pub(crate) use ferrolite_tls::{CertificateSource, Details, DetectedProtocol, NO_TLS};
use ferrolite_tls::{Credentials, alternative_names};
use ferrolite_wire::Secret;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

pub(crate) use self::handshake::{explain_tls_error, has_certificate};
use self::node_names::NodeNames;
use crate::error::Error;
use crate::options::Options;

/// Interval at which the files are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(60);
/// The interval if a revocation list is configured.
const REVOCATION_RELOAD_INTERVAL: Duration = Duration::from_secs(2);
/// With fewer days left before expiry, a warning is logged daily.
const EXPIRY_WARNING_DAYS: i64 = 30;
/// How long TLS is tried, before falling back to clear text, with a cluster that may have switched to TLS.
const TLS_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Certificates {
    credentials: Credentials,
    node_names: NodeNames,
    source: CertificateSource,
    revoked: Option<PathBuf>,
    /// Counts how often the files were reloaded.
    generation: AtomicU64,
    /// Why the last reload failed, if it did.
    reload_error: Mutex<Option<String>>,
    /// Whether clear text is also accepted, and used with members that do not support TLS yet.
    is_optional: bool,
    /// Limits concurrent inbound handshakes, so that half of the processors remain for peers and established clients.
    turns: Semaphore,
    standing: Mutex<HashMap<u64, Connection>>,
    connections: AtomicU64,
}

/// A connection whose peer has presented a certificate.
struct Connection {
    shown: Vec<CertificateDer<'static>>,
    until: SystemTime,
    /// The remote address, for an outbound connection.
    address: Option<String>,
    end: Box<dyn Fn() + Send + Sync>,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("address", &self.address)
            .field("until", &self.until)
            .finish_non_exhaustive()
    }
}

/// Keeps a connection registered for certificate checks until dropped.
#[derive(Debug)]
pub(crate) struct WatchGuard {
    certificates: Arc<Certificates>,
    number: u64,
}

impl Certificates {
    /// Loads the certificates, if any, of the node whose advertised address is `address`.
    pub(crate) fn read(
        source: Option<CertificateSource>,
        is_optional: bool,
        address: &str,
        options: &Options,
    ) -> Result<Option<Arc<Self>>, Error> {
        let revoked = options.revoked_certificates.clone();
        let Some(source) = source else {
            if revoked.is_some() || !options.node_names.is_empty() {
                let message =
                    "node names and revoked certificates require the node to have a certificate";
                return Err(Error::Options(message.to_owned()));
            }
            return Ok(None);
        };
        let credentials = Credentials::load(source.clone(), revoked.clone())?;
        let processors = available_parallelism().map_or(1, usize::from);
        let certificates = Self {
            turns: Semaphore::new((processors / 2).max(1)),
            credentials,
            node_names: NodeNames::new(&options.node_names),
            source,
            revoked,
            generation: AtomicU64::new(0),
            reload_error: Mutex::default(),
            is_optional,
            standing: Mutex::default(),
            connections: AtomicU64::new(0),
        };
        let days = certificates.days_left();
        log::info!(days; "the node's certificate expires in {days} days");
        if let Err(error) = certificates.credentials.check_address(address) {
            log::warn!(address, error:%; "the node's certificate is not valid for its address; verification by clients and peers will fail");
        }
        Ok(Some(Arc::new(certificates)))
    }

    /// Whether the key usages and names of a trusted certificate are those of a node.
    fn may_be_node(&self, certificate: &CertificateDer<'_>) -> bool {
        let Ok(details) = Details::of(certificate) else {
            return false;
        };
        let mut names = alternative_names(certificate).unwrap_or_default();
        names.extend(details.name);
        details.may_serve
            && (self.node_names.permits(&names) || self.credentials.is_own(certificate))
    }

    /// Records which certificate the node `id` has presented on a connection that this node made to it.
    pub(crate) fn observe(&self, id: NodeId, socket: &Socket) {
        let shown = socket.certificates();
        let details = shown.first().and_then(|own| Details::of(own).ok());
        if let Some(name) = details.and_then(|details| details.name) {
            self.node_names.observe(id, name);
        }
    }

    /// Whether the operator has listed this name as a node's, or it is on the certificate of this node or of a member.
    pub(crate) fn is_node_name(&self, name: &str, is_member: impl Fn(NodeId) -> bool) -> bool {
        self.node_names.lists(name)
            || self.credentials.details().name.as_deref() == Some(name)
            || self.node_names.holders(name).into_iter().any(is_member)
    }

    /// When the node's certificate expires.
    pub(crate) fn expiry(&self) -> SystemTime {
        self.credentials.details().until
    }

    /// Changes whenever the files are reloaded. A handshake that overlaps a reload may have used the old files.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    /// Whether remote connections must use TLS.
    pub(crate) fn are_required(&self) -> bool {
        !self.is_optional
    }

    /// Days until the node's certificate expires; negative if it has expired.
    pub(crate) fn days_left(&self) -> i64 {
        self.credentials.details().days_left(SystemTime::now())
    }

    /// Calls `end` once the certificates `shown` on a connection are no longer trusted. `address` is the remote address
    /// of an outbound connection, and `None` for an inbound one.
    fn watch_connection(
        self: &Arc<Self>,
        shown: Vec<CertificateDer<'static>>,
        address: Option<String>,
        end: impl Fn() + Send + Sync + 'static,
    ) -> Option<WatchGuard> {
        let connection = Connection {
            until: Details::of(shown.first()?).ok()?.until,
            shown,
            address,
            end: Box::new(end),
        };
        let number = self.connections.fetch_add(1, Ordering::Relaxed);
        self.standing.lock().insert(number, connection);
        Some(WatchGuard {
            certificates: Arc::clone(self),
            number,
        })
    }

    /// Completes when the node at `address` is no longer trusted. Its certificates were verified in `generation`.
    pub(crate) fn distrust(
        self: &Arc<Self>,
        socket: &Socket,
        address: &str,
        generation: u64,
    ) -> impl Future<Output = ()> + Send + use<> {
        let shown = socket.certificates();
        let told = Arc::new(Notify::new());
        let tell = Arc::clone(&told);
        let end = move || tell.notify_one();
        let standing = self.watch_connection(shown.clone(), Some(address.to_owned()), end);
        if self.generation() != generation && !self.credentials.trusts_server(&shown, address) {
            told.notify_one();
        }
        async move {
            let _standing = standing;
            told.notified().await;
        }
    }

    /// Closes connections whose certificates have expired and, if the files `have_changed`, those that would no longer
    /// be accepted.
    fn review(&self, have_changed: bool) {
        let now = SystemTime::now();
        // Many connections share a certificate.
        let mut known: HashMap<(Option<&[u8]>, Option<&str>), bool> = HashMap::new();
        let standing = self.standing.lock();
        for connection in standing.values() {
            let (shown, address) = (&*connection.shown, connection.address.as_deref());
            let own = shown.first().map(|own| &**own);
            let is_trusted = connection.until >= now
                && (!have_changed
                    || *known
                        .entry((own, address))
                        .or_insert_with(|| match address {
                            Some(address) => self.credentials.trusts_server(shown, address),
                            None => self.credentials.trusts_client(shown),
                        }));
            if !is_trusted {
                (connection.end)();
            }
        }
    }

    /// Periodically checks the files for changes.
    pub(crate) async fn keep(self: Arc<Self>) {
        let mut said = None;
        let interval = match self.revoked {
            Some(_) => REVOCATION_RELOAD_INTERVAL,
            None => RELOAD_INTERVAL,
        };
        loop {
            tokio::time::sleep(interval).await;
            self.look();
            let days = self.days_left();
            if days < EXPIRY_WARNING_DAYS && said != Some(days) {
                log::warn!(days; "the node's certificate expires in {days} days");
                said = Some(days);
            }
        }
    }

    /// Reloads the files if they have changed.
    pub(crate) fn look(&self) {
        // The lock also keeps two reloads from overtaking each other.
        let mut logged = self.reload_error.lock();
        let changed = self.credentials.refresh();
        let error = changed.as_ref().err().map(ToString::to_string);
        if let Some(error) = error.as_ref().filter(|_| *logged != error) {
            log::warn!(error:%; "cannot load the node's new certificates; keeping the old ones");
        }
        *logged = error;
        let have_changed = matches!(changed, Ok(true));
        if have_changed {
            self.generation.fetch_add(1, Ordering::SeqCst);
            log::info!("reloaded the node's certificates");
        }
        self.review(have_changed);
    }
}

impl Drop for WatchGuard {
    fn drop(&mut self) {
        self.certificates.standing.lock().remove(&self.number);
    }
}

/// Returns the client configurations with which this node connects to other nodes, in order of preference. They include
/// `login`, if given.
pub(crate) fn client_builders(
    certificates: Option<&Arc<Certificates>>,
    login: Option<&(String, Secret)>,
) -> Vec<Builder> {
    let clear = match login {
        Some((name, Secret(secret))) => Builder::default().user(name, secret),
        None => Builder::default(),
    };
    let Some(certificates) = certificates else {
        return vec![clear];
    };
    let source = certificates.source.clone();
    let secure = match &certificates.revoked {
        Some(revoked) => clear.clone().certificates_with_revocations(source, revoked),
        None => clear.clone().certificates(source),
    };
    if certificates.are_required() {
        vec![secure]
    } else {
        vec![secure.retry_deadline(TLS_ATTEMPT_TIMEOUT), clear]
    }
}
