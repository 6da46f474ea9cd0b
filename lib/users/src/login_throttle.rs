//! Who guesses has to wait, longer each time.
//!
//! Wrong claims are counted by three things, and an attempt waits as long as the slowest of them says:
//!
//! | counted by | free | then from, and at most | attempts at the same time |
//! |---|---|---|---|
//! | address and name | 3 | 100 ms, 10 s | one after the other |
//! | address | 10 | 50 ms, 1 s | one after the other |
//! | name | 10 | 50 ms, 1 s | together |
//!
//! So somebody who guesses another's password from elsewhere costs that one a second at most, and nothing where the right password was
//! [shown before](crate::CredentialCache).

use std::collections::HashMap;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// What is counted is forgotten after so long without another wrong claim.
const RETENTION: Duration = Duration::from_secs(900);
/// Counts that are kept at one time.
const MAX_COUNTERS: usize = 30_000;
/// Who would have to wait longer is turned away.
const MAX_WAIT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
struct Backoff {
    free_attempts: u32,
    first: Duration,
    max: Duration,
}

const PER_ADDRESS_AND_NAME: Backoff = Backoff {
    free_attempts: 3,
    first: Duration::from_millis(100),
    max: Duration::from_secs(10),
};
const PER_ADDRESS_OR_NAME: Backoff = Backoff {
    free_attempts: 10,
    first: Duration::from_millis(50),
    max: Duration::from_secs(1),
};

impl Backoff {
    /// How long an attempt waits after so many wrong ones.
    fn delay(self, failures: u32) -> Duration {
        let Some(beyond) = failures.checked_sub(self.free_attempts) else {
            return Duration::ZERO;
        };
        (self.first * (1 << beyond.min(10))).min(self.max)
    }
}

#[derive(Debug, Clone, Copy)]
struct Counter {
    failures: u32,
    last: Instant,
    /// When the next attempt may begin.
    next_attempt: Instant,
}

/// Somebody has guessed so often that they are not heard for a while.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Throttled;

/// Counts wrong claims, and says how long the next one has to wait.
#[derive(Debug, Default)]
pub struct LoginThrottle {
    /// By a hash of what is counted, so that long names take no more than short ones.
    counts: HashMap<u64, Counter>,
    hasher: RandomState,
}

impl LoginThrottle {
    /// Somebody is about to make a claim. Returns how long that has to wait.
    ///
    /// # Errors
    /// If that would be very long.
    pub fn begin(
        &mut self,
        address: Option<IpAddr>,
        name: &str,
        now: Instant,
    ) -> Result<Duration, Throttled> {
        let [pair, from, user] = self.keys(address, name);
        let serialized = [(pair, PER_ADDRESS_AND_NAME), (from, PER_ADDRESS_OR_NAME)];
        let mut wait = self.counts.get(&user).map_or(Duration::ZERO, |count| {
            let until = count.last + PER_ADDRESS_OR_NAME.delay(count.failures);
            until.saturating_duration_since(now)
        });
        for (key, _) in serialized {
            if let Some(count) = self.counts.get(&key) {
                wait = wait.max(count.next_attempt.saturating_duration_since(now));
            }
        }
        if wait > MAX_WAIT {
            return Err(Throttled);
        }
        for (key, rule) in serialized {
            if let Some(count) = self.counts.get_mut(&key) {
                count.next_attempt = now + wait + rule.delay(count.failures);
            }
        }
        Ok(wait)
    }

    /// It was wrong.
    pub fn record_failure(&mut self, address: Option<IpAddr>, name: &str, now: Instant) {
        if self.counts.len() >= MAX_COUNTERS {
            self.counts
                .retain(|_, count| now.saturating_duration_since(count.last) < RETENTION);
        }
        if self.counts.len() >= MAX_COUNTERS {
            // Whoever sends so many names is found by the address.
            self.counts
                .retain(|_, count| count.failures > PER_ADDRESS_OR_NAME.free_attempts);
        }
        if self.counts.len() >= MAX_COUNTERS {
            self.counts.clear();
        }
        let [pair, from, user] = self.keys(address, name);
        for (key, rule) in [
            (pair, PER_ADDRESS_AND_NAME),
            (from, PER_ADDRESS_OR_NAME),
            (user, PER_ADDRESS_OR_NAME),
        ] {
            let count = self.counts.entry(key).or_insert(Counter {
                failures: 0,
                last: now,
                next_attempt: now,
            });
            if now.saturating_duration_since(count.last) >= RETENTION {
                count.failures = 0;
            }
            count.failures = count.failures.saturating_add(1);
            count.last = now;
            count.next_attempt = count.next_attempt.max(now + rule.delay(count.failures));
        }
    }

