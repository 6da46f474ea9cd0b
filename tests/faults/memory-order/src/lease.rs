//! Model: a thread that knows of a new leader does not see the old lease.
//!
//! The replica revokes its lease before it sends the message that allows another node to be elected. A client that has
//! seen the new leader's commit and then queries this node must not be served under the old lease, because it would
//! read older data. The network orders the new leader's response after that message, which is modelled by a release and
//! an acquire.

use std::sync::Arc;

use loom::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use loom::thread;

const LATER: u64 = 1000;
const NOW: u64 = 10;

struct Node {
    until: AtomicU64,
    /// Whether this node has sent the message that allows another node to be elected.
    sent: AtomicBool,
}

fn model(step_down: fn(&Node)) {
    loom::model(move || {
        let node = Arc::new(Node {
            until: AtomicU64::new(LATER),
            sent: AtomicBool::new(false),
        });
        let other = Arc::new(AtomicBool::new(false));
        let replica = {
            let node = Arc::clone(&node);
            thread::spawn(move || step_down(&node))
        };
        let elected = {
            let (node, other) = (Arc::clone(&node), Arc::clone(&other));
            thread::spawn(move || {
                if node.sent.load(Ordering::Acquire) {
                    other.store(true, Ordering::Release);
                }
            })
        };
        let told_by_the_other = other.load(Ordering::Acquire);
        let holds = NOW < node.until.load(Ordering::SeqCst);
        assert!(!(told_by_the_other && holds), "read under an old lease");
        replica.join().unwrap();
        elected.join().unwrap();
    });
}

#[test]
fn a_lease_ends_before_another_can_lead() {
    model(|node| {
        node.until.store(0, Ordering::SeqCst);
        node.sent.store(true, Ordering::Release);
    });
}

/// Bug: the message is sent before the lease is revoked.
#[test]
#[should_panic(expected = "old lease")]
fn a_lease_that_ends_late_is_found() {
    model(|node| {
        node.sent.store(true, Ordering::Release);
        node.until.store(0, Ordering::SeqCst);
    });
}
