//! Limits the memory and processors that password checks use at the same time.

use std::sync::Arc;

use ferrolite_users::password;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Checks that run at the same time, if their hashes have the default cost.
const SLOTS: u32 = 2;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Hashing(Arc<Semaphore>);

impl Hashing {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(SLOTS as usize)))
    }

    /// Waits until a password may be checked against `hash`. A hash that needs more than the default memory is checked alone.
    ///
    /// The permit has to move to the thread that computes the hash, which continues when its client disconnects.
    pub(super) async fn admit(&self, hash: Option<&str>) -> Option<OwnedSemaphorePermit> {
        let is_large = password::memory_bytes(hash) > password::memory_bytes(None);
        let slots = if is_large { SLOTS } else { 1 };
        Arc::clone(&self.0).acquire_many_owned(slots).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn large_hashes_are_checked_alone() {
        let large = "$argon2id$v=19$m=262144,t=2,p=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc";
        let hashing = Hashing::new();
        let permit = hashing.admit(Some(large)).await;
        assert_eq!(hashing.0.available_permits(), 0);
        drop(permit);
        let _permit = hashing.admit(None).await;
        assert_eq!(hashing.0.available_permits(), 1);
    }
}
