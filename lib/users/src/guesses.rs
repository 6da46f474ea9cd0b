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
//! [shown before](crate::Remembered).

use std::collections::HashMap;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// What is counted is forgotten after so long without another wrong claim.
const MEMORY: Duration = Duration::from_secs(900);
/// Counts that are kept at one time.
const MOST: usize = 30_000;
/// Who would have to wait longer is turned away.
const MOST_PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
struct Rule {
    free: u32,
    first: Duration,
    most: Duration,
}

const PAIR: Rule = Rule {
    free: 3,
    first: Duration::from_millis(100),
    most: Duration::from_secs(10),
};
const ONE: Rule = Rule {
    free: 10,
    first: Duration::from_millis(50),
    most: Duration::from_secs(1),
};

impl Rule {
    /// How long an attempt waits after so many wrong ones.
    fn pause(self, wrong: u32) -> Duration {
        let Some(beyond) = wrong.checked_sub(self.free) else {
            return Duration::ZERO;
        };
        (self.first * (1 << beyond.min(10))).min(self.most)
    }
}

#[derive(Debug, Clone, Copy)]
struct Count {
    wrong: u32,
    last: Instant,
    /// When the next attempt may begin.
    free_at: Instant,
}

/// Somebody has guessed so often that they are not heard for a while.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooMany;

/// Counts wrong claims, and says how long the next one has to wait.
#[derive(Debug, Default)]
pub struct Guesses {
    /// By a hash of what is counted, so that long names take no more than short ones.
    counts: HashMap<u64, Count>,
    hasher: RandomState,
}

impl Guesses {
    /// Somebody is about to make a claim. Returns how long that has to wait.
    ///
    /// # Errors
    /// If that would be very long.
    pub fn begin(
        &mut self,
        address: Option<IpAddr>,
        name: &str,
        now: Instant,
    ) -> Result<Duration, TooMany> {
        let [pair, from, whom] = self.keys(address, name);
        let in_line = [(pair, PAIR), (from, ONE)];
        let mut wait = self.counts.get(&whom).map_or(Duration::ZERO, |count| {
            let until = count.last + ONE.pause(count.wrong);
            until.saturating_duration_since(now)
        });
        for (key, _) in in_line {
            if let Some(count) = self.counts.get(&key) {
                wait = wait.max(count.free_at.saturating_duration_since(now));
            }
        }
        if wait > MOST_PATIENCE {
            return Err(TooMany);
        }
        for (key, rule) in in_line {
            if let Some(count) = self.counts.get_mut(&key) {
                count.free_at = now + wait + rule.pause(count.wrong);
            }
        }
        Ok(wait)
    }

    /// It was wrong.
    pub fn wrong(&mut self, address: Option<IpAddr>, name: &str, now: Instant) {
        if self.counts.len() >= MOST {
            self.counts
                .retain(|_, count| now.saturating_duration_since(count.last) < MEMORY);
        }
        if self.counts.len() >= MOST {
            // Whoever sends so many names is found by the address.
            self.counts.retain(|_, count| count.wrong > ONE.free);
        }
        if self.counts.len() >= MOST {
            self.counts.clear();
        }
        let [pair, from, whom] = self.keys(address, name);
        for (key, rule) in [(pair, PAIR), (from, ONE), (whom, ONE)] {
            let count = self.counts.entry(key).or_insert(Count {
                wrong: 0,
                last: now,
                free_at: now,
            });
            if now.saturating_duration_since(count.last) >= MEMORY {
                count.wrong = 0;
            }
            count.wrong = count.wrong.saturating_add(1);
            count.last = now;
            count.free_at = count.free_at.max(now + rule.pause(count.wrong));
        }
    }

    /// It was right: who is known there need not wait for what they have mistyped.
    pub fn right(&mut self, address: Option<IpAddr>, name: &str) {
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

    const THERE: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1)));
    const HERE: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 2)));

    /// Protects: a few mistakes cost nothing, more cost ever more, and the right password ends that.
    #[test]
    fn longer_each_time() {
        let (mut guesses, mut now) = (Guesses::default(), Instant::now());
        let mut waited = Vec::new();
        for _ in 0..9 {
            let wait = guesses.begin(THERE, "bob", now).unwrap();
            waited.push(wait.as_millis());
            now += wait;
            guesses.wrong(THERE, "bob", now);
        }
        assert_eq!(waited, [0, 0, 0, 100, 200, 400, 800, 1600, 3200]);
        guesses.right(THERE, "bob");
        assert_eq!(guesses.begin(THERE, "bob", now), Ok(Duration::ZERO));
    }

    /// Protects: those whose password somebody else guesses wait a second at most, and others not at all.
    #[test]
    fn no_harm_for_others() {
        let (mut guesses, mut now) = (Guesses::default(), Instant::now());
        for _ in 0..100 {
            now += guesses.begin(THERE, "bob", now).unwrap();
            guesses.wrong(THERE, "bob", now);
        }
        let wait = guesses.begin(HERE, "bob", now).unwrap();
        assert_eq!(wait, Duration::from_secs(1));
        assert_eq!(guesses.begin(HERE, "ann", now), Ok(Duration::ZERO));
        assert!(guesses.begin(THERE, "ann", now).unwrap() <= Duration::from_secs(1));
        now += MEMORY;
        assert_eq!(guesses.begin(THERE, "bob", now), Ok(Duration::ZERO));
    }

    /// Protects: many attempts at the same time are no way around the wait, and at some point nobody waits with them.
    #[test]
    fn one_after_the_other() {
        let (mut guesses, now) = (Guesses::default(), Instant::now());
        for _ in 0..8 {
            guesses.wrong(THERE, "bob", now);
        }
        let waits: Vec<_> = (0..20).map(|_| guesses.begin(THERE, "bob", now)).collect();
        let first: Vec<_> = waits.iter().flatten().map(Duration::as_millis).collect();
        let each = |number: u128| 3200 * number;
        assert_eq!(first, Vec::from_iter((1..10).map(each)));
        assert!(waits.iter().skip(9).all(|wait| *wait == Err(TooMany)));
        assert_eq!(guesses.begin(HERE, "ann", now), Ok(Duration::ZERO));
    }

    /// Whatever names are tried, memory is bounded, and the address stays known.
    #[test]
    fn bounded() {
        let (mut guesses, now) = (Guesses::default(), Instant::now());
        for number in 0..MOST {
            guesses.wrong(THERE, &number.to_string(), now);
            assert!(guesses.counts.len() <= MOST + 3);
        }
        assert!(
            !guesses
                .begin(THERE, "new", now)
                .unwrap_or(MOST_PATIENCE)
                .is_zero()
        );
    }
}
