//! Memory sampling and leak detection.
//!
//! A leader needs more memory than a follower, and a node that has just started or has never been the leader needs far
//! less than it will later. The check therefore uses the largest node at each sample. Memory is *stable* if the median
//! of the last minute is at most [`GROWTH_PERCENT`] above the median of the third minute. The first two minutes are
//! excluded, because caches fill and only one node has been the leader. A leak per row or per failover keeps growing
//! after that. The usage of each role is also reported.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrolite_client::Client;
use ferrolite_harness::{Cluster, Memory, Result, Status};
use parking_lot::Mutex;
use tokio::time::sleep;

const SAMPLE_EVERY: Duration = Duration::from_secs(2);
const MINUTE: Duration = Duration::from_secs(60);
/// The start of the baseline minute.
const SETTLED: Duration = Duration::from_secs(120);
/// In a shorter run, the baseline and the last minute are too close for a comparison.
pub(crate) const SHORTEST_RUN: Duration = Duration::from_secs(300);
/// The allowed growth from the baseline to the last minute.
pub(crate) const GROWTH_PERCENT: u64 = 25;

/// A node's resident memory at one time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    /// The time since the load started.
    at: Duration,
    pub(crate) node: u64,
    pub(crate) leads: bool,
    term: u64,
    pub(crate) kib: u64,
}

/// Samples the nodes, across restarts and other faults.
#[derive(Debug, Clone)]
pub(crate) struct Watcher {
    /// The ID, address and memory handle of each node.
    nodes: Vec<(u64, String, Memory)>,
    status_client: Client,
}

impl Watcher {
    /// Creates a watcher for the cluster's current nodes.
    ///
    /// # Errors
    /// Returns an error if the cluster has no nodes.
    pub(crate) fn of(cluster: &Cluster) -> Result<Self> {
        let nodes = cluster.nodes();
        Ok(Self {
            nodes: nodes
                .map(|node| (node.id, node.address.clone(), node.memory()))
                .collect(),
            status_client: cluster
                .status_client()
                .ok_or("a cluster without nodes")?
                .clone(),
        })
    }

    /// Returns the status and the resident memory, in KiB, of each node that responds.
    async fn look(&self) -> Vec<(Status, u64)> {
        let mut seen = Vec::new();
        for (id, address, memory) in &self.nodes {
            if let Some(kib) = memory.resident_kib() {
                let status = Status::ask(&self.status_client, *id, address).await;
                seen.extend(status.map(|status| (status, kib)));
            }
        }
        seen
    }
}

/// All samples of a run.
#[derive(Debug, Clone, Default)]
pub(crate) struct Samples(Arc<Mutex<Vec<Sample>>>);

impl Samples {
    /// Takes samples until the future is dropped.
    pub(crate) async fn take(self, watcher: Watcher, begun: Instant) {
        loop {
            let at = begun.elapsed();
            for (status, kib) in watcher.look().await {
                let sample = Sample {
                    at,
                    node: status.id,
                    leads: status.serves,
                    term: status.term,
                    kib,
                };
                self.all(|samples| samples.push(sample));
            }
            sleep(SAMPLE_EVERY).await;
        }
    }

    fn all<T>(&self, look: impl FnOnce(&mut Vec<Sample>) -> T) -> T {
        look(&mut self.0.lock())
    }

    /// Returns the last sample of each node, ordered by ID.
    pub(crate) fn latest(&self) -> Vec<Sample> {
        let mut latest = BTreeMap::new();
        self.all(|samples| latest.extend(samples.iter().map(|sample| (sample.node, *sample))));
        latest.into_values().collect()
    }

    /// Returns the number of terms in which a leader was observed.
    pub(crate) fn terms(&self) -> usize {
        let led = |samples: &mut Vec<Sample>| {
            let leaders = samples.iter().filter(|sample| sample.leads);
            leaders
                .map(|sample| sample.term)
                .collect::<std::collections::BTreeSet<_>>()
        };
        self.all(led).len()
    }

    /// Returns the samples of the leader or of the followers in a time range.
    fn of(&self, leads: bool, from: Duration, to: Duration) -> Vec<(Duration, u64)> {
        self.all(|samples| {
            let wanted =
                |sample: &&Sample| sample.leads == leads && (from..to).contains(&sample.at);
            let wanted = samples.iter().filter(wanted);
            wanted.map(|sample| (sample.at, sample.kib)).collect()
        })
    }

