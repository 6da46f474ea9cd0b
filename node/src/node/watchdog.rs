//! The progress check. Once a second, a thread that waits for no other part of the node checks that each part has moved.
//!
//! A part that is slow, or has a long queue, still moves. A thread in one long step does not, but the operating system reports it as
//! working. Limits are numbers of checks, so a process that was stopped or starved as a whole is not found unhealthy.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use crate::replica::handle::Handle;
use crate::replica::vitals::{Fault, Suspicion};
use crate::sys::process::has_working_thread;

const INTERVAL: Duration = Duration::from_secs(1);
/// The limits for a read, for the replica, and for everything else. A sync gets one more check for each MiB.
const READ_CHECKS: u64 = 5;
const REPLICA_CHECKS: u64 = 5;
const OTHER_CHECKS: u64 = 8;
/// Reads that take seconds each add up, unless this many checks in a row find none.
const READS_RECOVER_CHECKS: u64 = 3;

/// Whether threads with these names are in a long step, as opposed to handling a request now and then. True if that is unknown.
fn keeps_working(names: &[&str]) -> bool {
    (0..3).all(|_| {
        std::thread::sleep(Duration::from_millis(20));
        has_working_thread(names) != Some(false)
    })
}

/// Follows a counter of progress.
#[derive(Debug, Default)]
struct Pulse {
    last: Option<u64>,
    missed: u64,
}

impl Pulse {
    /// Returns the number of checks that have found no progress. `count` is `None` if there is no work.
    fn check(&mut self, count: Option<u64>, is_working: impl FnOnce() -> bool) -> u64 {
        self.missed = match std::mem::replace(&mut self.last, count) {
            last if last != count || count.is_none() => 0,
            // Asking is costly, and an idle thread sleeps through a check or two.
            _ if self.missed >= 2 && is_working() => self.missed - 1,
            _ => self.missed + 1,
        };
        self.missed
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Watchdog {
    checked_at: Option<Instant>,
    reads: Suspicion,
    writes: Suspicion,
    replica: Pulse,
    checkpointer: Pulse,
    statements: [Pulse; 3],
    logged: Option<Fault>,
    has_disconnected: bool,
}

impl Watchdog {
    /// Runs the check if it is due.
    pub(super) fn poll(&mut self, handle: &Handle) {
        if self.checked_at.is_some_and(|at| at.elapsed() < INTERVAL)
            || handle.status.borrow().halted.is_some()
        {
            return;
        }
        self.checked_at = Some(Instant::now());
        let stall = self.find_stall(handle);
        *handle.vitals.stall.lock() = stall;
        self.release_clients(handle, stall);
        let fault = handle.vitals.fault();
        match fault {
            _ if std::mem::replace(&mut self.logged, fault) == fault => {}
            Some(reason) => log::error!(reason:%; "this node is unhealthy"),
            None => log::info!("this node is healthy again"),
        }
    }

    fn find_stall(&mut self, handle: &Handle) -> Option<Fault> {
        let disk = &handle.store.monitor;
        let reads = self
            .reads
            .note(disk.reads.is_overdue(), READS_RECOVER_CHECKS);
        let writes = self.writes.note(disk.writes.is_overdue(), 1);
        let syncing_mib = disk.syncing_bytes.load(Relaxed) >> 20;
        // Keep network threads free for peers, probes and other databases.
        handle.places.set_inline_allowed(reads == 0);
        // Waiting for the disk has its own limits.
        let is_working = |names| reads + writes > 0 || keeps_working(names);
        let replica = self.replica.check(Some(handle.driver.progress()), || false);
        let steps = handle.store.checkpointer_steps.load(Relaxed);
        let checkpointer = self.checkpointer.check(Some(steps), || {
            is_working(&["ferrolite-pages", "ferrolite-sync"])
        });
        // A large commit waits for the followers on its thread.
        let may_wait = handle.vitals.has_functions.load(Relaxed) || handle.behind_bytes() > 0;
        let pools = self.statements.iter_mut().zip(handle.places.progress());
        let statements = pools
            .map(|(pulse, steps)| pulse.check(steps, || may_wait || is_working(&["ferrolite-net"])))
            .fold(0, u64::max);
        let verdicts = [
            (reads >= READ_CHECKS, Fault::Reads),
            (writes >= OTHER_CHECKS + syncing_mib, Fault::Writes),
            (replica >= REPLICA_CHECKS, Fault::Replica),
            (statements >= OTHER_CHECKS, Fault::Statements),
            (checkpointer >= OTHER_CHECKS, Fault::Checkpointer),
        ];
        verdicts
            .into_iter()
            .find_map(|(is_found, fault)| is_found.then_some(fault))
    }

    /// A request that hangs cannot be cancelled. Once another node can serve it, its client is disconnected, as if by a crash.
    fn release_clients(&mut self, handle: &Handle, stall: Option<Fault>) {
        let Some(stall) = stall else {
            self.has_disconnected = false;
            return;
        };
        let status = handle.status();
        if status
            .configuration
            .is_none_or(|it| it.is_only_voter(handle.id))
        {
            return;
        }
        let is_silent_leader = status.leads && self.replica.missed >= 2;
        if is_silent_leader {
            handle.driver.disown_leadership();
        }
        let is_due =
            is_silent_leader || !status.leads && matches!(stall, Fault::Reads | Fault::Statements);
        if !std::mem::replace(&mut self.has_disconnected, is_due) && is_due {
            log::warn!("disconnecting all clients, so that they continue on other nodes");
            handle.vitals.sockets.shut_down();
            handle.vitals.disconnect.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stalls(count: impl Fn(u64) -> Option<u64>, is_working: impl Fn(u64) -> bool) -> bool {
        let mut pulse = Pulse::default();
        (0..1000).any(|check| pulse.check(count(check), || is_working(check)) >= OTHER_CHECKS)
    }

    #[test]
    fn only_blocked_work_is_a_stall() {
        assert!(!stalls(|_| None, |_| false), "idle");
        assert!(!stalls(|check| Some(check / 5), |_| false), "slow");
        assert!(
            !stalls(|_| Some(1), |check| check % 4 != 0),
            "one long step"
        );
        assert!(stalls(|_| Some(1), |check| check % 10 == 0));
    }
}
