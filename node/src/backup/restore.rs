//! What a backup has, brought back: no node and no cluster is needed for it.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ferrolite_backup::{
    Archive, Bucket, Catalogue, ChainCheck, Cluster, Codec, Config, Conflict, Name, Plan, Target,
};

use super::rebuild::{Rebuild, Rebuilt};
use super::summary;
use crate::environment::Environment;
use crate::error::Error;

/// Objects that are fetched at the same time: a busy day has thousands, and each takes its way.
const AHEAD: usize = 8;
/// The most bytes that they have together, unless it is a single one: a large database takes no more memory than a small one.
const AHEAD_BYTES: u64 = 4 << 20;

/// A backup that can be looked into, and restored.
#[derive(Debug)]
pub struct Backup {
    config: Config,
    pub(super) bucket: Arc<dyn Bucket>,
    catalogue: Catalogue,
}

impl Backup {
    /// Lists what is in the bucket.
    ///
    /// # Errors
    /// When the bucket cannot be reached, or refuses.
    pub async fn open(config: &Config) -> Result<Self, Error> {
        Self::in_bucket(config, config.open()?).await
    }

    /// [`open`](Self::open) with a bucket that is given.
    ///
    /// # Errors
    /// Those of `open`.
    pub async fn in_bucket(config: &Config, bucket: Arc<dyn Bucket>) -> Result<Self, Error> {
        let catalogue = Catalogue::read(&*bucket, "").await?;
        Ok(Self {
            config: config.clone(),
            bucket,
            catalogue,
        })
    }

