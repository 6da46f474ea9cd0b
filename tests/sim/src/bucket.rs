//! The simulated backup bucket. Each node has its own handle, so that a node or the bucket can lose power between two
//! uploads.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrolite_backup::{Bucket, BucketFuture, Error, Memory, Page};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// The time after which an unanswered upload fails, unless the node loses power first.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// An outage that starts at one of the next uploads.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outage {
    /// The number of uploads that succeed first.
    pub(crate) uploads: u32,
    /// Whether the object of the interrupted upload is stored.
    pub(crate) is_kept: bool,
}

#[derive(Debug, Default)]
struct State {
    next: Option<Outage>,
    /// The node that was uploading when the last outage started.
    node: Option<u64>,
}

/// The objects of the bucket and the pending outage.
#[derive(Debug, Default)]
pub(crate) struct SharedBucket {
    pub(crate) objects: Memory,
    state: Mutex<State>,
    begins: Notify,
}

impl SharedBucket {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Waits until `outage` starts, and returns the node that was uploading.
    pub(crate) async fn next(&self, outage: Outage) -> Option<u64> {
        self.state().next = Some(outage);
        while self.state().next.is_some() {
            self.begins.notified().await;
        }
        self.state().node.take()
    }

    /// Cancels the pending outage.
    pub(crate) fn cancel(&self) {
        self.state().next = None;
    }

    /// Counts an upload, and returns the outage that starts with it, if any.
    fn count(&self, node: u64) -> Option<Outage> {
        let mut state = self.state();
        let next = state.next.as_mut()?;
        if next.uploads > 0 {
            next.uploads -= 1;
            return None;
        }
        state.node = Some(node);
        state.next.take()
    }
}

/// One node's access to the bucket.
#[derive(Debug)]
pub(crate) struct BucketHandle {
    pub(crate) node: u64,
    pub(crate) to: Arc<SharedBucket>,
}

impl Bucket for BucketHandle {
    fn put<'a>(&'a self, name: &'a str, bytes: Bytes) -> BucketFuture<'a, ()> {
        Box::pin(async move {
            let Some(outage) = self.to.count(self.node) else {
                return self.to.objects.put(name, bytes).await;
            };
            if outage.is_kept {
                self.to.objects.put(name, bytes).await?;
            }
            self.to.begins.notify_one();
            tokio::time::sleep(UPLOAD_TIMEOUT).await;
            Err(Error::Unreachable {
                place: "the bucket".to_owned(),
                why: "there was no answer".to_owned(),
            })
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> BucketFuture<'a, Bytes> {
        self.to.objects.get(name)
    }

    fn list<'a>(&'a self, prefix: &'a str, after: &'a str) -> BucketFuture<'a, Page> {
        self.to.objects.list(prefix, after)
    }

    fn delete<'a>(&'a self, name: &'a str) -> BucketFuture<'a, ()> {
        self.to.objects.delete(name)
    }
}
