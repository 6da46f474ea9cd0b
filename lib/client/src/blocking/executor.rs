//! Runs futures on the calling thread.
//!
//! Tokio's own `block_on` panics inside a runtime. This executor does not, so a blocking call in an async function only
//! blocks its thread, like any other blocking I/O.

use std::cell::Cell;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::coop::unconstrained;

use crate::{Error, Result};

/// Wakes one call of [`block_on`]. The thread's park token is not enough, because a nested blocking call can consume it.
struct Signal {
    thread: Thread,
    is_woken: AtomicBool,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.thread.unpark();
    }
}

thread_local! {
    /// Saves an allocation for each call. It is taken during a call, so that a nested one has its own.
    static SPARE: Cell<Option<Arc<Signal>>> = const { Cell::new(None) };
}

/// Blocks this thread until `future` completes.
pub fn block_on<F: Future>(future: F) -> F::Output {
    // The spare is gone in the destructor of another thread-local value.
    let signal = SPARE.try_with(Cell::take).ok().flatten();
    let signal = signal.unwrap_or_else(|| {
        Arc::new(Signal {
            thread: thread::current(),
            is_woken: AtomicBool::new(false),
        })
    });
    let waker = Waker::from(Arc::clone(&signal));
    // Inside a task, an exhausted budget would wait for that task to yield.
    let mut future = pin!(unconstrained(future));
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            SPARE.try_with(|spare| spare.set(Some(signal))).ok();
            return output;
        }
        while !signal.is_woken.swap(false, Ordering::Acquire) {
            thread::park();
        }
    }
}

/// Runs a client's futures on the calling thread, while a background thread drives their timers, sockets and tasks.
/// That thread ends when the last clone is dropped.
#[derive(Debug, Clone)]
pub(super) struct Executor(Arc<Background>);

#[derive(Debug)]
struct Background {
    runtime: Handle,
    _running: oneshot::Sender<()>,
}

impl Executor {
    pub(super) fn start() -> Result<Self> {
        let (running, stopped) = oneshot::channel::<()>();
        let (started, handle) = mpsc::channel();
        // The runtime exists only on its own thread, because dropping it inside another runtime would panic.
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                drop(started.send(Ok(runtime.handle().clone())));
                runtime.block_on(stopped).ok();
            }
            Err(error) => drop(started.send(Err(error))),
        };
        let thread = thread::Builder::new().name("ferrolite-client".to_owned());
        let runtime = thread
            .spawn(run)
            .and_then(|_| handle.recv().map_err(io::Error::other)?);
        Ok(Self(Arc::new(Background {
            runtime: runtime.map_err(Error::Runtime)?,
            _running: running,
        })))
    }

    /// Runs `future` on the background thread, which stays until it has completed.
    pub(super) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let running = self.clone();
        self.0.runtime.spawn(async move {
            future.await;
            drop(running);
        });
    }

    pub(super) fn run<F: Future>(&self, future: F) -> F::Output {
        let _inside = self.0.runtime.enter();
        block_on(future)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_wake_up_survives_other_parking() {
        let mut polls = 0;
        block_on(poll_fn(|context| {
            polls += 1;
            if polls > 1 {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            thread::park_timeout(Duration::ZERO);
            Poll::Pending
        }));
        assert_eq!(polls, 2);
    }
}
