//! Backup verification: checks every object and the chain between objects, without restoring anything.

use ferrolite_backup::{Archive, ChainCheck, Cluster, Conflict, Name};

use super::restore::{Backup, Event};
use super::summary;
use crate::error::Error;

/// The result of verifying a backup.
#[derive(Debug)]
#[non_exhaustive]
pub struct Checked {
    /// The part of the backup that can be restored.
    pub archive: Archive,
    /// The number of objects that were read.
    pub objects: u64,
    /// The number of objects that are corrupt, missing, or contradict an earlier object.
    pub damaged: u64,
    /// The total size of the objects, in bytes.
    pub bytes: u64,
    /// Objects that belong to different histories.
    pub conflicts: Vec<Conflict>,
}

impl Backup {
    /// Runs [`check_history`](Self::check_history) on a cluster's history. If there are several, uses the most recently
    /// written.
    ///
    /// # Errors
    /// Returns the errors of `check_history`, or an error if there is no backup of the cluster.
    pub async fn check(
        &self,
        cluster: Cluster,
        tell: &mut dyn FnMut(Event<'_>),
    ) -> Result<Checked, Error> {
        self.check_history(self.archive(cluster)?, tell).await
    }

    /// Reads every object of a history, and verifies its checksums and the chain. Corrupt objects are reported to
    /// `tell`.
    ///
    /// # Errors
    /// Returns an error if the bucket is unreachable or the encryption key is missing.
    pub async fn check_history(
        &self,
        archive: &Archive,
        tell: &mut dyn FnMut(Event<'_>),
    ) -> Result<Checked, Error> {
        let codec = self.codec(archive.cluster())?;
        self.unlock(archive, &codec).await?;
        let mut names: Vec<Name> = archive.objects().collect();
        names.sort_unstable_by_key(|name| (matches!(name, Name::Log(_)), *name));
        let mut checked = Checked {
            objects: names.len() as u64,
            damaged: 0,
            bytes: 0,
            archive: archive.clone(),
            conflicts: Vec::new(),
        };
        let mut chain = ChainCheck::default();
        let mut lost = Vec::new();
        self.fetch(archive, names, |name, object| {
            let verified = object.and_then(|bytes| {
                checked.bytes += bytes.len() as u64;
                tell(Event::Read(bytes.len() as u64));
                match name {
                    Name::Log(stretch) => {
                        let object = codec.read_log_object(&stretch, &bytes)?;
                        checked.conflicts.extend(chain.add_log(stretch, &object));
                    }
                    Name::End(end) => {
                        summary::add_to(&mut chain, end, &codec.read_end(&end, &bytes)?)
                    }
                    Name::Part(_) => codec.verify(&name, &bytes)?,
                }
                Ok(())
            });
            match verified {
                Err(error) if error.lost() == Some(name) => {
                    tell(Event::Lost(&error));
                    lost.push(name);
                    Ok(())
                }
                verified => Ok(verified?),
            }
        })
        .await?;
        for name in &lost {
            checked.archive.lose(name);
        }
        checked.damaged = (lost.len() + checked.conflicts.len()) as u64;
        Ok(checked)
    }
}
