//! How a node is to start.

use std::io;
use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};

use ferrolite_tls::Files;
use ferrolite_wire::Secret;

use super::join::Joining;
use super::{Node, single_voter};
use crate::changes::webhook::{self, WebhookConfig};
use crate::environment::Environment;
use crate::error::Error;
use crate::options::Options;
use crate::peers::Dial;
use crate::storage::dqlite_migration::DqliteMigration;
use crate::sys::listener::Listener;
use crate::sys::stream::OwnedFd;

/// How a node is to start; see [`Node::builder`].
#[derive(Debug, Clone)]
#[must_use = "a builder does nothing until it is started"]
pub struct NodeBuilder {
    pub(super) id: u64,
    pub(super) address: String,
    pub(super) directory: PathBuf,
    pub(super) bootstrap: bool,
    pub(super) join: Vec<String>,
    /// A user and the password, or no name and a token.
    pub(super) login: Option<(String, Secret)>,
    pub(super) take_over: DqliteMigration,
    pub(super) options: Options,
    pub(super) listeners: Vec<Listener>,
    pub(super) dial: Option<Dial>,
    pub(super) certificates: Option<Files>,
    pub(super) tls_optional: bool,
    pub(super) web: Vec<Listener>,
    pub(super) posts: Option<WebhookConfig>,
}

impl NodeBuilder {
    pub(super) fn new(id: u64, address: String, directory: PathBuf) -> Self {
        Self {
            id,
            address,
            directory,
            bootstrap: false,
            join: Vec::new(),
            login: None,
            take_over: DqliteMigration::default(),
            options: Options::default(),
            listeners: Vec::new(),
            dial: None,
            certificates: None,
            tls_optional: false,
            web: Vec::new(),
            posts: None,
        }
    }

    /// Founds a new cluster of which this node is the only member so far. Has no effect on a directory that
    /// belongs to a cluster already, so it may stay in a program's start-up code.
    ///
    /// Together with [`join`](Self::join), the node asks those servers first, and joins if one of them has a cluster. It bootstraps
    /// only after all of them have answered that they have none, and only if none with a lower id may bootstrap too. Give every node
    /// both, with the addresses of all nodes: then a lost data directory never creates a second cluster.
    pub fn bootstrap(mut self) -> Self {
        self.bootstrap = true;
        self
    }

    /// Joins the cluster that any of `servers` belongs to, and leaves its role to the cluster: it becomes a voter while there
    /// are fewer than three, at once or later, and a standby otherwise. A node that is a member already only looks for the
    /// others there, should it find none where it knows them.
    pub fn join<S: Into<String>>(mut self, servers: impl IntoIterator<Item = S>) -> Self {
        self.join = servers.into_iter().map(Into::into).collect();
        self
    }

