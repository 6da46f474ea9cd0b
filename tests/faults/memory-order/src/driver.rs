//! Model: an event that is left to another thread is processed by that thread.
//!
//! A sender pushes its event under the queue's lock and then tries to lock the replica. If another thread holds the
//! replica, the event is left to it, and every thread checks the queue again after unlocking the replica. Neither lock
//! is held while waiting for the other, so this is the pattern in which two threads can each miss the other's write.
//! That cannot happen here, because the thread that takes the queue's lock second sees everything that the first did
//! before taking it.
//!
//! The replica's lock is modelled as an atomic with the orderings of the standard library's mutex: a failed attempt to
//! lock orders nothing.

use loom::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use loom::sync::{Arc, Mutex};
use loom::thread;

struct Driver {
    waiting: Mutex<usize>,
    driven: AtomicBool,
    /// The number of processed events. Only the thread that holds the replica changes it.
    taken: AtomicUsize,
}

impl Driver {
    fn send(&self, looks_again: bool) {
        *self.waiting.lock().unwrap() += 1;
        loop {
            let locked =
                self.driven
                    .compare_exchange(false, true, Ordering::Acquire, Ordering::Relaxed);
            if locked.is_err() {
                return;
            }
            let events = std::mem::take(&mut *self.waiting.lock().unwrap());
            let taken = self.taken.load(Ordering::Relaxed);
            self.taken.store(taken + events, Ordering::Relaxed);
            self.driven.store(false, Ordering::Release);
            if !looks_again || *self.waiting.lock().unwrap() == 0 {
                return;
            }
        }
    }
}

fn model(looks_again: bool) {
    loom::model(move || {
        let driver = Arc::new(Driver {
            waiting: Mutex::new(0),
            driven: AtomicBool::new(false),
            taken: AtomicUsize::new(0),
        });
        let other = {
            let driver = Arc::clone(&driver);
            thread::spawn(move || driver.send(looks_again))
        };
        driver.send(looks_again);
        other.join().unwrap();
        let taken = driver.taken.load(Ordering::Relaxed);
        assert_eq!(taken, 2, "an event is left lying");
    });
}

#[test]
fn every_event_is_taken() {
    model(true);
}

/// Bug: the queue is not checked again after the replica is unlocked.
#[test]
#[should_panic(expected = "left lying")]
fn a_forgotten_look_is_found() {
    model(false);
}
