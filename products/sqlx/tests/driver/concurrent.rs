//! Concurrent transactions.

use std::sync::atomic::{AtomicI64, Ordering};

use sqlx::Executor;
use sqlx::ferrolite::transact_concurrent;

use crate::Fixture;

#[tokio::test]
async fn the_fourth_attempt_has_no_conflict() {
    let fixture = Fixture::start(1).await;
    let (pool, attempts) = (fixture.pool(2), AtomicI64::new(0));
    let transacting = transact_concurrent(&pool, async |connection| {
        let count = sqlx::query_scalar("SELECT count(*) FROM ledger");
        let count: i64 = count.fetch_one(&mut *connection).await?;
        let other = "PRAGMA busy_timeout = 0; INSERT INTO ledger VALUES (0)";
        let is_locked = fixture.connect().await.execute(other).await.is_err();
        assert_eq!(is_locked, attempts.fetch_add(1, Ordering::Relaxed) == 3);
        let insert = sqlx::query("INSERT INTO ledger VALUES (?)").bind(count);
        insert.execute(connection).await
    });
    transacting.await.unwrap();
    assert_eq!(fixture.amounts().await, [0, 0, 0, 3]);
}
