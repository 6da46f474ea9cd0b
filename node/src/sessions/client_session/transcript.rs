//! Records the results of a request that has a [claim](crate::replica::claims), for its receipt.

use ferrolite_sql::Statement;
use ferrolite_wire::outcome::Step;

use super::ClientSession;
use crate::sessions::result_set::may_change_rows;
use crate::sessions::values::DeclaredType;

impl ClientSession {
    /// Records the current row. Columns without a kind are plain.
    pub(crate) fn record_row(&self, statement: &Statement, kinds: &[DeclaredType]) {
        let kind = |at| kinds.get(at).copied().unwrap_or(DeclaredType::Plain);
        match &self.claim {
            Some(claim) if self.sql.has_write_lock() && !self.sql.has_attachments() => {
                claim.record_row(
                    statement
                        .row()
                        .enumerate()
                        .map(|(at, value)| kind(at).wire(value)),
                );
            }
            // Most queries are followed by no commit, and another database's rows must not enter this one's backup.
            Some(claim) => claim.omit_results(),
            None => {}
        }
    }

    /// `total_changes` is the count before the statement.
    pub(super) fn record_success(&self, statement: &mut Statement, total_changes: i64) {
        let Some(claim) = &self.claim else {
            return;
        };
        claim.end_statement(|| {
            let (counters, all) = (self.sql.counters(), statement.columns());
            let columns = all.names.iter().zip(&all.declared).zip(&all.tables);
            Step {
                columns: columns
                    .map(|((name, declared), table)| {
                        (name.clone(), declared.clone(), table.clone())
                    })
                    .collect(),
                last_insert_id: counters.last_insert_rowid,
                changes: counters.changes.unsigned_abs(),
                has_changed_rows: may_change_rows(statement)
                    && self.sql.total_changes() != total_changes,
                only_reads: !statement.needs_write_lock(),
                in_transaction: self.sql.in_transaction() && !self.is_commit_deferred,
                ..Step::default()
            }
        });
    }
}
