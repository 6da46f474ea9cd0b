//! The statements that take the most time, for the status page and the metrics.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde::{Deserialize, Serialize};

use super::disclosure::AttachedActivity;
use super::protection::Protection;
use super::report::Report;
use crate::metrics::{Family, Kind, Sample, float};

/// The statistics of one normalized statement in one database, since the node started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StatementStats {
    /// The name of the database.
    pub database: String,
    /// Identifies the statement on all nodes.
    pub id: String,
    /// The statement without its values. A long one is cut.
    pub sql: String,
    /// The number of calls, including those that failed.
    pub calls: u64,
    /// The number of calls that failed.
    pub errors: u64,
    /// The total time of all calls, in microseconds.
    pub total_micros: u64,
    /// The time of the slowest call, in microseconds.
    pub max_micros: u64,
    /// The number of rows and index entries that all calls have read.
    pub rows_read: u64,
    /// Whether the latest plan has a full scan of a table or an index.
    pub scans: bool,
}

impl StatementStats {
    /// The maximum number of statements in a response.
    pub const LISTED: usize = 50;
}

/// A node's response to `/overview?own`. Older versions send only the report, and ignore the rest.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ReportWithStatements {
    #[serde(flatten)]
    pub(super) report: Report,
    #[serde(default)]
    pub(super) statements: Vec<StatementStats>,
    #[serde(default)]
    pub(super) protection: Option<Protection>,
    /// `None` if the node's release does not keep these apart.
    #[serde(default)]
    pub(super) attached: Option<AttachedActivity>,
    #[serde(default)]
    pub(super) peer_versions: BTreeMap<u64, String>,
}

impl ReportWithStatements {
    /// Keeps the statements with the most total time.
    pub(super) fn keep_top(&mut self) {
        self.statements = top(std::mem::take(&mut self.statements));
        if let Some(AttachedActivity { statements, .. }) = &mut self.attached {
            statements.sort_by_key(|(statement, _)| Reverse(statement.total_micros));
            statements.truncate(StatementStats::LISTED);
        }
    }
}

/// Adds up what several nodes report on the same statement, and returns the statements with the most total time.
pub(super) fn top(statements: Vec<StatementStats>) -> Vec<StatementStats> {
    let mut sums = BTreeMap::new();
    for statement in statements {
        match sums.entry((statement.database.clone(), statement.id.clone())) {
            Entry::Vacant(vacant) => drop(vacant.insert(statement)),
            Entry::Occupied(occupied) => add(occupied.into_mut(), &statement),
        }
    }
    let mut top: Vec<_> = sums.into_values().collect();
    top.sort_by_key(|statement| Reverse(statement.total_micros));
    top.truncate(StatementStats::LISTED);
    top
}

fn add(sum: &mut StatementStats, other: &StatementStats) {
    // A node that has hardly run the statement may have done so before an index was created.
    if other.calls > sum.calls {
        sum.scans = other.scans;
    }
    sum.calls = sum.calls.saturating_add(other.calls);
    sum.errors = sum.errors.saturating_add(other.errors);
    sum.total_micros = sum.total_micros.saturating_add(other.total_micros);
    sum.max_micros = sum.max_micros.max(other.max_micros);
    sum.rows_read = sum.rows_read.saturating_add(other.rows_read);
}

/// The metrics of these statements.
pub(super) fn families(statements: &[StatementStats]) -> [Family; 6] {
    let family = |name, kind, help, value: fn(&StatementStats) -> f64| {
        let sample = |statement: &StatementStats| Sample {
            suffix: "",
            labels: vec![
                ("database", statement.database.clone()),
                ("id", statement.id.clone()),
                ("sql", statement.sql.clone()),
            ],
            value: value(statement),
        };
        Family {
            name,
            help,
            kind,
            samples: statements.iter().map(sample).collect(),
        }
    };
    [
        family(
            "ferrolite_statement_calls_total",
            Kind::Counter,
            "Calls of a statement, including failed ones.",
            |it| float(it.calls),
        ),
        family(
            "ferrolite_statement_errors_total",
            Kind::Counter,
            "Failed calls of a statement.",
            |it| float(it.errors),
        ),
        family(
            "ferrolite_statement_seconds_total",
            Kind::Counter,
            "Total time of a statement's calls.",
            |it| float(it.total_micros) / 1e6,
        ),
        family(
            "ferrolite_statement_max_seconds",
            Kind::Gauge,
            "Time of a statement's slowest call.",
            |it| float(it.max_micros) / 1e6,
        ),
        family(
            "ferrolite_statement_rows_read_total",
            Kind::Counter,
            "Rows and index entries that a statement has read.",
            |it| float(it.rows_read),
        ),
        family(
            "ferrolite_statement_scans",
            Kind::Gauge,
            "Whether a statement's latest plan has a full scan of a table or an index.",
            |it| f64::from(it.scans),
        ),
    ]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// During an upgrade, old and new nodes read each other's reports.
    #[test]
    fn reports_are_compatible_with_older_nodes() {
        let report = Report {
            id: u64::MAX,
            certificate_seconds: Some(-1),
            ..Report::default()
        };
        let old = serde_json::to_vec(&report).unwrap();
        let mut new: ReportWithStatements = serde_json::from_slice(&old).unwrap();
        assert_eq!((&new.report, new.statements.len()), (&report, 0));
        new.statements.push(StatementStats::default());
        let new = serde_json::to_vec(&new).unwrap();
        assert_eq!(serde_json::from_slice::<Report>(&new).unwrap(), report);
    }
}
