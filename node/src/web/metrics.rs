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
        log::warn!(error:%; "cannot list the databases");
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
    let versions = handle.peer_versions.of(status.configuration.as_ref());
    let versions = versions.into_iter().map(|(id, version)| Sample {
        suffix: "",
        labels: vec![("node", id.to_string()), ("version", version)],
        value: 1.0,
    });
    let sizes = databases(handle);
    let sizes = sizes
        .into_iter()
        .map(|(name, bytes)| sample("database", name, float(bytes)));
    let mut families = vec![
        gauge(
            "ferrolite_unhealthy",
            "1 if the disk of this node fails or hangs, or its threads make no progress.",
            is(handle.vitals.fault().is_some()),
        ),
        gauge(
            "ferrolite_has_leader",
            "Whether this node knows a leader.",
            is(status.leader.is_some()),
        ),
        gauge(
            "ferrolite_is_leader",
            "Whether this node is the leader.",
            is(status.leads),
        ),
        gauge("ferrolite_term", "Current Raft term.", float(status.term)),
        counter(
            "ferrolite_elections_total",
            "Elections started by this node.",
            counted.elections,
        ),
        counter(
            "ferrolite_elections_won_total",
            "Elections won by this node.",
            counted.elections_won,
        ),
        gauge(
            "ferrolite_proposals_committed",
            "Index of the last committed log entry.",
            float(status.committed),
        ),
        gauge(
            "ferrolite_proposals_applied",
            "Index of the last applied log entry.",
            float(status.applied),
        ),
        gauge(
            "ferrolite_proposals_pending",
            "Log entries waiting for a quorum.",
            float(counted.uncommitted_proposals),
        ),
        counter(
            "ferrolite_proposals_failed_total",
            "Log entries refused because too many were pending.",
            counted.proposals_refused_full,
        ),
        of_each(
            "ferrolite_replica_lag_entries",
            "Replication lag of a node behind the leader, in log entries.",
            behind.collect(),
        ),
        of_each(
            "ferrolite_database_bytes",
            "Size of a database.",
            sizes.collect(),
        ),
        gauge(
            "ferrolite_log_bytes",
            "Size of the log.",
            float(log_bytes(store)),
        ),
        gauge(
            "ferrolite_disk_free_bytes",
            "Free space on the data directory's disk.",
            float(store.space.shortage().free_bytes),
        ),
        gauge(
            "ferrolite_disk_short",
            "Whether writes are refused because the disk is nearly full.",
            is(store.space.is_short()),
        ),
        of_each(
            "ferrolite_build_info",
            "Ferrolite version.",
            vec![sample("version", env!("CARGO_PKG_VERSION").to_owned(), 1.0)],
        ),
        of_each(
            "ferrolite_peer_info",
            "Ferrolite version with which another member last connected.",
            versions.collect(),
        ),
        gauge(
            "process_start_time_seconds",
            "Unix time at which the node started.",
            seconds(started),
        ),
    ];
    if let Some(certificates) = &context.certificates {
        let until = certificates.expiry();
        families.push(gauge(
            "ferrolite_certificate_expiry_timestamp_seconds",
            "Unix time at which the node's certificate expires.",
            seconds(until),
        ));
    }
    families
}
