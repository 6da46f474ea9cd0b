//! Reads by primary key through sqlx and through the Rust client, on the same node.
//!
//! `DATABASE_URL=ferrolite://HOST:PORT/bench cargo bench`. The rounds alternate, and the table shows medians.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use sqlx_ferrolite::ferrolite::FerrolitePoolOptions;
use sqlx_ferrolite::{Executor, query_as};

const ROWS: i64 = 10_000;
const ROUNDS: usize = 21;
const ROUND: Duration = Duration::from_millis(200);
const SETUP: &str = "DROP TABLE IF EXISTS item; CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT, price REAL);
    INSERT INTO item SELECT value, 'item number ' || value, value / 4.0 FROM generate_series(0, 9999)";
const READ: &str = "SELECT id, name, price FROM item WHERE id = ?";

type Item = (i64, String, f64);

/// Returns the reads per second of one round.
async fn rate(mut read: impl AsyncFnMut(i64) -> Item) -> f64 {
    let (started, mut count) = (Instant::now(), 0);
    while started.elapsed() < ROUND {
        let key = count * 7919 % ROWS;
        assert_eq!(read(key).await.0, key);
        count += 1;
    }
    count as f64 / started.elapsed().as_secs_f64()
}

async fn compare(
    name: &str,
    mut sqlx: impl AsyncFnMut() -> f64,
    mut own: impl AsyncFnMut() -> f64,
) {
    let mut columns = [(); 3].map(|()| Vec::new());
    for _ in 0..ROUNDS {
        let (sqlx, own) = (sqlx().await, own().await);
        for (column, value) in columns.iter_mut().zip([sqlx, own, sqlx / own]) {
            column.push(value);
            column.sort_by(f64::total_cmp);
        }
    }
    let [sqlx, own, ratio] = columns.map(|column| column[ROUNDS / 2]);
    println!("| {name} | {sqlx:.0} | {own:.0} | {ratio:.2} |");
}

// A service calls from a worker of its runtime, where the pool returns a connection without waking another thread.
#[tokio::main(flavor = "current_thread")]
async fn main() {
    let url = std::env::var("DATABASE_URL").expect("DATABASE_URL");
    let pool = FerrolitePoolOptions::new().max_connections(16);
    let pool = pool.connect(&url).await.unwrap();
    pool.execute(SETUP).await.unwrap();
    let mut connection = pool.acquire().await.unwrap().detach();
    let client = connection.client().clone();
    let mut session = client.session().await.unwrap();
    println!("| Reads per second | sqlx | Rust client | Ratio |\n|---|--:|--:|--:|");
    compare(
        "One connection",
        async || {
            rate(async |key| {
                query_as(READ)
                    .bind(key)
                    .fetch_one(&mut connection)
                    .await
                    .unwrap()
            })
            .await
        },
        async || rate(async |key| session.query_one(READ, (key,)).await.unwrap()).await,
    )
    .await;
    for callers in [1, 16] {
        let sqlx = || rate(async |key| query_as(READ).bind(key).fetch_one(&pool).await.unwrap());
        let own = || rate(async |key| client.query_one(READ, (key,)).await.unwrap());
        compare(
            &format!("Pool, {callers} at a time"),
            async || join_all((0..callers).map(|_| sqlx())).await.iter().sum(),
            async || join_all((0..callers).map(|_| own())).await.iter().sum(),
        )
        .await;
    }
}
