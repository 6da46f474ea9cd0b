//! Backup tracking on followers: reports the backup position to the replica while a
//! [purge](crate::storage::backup_hold) waits for it.
//!
//! A follower that purged its log before the leader had uploaded it could not upload it after a failover.

use std::time::Duration;

use ferrolite_backup::{Archive, Catalogue, Cluster};
use ferrolite_consensus::ClusterId;
use tokio::sync::watch;

use super::shipper::{LISTING_TIMEOUT, Shipper};

/// The initial and the maximum delay between two listings.
const BACKOFF_BOUNDS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));

impl Shipper {
    /// Lists the backup whenever a purge waits for it. Never returns.
    pub(super) async fn follow(&self, cluster: &watch::Receiver<ClusterId>) {
        let hold = &self.handle.store.backup_hold;
        let (shortest, longest) = BACKOFF_BOUNDS;
        let mut pause = shortest;
        loop {
            hold.until_awaited().await;
            tokio::time::sleep(pause).await;
            let cluster = Cluster(*cluster.borrow());
            let listing = Catalogue::newest(&*self.bucket, cluster);
            match tokio::time::timeout(LISTING_TIMEOUT, listing).await {
                Ok(Ok(catalogue)) => {
                    let committed = self.handle.committed();
                    let ends = catalogue.archives().into_iter();
                    // A history that is ahead of this node may be another one.
                    let ends = ends.filter_map(Archive::last_index);
                    if let Some(end) = ends.filter(|end| *end <= committed).max() {
                        hold.set_through(end);
                    }
                }
                Ok(Err(error)) => log::debug!(error:%; "cannot list the backup"),
                Err(_) => log::debug!("listing the backup timed out"),
            }
            pause = match hold.awaited() {
                Some(_) => longest.min(pause * 2),
                None => shortest,
            };
        }
    }
}
