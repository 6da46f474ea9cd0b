//! Linearizable reads on any server: their distribution, and the fallback to the leader.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ferrolite_client::{Client, Error, ErrorCode, ReadClient};
use ferrolite_wire::Request;

use crate::scripted::{Act, Leadership, Server, failure, not_leader, rows};

/// Starts a server that responds to each query with `number`.
async fn numbered(leadership: &Leadership, number: i64) -> Server {
    acting(leadership, false, vec![Act::Answer(rows(&[number], false))]).await
}

/// Starts a server that performs `acts` for OPEN, or for each query.
async fn acting(leadership: &Leadership, at_open: bool, acts: Vec<Act>) -> Server {
    let script = move |_, request: &Request| match request {
        Request::Open { .. } if at_open => Some(acts.clone()),
        Request::QuerySql { .. } if !at_open => Some(acts.clone()),
        _ => None,
    };
    Server::start(leadership, script).await
}

fn fails(code: ErrorCode) -> Vec<Act> {
    vec![Act::Answer(failure(code, "failed"))]
}

async fn connect(server: &Server) -> ReadClient {
    let client = Client::connect([&server.address]).await.unwrap();
    client.follower_reads()
}

/// Returns the sorted results of several reads.
async fn read(reads: &ReadClient, count: usize) -> Vec<i64> {
    let mut numbers = Vec::new();
    for _ in 0..count {
        numbers.extend(reads.query::<i64>("SELECT n", ()).await.unwrap());
    }
    numbers.sort_unstable();
    numbers
}

/// The number of reads that a server has received, apart from probes.
fn received(server: &Server) -> usize {
    let sql = server.sql();
    sql.iter().filter(|(_, sql)| sql == "SELECT n").count()
}

/// All members take turns, each on one connection with a bound of zero.
#[tokio::test]
async fn servers_take_turns() {
    let leadership = Leadership::default();
    let mut servers = Vec::new();
    for number in 0..3 {
        servers.push(numbered(&leadership, number).await);
    }
    let reads = connect(&servers[1]).await;
    assert_eq!(read(&reads, 9).await, [0, 0, 0, 1, 1, 1, 2, 2, 2]);
    for server in &servers {
        assert_eq!(server.opened(), [("main".into(), "stale:0".into())]);
    }
    let number: usize = reads.query_one("SELECT n", ()).await.unwrap();
    assert_eq!(reads.server().unwrap(), servers[number].address);
    for turn in 1..=3 {
        let session = reads.session().await.unwrap();
        assert_eq!(session.address(), servers[(number + turn) % 3].address);
    }
    for sql in ["INSERT", "BEGIN", "SELECT 1; DELETE"] {
        let error = reads.query::<i64>(sql, ()).await.unwrap_err();
        assert!(matches!(error, Error::Misuse(_)), "{sql}: {error}");
    }
}

/// The leader serves what a follower cannot: one of dqlite, a partitioned one, or one that fails.
#[tokio::test]
async fn falls_back_to_the_leader() {
    for (at_open, acts) in [
        (true, not_leader()),
        (false, not_leader()),
        (true, fails(ErrorCode::BUSY_TOO_STALE)),
        (false, fails(ErrorCode::BUSY_TOO_STALE)),
        (true, fails(ErrorCode::DQLITE_NOTFOUND)),
        (true, fails(ErrorCode::ERROR)),
        (false, fails(ErrorCode::CORRUPT)),
        (false, vec![Act::Close]),
        (false, vec![Act::Answer(rows(&[1], true)), Act::Close]),
    ] {
        let leadership = Leadership::default();
        let leader = numbered(&leadership, 0).await;
        let follower = acting(&leadership, at_open, acts.clone()).await;
        let reads = connect(&leader).await;
        assert_eq!(read(&reads, 6).await, [0; 6], "{acts:?}");
        assert!(!follower.opened().is_empty(), "{acts:?}");
        if at_open {
            let reads = connect(&leader).await;
            for _ in 0..2 {
                assert_eq!(reads.session().await.unwrap().address(), leader.address);
            }
        }
        follower.stop();
        assert_eq!(read(&connect(&leader).await, 2).await, [0; 2], "{acts:?}");
    }
}

/// An error in the SQL is the same on every server, so it is returned at once and the server stays in use.
#[tokio::test]
async fn sql_errors_are_final() {
    let leadership = Leadership::default();
    let leader = acting(&leadership, false, fails(ErrorCode::ERROR)).await;
    let follower = acting(&leadership, false, fails(ErrorCode::ERROR)).await;
    let reads = connect(&leader).await;
    for _ in 0..4 {
        let error = reads.query::<i64>("SELECT n", ()).await.unwrap_err();
        assert_eq!(error.server_code(), Some(ErrorCode::ERROR));
    }
    assert_eq!((received(&leader), received(&follower)), (2, 2));
}

/// A failed server gets no further reads until it has recovered.
#[tokio::test]
async fn a_failed_server_returns() {
    let leadership = Leadership::default();
    let leader = numbered(&leadership, 0).await;
    let has_recovered = Arc::new(AtomicBool::new(false));
    let serves = Arc::clone(&has_recovered);
    let script = move |_, request: &Request| {
        matches!(request, Request::QuerySql { .. }).then(|| match serves.load(Ordering::SeqCst) {
            true => vec![Act::Answer(rows(&[1], false))],
            false => fails(ErrorCode::BUSY_TOO_STALE),
        })
    };
    let follower = Server::start(&leadership, script).await;
    let reads = connect(&leader).await;
    assert_eq!(read(&reads, 10).await, [0; 10]);
    assert_eq!(received(&follower), 1);
    has_recovered.store(true, Ordering::SeqCst);
    let returns = async {
        while read(&reads, 2).await != [0, 1] {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let returned = tokio::time::timeout(Duration::from_secs(120), returns).await;
    returned.expect("the follower serves reads again");
}
