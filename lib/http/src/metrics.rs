//! Metrics in the Prometheus text exposition format.
//!
//! The crate `prometheus` cannot encode a family without samples, which a node lists until its first event.

use std::collections::BTreeMap;

use hyper::StatusCode;
use parking_lot::Mutex;

use crate::json::number;

/// Prometheus rejects a scrape without a content type that it knows.
pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// Cumulative bucket counts and the sum of the observations.
    Histogram,
}

/// A metric family: all samples with one name.
#[derive(Debug, Clone)]
pub struct Family {
    /// The name, such as `ferrolite_has_leader`.
    pub name: &'static str,
    /// A one-line description.
    pub help: &'static str,
    /// The metric type.
    pub kind: Kind,
    /// The samples.
    pub samples: Vec<Sample>,
}

/// One sample of a metric.
#[derive(Debug, Clone)]
pub struct Sample {
    /// The suffix after the family's name: `_bucket`, `_sum` or `_count` for a histogram, otherwise empty.
    pub suffix: &'static str,
    /// Label names and values. Keep the cardinality low, because every combination is stored permanently.
    pub labels: Vec<(&'static str, String)>,
    /// The value.
    pub value: f64,
}

impl Family {
    /// Creates a family with one unlabelled sample.
    pub fn single(name: &'static str, help: &'static str, kind: Kind, value: f64) -> Self {
        let sample = Sample {
            suffix: "",
            labels: Vec::new(),
            value,
        };
        Self {
            name,
            help,
            kind,
            samples: vec![sample],
        }
    }
}

impl Sample {
    /// Creates the samples of a histogram. `buckets` holds each upper bound with its non-cumulative count, `above`
    /// counts the observations above the last bound, and `sum` is the sum of all observations.
    pub fn histogram(
        labels: &[(&'static str, String)],
        buckets: &[(f64, u64)],
        above: u64,
        sum: f64,
    ) -> Vec<Self> {
        let sample = |suffix, bound: Option<f64>, value| {
            let mut labels = labels.to_vec();
            labels.extend(bound.map(|bound| ("le", format_value(bound))));
            Self {
                suffix,
                labels,
                value,
            }
        };
        let mut seen = 0;
        let mut samples = Vec::with_capacity(buckets.len() + 3);
        for &(bound, count) in buckets.iter().chain([&(f64::INFINITY, above)]) {
            seen += count;
            samples.push(sample("_bucket", Some(bound), float(seen)));
        }
        samples.push(sample("_sum", None, sum));
        samples.push(sample("_count", None, float(seen)));
        samples
    }
}

/// Converts a count to a Prometheus value, which is exact up to 2⁵³.
#[expect(
    clippy::cast_precision_loss,
    reason = "a count that large is never reached"
)]
pub(crate) fn float(count: u64) -> f64 {
    count as f64
}

fn format_value(value: f64) -> String {
    if value == f64::INFINITY {
        "+Inf".to_owned()
    } else if value == f64::NEG_INFINITY {
        "-Inf".to_owned()
    } else {
        value.to_string()
    }
}

/// Renders families in the text format.
pub(crate) fn write(families: &[Family]) -> String {
    let mut out = String::new();
    for family in families {
        let kind = match family.kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
        };
        let (name, help) = (
            family.name,
            family.help.replace('\\', "\\\\").replace('\n', "\\n"),
        );
        number(
            &mut out,
            format_args!("# HELP {name} {help}\n# TYPE {name} {kind}\n"),
        );
        for sample in &family.samples {
            out.push_str(name);
            out.push_str(sample.suffix);
            for (nth, (label, value)) in sample.labels.iter().enumerate() {
                let before = if nth == 0 { '{' } else { ',' };
                let value = value
                    .replace('\\', "\\\\")
                    .replace('"', "\\\"")
                    .replace('\n', "\\n");
                number(&mut out, format_args!("{before}{label}=\"{value}\""));
            }
            if !sample.labels.is_empty() {
                out.push('}');
            }
            number(&mut out, format_args!(" {}\n", format_value(sample.value)));
        }
    }
    out
}

/// Request counts by route and status.
#[derive(Debug, Default)]
pub(crate) struct Requests(Mutex<BTreeMap<(&'static str, u16), u64>>);

impl Requests {
    /// Counts a request. The label is a known route, never the path that the client sent.
    pub(crate) fn count(&self, route: Option<&'static str>, status: StatusCode) {
        let mut counts = self.0.lock();
        let key = (route.unwrap_or("other"), status.as_u16());
        *counts.entry(key).or_default() += 1;
    }

    pub(crate) fn family(&self) -> Family {
        let counts = self.0.lock();
        let samples = counts.iter().map(|((route, status), count)| Sample {
            suffix: "",
            labels: vec![("path", (*route).to_owned()), ("code", status.to_string())],
            value: float(*count),
        });
        Family {
            name: "ferrolite_http_requests_total",
            help: "HTTP requests by route and status code.",
            kind: Kind::Counter,
            samples: samples.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    /// Buckets are cumulative and label values are escaped, as the format requires.
    #[test]
    fn text_form() {
        let labels = [("database", "a\"b\\c\nd".to_owned())];
        let family = Family {
            name: "x_seconds",
            help: "Times.",
            kind: Kind::Histogram,
            samples: Sample::histogram(&labels, &[(0.001, 2), (0.5, 1)], 4, 9.5),
        };
        let up = Family::single("up", "Whether\nit is.", Kind::Gauge, 1.0);
        let label = r#"database="a\"b\\c\nd""#;
        assert_eq!(
            write(&[family, up]),
            format!(
                "# HELP x_seconds Times.\n# TYPE x_seconds histogram\n\
                 x_seconds_bucket{{{label},le=\"0.001\"}} 2\n\
                 x_seconds_bucket{{{label},le=\"0.5\"}} 3\n\
                 x_seconds_bucket{{{label},le=\"+Inf\"}} 7\n\
                 x_seconds_sum{{{label}}} 9.5\nx_seconds_count{{{label}}} 7\n\
                 # HELP up Whether\\nit is.\n# TYPE up gauge\nup 1\n"
            )
        );
    }
}
