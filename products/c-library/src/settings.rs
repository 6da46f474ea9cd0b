//! The identity and settings of an embedded node, and their translation to a `ferrolite-node` node.

use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};

use ferrolite_node::{Listener, Node, Options};

use crate::bind_address;
use crate::connect::Connect;
use crate::error::Error;
use crate::proxied_socket::ProxiedSocket;

/// The subdirectory of the data directory that holds the node's files. The data directory may contain other files.
const FOLDER: &str = "ferrolite";
/// The id of the bootstrap node in programs that use go-dqlite's `app` package.
pub(crate) const BOOTSTRAP_ID: u64 = 0x2dc1_7185_8c31_55be;
/// Nodes with these ids bootstrap a cluster if they have no data.
const BOOTSTRAP_IDS: [u64; 2] = [1, BOOTSTRAP_ID];

/// Generates an id for a new node. It fits into SQLite's integers, and is neither 0 nor a bootstrap id.
pub(crate) fn random_id() -> u64 {
    // The hasher's keys are random.
    RandomState::new().hash_one(()) >> 1 | 1 << 62
}

/// The arguments with which a node is created.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) id: u64,
    address: String,
    directory: PathBuf,
}

/// The settings that can be changed before a node starts.
#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) options: Options,
    listener: Option<Listener>,
    /// The socket of `listener`, if it is an abstract one that the program has named.
    pub(crate) proxied: Option<ProxiedSocket>,
    pub(crate) connect: Option<Connect>,
    /// The servers through which the node joins a cluster. A bootstrap node ignores them.
    pub(crate) join: Vec<String>,
}

impl Default for Settings {
    fn default() -> Self {
        let mut options = Options::default();
        // Programs that use go-dqlite's `app` package manage roles themselves.
        options.manage_roles = false;
        options.dqlite_parameters = true;
        Self {
            options,
            listener: None,
            proxied: None,
            connect: None,
            join: Vec::new(),
        }
    }
}

impl Identity {
    /// Validates the arguments without changing or locking anything.
    pub(crate) fn new(id: u64, address: String, directory: &Path) -> Result<Self, Error> {
        if id == 0 {
            return Err(Error::misuse("a node id cannot be 0"));
        }
        if address.is_empty() {
            return Err(Error::misuse("a node's address cannot be empty"));
        }
        // Use an absolute path, because the program may change its working directory before it starts the node.
        let found = std::path::absolute(directory).and_then(|path| Ok((path.metadata()?, path)));
        let shown = directory.display();
        match found {
            Ok((metadata, directory)) if metadata.is_dir() => Ok(Self {
                id,
                address,
                directory,
            }),
            Ok(_) => Err(Error::failed(format!(
                "the data directory {shown} is not a directory"
            ))),
            Err(error) => Err(Error::failed(format!(
                "the data directory {shown} cannot be used: {error}"
            ))),
        }
    }

    /// Returns the program's data directory, which may contain the files of a dqlite node.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the directory of the node's own files.
    pub(crate) fn files(&self) -> PathBuf {
        self.directory.join(FOLDER)
    }

    /// Starts the node. It is listening when this returns.
    pub(crate) fn launch(&self, settings: &mut Settings) -> Result<Node, Error> {
        if settings.listener.is_none() {
            settings.bind(&self.address).map_err(|error| {
                Error::failed(format!(
                    "the node has no bind address, and cannot listen on its own address: {error}"
                ))
            })?;
        }
        let address = settings.actual(&self.address);
        let node = Node::builder(self.id, address, self.files())
            .options(settings.options.clone())
            // The C interface has another default, so a node that enables role management must not inherit that.
            .named_options(
                settings
                    .options
                    .manage_roles
                    .then_some("no-role-management"),
            )
            .listen(settings.listener.clone())
            .any_addresses()
            .take_over(&self.directory);
        let node = if BOOTSTRAP_IDS.contains(&self.id) {
            node.bootstrap()
        } else {
            node.join(settings.join.clone())
        };
        let node = match settings.connect.clone() {
            Some(connect) => node.dial(move |address| connect.call(address)),
            None => node,
        };
        Ok(node.launch()?)
    }
}

impl Settings {
    /// Binds to an address, replacing any earlier one. Returns the actual address.
    pub(crate) fn bind(&mut self, address: &str) -> Result<String, Error> {
        let on = bind_address::parse(address)?;
        if self.bound().as_ref() == Some(&on) {
            return Ok(on);
        }
        (self.listener, self.proxied) = (None, None);
        let listener = match on.strip_prefix('@') {
            None | Some("") => Listener::bind(&on)?,
            Some(name) => {
                let failed = |error| Error::failed(format!("cannot listen on {on}: {error}"));
                let socket = ProxiedSocket::bind(name).map_err(failed)?;
                let listener = Listener::adopt(socket.duplicate().map_err(failed)?.into())?;
                self.proxied = Some(socket);
                listener
            }
        };
        let actual = listener.address().to_owned();
        self.listener = Some(listener.own_process_only());
        Ok(actual)
    }

    /// Replaces port 0 in `address` with the port that the system chose, if the node listens on that host.
    fn actual(&self, address: &str) -> String {
        let bound = self.bound().unwrap_or_default();
        match (address.rsplit_once(':'), bound.rsplit_once(':')) {
            (Some((host, "0")), Some((listens, _))) if host == listens => bound,
            _ => address.to_owned(),
        }
    }

    /// Returns the bind address, if the node is bound.
    pub(crate) fn bound(&self) -> Option<String> {
        let listener = self.listener.as_ref();
        listener.map(|bound| bound.address().to_owned())
    }
}
