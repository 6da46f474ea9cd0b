//! `ferrolite serve`: runs a node until it receives a termination signal.

use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, FromArgMatches, ValueHint};
use ferrolite_node::{
    Certificates, Error, Listener, Node, NodeBuilder, Options, Refusal, WebhookConfig, backup,
};
use ferrolite_text::expand;

use super::encryption::{CipherArgs, KeyArgs};
use super::identity::{self, Identity};
use super::named::Named;
use super::notify;
use super::recorded::Arguments;
use crate::sys;

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  # a single local node, to which ferrolite shell connects by default
  ferrolite serve
  # the first node of a cluster; it leaves the cluster secret in /var/lib/ferrolite/secret
  ferrolite serve --address 10.0.0.1:9001 --data-dir /var/lib/ferrolite --bootstrap
  # a node that joins it with a copy of that file
  ferrolite serve --address 10.0.0.2:9001 --data-dir /var/lib/ferrolite --join 10.0.0.1:9001 --secret-file secret
  # a node of a three-node cluster; the nodes may start in any order
  ferrolite serve --id 1 --address db1:9001 --data-dir /var/lib/ferrolite --bootstrap --join db1:9001,db2:9001,db3:9001 --secret-file secret
  # a node behind a forwarded port
  ferrolite serve --id 2 --address example.com:19001 --listen 0.0.0.0:9001 --data-dir /var/lib/ferrolite --secret-file secret

Without --id, --join and --config, the node creates its own cluster. With any of them, --address and --data-dir are required. \
A node that other machines can reach needs a cluster secret, certificates or --insecure.

A node that restarts on the same data directory needs neither --id, --bootstrap, --join nor the secret. If the addresses of all nodes \
have changed, start one node with --join and the new addresses of the others.

The options that ferrolite settings lists belong to the cluster. A node inherits them, and exits with status 2 if it lacks the \
cluster's --backup, --backup-key or --cdc-config.

