//! A node's settings.

use std::path::PathBuf;
use std::time::Duration;

use ferrolite_backup::Config as Backup;

/// Voters that a cluster has by default.
pub(crate) const VOTERS: usize = 3;
/// Standbys beside them.
const STANDBYS: usize = 3;

/// Settings of a node beyond its identity. Start from the default and change what is to be different.
///
/// ```
/// use ferrolite_node::Options;
///
/// let mut options = Options::default();
/// options.latency = std::time::Duration::from_millis(50);
/// assert_eq!(options.heartbeat().as_millis(), 500);
/// ```
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Options {
    /// Latency of the network between the nodes, one way. Heartbeats come every ten latencies, elections
    /// begin after forty to eighty without one. 10 ms by default.
    pub latency: Duration,
    /// The node's failure domain: a number that nodes share which may fail together.
    pub failure_domain: u64,
    /// The wish not to lead: of several nodes the one with the lowest weight does.
    pub weight: u32,
    /// Voters that this node, when it leads, sees to, as far as there are nodes for them. More are left as they are. An odd
    /// number is best: four survive no more than three. All nodes should have the same. 3 by default.
    pub voters: usize,
    /// Standbys that it sees to beside them: nodes that have all data, so that they can take a voter's place at once. With 0 a
    /// node that does not vote gets its data when a voter is gone. 3 by default.
    pub standbys: usize,
    /// Whether this node, when it leads, gives roles to the members that leave them to the cluster. Without it roles are what
    /// clients assign, as programs do that use go-dqlite's `app`. On by default.
    pub manage_roles: bool,
    /// How long a member may say nothing before another takes its place; two election timeouts at least. Whoever is started again
    /// sooner keeps it. 5 s by default.
    pub absence: Duration,
    /// How long a writer waits for its turn before it gets SQLITE_BUSY. 5 s by default.
    pub busy_timeout: Duration,
    /// How long a client may leave a transaction open, or an import unfinished, without sending anything; then its connection
    /// is closed and the transaction rolled back, so that others can go on. 60 s by default; zero: for ever.
    pub idle_transaction: Duration,
    /// How long a client that has the write lock may say nothing while others wait for the write lock; then its connection is
    /// closed and the transaction rolled back. 10 s by default; zero: only `idle_transaction` counts.
    pub idle_writer: Duration,
    /// Whether reads are answered under a lease: without asking other nodes, for as long as no other can have been elected.
    /// That trusts the monotonic clocks of the voters to run at rates that differ by at most one part in a hundred, and not to
    /// stand still (as those of a suspended virtual machine do) for more than half of a heartbeat. Without it a quorum is asked,
    /// once for all reads that arrive together. On by default.
    pub read_lease: bool,
    /// A database that is open for stale reads on a node that follows is closed when nobody has read it for so long. 30 s by
    /// default.
    pub stale_idle: Duration,
    /// The largest message of a client, in bytes. 256 MiB by default.
    pub max_message_bytes: u64,
    /// The most pages that one transaction may change, in bytes. 512 MiB by default.
    pub max_transaction_bytes: u64,
    /// The largest string or blob that a statement may be given or produce, in bytes; at most 1,000,000,000. By default a sixteenth
    /// of the node's memory, and at least 16 MiB. The node's memory is the lowest of the machine's memory, the limit of its cgroup,
    /// and the limits of the process.
    pub max_value_bytes: Option<u64>,
    /// The memory of one statement, in bytes. Measured on Linux only. By default a third of the node's memory, and at least 96 MiB.
    pub max_statement_bytes: Option<u64>,
    /// The temporary files of all statements together, and the temporary tables of each session, in bytes. By default half of the
    /// node's memory or four times the size of the statement's database, whichever is more. In any case they get at most half of
    /// the free space in the temporary directory.
    pub max_temporary_bytes: Option<u64>,
    /// The time from the start of a statement to its last row. Unlimited by default.
    pub max_statement_time: Option<Duration>,
    /// So much log is kept, in bytes, for nodes that were away or are slow: one that misses more gets the databases
    /// instead. What is not in the database files yet comes on top, and up to a half, 32 MiB at most, that this may refer
    /// to. Of what all others have, at most 32,768 entries are kept. 64 MiB by default.
    pub log_bytes: u64,
    /// So much log may be kept, in bytes, only because a reader has its snapshot open for long; then readers are told that
    /// their snapshots are too old, and have to begin again. 1 GiB by default.
    pub reader_log_bytes: u64,
    /// So many bytes of log may gather before they are written into the database files; an entry counts as 512 bytes at
    /// least. 8 MiB by default.
    pub checkpoint_bytes: u64,
    /// So many bytes may the changes take that are kept on this node for those who follow a database; then the oldest go. 1 GiB by
    /// default.
    pub changes_bytes: u64,
    /// So long are they kept. A week by default.
    pub changes_age: Duration,
    /// So many bytes of the disk stay free: with less, the leader refuses to begin writes. Never more than a quarter of the
    /// file system. 32 MiB by default.
    pub reserve_bytes: u64,
    /// Size of a page in bytes, the same for all databases of a cluster. 4096.
    pub page_size: u32,
    /// So much memory, in bytes, may the sessions of all clients together use for pages that they have read, beyond a few
    /// for each. 64 MiB by default.
    pub cache_bytes: u64,
    /// The number of databases that stay open for SQL; beyond it the least recently used are closed. By default as many as fit into
    /// 128 MiB or a quarter of the node's memory. Never more than a fifth of the descriptor limit.
    pub max_open_databases: Option<usize>,
    /// Where the cluster is backed up all the time, by the node that leads; all nodes should have the same. Nowhere by default.
    pub backup: Option<Backup>,
    /// Threads that serve sockets, and run statements that take little. As many as there are processors by default.
    pub network_threads: usize,
    /// Origins whose web pages may use the HTTP APIs, such as `https://app.example`. None by default.
    pub allowed_origins: Vec<String>,
    /// Host names under which browsers may reach this node, in addition to IP addresses, `localhost` and the names of the
    /// cluster's members. Clients that are not browsers may use any name. None by default.
    pub allowed_hosts: Vec<String>,
    /// Accepted values of a JSON Web Token's `aud` claim. None by default, so a token that names an audience is rejected.
    pub jwt_audiences: Vec<String>,
    /// Certificate names that identify nodes. If the list is empty, which is the default, every trusted server certificate whose
    /// name is not a user's identifies a node.
    pub node_names: Vec<String>,
    /// A PEM file of revoked certificates, which is reloaded when it changes. None by default.
    pub revoked_certificates: Option<PathBuf>,
    /// Sets all internal size thresholds very low. For tests: results must not change.
    #[doc(hidden)]
    pub tiny_thresholds: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            latency: Duration::from_millis(10),
            failure_domain: 0,
            weight: 0,
            voters: VOTERS,
            standbys: STANDBYS,
            manage_roles: true,
            absence: Duration::from_secs(5),
            busy_timeout: Duration::from_secs(5),
            idle_transaction: Duration::from_secs(60),
            idle_writer: Duration::from_secs(10),
            read_lease: true,
            stale_idle: Duration::from_secs(30),
            max_message_bytes: 256 << 20,
            max_transaction_bytes: 512 << 20,
            max_value_bytes: None,
            max_statement_bytes: None,
            max_temporary_bytes: None,
            max_statement_time: None,
            log_bytes: 64 << 20,
            reader_log_bytes: 1 << 30,
            checkpoint_bytes: 8 << 20,
            changes_bytes: 1 << 30,
            changes_age: Duration::from_secs(7 * 24 * 60 * 60),
            reserve_bytes: 32 << 20,
            page_size: 4096,
            cache_bytes: 64 << 20,
            max_open_databases: None,
            backup: None,
            network_threads: std::thread::available_parallelism().map_or(2, usize::from),
            allowed_origins: Vec::new(),
            allowed_hosts: Vec::new(),
            jwt_audiences: Vec::new(),
            node_names: Vec::new(),
            revoked_certificates: None,
            tiny_thresholds: false,
        }
    }
}

impl Options {
    /// Time between two heartbeats of a leader.
    #[must_use]
    pub fn heartbeat(&self) -> Duration {
        self.latency.max(Duration::from_millis(1)) * 10
    }

    /// The least and the most time without a heartbeat before an election begins.
    #[must_use]
    pub fn election_timeout(&self) -> (Duration, Duration) {
        (self.heartbeat() * 4, self.heartbeat() * 8)
    }
}
