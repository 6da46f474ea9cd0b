//! The adapter for sqlx, which `products/sqlx` builds. All its connections share one pool.

#[path = "../src/protocol.rs"]
mod protocol;
#[path = "../src/serve.rs"]
mod serve;

use std::sync::OnceLock;

use sqlx_ferrolite::ferrolite::ErrorExt;
use sqlx_ferrolite::{AssertSqlSafe, Error, Executor, Result, Sqlite, SqlitePool, Transaction};

use crate::protocol::{Method, Outcome, Request};
use crate::serve::{Requests, serve};

static POOL: OnceLock<SqlitePool> = OnceLock::new();

#[tokio::main(flavor = "current_thread")]
async fn main() -> std::io::Result<()> {
    serve(async |mut requests: Requests| {
        let (mut transaction, mut last) = (None, Ok(Vec::new()));
        while let Some(request) = requests.recv().await {
            if request.method != Method::Commit || transaction.is_some() {
                last = request
                    .run(call(&request, &mut transaction), classify)
                    .await;
            }
            request.report(last.clone());
        }
    })
    .await
}

fn classify(error: &Error) -> Outcome {
    match error.is_outcome_unknown() && !error.is_retryable() {
        true => Outcome::Unknown,
        false => Outcome::Failed,
    }
}

async fn call(
    request: &Request,
    open: &mut Option<Transaction<'static, Sqlite>>,
) -> Result<Vec<String>> {
    let pool = match POOL.get() {
        Some(pool) => pool,
        None => {
            let url = format!(
                "ferrolite://{}/{}",
                request.servers.join(","),
                request.database
            );
            let pool = SqlitePool::connect_lazy(&url)?;
            POOL.get_or_init(|| pool)
        }
    };
    match (request.method, open.as_mut()) {
        (Method::Transaction, _) => *open = Some(pool.begin_with("BEGIN IMMEDIATE").await?),
        (method, _) if method.begins() => *open = Some(pool.begin().await?),
        (Method::Step, Some(transaction)) => return run(&mut **transaction, request).await,
        (Method::Commit, _) => open.take().ok_or(Error::BeginFailed)?.commit().await?,
        (Method::Rollback | Method::Close, _) => *open = None,
        _ => return run(pool, request).await,
    }
    Ok(Vec::new())
}

async fn run(on: impl Executor<'_, Database = Sqlite>, request: &Request) -> Result<Vec<String>> {
    let sql = AssertSqlSafe(request.sql());
    match request.is_read() {
        true => sqlx_ferrolite::query_scalar(sql).fetch_all(on).await,
        false => on.execute(sql).await.map(|_| Vec::new()),
    }
}
