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

use crate::access::Rights;
use crate::access::permit::{Permit, revocation};
use crate::body::{Body, CHUNK_BYTES};
use crate::task::boxed;

/// See the [module](self).
pub(crate) struct Guarded {
    shared: Arc<Mutex<Shared>>,
    watcher: AbortHandle,
}

struct Shared {
    /// None after revocation.
    body: Option<Body>,
    /// Wakes the connection that waits for the next frame.
    reader: Option<Waker>,
}

impl Permit {
    /// Makes a body that is still being produced end when the sender loses one of the `needed` rights.
    pub(crate) fn guard(self, needed: Rights, body: Body) -> Body {
        let is_small = |length| length <= CHUNK_BYTES as u64;
        let is_done =
            matches!(body, Body::Whole(_)) || body.size_hint().exact().is_some_and(is_small);
        if self.authority.is_none() || is_done {
            return body;
        }
        let shared = Arc::new(Mutex::new(Shared {
            body: Some(body),
            reader: None,
        }));
        let watched = Arc::downgrade(&shared);
        let watcher = tokio::spawn(boxed(async move {
            self.revoked(needed).await;
            let Some(shared) = watched.upgrade() else {
                return;
            };
            let (body, reader) = {
                let mut shared = shared.lock();
                (shared.body.take(), shared.reader.take())
            };
            drop(body);
            if let Some(reader) = reader {
                reader.wake();
            }
        }));
        Body::Guarded(Guarded {
            shared,
            watcher: watcher.abort_handle(),
        })
    }
}

impl Guarded {
    /// Indents JSON, as [`Body::indent`] does.
    pub(crate) fn indent(&self) {
        if let Some(body) = &mut self.shared.lock().body {
            body.indent();
        }
    }

    pub(crate) fn poll_frame(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut shared = self.shared.lock();
        let Some(body) = &mut shared.body else {
            return Poll::Ready(Some(Err(io::Error::other(revocation().message))));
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
