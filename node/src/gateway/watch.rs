//! The events that end a connection's work regardless of its client: revocation, and the login deadline.
//!
//! A watch is a snapshot of what the connection depends on. It is replaced when that changes, not for each statement.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker, ready};

use ferrolite_users::Level;
use tokio::time::Instant;

use crate::users::Subject;

/// A database, and the level of access that the connection depends on.
pub(super) type Dependency = (String, Level);

/// A future that keeps its result, so that it can be awaited any number of times. Each request polls it, so it polls its inner
/// future only after that has been woken.
enum Event<T> {
    Never,
    Awaited {
        future: Pin<Box<dyn Future<Output = T> + Send + Sync>>,
        relay: Option<Arc<Relay>>,
    },
    Happened(T),
}

/// Wakes a task, and records that it has.
struct Relay {
    task: Waker,
    is_woken: AtomicBool,
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

impl<T: Clone> Event<T> {
    fn of(future: impl Future<Output = T> + Send + Sync + 'static) -> Self {
        Self::Awaited {
            future: Box::pin(future),
            relay: None,
        }
    }

    fn poll(&mut self, context: &Context<'_>) -> Poll<T> {
        let (future, relay) = match self {
            Self::Never => return Poll::Pending,
            Self::Awaited { future, relay } => (future, relay),
            Self::Happened(result) => return Poll::Ready(result.clone()),
        };
        if relay.as_ref().is_some_and(|relay| {
            !relay.is_woken.load(Ordering::Acquire) && relay.task.will_wake(context.waker())
        }) {
            return Poll::Pending;
        }
        let relay = relay.insert(Arc::new(Relay {
            task: context.waker().clone(),
            is_woken: AtomicBool::new(false),
        }));
        let waker = Waker::from(Arc::clone(relay));
        let result = ready!(future.as_mut().poll(&mut Context::from_waker(&waker)));
        *self = Self::Happened(result.clone());
        Poll::Ready(result)
    }
}

/// See the [module](self).
pub(super) struct Watch {
    revocation: Event<Dependency>,
    admission: Event<()>,
}

impl Watch {
    /// Watches `dependencies`. Without any, it watches the login `deadline`, or else whether the client stays admitted.
    pub(super) fn new(
        subject: Subject,
        dependencies: Vec<Dependency>,
        deadline: Option<Instant>,
    ) -> Self {
        if !dependencies.is_empty() {
            let lost = async move { subject.loses(&dependencies).await.clone() };
            return Self {
                revocation: Event::of(lost),
                admission: Event::Never,
            };
        }
        let admission = async move {
            match deadline {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => subject.loses_admission().await,
            }
        };
        Self {
            revocation: Event::Never,
            admission: Event::of(admission),
        }
    }

    /// Whether nothing can have been revoked since the watch was last polled.
    pub(super) fn is_quiet(&self) -> bool {
        match &self.revocation {
            Event::Never => true,
            Event::Awaited { relay, .. } => {
                (relay.as_ref()).is_some_and(|it| !it.is_woken.load(Ordering::Acquire))
            }
            Event::Happened(_) => false,
        }
    }

    /// Waits until a dependency is revoked, and returns it.
    pub(super) fn revoked(&mut self) -> impl Future<Output = Dependency> {
        poll_fn(|context| self.revocation.poll(context))
    }

    /// Waits for any of the events.
    pub(super) fn fires(&mut self) -> impl Future<Output = ()> {
        poll_fn(|context| match self.revocation.poll(context) {
            Poll::Ready(_) => Poll::Ready(()),
            Poll::Pending => self.admission.poll(context),
        })
    }
}
