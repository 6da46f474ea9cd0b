//! `ferrolite serve`: runs a node until it receives a termination signal.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use ferrolite_node::{
    Certificates, Error, Listener, Node, NodeBuilder, Options, WebhookConfig, backup,
};

use super::notify;
use super::temporary::Temporary;
use crate::sys;

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  # any node of a cluster of three; the nodes may start in any order
  ferrolite serve --id 1 --address db1:9001 --data-dir /var/lib/ferrolite --bootstrap --join db1:9001,db2:9001,db3:9001
  # the first node of a cluster that grows one node at a time
  ferrolite serve --id 1 --address 10.0.0.1:9001 --data-dir /var/lib/ferrolite --bootstrap
  # another one
  ferrolite serve --id 2 --address 10.0.0.2:9001 --data-dir /var/lib/ferrolite --join 10.0.0.1:9001
  # one that others reach through a forwarded port
  ferrolite serve --id 2 --address example.com:19001 --listen 0.0.0.0:9001 --data-dir /var/lib/ferrolite
  # one that waits until a client adds it
  ferrolite serve --id 3 --address 10.0.0.3:9001 --data-dir /var/lib/ferrolite

Started again on the same directory a node needs neither --bootstrap nor --join. If all nodes have new addresses, start \
one of them with --join and those of the others: that is how they find each other.

