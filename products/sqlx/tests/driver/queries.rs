//! What sqlx's own tests do not cover.

use futures_util::TryStreamExt;
use sqlx::{Column, ConnectOptions, Executor, SqlSafeStr, TypeInfo};

use crate::Fixture;

#[derive(Debug, PartialEq, sqlx::Type)]
#[sqlx(rename_all = "snake_case")]
enum State {
    InProgress,
    #[sqlx(rename = "finished")]
    Done,
}

#[derive(Debug, PartialEq, sqlx::FromRow)]
struct Job {
    state: State,
    #[sqlx(rename = "text")]
    stored: String,
    #[sqlx(json)]
    tags: Vec<String>,
}

#[tokio::test(flavor = "multi_thread")]
async fn text_enums_and_rows_are_derived() {
    let fixture = Fixture::start(1).await;
    let mut db = fixture.connect().await;
    for (state, stored) in [
        (State::InProgress, "in_progress"),
        (State::Done, "finished"),
    ] {
        let job = sqlx::query_as(r#"SELECT $1 AS state, $1 AS text, '["a"]' AS tags"#).bind(&state);
        let job: Job = job.fetch_one(&mut db).await.unwrap();
        assert_eq!(
            (job.state, &*job.stored, job.tags),
            (state, stored, vec!["a".to_owned()])
        );
    }
    let unknown = sqlx::query_scalar::<_, State>("SELECT 'Done'").fetch_one(&mut db);
    assert!(
        unknown
            .await
            .unwrap_err()
            .to_string()
            .contains("invalid value \"Done\"")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_endless_result_streams_and_can_be_dropped() {
    const ENDLESS: &str = "SELECT value FROM generate_series(1, 1000000000000)";
    let fixture = Fixture::start(1).await;
    let pool = fixture.pool(1);
    let mut rows = sqlx::query_scalar::<_, i64>(ENDLESS).fetch(&pool);
    for expected in 1..50_000 {
        assert_eq!(rows.try_next().await.unwrap(), Some(expected));
    }
    drop(rows);
    let then_write =
        "SELECT value FROM generate_series(7, 1000000000000); INSERT INTO ledger VALUES (1)";
    let first: i64 = sqlx::query_scalar(then_write)
        .fetch_one(&pool)
        .await
        .unwrap();
    assert_eq!((first, fixture.amounts().await), (7, vec![1]));
}

#[tokio::test(flavor = "multi_thread")]
async fn describing_runs_nothing_and_finds_the_rowid() {
    let fixture = Fixture::start(1).await;
    let mut db = fixture.connect().await;
    let schema = r#"CREATE TABLE "A b"(id INTEGER PRIMARY KEY, at DATETIME NOT NULL); CREATE TABLE k(name TEXT PRIMARY KEY);
        CREATE TABLE w(name TEXT PRIMARY KEY) WITHOUT ROWID; CREATE VIRTUAL TABLE f USING fts5(body)"#;
    db.execute(schema).await.unwrap();
    let script = r#"BEGIN; PRAGMA foreign_keys = OFF; INSERT INTO ledger VALUES (?);
        SELECT *, j.key FROM "a B", k, w, f, (SELECT key FROM json_each(?)) j"#;
    let described = db.describe(script.into_sql_str()).await.unwrap();
    let column = |it: &sqlx::ferrolite::FerroliteColumn| {
        let mark = if described.nullable(it.ordinal()) == Some(true) {
            "?"
        } else {
            ""
        };
        format!("{}{mark}", it.type_info().name())
    };
    let columns: Vec<_> = described.columns().iter().map(column).collect();
    assert_eq!(
        columns,
        [
            "INTEGER", "DATETIME", "TEXT?", "TEXT", "NULL?", "NULL?", "NULL?"
        ]
    );
    assert_eq!(described.parameters().unwrap().right(), Some(2));
    let are_enforced = sqlx::query_scalar::<_, bool>("PRAGMA foreign_keys");
    assert!(are_enforced.fetch_one(&mut db).await.unwrap());
    assert!(fixture.amounts().await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_connection_rejects_writes() {
    let fixture = Fixture::start(1).await;
    let mut db = fixture
        .options
        .clone()
        .read_only(true)
        .connect()
        .await
        .unwrap();
    let error = db
        .execute("INSERT INTO ledger VALUES (1)")
        .await
        .unwrap_err();
    assert_eq!(error.as_database_error().unwrap().code().unwrap(), "8");
}
