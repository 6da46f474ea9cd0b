//! No statement of a transaction commits on its own.

use ferrolite_client::{Error, Transaction, Value};

use super::{Fixture, Route, on_each_route};

const DEBIT: &str = "INSERT INTO t VALUES (1, 'debit')";
const CREDIT: &str = "INSERT INTO t VALUES (2, 'credit')";
/// After [`DEBIT`], each of these fails and rolls back.
const ROLLBACKS: [&str; 4] = [
    "INSERT OR ROLLBACK INTO t VALUES (1, 'again')",
    "INSERT OR ROLLBACK INTO t VALUES (1, 'again') RETURNING a",
    "INSERT INTO t VALUES (3, 'raise')",
    "SAVEPOINT s; UPDATE t SET a = 0; INSERT INTO t VALUES (3, 'raise'); RELEASE s",
];
const TRIGGER: &str = "CREATE TRIGGER r AFTER INSERT ON t WHEN new.a = 'raise' BEGIN SELECT RAISE(ROLLBACK, 'no'); END";

async fn fail_halfway(mut transaction: Transaction<'_>, rollback: &str, commits: bool) {
    transaction.execute(DEBIT, ()).await.unwrap();
    let failed = match rollback.contains("RETURNING") {
        true => transaction.query::<Value>(rollback, ()).await.map(drop),
        false => transaction.execute(rollback, ()).await.map(drop),
    };
    assert!(failed.unwrap_err().is_constraint());
    for result in [
        transaction.execute(CREDIT, ()).await.map(drop),
        transaction.execute_prepared(CREDIT, ()).await.map(drop),
        transaction.query::<i64>("SELECT 1", ()).await.map(drop),
        transaction.execute("BEGIN", ()).await.map(drop),
        transaction.execute("SAVEPOINT again", ()).await.map(drop),
    ] {
        assert!(
            matches!(result, Err(Error::Misuse(_))),
            "{rollback}: {result:?}"
        );
    }
    match commits {
        true => assert!(matches!(transaction.commit().await, Err(Error::Misuse(_)))),
        false => transaction.rollback().await.unwrap(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_fail_after_an_implicit_rollback() {
    on_each_route(async |fixture| {
        let db = fixture.client().await;
        db.execute(TRIGGER, ()).await.unwrap();
        let mut session = db.session().await.unwrap();
        for (rollback, commits) in ROLLBACKS.iter().flat_map(|it| [(it, false), (it, true)]) {
            fail_halfway(db.transaction().await.unwrap(), rollback, commits).await;
            assert_eq!(fixture.committed("t").await, 0);
            fixture.check_client(&db, rollback).await;
            db.execute("DELETE FROM t", ()).await.unwrap();
            fail_halfway(session.transaction().await.unwrap(), rollback, commits).await;
            let write = async |sql: &str| session.execute(sql, ()).await.map(|_| true).unwrap();
            fixture.check_clean(write, rollback).await;
            assert_eq!(fixture.committed("t WHERE a <> 'next'").await, 0);
            db.execute("DELETE FROM t", ()).await.unwrap();
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_in_sql_is_protected_until_its_session_ends_it() {
    on_each_route(async |fixture| {
        let mut session = fixture.client().await.session().await.unwrap();
        session.execute(TRIGGER, ()).await.unwrap();
        for begin in ["BEGIN", "SAVEPOINT outermost", "SELECT 1; begin immediate"] {
            for (end, succeeds) in [("ROLLBACK", true), ("COMMIT", false), ("BEGIN; END", true)] {
                for rollback in ROLLBACKS {
                    session.execute(begin, ()).await.unwrap();
                    session.execute(DEBIT, ()).await.unwrap();
                    session.execute(rollback, ()).await.unwrap_err();
                    let credit = session.execute(CREDIT, ()).await;
                    assert!(matches!(credit, Err(Error::Misuse(_))), "{credit:?}");
                    assert_eq!(session.execute(end, ()).await.is_ok(), succeeds, "{end}");
                    assert_eq!(fixture.committed("t").await, 0);
                    session.execute(CREDIT, ()).await.unwrap();
                    assert_eq!(fixture.committed("t").await, 1);
                    session.execute("DELETE FROM t", ()).await.unwrap();
                }
            }
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_script_leaves_no_hidden_transaction_in_a_session() {
    on_each_route(async |fixture| {
        let mut session = fixture.client().await.session().await.unwrap();
        let script = format!("BEGIN; {DEBIT}; {DEBIT}; COMMIT");
        session.execute(&script, ()).await.unwrap_err();
        let write = async |sql: &str| session.execute(sql, ()).await.is_ok();
        fixture.check_clean(write, &script).await;
        session.execute("ROLLBACK", ()).await.unwrap();
        session.execute(CREDIT, ()).await.unwrap();
        assert_eq!(fixture.committed("t").await, 1);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_survives_ordinary_failures() {
    on_each_route(async |fixture| {
        let mut session = fixture.client().await.session().await.unwrap();
        let child = "CREATE TABLE c(p REFERENCES t DEFERRABLE INITIALLY DEFERRED)";
        session.execute(child, ()).await.unwrap();
        for (sql, succeeds) in [
            ("SAVEPOINT a", true),
            (DEBIT, true),
            (DEBIT, false),
            ("BEGIN", false),
            ("SAVEPOINT b; DELETE FROM t; fails", false),
            ("ROLLBACK TO b", true),
            ("INSERT INTO c VALUES (2)", true),
            ("COMMIT", false),
            (CREDIT, true),
            ("RELEASE a", true),
            ("INSERT INTO t(a) VALUES ('outside')", true),
        ] {
            assert_eq!(session.execute(sql, ()).await.is_ok(), succeeds, "{sql}");
        }
        assert_eq!(fixture.committed("t").await, 3);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_sql_has_ended_accepts_only_a_new_one() {
    on_each_route(async |fixture| {
        let db = fixture.client().await;
        let mut transaction = db.transaction().await.unwrap();
        transaction.execute("ROLLBACK", ()).await.unwrap();
        let debit = transaction.execute(DEBIT, ()).await;
        assert!(matches!(debit, Err(Error::Misuse(_))), "{debit:?}");
        for sql in ["BEGIN", DEBIT, "COMMIT; BEGIN", CREDIT] {
            transaction.execute(sql, ()).await.unwrap();
        }
        drop(transaction);
        assert_eq!(fixture.committed("t").await, 1);
        fixture.check_client(&db, "a second transaction").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_without_checks_behaves_like_sqlite() {
    let fixture = Fixture::start(Route::Remote).await;
    let mut session = fixture.client().await.session().await.unwrap();
    session.disable_checks();
    assert_eq!(
        session.query_one::<Value>("SELECT ?", ()).await.unwrap(),
        Value::Null
    );
    fail_halfway(session.transaction().await.unwrap(), ROLLBACKS[0], true).await;
    session
        .execute(&format!("BEGIN; {DEBIT}"), ())
        .await
        .unwrap();
    session.execute(ROLLBACKS[0], ()).await.unwrap_err();
    session.execute(CREDIT, ()).await.unwrap();
    assert_eq!(fixture.committed("t").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_fourth_attempt_of_a_concurrent_transaction_has_no_conflict() {
    on_each_route(async |fixture| {
        let client = fixture.client().await;
        let count = client.transact_concurrent(async |transaction| {
            let count: i64 = transaction.query_one("SELECT count(*) FROM t", ()).await?;
            let other = "PRAGMA busy_timeout = 0; INSERT INTO t VALUES (NULL, 0)";
            let other = fixture.observer.session().await?.execute(other, ()).await;
            assert_eq!(other.is_ok(), count < 3);
            transaction
                .execute("INSERT INTO t VALUES (NULL, ?)", (count,))
                .await?;
            Ok::<_, Error>(count)
        });
        assert_eq!(count.await.unwrap(), 3);
        assert_eq!(fixture.committed("t WHERE a > 0").await, 1);
    })
    .await;
}
