//! The retry policy of `transact`, at each point where a transaction can fail.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ferrolite_client::{Client, Error, ErrorCode};
use ferrolite_wire::Request;

use super::{first_time, sql};
use crate::scripted::{Act, Leadership, Server, failure, not_leader, rows};

fn fails(code: ErrorCode) -> Vec<Act> {
    vec![Act::Answer(failure(code, "scripted"))]
}

async fn connect(server: &Server) -> Client {
    Client::connect([&server.address]).await.unwrap()
}

/// Starts a server that responds with `acts` to the first request with this SQL.
async fn failing_once(text: &'static str, acts: Vec<Act>) -> (Server, Client) {
    let server = Server::start(&Leadership::default(), first_time(text, acts)).await;
    let client = connect(&server).await;
    (server, client)
}

fn count(server: &Server, text: &str) -> usize {
    server.sql().iter().filter(|(_, sql)| sql == text).count()
}

fn transient_failures() -> [Vec<Act>; 4] {
    [
        fails(ErrorCode::BUSY),
        not_leader(),
        fails(ErrorCode::IOERR_LEADERSHIP_LOST),
        vec![Act::Close],
    ]
}

/// An application's error type, which does not reveal the client's error.
#[derive(Debug, PartialEq)]
enum Own {
    Database,
    Overdrawn,
}

impl From<Error> for Own {
    fn from(_: Error) -> Self {
        Self::Database
    }
}

#[tokio::test]
async fn a_transient_failure_before_the_commit_is_retried() {
    for text in ["BEGIN IMMEDIATE", "SELECT", "INSERT", "UPDATE; DELETE"] {
        for acts in transient_failures() {
            let (server, client) = failing_once(text, acts.clone()).await;
            let result = client.transact(async |tx| {
                tx.query::<i64>("SELECT", ()).await?;
                tx.execute("INSERT", ()).await?;
                tx.execute("UPDATE; DELETE", ()).await?;
                Ok::<_, Own>(7)
            });
            assert_eq!(result.await, Ok(7), "{text} {acts:?}");
            let counts = (count(&server, text), count(&server, "COMMIT"));
            assert_eq!(counts, (2, 1), "{text} {acts:?}");
        }
    }
}

#[tokio::test]
async fn the_retry_runs_on_the_new_leader() {
    let leadership = Leadership::default();
    let moving = leadership.clone();
    let old = Server::start(&leadership, move |_, request| {
        if sql(request) == "INSERT" {
            moving.set(&moving.member(1));
        }
        (!sql(request).is_empty() && moving.leader() != moving.member(0)).then(not_leader)
    })
    .await;
    let new = Server::start(&leadership, |_, _| None).await;
    let client = connect(&old).await;
    let result = client.transact(async |tx| tx.execute("INSERT", ()).await);
    result.await.unwrap();
    assert_eq!((count(&old, "COMMIT"), count(&new, "COMMIT")), (0, 1));
}

/// The rest of such an attempt is neither sent nor committed.
#[tokio::test]
async fn an_ignored_transient_failure_is_retried() {
    for acts in transient_failures() {
        let (server, client) = failing_once("INSERT", acts).await;
        let result = client.transact(async |tx| {
            let first = tx.execute("INSERT", ()).await;
            let second = tx.execute("UPDATE", ()).await;
            Ok::<_, Error>(first.is_ok() && second.is_ok())
        });
        assert!(result.await.unwrap());
        assert_eq!((count(&server, "UPDATE"), count(&server, "COMMIT")), (1, 1));
    }
}

#[tokio::test]
async fn a_failure_in_the_middle_of_a_result_is_retried() {
    for last in [vec![Act::Close], not_leader()] {
        let selects = AtomicUsize::new(0);
        let server = Server::start(&Leadership::default(), move |_, request| {
            match sql(request) {
                "SELECT" if selects.fetch_add(1, Ordering::SeqCst) == 0 => {
                    Some([vec![Act::Answer(rows(&[1], true))], last.clone()].concat())
                }
                "SELECT" => Some(vec![Act::Answer(rows(&[1, 2], false))]),
                "ROLLBACK" => Some(not_leader()),
                _ => None,
            }
        })
        .await;
        let client = connect(&server).await;
        let result = client.transact(async |tx| tx.query::<i64>("SELECT", ()).await);
        assert_eq!(result.await.unwrap(), [1, 2]);
    }
}

/// The mock accepts BEGIN, as a server does after a rollback. The write would be committed on its own.
#[tokio::test]
async fn nothing_runs_after_a_rollback_in_the_middle_of_a_result() {
    let acts = [vec![Act::Answer(rows(&[1], true))], fails(ErrorCode::FULL)];
    let (server, client) = failing_once("SELECT", acts.concat()).await;
    let result = client.transact(async |tx| {
        assert!(tx.query::<i64>("SELECT", ()).await.is_err());
        tx.execute("INSERT", ()).await
    });
    assert!(matches!(result.await, Err(Error::Misuse(_))));
    assert_eq!((count(&server, "INSERT"), count(&server, "COMMIT")), (0, 0));
}

