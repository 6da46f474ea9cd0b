//! The test network: a network namespace for each node, connected by a bridge to each other and to the clients.
//!
//! Partitions use the neighbour tables, which need no kernel module. Each namespace has a permanent entry with the MAC
//! address of every other one. To block a direction, the entry is pointed at an unused address. The bridge then
//! silently drops packets in that direction only, and TCP retransmits them until they get through or it times out.
//! Links can therefore be cut in one direction or both, between any two nodes, and between nodes and clients.
//!
//! Slow links use `netem` for delay and packet loss. If the kernel has only `tbf`, they get a low rate and a short
//! queue that drops the excess. The run fails if the kernel has neither.

use std::collections::BTreeSet;
use std::process::Stdio;

use ferrolite_harness::Result;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// The endpoint number of the clients.
pub(crate) const CLIENTS: u64 = 0;
/// The maximum number of nodes.
pub(crate) const MAX_NODES: u64 = 9;
/// The port of every node.
const PORT: u16 = 9001;
const BRIDGE: &str = "ferrolite0";
/// The only interface in each node's namespace.
const LINK: &str = "eth0";
/// A MAC address that no interface has.
const UNUSED_MAC: &str = "02:00:00:00:ff:ff";

/// One direction of a link, as `(from, to)`.
pub(crate) type Direction = (u64, u64);

/// The queueing discipline that slows links down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shaping {
    /// Delay and loss.
    Netem,
    /// A low rate and a short queue.
    Bucket,
}

/// The nodes' namespaces. They disappear with the namespace in which they were created.
#[derive(Debug)]
pub(crate) struct Network {
    nodes: u64,
    blocked: BTreeSet<Direction>,
    shaping: Shaping,
}

fn namespace(node: u64) -> String {
    format!("node{node}")
}

/// The bridge's end of a node's link.
fn veth(node: u64) -> String {
    format!("veth{node}")
}

fn host(end: u64) -> String {
    format!("10.77.0.{}", if end == CLIENTS { 254 } else { end })
}

fn mac_address(end: u64) -> String {
    format!("02:00:00:00:00:{end:02x}")
}

/// Returns a node's listen address.
pub(crate) fn address(node: u64) -> String {
    format!("{}:{PORT}", host(node))
}

/// Returns the command prefix that runs a program in a node's namespace.
pub(crate) fn inside(node: u64) -> [String; 4] {
    let words = ["ip", "netns", "exec"].map(str::to_owned);
    let [ip, netns, exec] = words;
    [ip, netns, exec, namespace(node)]
}

