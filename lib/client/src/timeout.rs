//! A timeout that reuses one timer across requests.
//!
//! Responses nearly always arrive long before their timeout, and registering and cancelling a timer for each one costs
//! more than reading the response. Each connection therefore keeps one timer, which stays set to the deadline of an
//! earlier wait and is re-armed when it fires.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

/// A timeout with a lazily re-armed timer.
#[derive(Debug, Default)]
pub(crate) struct ReusableTimeout {
    timer: Option<Pin<Box<Sleep>>>,
}

/// The error for an expired timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Elapsed;

impl ReusableTimeout {
    /// Waits for `future` for at most `limit`.
    ///
    /// # Errors
    /// Returns [`Elapsed`] if the limit expires.
    pub(crate) async fn wait<T>(
        &mut self,
        limit: Duration,
        future: impl Future<Output = T>,
    ) -> Result<T, Elapsed> {
        let mut future = pin!(future);
        let mut ends = None;
        poll_fn(|context| {
            if let Poll::Ready(done) = future.as_mut().poll(context) {
                return Poll::Ready(Ok(done));
            }
            let ends = *ends.get_or_insert_with(|| Instant::now() + limit);
            let timer = self
                .timer
                .get_or_insert_with(|| Box::pin(sleep_until(ends)));
            if timer.deadline() > ends {
                timer.as_mut().reset(ends);
            }
            while timer.as_mut().poll(context).is_ready() {
                if ends <= Instant::now() {
                    return Poll::Ready(Err(Elapsed));
                }
                timer.as_mut().reset(ends);
            }
            Poll::Pending
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use tokio::time::sleep;

    const SECOND: Duration = Duration::from_secs(1);

    /// Each wait honours its own limit, regardless of the limits and results of earlier waits.
    #[tokio::test(start_paused = true)]
    async fn each_wait_has_its_own_limit() {
        let mut timeout = ReusableTimeout::default();
        for (limit, answer) in [
            (9, 2),
            (9, 5),
            (3, 9),
            (60, 1),
            (2, 9),
            (9, 8),
            (1, 9),
            (7, 9),
        ] {
            let begun = Instant::now();
            let answered = timeout.wait(limit * SECOND, sleep(answer * SECOND)).await;
            assert_eq!(answered.is_ok(), answer < limit);
            // The runtime's timers have millisecond resolution.
            let late = begun.elapsed().abs_diff(limit.min(answer) * SECOND);
            assert!(late < Duration::from_millis(3), "{late:?} for {limit}");
        }
        assert_eq!(timeout.wait(SECOND, async { 7 }).await, Ok(7));
        assert_eq!(timeout.wait(SECOND, pending::<()>()).await, Err(Elapsed));
    }
}
