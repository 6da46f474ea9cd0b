//! Login throttling with exponential backoff.
//!
//! Failed attempts are counted under three keys, and an attempt waits for the longest of the three delays:
//!
//! | key | failures without delay | first and maximum delay | concurrent attempts |
//! |---|---|---|---|
//! | address and name | 3 | 100 ms, 10 s | serialized |
//! | address | 10 | 50 ms, 1 s | serialized |
//! | name | 10 | 50 ms, 1 s | not serialized |
//!
//! An attacker who guesses a password from another address therefore delays its owner by at most one second, and not at
//! all if the correct password is [cached](crate::CredentialCache).

use std::collections::HashMap;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// A counter is reset after this time without another failure.
const RETENTION: Duration = Duration::from_secs(900);
/// The maximum number of counters.
const MAX_COUNTERS: usize = 30_000;
/// An attempt that would have to wait longer than this is rejected.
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
    /// Returns the delay after the given number of failures.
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

/// The error for an attempt that is rejected because of too many recent failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Throttled;

/// Counts failed logins and computes the delay before the next attempt.
#[derive(Debug, Default)]
pub struct LoginThrottle {
    /// Keyed by a hash, so that long names need no more memory than short ones.
    counts: HashMap<u64, Counter>,
    hasher: RandomState,
}

impl LoginThrottle {
    /// Registers an attempt and returns how long it must wait.
    ///
    /// # Errors
    /// Returns [`Throttled`] if the wait would exceed 30 seconds.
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

    /// Records a failed attempt.
    pub fn record_failure(&mut self, address: Option<IpAddr>, name: &str, now: Instant) {
        if self.counts.len() >= MAX_COUNTERS {
            self.counts
                .retain(|_, count| now.saturating_duration_since(count.last) < RETENTION);
        }
        if self.counts.len() >= MAX_COUNTERS {
            // Keep the high counts: a client that tries this many names is throttled by its address.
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

    /// Records a successful attempt, which clears the failures of this user at this address.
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

/// Maps an IPv6 address to its /64 network, because one client can use many addresses in it.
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

    /// The first failures cause no delay, further ones double it, and a success resets it.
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

    /// An attacked user waits at most one second, and other users do not wait.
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

    /// Concurrent attempts do not bypass the delay, and are rejected once the wait is too long.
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

    /// Memory is bounded however many names are tried, and the address stays throttled.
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
