//! What a node is created with, what can be set before it starts, and how both make a node of `ferrolite-node`.

use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};

use ferrolite_node::{Listener, Node, Options};

use crate::bind_address;
use crate::connect::Connect;
use crate::error::Error;

/// Where a node's files are, in the directory that the program gives. Others have theirs beside it.
const FOLDER: &str = "ferrolite";
/// The number of a node that founds a cluster, in programs that use go-dqlite's `app`.
pub(crate) const BOOTSTRAP_ID: u64 = 0x2dc1_7185_8c31_55be;
/// Nodes with these numbers found a cluster if they have no data.
const BOOTSTRAP_IDS: [u64; 2] = [1, BOOTSTRAP_ID];

/// A number for a new node. It fits into SQLite's integers, and is neither 0 nor a founder's.
pub(crate) fn random_id() -> u64 {
    // The hasher's keys are random.
    RandomState::new().hash_one(()) >> 1 | 1 << 62
}

/// What a node is created with.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) id: u64,
    address: String,
    directory: PathBuf,
}

/// What can be set before a node starts.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) options: Options,
    listener: Option<Listener>,
    pub(crate) connect: Option<Connect>,
    /// Servers of the cluster that the node joins by itself. A founder does not look at them.
    pub(crate) join: Vec<String>,
}

impl Default for Settings {
    fn default() -> Self {
        let mut options = Options::default();
        // Programs with go-dqlite's `app` do that.
        options.manage_roles = false;
        Self {
            options,
            listener: None,
            connect: None,
            join: Vec::new(),
        }
    }
}

impl Identity {
    /// Checks what a node is to be created with. Nothing is changed, or locked.
    pub(crate) fn new(id: u64, address: String, directory: &Path) -> Result<Self, Error> {
        if id == 0 {
            return Err(Error::misuse("a node's number cannot be 0"));
        }
        if address.is_empty() {
            return Err(Error::misuse("a node's address cannot be empty"));
        }
        // The program may go to another directory before it starts the node.
        let found = std::path::absolute(directory).and_then(|path| Ok((path.metadata()?, path)));
        let shown = directory.display();
        match found {
            Ok((metadata, directory)) if metadata.is_dir() => Ok(Self {
                id,
                address,
                directory,
            }),
            Ok(_) => Err(Error::failed(format!(
                "the data directory {shown} is no directory"
            ))),
            Err(error) => Err(Error::failed(format!(
                "the data directory {shown} cannot be used: {error}"
            ))),
        }
    }

    /// Where the program has its data, and where those of a dqlite node may be.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Where the node's files are.
    pub(crate) fn files(&self) -> PathBuf {
        self.directory.join(FOLDER)
    }

    /// Starts the node, which listens on return.
    pub(crate) fn launch(&self, settings: &mut Settings) -> Result<Node, Error> {
        if settings.listener.is_none() {
            settings.bind(&self.address).map_err(|error| {
                Error::failed(format!(
                    "the node has no bind address, and its own will not do: {error}"
                ))
            })?;
        }
        let address = settings.actual(&self.address);
        let node = Node::builder(self.id, address, self.files())
            .options(settings.options.clone())
            .listen(settings.listener.clone())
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
    /// Listens on an address, and on no other any more. Returns the actual one.
    pub(crate) fn bind(&mut self, address: &str) -> Result<String, Error> {
        let on = bind_address::parse(address)?;
        let listener = match self.listener.take() {
            Some(bound) if bound.address() == on => bound,
            _ => Listener::bind(&on)?.own_process_only(),
        };
        let actual = listener.address().to_owned();
        self.listener = Some(listener);
        Ok(actual)
    }

    /// An address of the node with the port that the system has chosen, if it is one where the node listens.
    fn actual(&self, address: &str) -> String {
        let bound = self.bound().unwrap_or_default();
        match (address.rsplit_once(':'), bound.rsplit_once(':')) {
            (Some((host, "0")), Some((listens, _))) if host == listens => bound,
            _ => address.to_owned(),
        }
    }

    /// Where it listens, if it does yet.
    pub(crate) fn bound(&self) -> Option<String> {
        let listener = self.listener.as_ref();
        listener.map(|bound| bound.address().to_owned())
    }
}
