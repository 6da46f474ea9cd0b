//! Answers on their way to a client.
//!
//! A small answer is made as a whole, and has a length. A large one leaves in chunks while it is made, by the [`Producer`] that travels
//! in the body itself: no task outlives a client that has gone, and one that reads slowly makes the work wait.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use ferrolite_wire::ErrorCode;
use hyper::body::{Frame, Incoming, SizeHint};
use tokio::sync::mpsc;

use crate::node::{Chunks, Failure};
use crate::permit::Guarded;
use crate::pretty::Indenter;
use crate::refusal::Refusal;

/// An answer leaves as soon as this much of it is there.
const CHUNK_BYTES: usize = 64 << 10;
/// Chunks that may be ready before the client has taken them.
const READY_CHUNKS: usize = 2;

/// What makes an answer.
type Producer = Pin<Box<dyn Future<Output = Result<Output, Refusal>> + Send>>;

/// The body of an answer.
pub(crate) enum Body {
    Whole(Bytes),
    /// Still being made.
    Streamed(Box<Streamed>),
    /// Another node's.
    Forwarded(Incoming),
    /// One of the two before, which ends if access is revoked.
    Guarded(Guarded),
}

/// See the [module](self).
pub(crate) struct Streamed {
    first: Option<Bytes>,
    ready: mpsc::Receiver<Bytes>,
    producer: Option<Producer>,
    /// How the work has ended.
    end: Option<Result<Bytes, Refusal>>,
    indenter: Option<Indenter>,
}

/// Where an answer is written.
pub(crate) struct Output {
    text: String,
    chunks: mpsc::Sender<Bytes>,
    /// How many bytes have left.
    sent_bytes: usize,
}

impl Output {
    /// What is written next goes to its end.
    pub(crate) fn text(&mut self) -> &mut String {
        &mut self.text
    }

    pub(crate) fn push(&mut self, text: &str) {
        self.text.push_str(text);
    }

    /// How many bytes the answer has so far.
    pub(crate) fn position(&self) -> usize {
        self.sent_bytes + self.text.len()
    }

    /// Takes back all that was written since it had so many bytes, unless some of that has left.
    pub(crate) fn rewind(&mut self, position: usize) -> bool {
        let kept = position.checked_sub(self.sent_bytes);
        if let Some(kept) = kept {
            self.text.truncate(kept);
        }
        kept.is_some()
    }

    /// Between two parts of the answer: lets go of a chunk that is full.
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
        sent.map_err(|_| Failure::new(ErrorCode::INTERRUPT, "the client is gone"))
    }
}

impl Chunks for Output {
    async fn take(&mut self, chunk: Bytes) -> Result<(), Failure> {
        self.send(chunk).await
    }
}

/// The body that `write` makes. It is there when the first chunk is; a refusal before that is one of the whole request.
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
    /// Has JSON indented.
    pub(crate) fn indent(&mut self) {
        match self {
            Self::Whole(json) => *json = indented(&mut Indenter::default(), json),
            Self::Streamed(written) => written.indenter = Some(Indenter::default()),
            // It was asked for it as well.
            Self::Forwarded(_) => {}
            Self::Guarded(guarded) => guarded.indent(),
        }
    }
}

/// Chunks of JSON are texts: each was made of whole characters.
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
        // An answer that was begun can only be broken off: the client sees that its end is missing.
        let end = self.end.take().map(|end| {
            end.map_err(|refusal| {
                log::debug!(reason = refusal.message.as_str(); "an answer was broken off");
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
        };
        Poll::Ready(chunk.map(|chunk| chunk.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(bytes) => bytes.is_empty(),
            Self::Streamed(_) | Self::Guarded(_) => false,
            Self::Forwarded(incoming) => incoming.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Self::Streamed(_) | Self::Guarded(_) => SizeHint::default(),
            Self::Forwarded(incoming) => incoming.size_hint(),
        }
    }
}
