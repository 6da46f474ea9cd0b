//! `ferrolite cluster`: cluster membership, roles and leadership.
//!
//! Requests go to the leader, except those for a node's own metadata. A node is identified by its id or its address.

use std::time::{Duration, Instant};

use clap::{Args, Subcommand, ValueEnum};
use ferrolite_client::users::is_internal;
use ferrolite_client::{Builder, Client, DatabaseInfo, Leader, NodeInfo, Role};
use serde_json::{Value as Json, json};
use tokio::time::timeout;

use crate::error::{Error, Result};
use crate::interrupt::interruptible;
use crate::probe;
use crate::report::{Report, ReportFormat};
use crate::servers::{Servers, parse_address};

/// The timeout for requests that only Ferrolite nodes respond to.
pub const EXTENSION_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for connecting to a node that has just been added.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The arguments of `ferrolite cluster`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite cluster list --servers db1:9001
  ferrolite cluster invite --minutes 10
  ferrolite cluster add 4 db4:9001 --role voter
  ferrolite cluster assign 4 standby
  ferrolite cluster transfer db2:9001
  ferrolite cluster list --format json | jq '.[] | select(.leader).address'

A voter replicates the data and counts toward the quorum. A standby replicates the data but does not vote. A spare \
does neither.")]
pub struct ClusterArgs {
    /// What to do.
    #[command(subcommand)]
    pub command: ClusterCommand,
}

/// What every cluster command takes.
#[derive(Debug, Clone, Args)]
pub struct Common {
    /// Where the cluster is.
    #[command(flatten)]
    pub servers: Servers,
    /// Output format
    #[arg(long, value_enum, default_value_t)]
    pub format: ReportFormat,
}

