//! Response bodies that end when their receiver's access is revoked.
//!
//! A body is only polled while its client reads, so it cannot watch for revocation itself: a stalled client would keep its snapshot
//! or write lock. A separate task drops the body instead, and with it the session, export or forwarded request behind it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use hyper::body::{Body as _, Frame};
use parking_lot::Mutex;
use tokio::task::AbortHandle;

use crate::body::Body;
use crate::failure::Failure;
use crate::task::boxed;

/// See the [module](self).
pub(crate) struct Guarded {
    shared: Arc<Mutex<Shared>>,
    watcher: AbortHandle,
}

struct Shared {
    /// An error after revocation.
    body: Result<Body, Failure>,
    /// Wakes the connection that waits for the next frame.
    reader: Option<Waker>,
}

impl Guarded {
    /// Makes `body` end with the error that `revoked` returns.
    pub(crate) fn new(body: Body, revoked: impl Future<Output = Failure> + Send + 'static) -> Self {
        let shared = Arc::new(Mutex::new(Shared {
            body: Ok(body),
            reader: None,
        }));
        let watched = Arc::downgrade(&shared);
        let watcher = tokio::spawn(boxed(async move {
            let failure = revoked.await;
            let Some(shared) = watched.upgrade() else {
                return;
            };
            let (body, reader) = {
                let mut shared = shared.lock();
                let body = std::mem::replace(&mut shared.body, Err(failure));
                (body, shared.reader.take())
            };
            drop(body);
            if let Some(reader) = reader {
                reader.wake();
            }
        }));
        Self {
            shared,
            watcher: watcher.abort_handle(),
        }
    }

    /// Indents JSON, as [`Body::indent`] does.
    pub(crate) fn indent(&self) {
        if let Ok(body) = &mut self.shared.lock().body {
            body.indent();
        }
    }

    pub(crate) fn poll_frame(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut shared = self.shared.lock();
        let body = match &mut shared.body {
            Ok(body) => body,
            Err(failure) => {
                return Poll::Ready(Some(Err(io::Error::other(failure.message.clone()))));
            }
        };
        let frame = Pin::new(body).poll_frame(context);
        if frame.is_pending() {
            shared.reader = Some(context.waker().clone());
        }
        frame
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        self.watcher.abort();
    }
}
