//! Atomic imports that are too large for one transaction.
//!
//! The rows go into a staging table in many short transactions, and a last transaction renames it to the target. A
//! failed or cancelled import drops the staging table. If the client is killed, a later import drops it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ferrolite_client::Session;

use super::load::{Failure, ImportProgress, Job, MAX_ATTEMPTS, Prepared, may_resume};
use super::schema::{self, EmptyTable};
use crate::error::Error;
use crate::shell::connection::{Connection, Target};
use crate::sql::literal::{self, identifier};

/// A staging table is named `PREFIX`, start time, `_`, random number, `_`, target table.
const PREFIX: &str = "ferrolite_staging_";
/// The age at which the staging table of any target counts as abandoned.
const ABANDONED_SECONDS: i64 = 24 * 3600;
/// The time that a cancelled import may spend dropping its staging table.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The table that the staging table becomes.
pub(super) enum Destination<'a> {
    /// A new table with this CREATE statement.
    New {
        table: &'a str,
        create: &'a str,
        replace: bool,
    },
    /// An existing table without rows.
    Empty(EmptyTable),
}

/// A staged import.
pub(super) struct Staging<'a> {
    name: String,
    destination: Destination<'a>,
    /// The database in which the staging table may exist.
    cleanup: Option<Target>,
}

impl Destination<'_> {
    fn table(&self) -> &str {
        match self {
            Self::New { table, .. } => table,
            Self::Empty(empty) => &empty.name,
        }
    }
}

impl<'a> Staging<'a> {
    pub fn new(destination: Destination<'a>) -> Self {
        let (now, random) = (jiff::Timestamp::now().as_second(), fastrand::u32(..));
        let name = format!("{PREFIX}{now}_{random}_{}", destination.table());
        Self {
            name,
            destination,
            cleanup: None,
        }
    }

    /// Loads and publishes the rows. `in_doubt` is set while the outcome of the last transaction is unknown.
    pub async fn run(
        mut self,
        connection: &mut Connection,
        prepared: &Arc<Prepared>,
        progress: &mut ImportProgress,
        in_doubt: &AtomicBool,
    ) -> Result<(), Failure> {
        let target = Target {
            staleness: None,
            ..connection.target()
        };
        self.cleanup = Some(target.clone());
        let (setup, swap) = self.statements();
        let job = Job {
            table: &self.name,
            setup,
            transaction_bytes: Some(prepared.transaction_bytes),
            is_countable: true,
            in_doubt: &AtomicBool::new(false),
        };
        let mut result = job.run(connection, prepared, progress).await;
        if result.is_ok() {
            result = self.publish(target, &swap, in_doubt).await;
        }
        if let Err(failure) = &mut result {
            if let Failure::Refused {
                source: ferrolite_client::Error::Server { message, .. },
                ..
            } = failure
            {
                *message = message.replace(&self.name, self.destination.table());
            }
            if connection.fetch(&drop_table(&self.name)).await.is_err() {
                self.warn_of_leftover();
            }
        }
        self.cleanup = None;
        result
    }

    /// Returns the statements that create the staging table, and those that turn it into the target.
    fn statements(&self) -> (Vec<String>, Vec<String>) {
        let (staging, table) = (identifier(&self.name), self.destination.table());
        let (create, indexes, replace) = match &self.destination {
            Destination::New {
                create, replace, ..
            } => (*create, [].as_slice(), *replace),
            Destination::Empty(empty) => (empty.create.as_str(), empty.indexes.as_slice(), true),
        };
        let mut setup = vec![format!(
            "CREATE TABLE {staging} {}",
            schema::split(create).1
        )];
        let mut swap = Vec::from_iter(replace.then(|| drop_table(table)));
        // Indexes cannot be renamed, so they are built at the end. Copies of the unique ones find the line of a duplicate.
        for (number, (head, columns)) in indexes.iter().map(|sql| schema::split(sql)).enumerate() {
            if schema::has_keyword(head, "UNIQUE") {
                let index = identifier(&format!("{}_{number}", self.name));
                setup.push(format!(
                    "CREATE UNIQUE INDEX {index} ON {staging} {columns}"
                ));
                swap.push(format!("DROP INDEX {index}"));
            }
        }
        swap.push(format!(
            "ALTER TABLE {staging} RENAME TO {}",
            identifier(table)
        ));
        swap.extend_from_slice(indexes);
        (setup, swap)
    }

