//! Prometheus metrics of Raft, storage and the certificate.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use ferrolite_http::{Family, Kind, Sample};

use crate::context::Context;
use crate::replica::handle::Handle;
use crate::storage::store::Store;

/// The size of the log in bytes.
pub(super) fn log_bytes(store: &Store) -> u64 {
    store.log.bytes_from(store.log.first_index())
}

/// The size of each database in bytes, by name.
pub(super) fn databases(handle: &Handle) -> BTreeMap<String, u64> {
    handle.databases().unwrap_or_else(|error| {
        log::warn!(error:%; "the databases cannot be counted");
        BTreeMap::new()
    })
}

/// The total size of the databases in bytes.
pub(super) fn databases_bytes(handle: &Handle) -> u64 {
    databases(handle).values().sum()
}

/// Converts a count to a Prometheus value, which is exact up to 2⁵³.
#[expect(
    clippy::cast_precision_loss,
    reason = "a count that large is never reached"
)]
pub(super) fn float(value: u64) -> f64 {
    value as f64
}

pub(super) fn sample(label: &'static str, value: String, number: f64) -> Sample {
    Sample {
        suffix: "",
        labels: vec![(label, value)],
        value: number,
    }
}

pub(super) fn seconds(time: SystemTime) -> f64 {
    let since = time.duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_secs_f64()
}

/// All metrics of this module.
pub(super) fn families(context: &Context, started: SystemTime) -> Vec<Family> {
    let handle = &context.handle;
    let (status, store) = (handle.status(), &handle.store);
    let counted = &status.metrics;
    let gauge = |name, help, value| Family::single(name, help, Kind::Gauge, value);
    let counter = |name, help, value| Family::single(name, help, Kind::Counter, float(value));
    let is = |truth: bool| if truth { 1.0 } else { 0.0 };
    let of_each = |name, help, samples: Vec<Sample>| Family {
        name,
        help,
        kind: Kind::Gauge,
        samples,
    };
    let behind = status.peers.iter().map(|peer| {
        let lag = status.last.saturating_sub(peer.matched);
        sample("node", peer.id.to_string(), float(lag))
    });
    let sizes = databases(handle);
    let sizes = sizes
        .into_iter()
        .map(|(name, bytes)| sample("database", name, float(bytes)));
    let mut families = vec![
        gauge(
            "ferrolite_has_leader",
            "Whether this node knows a leader.",
            is(status.leader.is_some()),
        ),
        gauge(
            "ferrolite_is_leader",
            "Whether this node leads.",
            is(status.leads),
        ),
        gauge("ferrolite_term", "Raft's term.", float(status.term)),
        counter(
            "ferrolite_elections_total",
            "Elections that this node has begun.",
            counted.elections,
        ),
        counter(
            "ferrolite_elections_won_total",
            "Elections that this node has won.",
            counted.elections_won,
        ),
        gauge(
            "ferrolite_proposals_committed",
            "The last index of the log that a quorum has.",
            float(status.committed),
        ),
        gauge(
            "ferrolite_proposals_applied",
            "The last index of the log that the databases have.",
            float(status.applied),
        ),
        gauge(
            "ferrolite_proposals_pending",
            "Entries that wait for a quorum.",
            float(counted.uncommitted_proposals),
        ),
        counter(
            "ferrolite_proposals_failed_total",
            "Entries that were refused because too many waited.",
            counted.proposals_refused_full,
        ),
        of_each(
            "ferrolite_replica_lag_entries",
            "By how many entries the leader's log is ahead of a node's.",
            behind.collect(),
        ),
        of_each(
            "ferrolite_database_bytes",
            "How large a database is.",
            sizes.collect(),
        ),
        gauge(
            "ferrolite_log_bytes",
            "How large the log is.",
            float(log_bytes(store)),
        ),
        gauge(
            "ferrolite_disk_free_bytes",
            "How much room the disk of the data directory has.",
            float(store.space.shortage().free_bytes),
        ),
        gauge(
            "ferrolite_disk_short",
            "Whether writes are refused because the disk is nearly full.",
            is(store.space.is_short()),
        ),
        of_each(
            "ferrolite_build_info",
            "The version.",
            vec![sample("version", env!("CARGO_PKG_VERSION").to_owned(), 1.0)],
        ),
        gauge(
            "process_start_time_seconds",
            "When the node was started, in seconds since 1970.",
            seconds(started),
        ),
    ];
    if let Some(certificates) = &context.certificates {
        let until = certificates.credentials.details().until;
        families.push(gauge(
            "ferrolite_certificate_expiry_timestamp_seconds",
            "Until when the node's certificate is valid, in seconds since 1970.",
            seconds(until),
        ));
    }
    families
}
