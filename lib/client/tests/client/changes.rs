//! Change streams: server selection and resumption.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

use std::time::Duration;

use ferrolite_client::changes::{Change, Changes, History, Position};
use ferrolite_client::{ChangesFrom, ChangesOptions, Client, Error, ErrorCode};
use ferrolite_wire::{Request, Response};

use crate::scripted::{Act, Leadership, Server, failure};

/// Returns a message with the last `count` changes of a transaction.
fn changes(index: u64, count: u64, more: bool) -> Act {
    let changes = Changes {
        index,
        is_last: true,
        changes: (1..=count)
            .map(|number| (number, Change::Replaced))
            .collect(),
        ..Changes::default()
    };
    let changes = History::prepend(None, &changes.encode().unwrap());
    Act::Answer(Response::Changes { more, changes })
}

fn refused(code: ErrorCode) -> Vec<Act> {
    vec![Act::Answer(failure(code, "no"))]
}

async fn client(servers: &[&Server]) -> Client {
    let builder = Client::builder().servers(servers.iter().map(|server| &server.address));
    let builder = builder
        .retry_deadline(Duration::from_secs(20))
        .database("app");
    builder.connect().await.unwrap()
}

/// Returns the start positions that were requested from a server.
fn asked(server: &Server) -> Vec<ChangesFrom> {
    let log = server.log().into_iter();
    let asked = log.filter_map(|(_, request)| match request {
        Request::Changes { from, .. } => Some(from),
        _ => None,
    });
    asked.collect()
}

/// After a server failure the stream resumes after the last returned change. If there was none, it resumes at the
/// position that the first server resolved "now" to.
#[tokio::test]
async fn resumes_at_its_position() {
    let leadership = Leadership::default();
    let server = Server::start(&leadership, |number, request| {
        let is_asked = matches!(request, Request::Changes { .. });
        is_asked.then(|| match number {
            0 | 1 => vec![changes(7, 0, true), Act::Close],
            2 => vec![changes(9, 2, true), Act::Close],
            _ => vec![changes(12, 1, false)],
        })
    })
    .await;
    let client = client(&[&server]).await;
    let mut stream = client.changes(ChangesOptions::default()).await.unwrap();
    let mut seen = Vec::new();
    while let Some(event) = stream.next().await.unwrap() {
        seen.push(event.position.to_string());
    }
    assert_eq!(seen, ["9-1", "9", "12"]);
    let after = |index| ChangesFrom::After(Position::after(index));
    let begun = asked(&server);
    assert_eq!(begun.first(), Some(&ChangesFrom::Now));
    assert!(
        begun[1..]
            .iter()
            .all(|from| *from == after(7) || *from == after(9)),
        "{begun:?}"
    );
    assert_eq!(begun.last(), Some(&after(9)));
}

/// Another server may retain changes that the leader has discarded. If none does, the leader's error is returned.
#[tokio::test]
async fn another_server_may_have_it() {
    for has_it in [true, false] {
        let leadership = Leadership::default();
        let leader = Server::start(&leadership, |_, request| {
            let is_asked = matches!(request, Request::Changes { .. });
            is_asked.then(|| refused(ErrorCode::RANGE_CHANGES))
        })
        .await;
        let other = Server::start(&leadership, move |_, request| {
            let is_asked = matches!(request, Request::Changes { .. });
            is_asked.then(|| match has_it {
                true => vec![changes(5, 1, false)],
                false => refused(ErrorCode::IOERR_NOT_LEADER),
            })
        })
        .await;
        let client = client(&[&leader, &other]).await;
        let mut options = ChangesOptions::default();
        options.from = ChangesFrom::After(Position::after(4));
        match client.changes(options).await {
            Ok(mut stream) => {
                let first = stream.next().await.unwrap().unwrap();
                assert!(has_it && first.position == Position::after(5));
            }
            Err(error) => assert!(!has_it && error.are_changes_gone(), "{error}"),
        }
    }
}

/// dqlite does not support the request, and the error explains this.
#[tokio::test]
async fn servers_that_do_not_know_it() {
    let leadership = Leadership::default();
    let server = Server::start(&leadership, |_, request| {
        let is_asked = matches!(request, Request::History { .. });
        is_asked.then(|| refused(ErrorCode::PARSE))
    })
    .await;
    let client = client(&[&server]).await;
    match client.changes(ChangesOptions::default()).await {
        Err(Error::Misuse(message)) => assert!(message.contains("dqlite")),
        other => panic!("{other:?}"),
    }
}

/// The rejection of a position from another history is final.
#[tokio::test]
async fn another_history_is_final() {
    let leadership = Leadership::default();
    let leader = Server::start(&leadership, |_, request| match request {
        Request::Changes { .. } => Some(refused(ErrorCode::RANGE_HISTORY)),
        _ => None,
    })
    .await;
    let follower = Server::start(&leadership, |_, request| match request {
        Request::Changes { .. } => Some(vec![changes(5, 1, false)]),
        _ => None,
    })
    .await;
    let client = client(&[&leader, &follower]).await;
    let options = ChangesOptions::after("4@00000001.00000002".parse().unwrap());
    let error = client.changes(options).await.unwrap_err();
    assert!(error.are_changes_gone(), "{error}");
    assert_eq!(asked(&follower), []);
}

/// As a `Stream`, the feed survives cancelled polls and reconnects, and ends after a permanent error.
#[tokio::test]
async fn is_a_stream() {
    use futures_util::{FutureExt, StreamExt};

    let server = Server::start(&Leadership::default(), |_, request| match request {
        Request::Changes { from, .. } => Some(match *from {
            ChangesFrom::Now => vec![changes(7, 0, true), changes(9, 2, true), Act::Close],
            ChangesFrom::After(at) if at == Position::after(9) => {
                vec![changes(12, 1, true), Act::Close]
            }
            _ => refused(ErrorCode::AUTH),
        }),
        _ => None,
    })
    .await;
    let client = client(&[&server]).await;
    let mut stream = client.changes(ChangesOptions::default()).await.unwrap();
    let mut seen = Vec::new();
    let error = loop {
        let before = stream.position();
        match StreamExt::next(&mut stream).now_or_never() {
            Some(Some(Ok(event))) => seen.push(event.position.to_string()),
            Some(Some(Err(error))) => break error,
            Some(None) => panic!("the stream ended without an error"),
            None => assert_eq!(stream.position(), before),
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(seen, ["9-1", "9", "12"]);
    assert_eq!(error.server_code(), Some(ErrorCode::AUTH));
    assert!(StreamExt::next(&mut stream).await.is_none());
    assert_eq!(stream.position(), Some(Position::after(12)));
}

/// A call after an error resumes before the message that could not be decoded.
#[tokio::test]
async fn an_invalid_message_is_not_skipped() {
    let server = Server::start(&Leadership::default(), |_, request| {
        let Request::Changes { from, .. } = request else {
            return None;
        };
        let invalid = Act::Answer(Response::Changes {
            more: true,
            changes: vec![0xff].into(),
        });
        Some(match from {
            ChangesFrom::Now => vec![changes(7, 0, true), invalid, changes(9, 1, false)],
            _ => vec![changes(8, 1, false)],
        })
    })
    .await;
    let client = client(&[&server]).await;
    let mut stream = client.changes(ChangesOptions::default()).await.unwrap();
    assert!(matches!(stream.next().await, Err(Error::Encode(_))));
    let event = stream.next().await.unwrap().unwrap();
    assert_eq!(event.position, Position::after(8));
}
