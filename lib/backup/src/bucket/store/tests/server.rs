//! Mock servers on loopback, and a mock of S3 that verifies every signature independently of `object_store`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ferrolite_socket::Socket;
use ferrolite_tls::Credentials;
use ferrolite_tls::rustls::ServerConnection;
use hmac::{Hmac, KeyInit, Mac};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;

pub(super) const SECRET: &str = "hush/hush+hush";

pub(super) type Reply = Response<Full<Bytes>>;

/// The content and behaviour of a mock store.
#[derive(Default)]
pub(super) struct State {
    pub(super) objects: BTreeMap<String, Bytes>,
    /// Responses for the next requests, whatever those are.
    pub(super) canned: VecDeque<Reply>,
    /// The only region that the bucket accepts.
    pub(super) region: Option<String>,
    /// Uploads require a checksum, as with Object Lock.
    pub(super) needs_checksums: bool,
    /// The number of empty pages before each page of a listing.
    pub(super) empty_pages: usize,
    pub(super) requests: Vec<Request<Bytes>>,
}

impl State {
    /// Up to two objects, and the token for the next page.
    pub(super) fn page(
        &self,
        prefix: &str,
        after: &str,
        token: Option<&String>,
    ) -> (Vec<(String, usize)>, Option<String>) {
        let token = token.map(|token| token.split_once(' ').unwrap());
        let (empty, after) =
            token.map_or((0, after), |(empty, after)| (empty.parse().unwrap(), after));
        if empty < self.empty_pages {
            return (Vec::new(), Some(format!("{} {after}.", empty + 1)));
        }
        let after = after.trim_end_matches('.');
        let found = self.objects.iter();
        let mut found = found.filter(|(key, _)| key.starts_with(prefix) && key.as_str() > after);
        let page = found
            .by_ref()
            .take(2)
            .map(|(key, bytes)| (key.clone(), bytes.len()));
        let page: Vec<_> = page.collect();
        let token = found.next().map(|_| format!("0 {}.", page[1].0));
        (page, token)
    }

    /// A header of the latest request.
    pub(super) fn header(&self, name: &str) -> &str {
        self.requests.last().unwrap().headers()[name]
            .to_str()
            .unwrap()
    }
}

pub(super) type Shared = Arc<Mutex<State>>;

pub(super) fn reply(status: u16, body: &str) -> Reply {
    let body = Full::new(Bytes::copy_from_slice(body.as_bytes()));
    Response::builder().status(status).body(body).unwrap()
}

pub(super) fn error(status: u16, code: &str) -> Reply {
    let body = format!("<Error><Code>{code}</Code><Message>no</Message></Error>");
    reply(status, &body)
}

pub(super) fn parameters(form: &[u8]) -> BTreeMap<String, String> {
    url::form_urlencoded::parse(form).into_owned().collect()
}

pub(super) fn query(request: &Request<Bytes>) -> BTreeMap<String, String> {
    parameters(request.uri().query().unwrap_or_default().as_bytes())
}

pub(super) fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8().unwrap().into_owned()
}

pub(super) fn sign(key: &[u8], text: &str) -> Vec<u8> {
    let mut hmac = Hmac::<Sha256>::new_from_slice(key).unwrap();
    hmac.update(text.as_bytes());
    hmac.finalize().into_bytes().to_vec()
}

/// Verifies a Signature Version 4 and returns its region, or `None` for a bearer token.
fn check(request: &Request<Bytes>) -> Option<String> {
    let header = |name: &str| request.headers()[name].to_str().unwrap().to_owned();
    let authorization = header("authorization");
    if authorization.starts_with("Bearer ") {
        return None;
    }
    let words = authorization
        .strip_prefix("AWS4-HMAC-SHA256 ")
        .unwrap()
        .split(',');
    let words: BTreeMap<_, _> = words
        .map(|word| word.trim().split_once('=').unwrap())
        .collect();
    let (id, scope) = words["Credential"].split_once('/').unwrap();
    assert_eq!(id, "ID");
    let names: Vec<&str> = words["SignedHeaders"].split(';').collect();
    assert!(names.is_sorted() && names.contains(&"host") && names.contains(&"x-amz-date"));
    let mut sent = request.headers().keys().map(|name| name.as_str());
    assert!(
        sent.all(|name| !name.starts_with("x-amz-") || names.contains(&name)),
        "{names:?}"
    );
    let headers = names
        .iter()
        .map(|name| format!("{name}:{}\n", header(name)));
    let encoded = |value: &str| {
        utf8_percent_encode(value, NON_ALPHANUMERIC)
            .to_string()
            .replace("%2D", "-")
            .replace("%2E", ".")
    };
    let query = query(request).into_iter();
    let query: Vec<_> = query
        .map(|(name, value)| format!("{name}={}", encoded(&value)))
        .collect();
    let hash = hex::of(&Sha256::digest(request.body()));
    assert_eq!(header("x-amz-content-sha256"), hash);
    let canonical = [
        request.method().as_str(),
        request.uri().path(),
        &query.join("&"),
        &headers.collect::<String>(),
        &names.join(";"),
        &hash,
    ];
    let canonical = hex::of(&Sha256::digest(canonical.join("\n")));
    let text = format!(
        "AWS4-HMAC-SHA256\n{}\n{scope}\n{canonical}",
        header("x-amz-date")
    );
    let mut key = format!("AWS4{SECRET}").into_bytes();
    for part in scope.split('/') {
        key = sign(&key, part);
    }
    assert_eq!(
        words["Signature"],
        hex::of(&sign(&key, &text)),
        "{canonical}"
    );
    scope.split('/').nth(1).map(str::to_owned)
}

