//! Response bodies, buffered or streamed.
//!
//! A small response is buffered and has a content length. A large one is sent in chunks while it is produced. The body
//! owns its [`Producer`] and polls it, so no task outlives a disconnected client, and a slow reader applies
//! backpressure.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use ferrolite_wire::ErrorCode;
use hyper::Response;
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use hyper::header::CONTENT_LENGTH;
use tokio::sync::mpsc;

use crate::node::{Chunks, Failure};
use crate::permit::Guarded;
use crate::pretty::Indenter;
use crate::refusal::Refusal;

/// Output is sent as soon as this many bytes are buffered.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;
/// Maximum number of chunks queued for the client.
const READY_CHUNKS: usize = 2;

/// The future that writes a response.
type Producer = Pin<Box<dyn Future<Output = Result<Output, Refusal>> + Send>>;

/// A response body.
pub(crate) enum Body {
    Whole(Bytes),
    /// A body that is still being produced.
    Streamed(Box<Streamed>),
    /// A body that is relayed from another node.
    Forwarded(Incoming),
    /// A streamed or forwarded body that ends if access is revoked.
    Guarded(Guarded),
    /// A body whose end is observed.
    Watched(Box<Watched>),
}

/// Observes a body, and is dropped with it.
pub(crate) trait Watcher: Send + 'static {
    /// The last byte has been taken from the body.
    fn complete(&mut self);
}

/// See [`watch`].
pub(crate) struct Watched {
    body: Body,
    /// The rest of the announced length. hyper does not poll a body beyond it.
    left: Option<u64>,
    watcher: Box<dyn Watcher>,
}

/// Attaches `watcher` to the body of a response.
pub(crate) fn watch(response: Response<Body>, mut watcher: impl Watcher) -> Response<Body> {
    let left = announced_length(&response);
    if response.body().is_end_stream() {
        watcher.complete();
    }
    let watcher = Box::new(watcher);
    response.map(|body| {
        Body::Watched(Box::new(Watched {
            body,
            left,
            watcher,
        }))
    })
}

/// The value of a response's `Content-Length` header.
pub(crate) fn announced_length(response: &Response<Body>) -> Option<u64> {
    response
        .headers()
        .get(CONTENT_LENGTH)?
        .to_str()
        .ok()?
        .parse()
        .ok()
}

impl Watched {
    fn poll_frame(&mut self, context: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let is_complete = match &frame {
            None => self.left.is_none_or(|left| left == 0),
            Some(Ok(frame)) => {
                let length = frame.data_ref().map_or(0, |data| data.len() as u64);
                self.left = self.left.map(|left| left.saturating_sub(length));
                self.left == Some(0) || self.body.is_end_stream()
            }
            Some(Err(_)) => false,
        };
        if is_complete {
            self.watcher.complete();
        }
        Poll::Ready(frame)
    }
}

/// A body that is sent while its producer runs.
pub(crate) struct Streamed {
    first: Option<Bytes>,
    ready: mpsc::Receiver<Bytes>,
    producer: Option<Producer>,
    /// The producer's result: the last chunk, or its error.
    end: Option<Result<Bytes, Refusal>>,
    indenter: Option<Indenter>,
}

/// The buffer to which a producer writes.
pub(crate) struct Output {
    text: String,
    chunks: mpsc::Sender<Bytes>,
    /// Number of bytes already sent.
    sent_bytes: usize,
}

impl Output {
    /// The unsent output, for appending.
    pub(crate) fn text(&mut self) -> &mut String {
        &mut self.text
    }

    pub(crate) fn push(&mut self, text: &str) {
        self.text.push_str(text);
    }

    /// Total number of bytes written so far.
    pub(crate) fn position(&self) -> usize {
        self.sent_bytes + self.text.len()
    }

    /// Discards everything written after `position`. Returns false, and discards nothing, if some of it has been sent.
    pub(crate) fn rewind(&mut self, position: usize) -> bool {
        let kept = position.checked_sub(self.sent_bytes);
        if let Some(kept) = kept {
            self.text.truncate(kept);
        }
        kept.is_some()
    }

    /// Sends the buffer if it holds a full chunk. Called between two parts of the response.
    pub(crate) async fn flush_if_full(&mut self) -> Result<(), Failure> {
        if self.text.len() < CHUNK_BYTES {
            return Ok(());
        }
        let text = std::mem::replace(&mut self.text, String::with_capacity(CHUNK_BYTES + 4096));
        self.send(Bytes::from(text)).await
    }