SIGTERM and Ctrl-C hand leadership over, write everything into the database files, and end with status 0.")]
pub(crate) struct ServeArgs {
    /// Take flags from this file: `name = value` lines, with the names below without their dashes. Those of the command line
    /// count more
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The node's number: not 0, and no other node's
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    id: u64,
    /// The address by which clients and other nodes reach this one; port 0 lets the system choose
    #[arg(long, value_name = "HOST:PORT", value_parser = super::address)]
    address: String,
    /// Listen here instead of on the node's address, which then is only a name by which others find it: for NAT, containers and
    /// tunnels. May be given several times. @NAME is an abstract Unix socket; unix:PATH one in the file system, to which its owner
    /// and group may connect (mode 0660); systemd takes the sockets that systemd has opened for this service
    #[arg(long, value_name = "HOST:PORT|unix:PATH|@NAME|systemd", value_parser = listen_address)]
    listen: Vec<String>,
    /// Listen here for HTTP, beside the ports above, where it is spoken as well. May be given several times
    #[arg(long, value_name = "HOST:PORT|unix:PATH|@NAME", value_parser = listen_address)]
    http: Vec<String>,
    /// The node's certificate, as PEM (`ferrolite certificate` makes one). With --tls-key and --tls-ca the node speaks TLS, and no clear
    /// text but on unix:PATH. The files are read again when they change
    #[arg(long, value_name = "FILE", requires_all = ["tls_key", "tls_ca"])]
    tls_cert: Option<PathBuf>,
    /// The certificate's private key
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// The certificates that the node believes: an authority's, or the nodes' and clients' own
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_ca: Option<PathBuf>,
    /// Take clear text as well, and speak it with nodes that have no certificates yet: while a running cluster changes over, node by
    /// node. Then start each again without this
    #[arg(long, requires = "tls_cert")]
    tls_optional: bool,
    /// Certificate names that identify nodes; other certificates are clients. Default: every trusted server certificate whose name
    /// is not a user's
    #[arg(
        long,
        value_name = "NAME,…",
        value_delimiter = ',',
        requires = "tls_cert"
    )]
    tls_node_names: Vec<String>,
    /// Revoked certificates, as PEM. The file is reloaded when it changes
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_revoked: Option<PathBuf>,
    /// Accepted value of a JSON Web Token's `aud` claim. May be repeated. Default: tokens that name an audience are rejected
    #[arg(long, value_name = "AUDIENCE")]
    jwt_audience: Vec<String>,
    /// Origins whose web pages may use the HTTP APIs, such as https://app.example
    #[arg(long, value_name = "ORIGIN,…", value_delimiter = ',')]
    #[allow(rustdoc::bare_urls, reason = "this is help text")]
    allow_origin: Vec<String>,
    /// Host names under which browsers may reach this node, in addition to IP addresses, localhost and the members' names
    #[arg(long, value_name = "HOST,…", value_delimiter = ',')]
    allow_host: Vec<String>,
    /// Where the node keeps its data; made if it is not there
    #[arg(long, value_name = "DIR", value_parser = super::directory())]
    data_dir: PathBuf,
    /// Create a new cluster if the data directory has none. With --join, only if all of those servers answer that they have none
    /// either; of several such nodes, the one with the lowest id creates it
    #[arg(long)]
    bootstrap: bool,
    /// Join the cluster that any of these servers belongs to. Where it has users and nodes have no certificates, FERROLITE_USER and
    /// FERROLITE_PASSWORD, or FERROLITE_TOKEN, name one who administers it
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', value_parser = super::address)]
    join: Vec<String>,
    /// One-way latency between the nodes, in milliseconds. Heartbeats come every 10 latencies, an election
    /// begins after 40 to 80 without one
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    latency_ms: u64,
    /// A number that nodes share which may fail together
    #[arg(long, value_name = "N", default_value_t = 0)]
    failure_domain: u64,
    /// The wish not to lead: the lightest node does
    #[arg(long, value_name = "N", default_value_t = 0)]
    weight: u32,
    /// How many nodes vote, as far as there are so many: an odd number, the same on all nodes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    voters: u8,
    /// How many more have all data, so that one can take a voter's place at once
    #[arg(long, value_name = "N", default_value_t = 3)]
    standbys: u8,
    /// Leave roles to clients, such as programs with go-dqlite's app: while this node leads, none changes by itself
    #[arg(long, conflicts_with_all = ["voters", "standbys"])]
    no_role_management: bool,
    /// How long a writer waits for its turn before it gets SQLITE_BUSY, in milliseconds
    #[arg(long, value_name = "N", default_value_t = 5000)]
    busy_timeout_ms: u64,
    /// How long a client may leave a transaction open without sending anything, in milliseconds; then its connection is
    /// closed and the transaction rolled back. 0: for ever
    #[arg(long, value_name = "N", default_value_t = 60_000)]
    idle_transaction_ms: u64,
    /// How long a client that has the writer's turn may say nothing while others wait for it, in milliseconds; then its
    /// connection is closed and the transaction rolled back. 0: only --idle-transaction-ms counts
    #[arg(long, value_name = "N", default_value_t = 10_000)]
    idle_writer_ms: u64,
    /// Ask a quorum of the nodes for every round of reads, instead of relying on their clocks for a fraction of an election
    /// timeout
    #[arg(long)]
    no_read_lease: bool,
    /// A database that is open for stale reads on a node that follows is closed when nobody has read it for so long, in
    /// milliseconds
    #[arg(long, value_name = "N", default_value_t = 30_000)]
    stale_idle_ms: u64,
    /// So much memory may the sessions of all clients together use for pages that they have read, in MiB, beyond a few pages
    /// for each
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    cache_mib: u64,
    /// Databases to keep open; beyond this the least recently used are closed. Default: 409, fewer with little memory or few file
    /// descriptors
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    max_open_databases: Option<u16>,
    /// The most pages that one transaction may change, in MiB
    #[arg(long, value_name = "N", default_value_t = 512, value_parser = clap::value_parser!(u64).range(1..=65_536))]
    max_transaction_mib: u64,
    /// Largest string or blob, in MiB. Default: 1/16 of the node's memory, from 16 MiB to 1 GB
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=954))]
    max_value_mib: Option<u64>,
    /// Memory of one statement, in MiB. Default: 1/3 of the node's memory, at least 96
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(8..=1 << 30))]
    max_statement_mib: Option<u64>,
    /// Temporary files of all statements together, in MiB. Default: half of the node's memory or four times the database,
    /// whichever is more
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1 << 30))]
    max_temporary_mib: Option<u64>,
    /// Run time of one statement, in milliseconds. 0: unlimited
    #[arg(long, value_name = "N", default_value_t = 0)]
    max_statement_ms: u64,
    /// Set all internal size thresholds very low, for tests
    #[arg(long, hide = true, env = "FERROLITE_TINY_THRESHOLDS")]
    tiny_thresholds: bool,
    /// So much log to keep on disk for nodes that were away, in MiB; an eighth of it may gather before it is written into
    /// the database files
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=65_536))]
    log_mib: u64,
    /// So much log may be kept only because a reader has its snapshot open for long, in MiB; then the reader has to begin
    /// again
    #[arg(long, value_name = "N", default_value_t = 1024, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    reader_log_mib: u64,
    /// So much may the changes take that are kept for those who follow a database, in MiB; then the oldest go
    #[arg(long, value_name = "N", default_value_t = 1024, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    changes_mib: u64,
    /// So long are they kept, in hours
    #[arg(long, value_name = "N", default_value_t = 168, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    changes_hours: u64,
    /// Post what changes, as rqlite does it: to this URL, to standard output, or as its CDC file says. All nodes should have the same
    #[arg(long, value_name = "URL|stdout|FILE")]
    cdc_config: Option<String>,
    /// So much of the disk stays free, in MiB: with less, writes are refused until there is room. Never more than a
    /// quarter of the file system
    #[arg(long, value_name = "N", default_value_t = 32)]
    min_free_mib: u64,
    /// Back the cluster up whenever this node leads: to s3://BUCKET/PATH, file:///PATH or a directory, or as a file with settings says,
    /// for which one of rqlite will do. All nodes should have the same
    #[arg(long, value_name = "PLACE|FILE")]
    backup: Option<String>,
    /// For so long may a write be missing in the backup, in milliseconds; 10000 if nothing else says so
    #[arg(long, value_name = "N", requires = "backup", value_parser = clap::value_parser!(u64).range(100..=86_400_000))]
    backup_delay_ms: Option<u64>,
    /// Encrypt the backup with the key in this file
    #[arg(long, value_name = "FILE", requires = "backup")]
    backup_key: Option<PathBuf>,
    /// Remove from the backup what is older than this, for example 30d or 12h, and is not needed for anything newer
    #[arg(long, value_name = "TIME", requires = "backup", value_parser = backup::duration)]
    keep: Option<Duration>,
    /// What to say on standard error: error, warn, info, debug or trace; by module, for example
    /// info,ferrolite_node::peers=debug
    #[arg(
        long,
        value_name = "LEVEL",
        default_value = "info",
        env = "FERROLITE_LOG"
    )]
    log_level: String,
}

