//! Drops each call at each of its await points. No lock may be left, no transaction may be torn, and the next write must commit.

use futures_util::TryStreamExt;
use futures_util::future::LocalBoxFuture;
use sqlx::migrate::Migrator;
use sqlx::{Acquire, Connection, Executor, FerroliteConnection, Result, SqlSafeStr};

use crate::Fixture;
use crate::await_points::{cancel_at, points};

const DEBIT: &str = "INSERT INTO ledger VALUES (-1)";
const CREDIT: &str = "INSERT INTO ledger VALUES (1)";
const RETURNING: &str = "INSERT INTO ledger VALUES (1), (-1) RETURNING amount";
const SCRIPT: &str =
    "BEGIN IMMEDIATE; INSERT INTO ledger VALUES (1); INSERT INTO ledger VALUES (-1); COMMIT";
/// A result of several parts.
const ROWS: &str = "SELECT value, zeroblob(30000) FROM generate_series(1, 12)";

type Case = (
    &'static str,
    for<'a> fn(&'a mut FerroliteConnection) -> LocalBoxFuture<'a, Result<()>>,
);

macro_rules! cases {
    ($db:ident; $($call:expr;)*) => {{
        let cases: Vec<Case> = vec![$((stringify!($call), |$db| Box::pin(async move {
            let _ = $call;
            Ok(())
        }))),*];
        cases
    }};
}

/// Leaves the sum at zero, unless it is torn apart.
async fn transfer(db: &mut FerroliteConnection, begin: &'static str) -> Result<()> {
    let mut transaction = db.begin_with(begin).await?;
    transaction.execute(DEBIT).await?;
    transaction.fetch_one(ROWS).await?;
    let mut dropped = Acquire::begin(&mut transaction).await?;
    dropped.execute(DEBIT).await?;
    drop(dropped);
    let mut undone = Acquire::begin(&mut transaction).await?;
    undone.execute(DEBIT).await?;
    undone.rollback().await?;
    let mut kept = Acquire::begin(&mut transaction).await?;
    kept.execute(CREDIT).await?;
    kept.commit().await?;
    transaction.commit().await
}

async fn roll_back(db: &mut FerroliteConnection) -> Result<()> {
    let mut transaction = Connection::begin(db).await?;
    transaction.execute(DEBIT).await?;
    transaction.rollback().await
}

/// The calls that leave a connection outside a transaction wherever they are cancelled.
fn cases() -> Vec<Case> {
    cases! { db;
        db.execute(RETURNING).await?;
        db.fetch_one(RETURNING).await?;
        db.fetch_all(ROWS).await?;
        db.fetch(ROWS).try_next().await?;
        db.prepare(ROWS.into_sql_str()).await?;
        db.describe("SELECT * FROM ledger".into_sql_str()).await?;
        db.ping().await?;
        transfer(db, "BEGIN").await?;
        transfer(db, "BEGIN IMMEDIATE").await?;
        roll_back(db).await?;
        Migrator::DEFAULT.run_direct(None, db, false).await?;
    }
}

/// The observer gets the write lock, and finds the ledger balanced.
async fn check(observer: &mut FerroliteConnection, context: &str) {
    let mut locked = observer.begin_with("BEGIN IMMEDIATE").await.expect(context);
    let sum = sqlx::query_scalar::<_, f64>("SELECT total(amount) FROM ledger");
    assert_eq!(sum.fetch_one(&mut *locked).await.unwrap(), 0.0, "{context}");
    locked.rollback().await.unwrap();
}

/// A write commits, so the connection is in no hidden transaction.
async fn check_write(
    db: &mut FerroliteConnection,
    observer: &mut FerroliteConnection,
    context: &str,
) {
    let written = db
        .execute("INSERT INTO ledger VALUES (0)")
        .await
        .expect(context);
    let found =
        sqlx::query("SELECT 1 FROM ledger WHERE rowid = ?").bind(written.last_insert_rowid());
    found.fetch_one(observer).await.expect(context);
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_on_a_connection() {
    let fixture = Fixture::start(1).await;
    let (mut db, mut observer) = (fixture.connect().await, fixture.connect().await);
    for (name, call) in cases() {
        let mut has_completed = false;
        for point in points() {
            let context = format!("{name} at {point:?}");
            let result = cancel_at(point, call(&mut db)).await;
            assert!(!db.is_in_transaction(), "{context}");
            check(&mut observer, &context).await;
            check_write(&mut db, &mut observer, &context).await;
            has_completed = result.transpose().expect(&context).is_some();
            if has_completed {
                break;
            }
        }
        assert!(has_completed, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_on_a_pool() {
    let fixture = Fixture::start(1).await;
    let (pool, mut observer) = (fixture.pool(1), fixture.connect().await);
    for (name, call) in cases()
        .into_iter()
        .chain(cases! { db; db.execute(SCRIPT).await?; })
    {
        let mut has_completed = false;
        for point in points() {
            let context = format!("{name} at {point:?}");
            let result = cancel_at(point, async { call(&mut *pool.acquire().await?).await }).await;
            check(&mut observer, &context).await;
            check_write(&mut pool.acquire().await.unwrap(), &mut observer, &context).await;
            has_completed = result.transpose().expect(&context).is_some();
            if has_completed {
                break;
            }
        }
        assert!(has_completed, "{name}");
    }
}

/// The enclosing transaction commits its own rows and none of the savepoint's, or fails.
#[tokio::test(flavor = "multi_thread")]
async fn a_savepoint_in_a_transaction_that_goes_on() {
    let fixture = Fixture::start(1).await;
    let (mut db, mut observer) = (fixture.connect().await, fixture.connect().await);
    for point in points() {
        let mut outer = Connection::begin(&mut db).await.unwrap();
        outer.execute(DEBIT).await.unwrap();
        let result = cancel_at(point, roll_back(&mut outer)).await;
        let committed = async move {
            outer.execute(CREDIT).await?;
            outer.commit().await
        };
        let committed = committed.await;
        check(&mut observer, &format!("{point:?}")).await;
        if let Some(result) = result {
            return result.and(committed).unwrap();
        }
    }
    panic!("the savepoint does not complete");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pool_does_not_reuse_a_connection_in_a_transaction() {
    let fixture = Fixture::start(1).await;
    let pool = fixture.pool(1);
    pool.execute("BEGIN; INSERT INTO ledger VALUES (-1)")
        .await
        .unwrap();
    pool.execute(CREDIT).await.unwrap();
    let mut connection = pool.acquire().await.unwrap();
    std::mem::forget(Connection::begin(&mut *connection).await.unwrap());
    drop(connection);
    pool.execute(CREDIT).await.unwrap();
    assert_eq!(fixture.amounts().await, [1, 1]);
}