On SIGTERM or Ctrl-C, the node transfers leadership, checkpoints its databases and exits with status 0. Status 2 means
a wrong configuration, and 3 an unusable data directory. Restarting helps only after status 1.")]
pub(crate) struct ServeArgs {
    // First, because each of the other fields takes its option out of the matches.
    #[command(flatten)]
    named: Named,
    /// Settings file of `name = value` lines, named like these options without the leading dashes. Command-line options
    /// take precedence
    #[arg(long, value_name = "FILE", value_parser = super::path(), requires_all = identity::REQUIRED)]
    config: Option<PathBuf>,
    #[command(flatten)]
    identity: Identity,
    /// Listen address, if different from --address (for NAT, containers and tunnels); may be repeated. unix:PATH is a
    /// Unix socket with mode 0660, @NAME is an abstract Unix socket, and systemd selects socket activation
    #[arg(long, value_name = "HOST:PORT|unix:PATH|@NAME|systemd", value_parser = listen_address)]
    listen: Vec<String>,
    /// Additional listen address for HTTP, which the main addresses also serve; may be repeated
    #[arg(long, value_name = "HOST:PORT|unix:PATH|@NAME", value_parser = listen_address)]
    http: Vec<String>,
    /// Disable HTTP, including health checks, metrics and the status page
    #[arg(long, conflicts_with = "http")]
    no_http: bool,
    /// File with the cluster secret (see `ferrolite secret`), or with an invitation; FERROLITE_SECRET can have the string instead. It
    /// enables TLS and admits the node, which does not need it afterwards
    #[arg(long, value_name = "FILE", value_parser = super::path(), conflicts_with_all = ["tls_cert", "no_tls"])]
    secret_file: Option<PathBuf>,
    /// Listen on a network address without a secret or certificates. Everyone who can reach the node can then get all data
    #[arg(long)]
    insecure: bool,
    /// Node certificate, in PEM format (see `ferrolite certificate`). Enables TLS and rejects plaintext connections
    /// except on unix:PATH. The TLS files are reloaded when they change
    #[arg(long, value_name = "FILE", value_parser = super::path(), requires_all = ["tls_key", "tls_ca"])]
    tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert, in PEM format
    #[arg(long, value_name = "FILE", value_parser = super::path(), requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Trusted certificates, in PEM format: a CA certificate, or those of the nodes and clients
    #[arg(long, value_name = "FILE", value_parser = super::path(), requires = "tls_cert")]
    tls_ca: Option<PathBuf>,
    /// Also accept plaintext connections, and use plaintext with nodes that have no secret or certificate yet. Use only while
    /// enabling TLS with a rolling restart
    #[arg(long)]
    tls_optional: bool,
    /// Certificate names that identify nodes; other certificates are clients [default: the trusted server certificates
    /// that cover a member's address]
    #[arg(
        long,
        value_name = "NAME,…",
        value_delimiter = ',',
        requires = "tls_cert"
    )]
    tls_node_names: Vec<String>,
    /// Revoked certificates, in PEM format. The file is reloaded when it changes
    #[arg(long, value_name = "FILE", value_parser = super::path(), requires = "tls_cert")]
    tls_revoked: Option<PathBuf>,
    /// Confirm that the node no longer uses TLS. Otherwise a node that had TLS refuses to start without it
    #[arg(long, conflicts_with_all = ["tls_cert", "tls_key", "tls_ca", "tls_optional", "tls_node_names", "tls_revoked"])]
    no_tls: bool,
    #[command(flatten)]
    key: KeyArgs,
    #[command(flatten)]
    cipher: CipherArgs,
    /// Accepted value of a JSON Web Token's `aud` claim; may be repeated [default: tokens that name an audience are
    /// rejected]
    #[arg(long, value_name = "AUDIENCE")]
    jwt_audience: Vec<String>,
    /// Origins whose web pages may use the HTTP APIs, such as https://app.example
    #[arg(long, value_name = "ORIGIN,…", value_delimiter = ',')]
    #[allow(rustdoc::bare_urls, reason = "this is help text")]
    allow_origin: Vec<String>,
    /// Host names under which browsers may reach this node, in addition to IP addresses, localhost and the members' names
    #[arg(long, value_name = "HOST,…", value_delimiter = ',')]
    allow_host: Vec<String>,
    #[command(flatten)]
    compatibility: super::compatibility::CompatibilityArgs,
    /// One-way network latency between nodes, in milliseconds. The heartbeat interval is 10 times this value, and the
    /// election timeout 40 to 80 times
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    latency_ms: u64,
    /// Failure domain; use the same number for nodes that may fail together
    #[arg(long, value_name = "N", default_value_t = 0)]
    failure_domain: u64,
    /// Election weight; the node with the lowest weight is preferred as leader
    #[arg(long, value_name = "N", default_value_t = 0)]
    weight: u32,
    /// As the leader, transfer leadership to a healthy voter with a lower --weight
    #[arg(long)]
    yield_leadership: bool,
    /// Target number of voters; use an odd number
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    voters: u8,
    /// Target number of standbys, which replicate all data and can replace a voter immediately
    #[arg(long, value_name = "N", default_value_t = 3)]
    standbys: u8,
    /// Disable automatic role management, for clients that assign roles, such as
    /// go-dqlite's app package
    #[arg(long, conflicts_with_all = ["voters", "standbys"])]
    no_role_management: bool,
    /// Time that a writer waits for the write lock before SQLITE_BUSY, in milliseconds
    #[arg(long, value_name = "N", default_value_t = 5000)]
    busy_timeout_ms: u64,
    /// Idle timeout of an open transaction, in milliseconds; on expiry the connection is closed and the transaction
    /// rolled back. 0 disables it
    #[arg(long, value_name = "N", default_value_t = 60_000)]
    idle_transaction_ms: u64,
    /// Idle timeout of a transaction that blocks other writers, in milliseconds; on expiry the connection is closed and
    /// the transaction rolled back. 0 disables it
    #[arg(long, value_name = "N", default_value_t = 10_000)]
    idle_writer_ms: u64,
    /// Serve reads under a leader lease, without a round trip to a quorum. Use it only if no machine's clock can stand still, as that
    /// of a paused virtual machine does
    #[arg(long, env = "FERROLITE_READ_LEASE")]
    read_lease: bool,
    /// Confirm reads with a quorum, which is the default
    #[arg(long)]
    no_read_lease: bool,
    /// Idle time after which the node closes a database that no client uses, in milliseconds
    #[arg(long, value_name = "N", default_value_t = 30_000)]
    stale_idle_ms: u64,
    /// Memory limit of the node, in MiB; requests that do not fit are refused [default: the lowest of the machine's
    /// memory, the cgroup's limit, and ulimit -d and -v]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(64..=1 << 30))]
    memory_mib: Option<u64>,
    /// Page cache size shared by all sessions, in MiB; each session also keeps a few pages of its own [default: 64, at
    /// most 1/8 of the node's memory]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    cache_mib: Option<u64>,
    /// Maximum number of open databases; the least recently used are closed first [default: 409, fewer with little
    /// memory or few file descriptors]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    max_open_databases: Option<u16>,
    /// Maximum size of the pages that one transaction changes, in MiB
    #[arg(long, value_name = "N", default_value_t = 512, value_parser = clap::value_parser!(u64).range(1..=65_536))]
    max_transaction_mib: u64,
    /// Maximum size of a string or blob, in MiB [default: 1/16 of the node's memory, from 16 MiB to 1 GB]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=954))]
    max_value_mib: Option<u64>,
    /// Maximum memory of one statement, in MiB [default: 1/3 of the node's memory, at least 96]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(8..=1 << 30))]
    max_statement_mib: Option<u64>,
    /// Maximum total size of the temporary files of all statements, in MiB [default: half of the node's memory or four
    /// times the database size, whichever is larger]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1 << 30))]
    max_temporary_mib: Option<u64>,
    /// Statement timeout, in milliseconds. 0 disables it
    #[arg(long, value_name = "N", default_value_t = 0)]
    max_statement_ms: u64,
    /// Log statements that take at least this long, without their values, in milliseconds. 0 disables it
    #[arg(
        long,
        value_name = "N",
        default_value_t = 0,
        env = "FERROLITE_SLOW_STATEMENT_MS"
    )]
    slow_statement_ms: u64,
    /// Set all internal size thresholds very low, for tests
    #[arg(long, hide = true, env = "FERROLITE_TINY_THRESHOLDS")]
    tiny_thresholds: bool,
    /// Switch routes of statements off, for benchmarks
    #[arg(long, hide = true, env = "FERROLITE_DISABLED_ROUTES", value_delimiter = ',',
        value_parser = ["shape", "batch", "group", "inline", "light-time"])]
    disabled_routes: Vec<String>,
    /// Log retention for lagging nodes, in MiB; a checkpoint is due after one eighth of this size
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=65_536))]
    log_mib: u64,
    /// Maximum log size retained for a long-running reader, in MiB; beyond it the reader must restart its transaction
    #[arg(long, value_name = "N", default_value_t = 1024, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    reader_log_mib: u64,
    /// Change retention for change data capture, in MiB; the oldest changes are deleted first
    #[arg(long, value_name = "N", default_value_t = 1024, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    changes_mib: u64,
    /// Change retention for change data capture, in hours
    #[arg(long, value_name = "N", default_value_t = 168, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    changes_hours: u64,
    /// Destination of rqlite-compatible change events: a webhook URL, stdout, or an rqlite CDC settings file
    #[arg(long, value_name = "URL|stdout|FILE", value_hint = ValueHint::AnyPath)]
    cdc_config: Option<String>,
    /// Disk space to keep free, in MiB, capped at a quarter of the file system; below it writes are rejected
    #[arg(long, value_name = "N", default_value_t = 32)]
    min_free_mib: u64,
    /// Continuous backup location: s3://BUCKET/PATH, file:///PATH, a directory, or a backup settings file (rqlite's
    /// format is accepted). The leader writes the backup
    #[arg(long, value_name = "LOCATION", value_hint = ValueHint::AnyPath)]
    backup: Option<String>,
    /// Maximum delay before a write is backed up, in milliseconds [default: 10000, unless the backup settings file sets
    /// it]
    #[arg(long, value_name = "N", requires = "backup", value_parser = clap::value_parser!(u64).range(100..=86_400_000))]
    backup_delay_ms: Option<u64>,
    /// Key file for backup encryption
    #[arg(long, value_name = "FILE", value_parser = super::path(), requires = "backup")]
    backup_key: Option<PathBuf>,
    /// Backup retention period, such as 30d or 12h; older objects are deleted unless newer restore points need them
    #[arg(long, value_name = "TIME", requires = "backup", value_parser = backup::duration)]
    keep: Option<Duration>,
    /// Allow a backup without --backup-key although the data directory is encrypted
    #[arg(long, requires = "backup", conflicts_with = "backup_key")]
    backup_plaintext: bool,
    /// Confirm that the node has no backup. The cluster's backup ends once all nodes were started with this option
    #[arg(long, conflicts_with_all = ["backup", "backup_delay_ms", "backup_key", "keep"])]
    no_backup: bool,
    /// Confirm that this node's value of a cluster setting such as backup-key, or its lack of one, is meant to replace the
    /// cluster's. That happens once all nodes were started with it
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    change_setting: Vec<String>,
    /// Log level: error, warn, info, debug or trace; may be set per module, as in info,ferrolite_node::peers=debug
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

    fn secret_in_file(&self) -> Result<Option<String>, Error> {
        let read = |path: &PathBuf| {
            ferrolite_text::read(path)
                .map_err(|error| Error::Setting(format!("cannot read {}: {error}", path.display())))
        };
        self.secret_file.as_ref().map(read).transpose()
    }

    /// Applies everything but the identity, the main listeners and the [`options`](Self::options).
    fn configure(&self, builder: NodeBuilder) -> Result<NodeBuilder, Error> {
        let mut builder = builder.http(listeners_of(&self.http)?);
        if let Some(certificates) = self.certificates() {
            builder = builder.certificates(certificates);
        }
        if let Some(key) = self.key.source() {
            builder = builder.encryption_key(key);
        }
        if let Some(cipher) = self.cipher.encryption_cipher {
            builder = builder.encryption_cipher(cipher);
        }
        if self.no_http {
            builder = builder.without_http();
        }
        if self.backup_plaintext {
            builder = builder.backup_plaintext();
        }
        builder = builder
            .named_options(&self.named.0)
            .named_options(self.no_read_lease.then_some("read-lease"));
        builder = self
            .change_setting
            .iter()
            .fold(builder, NodeBuilder::change_setting);
        if let Some(secret) = self.secret_in_file()? {
            builder = builder.secret(secret);
        }
        if self.insecure {
            builder = builder.insecure();
        }
        if self.tls_optional {
            builder = builder.tls_optional();
        }
        if let Some(config) = &self.cdc_config {
            builder = builder.post_changes(WebhookConfig::read(config)?);
        }
        Ok(with_login(self.record(builder)))
    }

    /// Passes the TLS, backup and webhook options to the node, which records them for `recover` and for its next start.
    fn record(&self, mut builder: NodeBuilder) -> NodeBuilder {
        let names = &self.tls_node_names;
        let tls = Arguments::default()
            .path("--tls-cert", self.tls_cert.as_deref())
            .path("--tls-key", self.tls_key.as_deref())
            .path("--tls-ca", self.tls_ca.as_deref())
            .flag("--tls-optional", self.tls_optional)
            .value(
                "--tls-node-names",
                (!names.is_empty()).then(|| names.join(",")),
            )
            .path("--tls-revoked", self.tls_revoked.as_deref());
        let backup = Arguments::default()
            .location("--backup", self.backup.as_deref())
            .value("--backup-delay-ms", self.backup_delay_ms)
            .path("--backup-key", self.backup_key.as_deref())
            .flag("--backup-plaintext", self.backup_plaintext)
            .value("--keep", self.keep.map(backup::duration_text));
        if self.no_tls {
            builder = builder.without_tls();
        }
        if self.no_backup {
            builder = builder.without_backup();
        }
        let webhook = match self.cdc_config.as_deref() {
            // Even its path may be a secret.
            Some(url) if url.contains("://") => {
                Arguments::default().value("--cdc-config", Some("URL"))
            }
            Some("stdout") => Arguments::default().value("--cdc-config", Some("stdout")),
            file => Arguments::default().location("--cdc-config", file),
        };
        builder.recorded_arguments(tls.0, backup.0, webhook.0)
    }

    fn options(&self) -> Result<Options, Error> {
        let mut options = Options::default();
        options.backup = self.backup()?;
        options.latency = Duration::from_millis(self.latency_ms);
        options.failure_domain = self.failure_domain;
        options.weight = self.weight;
        options.yield_leadership = self.yield_leadership;
        options.voters = self.voters.into();
        options.standbys = self.standbys.into();
        options.manage_roles = !self.no_role_management;
        options.busy_timeout = Duration::from_millis(self.busy_timeout_ms);
        options.idle_transaction = Duration::from_millis(self.idle_transaction_ms);
        options.idle_writer = Duration::from_millis(self.idle_writer_ms);
        options.read_lease = self.read_lease && !self.no_read_lease;
        options.stale_idle = Duration::from_millis(self.stale_idle_ms);
        options.memory_bytes = self.memory_mib.map(|mib| mib << 20);
        if let Some(mib) = self.cache_mib {
            (options.cache_bytes, options.is_cache_exact) = (mib << 20, true);
        }
        options.max_open_databases = self.max_open_databases.map(usize::from);
        options.max_transaction_bytes = self.max_transaction_mib << 20;
        options.max_value_bytes = self.max_value_mib.map(|mib| mib << 20);
        options.max_statement_bytes = self.max_statement_mib.map(|mib| mib << 20);
        options.max_temporary_bytes = self.max_temporary_mib.map(|mib| mib << 20);
        options.max_statement_time =
            (self.max_statement_ms > 0).then(|| Duration::from_millis(self.max_statement_ms));
        options.slow_statement_time =
            (self.slow_statement_ms > 0).then(|| Duration::from_millis(self.slow_statement_ms));
        options.tiny_thresholds = self.tiny_thresholds;
        options.disabled_routes.clone_from(&self.disabled_routes);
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
        self.compatibility.apply(&mut options);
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

/// Applies options of `ferrolite serve`, other than those of the identity, to a node that another program embeds.
///
/// # Errors
/// Returns [`Error::Options`] if an option is unknown or invalid, and the errors of its listeners and files.
pub fn configure_embedded(
    builder: NodeBuilder,
    options: Vec<OsString>,
) -> Result<NodeBuilder, Error> {
    let command = ServeArgs::augment_args(clap::Command::new("serve").no_binary_name(true));
    let parsed = command.try_get_matches_from(options);
    let args = parsed.and_then(|matches| ServeArgs::from_arg_matches(&matches));
    let args = args.map_err(|error| {
        let report = error.to_string();
        let lines = report.trim_start_matches("error: ").lines();
        let reason =
            lines.take_while(|it| !it.starts_with("Usage:") && !it.starts_with("For more"));
        Error::Options(
            reason
                .flat_map(str::split_whitespace)
                .collect::<Vec<_>>()
                .join(" "),
        )
    })?;
    args.configure(
        builder
            .options(args.options()?)
            .listen(listeners_of(&args.listen)?),
    )
}

/// The `--listen` value that selects systemd socket activation.
const SYSTEMD: &str = "systemd";

/// Validates a listen address.
fn listen_address(text: &str) -> Result<String, String> {
    if let Some(path) = text.strip_prefix("unix:").filter(|path| !path.is_empty()) {
        return Ok(format!("unix:{}", expand::home_in(path)?));
    }
    if text.starts_with('@') || text == SYSTEMD {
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
                "systemd passed no socket to this process: start the service's .socket unit, or omit --listen \
                 systemd"
                    .to_owned(),
            ));
        }
        listeners.extend(given);
    }
    Ok(listeners)
}

