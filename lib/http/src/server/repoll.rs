//! Polls a future again at once if it has woken itself.
//!
//! hyper passes each request body through a channel whose two ends are in the connection's task. The runtime takes such a
//! wake-up for a yield: it queues the task and wakes another thread, which costs more than a small query.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;

/// A future that is still woken after this many polls yields to other tasks.
const MAX_POLLS: usize = 4;

const WAITING: u8 = 0;
const POLLING: u8 = 1;
const WOKEN: u8 = 2;

#[derive(Default)]
struct Signal {
    state: AtomicU8,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.swap(WOKEN, Ordering::AcqRel) == WAITING {
            self.task.wake();
        }
    }
}

/// See the [module](self).
pub(crate) async fn repolling<F: Future>(mut future: Pin<&mut F>) -> F::Output {
    let signal = Arc::new(Signal::default());
    let waker = Waker::from(Arc::clone(&signal));
    poll_fn(|context| {
        signal.task.register(context.waker());
        for _ in 0..MAX_POLLS {
            signal.state.swap(POLLING, Ordering::AcqRel);
            let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
            if polled.is_ready() || signal.state.swap(WAITING, Ordering::AcqRel) == POLLING {
                return polled;
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::AtomicUsize;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Polls once, and returns whether the future is ready and the count of the task's wake-ups.
    fn poll(future: Pin<&mut impl Future>, wakes: &Arc<Wakes>) -> (bool, usize) {
        let polled = future.poll(&mut Context::from_waker(&Arc::clone(wakes).into()));
        (polled.is_ready(), wakes.0.load(Ordering::Relaxed))
    }

    #[test]
    fn only_a_future_that_keeps_waking_itself_yields() {
        for (mut left, expected) in [(MAX_POLLS - 1, (true, 0)), (MAX_POLLS, (false, 1))] {
            let future = pin!(poll_fn(|context| {
                if left == 0 {
                    return Poll::Ready(());
                }
                left -= 1;
                context.waker().wake_by_ref();
                Poll::Pending
            }));
            assert_eq!(poll(pin!(repolling(future)), &Arc::default()), expected);
        }
    }

    #[test]
    fn later_events_wake_the_task() {
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        let future = pin!(async { while receiver.recv().await == Some(true) {} });
        let (mut future, wakes) = (pin!(repolling(future)), Arc::default());
        assert_eq!(poll(future.as_mut(), &wakes), (false, 0));
        assert_eq!(sender.send(true), Ok(()));
        assert_eq!(poll(future.as_mut(), &wakes), (false, 1));
        assert_eq!(sender.send(false), Ok(()));
        assert_eq!(poll(future.as_mut(), &wakes), (true, 2));
    }
}
