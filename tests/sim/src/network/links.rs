//! Links of limited bandwidth.
//!
//! The frames of a connection wait in a buffer of unlimited size, and arrive in order, as with TCP. A link sends one
//! packet of each waiting connection in turn. A node is notified when a part of a frame has arrived.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

use super::{Frame, deliver};
use crate::plan::{Fault, Plan};
use crate::world::World;

const PACKET_BYTES: u64 = 1448;
/// The IP and TCP headers of a packet.
const PACKET_HEADER_BYTES: u64 = 52;
const FRAME_HEADER_BYTES: u64 = 8;
/// Heartbeats, responses and other frames without data are no longer than this.
const MAX_CONTROL_BYTES: usize = 200;
/// How often a node is notified that a frame is arriving, as by its real transport.
const RECEIVING_INTERVAL: Duration = Duration::from_millis(100);

/// The capacity of the links.
#[derive(Debug, Clone, Copy)]
pub struct Bandwidth {
    /// The rate of each link.
    pub bytes_per_second: u64,
    /// Whether the limit applies to all that a node sends. Otherwise it applies to all that a node receives.
    pub limits_sender: bool,
    /// The one-way delay, in addition to the plan's latency.
    pub delay: Duration,
}

/// The sender and the receiver.
type Ends = (u64, u64);
/// When a packet arrives, and the frame that it completes, if any.
type Arrival = (Instant, Option<Frame>);

/// The waiting frames of one connection.
#[derive(Debug)]
struct Flow {
    ends: Ends,
    frames: VecDeque<Frame>,
    /// How much of the first frame has been sent, and when its receiver was last told.
    sent_bytes: u64,
    reported_at: Option<Instant>,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Links {
    /// `None` if the bandwidth is unlimited.
    pub(crate) bandwidth: Cell<Option<Bandwidth>>,
    /// Whether leaders pace what they send.
    pub(crate) is_paced: Cell<bool>,
    /// The bytes that were sent in frames with data.
    pub(crate) data_bytes: Cell<u64>,
    /// The flows of each busy link, by the node that it belongs to.
    busy: RefCell<BTreeMap<u64, VecDeque<Flow>>>,
    arrivals: RefCell<BTreeMap<Ends, UnboundedSender<Arrival>>>,
}

impl Links {
    pub(super) fn new(plan: &Plan) -> Self {
        let mut rng = plan.rng_for("bandwidth", 0);
        let bandwidth = plan.has(Fault::Bandwidth).then(|| Bandwidth {
            bytes_per_second: 2_000_000 << rng.u8(..5),
            limits_sender: rng.bool(),
            delay: Duration::ZERO,
        });
        Self {
            bandwidth: Cell::new(bandwidth),
            is_paced: Cell::new(bandwidth.is_some()),
            ..Self::default()
        }
    }
}

/// Queues a frame on its link.
pub(super) fn send(world: &Rc<World>, bandwidth: Bandwidth, frame: Frame) {
    let ends = (frame.from, frame.to);
    let owner = if bandwidth.limits_sender {
        frame.from
    } else {
        frame.to
    };
    let mut busy = world.network.links.busy.borrow_mut();
    let flows = busy.entry(owner).or_insert_with(|| {
        tokio::task::spawn_local(transmit(Rc::clone(world), owner, bandwidth));
        VecDeque::new()
    });
    match flows.iter_mut().find(|flow| flow.ends == ends) {
        Some(flow) => flow.frames.push_back(frame),
        None => flows.push_back(Flow {
            ends,
            frames: VecDeque::from([frame]),
            sent_bytes: 0,
            reported_at: None,
        }),
    }
}

/// Sends the packets of a link until none is left.
async fn transmit(world: Rc<World>, owner: u64, bandwidth: Bandwidth) {
    let mut free_at = Instant::now();
    while send_packet(&world, owner, bandwidth, &mut free_at).is_some() {
        // Timers have a resolution of one millisecond.
        if free_at > Instant::now() + Duration::from_millis(1) {
            sleep_until(free_at).await;
        }
    }
    world.network.links.busy.borrow_mut().remove(&owner);
}

/// Sends a packet of the next flow. Returns `None` if there is none.
fn send_packet(
    world: &Rc<World>,
    owner: u64,
    bandwidth: Bandwidth,
    free_at: &mut Instant,
) -> Option<()> {
    let links = &world.network.links;
    let mut busy = links.busy.borrow_mut();
    let flows = busy.get_mut(&owner)?;
    let mut flow = flows.pop_front()?;
    let frame = flow.frames.front()?;
    let connection = (world.network.connections).current(frame.from, frame.life, frame.to);
    let is_open = world.is_alive(frame.from, frame.life) && connection.number == frame.connection;
    let rest = FRAME_HEADER_BYTES + frame.bytes.len() as u64 - flow.sent_bytes;
    let bytes = if is_open { rest.min(PACKET_BYTES) } else { 0 };
    if is_open {
        let nanos = (bytes + PACKET_HEADER_BYTES) * 1_000_000_000 / bandwidth.bytes_per_second;
        *free_at += Duration::from_nanos(nanos);
        if frame.bytes.len() > MAX_CONTROL_BYTES {
            links.data_bytes.set(links.data_bytes.get() + bytes);
        }
        flow.sent_bytes += bytes;
    }
    let arrive = |ends, frame| {
        let at = *free_at + bandwidth.delay + world.network.latency();
        let mut arrivals = links.arrivals.borrow_mut();
        let queue = arrivals.entry(ends).or_insert_with(|| {
            let (queue, packets) = unbounded_channel();
            tokio::task::spawn_local(receive(Rc::clone(world), ends, packets));
            queue
        });
        // The receiver is gone at the end of a simulation.
        let _ = queue.send((at, frame));
    };
    if !is_open || bytes == rest {
        (flow.sent_bytes, flow.reported_at) = (0, None);
        if let Some(frame) = flow.frames.pop_front().filter(|_| is_open) {
            arrive(flow.ends, Some(frame));
        }
    } else if *free_at >= *flow.reported_at.get_or_insert(*free_at) + RECEIVING_INTERVAL {
        flow.reported_at = Some(*free_at);
        if !connection.is_silent {
            arrive(flow.ends, None);
        }
    }
    if !flow.frames.is_empty() {
        flows.push_back(flow);
    }
    Some(())
}

/// Passes the packets from one node to another, in order.
async fn receive(world: Rc<World>, (from, to): Ends, mut packets: UnboundedReceiver<Arrival>) {
    while let Some((at, frame)) = packets.recv().await {
        sleep_until(at).await;
        let arrival = async {
            if let Some(frame) = frame {
                deliver(&world, frame).await;
            } else if let Some(node) = world.node(to)
                && !world.network.is_blocked(from, to)
            {
                node.receiving(from);
            }
        };
        world.suspension(to).gate(arrival).await;
    }
}
