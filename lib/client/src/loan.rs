//! A future that is kept between the polls of a `Stream`.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

/// A cancel-safe operation in progress, and the state that it works on.
///
/// A stream cannot restart its `async` method on each poll, because that would reset the timeouts. Nor can it store a
/// future that borrows from the stream. It therefore lends the state to the future, and takes it back when the future
/// has completed or is cancelled.
pub(crate) struct Loan<S, T> {
    state: Arc<AsyncMutex<S>>,
    /// The mutex only keeps the stream `Sync`.
    future: Mutex<Pin<Box<dyn Future<Output = T> + Send>>>,
}

impl<S: Send + 'static, T> Loan<S, T> {
    pub(crate) fn new<F: Future<Output = T> + Send + 'static>(
        state: S,
        operation: fn(OwnedMutexGuard<S>) -> F,
    ) -> Self
    where
        T: 'static,
    {
        let state = Arc::new(AsyncMutex::new(state));
        let lent = Arc::clone(&state).lock_owned();
        let future = Box::pin(async move { operation(lent.await).await });
        Self {
            state,
            future: Mutex::new(future),
        }
    }

    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<T> {
        self.future.get_mut().as_mut().poll(context)
    }

    /// Cancels the operation unless it has completed, and returns the state. The result is `None` only if the operation
    /// has leaked its guard.
    pub(crate) fn end(self) -> Option<S> {
        drop(self.future);
        Arc::into_inner(self.state).map(AsyncMutex::into_inner)
    }
}

impl<S, T> fmt::Debug for Loan<S, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Loan")
    }
}
