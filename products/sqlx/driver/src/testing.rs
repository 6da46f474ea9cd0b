//! `#[sqlx::test]`: each test gets a database of its own in the cluster of `DATABASE_URL` or `FERROLITE_SERVERS`.

use sqlx_core::testing::{FixtureSnapshot, TestArgs, TestContext, TestSupport};
use sqlx_core::{Error, Result};

use crate::error::convert;
use crate::options::{self, PREFIX};
use crate::{Ferrolite, FerroliteConnectOptions, FerroliteConnection, FerrolitePoolOptions};

fn cluster() -> Result<FerroliteConnectOptions> {
    options::cluster().map_err(Error::Configuration)
}

impl TestSupport for Ferrolite {
    async fn test_context(args: &TestArgs) -> Result<TestContext<Self>> {
        let db_name = Self::db_name(args);
        Self::cleanup_test(&db_name).await?;
        Ok(TestContext {
            pool_opts: FerrolitePoolOptions::new(),
            connect_opts: cluster()?.database(&db_name),
            db_name,
        })
    }

    async fn cleanup_test(name: &str) -> Result<()> {
        cluster()?.database(name).drop_database().await
    }

    async fn cleanup_test_dbs() -> Result<Option<usize>> {
        let mut databases = (cluster()?.client().await?.databases().await).map_err(convert)?;
        databases.retain(|it| it.name.starts_with(PREFIX));
        for database in &databases {
            Self::cleanup_test(&database.name).await?;
        }
        Ok(Some(databases.len()))
    }

    async fn snapshot(_: &mut FerroliteConnection) -> Result<FixtureSnapshot<Self>> {
        let message = "sqlx does not implement fixture snapshots for any driver";
        Err(Error::Configuration(message.into()))
    }
}
