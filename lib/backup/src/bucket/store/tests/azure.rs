//! Tests of Azure Blob Storage against a mock.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::{Method, Request};

use super::server::{Reply, State, decoded, object, query, sign};
use super::*;

const KEY: &str = "hush key";

/// Verifies a Shared Key signature, if the request has one.
fn verify(request: &Request<Bytes>) {
    let header = |name: &str| {
        request
            .headers()
            .get(name)
            .map_or("", |it| it.to_str().unwrap())
    };
    let Some(signature) = header("authorization").strip_prefix("SharedKey shop:") else {
        return;
    };
    let length = header("content-length").trim_start_matches('0');
    let (method, kind, date) = (request.method(), header("content-type"), header("date"));
    let mut text = format!("{method}\n\n\n{length}\n\n{kind}\n{date}\n\n\n\n\n\n");
    let names = request.headers().keys().map(|name| name.as_str());
    let mut names: Vec<_> = names.filter(|name| name.starts_with("x-ms-")).collect();
    names.sort_unstable();
    for name in names {
        text += &format!("{name}:{}\n", header(name));
    }
    text += &format!("/shop{}", request.uri().path());
    let parameters = query(request).into_iter();
    for (name, value) in parameters {
        text += &format!("\n{}:{value}", name.to_lowercase());
    }
    assert_eq!(signature, STANDARD.encode(sign(KEY.as_bytes(), &text)));
}

/// The container `c`. Like older emulators, it ignores `startFrom`.
pub(super) fn blobs(state: &mut State, request: &Request<Bytes>) -> Reply {
    verify(request);
    let query = query(request);
    let key = |path: &str| decoded(path.split_once("/c/").unwrap().1);
    if request.method() == Method::POST {
        let batch = std::str::from_utf8(request.body()).unwrap();
        let target = batch
            .split_once("DELETE ")
            .unwrap()
            .1
            .split([' ', '?'])
            .next();
        let status = match state.objects.remove(&key(target.unwrap())) {
            Some(_) => "202 Accepted",
            None => "404 The specified blob does not exist.",
        };
        let body = format!("--b\r\nContent-ID: 0\r\n\r\nHTTP/1.1 {status}\r\n\r\n--b--\r\n");
        let mut reply = reply(202, &body);
        let kind = "multipart/mixed; boundary=b".parse().unwrap();
        reply.headers_mut().insert("content-type", kind);
        return reply;
    }
    if !query.contains_key("comp") {
        return object(state, &key(request.uri().path()), request);
    }
    let (page, marker) = state.page(&query["prefix"], "", query.get("marker"));
    let blobs = page.iter().map(|(name, size)| {
        format!(
            "<Blob><Name>{name}</Name><Properties><Last-Modified>Thu, 01 Jan 2026 00:00:00 GMT</Last-Modified>\
             <Content-Length>{size}</Content-Length><Content-Type>a/b</Content-Type></Properties></Blob>"
        )
    });
    let (blobs, marker) = (blobs.collect::<String>(), marker.unwrap_or_default());
    let body = format!(
        "<EnumerationResults><Blobs>{blobs}</Blobs><NextMarker>{marker}</NextMarker></EnumerationResults>"
    );
    reply(200, &body)
}

#[tokio::test]
async fn account_key() {
    let (state, endpoint) = start(blobs).await;
    state.lock().unwrap().empty_pages = 2;
    let location = format!("az://c/some päth?account=shop&endpoint={endpoint}/shop");
    let bucket = open(&location, &[("AZURE_STORAGE_KEY", &STANDARD.encode(KEY))]);
    behaves(&bucket).await;
    let state = &mut *state.lock().unwrap();
    assert!(state.header("authorization").starts_with("SharedKey shop:"));
    assert!(state.objects.contains_key("some päth/a/c"));

    let store = settings(&location, &[("AZURE_STORAGE_KEY", "hush!")]).unwrap();
    let error = S3::new(&store).unwrap_err().to_string();
    assert_eq!(error, "account_key: expected Base64");
}

#[tokio::test]
async fn shared_access_signature() {
    let (state, endpoint) = start(blobs).await;
    let location = format!("az://c?account=shop&endpoint={endpoint}");
    let bucket = open(
        &location,
        &[("AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=hush%2B")],
    );
    behaves(&bucket).await;
    assert_eq!(query(&state.lock().unwrap().requests[0])["sig"], "hush+");
    for (reply, expected) in [
        (
            error(403, "hush+ hush%2B"),
            "rejected the request: [redacted] [redacted]: no",
        ),
        (
            error(404, "ContainerNotFound"),
            "rejected the request: ContainerNotFound: no",
        ),
    ] {
        state.lock().unwrap().canned.push_back(reply);
        let error = bucket.get("x").await.unwrap_err().to_string();
        assert!(error.ends_with(expected), "{error}");
    }
    let page = reply(200, "<html>hello</html>");
    state.lock().unwrap().canned.push_back(page);
    bucket.list("", "").await.unwrap_err();
}