#[tokio::test]
async fn a_commit_is_retried_only_if_it_was_refused() {
    let [busy, not_leader, leadership_lost, disconnected] = transient_failures();
    for (acts, commits, is_unknown) in [
        (busy, 2, None),
        (not_leader, 2, None),
        (leadership_lost, 1, Some(true)),
        (disconnected, 1, Some(true)),
        (vec![Act::Raw(vec![0xff; 16])], 1, Some(true)),
        (fails(ErrorCode::CONSTRAINT_FOREIGNKEY), 1, Some(false)),
    ] {
        let (server, _) = failing_once("COMMIT", acts.clone()).await;
        // This setting applies only to single statements.
        let builder = Client::builder().retry_writes(true);
        let client = builder.servers([&server.address]).connect().await.unwrap();
        let result = client.transact(async |tx| tx.execute("INSERT", ()).await);
        let error = result.await.err();
        assert_eq!(error.map(|it| it.is_outcome_unknown()), is_unknown);
        let counts = (count(&server, "INSERT"), count(&server, "COMMIT"));
        assert_eq!(counts, (commits, commits), "{acts:?}");
    }
}

#[tokio::test]
async fn other_errors_roll_back_without_a_retry() {
    let (server, client) = failing_once("INSERT", fails(ErrorCode::CONSTRAINT)).await;
    for expected in [Own::Database, Own::Overdrawn] {
        let result = client.transact(async |tx| -> Result<(), Own> {
            tx.execute("INSERT", ()).await?;
            Err(Own::Overdrawn)
        });
        assert_eq!(result.await, Err(expected));
    }
    let sent: Vec<_> = server.sql().into_iter().map(|(_, sql)| sql).collect();
    assert_eq!(sent, ["BEGIN IMMEDIATE", "INSERT", "ROLLBACK"].repeat(2));
}

#[tokio::test]
async fn retries_end_at_the_deadline() {
    for (text, code) in [
        ("BEGIN IMMEDIATE", ErrorCode::BUSY),
        ("INSERT", ErrorCode::IOERR_LEADERSHIP_LOST),
        ("COMMIT", ErrorCode::BUSY),
    ] {
        let script = move |_, request: &Request| (sql(request) == text).then(|| fails(code));
        let server = Server::start(&Leadership::default(), script).await;
        let builder = Client::builder().retry_deadline(Duration::from_millis(700));
        let client = builder.servers([&server.address]).connect().await.unwrap();
        let result = client.transact(async |tx| tx.execute("INSERT", ()).await);
        let error = result.await.unwrap_err();
        assert!(
            error.is_retryable() && !error.is_outcome_unknown(),
            "{error}"
        );
    }
}

/// A retry would repeat whatever the body had committed.
#[tokio::test]
async fn the_body_cannot_end_the_transaction() {
    let server = Server::start(&Leadership::default(), |_, _| None).await;
    let client = connect(&server).await;
    let allowed =
        "SAVEPOINT s; CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END; ROLLBACK TO s";
    let result = client.transact(async |tx| {
        for text in ["COMMIT", "/**/ end;", "INSERT; COMMIT; BEGIN", "ROLLBACK"] {
            assert!(matches!(tx.execute(text, ()).await, Err(Error::Misuse(_))));
            let prepared = tx.execute_prepared(text, ()).await;
            assert!(matches!(prepared, Err(Error::Misuse(_))));
            let query = tx.query::<i64>(text, ()).await;
            assert!(matches!(query, Err(Error::Misuse(_))));
        }
        tx.execute(allowed, ()).await
    });
    result.await.unwrap();
    assert_eq!(server.log().len(), 3);
}

#[tokio::test]
async fn a_borrowing_closure_can_be_spawned() {
    async fn insert(db: &Client, sql: &str, values: &[i64]) -> Result<(), Own> {
        db.transact(async |tx| {
            for value in values {
                tx.execute(sql, (*value,)).await?;
            }
            Ok(())
        })
        .await
    }

    let (server, client) = failing_once("INSERT", vec![Act::Close]).await;
    let task = tokio::spawn(async move {
        let (borrowed, moved) = ("INSERT".to_owned(), "UPDATE".to_owned());
        insert(&client, &borrowed, &[1, 2]).await?;
        client
            .transact(async |tx| tx.execute(&borrowed, ()).await)
            .await?;
        client
            .transact(async move |tx| tx.execute(&moved, ()).await)
            .await?;
        Ok::<_, Own>(())
    });
    task.await.unwrap().unwrap();
    assert_eq!(count(&server, "COMMIT"), 3);
}
