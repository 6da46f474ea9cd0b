//! What must be true before a statement's outcome may leave the node.

use super::failure::Failure;
use crate::databases::live::LiveDatabase;
use crate::error::Error as NodeError;
use crate::replica::handle::Handle;

/// See the [module](self).
#[derive(Debug, Clone, Copy)]
pub(crate) struct CommitWait {
    /// This many of the database's transactions are committed.
    pub(super) number: u64,
    /// What the statement did itself is among them. Where that gets lost, nobody knows whether it took effect; without it the
    /// statement has certainly changed nothing.
    pub(super) changed: bool,
    /// This node led at a moment after the statement was run.
    pub(super) confirm: bool,
}

/// Waits until an outcome may leave the node.
pub(super) async fn wait_for_commit(
    handle: &Handle,
    database: &LiveDatabase,
    release: CommitWait,
) -> Result<(), Failure> {
    wait_and_confirm(database, release, handle.confirm()).await
}

/// Waits until a quorum has what an outcome depends on, and `confirmed`, which begins only then, where that is wanted.
///
/// The commit does not make up for the confirmation, not even where it was waited for. The statement may depend on what
/// was proposed before it began; a quorum may have had that long ago, and have followed another leader since, if this node
/// slept meanwhile and finds the acknowledgements only now.
async fn wait_and_confirm(
    database: &LiveDatabase,
    release: CommitWait,
    confirmed: impl Future<Output = Result<(), NodeError>>,
) -> Result<(), Failure> {
    database
        .commits
        .wait(release.number)
        .await
        .map_err(|lost| {
            let failure = Failure::from(lost);
            if release.changed {
                failure
            } else {
                failure.unchanged()
            }
        })?;
    if release.confirm {
        confirmed.await?;
        // This node leads, but perhaps again: then another engine has the database now, and this one may have answered from
        // pages that it remembers. An engine that is open at this moment has been the only one since its statement began.
        if database.sql.is_closed() {
            return Err(Failure::not_leader());
        }
    }
    Ok(())
}

#[cfg(test)]
pub(super) mod tests;
