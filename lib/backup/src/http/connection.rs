//! One HTTP connection, which detects a silent peer.

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ferrolite_socket::Socket;
use http_body_util::{BodyExt, Limited};
use hyper::Request;
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

use super::{Body, Fault, INACTIVITY_TIMEOUT, Response};

/// The end of an upload waits in network buffers, where its progress is invisible. The response timeout is therefore
/// extended by the time needed to send up to `BUFFERED_BYTES` at `SLOW_BYTES_PER_SECOND`.
const BUFFERED_BYTES: u64 = 256 << 10;
const SLOW_BYTES_PER_SECOND: u64 = 32 << 10;
/// The connection is closed if a discarded body is larger.
const MAX_DISCARDED_BYTES: usize = 1 << 20;

/// An HTTP connection. Dropping it closes the socket, even if a write is blocked.
#[derive(Debug)]
pub(super) struct Connection {
    sender: SendRequest<Body>,
    activity: Arc<Mutex<Activity>>,
    task: AbortHandle,
}

/// When bytes last moved in each direction.
#[derive(Debug)]
struct Activity {
    read: Instant,
    written: Instant,
}

impl Connection {
    pub(super) async fn start(socket: Socket) -> Result<Self, Fault> {
        let now = Instant::now();
        let activity = Arc::new(Mutex::new(Activity {
            read: now,
            written: now,
        }));
        let socket = Monitored {
            socket,
            activity: Arc::clone(&activity),
        };
        let handshake = http1::handshake(TokioIo::new(socket)).await;
        let (sender, connection) = handshake.map_err(failed)?;
        let task = tokio::spawn(async move {
            if let Err(error) = connection.await {
                log::debug!(error:%; "HTTP connection closed");
            }
        });
        Ok(Self {
            sender,
            activity,
            task: task.abort_handle(),
        })
    }

    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    pub(super) fn is_ready(&self) -> bool {
        self.sender.is_ready()
    }

    pub(super) fn idle_time(&self) -> Duration {
        self.last_activity().elapsed()
    }

    /// Returns the response, and the time from the end of the request to the response's headers. Without a `limit`,
    /// the body is discarded.
    pub(super) async fn send(
        &mut self,
        request: Request<Body>,
        response_timeout: Duration,
        limit: Option<usize>,
    ) -> Result<(Response, Duration), Fault> {
        let buffered = request.body().size_hint().lower().min(BUFFERED_BYTES);
        let timeout = response_timeout + Duration::from_secs(buffered / SLOW_BYTES_PER_SECOND);
        self.activity.lock().written = Instant::now();
        let response = self.sender.send_request(request);
        let response = self.with_inactivity_timeout(timeout, response).await;
        let response = response.ok_or(Fault::NoResponse(timeout))?;
        let (head, mut incoming) = response.map_err(failed)?.into_parts();
        let latency = self.activity.lock().written.elapsed();
        let mut response = Response {
            status: head.status,
            headers: head.headers,
            body: Bytes::new(),
        };
        let Some(limit) = limit else {
            tokio::spawn(discard(incoming));
            return Ok((response, latency));
        };

        let stalled = || {
            let seconds = INACTIVITY_TIMEOUT.as_secs();
            Fault::Connection(format!("the response stalled for {seconds} s"))
        };
        let mut body = BytesMut::new();
        loop {
            let frame = self
                .with_inactivity_timeout(INACTIVITY_TIMEOUT, incoming.frame())
                .await;
            let Some(frame) = frame.ok_or_else(stalled)? else {
                break;
            };
            let bytes = frame.map_err(failed)?.into_data().unwrap_or_default();
            if body.len() + bytes.len() > limit {
                return Err(Fault::TooLarge(limit));
            }
            body.extend_from_slice(&bytes);
        }
        response.body = body.freeze();
        Ok((response, latency))
    }

    /// Awaits `future`, or returns `None` once no bytes have moved for `timeout`.
    async fn with_inactivity_timeout<F: Future>(
        &self,
        timeout: Duration,
        future: F,
    ) -> Option<F::Output> {
        let mut future = pin!(future);
        loop {
            let last = self.last_activity();
            match timeout_at(last + timeout, &mut future).await {
                Ok(output) => return Some(output),
                Err(_) if self.last_activity() == last => return None,
                Err(_) => {}
            }
        }
    }

    fn last_activity(&self) -> Instant {
        let activity = self.activity.lock();
        activity.read.max(activity.written)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Reads a body to its end, so that its connection can be reused. Giving up closes the connection.
async fn discard(body: Incoming) {
    let mut body = Limited::new(body, MAX_DISCARDED_BYTES);
    let deadline = Instant::now() + INACTIVITY_TIMEOUT;
    while let Ok(Some(Ok(_))) = timeout_at(deadline, body.frame()).await {}
}

fn failed(error: hyper::Error) -> Fault {
    Fault::Connection(match std::error::Error::source(&error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    })
}

/// A socket that records its activity.
struct Monitored {
    socket: Socket,
    activity: Arc<Mutex<Activity>>,
}

impl AsyncRead for Monitored {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let result = ready!(Pin::new(&mut self.socket).poll_read(context, into));
        self.activity.lock().read = Instant::now();
        Poll::Ready(result)
    }
}

impl AsyncWrite for Monitored {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = ready!(Pin::new(&mut self.socket).poll_write(context, bytes));
        self.activity.lock().written = Instant::now();
        Poll::Ready(result)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
