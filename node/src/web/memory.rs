//! Metrics of the memory account, and of the queue of log lines.

use ferrolite_http::{Family, Kind};
use ferrolite_memory::{Account, Purpose};

use super::metrics::{float, sample};

/// The metrics of an account. The limit and the available memory are omitted if they are unknown.
pub(super) fn families(account: &Account) -> Vec<Family> {
    let gauge = |name, help, bytes| Family::single(name, help, Kind::Gauge, float(bytes));
    let charged = Purpose::ALL.iter().map(|purpose| {
        let bytes = account.charged_for(*purpose);
        sample("purpose", purpose.name().to_owned(), float(bytes))
    });
    let mut families = vec![
        Family {
            name: "ferrolite_memory_charged_bytes",
            help: "Memory that clients' work holds or has reserved.",
            kind: Kind::Gauge,
            samples: charged.collect(),
        },
        Family::single(
            "ferrolite_memory_refusals_total",
            "Allocations that the memory limit has refused.",
            Kind::Counter,
            float(account.refusals()),
        ),
        Family::single(
            "ferrolite_stderr_dropped_lines_total",
            "Log lines that were dropped because standard error was not read in time.",
            Kind::Counter,
            float(crate::metrics::log_queue::LogQueue::dropped_lines()),
        ),
    ];
    let limit = Some(account.limit_bytes()).filter(|it| *it < u64::MAX);
    families.extend(limit.map(|it| {
        gauge(
            "ferrolite_memory_limit_bytes",
            "The node's memory limit.",
            it,
        )
    }));
    families.extend(account.headroom().map(|it| {
        gauge(
            "ferrolite_memory_available_bytes",
            "Memory that the process can still allocate.",
            it.available_bytes,
        )
    }));
    families
}