    /// What it has.
    #[must_use]
    pub fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// Brings the databases of a cluster back, all or `only` one, as they were at `target`, in `directory`, which is made, and needs as much
    /// room as they take. Damaged objects are named to `tell`, and left out if the same moment can be had without them.
    ///
    /// Of several histories of the cluster, the one that was written to last is used; [`restore_history`](Self::restore_history) selects one.
    ///
    /// # Errors
    /// When the backup has not what is asked for, or not whole; when the bucket cannot be reached, or the disk is full.
    pub async fn restore(
        &self,
        cluster: Cluster,
        only: Option<&str>,
        target: Target,
        directory: &Path,
        tell: &mut dyn FnMut(Event<'_>),
    ) -> Result<Rebuilt, Error> {
        let archive = self.archive(cluster)?;
        self.restore_history(archive, only, target, directory, tell)
            .await
    }

    /// [`restore`](Self::restore) from one of the [catalogue](Self::catalogue)'s histories.
    ///
    /// # Errors
    /// Those of `restore`.
    pub async fn restore_history(
        &self,
        archive: &Archive,
        only: Option<&str>,
        target: Target,
        directory: &Path,
        tell: &mut dyn FnMut(Event<'_>),
    ) -> Result<Rebuilt, Error> {
        let mut attempt = 0;
        let environment = || {
            attempt += 1;
            Environment::system(&directory.join(attempt.to_string()))
        };
        self.restore_in(archive, only, target, environment, tell)
            .await
    }

    pub(crate) async fn restore_in(
        &self,
        archive: &Archive,
        only: Option<&str>,
        target: Target,
        mut environment: impl FnMut() -> Result<Environment, Error>,
        tell: &mut dyn FnMut(Event<'_>),
    ) -> Result<Rebuilt, Error> {
        let codec = self.codec(archive.cluster())?;
        let mut archive = Cow::Borrowed(archive);
        self.unlock(&archive, &codec).await?;
        loop {
            let attempt = async {
                let plan = archive.plan(self.resolve(&codec, &archive, target).await?)?;
                let rebuild = self.carry_out(&codec, &archive, &plan, only, environment()?, tell);
                Ok((rebuild.await?, plan))
            };
            let unfit = match attempt.await {
                Ok((rebuild, plan)) if rebuild.last_index() >= plan.needs => {
                    return rebuild.finish();
                }
                // By the clocks of several nodes the snapshot seemed to be old enough.
                Ok((_, plan)) => plan.snapshots.last().map(|end| Name::End(*end)),
                Err(Error::Backup(error)) => {
                    let Some(object) = error.lost() else {
                        return Err(error.into());
                    };
                    tell(Event::Lost(&error));
                    Some(object)
                }
                Err(error) => return Err(error),
            };
            let archive = archive.to_mut();
            archive.lose(&unfit.ok_or(Error::Bug("a plan without a snapshot"))?);
        }
    }
}

/// What is told while something is restored or checked.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event<'a> {
    /// So many bytes have come from the bucket since the last time.
    Read(u64),
    /// An object is missing or damaged.
    Lost(&'a ferrolite_backup::Error),
}

impl Backup {
    pub(super) fn codec(&self, cluster: Cluster) -> Result<Codec, Error> {
        Ok(self.config.codec(cluster)?)
    }

    /// Refuses a backup whose newest snapshot cannot be read for want of the key: that is no damage. Of what is older, another key may have
    /// been lost.
    pub(super) async fn unlock(&self, archive: &Archive, codec: &Codec) -> Result<(), Error> {
        let Some(frontier) = archive.frontier() else {
            return Ok(());
        };
        match summary::read(&*self.bucket, codec, archive.history(), &frontier.snapshot).await {
            Err(error @ ferrolite_backup::Error::Locked { .. }) => Err(error.into()),
            _ => Ok(()),
        }
    }

    pub(super) fn archive(&self, cluster: Cluster) -> Result<&Archive, Error> {
        let archive = self.catalogue.cluster(cluster);
        archive
            .ok_or_else(|| Error::Options(format!("the backup has nothing of cluster {cluster}")))
    }

    /// Converts a time to a log index if the backup's clock was stepped.
    async fn resolve(
        &self,
        codec: &Codec,
        archive: &Archive,
        target: Target,
    ) -> Result<Target, Error> {
        let search = match target {
            Target::At(time) => archive.search(time),
            Target::Last | Target::Index(_) => None,
        };
        let Some(mut search) = search else {
            return Ok(target);
        };
        let names = search.objects().into_iter().map(Name::Log);
        self.fetch(archive, names, |name, object| {
            if let Name::Log(stretch) = name {
                search.add(&codec.read_log(&stretch, &object?)?);
            }
            Ok(())
        })
        .await?;
        Ok(search.finish()?)
    }

    async fn carry_out(
        &self,
        codec: &Codec,
        archive: &Archive,
        plan: &Plan,
        only: Option<&str>,
        environment: Environment,
        tell: &mut dyn FnMut(Event<'_>),
    ) -> Result<Rebuild, Error> {
        let mut environment = Some(environment);
        let mut rebuild = None;
        let (mut chain, mut linked) = (ChainCheck::default(), 0);
        for end in &plan.snapshots {
            let summary = summary::read(&*self.bucket, codec, archive.history(), end).await?;
            summary::add_to(&mut chain, *end, &summary);
            linked = summary::link(&summary).map_or(linked, |link| link.index);
            if let Some(environment) = environment.take() {
                rebuild = Some(Rebuild::begin(
                    environment,
                    summary::page_size(&summary)?,
                    only,
                )?);
            }
            let rebuild = rebuild
                .as_mut()
                .ok_or(Error::Bug("nothing to restore into"))?;
            rebuild.begin_snapshot(end, &summary)?;
            let parts = end.all_parts().map(Name::Part);
            self.fetch(archive, parts, |name, object| {
                let (Name::Part(part), bytes) = (name, object?) else {
                    return Ok(());
                };
                tell(Event::Read(bytes.len() as u64));
                rebuild.snapshot_part(codec.read_part(&part, &bytes)?)
            })
            .await?;
            rebuild.end_snapshot(end)?;
        }
        let mut rebuild = rebuild.ok_or(Error::Bug("a plan without a snapshot"))?;
        let mut earliest: Option<Conflict> = None;
        let log = archive
            .log_to_check(plan, linked)
            .into_iter()
            .map(Name::Log);
        self.fetch(archive, log, |name, object| {
            let Name::Log(stretch) = name else {
                return Ok(());
            };
            let is_applied = plan.log.binary_search(&stretch).is_ok();
            let object = object.and_then(|bytes| {
                tell(Event::Read(bytes.len() as u64));
                codec.read_log_object(&stretch, &bytes)
            });
            let object = match object {
                Err(error) if !is_applied && error.lost().is_some() => return Ok(()),
                object => object?,
            };
            let conflicts = earliest.into_iter().chain(chain.add_log(stretch, &object));
            earliest = conflicts.min_by_key(|conflict| conflict.index);
            let entries = object.entries.into_iter();
            let entries: Vec<_> = entries
                .take_while(|it| is_applied && plan.until.includes(it))
                .collect();
            let last = rebuild
                .last_index()
                .max(entries.last().map_or(0, |it| it.index));
            match earliest.filter(|conflict| conflict.index <= last) {
                Some(conflict) => Err(Box::new(conflict).into()),
                None => rebuild.entries(entries),
            }
        })
        .await?;
        Ok(rebuild)
    }

    /// Gives objects to `take`, in their order, while the next ones are on their way.
    pub(super) async fn fetch(
        &self,
        archive: &Archive,
        names: impl IntoIterator<Item = Name>,
        mut take: impl FnMut(Name, Result<Bytes, ferrolite_backup::Error>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut names = names.into_iter().peekable();
        let mut coming = VecDeque::new();
        let mut coming_bytes = 0;
        let bytes_of = |name: &Name| archive.bytes(name).unwrap_or_default();
        loop {
            while let Some(name) = names.next_if(|name| {
                let has_room = coming_bytes + bytes_of(name) <= AHEAD_BYTES;
                coming.is_empty() || (coming.len() < AHEAD && has_room)
            }) {
                let (bucket, key) = (Arc::clone(&self.bucket), archive.key(&name));
                let object = tokio::spawn(async move { bucket.get(&key).await });
                coming_bytes += bytes_of(&name);
                coming.push_back((name, object));
            }
            let Some((name, object)) = coming.pop_front() else {
                return Ok(());
            };
            coming_bytes -= bytes_of(&name);
            take(name, object.await.map_err(|_| Error::Stopped)?)?;
        }
    }
}