    /// Returns the samples of the largest node in a time range.
    fn largest(&self, from: Duration, to: Duration) -> Vec<(Duration, u64)> {
        self.all(|samples| {
            let mut largest: BTreeMap<Duration, u64> = BTreeMap::new();
            for sample in samples
                .iter()
                .filter(|sample| (from..to).contains(&sample.at))
            {
                let most = largest.entry(sample.at).or_default();
                *most = sample.kib.max(*most);
            }
            largest.into_iter().collect()
        })
    }

    /// Returns a report with one line per minute and a summary, and a violation unless memory is known to be stable.
    pub(crate) fn report(&self, ran: Duration) -> (String, Option<String>) {
        let mut text = String::new();
        let minutes = ran.as_secs().div_ceil(60);
        for minute in 0..minutes {
            let from = MINUTE * u32::try_from(minute).unwrap_or(u32::MAX);
            let of = |leads| mib(median(self.of(leads, from, from + MINUTE)));
            // Writing to a string cannot fail.
            let _ = writeln!(
                text,
                "  minute {:>3}   largest {:>6} MiB   leader {:>6} MiB   followers {:>6} MiB",
                minute + 1,
                mib(median(self.largest(from, from + MINUTE))),
                of(true),
                of(false)
            );
        }
        let settled = median(self.largest(SETTLED, SETTLED + MINUTE));
        let last = median(self.largest(ran.saturating_sub(MINUTE), Duration::MAX));
        let highest = self.largest(Duration::ZERO, Duration::MAX);
        let highest = highest.into_iter().map(|(_, kib)| kib).max();
        let slope = slope(&self.largest(SETTLED, Duration::MAX));
        let _ = writeln!(
            text,
            "  largest: third minute {} MiB, last {} MiB, highest {} MiB, {:+.2} MiB a minute from then on",
            mib(settled),
            mib(last),
            mib(highest),
            slope / 1024.0
        );
        (text, violation(ran, settled, last))
    }
}

/// Compares the last minute's median with the baseline. A comparison that cannot be made is a violation too.
fn violation(ran: Duration, settled: Option<u64>, last: Option<u64>) -> Option<String> {
    if ran < SHORTEST_RUN {
        return Some("the run was too short to check the memory bound".to_owned());
    }
    let (Some(settled), Some(last)) = (settled, last) else {
        return Some("the memory of the nodes could not be measured".to_owned());
    };
    let bound = settled + settled * GROWTH_PERCENT / 100;
    (last > bound).then(|| {
        format!(
            "memory of the largest node has grown from {} to {} MiB, and may at most have grown to {}",
            mib(Some(settled)),
            mib(Some(last)),
            mib(Some(bound))
        )
    })
}

/// Returns the median.
fn median(samples: Vec<(Duration, u64)>) -> Option<u64> {
    let mut kib: Vec<u64> = samples.into_iter().map(|(_, kib)| kib).collect();
    kib.sort_unstable();
    kib.get(kib.len() / 2).copied()
}

/// Returns the growth in KiB per minute, by a least-squares fit.
fn slope(samples: &[(Duration, u64)]) -> f64 {
    let points = samples.iter();
    let points: Vec<(f64, f64)> = points
        .map(|(at, kib)| (at.as_secs_f64() / 60.0, *kib as f64))
        .collect();
    let count = points.len() as f64;
    let (x, y) = points
        .iter()
        .fold((0.0, 0.0), |sum, point| (sum.0 + point.0, sum.1 + point.1));
    let (x, y) = (x / count, y / count);
    let both: f64 = points
        .iter()
        .map(|point| (point.0 - x) * (point.1 - y))
        .sum();
    let squares: f64 = points.iter().map(|point| (point.0 - x).powi(2)).sum();
    if squares > 0.0 { both / squares } else { 0.0 }
}

/// Formats an amount in MiB.
pub(crate) fn mib(kib: Option<u64>) -> String {
    kib.map_or("—".to_owned(), |kib| {
        format!("{:.1}", kib as f64 / 1024.0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bound holds only if it was checked.
    #[test]
    fn an_unchecked_bound_is_a_violation() {
        let check = |ran, last| violation(ran, Some(1000), last).unwrap_or_default();
        assert_eq!(check(SHORTEST_RUN, Some(1250)), "");
        assert!(check(SHORTEST_RUN, Some(1251)).contains("has grown"));
        assert!(check(SHORTEST_RUN, None).contains("could not be measured"));
        assert!(check(SHORTEST_RUN - SAMPLE_EVERY, Some(1000)).contains("too short"));
    }
}