impl ServeArgs {
    fn certificates(&self) -> Option<Certificates> {
        Some(Certificates {
            certificate: self.tls_cert.clone()?,
            key: self.tls_key.clone()?,
            trusted: self.tls_ca.clone()?,
        })
    }

    fn options(&self) -> Result<Options, Error> {
        let mut options = Options::default();
        options.backup = self.backup()?;
        options.latency = Duration::from_millis(self.latency_ms);
        options.failure_domain = self.failure_domain;
        options.weight = self.weight;
        options.voters = self.voters.into();
        options.standbys = self.standbys.into();
        options.manage_roles = !self.no_role_management;
        options.busy_timeout = Duration::from_millis(self.busy_timeout_ms);
        options.idle_transaction = Duration::from_millis(self.idle_transaction_ms);
        options.idle_writer = Duration::from_millis(self.idle_writer_ms);
        options.read_lease = !self.no_read_lease;
        options.stale_idle = Duration::from_millis(self.stale_idle_ms);
        options.cache_bytes = self.cache_mib << 20;
        options.max_open_databases = self.max_open_databases.map(usize::from);
        options.max_transaction_bytes = self.max_transaction_mib << 20;
        options.max_value_bytes = self.max_value_mib.map(|mib| mib << 20);
        options.max_statement_bytes = self.max_statement_mib.map(|mib| mib << 20);
        options.max_temporary_bytes = self.max_temporary_mib.map(|mib| mib << 20);
        options.max_statement_time =
            (self.max_statement_ms > 0).then(|| Duration::from_millis(self.max_statement_ms));
        options.tiny_thresholds = self.tiny_thresholds;
        options.log_bytes = self.log_mib << 20;
        options.reader_log_bytes = self.reader_log_mib << 20;
        options.checkpoint_bytes = options.log_bytes / 8;
        options.changes_bytes = self.changes_mib << 20;
        options.changes_age = Duration::from_secs(self.changes_hours * 3600);
        options.reserve_bytes = self.min_free_mib.saturating_mul(1 << 20);
        options.node_names.clone_from(&self.tls_node_names);
        options.revoked_certificates.clone_from(&self.tls_revoked);
        options.jwt_audiences.clone_from(&self.jwt_audience);
        options.allowed_origins.clone_from(&self.allow_origin);
        options.allowed_hosts.clone_from(&self.allow_host);
        Ok(options)
    }

    fn backup(&self) -> Result<Option<backup::Config>, Error> {
        let Some(listen_address) = &self.backup else {
            return Ok(None);
        };
        let mut config = backup::Config::read(listen_address)?;
        if let Some(ms) = self.backup_delay_ms {
            config.delay = Duration::from_millis(ms);
        }
        if self.backup_key.is_some() {
            config.key_file.clone_from(&self.backup_key);
        }
        config.keep = self.keep.or(config.keep);
        Ok(Some(config))
    }
}

/// The `--listen` value that selects systemd socket activation.
const SYSTEMD: &str = "systemd";

/// Validates a listen address.
fn listen_address(text: &str) -> Result<String, String> {
    let is_unix = text.starts_with('@')
        || text
            .strip_prefix("unix:")
            .is_some_and(|path| !path.is_empty());
    if is_unix || text == SYSTEMD {
        return Ok(text.to_owned());
    }
    super::address(text).map_err(|expected| format!("{expected}; or unix:PATH, @NAME or systemd"))
}

