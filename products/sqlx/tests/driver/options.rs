//! Programs that were written for SQLite's driver.

use sqlx::sqlite::{SqliteAutoVacuum, SqliteConnectOptions, SqliteLockingMode};
use sqlx::{ConnectOptions, Executor, SqlitePool};

use crate::Fixture;

#[tokio::test]
async fn a_throwaway_database_is_shared_by_its_pool_and_then_deleted() {
    let fixture = Fixture::start(1).await;
    let url = format!(
        "ferrolite://{}?mode=memory",
        fixture.cluster.addresses().join(",")
    );
    let observer = fixture.connect().await;
    let mut pools = Vec::new();
    for _ in 0..2 {
        let pool = SqlitePool::connect(&url).await.unwrap();
        let mut first = pool.acquire().await.unwrap();
        first.execute("CREATE TABLE t(a)").await.unwrap();
        let mut second = pool.acquire().await.unwrap();
        second.execute("INSERT INTO t VALUES (1)").await.unwrap();
        first.return_to_pool().await;
        second.return_to_pool().await;
        pools.push(pool);
    }
    assert_eq!(observer.client().databases().await.unwrap().len(), 3);
    for pool in pools {
        pool.close().await;
    }
    let deleted = async { while observer.client().databases().await.unwrap().len() > 1 {} };
    let limit = std::time::Duration::from_secs(60);
    tokio::time::timeout(limit, deleted).await.unwrap();
}

#[tokio::test]
async fn a_file_name_is_a_url_or_an_error() {
    let fixture = Fixture::start(1).await;
    let url = format!("ferrolite://{}/app", fixture.cluster.addresses().join(","));
    let options = SqliteConnectOptions::new()
        .auto_vacuum("FULL".parse::<SqliteAutoVacuum>().unwrap())
        .locking_mode(SqliteLockingMode::Exclusive)
        .optimize_on_close(true, None)
        .collation("nocase", |one, other| one.len().cmp(&other.len()));
    let mut connection = options.clone().filename(&url).connect().await.unwrap();
    connection.execute("SELECT * FROM ledger").await.unwrap();
    let collated = connection.execute("SELECT 'a' = 'b' COLLATE NOCASE").await;
    assert!(collated.unwrap_err().to_string().contains("cannot run"));
    let refused = options.filename("app.db").connect().await.unwrap_err();
    assert!(refused.to_string().contains("ferrolite://"));
    let prefixed: SqliteConnectOptions = format!("sqlite://{url}?mode=rwc").parse().unwrap();
    assert_eq!(prefixed.get_database(), "app");
}