/// Runs a batch of `ip` commands in the namespace of a node or of the clients.
async fn ip(end: u64, lines: &str) -> Result<()> {
    let mut command = Command::new("ip");
    if end != CLIENTS {
        command.args(["-n", &namespace(end)]);
    }
    let mut child = command
        .args(["-batch", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut input = child.stdin.take().ok_or("ip has no input")?;
    input.write_all(lines.as_bytes()).await?;
    drop(input);
    check_output("ip", child.wait_with_output().await?)
}

fn check_output(program: &str, done: std::process::Output) -> Result<()> {
    if done.status.success() {
        return Ok(());
    }
    let printed = String::from_utf8_lossy(&done.stderr);
    Err(format!("{program}: {}", printed.trim()).into())
}

/// Runs `tc qdisc` in a node's namespace.
async fn tc(node: u64, arguments: &str) -> Result<()> {
    let mut command = Command::new("tc");
    command.args(["-n", &namespace(node), "qdisc"]);
    let done = command.args(arguments.split_whitespace()).output().await?;
    check_output("tc", done)
}

impl Network {
    /// Creates namespaces for `nodes` nodes, replacing any existing ones.
    ///
    /// # Errors
    /// Returns an error if `ip` fails or the kernel supports no traffic shaping.
    pub(crate) async fn make(nodes: u64) -> Result<Self> {
        for link in (1..=MAX_NODES).map(veth).chain([BRIDGE.to_owned()]) {
            // The link usually does not exist. Deleting one end of a veth pair also deletes the other.
            let _ = ip(CLIENTS, &format!("link del {link}\n")).await;
        }
        let mut lines = String::from("link set lo up\n");
        lines += &format!(
            "link add {BRIDGE} type bridge\nlink set {BRIDGE} address {} up\naddr add {}/24 dev {BRIDGE}\n",
            mac_address(CLIENTS),
            host(CLIENTS),
        );
        ip(CLIENTS, &lines).await?;
        for node in 1..=nodes {
            let (namespace, veth) = (namespace(node), veth(node));
            if std::path::Path::new("/run/netns").join(&namespace).exists() {
                ip(CLIENTS, &format!("netns del {namespace}\n")).await?;
            }
            ip(
                CLIENTS,
                &format!(
                    "netns add {namespace}\n\
                     link add {veth} type veth peer name {LINK} netns {namespace}\n\
                     link set {veth} master {BRIDGE} up\n"
                ),
            )
            .await?;
            ip(
                node,
                &format!(
                    "link set lo up\nlink set {LINK} address {} up\naddr add {}/24 dev {LINK}\n",
                    mac_address(node),
                    host(node),
                ),
            )
            .await?;
        }
        let mut network = Self {
            nodes,
            blocked: BTreeSet::new(),
            shaping: Self::detect_shaping().await?,
        };
        network.heal().await?;
        Ok(network)
    }

    /// Finds a queueing discipline that can slow a link down, preferring `netem`.
    async fn detect_shaping() -> Result<Shaping> {
        for (shaping, attempt) in [
            (Shaping::Netem, "netem delay 1ms loss 1%"),
            (Shaping::Bucket, "tbf rate 1mbit burst 8k limit 16k"),
        ] {
            if tc(1, &format!("add dev {LINK} root {attempt}"))
                .await
                .is_ok()
            {
                tc(1, &format!("del dev {LINK} root")).await?;
                return Ok(shaping);
            }
        }
        Err("cannot slow links down: the kernel supports neither netem nor tbf".into())
    }

    fn ends(&self) -> std::ops::RangeInclusive<u64> {
        CLIENTS..=self.nodes
    }

    /// Blocks exactly these directions.
    ///
    /// # Errors
    /// Returns an error if `ip` fails.
    pub(crate) async fn block(&mut self, blocked: BTreeSet<Direction>) -> Result<()> {
        for from in self.ends() {
            self.set_neighbours(from, &blocked, false).await?;
        }
        self.blocked = blocked;
        Ok(())
    }

    async fn set_neighbours(
        &self,
        from: u64,
        blocked: &BTreeSet<Direction>,
        all: bool,
    ) -> Result<()> {
        let device = if from == CLIENTS { BRIDGE } else { LINK };
        let mut lines = String::new();
        for to in self.ends().filter(|to| *to != from) {
            let is = blocked.contains(&(from, to));
            if all || is != self.blocked.contains(&(from, to)) {
                let mac_address = if is {
                    UNUSED_MAC.to_owned()
                } else {
                    mac_address(to)
                };
                let host = host(to);
                lines += &format!(
                    "neigh replace {host} lladdr {mac_address} dev {device} nud permanent\n"
                );
            }
        }
        match lines.is_empty() {
            true => Ok(()),
            false => ip(from, &lines).await,
        }
    }

    /// Takes a node's interface down, so that its sends fail immediately.
    ///
    /// # Errors
    /// Returns an error if `ip` fails.
    pub(crate) async fn link_down(&self, node: u64) -> Result<()> {
        ip(node, &format!("link set {LINK} down\n")).await
    }

    /// Brings a node's interface up again.
    ///
    /// # Errors
    /// Returns an error if `ip` fails.
    pub(crate) async fn link_up(&self, node: u64) -> Result<()> {
        ip(node, &format!("link set {LINK} up\n")).await?;
        // Taking the interface down has flushed its neighbour table.
        self.set_neighbours(node, &self.blocked, true).await
    }

    /// Slows a node's outgoing traffic down. `severity` ranges from 0 to 1.
    ///
    /// # Errors
    /// Returns an error if `tc` fails.
    pub(crate) async fn slow_down(&self, node: u64, severity: f64) -> Result<()> {
        let shape = match self.shaping {
            Shaping::Netem => format!(
                "netem delay {:.0}ms {:.0}ms loss {:.0}%",
                5.0 + 150.0 * severity,
                20.0 * severity,
                1.0 + 20.0 * severity
            ),
            Shaping::Bucket => format!(
                "tbf rate {:.0}kbit burst 4k limit 12k",
                4000.0 - 3800.0 * severity
            ),
        };
        tc(node, &format!("replace dev {LINK} root {shape}")).await
    }

    /// Removes the traffic shaping of a node.
    ///
    /// # Errors
    /// Currently never fails.
    pub(crate) async fn speed_up(&self, node: u64) -> Result<()> {
        // This fails if there is no shaping to remove.
        let _ = tc(node, &format!("del dev {LINK} root")).await;
        Ok(())
    }

    /// Removes all network faults.
    ///
    /// # Errors
    /// Returns an error if `ip` fails.
    pub(crate) async fn heal(&mut self) -> Result<()> {
        self.blocked.clear();
        for node in 1..=self.nodes {
            self.speed_up(node).await?;
            ip(node, &format!("link set {LINK} up\n")).await?;
        }
        for end in self.ends() {
            self.set_neighbours(end, &self.blocked, true).await?;
        }
        Ok(())
    }
}
