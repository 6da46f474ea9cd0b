//! Rows as a `Stream`.

use ferrolite_client::{ChangeStream, Client, ErrorCode, Row, RowStream};
use ferrolite_wire::Request;
use futures_util::{FutureExt, StreamExt, TryStreamExt};

use crate::scripted::{Act, Leadership, Server, failure, rows};

async fn start() -> (Server, Client) {
    let server = Server::start(&Leadership::default(), |_, request| {
        let Request::QuerySql { sql, .. } = request else {
            return None;
        };
        let batch = |values, more| Act::Answer(rows(values, more));
        Some(match sql.as_str() {
            "SELECT all" => vec![batch(&[1, 2], true), batch(&[], true), batch(&[3], false)],
            "SELECT fails" => vec![batch(&[1], true), Act::Answer(failure(ErrorCode::FULL, ""))],
            _ => vec![batch(&[1], true), Act::HangUntilInterrupt],
        })
    })
    .await;
    let client = Client::connect([&server.address]).await.unwrap();
    (server, client)
}

fn number(row: Row) -> i64 {
    row.get(0).unwrap()
}

#[tokio::test]
async fn yields_all_batches_and_ends_after_an_error() {
    let (_server, client) = start().await;
    let all = client.query_stream("SELECT all", ()).await.unwrap();
    let all: Vec<i64> = all.map_ok(number).try_collect().await.unwrap();
    assert_eq!(all, [1, 2, 3]);

    let fails = client.query_stream("SELECT fails", ()).await.unwrap();
    let codes = fails.map_ok(number).map_err(|error| error.server_code());
    let items: Vec<_> = codes.collect().await;
    assert_eq!(items, [Ok(1), Err(Some(ErrorCode::FULL))]);
}

/// A stream that is dropped or interrupted during a poll leaves its transaction open.
#[tokio::test]
async fn a_pending_poll_returns_the_connection() {
    let (server, client) = start().await;
    let mut transaction = client.transaction().await.unwrap();
    for waits in [false, true] {
        let mut stream = transaction.query_stream("SELECT slow", ()).await.unwrap();
        assert_eq!(stream.try_next().await.unwrap().map(number), Some(1));
        assert!(stream.try_next().now_or_never().is_none());
        if waits {
            assert!(stream.next().now_or_never().is_none());
            assert!(stream.try_next().now_or_never().is_none());
            stream.interrupt().await.unwrap();
        }
    }
    transaction.commit().await.unwrap();
    let (connections, sql): (Vec<_>, Vec<_>) = server.sql().into_iter().unzip();
    assert!(connections.iter().all(|number| *number == connections[0]));
    let (slow, interrupt) = ("SELECT slow", "<interrupt>");
    assert_eq!(sql[1..], [slow, interrupt, slow, interrupt, "COMMIT"]);
}

/// These properties are part of the API.
#[test]
fn streams_can_be_shared_and_shortened() {
    fn is_shareable<T: Send + Sync + Unpin>() {}
    fn _is_covariant<'a>(stream: RowStream<'static>) -> RowStream<'a> {
        stream
    }
    is_shareable::<RowStream<'_>>();
    is_shareable::<ChangeStream>();
}
