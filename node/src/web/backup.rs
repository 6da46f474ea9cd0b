//! Prometheus metrics of the backup.

use ferrolite_backup::Time;
use ferrolite_http::{Family, Kind};

use super::metrics::float;
use crate::backup::progress::Progress;
use crate::replica::handle::Handle;

/// All backup metrics. A follower reports no lag and no errors.
pub(super) fn families(backup: &Progress, handle: &Handle) -> Vec<Family> {
    let doing = backup.doing();
    let gauge = |name, help, value| Family::single(name, help, Kind::Gauge, value);
    let counter = |name, help, value| Family::single(name, help, Kind::Counter, float(value));
    let seconds = |time: Option<Time>| float(time.map_or(0, Time::micros) / 1000) / 1000.0;
    vec![
        gauge(
            "ferrolite_backup_behind_seconds",
            "For how long the oldest write has been committed that the backup does not have.",
            backup.behind(handle).as_secs_f64(),
        ),
        gauge(
            "ferrolite_backup_last_upload_timestamp_seconds",
            "When this node last put something into the backup, in seconds since 1970; 0 if it has not.",
            seconds(doing.last_success),
        ),
        gauge(
            "ferrolite_backup_last_snapshot_timestamp_seconds",
            "When this node last completed a snapshot of the backup, in seconds since 1970; 0 if it has not.",
            seconds(doing.last_snapshot),
        ),
        gauge(
            "ferrolite_backup_histories",
            "Histories of this cluster in the backup location, as the leader sees them; more than 1 after a clone or a restored disk.",
            float(if doing.ships {
                doing.histories as u64
            } else {
                0
            }),
        ),
        counter(
            "ferrolite_backup_forks_total",
            "Separate histories that this node has started.",
            doing.forks,
        ),
        counter(
            "ferrolite_backup_failures_total",
            "How often this node could not go on with the backup, and tried again.",
            doing.failures,
        ),
        counter(
            "ferrolite_backup_bytes_total",
            "Bytes that this node has put into the backup.",
            doing.bytes,
        ),
    ]
}
