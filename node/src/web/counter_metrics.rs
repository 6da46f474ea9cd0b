//! Prometheus metrics from the node's counters and histograms.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrolite_http::{Family, Kind, Sample};

use super::metrics::{float, sample, seconds};
use super::overview::{History, damaged_pages};
use crate::metrics::{HistogramSnapshot, Statements};
use crate::replica::handle::Handle;

/// Bucket bounds are powers of two, from 2⁶ µs to 2²³ µs (8.4 s).
const FIRST: usize = 6;
const LAST: usize = 23;

/// Converts a latency histogram to Prometheus samples.
fn histogram(labels: &[(&'static str, String)], reading: &HistogramSnapshot) -> Vec<Sample> {
    let bound = |doublings: usize| Duration::from_micros(1 << doublings).as_secs_f64();
    let first: u64 = (1..=FIRST).map(|n| reading.doubling(n)).sum();
    let others = (FIRST + 1..=LAST).map(|n| (bound(n), reading.doubling(n)));
    let buckets: Vec<_> = [(bound(FIRST), first)].into_iter().chain(others).collect();
    let bounded: u64 = buckets.iter().map(|(_, count)| count).sum();
    let sum = Duration::from_micros(reading.sum_micros).as_secs_f64();
    Sample::histogram(
        labels,
        &buckets,
        reading.count().saturating_sub(bounded),
        sum,
    )
}

fn outcomes(kind: &'static str, statements: &Statements) -> [Sample; 3] {
    let now = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    [
        ("ok", statements.times.read().count()),
        ("error", now(&statements.errors)),
        ("unknown", now(&statements.unknown)),
    ]
    .map(|(outcome, count)| Sample {
        suffix: "",
        labels: vec![("kind", kind.to_owned()), ("outcome", outcome.to_owned())],
        value: float(count),
    })
}

/// All counter and histogram metrics.
pub(super) fn families(handle: &Handle, history: &History) -> Vec<Family> {
    let counters = &handle.store.counters;
    let kinds = [("read", &counters.reads), ("write", &counters.writes)];
    let of = |name, help, kind, samples| Family {
        name,
        help,
        kind,
        samples,
    };
    let trips = counters.round_trips.all().into_iter();
    let times = kinds.iter().flat_map(|(kind, statements)| {
        histogram(&[("kind", (*kind).to_owned())], &statements.times.read())
    });
    let mut families = vec![
        of(
            "ferrolite_statements_total",
            "Statements by kind and outcome.",
            Kind::Counter,
            kinds
                .iter()
                .flat_map(|(kind, statements)| outcomes(kind, statements))
                .collect(),
        ),
        of(
            "ferrolite_statement_duration_seconds",
            "Latency of successful statements, until the response is ready to send.",
            Kind::Histogram,
            times.collect(),
        ),
        of(
            "ferrolite_log_sync_duration_seconds",
            "Latency of log syncs to disk.",
            Kind::Histogram,
            histogram(&[], &counters.syncs.read()),
        ),
        of(
            "ferrolite_peer_round_trip_seconds",
            "Round-trip time to a peer, measured by the leader.",
            Kind::Gauge,
            trips
                .map(|(to, took)| sample("to", to.to_string(), took.as_secs_f64()))
                .collect(),
        ),
        Family::single(
            "ferrolite_leader_changes_total",
            "Leader changes seen by this node.",
            Kind::Counter,
            float(history.leader_changes()),
        ),
        Family::single(
            "ferrolite_failovers_total",
            "Leader changes seen by this voter that were no planned transfers.",
            Kind::Counter,
            float(history.failovers()),
        ),
        Family::single(
            "ferrolite_damaged_pages_total",
            "Corrupt pages detected on disk.",
            Kind::Counter,
            float(damaged_pages(handle)),
        ),
        Family::single(
            "ferrolite_state_mismatches_total",
            "Transactions that a follower rejected because its database has another state.",
            Kind::Counter,
            float(counters.state_mismatches.load(Ordering::Relaxed)),
        ),
        Family::single(
            "ferrolite_repaired_pages_total",
            "Corrupt pages repaired.",
            Kind::Counter,
            float(counters.repaired_pages.load(Ordering::Relaxed)),
        ),
    ];
    families.push(of(
        "ferrolite_connections",
        "Connected clients.",
        Kind::Gauge,
        [("dqlite", &counters.dqlite), ("http", &counters.http)]
            .map(|(protocol, present)| {
                sample("protocol", protocol.to_owned(), float(present.count()))
            })
            .into(),
    ));
    if let Some(at) = counters.copied_at() {
        families.push(Family::single(
            "ferrolite_backup_last_success_timestamp_seconds",
            "Unix time of the last complete database export.",
            Kind::Gauge,
            seconds(at),
        ));
    }
    if let Some((_, reserve)) = handle.store.space.whole() {
        families.push(Family::single(
            "ferrolite_disk_reserve_bytes",
            "Free disk space below which writes are refused.",
            Kind::Gauge,
            float(reserve),
        ));
    }
    families
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Histogram;

    /// Every duration is counted, the shortest in the first bucket and the longest in `+Inf`.
    #[test]
    fn buckets() {
        let times = Histogram::default();
        for micros in [1, 63, 64, 1000, 60_000_000] {
            times.record(Duration::from_micros(micros));
        }
        let samples = histogram(&[], &times.read());
        let value = |suffix, bound: &str| {
            let is_it = |sample: &&Sample| {
                sample.suffix == suffix && sample.labels.iter().all(|(_, value)| value == bound)
            };
            samples.iter().find(is_it).map(|sample| sample.value)
        };
        assert_eq!(value("_bucket", "0.000064"), Some(2.0));
        assert_eq!(value("_bucket", "0.000128"), Some(3.0));
        assert_eq!(value("_bucket", "8.388608"), Some(4.0));
        assert_eq!(value("_bucket", "+Inf"), Some(5.0));
        assert_eq!(value("_count", ""), Some(5.0));
    }
}