    /// Joins as this user, who has to administer the cluster. Of a node with [certificates](Self::certificates) they say enough.
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.login = Some((name.into(), Secret(password.into())));
        self
    }

    /// The same with a token, which says itself whose it is.
    pub fn token(self, token: impl Into<String>) -> Self {
        self.user("", token)
    }

    /// Takes over the databases of the dqlite or cowsql server whose files are in this directory, and that does not run, if this node
    /// has no data yet. It founds a cluster with them. The files stay, and play no part any more. Without this a node looks for such
    /// files in its own data directory; one that [joins](Self::join) does not look.
    ///
    /// If there were several servers, the node refuses to start, unless somebody has decided whose data goes on: by
    /// [`take_over_alone`](Self::take_over_alone), or by naming the [members](crate::recovery::reconfigure) of the new cluster.
    pub fn take_over(mut self, dqlite_directory: impl Into<PathBuf>) -> Self {
        self.take_over.from = Some(dqlite_directory.into());
        self
    }

    /// Takes over what a dqlite server has though it was one of several. The cluster goes on with that; the other nodes
    /// [join](Self::join) it. So do this on the server whose last entry has the highest term, and among those the highest number
    /// (`ferrolite import-dqlite DIR --list`), and on no other.
    pub fn take_over_alone(mut self) -> Self {
        self.take_over.alone = true;
        self
    }

    /// Settings beyond the defaults.
    pub fn options(mut self, options: Options) -> Self {
        self.options = options;
        self
    }

    /// Listens on these instead of on the node's address. That is then a name by which the others find this node: behind NAT, in
    /// a container, or through a tunnel. Nothing here resolves it, so with [`dial`](Self::dial) it may be any text.
    ///
    /// ```no_run
    /// # fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// use ferrolite_node::{Listener, Node};
    ///
    /// let inside = Listener::bind("0.0.0.0:9001")?;
    /// let node = Node::builder(1, "db-1.example.com:19001", "/var/lib/app").listen([inside]).launch()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn listen(mut self, on: impl IntoIterator<Item = Listener>) -> Self {
        self.listeners.extend(on);
        self
    }

    /// Connects to the other members by `dial`, which is given a member's address, as the cluster knows it, and returns a connected
    /// stream socket, TCP or Unix: one end of a tunnel, for example. The node closes it.
    ///
    /// `dial` is called on threads that may block, by several at once for several members, and decides itself how long it tries. A
    /// node that [stops](Node::close) makes no more calls and waits for those under way, but for no more than five seconds: what
    /// they bring later is closed, and until they return their threads stay, and what `dial` has captured.
    ///
    /// With [certificates](Self::certificates) the node speaks TLS on such a stream as well; the address has to be one that a
    /// certificate can name then. The servers of [`join`](Self::join) are asked by TCP.
    pub fn dial(
        mut self,
        dial: impl Fn(&str) -> io::Result<OwnedFd> + Send + Sync + 'static,
    ) -> Self {
        self.dial = Some(Dial::new(dial));
        self
    }

    /// Speaks TLS with everybody: with other nodes, whose certificates have to be nodes', with clients, and over HTTP. Clear text is
    /// left to Unix sockets in the file system, and to those for the [own process](Listener::own_process_only). The files are read
    /// again when they change.
    pub fn certificates(mut self, files: Files) -> Self {
        self.certificates = Some(files);
        self
    }

    /// Takes clear text as well, and speaks it with members that do not answer TLS: for a cluster that changes over, node by node.
    /// Once all nodes have certificates, start each again without this, since until then nothing is protected.
    pub fn tls_optional(mut self) -> Self {
        self.tls_optional = true;
        self
    }

    /// Listens for HTTP here, beside the ports where it is spoken as well.
    pub fn http(mut self, on: impl IntoIterator<Item = Listener>) -> Self {
        self.web.extend(on);
        self
    }

    /// Posts what changes in a database to a URL, as rqlite's CDC does, whenever this node leads. All nodes should have the same.
    pub fn post_changes(mut self, posts: WebhookConfig) -> Self {
        self.posts = Some(posts);
        self
    }

    /// Starts the node and waits until it can be talked to: a node that founds a cluster, or is the only voter of one, until it
    /// leads, a joining node until it is a member, any other until it listens. A node that may either bootstrap or join waits for as
    /// long as it cannot tell whether a cluster exists.
    ///
    /// # Errors
    /// When the data directory is another node's or another cluster's, damaged, in use or not writable;
    /// when the port cannot be had; when the cluster to join does not answer or refuses.
    pub async fn start(self) -> Result<Node, Error> {
        let node = self.begin(Environment::system)?;
        match node.settle_in(&self).await {
            Ok(()) => Ok(node),
            Err(error) => {
                // Why it could not start is all that is of interest.
                drop(node.end(false).await);
                Err(error)
            }
        }
    }

    /// Starts the node from an ordinary thread, and returns when it listens. If it is the only voter of its cluster, it leads by then,
    /// unless its disk takes no writes. Another one may not have a leader yet, and goes on trying to [join](Self::join) until it is a
    /// member.
    ///
    /// # Errors
    /// When the data directory is another node's or another cluster's, damaged, in use or not writable; when the port cannot be
    /// had.
    pub fn launch(self) -> Result<Node, Error> {
        self.launch_in(Environment::system)
    }

    pub(super) fn launch_in(
        self,
        open: impl FnOnce(&Path) -> Result<Environment, Error>,
    ) -> Result<Node, Error> {
        let node = self.begin(open)?;
        let (told, decided) = std::sync::mpsc::channel();
        let (handle, posting) = (node.handle.clone(), node.posting.clone());
        node.in_background(async move {
            single_voter::until_it_leads(&handle, single_voter::AT_THE_START).await;
            webhook::until_begun(&handle, posting).await;
            let _ = told.send(());
        });
        // If it says nothing, the node has stopped.
        let _ = decided.recv();
        if !self.join.is_empty() && !node.is_member() {
            node.in_background(Joining::of(&node, &self).persist());
        }
        Ok(node)
    }

    /// Refuses what cannot be meant.
    pub(super) fn check(&self) -> Result<(), Error> {
        if self.id == 0 {
            return Err(Error::Options("a node's id cannot be 0".to_owned()));
        }
        if self.tls_optional && self.certificates.is_none() {
            return Err(Error::Options(
                "TLS is optional only where there are certificates to speak it with".to_owned(),
            ));
        }
        let address = &self.address;
        let is_name = !self.listeners.is_empty();
        if is_written_as_zeros(address) || !is_name && is_unspecified(address) {
            return Err(Error::Options(format!(
                "{address} means every address of whoever uses it, so that clients and other nodes would look for this node on their \
                 own machines: give the address by which they reach this one, and listen on {address} beside it (--listen {address})"
            )));
        }
        if is_name && self.dial.is_none() && address.ends_with(":0") {
            return Err(Error::Options(format!(
                "nobody reaches this node at {address}: the system chooses a port where a node listens, not where others look for it"
            )));
        }
        Ok(())
    }
}

/// Whether an address names no machine, however it is spelt.
fn is_unspecified(address: &str) -> bool {
    let found = address.to_socket_addrs();
    // What cannot be resolved is refused when the node is to listen there.
    found.is_ok_and(|mut found| found.any(|found| found.ip().to_canonical().is_unspecified()))
}

/// The same for an address that is not to be resolved, because it may be known elsewhere only.
fn is_written_as_zeros(address: &str) -> bool {
    let Some((host, _)) = address.rsplit_once(':') else {
        return false;
    };
    let v6 = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    if let Ok(ip) = v6.unwrap_or(host).parse::<std::net::IpAddr>() {
        return ip.to_canonical().is_unspecified();
    }
    // 0:9001 is one as well, and so is 0x0.0:9001.
    let mut parts = host.split('.');
    parts.all(|part| {
        let digits = part.strip_prefix("0x").unwrap_or(part);
        !digits.is_empty() && digits.bytes().all(|digit| digit == b'0')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zeros() {
        for address in [
            "0.0.0.0:1",
            "[::]:1",
            "0:1",
            "0x0.0:1",
            "[::ffff:0.0.0.0]:1",
        ] {
            assert!(is_written_as_zeros(address), "{address}");
        }
        for address in [
            "0",
            "1",
            "",
            "10.0.0.0:1",
            "node-0:0",
            ":1",
            "0.example:1",
            "[::1]:1",
        ] {
            assert!(!is_written_as_zeros(address), "{address}");
        }
    }
}
