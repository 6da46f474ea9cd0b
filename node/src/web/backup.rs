//! Prometheus metrics of the backup.

use ferrolite_backup::Time;
use ferrolite_http::{Family, Kind};

use super::metrics::float;
use crate::backup::progress::Progress;

/// The metrics of this node's uploader. The lag is among those of [`protection`](super::protection).
pub(super) fn families(backup: &Progress) -> Vec<Family> {
    let doing = backup.doing();
    let gauge = |name, help, value| Family::single(name, help, Kind::Gauge, value);
    let counter = |name, help, value| Family::single(name, help, Kind::Counter, float(value));
    let seconds = |time: Option<Time>| float(time.map_or(0, Time::micros) / 1000) / 1000.0;
    vec![
        gauge(
            "ferrolite_backup_last_upload_timestamp_seconds",
            "Unix time of this node's last upload to the backup; 0 if none.",
            seconds(doing.last_upload),
        ),
        gauge(
            "ferrolite_backup_last_snapshot_timestamp_seconds",
            "Unix time of the last backup snapshot that this node completed; 0 if none.",
            seconds(doing.last_snapshot),
        ),
        gauge(
            "ferrolite_backup_histories",
            "Histories of this cluster in the backup location, as seen by the leader; more than 1 after a clone or a \
             restored disk.",
            float(doing.histories as u64),
        ),
        counter(
            "ferrolite_backup_forks_total",
            "Separate histories that this node has started.",
            doing.forks,
        ),
        counter(
            "ferrolite_backup_failures_total",
            "Failed backup attempts on this node.",
            doing.failures,
        ),
        counter(
            "ferrolite_backup_bytes_total",
            "Bytes that this node has uploaded to the backup.",
            doing.bytes,
        ),
    ]
}
