//! Migrations that several replicas of a service start together.

use std::time::Duration;

use sqlx::migrate::{MigrateDatabase, MigrateError, Migration, MigrationType, Migrator};
use sqlx::{ConnectOptions, Ferrolite, SqlSafeStr};

use crate::Fixture;

fn migrator(scripts: &[&'static str]) -> Migrator {
    let migration = |(version, script): (i64, &&'static str)| {
        let (kind, no_tx) = (MigrationType::Simple, script.contains("VACUUM"));
        Migration::new(version, "step".into(), kind, script.into_sql_str(), no_tx)
    };
    Migrator::with_migrations((1..).zip(scripts).map(migration).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_migration_runs_once() {
    const SCRIPTS: [&str; 4] = [
        "INSERT INTO ledger VALUES (1); CREATE TABLE large AS SELECT value FROM generate_series(1, 20000)",
        "INSERT INTO ledger VALUES (2); VACUUM",
        "COMMIT; PRAGMA foreign_keys = OFF; BEGIN; INSERT INTO ledger VALUES (3)",
        "INSERT INTO ledger VALUES (4); DROP TABLE large",
    ];
    let fixture = Fixture::start(1).await;
    let replica = async || {
        let mut db = fixture.connect().await;
        migrator(&SCRIPTS).run(&mut db).await
    };
    let all = futures_util::future::try_join_all((0..8).map(|_| replica()));
    all.await.unwrap();
    assert_eq!(fixture.amounts().await, [1, 2, 3, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_outwaits_the_busy_timeout_and_fails_whole() {
    let fixture = Fixture::start(1).await;
    let impatient = fixture.options.clone().busy_timeout(Duration::ZERO);
    let replica = async |scripts| migrator(scripts).run(&mut impatient.connect().await?).await;
    let first = &["INSERT INTO ledger SELECT count(*) FROM generate_series(1, 300000)"][..];
    futures_util::future::try_join_all((0..4).map(|_| replica(first)))
        .await
        .unwrap();
    let changed = replica(&["INSERT INTO ledger VALUES (2)"]).await;
    assert!(matches!(changed, Err(MigrateError::VersionMismatch(1))));
    let failing = [first.concat().leak(), "DELETE FROM ledger; SELECT missing"];
    let failed = replica(&failing).await;
    assert!(matches!(failed, Err(MigrateError::ExecuteMigration(_, 2))));
    assert_eq!(fixture.amounts().await, [300_000]);
}

#[tokio::test(flavor = "multi_thread")]
async fn databases_are_created_and_dropped() {
    let fixture = Fixture::start(1).await;
    let url = fixture
        .options
        .clone()
        .database("other")
        .to_url_lossy()
        .to_string();
    for _ in 0..2 {
        assert!(!Ferrolite::database_exists(&url).await.unwrap());
        Ferrolite::drop_database(&url).await.unwrap();
        Ferrolite::create_database(&url).await.unwrap();
        assert!(Ferrolite::database_exists(&url).await.unwrap());
        Ferrolite::drop_database(&url).await.unwrap();
    }
}
