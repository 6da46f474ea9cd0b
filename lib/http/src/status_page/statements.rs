//! The statements that take the most time, for the status page and the metrics.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde::{Deserialize, Serialize};

use crate::metrics::{Family, Kind, Sample, float};
use crate::node::report::Report;
use crate::node::report::{AttachedActivity, Protection, StatementStats};

/// A node's response to `/overview?own`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct ReportWithStatements {
    #[serde(flatten)]
    pub(super) report: Report,
    pub(super) statements: Vec<StatementStats>,
    pub(super) protection: Protection,
    /// It has no default, because `statements` can be disclosed only if these were kept apart.
    pub(super) attached: AttachedActivity,
    pub(super) peer_versions: BTreeMap<u64, String>,
}

impl ReportWithStatements {
    /// Keeps the statements with the most total time.
    pub(super) fn keep_top(&mut self) {
        self.statements = top(std::mem::take(&mut self.statements));
        let attached = &mut self.attached.statements;
        attached.sort_by_key(|(statement, _)| Reverse(statement.total_micros));
        attached.truncate(StatementStats::LISTED);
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
