//! Decides how long a stopping node waits for its HTTP responses and queued writes.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout};

/// How long to wait for one batch of queued writes while the cluster has a leader. They have been acknowledged, and may have to wait
/// for the write lock.
const QUEUED_BATCH_TIMEOUT: Duration = Duration::from_secs(30);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// The state of the server at one instant.
pub(super) struct Sample {
    pub(super) response_bytes: u64,
    pub(super) queued_requests: u64,
    pub(super) has_leader: bool,
}

impl Sample {
    fn progress(&self) -> (u64, u64) {
        (self.response_bytes, self.queued_requests)
    }

    fn can_commit(&self) -> bool {
        self.queued_requests > 0 && self.has_leader
    }
}

/// Waits for `drained`, and returns whether it has completed. Gives up after `idle_timeout` in which there was no progress and no
/// queued write could be committed, or after [`QUEUED_BATCH_TIMEOUT`] without progress.
pub(super) async fn wait(
    drained: impl Future<Output = ()>,
    idle_timeout: Duration,
    sample: impl Fn() -> Sample,
) -> bool {
    let mut drained = pin!(drained);
    let mut progress = sample().progress();
    let mut stalled_since = Instant::now();
    let mut idle_since = stalled_since;
    while timeout(SAMPLE_INTERVAL, drained.as_mut()).await.is_err() {
        let (current, now) = (sample(), Instant::now());
        if current.progress() != progress {
            (progress, stalled_since, idle_since) = (current.progress(), now, now);
        } else if current.can_commit() {
            idle_since = now;
        }
        if now - idle_since >= idle_timeout || now - stalled_since >= QUEUED_BATCH_TIMEOUT {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a drain that needs `seconds`, with the state of each second. Returns the second at which it was given up.
    async fn given_up_at(seconds: u64, state: impl Fn(u64) -> Sample) -> Option<u64> {
        let start = Instant::now();
        let drained = tokio::time::sleep(Duration::from_secs(seconds));
        let sample = || state(start.elapsed().as_secs());
        let is_drained = wait(drained, Duration::from_secs(5), sample).await;
        (!is_drained).then(|| (start.elapsed() + SAMPLE_INTERVAL).as_secs())
    }

    fn queue(queued_requests: u64, has_leader: bool) -> Sample {
        Sample {
            response_bytes: 0,
            queued_requests,
            has_leader,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_batch_outlasts_an_election_at_any_time() {
        for start in 0..25 {
            let state = |second| queue(1, !(start..start + 4).contains(&second));
            assert_eq!(given_up_at(29, state).await, None, "election at {start}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_for_a_leader_starts_when_it_is_lost() {
        for lost in 0..25 {
            let state = |second| queue(1, second < lost);
            assert_eq!(given_up_at(100, state).await, Some(lost + 5));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn elections_do_not_extend_the_limit_of_a_batch() {
        assert_eq!(given_up_at(100, |_| queue(1, true)).await, Some(30));
        let flapping = |second| queue(1, second % 2 == 0);
        assert_eq!(given_up_at(100, flapping).await, Some(30));
    }

    #[tokio::test(start_paused = true)]
    async fn each_batch_of_a_backlog_has_its_own_limit() {
        let state = |second| queue(10 - second / 29, true);
        assert_eq!(given_up_at(290, state).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn responses_are_awaited_while_they_make_progress() {
        let state = |second: u64| Sample {
            response_bytes: second.min(40) / 4,
            ..queue(0, true)
        };
        assert_eq!(given_up_at(100, state).await, Some(45));
    }
}
