//! Fuzz target for the HTTP server: arbitrary input on a connection.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::SystemTime;

use bytes::Bytes;
use ferrolite_http::{
    Check, Chunks, Column, Credentials, Description, ExecSummary, Failure, Family, Interrupter,
    Leader, Node, Options, ReadConsistency, Refusal, ResultHeader, Rights, Rows, Server, Session,
    Statement, Status, Upload,
};
use ferrolite_wire::ErrorCode;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::Target;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[("http_connection", http_connection)];

/// For any input, the response is HTTP, a body that is declared as JSON is valid JSON, and no session leaks.
pub fn http_connection(data: &[u8]) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    let runtime = runtime.expect("a runtime without sockets");
    let sent = Arc::new(Mutex::new(Vec::new()));
    let sessions = Arc::new(());
    runtime.block_on(async {
        let node = Arc::new(Fixed(Arc::clone(&sessions)));
        let server = Server::new(node, Options::default());
        let wire = Wire {
            received: with_length(data),
            sent: Arc::clone(&sent),
            polls: 0,
        };
        server.serve(Bytes::new(), wire, ()).await;
        server.end().await;
    });
    drop(runtime);
    assert_eq!(Arc::strong_count(&sessions), 1, "a session is left behind");
    let sent = std::mem::take(&mut *sent.lock().expect("nobody panics with it"));
    check(&sent);
}

/// Adds a correct `Content-Length` to a request that has none, because a fuzzer rarely guesses it.
fn with_length(data: &[u8]) -> Vec<u8> {
    const LENGTH: &[u8] = b"Content-Length: ";
    let has_length = data.windows(LENGTH.len()).any(|window| window == LENGTH);
    let end = data.windows(4).position(|window| window == b"\r\n\r\n");
    let Some(end) = end.filter(|_| !has_length) else {
        return data.to_vec();
    };
    let (head, body) = (&data[..end + 2], &data[end + 2..]);
    let length = (body.len() - 2).to_string();
    [head, LENGTH, length.as_bytes(), b"\r\n", body].concat()
}

/// Checks the first response, if it is complete.
fn check(sent: &[u8]) {
    if sent.is_empty() {
        return;
    }
    assert!(
        sent.starts_with(b"HTTP/1."),
        "no HTTP: {:?}",
        String::from_utf8_lossy(sent)
    );
    let Some(end) = sent.windows(4).position(|window| window == b"\r\n\r\n") else {
        return;
    };
    let head = String::from_utf8_lossy(&sent[..end]).to_lowercase();
    let value = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
    let length = value("content-length: ").and_then(|length| length.parse::<usize>().ok());
    let body = length.and_then(|length| sent.get(end + 4..end + 4 + length));
    let is_json = value("content-type: ").is_some_and(|kind| kind.starts_with("application/json"));
    if let Some(body) = body.filter(|body| is_json && !body.is_empty()) {
        let read = serde_json::from_slice::<serde_json::Value>(body);
        assert!(read.is_ok(), "no JSON: {:?}", String::from_utf8_lossy(body));
    }
}

/// A connection whose client has sent all its input.
struct Wire {
    received: Vec<u8>,
    sent: Arc<Mutex<Vec<u8>>>,
    /// The number of times that the server has polled for more input.
    polls: usize,
}

/// A client that disconnects gets no response, so the connection stays open for this many polls.
const MAX_POLLS: usize = 100;

