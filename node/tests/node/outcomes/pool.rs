//! No call leaves anything on a pooled connection, and waiting writers do not block reads.

use std::task::Poll;
use std::time::Duration;

use ferrolite_client::{Client, Error, ErrorCode, TransactionMode, Value};
use tokio::task::JoinSet;

use super::{ENDLESS, Fixture, PATIENCE, ROUTES, Route, on_each_route};
use crate::support::eventually;

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_script_leaves_no_transaction() {
    on_each_route(async |fixture| {
        let db = fixture.client().await;
        let twice = "INSERT INTO t VALUES (-1, 0); INSERT INTO t VALUES (-1, 0)";
        for script in [
            format!("BEGIN; {twice}; COMMIT"),
            format!("SAVEPOINT s; {twice}; RELEASE s"),
            "begin immediate; INSERT INTO t VALUES (-1, 0); no such statement; end".to_owned(),
            "BEGIN; CREATE TABLE c(p REFERENCES t DEFERRABLE INITIALLY DEFERRED); \
             INSERT INTO t VALUES (-1, 0); INSERT INTO c VALUES (-2); COMMIT"
                .to_owned(),
        ] {
            db.execute(&script, ()).await.unwrap_err();
            fixture.check_client(&db, &script).await;
            assert_eq!(fixture.committed("t WHERE id = -1").await, 0);
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_script_releases_its_lock() {
    on_each_route(async |fixture| {
        let db = fixture.client().await;
        let script = format!("BEGIN IMMEDIATE; INSERT INTO t VALUES (-1, 0); {ENDLESS}; COMMIT");
        let impatient = fixture.node.client_builder().database("app");
        let impatient = impatient.connection_setup("PRAGMA busy_timeout = 1");
        let impatient = impatient.connect().await.unwrap();
        let is_locked = async || impatient.transaction().await.err().filter(Error::is_busy);
        tokio::select! {
            ended = db.execute(&script, ()) => panic!("{ended:?}"),
            _ = eventually("the script has the lock", is_locked) => {}
        }
        fixture.check_client(&db, "an endless script").await;
        assert_eq!(fixture.committed("t WHERE id = -1").await, 0);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_that_is_meant_for_later_calls_is_refused() {
    let fixture = Fixture::start(Route::Remote).await;
    let db = fixture.client().await;
    for sql in [
        "BEGIN; INSERT INTO t(a) VALUES (1)",
        "INSERT INTO t(a) VALUES (1); SAVEPOINT s",
        "BEGIN; INSERT INTO t(a) VALUES (1); COMMIT; /* again */ begin",
        ";BEGIN",
        "PRAGMA foreign_keys = OFF",
        "PRAGMA query_only(1);",
        "CREATE TEMP TABLE t AS SELECT * FROM main.t",
        "CREATE TABLE temp.t(id, a)",
        "ATTACH 'app' AS other",
    ] {
        let results = [
            db.execute(sql, ()).await.map(drop),
            db.query::<Value>(sql, ()).await.map(drop),
            db.prepare(sql).await.map(drop),
        ];
        for result in results {
            assert!(matches!(result, Err(Error::Misuse(_))), "{sql}: {result:?}");
        }
    }
    assert_eq!(fixture.committed("t").await, 0);
    for sql in [
        "PRAGMA foreign_keys = ON",
        "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA busy_timeout = 5000",
        "PRAGMA user_version = 7",
    ] {
        db.execute(sql, ()).await.expect(sql);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn session_state_ends_with_its_script_or_transaction() {
    on_each_route(async |fixture| {
        let db = fixture
            .builder()
            .max_connections(1)
            .connect()
            .await
            .unwrap();
        db.execute("CREATE TABLE child(p REFERENCES t)", ())
            .await
            .unwrap();
        let orphan = "INSERT INTO child VALUES (-7)";
        let script = format!("PRAGMA foreign_keys = OFF; {orphan}");
        db.execute(&script, ()).await.unwrap();
        assert!(db.execute(orphan, ()).await.unwrap_err().is_constraint());
        db.execute(&format!("{script}; fails"), ())
            .await
            .unwrap_err();
        assert!(db.execute(orphan, ()).await.unwrap_err().is_constraint());

        for state in ["CREATE TEMP TABLE t(id, a)", "PRAGMA query_only = 1"] {
            for is_prepared in [false, true] {
                let mut transaction = db.transaction().await.unwrap();
                let result = match is_prepared {
                    true => transaction.execute_prepared(state, ()).await,
                    false => transaction.execute(state, ()).await,
                };
                result.unwrap();
                transaction.commit().await.unwrap();
                fixture.check_client(&db, state).await;
            }
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clean_connection_is_reused() {
    on_each_route(async |fixture| {
        let builder = fixture
            .builder()
            .connection_setup("INSERT INTO t(a) VALUES ('connected')");
        let db = builder.connect().await.unwrap();
        db.execute("BEGIN; INSERT INTO t(a) VALUES (1); COMMIT", ())
            .await
            .unwrap();
        db.execute("BEGIN; SELECT missing; COMMIT", ())
            .await
            .unwrap_err();
        db.execute("CREATE TABLE u(a)", ()).await.unwrap();
        drop(db.transaction().await.unwrap());
        fixture.check_client(&db, "a dropped transaction").await;
        assert_eq!(fixture.committed("t WHERE a = 'connected'").await, 1);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_setup_applies_to_every_connection() {
    on_each_route(async |fixture| {
        let setup = "PRAGMA case_sensitive_like = ON; CREATE TEMP VIEW v AS SELECT 'a' LIKE 'A'";
        let db = fixture
            .builder()
            .connection_setup(setup)
            .connect()
            .await
            .unwrap();
        let sql = "SELECT * FROM v";
        let mut transaction = db
            .transaction_with(TransactionMode::Deferred)
            .await
            .unwrap();
        let found: [bool; 5] = [
            transaction.query_one(sql, ()).await.unwrap(),
            db.query_one(sql, ()).await.unwrap(),
            db.prepare(sql).await.unwrap().query_one(()).await.unwrap(),
            db.session()
                .await
                .unwrap()
                .query_one(sql, ())
                .await
                .unwrap(),
            db.follower_reads().query_one(sql, ()).await.unwrap(),
        ];
        assert_eq!(found, [false; 5]);
        drop(transaction);

        for (setup, expected) in [("SELECT missing", "missing"), ("BEGIN", "transaction open")] {
            let db = fixture
                .builder()
                .connection_setup(setup)
                .connect()
                .await
                .unwrap();
            for _ in 0..2 {
                let error = db
                    .execute("INSERT INTO t(a) VALUES (1)", ())
                    .await
                    .unwrap_err();
                assert!(error.to_string().contains(expected), "{error}");
            }
        }
        assert_eq!(fixture.committed("t").await, 0);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_number_of_values_changes_nothing() {
    on_each_route(async |fixture| {
        let db = fixture.client().await;
        let mut session = db.session().await.unwrap();
        for sql in [
            "REPLACE INTO t VALUES (?, ?)",
            "REPLACE INTO t VALUES (:id, @a) RETURNING a",
            "REPLACE INTO t VALUES (?1, ?3 IS NULL OR ?2)",
        ] {
            for count in [0, 1, 4] {
                let values = || vec![1; count];
                let statement = db.prepare(sql).await.unwrap();
                let mut results = vec![
                    db.execute(sql, values()).await.map(drop),
                    db.query::<Value>(sql, values()).await.map(drop),
                    statement.execute(values()).await.map(drop),
                    session.execute(sql, values()).await.map(drop),
                    session.execute_prepared(sql, values()).await.map(drop),
                ];
                let mut transaction = db.transaction().await.unwrap();
                results.push(transaction.execute(sql, values()).await.map(drop));
                transaction.commit().await.unwrap();
                for error in results.into_iter().map(Result::unwrap_err) {
                    match count {
                        4 => assert_eq!(error.server_code(), Some(ErrorCode::RANGE), "{error}"),
                        _ => assert!(matches!(error, Error::Parameter { .. }), "{error}"),
                    }
                }
            }
        }
        let script = "INSERT INTO t(a) VALUES (?); INSERT INTO t(a) VALUES (?)";
        for count in [1, 3] {
            let error = db.execute(script, vec![1; count]).await.unwrap_err();
            assert!(matches!(error, Error::Parameter { .. }), "{error}");
        }
        let reads = db.follower_reads();
        reads.query::<Value>("SELECT ?", ()).await.unwrap_err();
        assert_eq!(fixture.committed("t").await, 0);
    })
    .await;
}

/// A caller that believes `is_retryable` would apply the first statement twice.
#[tokio::test(flavor = "multi_thread")]
async fn a_partly_committed_script_is_not_retryable() {
    for route in ROUTES {
        let fixture = Fixture::with_busy_timeout(route, Duration::from_millis(1)).await;
        let db = fixture.client().await;
        let mut session = db.session().await.unwrap();
        let insert = "INSERT INTO t(a) VALUES (1)";
        for (before, in_session) in [(0, false), (1, true)] {
            let mut execute = async |sql: String| match in_session {
                true => session.execute(&sql, ()).await.unwrap_err(),
                false => db.execute(&sql, ()).await.unwrap_err(),
            };
            let lock_halfway = async {
                let is_halfway = async || (fixture.committed("t").await > before).then_some(());
                eventually("the first statement commits", is_halfway).await;
                let lock = fixture.observer.transaction().await.unwrap();
                fixture.resume.send(()).unwrap();
                lock
            };
            let halfway = execute(format!("{insert}; SELECT pause(); {insert}"));
            let (halfway, lock) = tokio::join!(halfway, lock_halfway);
            for (error, is_retryable) in [
                (halfway, false),
                (
                    execute(format!("{insert}; {insert}")).await,
                    fixture.route != Route::Unreported,
                ),
                (execute(format!("BEGIN; {insert}; COMMIT")).await, true),
            ] {
                assert!(error.is_busy(), "{error}");
                assert_eq!(error.is_retryable(), is_retryable, "{error}");
                assert_eq!(error.is_outcome_unknown(), !is_retryable);
            }
            assert_eq!(fixture.committed("t").await, before + 1);
            // A drop would roll back in the background, and the next round does not wait for locks.
            lock.rollback().await.unwrap();
        }
    }
}

/// Spawns a task, and returns once it has been polled.
async fn begin(tasks: &mut JoinSet<()>, task: impl Future<Output = ()> + Send + 'static) {
    let mut task = Box::pin(task);
    let first = std::future::poll_fn(|context| Poll::Ready(task.as_mut().poll(context)));
    assert!(first.await.is_pending());
    tasks.spawn(task);
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_writers_do_not_block_reads() {
    const INSERT: &str = "INSERT INTO t(a) VALUES (1)";
    async fn write(db: Client, kind: usize) {
        let result = match kind % 4 {
            0 => db.execute(INSERT, ()).await.map(drop),
            1 => db
                .execute(&format!("SELECT 1; {INSERT}"), ())
                .await
                .map(drop),
            2 => db
                .query::<i64>(&format!("{INSERT} RETURNING a"), ())
                .await
                .map(drop),
            _ => db
                .transact(async |tx| tx.execute(INSERT, ()).await)
                .await
                .map(drop),
        };
        result.unwrap();
    }

    on_each_route(async |fixture| {
        for limit in [2, 16] {
            let builder = fixture.builder().max_connections(limit);
            let db = builder.retry_deadline(PATIENCE).connect().await.unwrap();
            let before = fixture.committed("t").await;
            let lock = fixture.observer.transaction().await.unwrap();
            let mut writers = JoinSet::new();
            for kind in 0..40 {
                begin(&mut writers, write(db.clone(), kind)).await;
            }
            let count = async || db.query_one::<u64>("SELECT count(*) FROM t", ()).await;
            assert_eq!(count().await.unwrap(), before);

            // These take the connections that are reserved for reads.
            let reserved = limit.div_ceil(8);
            for _ in 0..reserved {
                let mut late = db
                    .transaction_with(TransactionMode::Deferred)
                    .await
                    .unwrap();
                let write = async move {
                    late.execute(INSERT, ()).await.unwrap();
                    late.commit().await.unwrap();
                };
                begin(&mut writers, write).await;
            }
            assert_eq!(count().await.unwrap(), before);
            assert!(writers.try_join_next().is_none());
            drop(lock);
            writers.join_all().await;
            assert_eq!(fixture.committed("t").await, before + 40 + reserved as u64);
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_pool_does_not_blame_the_cluster() {
    on_each_route(async |fixture| {
        let builder = fixture.builder().max_connections(1);
        let builder = builder.retry_deadline(Duration::from_secs(1));
        let db = eventually("a connection", async || {
            builder.clone().connect().await.ok()
        })
        .await;
        let held = db.transaction().await.unwrap();
        let (read, write) = tokio::join!(
            db.query::<i64>("SELECT 1", ()),
            db.transact(async |tx| tx.execute("DELETE FROM t", ()).await),
        );
        for error in [read.unwrap_err(), write.unwrap_err()] {
            assert!(
                matches!(error, Error::PoolExhausted { connections: 1, .. }),
                "{error}"
            );
            assert!(error.is_retryable() && !error.to_string().contains("leader"));
        }
        drop(held);
        fixture.check_client(&db, "a full pool").await;
    })
    .await;
}
