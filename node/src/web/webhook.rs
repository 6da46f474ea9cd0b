//! Metrics of webhook delivery. They are zero on a node that has no webhook.

use ferrolite_http::{Family, Kind};

use super::metrics::float;
use crate::replica::handle::Handle;

pub(super) fn families(handle: &Handle) -> Vec<Family> {
    let delivery = handle.journal.webhook.snapshot().unwrap_or_default();
    let counter = |name, help, value| Family::single(name, help, Kind::Counter, float(value));
    vec![
        Family::single(
            "ferrolite_webhook_lag_seconds",
            "Age of the oldest transaction that the webhook's receiver has not accepted.",
            Kind::Gauge,
            delivery.lag.as_secs_f64(),
        ),
        counter(
            "ferrolite_webhook_requests_total",
            "Requests that the webhook's receiver has accepted from this node.",
            delivery.requests,
        ),
        counter(
            "ferrolite_webhook_failures_total",
            "Failed attempts to deliver changes to the webhook.",
            delivery.failures,
        ),
        counter(
            "ferrolite_webhook_gaps_total",
            "Times that changes were skipped in webhook delivery.",
            delivery.gaps,
        ),
    ]
}
