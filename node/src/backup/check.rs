//! Checks every object of a backup, and the chain between them, without restoring anything.

use ferrolite_backup::{Archive, ChainCheck, Cluster, Conflict, Name};

use super::restore::{Backup, Event};
use super::summary;
use crate::error::Error;

/// What is left of a backup when everything in it was looked at.
#[derive(Debug)]
#[non_exhaustive]
pub struct Checked {
    /// What can be brought back.
    pub archive: Archive,
    /// The number of objects that were read.
    pub objects: u64,
    /// How many of them are damaged, missing, or contradict an earlier one.
    pub damaged: u64,
    /// Bytes of all of them.
    pub bytes: u64,
    /// Objects that belong to different histories.
    pub conflicts: Vec<Conflict>,
}

impl Backup {
    /// [`check_history`](Self::check_history) for a cluster's history; of several, for the one that was written to last.
    ///
    /// # Errors
    /// Those of `check_history`, and when there is no backup of the cluster.
    pub async fn check(
        &self,
        cluster: Cluster,
        tell: &mut dyn FnMut(Event<'_>),
    ) -> Result<Checked, Error> {
        self.check_history(self.archive(cluster)?, tell).await
    }

    /// Reads every object of a history, and verifies its checksums and the chain. Damaged objects are reported to `tell`.
    ///
    /// # Errors
    /// When the bucket cannot be reached, or the key is missing.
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
