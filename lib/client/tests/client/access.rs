//! Authentication, and the handling of denied access.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ferrolite_client::{Builder, Client, Error, ErrorCode};
use ferrolite_wire::{Request, Secret};

use crate::scripted::{Act, Leadership, Server, failure};

/// The retry deadline exceeds any test's run time, so a client that retries wrongly hangs the test.
fn builder(servers: &[&Server]) -> Builder {
    Client::builder()
        .servers(servers.iter().map(|server| &server.address))
        .retry_deadline(Duration::from_secs(600))
}

fn is_login(request: &Request) -> bool {
    matches!(request, Request::Login { .. })
}

fn logins(server: &Server) -> Vec<Request> {
    let log = server.log().into_iter().map(|(_, request)| request);
    log.filter(is_login).collect()
}

/// Every connection begins with a login.
#[tokio::test]
async fn logs_in_on_each_connection() {
    let server = Server::start(&Leadership::default(), |_, _| None).await;
    let client = builder(&[&server]).user("ann", "secret");
    let client = client.connect().await.unwrap();
    let _other = client.session().await.unwrap();
    client.execute("INSERT", ()).await.unwrap();
    let expected = Request::Login {
        name: "ann".to_owned(),
        secret: Secret("secret".to_owned()),
    };
    assert_eq!(logins(&server), [expected.clone(), expected]);
    let token = builder(&[&server]).token("abc").connect().await.unwrap();
    drop(token);
    let expected = Request::Login {
        name: String::new(),
        secret: Secret("abc".to_owned()),
    };
    assert_eq!(logins(&server).pop(), Some(expected));
}

/// A wrong password is not retried: it cannot succeed, and each attempt increases the server's throttling.
#[tokio::test]
async fn a_denied_client_does_not_retry() {
    let leadership = Leadership::default();
    let refuse = |_, request: &Request| {
        let answer = Act::Answer(failure(ErrorCode::AUTH, "wrong password"));
        is_login(request).then(|| vec![answer])
    };
    let one = Server::start(&leadership, refuse).await;
    let other = Server::start(&leadership, refuse).await;
    let client = builder(&[&one, &other]).user("ann", "guess");
    let error = client.connect().await.unwrap_err();
    assert!(matches!(error, Error::Denied { .. }), "{error}");
    assert!(error.to_string().contains("wrong password") && !error.is_retryable());
    assert_eq!((logins(&one).len(), logins(&other).len()), (1, 1));
}

/// A login is retried if the server is too busy to verify the password.
#[tokio::test]
async fn a_busy_server_is_asked_again() {
    let seen = AtomicUsize::new(0);
    let server = Server::start(&Leadership::default(), move |_, request: &Request| {
        let is_first = is_login(request) && seen.fetch_add(1, Ordering::SeqCst) == 0;
        is_first.then(|| vec![Act::Answer(failure(ErrorCode::BUSY, "not now"))])
    })
    .await;
    let client = builder(&[&server]).user("ann", "secret");
    client.connect().await.unwrap();
    assert_eq!(logins(&server).len(), 2);
}

/// A protocol mismatch that the server reports is final.
#[tokio::test]
async fn a_port_for_something_else() {
    let server = Server::start(&Leadership::default(), |_, _| {
        let answer = failure(ErrorCode::PROTO, "this port requires TLS");
        Some(vec![Act::Answer(answer)])
    })
    .await;
    let error = builder(&[&server]).connect().await.unwrap_err();
    assert!(matches!(error, Error::Denied { .. }), "{error}");
    assert!(error.to_string().contains("this port requires TLS"));
}

/// Missing certificate files are a local error, reported before any server is contacted.
#[cfg(feature = "tls")]
#[tokio::test]
async fn certificates_that_are_missing() {
    let server = Server::start(&Leadership::default(), |_, _| None).await;
    let missing = || "/nowhere/at/all.pem".into();
    let files = ferrolite_client::Certificates {
        certificate: missing(),
        key: missing(),
        trusted: missing(),
    };
    for client in [
        builder(&[&server]).certificates(files),
        builder(&[&server]).trusted("/nowhere/at/all.pem"),
    ] {
        let error = client.connect().await.unwrap_err();
        assert!(matches!(error, Error::Certificates(_)), "{error}");
        assert!(error.to_string().contains("/nowhere/at/all.pem"));
    }
}
