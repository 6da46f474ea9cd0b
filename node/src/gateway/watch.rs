//! The events that end a connection's work regardless of its client: revocation, and the login deadline.
//!
//! A watch is a snapshot of what the connection depends on. It is replaced when that changes, not for each statement.

use std::future::pending;
use std::pin::Pin;

use ferrolite_users::Level;
use tokio::time::Instant;

use crate::users::Subject;

/// A database, and the level of access that the connection depends on.
pub(super) type Dependency = (String, Level);

/// A future that keeps its result, so that it can be awaited any number of times.
enum Event<T> {
    Never,
    Awaited(Pin<Box<dyn Future<Output = T> + Send + Sync>>),
    Happened(T),
}

impl<T: Clone> Event<T> {
    async fn happens(&mut self) -> T {
        let result = match self {
            Self::Never => pending().await,
            Self::Awaited(future) => future.await,
            Self::Happened(result) => return result.clone(),
        };
        *self = Self::Happened(result.clone());
        result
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
                revocation: Event::Awaited(Box::pin(lost)),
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
            admission: Event::Awaited(Box::pin(admission)),
        }
    }

    /// Waits until a dependency is revoked, and returns it.
    pub(super) async fn revoked(&mut self) -> Dependency {
        self.revocation.happens().await
    }

    /// Waits for any of the events.
    pub(super) async fn fires(&mut self) {
        tokio::select! {
            biased;
            _ = self.revocation.happens() => {}
            () = self.admission.happens() => {}
        }
    }
}