    /// Runs the last transaction on its own connection, so that its PRAGMA does not affect the shell.
    async fn publish(
        &self,
        target: Target,
        swap: &[String],
        in_doubt: &AtomicBool,
    ) -> Result<(), Failure> {
        let connection = Connection::connect(target, |_| {}).await;
        let mut connection = connection.map_err(Failure::Other)?;
        let (mut attempt, mut losses) = (1, ferrolite_client::Losses::default());
        loop {
            let session = connection.session().await.map_err(Failure::Other)?;
            match self.try_publish(session, swap, in_doubt).await {
                Err(Failure::Client(error))
                    if attempt < MAX_ATTEMPTS && may_resume(&error, &mut losses) =>
                {
                    connection.note(&error);
                    attempt += 1;
                }
                result => return result,
            }
        }
    }

    async fn try_publish(
        &self,
        session: &mut Session,
        swap: &[String],
        in_doubt: &AtomicBool,
    ) -> Result<(), Failure> {
        // Otherwise the rename fails if a trigger mentions the table that has just been dropped.
        session
            .execute("PRAGMA legacy_alter_table = ON", ())
            .await?;
        let mut transaction = session.transaction().await?;
        if in_doubt.load(Ordering::Relaxed) {
            let exists = "SELECT 1 FROM sqlite_master WHERE name = ?";
            let staged = transaction
                .query::<i64>(exists, (self.name.as_str(),))
                .await?;
            in_doubt.store(false, Ordering::Relaxed);
            if staged.is_empty() {
                return Ok(());
            }
        }
        if let Destination::Empty(empty) = &self.destination {
            let now: Vec<(String, String)> = transaction
                .query(&EmptyTable::query(&empty.name), ())
                .await?;
            if !now.iter().map(|(sql, _)| sql).eq(empty.statements()) {
                let message = format!("another client modified {} during the import", empty.name);
                return Err(Failure::Other(Error::input(message)));
            }
        }
        for sql in swap {
            transaction.execute(sql, ()).await?;
        }
        super::load::commit(transaction, in_doubt).await
    }

    fn warn_of_leftover(&self) {
        super::print_note(
            "",
            &format!(
                "warning: the staging table {} may remain; the next import into {} drops it",
                self.name,
                self.destination.table()
            ),
        );
    }
}

impl Drop for Staging<'_> {
    /// Cleans up after Ctrl-C. This blocks and uses its own runtime, because the process may be about to exit.
    fn drop(&mut self) {
        let Some(target) = self.cleanup.take() else {
            return;
        };
        let sql = drop_table(&self.name);
        let clean = move || {
            let work = async { Connection::connect(target, |_| {}).await?.fetch(&sql).await };
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .ok()?;
            runtime.block_on(async { tokio::time::timeout(CLEANUP_TIMEOUT, work).await.ok()?.ok() })
        };
        let thread = std::thread::Builder::new().spawn(clean);
        if !thread.is_ok_and(|thread| matches!(thread.join(), Ok(Some(_)))) {
            self.warn_of_leftover();
        }
    }
}

pub(super) fn drop_table(table: &str) -> String {
    format!("DROP TABLE IF EXISTS {}", identifier(table))
}

/// Drops the staging tables of earlier imports into `table`, and all abandoned ones. If such an import is still running,
/// it fails without effect. Errors are left for the import itself to report.
pub(super) async fn drop_leftovers(connection: &mut Connection, table: &str) {
    let pattern = literal::text(&format!("{PREFIX}*"));
    let sql =
        format!("SELECT name FROM sqlite_master WHERE type = 'table' AND name GLOB {pattern}");
    for row in connection.fetch(&sql).await.unwrap_or_default() {
        let name = schema::text(&row, 0);
        if is_leftover(&name, table, jiff::Timestamp::now().as_second()) == Some(true) {
            let _ = connection.fetch(&drop_table(&name)).await;
        }
    }
}

/// Returns `None` if `name` is not the name of a staging table.
fn is_leftover(name: &str, table: &str, now: i64) -> Option<bool> {
    let (started, rest) = name.strip_prefix(PREFIX)?.split_once('_')?;
    let (random, target) = rest.split_once('_')?;
    random.parse::<u32>().ok()?;
    let age = now.saturating_sub(started.parse().ok()?);
    Some(age > ABANDONED_SECONDS || target.eq_ignore_ascii_case(table))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_imports_into_other_tables_are_left_alone() {
        let name = "ferrolite_staging_1000_7_my_table";
        assert_eq!(is_leftover(name, "My_Table", 1001), Some(true));
        assert_eq!(is_leftover(name, "table", 1001), Some(false));
        assert_eq!(is_leftover(name, "table", 100_000), Some(true));
        assert_eq!(
            is_leftover("ferrolite_staging_of_my_table", "table", 100_000),
            None
        );
    }
}
