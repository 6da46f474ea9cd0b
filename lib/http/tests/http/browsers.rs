//! Requests with the headers that browsers and other clients send.

use std::sync::Arc;

use ferrolite_http::{Browsers, Leader, Options, Server};
use http_body_util::Full;
use hyper::Request;

use crate::client::{Answer, Client, server};
use crate::mock::{Mock, Outcome};

const QUERY: &str = "GET /db/query?q=SELECT";
const POST: &str = "POST /db/execute";
const CHROME: &str = "User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36";
/// What Firefox sends for a page that has replaced every header it may.
const DISGUISED_FIREFOX: &[&str] = &[
    "User-Agent: curl",
    "Accept: */*",
    "Accept-Language: *",
    "Accept-Encoding: gzip, deflate",
    "Connection: keep-alive",
];
const CROSS_SITE: &str = "Sec-Fetch-Site: cross-site";
const SAME_ORIGIN: &str = "Sec-Fetch-Site: same-origin";
const APP: &str = "Origin: https://app.example";

/// A client of a follower that allows `origins` and the host `db.example`. Its leader allows neither.
async fn follower(origins: &[&str]) -> Client {
    let (leader, follower) = (Mock::new(1, Leader::Here), Mock::new(2, Leader::At(1)));
    leader.on("SELECT", Outcome::default());
    follower.peers.lock().insert(1, server(&leader));
    let origins: Vec<String> = origins.iter().map(|&origin| origin.to_owned()).collect();
    let browsers = Browsers::new(&origins, &["DB.example".to_owned()]).unwrap();
    let server =
        Server::with_compatibility(follower, Options::default(), browsers, Default::default());
    Client::of(&Arc::new(server)).await
}

async fn send(client: &mut Client, line: &str, host: &str, headers: &[&str]) -> Answer {
    let (method, path) = line.split_once(' ').unwrap();
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header("Host", host);
    for header in headers {
        let (name, value) = header.split_once(": ").unwrap();
        request = request.header(name, value);
    }
    let body = if method == "POST" {
        r#"["SELECT"]"#
    } else {
        ""
    };
    client.send(request.body(Full::from(body)).unwrap()).await
}

#[tokio::test]
async fn other_sites_are_refused() {
    let mut client = follower(&["https://app.example"]).await;
    let (rebound, lan, local) = ("other.example:4001", "10.0.0.5:4001", "127.0.0.1:4001");
    let cases: &[(&str, &str, &[&str])] = &[
        (POST, rebound, &["Origin: http://other.example:4001"]),
        (QUERY, rebound, &[CHROME]),
        (
            "GET /overview",
            rebound,
            &[CHROME, "X-Forwarded-Proto: https"],
        ),
        (QUERY, rebound, &[CHROME, "X-Ferrolite-Forwarded: read"]),
        (QUERY, rebound, DISGUISED_FIREFOX),
        (QUERY, "127.0.0.1.other.example", &[CHROME]),
        (POST, local, &["Origin: null"]),
        (POST, local, &["Origin: http://127.0.0.1:8000"]),
        (POST, local, &["Origin: https://app.example.other.example"]),
        (QUERY, local, &[CROSS_SITE]),
        (QUERY, local, &["Sec-Fetch-Site: same-site"]),
        (QUERY, local, &[CROSS_SITE, "Sec-Fetch-Dest: document"]),
        (
            QUERY,
            local,
            &["Sec-Fetch-Site: none", "Sec-Purpose: prefetch"],
        ),
        ("GET /", local, &[CROSS_SITE, "Sec-Fetch-Dest: iframe"]),
        (QUERY, lan, &[CHROME]),
        (
            "GET /status",
            lan,
            &[CHROME, "Referer: http://other.example/"],
        ),
    ];
    for (line, host, headers) in cases {
        let response = send(&mut client, line, host, headers).await;
        assert_eq!(response.status, 403, "{line} {host} {headers:?}");
        assert_eq!(response.header("access-control-allow-origin"), "");
    }
}

#[tokio::test]
async fn own_pages_and_other_clients_are_served() {
    let mut client = follower(&[]).await;
    let (any, lan) = ("any.example", "10.0.0.5:4001");
    let power_shell = "User-Agent: Mozilla/5.0 (Windows NT 10.0; Microsoft Windows 10.0.19045; en-US) PowerShell/7.4.0";
    let cases: &[(&str, &str, &[&str])] = &[
        (QUERY, any, &[]),
        (QUERY, any, &[power_shell]),
        (
            QUERY,
            any,
            &["User-Agent: curl", "Accept: */*", "Accept-Language: en"],
        ),
        (
            QUERY,
            any,
            &[
                "Sec-Fetch-Mode: cors",
                "Accept-Language: *",
                "User-Agent: node",
            ],
        ),
        (POST, any, &[CHROME]),
        ("GET /livez", any, &[CHROME]),
        (QUERY, "localhost:4001", &[CHROME, "Sec-Fetch-Site: none"]),
        (
            POST,
            "[::1]:4001",
            &[SAME_ORIGIN, "Origin: http://[::1]:4001"],
        ),
        (
            "GET /",
            "localhost",
            &[CROSS_SITE, "Sec-Fetch-Dest: document"],
        ),
        ("GET /", lan, &[CHROME, "Referer: http://wiki.example/"]),
        ("GET /status", lan, &[CHROME]),
        (POST, "h2:4001", &[CHROME, "Origin: http://h2:4001"]),
        (POST, "db.example", &[CHROME, "Origin: http://db.example"]),
        (
            QUERY,
            "db.example.",
            &[CHROME, "Referer: http://db.example./"],
        ),
        // Behind proxies that terminate TLS.
        (
            QUERY,
            any,
            &[CHROME, SAME_ORIGIN, "X-Forwarded-Proto: https"],
        ),
        (
            POST,
            lan,
            &[CHROME, SAME_ORIGIN, "Origin: https://any.example"],
        ),
    ];
    for (line, host, headers) in cases {
        let response = send(&mut client, line, host, headers).await;
        assert_eq!(response.status, 200, "{line} {host} {headers:?}");
    }
}

/// Named origins may send credentials and any header. The wildcard permits every origin, without remembered credentials.
#[tokio::test]
async fn allowed_origins() {
    let preflight = [APP, "Access-Control-Request-Headers: last-event-id"];
    for (allowed, origin, credentials) in [
        ("https://App.example:443/", "https://app.example", "true"),
        ("*", "*", ""),
    ] {
        let mut client = follower(&["http://localhost:5173", allowed]).await;
        let asked = send(&mut client, "OPTIONS /db/query", "any.example", &preflight).await;
        assert_eq!(
            asked.header("access-control-allow-headers"),
            "last-event-id"
        );
        let served = send(&mut client, POST, "any.example", &[CHROME, CROSS_SITE, APP]).await;
        for response in [asked, served] {
            assert_eq!(response.status, 200);
            assert_eq!(response.header("access-control-allow-origin"), origin);
            assert_eq!(
                response.header("access-control-allow-credentials"),
                credentials
            );
            assert_eq!(response.header("vary"), "Origin");
        }
    }
    let mut client = follower(&["http://localhost:5173"]).await;
    let asked = send(&mut client, "OPTIONS /db/query", "localhost", &preflight).await;
    assert_eq!(asked.header("access-control-allow-origin"), "");
}
