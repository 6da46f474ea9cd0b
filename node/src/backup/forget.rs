//! Removes a backup that nobody wants any more. No node does that: it cannot know whether a cluster that has written nothing for long is
//! gone, or at rest.

use std::collections::VecDeque;
use std::sync::Arc;

use ferrolite_backup::{Archive, Cluster};

use super::restore::Backup;
use crate::error::Error;

/// Requests that are under way at the same time.
const ABREAST: usize = 16;

impl Backup {
    /// Deletes everything that a cluster has put away, and returns how many objects there were. If that fails, what is left can be deleted
    /// in the same way.
    ///
    /// # Errors
    /// When there is nothing of this cluster, it has several histories, or the bucket cannot be reached, or refuses.
    pub async fn forget(&self, cluster: Cluster) -> Result<u64, Error> {
        if self.catalogue().histories(cluster).len() > 1 {
            return Err(Error::Options(format!(
                "the backup of cluster {cluster} has several histories; delete them one by one"
            )));
        }
        self.forget_history(self.archive(cluster)?).await
    }

    /// The same for one history. Other histories of the cluster are not affected.
    ///
    /// # Errors
    /// When the bucket cannot be reached, or refuses.
    pub async fn forget_history(&self, archive: &Archive) -> Result<u64, Error> {
        let names = archive.everything();
        let mut coming = VecDeque::new();
        let mut deleted = 0;
        for name in names {
            if coming.len() == ABREAST {
                done(coming.pop_front()).await?;
            }
            let (bucket, key) = (Arc::clone(&self.bucket), archive.key(&name));
            coming.push_back(tokio::spawn(async move { bucket.delete(&key).await }));
            deleted += 1;
        }
        while !coming.is_empty() {
            done(coming.pop_front()).await?;
        }
        Ok(deleted)
    }
}

type Deletion = tokio::task::JoinHandle<Result<(), ferrolite_backup::Error>>;

async fn done(deletion: Option<Deletion>) -> Result<(), Error> {
    if let Some(deletion) = deletion {
        deletion.await.map_err(|_| Error::Stopped)??;
    }
    Ok(())
}
