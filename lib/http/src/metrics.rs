//! Counters, in the text form that Prometheus reads.

use std::collections::BTreeMap;

use hyper::StatusCode;
use parking_lot::Mutex;

use crate::json::number;

/// The type of the text. Prometheus refuses a scrape without one that it knows.
pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What a family of samples is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// It only grows.
    Counter,
    /// It goes up and down.
    Gauge,
    /// How many values there were up to each bound, and their sum.
    Histogram,
}

/// Samples of one name.
#[derive(Debug, Clone)]
pub struct Family {
    /// The name, such as `ferrolite_has_leader`.
    pub name: &'static str,
    /// What it tells, in a line.
    pub help: &'static str,
    /// What it is.
    pub kind: Kind,
    /// The samples.
    pub samples: Vec<Sample>,
}

/// A value.
#[derive(Debug, Clone)]
pub struct Sample {
    /// What stands behind the family's name: `_bucket`, `_sum` or `_count` of a histogram.
    pub suffix: &'static str,
    /// Names and values that tell it from others. Few values for each name: all of them are kept for ever.
    pub labels: Vec<(&'static str, String)>,
    /// The value.
    pub value: f64,
}

impl Family {
    /// A family of one sample without labels.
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
    /// The samples of a histogram: for each bound how many values were above the one before it and not above this; how many were above
    /// all; and the sum of all.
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

/// A count as Prometheus has all values: exact up to 2⁵³.
#[expect(
    clippy::cast_precision_loss,
    reason = "a count that large is never reached"
)]
fn float(count: u64) -> f64 {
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

/// Writes families as text.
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

/// How many requests were answered, by path and status.
#[derive(Debug, Default)]
pub(crate) struct Requests(Mutex<BTreeMap<(&'static str, u16), u64>>);

impl Requests {
    /// Counts one. The path is one that is known, never what was sent.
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
            help: "Requests that were answered over HTTP.",
            kind: Kind::Counter,
            samples: samples.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    /// The text is what Prometheus' format demands: buckets add up, and labels cannot break out of their quotes.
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