fn listeners_of(listen_addresses: &[String]) -> Result<Vec<Listener>, Error> {
    let mut listeners = Vec::new();
    for listen_address in listen_addresses {
        if listen_address != SYSTEMD {
            listeners.push(Listener::bind(listen_address)?);
            continue;
        }
        let given = Listener::systemd()?;
        if given.is_empty() {
            return Err(Error::Options(
                "systemd has opened no socket for this process: start the .socket unit that belongs to the service, or leave out \
                 --listen systemd"
                    .to_owned(),
            ));
        }
        listeners.extend(given);
    }
    Ok(listeners)
}

pub(crate) async fn run(args: ServeArgs) -> ExitCode {
    if let Err(error) = super::log_to_stderr(&args.log_level) {
        eprintln!("ferrolite serve: {error}");
        return ExitCode::FAILURE;
    }
    match serve(args).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("ferrolite serve: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Applies the credentials from the environment, which a node without certificates needs to join a cluster that has
/// users.
fn with_login(builder: NodeBuilder) -> NodeBuilder {
    let variable = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
    let user = (variable("FERROLITE_USER"), variable("FERROLITE_PASSWORD"));
    match (user, variable("FERROLITE_TOKEN")) {
        ((Some(name), Some(password)), _) => builder.user(name, password),
        (_, Some(token)) => builder.token(token),
        _ => builder,
    }
}

async fn serve(args: ServeArgs) -> Result<(), Error> {
    if let Some(file) = &args.config {
        log::info!(file:% = file.display(); "settings were read");
    }
    let signals = |source| Error::Io {
        what: "waiting for signals".to_owned(),
        source,
    };
    let mut terminate = sys::terminate_signal().map_err(signals)?;
    let mut interrupt = sys::interrupt_signal().map_err(signals)?;
    // SIGHUP never ends the process: service managers send it to request a reload, and terminals send it when they
    // close.
    let mut hangup = sys::hangup_signal().map_err(signals)?;
    let no_temporary = |source| Error::Io {
        what: "making a place for temporary files".to_owned(),
        source,
    };
    sys::restrict_umask();
    let temporary = Temporary::replace_missing(&args.data_dir).map_err(no_temporary)?;
    let listeners = listeners_of(&args.listen)?;
    let listen_addresses: Vec<String> =
        listeners.iter().map(|on| on.address().to_owned()).collect();
    let mut builder = Node::builder(args.id, args.address.clone(), args.data_dir.clone());
    builder = builder.options(args.options()?).join(args.join.clone());
    builder = builder.listen(listeners).http(listeners_of(&args.http)?);
    if let Some(certificates) = args.certificates() {
        builder = builder.certificates(certificates);
    }
    if args.tls_optional {
        builder = builder.tls_optional();
    }
    if let Some(config) = &args.cdc_config {
        builder = builder.post_changes(WebhookConfig::read(config)?);
    }
    builder = with_login(builder);
    if args.bootstrap {
        builder = builder.bootstrap();
    }
    let node = tokio::select! {
        started = builder.start() => started?,
        _ = terminate.recv() => return Ok(()),
        _ = interrupt.recv() => return Ok(()),
    };
    if let Some(temporary) = &temporary
        && let Err(error) = temporary.remove_leftovers()
    {
        log::warn!(error:%; "temporary files of an earlier run stay");
    }
    let state = state_of(&node, &listen_addresses);
    say_ready(&state).map_err(|source| Error::Io {
        what: "writing to standard output".to_owned(),
        source,
    })?;
    notify::ready(&state);
    let reloading = async {
        while hangup.recv().await.is_some() {
            log::info!("SIGHUP: certificates are read again, if the node has some");
            node.reload_certificates();
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = reloading => {}
        _ = terminate.recv() => log::info!("SIGTERM: stopping"),
        _ = interrupt.recv() => log::info!("interrupted: stopping"),
        reason = node.failed() => log::error!(reason:%; "stopping after a failure"),
    }
    notify::stopping("hands leadership over, and writes the database files");
    // A second signal skips the graceful shutdown. The next start recovers.
    tokio::select! {
        stopped = node.shutdown() => stopped,
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    }
}

/// Describes the node's state once it accepts connections.
fn state_of(node: &Node, listen_addresses: &[String]) -> String {
    let mut state = match node.leader() {
        Some((id, _)) if id == node.id() => "leads".to_owned(),
        Some((id, address)) if node.is_member() => format!("follows node {id} at {address}"),
        None if node.is_member() => "waits for a leader".to_owned(),
        _ => "waits to be added to a cluster".to_owned(),
    };
    if !listen_addresses.is_empty() {
        state = format!("{state}, and listens on {}", listen_addresses.join(" and "));
    }
    format!("node {} on {} {state}", node.id(), node.address())
}

fn say_ready(state: &str) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "ready: {state}")?;
    out.flush()
}
