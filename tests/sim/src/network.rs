//! The simulated network: lost, delayed, duplicated and reordered frames, and partitions.
//!
//! All frames enter one queue. [`deliver_frames`] takes them out, and drops, duplicates or delays each one. Before the
//! first frame between two nodes is delivered, the sender's greeting is passed to the receiver, as on a new connection.
//! A broken connection is reported to its sender. If the bandwidth is limited, frames pass through [`links`].

mod links;
mod slow_links;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use ferrolite_node::simulation::{Network, Redial, SimNode};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};

pub use self::links::Bandwidth;
use self::links::Links;
pub use self::slow_links::{SlowLinks, Traffic, Transferred};
use crate::connections::{Connection, Connections};
use crate::logging::LogContext;
use crate::plan::{Fault, Plan};
use crate::world::World;

/// A frame in transit.
#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) from: u64,
    /// The sender's start count when it sent the frame.
    pub(crate) life: u64,
    pub(crate) to: u64,
    /// The number of the connection that carries it.
    pub(crate) connection: u64,
    /// Empty if the sender only dials.
    pub(crate) bytes: Bytes,
}

/// The queue into which a node sends its frames.
pub(crate) struct Outbox {
    pub(crate) from: u64,
    pub(crate) life: u64,
    pub(crate) queue: UnboundedSender<Frame>,
    pub(crate) connections: Connections,
    pub(crate) is_paced: bool,
}

impl Network for Outbox {
    fn keeps_order(&self) -> bool {
        self.is_paced
    }

    fn send(&mut self, to: u64, bytes: Bytes) {
        let frame = Frame {
            from: self.from,
            life: self.life,
            to,
            connection: self.connections.current(self.from, self.life, to).number,
            bytes,
        };
        // The receiver is gone at the end of a simulation.
        let _ = self.queue.send(frame);
    }

    fn redial(&mut self, to: u64, cause: Redial) {
        self.connections
            .replace(self.from, self.life, to, Some(cause));
        self.send(to, Bytes::new());
    }
}

/// The state of the network.
#[derive(Debug)]
pub(crate) struct NetworkState {
    rng: RefCell<Rng>,
    /// The `(from, to)` pairs between which frames are dropped.
    blocked: RefCell<BTreeSet<(u64, u64)>>,
    /// The completed greetings: sender, its start count, receiver, its start count, and connection number.
    introduced: RefCell<BTreeSet<[u64; 5]>>,
    pub(crate) connections: Connections,
    /// For each `(from, to)` pair, the last time that the receiver was reported as unreachable.
    last_reported: RefCell<BTreeMap<(u64, u64), Duration>>,
    pub(crate) links: Links,
    loss_percent: u8,
    double_percent: u8,
    late_percent: u8,
    latency_ms: (u64, u64),
    is_healed: std::cell::Cell<bool>,
}

/// The interval between connection attempts.
const RECONNECT: Duration = Duration::from_millis(20);

/// The maximum additional latency of a delayed message.
const LATE_MS: u64 = 400;

impl NetworkState {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut rng = plan.rng_for("weather", 0);
        let percent = |rng: &mut Rng, fault, most| {
            let drawn = rng.u8(1..=most);
            if plan.has(fault) { drawn } else { 0 }
        };
        Self {
            loss_percent: percent(&mut rng, Fault::Loss, 20),
            double_percent: percent(&mut rng, Fault::Duplication, 20),
            late_percent: percent(&mut rng, Fault::Delay, 20),
            rng: RefCell::new(rng),
            blocked: RefCell::default(),
            introduced: RefCell::default(),
            connections: Connections::default(),
            last_reported: RefCell::default(),
            links: Links::new(plan),
            latency_ms: plan.latency_ms,
            is_healed: std::cell::Cell::new(false),
        }
    }

    /// Heals the network.
    pub(crate) fn clear(&self) {
        self.is_healed.set(true);
        self.blocked.borrow_mut().clear();
    }

    pub(crate) fn set_blocked(&self, pairs: BTreeSet<(u64, u64)>) {
        *self.blocked.borrow_mut() = pairs;
    }

    fn is_blocked(&self, from: u64, to: u64) -> bool {
        self.blocked.borrow().contains(&(from, to))
    }

    /// Returns whether the sender should now be notified that the receiver is unreachable.
    fn notices(&self, from: u64, to: u64, now: Duration) -> bool {
        let mut last_reported = self.last_reported.borrow_mut();
        let last = last_reported.get(&(from, to));
        let notices = last.is_none_or(|last| *last + RECONNECT <= now);
        if notices {
            last_reported.insert((from, to), now);
        }
        notices
    }

    fn roll(&self, percent: u8) -> bool {
        !self.is_healed.get() && percent > 0 && self.rng.borrow_mut().u8(..100) < percent
    }

    /// Returns a random latency for one message.
    pub(crate) fn latency(&self) -> Duration {
        let (least, most) = self.latency_ms;
        let mut ms = self.rng.borrow_mut().u64(least..=most);
        if self.roll(self.late_percent) {
            ms += self.rng.borrow_mut().u64(..LATE_MS);
        }
        Duration::from_millis(ms)
    }
}

