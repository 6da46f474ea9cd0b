//! Restricts reports and metrics to what their reader may see.
//!
//! An administrator of the cluster sees everything. Any other user sees the databases that they may read, and the transactions and
//! statements in those, but no warnings: a log message can name any database, user or address.

use std::collections::BTreeSet;

use super::report::Report;
use super::statements::{self, StatementStats};
use crate::access::{Credentials, Rights};
use crate::metrics::{Family, Sample};
use crate::node::Node;

/// Maximum number of databases in a report. The largest ones are kept.
const MAX_DATABASES: usize = 1000;

/// The sender of a request for status information.
pub(crate) struct Viewer<'r, N: Node> {
    pub(crate) node: &'r N,
    pub(crate) caller: &'r N::Caller,
    pub(crate) credentials: &'r Credentials,
    pub(crate) rights: Rights,
}

impl<N: Node> Viewer<'_, N> {
    async fn readable(&self, databases: BTreeSet<String>) -> BTreeSet<String> {
        let readable = self.node.readable(self.caller, self.credentials, databases);
        readable.await
    }

    /// Removes from the reports what the viewer may not see.
    pub(super) async fn restrict_reports(&self, mut reports: Vec<&mut Report>) {
        if !self.rights.cluster {
            let mut names = BTreeSet::new();
            for report in &reports {
                names.extend(report.databases.iter().map(|it| it.name.clone()));
                names.extend(report.transactions.iter().map(|it| it.database.clone()));
            }
            let readable = self.readable(names).await;
            for report in &mut reports {
                report.databases.retain(|it| readable.contains(&it.name));
                report.database_count = report.databases.len() as u64;
                let transactions = &mut report.transactions;
                transactions.retain(|it| readable.contains(&it.database));
                report.warnings.clear();
            }
        }
        // Only now, so that other users' databases cannot displace the viewer's.
        for report in reports {
            report.databases.truncate(MAX_DATABASES);
        }
    }

    /// The statements with the most total time in the databases that the viewer may read.
    pub(super) async fn top_statements(&self, mut all: Vec<StatementStats>) -> Vec<StatementStats> {
        if !self.rights.cluster {
            let names = all.iter().map(|it| it.database.clone()).collect();
            let readable = self.readable(names).await;
            all.retain(|it| readable.contains(&it.database));
        }
        statements::top(all)
    }

    /// Removes the samples of databases that the viewer may not read.
    pub(super) async fn restrict_metrics(&self, families: &mut [Family]) {
        if self.rights.cluster {
            return;
        }
        let samples = families.iter().flat_map(|family| &family.samples);
        let names = samples.filter_map(database_of).cloned().collect();
        let readable = self.readable(names).await;
        for family in families {
            let samples = &mut family.samples;
            samples.retain(|sample| database_of(sample).is_none_or(|name| readable.contains(name)));
        }
    }
}

fn database_of(sample: &Sample) -> Option<&String> {
    let mut labels = sample.labels.iter();
    labels.find_map(|(label, value)| (*label == "database").then_some(value))
}
