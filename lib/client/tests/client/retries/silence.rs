//! Connections that go silent without a reset.

use std::time::Duration;

use ferrolite_client::{Client, Error};
use ferrolite_wire::{Request, Response, heartbeat};
use tokio::time::{advance, pause, resume, timeout};

use super::sql;
use crate::scripted::proxy::Proxy;
use crate::scripted::{Act, Leadership, Server, rows};

/// Far below the timeout for servers without heartbeats.
const BOUND: Duration = Duration::from_secs(30);

/// A server that supports heartbeats behind a proxy, and its client. The server never finishes `SELECT endless`.
async fn proxied() -> (Server, Proxy, Client) {
    let proxy = Proxy::start().await;
    let address = proxy.address.clone();
    let server = Server::start(&Leadership::default(), move |_, request| match request {
        Request::Leader => Some(vec![
            Act::Raw(heartbeat::MESSAGE.to_vec()),
            Act::Answer(Response::Leader {
                id: 1,
                address: address.clone(),
            }),
        ]),
        // The client must not learn the server's own address.
        Request::Cluster { .. } => Some(crate::scripted::not_leader()),
        _ if sql(request) == "SELECT endless" => Some(vec![Act::Answer(rows(&[1], true))]),
        _ => None,
    })
    .await;
    proxy.move_to(&server.address);
    let builder = Client::builder().servers([&proxy.address]);
    let builder = builder.silence_timeout(Duration::from_secs(1));
    let client = builder.retry_deadline(BOUND).connect().await.unwrap();
    (server, proxy, client)
}

#[tokio::test]
async fn a_read_is_retried_on_a_new_connection() {
    let (server, proxy, client) = proxied().await;
    client.query::<i64>("SELECT 1", ()).await.unwrap();
    proxy.move_to(&server.address);
    let read = timeout(BOUND, client.query::<i64>("SELECT 2", ())).await;
    read.unwrap().unwrap();
    let sql = server.sql();
    assert_ne!(sql[0].0, sql[1].0, "{sql:?}");
}

#[tokio::test]
async fn a_write_has_an_unknown_outcome() {
    let (server, proxy, client) = proxied().await;
    let mut session = client.session().await.unwrap();
    session.execute("INSERT 1", ()).await.unwrap();
    proxy.move_to(&server.address);
    let write = timeout(BOUND, session.execute("INSERT 2", ())).await;
    assert!(write.unwrap().unwrap_err().is_outcome_unknown());
    assert!(session.is_closed());
    assert_eq!(server.sql().len(), 1);
}

/// An idle connection is probed, so a write is not lost on it.
#[tokio::test]
async fn an_idle_connection_gets_no_write() {
    let (server, proxy, client) = proxied().await;
    client.execute("INSERT 1", ()).await.unwrap();
    proxy.move_to(&server.address);
    pause();
    advance(Duration::from_secs(2)).await;
    resume();
    client.execute("INSERT 2", ()).await.unwrap();
    assert_eq!(server.sql().len(), 2);
}

/// The silence is noticed even by a caller that keeps cancelling its wait.
#[tokio::test]
async fn a_stream_of_rows_fails() {
    let (server, proxy, client) = proxied().await;
    let mut stream = client.query_stream("SELECT endless", ()).await.unwrap();
    assert!(stream.next().await.unwrap().is_some());
    proxy.move_to(&server.address);
    let ended = timeout(BOUND, async {
        loop {
            if let Ok(next) = timeout(Duration::from_millis(200), stream.next()).await {
                return next;
            }
        }
    });
    let error = ended.await.unwrap().unwrap_err();
    assert!(matches!(error, Error::ConnectionLost { .. }), "{error}");
}

/// A server that accepts the connection and never responds causes a timeout, with and without a login.
#[tokio::test]
async fn a_silent_node_is_given_up() {
    let proxy = Proxy::start().await;
    let builder = Client::builder().silence_timeout(Duration::from_secs(1));
    let mut node = builder.node(&proxy.address).await.unwrap();
    let builder = builder.token("secret");
    let both = async { tokio::join!(node.status(), builder.node(&proxy.address)) };
    let (status, login) = timeout(BOUND, both).await.unwrap();
    assert!(status.unwrap_err().is_retryable() && login.unwrap_err().is_retryable());
}