/// Delivers frames until the simulation ends.
pub(crate) async fn deliver_frames(world: Rc<World>, mut queue: UnboundedReceiver<Frame>) {
    while let Some(frame) = queue.recv().await {
        world.trace.count(&frame.from.to_le_bytes());
        world.trace.count(&frame.to.to_le_bytes());
        world.trace.count(&frame.bytes);
        world.counts.borrow_mut().messages += 1;
        if !world.is_alive(frame.from, frame.life) {
            continue;
        }
        let network = &world.network;
        if network.roll(network.loss_percent) {
            world.counts.borrow_mut().lost += 1;
            continue;
        }
        let copies = if network.roll(network.double_percent) {
            2
        } else {
            1
        };
        for _ in 0..copies {
            let frame = Frame {
                bytes: frame.bytes.clone(),
                ..frame
            };
            if let Some(bandwidth) = network.links.bandwidth.get() {
                links::send(&world, bandwidth, frame);
                continue;
            }
            let (world, latency) = (Rc::clone(&world), network.latency());
            tokio::task::spawn_local(async move {
                if !latency.is_zero() {
                    tokio::time::sleep(latency).await;
                }
                // A suspended node receives the frame when it resumes.
                let suspension = world.suspension(frame.to);
                suspension
                    .gate(async { deliver(&world, frame).await })
                    .await;
            });
        }
    }
}

async fn deliver(world: &World, frame: Frame) {
    let Frame {
        from,
        life,
        to,
        connection: number,
        bytes,
    } = frame;
    let connection = world.network.connections.current(from, life, to);
    if connection.is_silent || connection.number != number {
        world.counts.borrow_mut().lost += 1;
        return;
    }
    let sender = world.node(from).filter(|_| world.life(from) == life);
    let receiver = world
        .node(to)
        .filter(|_| !world.network.is_blocked(from, to));
    let Some(receiver) = receiver else {
        world.counts.borrow_mut().lost += 1;
        if let Some(sender) = sender.filter(|_| world.network.notices(from, to, world.now())) {
            if world.plan.has(Fault::Silence) {
                world.network.connections.replace(from, life, to, None);
            }
            let suspension = world.suspension(from);
            suspension.gate(async { sender.unreachable(to) }).await;
        }
        return;
    };
    let is_known = introduce(world, (from, life), connection, sender, &receiver);
    if !is_known || bytes.is_empty() {
        return;
    }
    let _guard = LogContext {
        id: to,
        life: world.life(to),
    }
    .enter();
    if !receiver.deliver(from, bytes) {
        world.fail(format!(
            "node {to} cannot make sense of what node {from} sent"
        ));
    }
}

/// Performs the greeting if necessary, and returns whether the receiver accepts the sender.
fn introduce(
    world: &World,
    (from, life): (u64, u64),
    connection: Connection,
    sender: Option<Rc<SimNode>>,
    receiver: &SimNode,
) -> bool {
    let to = receiver.id();
    let pair = [from, life, to, world.life(to), connection.number];
    if world.network.introduced.borrow().contains(&pair) {
        return true;
    }
    // A sender that has crashed since cannot send a greeting.
    let Some(sender) = sender else {
        return false;
    };
    let welcome = receiver.admit(&sender, None) && receiver.greet(&sender.greeting());
    if welcome {
        world.network.introduced.borrow_mut().insert(pair);
    }
    // Nodes monitor only the connections that are reported to them.
    if welcome && world.plan.has(Fault::Silence) {
        world.network.connections.establish(from, life, to);
        if connection.cause != Some(Redial::Greeted) {
            receiver.reconnected_by(from);
        }
        let suspension = world.suspension(from);
        let report = async move { suspension.gate(async { sender.connected(to) }).await };
        tokio::task::spawn_local(report);
    }
    welcome
}