impl AsyncRead for Wire {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.received.is_empty() && self.polls < MAX_POLLS {
            self.polls += 1;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let length = buffer.remaining().min(self.received.len());
        buffer.put_slice(&self.received[..length]);
        self.received.drain(..length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Wire {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.sent
            .lock()
            .expect("nobody panics with it")
            .extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// A mock node whose statements echo their input, or fail with their SQL as the message.
struct Fixed(Arc<()>);

struct Echo {
    in_transaction: bool,
    _counted: Arc<()>,
}

fn head(sql: &str, columns: usize) -> ResultHeader {
    let column = |nth: usize| Column {
        name: format!("{nth}{sql}"),
        declared: sql.split_whitespace().nth(nth).map(str::to_owned),
        table: Some(sql.to_owned()),
    };
    ResultHeader {
        columns: (0..columns).map(column).collect(),
        is_readonly: sql.len() % 2 == 0,
        is_explain: sql.len() % 3 == 0,
    }
}

impl Session for Echo {
    async fn run(
        &mut self,
        statement: Statement,
        rows: &mut impl Rows,
    ) -> Result<ExecSummary, Failure> {
        let rest = statement
            .sql
            .get(statement.at..)
            .expect("the beginning of a statement");
        let (sql, behind) = rest.split_once(';').unwrap_or((rest, ""));
        if sql.starts_with("fail") {
            return Err(Failure::new(ErrorCode(sql.len() as u64), sql));
        }
        match sql.split_whitespace().next() {
            Some("BEGIN") => self.in_transaction = true,
            Some("COMMIT" | "ROLLBACK") => self.in_transaction = false,
            _ => {}
        }
        let parameters = statement.parameters.len();
        rows.begin(&head(sql, parameters));
        if parameters > 0 {
            rows.take(statement.parameters).await?;
        }
        Ok(ExecSummary {
            changes: sql.len() as u64,
            last_rowid: -1,
            parameters,
            next: (!behind.trim().is_empty()).then(|| statement.at + sql.len() + 1),
        })
    }

    async fn describe(&mut self, sql: &str) -> Result<Description, Failure> {
        Ok(Description {
            head: head(sql, 1),
            next: None,
        })
    }

    fn in_transaction(&self) -> bool {
        self.in_transaction
    }

    fn interrupter(&self) -> Interrupter {
        Arc::new(|| {})
    }
}

impl Node for Fixed {
    type Session = Echo;
    type Stream = tokio::io::DuplexStream;
    type Caller = ();

    async fn rights(&self, (): &(), who: &Credentials, _: &str) -> Rights {
        Rights {
            write: *who != Credentials::Token("reader".to_owned()),
            ..Rights::ALL
        }
    }

    async fn open(&self, _: &str, _: ReadConsistency) -> Result<Echo, Failure> {
        Ok(Echo {
            in_transaction: false,
            _counted: Arc::clone(&self.0),
        })
    }

    async fn leader(&self, is_wanted: impl Fn(Leader) -> bool + Send + Sync) -> Leader {
        if !is_wanted(Leader::Here) {
            std::future::pending::<()>().await;
        }
        Leader::Here
    }

    fn status(&self) -> Status {
        Status {
            id: 1,
            address: "h:1".to_owned(),
            url: "http://h:2".to_owned(),
            version: String::new(),
            started: SystemTime::UNIX_EPOCH,
            leader: None,
            is_candidate: true,
            term: 1,
            first: 1,
            last: 1,
            committed: 1,
            applied: 1,
            members: Vec::new(),
            directory: String::new(),
            directory_bytes: 0,
        }
    }

    async fn dial(&self, _: u64) -> io::Result<Self::Stream> {
        Err(io::ErrorKind::NotFound.into())
    }

    async fn remove(&self, _: u64) -> Result<(), Failure> {
        Ok(())
    }

    async fn transfer(&self, _: Option<u64>) -> Result<(), Failure> {
        Err(Failure::new(ErrorCode::ERROR, "nobody else"))
    }

    async fn export(
        &self,
        name: &str,
        _: ReadConsistency,
        file: &mut impl Chunks,
    ) -> Result<(), Failure> {
        file.take(name.to_owned().into()).await
    }

    async fn import(&self, _: &str, file: &mut Upload) -> Result<(), Refusal> {
        while file.next().await?.is_some() {}
        Ok(())
    }

    fn checks(&self) -> Vec<Check> {
        Vec::new()
    }

    fn metrics(&self) -> Vec<Family> {
        Vec::new()
    }
}
