//! Deleting or rekeying rows of a large [self-referencing table](ferrolite_sql_dialect) without a table scan for each row.

use ferrolite_sql_dialect as dialect;
use ferrolite_sql_dialect::Orphans;
use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_text::literal;

use super::violation;
use crate::session::{Session, Statement, Step};

/// Up to this number of rows, scanning is faster than recompiling the statement.
const SCAN_THRESHOLD_ROWS: usize = 1000;

impl Session {
    /// Runs such a statement. Returns `None`, with no effect, if the engine must run it in the ordinary way.
    pub(in crate::session) fn run_self_referencing(
        &self,
        statement: &mut Statement,
    ) -> Result<Option<Step>, Error> {
        let Some(tree) = statement.findings.tree.clone() else {
            return Ok(None);
        };
        // EXPLAIN deletes nothing, and has rows.
        if statement.inner.num_columns() > 0
            || !self.connection.foreign_keys_enabled()
            || self.client.is_on(settings::DEFER_FOREIGN_KEYS)
            || !self.has_many_rows(&tree.table)?
        {
            return Ok(None);
        }
        let is_autocommit = self.connection.get_auto_commit();
        self.execute_own("SAVEPOINT ferrolite_tree")?;
        let aside = self.client.pending_keys.set_aside();
        let done =
            dialect::without_tree_keys(&self.client, &tree, || self.advance_or_reset(statement));
        let changes = self.connection.changes();
        // The statement was recompiled for a table without the self-reference.
        statement.findings.tree = Some(tree.clone());
        let mut left = match done {
            Ok(Ok(_)) => tree.orphans(&self.client).map_err(Error::from),
            Ok(Err(error)) => Err(error),
            Err(error) => Err(error.into()),
        };
        self.client.pending_keys.put_back(aside);
        if self.connection.get_auto_commit() {
            // The engine has ended the transaction.
            return left.map(|_| Some(Step::Done));
        }
        let keeps_changes = matches!(left, Ok(Orphans::None));
        if !keeps_changes {
            self.set_counters(statement.counters);
            self.roll_back_to("ferrolite_tree")?;
            if let Ok(Orphans::Left(now)) = &left
                && tree
                    .count_orphans(&self.client)
                    .and_then(|before| now.exceeds(&before))
                    .is_ok_and(|is_new| is_new)
            {
                left = Ok(Orphans::New);
            }
        }
        self.release_own("RELEASE ferrolite_tree", is_autocommit)?;
        match left {
            Ok(Orphans::None) => {
                self.connection.set_changes(changes);
                Ok(Some(Step::Done))
            }
            Ok(Orphans::New) => Err(violation()),
            // Other rows may have violated another key and then satisfied it again.
            Err(error) if error.code() != code::CONSTRAINT_FOREIGNKEY => Err(error),
            Ok(Orphans::Left(_) | Orphans::Unknown) | Err(_) => {
                statement.inner.reset()?;
                Ok(None)
            }
        }
    }

    fn has_many_rows(&self, table: &str) -> Result<bool, Error> {
        let table = literal::identifier(table);
        let sql = format!("SELECT 1 FROM main.{table} LIMIT 1 OFFSET {SCAN_THRESHOLD_ROWS}");
        let rows = self.connection.prepare(sql);
        let rows = rows.and_then(|mut rows| rows.run_collect_rows());
        let rows = rows.map_err(|error| self.explain_write(error))?;
        Ok(!rows.is_empty())
    }
}
