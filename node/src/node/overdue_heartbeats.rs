//! The thread that sends clients their heartbeats while a statement or the disk blocks the network threads.
//!
//! It runs no SQL and accesses no file. Requests do not wake it; it polls, and more slowly while the node is idle.
//! It also runs the [watchdog](super::watchdog).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use ferrolite_wire::heartbeat::INTERVAL;

use super::watchdog::Watchdog;
use crate::gateway::HeartbeatSenders;
use crate::replica::handle::Handle;
use crate::scheduling::erased::boxed;
use crate::web::Web;

/// The pause while a connection is in use.
const SHORT_PAUSE: Duration = Duration::from_millis(250);
/// The pause while no connection has heartbeats.
const LONG_PAUSE: Duration = Duration::from_secs(1);

/// Runs until the sender of `stop` is dropped.
pub(super) fn run(
    handle: &Handle,
    runtime: &tokio::runtime::Handle,
    senders: &HeartbeatSenders,
    web: Option<&Web>,
    stop: &Receiver<()>,
) {
    let _inside = runtime.enter();
    let is_probing = Arc::new(AtomicBool::new(false));
    let mut pause = INTERVAL;
    let mut watchdog = Watchdog::default();
    while stop.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
        watchdog.poll(handle);
        let is_stalled = is_probing.load(Ordering::Relaxed);
        let is_occupied = is_stalled || handle.io_watchdog.call(runtime);
        if is_occupied && !is_stalled {
            is_probing.store(true, Ordering::Relaxed);
            let is_probing = Arc::clone(&is_probing);
            runtime.spawn(boxed(
                async move { is_probing.store(false, Ordering::Relaxed) },
            ));
        }
        let (leads, leadership) = handle.with_status(|it| (it.leads, (it.term, it.leader_id())));
        // Requests are forwarded only to a leader. Once it is deposed, they must go to the next.
        let has_forwarders = leads && web.is_some_and(Web::send_overdue_heartbeats);
        pause = match senders.send_overdue(leadership, is_stalled) {
            Some(is_in_use) if is_in_use || is_occupied => SHORT_PAUSE,
            None if !has_forwarders => LONG_PAUSE,
            _ => INTERVAL,
        };
    }
}