    async fn send(&mut self, chunk: Bytes) -> Result<(), Failure> {
        self.sent_bytes += chunk.len();
        let sent = self.chunks.send(chunk).await;
        sent.map_err(|_| Failure::new(ErrorCode::INTERRUPT, "the client disconnected"))
    }
}

impl Chunks for Output {
    async fn take(&mut self, chunk: Bytes) -> Result<(), Failure> {
        self.send(chunk).await
    }
}

/// Runs `write` until it finishes or produces its first chunk, and returns the body. An error before that point fails
/// the whole request.
pub(crate) async fn produce<F>(write: impl FnOnce(Output) -> F) -> Result<Body, Refusal>
where
    F: Future<Output = Result<Output, Refusal>> + Send + 'static,
{
    let (chunks, mut ready) = mpsc::channel(READY_CHUNKS);
    let mut producer: Producer = Box::pin(write(Output {
        text: String::new(),
        chunks,
        sent_bytes: 0,
    }));
    let (first, producer, end) = tokio::select! {
        biased;
        end = &mut producer => {
            let end = Bytes::from(end?.text);
            if ready.is_empty() {
                return Ok(Body::Whole(end));
            }
            (None, None, Some(Ok(end)))
        }
        first = ready.recv() => (first, Some(producer), None),
    };
    Ok(Body::Streamed(Box::new(Streamed {
        first,
        ready,
        producer,
        end,
        indenter: None,
    })))
}

impl Body {
    /// Pretty-prints a JSON body.
    pub(crate) fn indent(&mut self) {
        match self {
            Self::Whole(json) => *json = indented(&mut Indenter::default(), json),
            Self::Streamed(written) => written.indenter = Some(Indenter::default()),
            // The other node received the same option.
            Self::Forwarded(_) => {}
            Self::Guarded(guarded) => guarded.indent(),
            Self::Watched(watched) => watched.body.indent(),
        }
    }
}

/// Every JSON chunk is valid UTF-8, because chunks end at character boundaries.
fn indented(indenter: &mut Indenter, json: &Bytes) -> Bytes {
    indenter.indent(&String::from_utf8_lossy(json)).into()
}

impl Streamed {
    fn poll_chunk(&mut self, context: &mut Context<'_>) -> Poll<Option<io::Result<Bytes>>> {
        if let Some(first) = self.first.take() {
            return Poll::Ready(Some(Ok(first)));
        }
        if let Some(producer) = &mut self.producer
            && let Poll::Ready(end) = producer.as_mut().poll(context)
        {
            self.producer = None;
            self.end = Some(end.map(|output| Bytes::from(output.text)));
        }
        if let Some(chunk) = ready!(self.ready.poll_recv(context)) {
            return Poll::Ready(Some(Ok(chunk)));
        }
        // A response that has started can only be aborted. The client detects the truncation.
        let end = self.end.take().map(|end| {
            end.map_err(|refusal| {
                log::debug!(reason = refusal.message.as_str(); "response aborted");
                io::Error::other(refusal.message)
            })
        });
        Poll::Ready(end.filter(|end| !matches!(end, Ok(rest) if rest.is_empty())))
    }
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let chunk = match self.get_mut() {
            Self::Whole(bytes) if bytes.is_empty() => None,
            Self::Whole(bytes) => Some(Ok(std::mem::take(bytes))),
            Self::Streamed(written) => {
                let chunk = ready!(written.poll_chunk(context));
                match &mut written.indenter {
                    Some(indenter) => {
                        chunk.map(|chunk| chunk.map(|json| indented(indenter, &json)))
                    }
                    None => chunk,
                }
            }
            Self::Forwarded(incoming) => {
                let frame = ready!(Pin::new(incoming).poll_frame(context));
                return Poll::Ready(frame.map(|frame| frame.map_err(io::Error::other)));
            }
            Self::Guarded(guarded) => return guarded.poll_frame(context),
            Self::Watched(watched) => return watched.poll_frame(context),
        };
        Poll::Ready(chunk.map(|chunk| chunk.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(bytes) => bytes.is_empty(),
            Self::Streamed(_) | Self::Guarded(_) => false,
            Self::Forwarded(incoming) => incoming.is_end_stream(),
            Self::Watched(watched) => watched.body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Self::Streamed(_) | Self::Guarded(_) => SizeHint::default(),
            Self::Forwarded(incoming) => incoming.size_hint(),
            Self::Watched(watched) => watched.body.size_hint(),
        }
    }
}
