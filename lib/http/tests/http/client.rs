//! A test client and its server.

use std::sync::Arc;

use bytes::Bytes;
use ferrolite_http::{Leader, Options, Server};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::HOST;
use hyper::{HeaderMap, Request, StatusCode};
use hyper_util::rt::TokioIo;

use crate::mock::{Mock, connect};

pub struct Client {
    sender: SendRequest<Full<Bytes>>,
}

pub struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Answer {
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .map_or("", |value| value.to_str().unwrap())
    }
}

/// Returns a mock leader and a client connected to it.
pub async fn leading() -> (Arc<Mock>, Client) {
    let node = Mock::new(1, Leader::Here);
    let client = Client::of(&server(&node)).await;
    (node, client)
}

pub fn server(node: &Arc<Mock>) -> Arc<Server<Mock>> {
    Arc::new(Server::new(Arc::clone(node), Options::default()))
}

impl Client {
    pub async fn of(server: &Arc<Server<Mock>>) -> Self {
        let stream = TokioIo::new(connect(server));
        let (sender, connection) = http1::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        Self { sender }
    }

    pub async fn send(&mut self, request: Request<Full<Bytes>>) -> Answer {
        self.sender.ready().await.unwrap();
        let response = self.sender.send_request(request).await.unwrap();
        let (head, body) = response.into_parts();
        Answer {
            status: head.status,
            headers: head.headers,
            body: body.collect().await.unwrap().to_bytes(),
        }
    }

    /// Sends `METHOD PATH`, followed by one `NAME: VALUE` header per line.
    pub async fn ask(&mut self, head: &str, body: impl Into<Bytes>) -> Answer {
        let mut lines = head.lines();
        let (method, path) = lines.next().unwrap().split_once(' ').unwrap();
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, "h1:4001");
        for line in lines {
            let (name, value) = line.split_once(": ").unwrap();
            request = request.header(name, value);
        }
        self.send(request.body(Full::new(body.into())).unwrap())
            .await
    }

    pub async fn post(&mut self, path: &str, body: &str) -> String {
        let answer = self.ask(&format!("POST {path}"), body.to_owned()).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.text());
        answer.text().to_owned()
    }

    /// Whether the response is aborted before its end.
    pub async fn is_broken_off(&mut self, path: &str, body: String) -> bool {
        self.sender.ready().await.unwrap();
        let request = Request::post(path).header(HOST, "h1:4001");
        let request = request.body(Full::new(body.into())).unwrap();
        let response = self.sender.send_request(request).await.unwrap();
        response.into_body().collect().await.is_err()
    }
}
