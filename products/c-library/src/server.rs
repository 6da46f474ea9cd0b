//! The `dqlite_server` implementation: a node that bootstraps or joins its cluster automatically and persists its
//! identity.

use std::fs;
use std::io::ErrorKind;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_node::recovery;
use parking_lot::Mutex;

use crate::connect::Connect;
use crate::error::Error;
use crate::ffi::Connector;
use crate::node::Embedded;
use crate::settings::{BOOTSTRAP_ID, Identity, random_id};

/// The file with the server's identity, in dqlite's format: three lines with the format version, the address and the
/// id.
const INFO: &str = "server-info";
const INFO_NEW: &str = "server-info-tmp";
const FORMAT: &str = "v1";
/// The timeout for a new server to become a member.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// A self-managing node. See the [module documentation](self).
#[derive(Debug)]
pub(crate) struct Server {
    directory: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    plan: ServerConfig,
    /// The node id and the node of the latest start. Each start creates a new node.
    node: Option<(u64, Arc<Embedded>)>,
}

impl State {
    fn require_stopped(&self) -> Result<(), Error> {
        match &self.node {
            Some((_, node)) if !node.is_stopped() => {
                Err(Error::misuse("the server is already running"))
            }
            _ => Ok(()),
        }
    }
}

/// The settings of a server, which can be changed while it is not running.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServerConfig {
    pub(crate) address: Option<String>,
    pub(crate) bind_address: Option<String>,
    pub(crate) bootstrap: bool,
    pub(crate) join: Vec<String>,
    pub(crate) connector: Option<Connector>,
}

impl Server {
    pub(crate) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            state: Mutex::default(),
        }
    }

    /// Changes the settings.
    pub(crate) fn plan(&self, change: impl FnOnce(&mut ServerConfig)) -> Result<(), Error> {
        let mut state = self.state.lock();
        state.require_stopped()?;
        change(&mut state.plan);
        Ok(())
    }

    /// Starts or restarts the server. A new server is a cluster member when this returns.
    pub(crate) fn start(&self) -> Result<(), Error> {
        let (node, is_new) = self.prepare()?;
        let started = node.start().and_then(|()| {
            if is_new {
                node.await_membership(JOIN_TIMEOUT)?;
                self.note(&node)?;
            }
            Ok(())
        });
        if started.is_err() {
            node.end();
            // Another thread may have started the server since.
            let mut state = self.state.lock();
            state.node.take_if(|(_, latest)| Arc::ptr_eq(latest, &node));
        }
        started
    }

    fn prepare(&self) -> Result<(Arc<Embedded>, bool), Error> {
        let mut state = self.state.lock();
        state.require_stopped()?;
        let plan = &state.plan;
        let known = self.known()?;
        let is_new = known.is_none();
        if is_new && plan.bootstrap && !plan.join.is_empty() {
            return Err(Error::misuse(
                "a server cannot both bootstrap and join a cluster",
            ));
        }
        let identity = match known {
            Some((id, address)) => Identity::new(id, address, &self.directory)?,
            None => self.identify(plan)?,
        };
        let id = identity.id;
        let node = Arc::new(Embedded::new(Ok(identity)));
        node.set(|settings| {
            settings.options.manage_roles = true;
            settings.join.clone_from(&plan.join);
            settings.connect = plan.connector.map(Connect::new);
            Ok(())
        })?;
        if let Some(address) = &plan.bind_address {
            node.bind(address)?;
        }
        state.node = Some((id, Arc::clone(&node)));
        Ok((node, is_new))
    }

    /// Chooses the identity of a new server.
    fn identify(&self, plan: &ServerConfig) -> Result<Identity, Error> {
        let address = plan.address.clone();
        let address = address.ok_or_else(|| Error::misuse("a new server needs an address"))?;
        let id = if plan.bootstrap {
            BOOTSTRAP_ID
        } else {
            random_id()
        };
        let mut identity = Identity::new(id, address, &self.directory)?;
        // Reuse the id of an earlier start that timed out before the server became a member.
        if let Some(owner) = recovery::owner(&identity.files())? {
            identity.id = owner;
        }
        Ok(identity)
    }

    /// Returns the stored id and address of a server that has already been a member.
    fn known(&self) -> Result<Option<(u64, String)>, Error> {
        let path = self.directory.join(INFO);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                return Err(Error::failed(format!(
                    "reading {}: {error}",
                    path.display()
                )));
            }
        };
        let mut lines = text.lines();
        match (lines.next(), lines.next(), lines.next().map(str::parse)) {
            (Some(FORMAT), Some(address), Some(Ok(id))) => Ok(Some((id, address.to_owned()))),
            // dqlite creates the file before it has anything to write.
            (None, ..) => Ok(None),
            _ => Err(Error::failed(format!(
                "{} does not contain a valid server identity",
                path.display()
            ))),
        }
    }

    fn note(&self, node: &Embedded) -> Result<(), Error> {
        let (id, address) = node.name()?;
        let (new, path) = (self.directory.join(INFO_NEW), self.directory.join(INFO));
        let mut options = fs::File::options();
        let options = options.write(true).create(true).truncate(true).mode(0o600);
        options
            .open(&new)
            .and_then(|mut file| write!(file, "{FORMAT}\n{address}\n{id}\n"))
            .and_then(|()| fs::rename(new, &path))
            .map_err(|error| Error::failed(format!("writing {}: {error}", path.display())))
    }

    /// Returns the node id, or 0 if the server has not been started.
    pub(crate) fn id(&self) -> u64 {
        self.state.lock().node.as_ref().map_or(0, |(id, _)| *id)
    }

    /// Returns the node of a started server.
    pub(crate) fn node(&self) -> Result<Arc<Embedded>, Error> {
        let state = self.state.lock();
        let node = state.node.as_ref().map(|(_, node)| Arc::clone(node));
        node.ok_or_else(|| Error::misuse("the server is not running"))
    }
}