mod hex {
    pub(super) fn of(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

/// S3 and the XML API of Google Cloud Storage, with the bucket `b`. Responses have no optional headers.
pub(super) fn s3(state: &mut State, request: &Request<Bytes>) -> Reply {
    let region = check(request);
    if let Some(own) = state
        .region
        .as_ref()
        .filter(|own| Some(*own) != region.as_ref())
    {
        let body = format!(
            "<Error><Code>AuthorizationHeaderMalformed</Code><Region>{own}</Region></Error>"
        );
        return reply(400, &body);
    }
    let path = decoded(request.uri().path());
    let is_virtual_hosted = request.headers()["host"].as_bytes().starts_with(b"b.");
    let key = path.strip_prefix(if is_virtual_hosted { "" } else { "/b" });
    let key = key.unwrap().trim_start_matches('/');
    let announces_sum = request
        .headers()
        .contains_key("x-amz-sdk-checksum-algorithm");
    assert_eq!(announces_sum, has_sum(request));
    match *request.method() {
        Method::GET if key.is_empty() => listing(state, &query(request)),
        Method::PUT if state.needs_checksums && !has_sum(request) => reply(
            400,
            "<Error><Code>InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- HTTP header is required</Message></Error>",
        ),
        _ => object(state, key, request),
    }
}

pub(super) fn object(state: &mut State, key: &str, request: &Request<Bytes>) -> Reply {
    match *request.method() {
        Method::PUT => {
            assert!(request.headers().contains_key("content-length"));
            state.objects.insert(key.to_owned(), request.body().clone());
            reply(200, "")
        }
        Method::DELETE => {
            state.objects.remove(key);
            reply(204, "")
        }
        _ => match state.objects.get(key) {
            Some(found) => Response::new(Full::new(found.clone())),
            None => error(404, "NoSuchKey"),
        },
    }
}

fn has_sum(request: &Request<Bytes>) -> bool {
    let header = |name: &str| request.headers().get(name)?.to_str().ok();
    let sum = STANDARD.encode(Sha256::digest(request.body()));
    header("x-amz-sdk-checksum-algorithm") == Some("SHA256")
        && header("x-amz-checksum-sha256") == Some(&sum)
}

fn listing(state: &State, query: &BTreeMap<String, String>) -> Reply {
    assert_eq!(query["list-type"], "2");
    let after = query.get("start-after").map_or("", String::as_str);
    let (page, token) = state.page(&query["prefix"], after, query.get("continuation-token"));
    let mut body = format!(
        "<ListBucketResult><IsTruncated>{}</IsTruncated>",
        token.is_some()
    );
    for (key, size) in page {
        body += &format!("<Contents><Key>{key}</Key><Size>{size}</Size></Contents>");
    }
    if let Some(token) = token {
        body += &format!("<NextContinuationToken>{token}</NextContinuationToken>");
    }
    reply(200, &(body.replace('&', "&amp;") + "</ListBucketResult>"))
}

pub(super) type Handler = fn(&mut State, &Request<Bytes>) -> Reply;

/// Starts a server, and returns its state and URL.
pub(super) async fn start(handler: Handler) -> (Shared, String) {
    start_with(handler, None).await
}

/// Uses TLS if there are credentials.
pub(super) async fn start_with(
    handler: Handler,
    credentials: Option<Credentials>,
) -> (Shared, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let scheme = if credentials.is_some() {
        "https"
    } else {
        "http"
    };
    let shared = Shared::default();
    let state = Arc::clone(&shared);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let socket = match &credentials {
                None => Socket::new(stream),
                Some(credentials) => {
                    let config = credentials.server();
                    let connection = ServerConnection::new(config).unwrap();
                    Socket::secure(stream, connection)
                }
            };
            let state = Arc::clone(&state);
            tokio::spawn(async move {
                if socket.handshake(None).await.is_err() {
                    return;
                }
                let service = service_fn(|request: Request<Incoming>| async {
                    let (head, body) = request.into_parts();
                    let body = body.collect().await?.to_bytes();
                    let request = Request::from_parts(head, body);
                    let mut state = state.lock().unwrap();
                    let canned = state.canned.pop_front();
                    let reply = canned.unwrap_or_else(|| handler(&mut state, &request));
                    state.requests.push(request);
                    Ok::<_, hyper::Error>(reply)
                });
                let served = http1::Builder::new().serve_connection(TokioIo::new(socket), service);
                // The client may close the connection at any time.
                drop(served.await);
            });
        }
    });
    (shared, format!("{scheme}://{address}"))
}