/// The commands of `ferrolite cluster`.
#[derive(Debug, Clone, Subcommand)]
pub enum ClusterCommand {
    /// List the nodes and their roles
    List {
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Show the current leader
    Leader {
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Add a running node that is waiting to join
    Add {
        /// Node ID, as passed to `serve --id`
        id: u64,
        /// Address at which the other nodes reach the node, as HOST:PORT
        #[arg(value_parser = parse_address)]
        address: String,
        /// Initial role
        #[arg(long, value_enum, default_value_t = RoleName::Spare)]
        role: RoleName,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Remove a node
    Remove {
        /// Node ID or address
        node: String,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
        /// Proceed even if the cluster then has no quorum until unreachable voters return
        #[arg(long)]
        force: bool,
    },
    /// Assign a role to a node
    Assign {
        /// Node ID or address
        node: String,
        /// New role
        #[arg(value_enum)]
        role: RoleName,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
        /// Proceed even if the cluster then has no quorum until unreachable voters return
        #[arg(long)]
        force: bool,
    },
    /// Transfer leadership to a voter
    Transfer {
        /// Node ID or address
        node: String,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Show the failure domain and weight of one node or of all nodes
    Describe {
        /// Node ID or address
        node: Option<String>,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Set a node's weight; among equal candidates the lowest weight is promoted first
    Weight {
        /// Node ID or address
        node: String,
        /// New weight
        weight: u64,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// The commands for clusters with TLS.
    #[command(flatten)]
    Trust(crate::trust::TrustCommand),
    /// Declare that this cluster replaces another one, so that running clients and proxies move to it
    SuccessorOf {
        /// ID of the old cluster, from `recover`, `restore --list` or the error of a client
        #[arg(value_parser = parse_cluster)]
        cluster: u128,
        /// Withdraw the declaration; clients that have moved stay
        #[arg(long)]
        undo: bool,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
}

/// Clients know only a short form of the ID.
fn parse_cluster(text: &str) -> std::result::Result<u128, &'static str> {
    let cluster = u128::from_str_radix(text, 16).ok();
    let cluster = cluster.filter(|it| *it != 0 && matches!(text.len(), 16 | 32));
    cluster.ok_or("expected a cluster ID of 16 or 32 hexadecimal digits")
}

/// A role as given on the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum RoleName {
    /// Replicates and votes
    Voter,
    /// Replicates but does not vote
    Standby,
    /// Neither replicates nor votes
    Spare,
}

impl From<RoleName> for Role {
    fn from(name: RoleName) -> Self {
        match name {
            RoleName::Voter => Self::Voter,
            RoleName::Standby => Self::Standby,
            RoleName::Spare => Self::Spare,
        }
    }
}

impl ClusterCommand {
    fn common(&self) -> &Common {
        match self {
            Self::List { common }
            | Self::Leader { common }
            | Self::Add { common, .. }
            | Self::Remove { common, .. }
            | Self::Assign { common, .. }
            | Self::Transfer { common, .. }
            | Self::Describe { common, .. }
            | Self::Weight { common, .. }
            | Self::SuccessorOf { common, .. } => common,
            Self::Trust(command) => command.common(),
        }
    }
}

/// Runs a subcommand of `ferrolite cluster`.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request, or if the node does not exist.
pub async fn run(args: ClusterArgs) -> Result<()> {
    interruptible(execute(args.command)).await
}

async fn execute(command: ClusterCommand) -> Result<()> {
    let Common { servers, format } = command.common().clone();
    if matches!(command, ClusterCommand::List { .. }) {
        return list(&servers, format).await;
    }
    let client = connect(&servers).await?;
    let report = match command {
        // Already handled above.
        ClusterCommand::List { .. } => nodes_report(&client).await?,
        ClusterCommand::Trust(command) => return command.execute(&client).await,
        ClusterCommand::Leader { .. } => {
            let leader = leader(&client).await?;
            let mut report = Report::new(&["id", "address"]);
            report.push(vec![json!(leader.id), json!(leader.address)]);
            report
        }
        ClusterCommand::Add {
            id, address, role, ..
        } => {
            let failed = Error::client(format!("cannot add node {id} ({address})"));
            client.add(id, &address).await.map_err(failed)?;
            // Only a warning: the node may start later, or be reachable only from other nodes. Usually, however, the
            // address is wrong.
            if !matches!(
                timeout(PROBE_TIMEOUT, client.node(&address)).await,
                Ok(Ok(_))
            ) {
                eprintln!("-- {address} is not reachable yet: start node {id} there");
            }
            if role != RoleName::Spare {
                assign(&client, id, role.into(), false).await?;
            }
            node_report(&client, id).await?
        }
        ClusterCommand::Assign {
            node, role, force, ..
        } => {
            let id = find(&client, &node).await?.id;
            assign(&client, id, role.into(), force).await?;
            node_report(&client, id).await?
        }
        ClusterCommand::Remove { node, force, .. } => {
            let id = find(&client, &node).await?.id;
            let removed = match force {
                true => client.force_remove(id).await,
                false => client.remove(id).await,
            };
            // A leader that removes itself may stop before it responds. The next leader then no longer lists the node.
            let is_gone =
                removed.is_err() && nodes(&client).await?.iter().all(|node| node.id != id);
            if !is_gone {
                removed.map_err(Error::client(format!("cannot remove node {node}")))?;
            }
            nodes_report(&client).await?
        }
        ClusterCommand::Transfer { node, .. } => {
            let id = find(&client, &node).await?.id;
            let failed = Error::client(format!("cannot transfer leadership to node {node}"));
            client.transfer(id).await.map_err(failed)?;
            node_report(&client, id).await?
        }
        ClusterCommand::Describe { node, .. } => {
            let nodes = match node {
                Some(node) => vec![find(&client, &node).await?],
                None => nodes(&client).await?,
            };
            describe(&client, &nodes).await
        }
        ClusterCommand::Weight { node, weight, .. } => {
            let node = find(&client, &node).await?;
            let failed = Error::client(format!("cannot set the weight of node {}", node.id));
            client
                .set_weight(&node.address, weight)
                .await
                .map_err(failed)?;
            describe(&client, &[node]).await
        }
        ClusterCommand::SuccessorOf { cluster, undo, .. } => {
            let failed = Error::client("cannot change the cluster's predecessors");
            client
                .set_successor_of(cluster, !undo)
                .await
                .map_err(failed)?;
            nodes_report(&client).await?
        }
    };
    report.print(format)
}

/// Lists the nodes as known to the leader or, if there is none, to the nodes that respond.
async fn list(servers: &Servers, format: ReportFormat) -> Result<()> {
    let started = Instant::now();
    let probe = probe::run(servers, false).await?;
    let nodes = probe
        .answers
        .iter()
        .filter_map(|answer| answer.member.clone());
    let nodes: Vec<NodeInfo> = nodes.collect();
    if nodes.is_empty() {
        let said = probe.answers.iter().filter_map(|answer| {
            let error = answer.result.as_ref().err()?;
            Some(format!("{}: {error}", answer.address))
        });
        let source = ferrolite_client::Error::NoServer {
            waited: started.elapsed(),
            attempts: said.collect(),
        };
        return Err(Error::client("cannot list the nodes")(source));
    }
    let mut report = rows_of(&nodes, probe.leader.as_ref());
    // Only a node's status has this setting, and dqlite does not respond to that request.
    if nodes.iter().any(|node| node.role == Role::Standby) {
        let answers = probe::run(servers, true).await?.answers;
        let non_voters = answers.iter().filter(|answer| answer.is_non_voter());
        let non_voters: Vec<u64> = non_voters.filter_map(|answer| answer.id()).collect();
        if !non_voters.is_empty() {
            let values = nodes
                .iter()
                .map(|node| json!(non_voters.contains(&node.id)));
            report.add_column("non_voter", values);
        }
    }
    report.print(format)?;
    match probe.leader {
        Some(_) => Ok(()),
        None => Err(Error::Leaderless),
    }
}

/// Connects a client for requests that need no database.
///
/// # Errors
/// Fails if no leader is found.
pub async fn connect(servers: &Servers) -> Result<Client> {
    connect_with(servers.builder()?.retry_deadline(Duration::from_secs(10))).await
}

/// Connects a client with these settings.
pub(crate) async fn connect_with(builder: Builder) -> Result<Client> {
    let connected = builder.connect().await;
    connected.map_err(Error::client("cannot connect"))
}

/// Lists the databases of the cluster. dqlite does not respond to this request, so it also detects whether the server
/// is Ferrolite.
///
/// # Errors
/// Fails if the leader is unreachable or does not support the request.
pub async fn databases(client: &Client) -> Result<Vec<DatabaseInfo>> {
    listed(client.databases()).await
}

/// Looks up one database, in time that does not depend on the others. Like [`databases`], it detects dqlite.
///
/// # Errors
/// Fails if the leader is unreachable or does not support the request.
pub async fn database(client: &Client, name: &str) -> Result<Option<DatabaseInfo>> {
    let found = async {
        // Summaries omit the system databases. Their request fails on an invalid name, and on a node of 0.3.0.
        match client.database_summaries(name).await {
            Ok(found) if !is_internal(name) => {
                let found = found.into_iter().map(|it| DatabaseInfo {
                    name: it.name,
                    size_bytes: it.size_bytes,
                });
                Ok(found.collect())
            }
            Err(error) if error.server_code().is_none() => Err(error),
            _ => client.databases().await,
        }
    };
    Ok(listed(found).await?.into_iter().find(|it| it.name == name))
}

async fn listed(
    request: impl Future<Output = ferrolite_client::Result<Vec<DatabaseInfo>>>,
) -> Result<Vec<DatabaseInfo>> {
    match timeout(EXTENSION_TIMEOUT, request).await {
        Ok(listed) => listed.map_err(Error::client("cannot list the databases")),
        Err(_) => Err(Error::advised(
            "the leader did not respond to the request to list databases",
            "listing, importing and exporting databases require Ferrolite nodes; dqlite does not support them",
        )),
    }
}

/// Returns the current leader.
///
/// # Errors
/// Fails if there is no leader or it is unreachable.
pub async fn leader(client: &Client) -> Result<Leader> {
    client
        .leader()
        .await
        .map_err(Error::client("cannot determine the leader"))
}

/// Returns the nodes, sorted by id.
///
/// # Errors
/// Fails if the leader is unreachable.
pub async fn nodes(client: &Client) -> Result<Vec<NodeInfo>> {
    let mut nodes = client
        .cluster()
        .await
        .map_err(Error::client("cannot list the nodes"))?;
    nodes.sort_by_key(|node| node.id);
    Ok(nodes)
}

/// The nodes as a table.
///
/// # Errors
/// Same as [`nodes`].
pub async fn nodes_report(client: &Client) -> Result<Report> {
    let nodes = nodes(client).await?;
    let leader = leader(client).await?;
    Ok(rows_of(&nodes, Some(&leader)))
}

async fn node_report(client: &Client, id: u64) -> Result<Report> {
    let mut nodes = nodes(client).await?;
    nodes.retain(|node| node.id == id);
    let leader = leader(client).await?;
    Ok(rows_of(&nodes, Some(&leader)))
}

fn rows_of(nodes: &[NodeInfo], leader: Option<&Leader>) -> Report {
    let mut report = Report::new(&["id", "address", "role", "leader"]);
    for node in nodes {
        report.push(vec![
            json!(node.id),
            json!(node.address),
            json!(node.role.name()),
            json!(leader.is_some_and(|leader| leader.id == node.id)),
        ]);
    }
    report
}

async fn assign(client: &Client, id: u64, role: Role, is_forced: bool) -> Result<()> {
    let failed = Error::client(format!("cannot make node {id} a {role}"));
    let assigned = match is_forced {
        true => client.force_assign(id, role).await,
        false => client.assign(id, role).await,
    };
    assigned.map_err(failed)
}

/// Finds the node with this id or address.
async fn find(client: &Client, name: &str) -> Result<NodeInfo> {
    let nodes = nodes(client).await?;
    let id = name.parse::<u64>().ok();
    let found = nodes
        .iter()
        .find(|node| Some(node.id) == id || node.address == name);
    found.cloned().ok_or_else(|| {
        let known: Vec<String> = nodes
            .iter()
            .map(|node| format!("{} ({})", node.id, node.address))
            .collect();
        Error::advised(
            format!("no node of the cluster has the id or address {name}"),
            format!("the nodes are {}", known.join(", ")),
        )
    })
}

/// Builds a table of the nodes' metadata. An unreachable node is listed with the error.
async fn describe(client: &Client, nodes: &[NodeInfo]) -> Report {
    let mut report = Report::new(&["id", "address", "role", "failure_domain", "weight", "error"]);
    for node in nodes {
        let (failure_domain, weight, error) = match client.describe(&node.address).await {
            Ok(metadata) => (
                json!(metadata.failure_domain),
                json!(metadata.weight),
                Json::Null,
            ),
            Err(error) => (Json::Null, Json::Null, json!(error.to_string())),
        };
        report.push(vec![
            json!(node.id),
            json!(node.address),
            json!(node.role.name()),
            failure_domain,
            weight,
            error,
        ]);
    }
    report
}