    /// It was right: who is known there need not wait for what they have mistyped.
    pub fn record_success(&mut self, address: Option<IpAddr>, name: &str) {
        let [pair, ..] = self.keys(address, name);
        self.counts.remove(&pair);
    }

    fn keys(&self, address: Option<IpAddr>, name: &str) -> [u64; 3] {
        let address = address.map(network);
        [
            self.hasher.hash_one((0, address, name)),
            self.hasher.hash_one((1, address)),
            self.hasher.hash_one((2, name)),
        ]
    }
}

/// Whose address it is: with IPv6 everybody has many.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            IpAddr::from([a, b, c, d, 0, 0, 0, 0])
        }
        v4 @ IpAddr::V4(_) => v4,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const FAILING_CLIENT: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1)));
    const OTHER_CLIENT: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 2)));

    /// Protects: a few mistakes cost nothing, more cost ever more, and the right password ends that.
    #[test]
    fn delay_grows_exponentially() {
        let (mut throttle, mut now) = (LoginThrottle::default(), Instant::now());
        let mut waited = Vec::new();
        for _ in 0..9 {
            let wait = throttle.begin(FAILING_CLIENT, "bob", now).unwrap();
            waited.push(wait.as_millis());
            now += wait;
            throttle.record_failure(FAILING_CLIENT, "bob", now);
        }
        assert_eq!(waited, [0, 0, 0, 100, 200, 400, 800, 1600, 3200]);
        throttle.record_success(FAILING_CLIENT, "bob");
        assert_eq!(
            throttle.begin(FAILING_CLIENT, "bob", now),
            Ok(Duration::ZERO)
        );
    }

    /// Protects: those whose password somebody else guesses wait a second at most, and others not at all.
    #[test]
    fn other_clients_wait_at_most_a_second() {
        let (mut throttle, mut now) = (LoginThrottle::default(), Instant::now());
        for _ in 0..100 {
            now += throttle.begin(FAILING_CLIENT, "bob", now).unwrap();
            throttle.record_failure(FAILING_CLIENT, "bob", now);
        }
        let wait = throttle.begin(OTHER_CLIENT, "bob", now).unwrap();
        assert_eq!(wait, Duration::from_secs(1));
        assert_eq!(throttle.begin(OTHER_CLIENT, "ann", now), Ok(Duration::ZERO));
        assert!(throttle.begin(FAILING_CLIENT, "ann", now).unwrap() <= Duration::from_secs(1));
        now += RETENTION;
        assert_eq!(
            throttle.begin(FAILING_CLIENT, "bob", now),
            Ok(Duration::ZERO)
        );
    }

    /// Protects: many attempts at the same time are no way around the wait, and at some point nobody waits with them.
    #[test]
    fn concurrent_attempts_are_serialized() {
        let (mut throttle, now) = (LoginThrottle::default(), Instant::now());
        for _ in 0..8 {
            throttle.record_failure(FAILING_CLIENT, "bob", now);
        }
        let waits: Vec<_> = (0..20)
            .map(|_| throttle.begin(FAILING_CLIENT, "bob", now))
            .collect();
        let first: Vec<_> = waits.iter().flatten().map(Duration::as_millis).collect();
        let each = |number: u128| 3200 * number;
        assert_eq!(first, Vec::from_iter((1..10).map(each)));
        assert!(waits.iter().skip(9).all(|wait| *wait == Err(Throttled)));
        assert_eq!(throttle.begin(OTHER_CLIENT, "ann", now), Ok(Duration::ZERO));
    }

    /// Whatever names are tried, memory is bounded, and the address stays known.
    #[test]
    fn bounded() {
        let (mut throttle, now) = (LoginThrottle::default(), Instant::now());
        for number in 0..MAX_COUNTERS {
            throttle.record_failure(FAILING_CLIENT, &number.to_string(), now);
            assert!(throttle.counts.len() <= MAX_COUNTERS + 3);
        }
        assert!(
            !throttle
                .begin(FAILING_CLIENT, "new", now)
                .unwrap_or(MAX_WAIT)
                .is_zero()
        );
    }
}
