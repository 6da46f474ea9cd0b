//! Migrations that several processes can start at once, with the table that SQLite's driver uses.
//!
//! Each migration looks up its own version again while it excludes the others: with the write lock if it runs in one transaction,
//! and otherwise with a lease.

use std::time::{Duration, Instant};

use ferrolite_client::ErrorCode;
use ferrolite_sql_text::statements;
use ferrolite_sql_text::transaction::Control;
use futures_util::future::BoxFuture;
use sqlx_core::connection::{ConnectOptions, Connection};
use sqlx_core::executor::Executor;
use sqlx_core::migrate::{AppliedMigration, Migrate, MigrateDatabase, MigrateError, Migration};
use sqlx_core::query::query;
use sqlx_core::query_as::query_as;
use sqlx_core::query_scalar::query_scalar;
use sqlx_core::sql_str::AssertSqlSafe;
use sqlx_core::{Error, Result};

use crate::error::{cause, convert};
use crate::{Ferrolite, FerroliteConnectOptions, FerroliteConnection};

const LEASE: &str = "sqlx migrations";
const LEASE_TTL: Duration = Duration::from_secs(60);
/// The pause before another attempt to get the write lock, in case the busy timeout is zero.
const BUSY_PAUSE: Duration = Duration::from_millis(20);

type Outcome<T> = std::result::Result<T, MigrateError>;

impl MigrateDatabase for Ferrolite {
    async fn create_database(url: &str) -> Result<()> {
        let options: FerroliteConnectOptions = url.parse()?;
        let mut connection = options.connect().await?;
        // A database exists from its first write on.
        let create = "BEGIN IMMEDIATE; CREATE TABLE _sqlx_new(a); DROP TABLE _sqlx_new; COMMIT";
        connection.execute(create).await?;
        connection.close().await
    }

    async fn database_exists(url: &str) -> Result<bool> {
        let client = url.parse::<FerroliteConnectOptions>()?.client().await?;
        let databases = client.databases().await.map_err(convert)?;
        Ok(databases.iter().any(|it| it.name == client.database()))
    }

    async fn drop_database(url: &str) -> Result<()> {
        url.parse::<FerroliteConnectOptions>()?
            .drop_database()
            .await
    }

    async fn force_drop_database(url: &str) -> Result<()> {
        Self::drop_database(url).await
    }
}

impl FerroliteConnectOptions {
    pub(crate) async fn drop_database(&self) -> Result<()> {
        let client = self.client().await?;
        match client.drop_database(client.database()).await {
            Err(error) if error.server_code() == Some(ErrorCode::DQLITE_NOTFOUND) => Ok(()),
            dropped => dropped.map_err(convert),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Apply,
    /// Record it as applied without running it.
    Skip,
    Revert,
}

impl FerroliteConnection {
    async fn migrate(
        &mut self,
        table: &str,
        migration: &Migration,
        action: Action,
    ) -> Outcome<Duration> {
        let started = Instant::now();
        let ends_transaction = |it| {
            matches!(
                Control::of(it),
                Some((Control::Commit | Control::Rollback, _))
            )
        };
        if migration.no_tx || statements(migration.sql.as_str()).any(ends_transaction) {
            let lease = self
                .client()
                .lease(LEASE, LEASE_TTL)
                .await
                .map_err(convert)?;
            match migration.no_tx {
                true => self.run_once(table, migration, action).await?,
                false => self.run_locked(table, migration, action).await?,
            }
            lease.release().await.map_err(convert)?;
        } else {
            self.run_locked(table, migration, action).await?;
        }
        Ok(started.elapsed())
    }

    async fn run_locked(
        &mut self,
        table: &str,
        migration: &Migration,
        action: Action,
    ) -> Outcome<()> {
        loop {
            let mut transaction = match self.is_in_transaction() {
                true => self.begin().await?,
                false => match self.begin_with("BEGIN EXCLUSIVE").await {
                    Err(error) if waits_for(&error).await => continue,
                    begun => begun?,
                },
            };
            transaction.run_once(table, migration, action).await?;
            return Ok(transaction.commit().await?);
        }
    }

    /// Does nothing if another process has been quicker.
    async fn run_once(
        &mut self,
        table: &str,
        migration: &Migration,
        action: Action,
    ) -> Outcome<()> {
        let (started, version) = (Instant::now(), migration.version);
        let lookup = AssertSqlSafe(format!("SELECT checksum FROM {table} WHERE version = ?"));
        let lookup = query_scalar(lookup).bind(version).persistent(false);
        match (lookup.fetch_optional(&mut *self).await?, action) {
            (None::<Vec<u8>>, Action::Revert) => return Ok(()),
            (None, _) | (Some(_), Action::Revert) => {}
            (Some(checksum), _) if checksum == *migration.checksum => return Ok(()),
            (Some(_), _) => return Err(MigrateError::VersionMismatch(version)),
        }
        if action != Action::Skip {
            let ran = self.execute(migration.sql.clone()).await;
            ran.map_err(|error| MigrateError::ExecuteMigration(error, version))?;
        }
        let record = match action {
            Action::Revert => format!("DELETE FROM {table} WHERE version = ?1"),
            _ => format!(
                "INSERT INTO {table} (version, description, success, checksum, execution_time) VALUES (?1, ?2, TRUE, ?3, ?4)"
            ),
        };
        let nanoseconds = match action {
            Action::Skip => -1,
            _ => i64::try_from(started.elapsed().as_nanos()).unwrap_or(i64::MAX),
        };
        let record = query(AssertSqlSafe(record)).persistent(false).bind(version);
        let record = record
            .bind(&*migration.description)
            .bind(&*migration.checksum);
        record.bind(nanoseconds).execute(self).await?;
        Ok(())
    }
}

/// Pauses and returns true if the error only means that another process has the write lock, perhaps for a long migration.
async fn waits_for(error: &Error) -> bool {
    let is_busy = cause(error).is_some_and(|it| it.server_code() == Some(ErrorCode::BUSY));
    if is_busy {
        sqlx_core::rt::sleep(BUSY_PAUSE).await;
    }
    is_busy
}

impl Migrate for FerroliteConnection {
    fn create_schema_if_not_exists<'e>(
        &'e mut self,
        schema: &'e str,
    ) -> BoxFuture<'e, Outcome<()>> {
        Box::pin(async move {
            match schema.eq_ignore_ascii_case("main") {
                true => Ok(()),
                false => Err(MigrateError::CreateSchemasNotSupported(format!(
                    "cannot create the schema {schema}: a connection writes to one database"
                ))),
            }
        })
    }