/// The exit status after a refusal of the data directory.
const EXIT_DATA: u8 = 3;
/// How long a node that has halted may take to stop.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) async fn run(args: ServeArgs) -> ExitCode {
    let key = args.key.clone();
    let Err(error) = serve(args).await else {
        return ExitCode::SUCCESS;
    };
    super::print_error(format_args!(
        "ferrolite serve: {}",
        super::recover::with_key(&error.to_string(), &key)
    ));
    // The systemd unit restarts the node only after the last of these.
    match error.refusal() {
        Some(Refusal::Configuration) => ExitCode::from(super::EXIT_USAGE),
        Some(Refusal::Data) => ExitCode::from(EXIT_DATA),
        None => ExitCode::FAILURE,
    }
}

fn secret_in_variable() -> Option<String> {
    std::env::var("FERROLITE_SECRET")
        .ok()
        .filter(|text| !text.is_empty())
}

/// Runs `ferrolite secret`.
pub(crate) fn print_secret() -> ExitCode {
    // Some file systems have no modes.
    if let Err(error) = sys::restrict_output() {
        super::print_error(format_args!(
            "ferrolite secret: warning: other users may be able to read the file: {error}"
        ));
    }
    let printed = ferrolite_node::new_secret().map(|it| writeln!(std::io::stdout(), "{it}"));
    match printed.and_then(|it| it.map_err(super::io_error("writing to standard output"))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => super::fail("secret", error),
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
    super::log_to_stderr(&args.log_level)?;
    let secret = args.secret_in_file().ok().flatten();
    let names_servers = secret
        .or_else(secret_in_variable)
        .is_some_and(|it| it.contains('@'));
    args.identity
        .check(&args.key, args.config.is_some(), names_servers)
        .map_err(|error| Error::Options(error.to_string()))?;
    // The directory for temporary files may be in the data directory.
    ferrolite_node::check_engine()?;
    if let Some(file) = &args.config {
        log::info!(file:% = file.display(); "loaded the settings file");
    }
    let directory = args.identity.directory();
    if expand::below_home(directory).is_some() {
        let directory = directory.display();
        log::warn!(
            "the data is in ./{directory}, not in the home directory; stop the node and move it"
        );
    }
    let signals = super::io_error("waiting for signals");
    let mut terminate = sys::terminate_signal().map_err(signals)?;
    let mut interrupt = sys::interrupt_signal().map_err(signals)?;
    // SIGHUP never ends the process: service managers send it to request a reload, and terminals send it when they
    // close.
    let mut hangup = sys::hangup_signal().map_err(signals)?;
    let no_temporary = super::io_error("creating a directory for temporary files");
    sys::restrict_umask();
    super::temporary::replace_missing(directory).map_err(no_temporary)?;
    let listeners = listeners_of(&args.listen)?;
    let listen_addresses: Vec<String> =
        listeners.iter().map(|on| on.address().to_owned()).collect();
    if args.voters.is_multiple_of(2) {
        log::warn!(
            "--voters {} is an even number: the cluster tolerates no more failures than with {}; use an odd number",
            args.voters,
            args.voters - 1
        );
    }
    let mut options = args.options()?;
    options.is_whole_process = true;
    let builder = secret_in_variable()
        .into_iter()
        .fold(args.identity.builder(), NodeBuilder::secret);
    let builder = args.configure(builder.options(options).listen(listeners))?;
    // Machines are provisioned one after another, so neither `systemctl start` nor the boot may wait for the other nodes.
    let waits = |node: &Node| notify::ready(&state_of(node, &[]));
    let node = tokio::select! {
        started = builder.start_and_report(waits) => started?,
        _ = terminate.recv() => return Ok(()),
        _ = interrupt.recv() => return Ok(()),
    };
    // They have been logged, but must stand out at any log level.
    for warning in node.missing_settings() {
        super::print_error(format_args!("ferrolite serve: warning: {warning}"));
    }
    let state = state_of(&node, &listen_addresses);
    // Standard output may be the same blocked pipe as standard error.
    let line = state.clone();
    let (said, saying) = tokio::sync::oneshot::channel();
    if std::thread::Builder::new()
        .spawn(move || said.send(say_ready(&line)))
        .is_err()
    {
        say_ready(&state).ok();
    }
    if let Ok(Ok(Err(source))) = tokio::time::timeout(Duration::from_secs(2), saying).await {
        return Err(super::io_error("writing to standard output")(source));
    }
    notify::ready(&state);
    if args.identity.is_single_node() {
        let directory_has_key = ferrolite_node::recovery::has_node_key(directory);
        let (directory, address) = (directory.display(), node.address());
        let tls = args
            .tls_ca
            .as_ref()
            .map(|ca| format!(" --tls-ca {}", ca.display()));
        let token = || {
            directory_has_key
                .then(|| ", and a client string or the secret in FERROLITE_TOKEN".to_owned())
        };
        let tls = tls.or_else(token).unwrap_or_default();
        log::info!(
            "the data is in {directory}; connect with: ferrolite shell --servers {address}{tls}"
        );
    }
    let reloading = async {
        while hangup.recv().await.is_some() {
            log::info!("SIGHUP: reloading TLS certificates, if configured");
            node.reload_certificates();
            if let Err(error) = node.reload_encryption_key().await {
                log::error!(error:%; "cannot reload the encryption key; keep the previous one");
            }
        }
        std::future::pending::<()>().await;
    };
    let (mut outcome, mut failure) = (Ok(()), None);
    tokio::select! {
        () = reloading => {}
        _ = terminate.recv() => log::info!("SIGTERM: stopping"),
        _ = interrupt.recv() => log::info!("interrupted: stopping"),
        _ = node.failed() => failure = node.check_running().err(),
        removed = node.removed() => outcome = removed,
    }
    notify::stopping("transferring leadership and checkpointing the databases");
    // The failure may have left a thread blocked for good.
    let overdue = async {
        let Some(failure) = failure else {
            return std::future::pending().await;
        };
        tokio::time::sleep(EXIT_TIMEOUT).await;
        failure
    };
    // A second signal skips the graceful shutdown. The next start recovers.
    tokio::select! {
        stopped = node.shutdown() => return stopped.and(outcome),
        failure = overdue => return Err(failure),
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    log::warn!("second signal: stopping at once, without waiting for requests or queued writes");
    Ok(())
}

/// Describes the node's state once it accepts connections.
fn state_of(node: &Node, listen_addresses: &[String]) -> String {
    let mut state = match node.leader() {
        Some((id, _)) if id == node.id() => "is the leader".to_owned(),
        Some((id, address)) if node.is_member() => {
            format!("is a follower of node {id} at {address}")
        }
        None if node.is_member() => "is waiting for a leader".to_owned(),
        _ => "is waiting to be added to a cluster".to_owned(),
    };
    if !listen_addresses.is_empty() {
        state = format!("{state}, listening on {}", listen_addresses.join(" and "));
    }
    format!("node {} on {} {state}", node.id(), node.address())
}

fn say_ready(state: &str) -> std::io::Result<()> {
    ferrolite_node::LogQueue::drain();
    let mut out = std::io::stdout().lock();
    writeln!(out, "ready: {state}")?;
    out.flush()
}
