//! Process metrics, under the standard Prometheus names.

use ferrolite_http::{Family, Kind};

use crate::sys::process;

/// The available process metrics. There are none on systems other than Linux.
pub(super) fn families() -> Vec<Family> {
    let http_failure = [
        (
            "process_resident_memory_bytes",
            "Resident memory.",
            Kind::Gauge,
            process::resident_bytes(),
        ),
        (
            "process_cpu_seconds_total",
            "CPU time used.",
            Kind::Counter,
            process::cpu_seconds(),
        ),
        (
            "process_open_fds",
            "Open file descriptors.",
            Kind::Gauge,
            process::open_descriptors()
                .and_then(|count| u32::try_from(count).ok())
                .map(f64::from),
        ),
        (
            "process_max_fds",
            "Maximum number of open file descriptors.",
            Kind::Gauge,
            process::max_descriptors(),
        ),
    ];
    let http_failure = http_failure.into_iter();
    http_failure
        .filter_map(|(name, help, kind, value)| Some(Family::single(name, help, kind, value?)))
        .collect()
}