    fn ensure_migrations_table<'e>(&'e mut self, table: &'e str) -> BoxFuture<'e, Outcome<()>> {
        let create = format!(
            "CREATE TABLE IF NOT EXISTS {table} (version BIGINT PRIMARY KEY, description TEXT NOT NULL, installed_on TIMESTAMP NOT \
             NULL DEFAULT CURRENT_TIMESTAMP, success BOOLEAN NOT NULL, checksum BLOB NOT NULL, execution_time BIGINT NOT NULL)"
        );
        Box::pin(async move {
            loop {
                match self.execute(AssertSqlSafe(create.as_str())).await {
                    Err(error) if !self.is_in_transaction() && waits_for(&error).await => {}
                    created => return Ok(created.map(drop)?),
                }
            }
        })
    }

    fn dirty_version<'e>(&'e mut self, table: &'e str) -> BoxFuture<'e, Outcome<Option<i64>>> {
        let first = AssertSqlSafe(format!(
            "SELECT min(version) FROM {table} WHERE NOT success"
        ));
        Box::pin(async move { Ok(query_scalar(first).fetch_one(self).await?) })
    }

    fn list_applied_migrations<'e>(
        &'e mut self,
        table: &'e str,
    ) -> BoxFuture<'e, Outcome<Vec<AppliedMigration>>> {
        let all = AssertSqlSafe(format!(
            "SELECT version, checksum FROM {table} ORDER BY version"
        ));
        let applied = |(version, checksum): (i64, Vec<u8>)| AppliedMigration {
            version,
            checksum: checksum.into(),
        };
        Box::pin(async move {
            let rows = query_as(all).fetch_all(self).await?;
            Ok(rows.into_iter().map(applied).collect())
        })
    }

    /// Each migration takes its own lock.
    fn lock(&mut self) -> BoxFuture<'_, Outcome<()>> {
        Box::pin(async { Ok(()) })
    }

    fn unlock(&mut self) -> BoxFuture<'_, Outcome<()>> {
        Box::pin(async { Ok(()) })
    }

    fn apply<'e>(
        &'e mut self,
        table: &'e str,
        migration: &'e Migration,
    ) -> BoxFuture<'e, Outcome<Duration>> {
        Box::pin(self.migrate(table, migration, Action::Apply))
    }

    fn revert<'e>(
        &'e mut self,
        table: &'e str,
        migration: &'e Migration,
    ) -> BoxFuture<'e, Outcome<Duration>> {
        Box::pin(self.migrate(table, migration, Action::Revert))
    }

    fn skip<'e>(
        &'e mut self,
        table: &'e str,
        migration: &'e Migration,
    ) -> BoxFuture<'e, Outcome<()>> {
        Box::pin(self.run_locked(table, migration, Action::Skip))
    }
}
