//! What a program sees when the leader dies.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use sqlx::ferrolite::ErrorExt;
use sqlx::{ConnectOptions, Connection, Executor, FerrolitePool};
use tokio::sync::watch;

use crate::Fixture;

const INSERT: &str = "INSERT INTO ledger VALUES (?)";

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_lost_and_an_idle_connection_moves() {
    let mut fixture = Fixture::start(3).await;
    let unchecked = fixture.options.clone().foreign_keys(false);
    let (mut idle, mut busy) = (unchecked.connect().await.unwrap(), fixture.connect().await);
    let mut transaction = busy.begin().await.unwrap();
    transaction
        .execute("INSERT INTO ledger VALUES (1)")
        .await
        .unwrap();
    fixture.kill_leader().await;
    for _ in 0..2 {
        let lost = transaction
            .execute("INSERT INTO ledger VALUES (2)")
            .await
            .unwrap_err();
        assert!(lost.is_retryable() && !lost.is_outcome_unknown(), "{lost}");
    }
    assert!(transaction.commit().await.unwrap_err().is_retryable());
    busy.execute("INSERT INTO ledger VALUES (3)").await.unwrap();
    let setting = sqlx::query_scalar::<_, bool>("PRAGMA foreign_keys");
    assert!(!setting.fetch_one(&mut idle).await.unwrap());
    assert_eq!(fixture.amounts().await, [3]);
}

/// Every other amount is written in a transaction.
async fn insert(pool: &FerrolitePool, amount: i64) -> sqlx::Result<()> {
    if amount % 2 == 0 {
        return sqlx::query(INSERT)
            .bind(amount)
            .execute(pool)
            .await
            .map(drop);
    }
    let mut transaction = pool.begin().await?;
    sqlx::query(INSERT)
        .bind(amount)
        .execute(&mut *transaction)
        .await?;
    transaction.commit().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pool_reports_what_happened_to_each_write() {
    const WRITES: i64 = 600;
    let mut fixture = Fixture::start(3).await;
    let (pool, next) = (fixture.pool(4), Arc::new(AtomicI64::new(0)));
    let (progress, mut written) = watch::channel(0);
    let mut writers = tokio::task::JoinSet::new();
    for _ in 0..6 {
        let (pool, next, progress) = (pool.clone(), Arc::clone(&next), progress.clone());
        writers.spawn(async move {
            let mut outcomes = Vec::new();
            while let amount @ ..WRITES = next.fetch_add(1, Ordering::Relaxed) {
                outcomes.push((amount, insert(&pool, amount).await));
                progress.send_modify(|count| *count += 1);
            }
            outcomes
        });
    }
    written.wait_for(|count| *count > 50).await.unwrap();
    fixture.kill_leader().await;
    let outcomes: Vec<_> = writers.join_all().await.into_iter().flatten().collect();
    let amounts = fixture.amounts().await;
    let stored: BTreeSet<i64> = amounts.iter().copied().collect();
    assert_eq!(stored.len(), amounts.len(), "a write was applied twice");
    for (amount, outcome) in &outcomes {
        match outcome {
            Ok(()) => assert!(stored.contains(amount)),
            Err(error) if error.is_outcome_unknown() => assert!(!error.is_retryable()),
            Err(error) => assert!(error.is_retryable() && !stored.contains(amount), "{error}"),
        }
    }
    insert(&pool, WRITES).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ping_notices_that_the_cluster_is_gone() {
    let mut fixture = Fixture::start(1).await;
    let url = format!(
        "ferrolite://{}/app?failover_timeout=1",
        fixture.cluster.addresses().join(",")
    );
    let mut db = sqlx::FerroliteConnection::connect(&url).await.unwrap();
    fixture.kill_leader().await;
    assert!(db.execute("SELECT 1").await.unwrap_err().is_retryable());
    assert!(matches!(db.ping().await, Err(sqlx::Error::Io(_))));
}
