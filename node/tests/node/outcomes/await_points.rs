//! Drops a future at each of its await points. The tests of the sqlx driver use this file too.
//!
//! Each poll gets a cooperative budget of one operation, so that the future also yields where it would not have to wait.
//! At each point it is dropped twice: at once, while the server still works, and after it has been woken, with the
//! response unread.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use tokio::task::coop::poll_proceed;

/// The number of operations that tokio allows a task in one poll.
const BUDGET: usize = 128;
/// More await points than any method has.
const MAX_POINTS: usize = 2000;

/// An await point, and whether the future is dropped only after it has been woken there.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Point {
    polls: usize,
    is_woken: bool,
}

pub(crate) fn points() -> impl Iterator<Item = Point> {
    (1..MAX_POINTS).flat_map(|polls| [false, true].map(|is_woken| Point { polls, is_woken }))
}

/// Returns `None` if the future was dropped at `point`.
pub(crate) async fn cancel_at<T>(point: Point, future: impl Future<Output = T>) -> Option<T> {
    let (mut future, mut polls) = (pin!(future), 0);
    tokio::task::yield_now().await;
    poll_fn(|context| {
        if polls == point.polls {
            return Poll::Ready(None);
        }
        for _ in 1..BUDGET {
            std::task::ready!(poll_proceed(context)).made_progress();
        }
        polls += 1;
        match future.as_mut().poll(context) {
            Poll::Pending if polls == point.polls && !point.is_woken => Poll::Ready(None),
            polled => polled.map(Some),
        }
    })
    .await
}
