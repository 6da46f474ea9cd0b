//! Selection among the clusters and histories in a backup location. No command chooses one silently.

use std::path::PathBuf;

use clap::Args;
use ferrolite_cli::Error;
use ferrolite_node::backup::{Archive, Backup, Cluster, Config, History, Location};

use super::{failed, local_time, number};

/// Which backup in a location is meant.
#[derive(Debug, Clone, Args)]
pub(crate) struct BackupSelector {
    /// Cluster ID, if the location has backups of several clusters
    #[arg(long, value_name = "ID", value_parser = number)]
    pub(super) cluster: Option<Cluster>,
    /// History ID, if the cluster was cloned or restored from a disk image; restore --list shows the IDs
    #[arg(long, value_name = "ID")]
    pub(super) history: Option<History>,
    /// Key file of an encrypted backup
    #[arg(long, visible_alias = "backup-key", value_name = "FILE")]
    pub(super) key: Option<PathBuf>,
}

impl BackupSelector {
    pub(crate) async fn open(&self, place: &str) -> Result<Backup, Error> {
        let mut config = Config::read(place).map_err(failed)?;
        if let Location::Folder(path) = &config.place {
            let unreadable =
                |error| failed(format!("there is no backup in {}: {error}", path.display()));
            path.read_dir().map_err(unreadable)?;
        }
        if self.key.is_some() {
            config.key_file.clone_from(&self.key);
        }
        Backup::open(&config).await.map_err(failed)
    }

    /// Returns the histories that match the options, most recently written first.
    ///
    /// # Errors
    /// Fails if none matches.
    pub(super) fn matching<'b>(&self, backup: &'b Backup) -> Result<Vec<&'b Archive>, Error> {
        let all = backup.catalogue().archives();
        let mut matching = all.clone();
        matching.retain(|archive| {
            self.cluster.is_none_or(|it| it == archive.cluster())
                && self.history.is_none_or(|it| it == archive.history())
        });
        if !matching.is_empty() {
            return Ok(matching);
        }
        let cluster = self.cluster.map(|it| format!(" of the cluster {it}"));
        let history = self.history.map(|it| format!(" with the history {it}"));
        Err(Error::Input {
            message: format!(
                "there is no backup{}{}",
                cluster.unwrap_or_default(),
                history.unwrap_or_default()
            ),
            advice: (!all.is_empty())
                .then(|| format!("the location has:\n{}", choices(backup, &all))),
        })
    }

    /// Like [`matching`](Self::matching), but fails unless all of them belong to one cluster.
    pub(super) fn of_one_cluster<'b>(&self, backup: &'b Backup) -> Result<Vec<&'b Archive>, Error> {
        let matching = self.matching(backup)?;
        let cluster = matching.first().map(|archive| archive.cluster());
        if matching.iter().all(|it| Some(it.cluster()) == cluster) {
            return Ok(matching);
        }
        Err(Error::advised(
            "the location has backups of several clusters",
            format!("select one:\n{}", choices(backup, &matching)),
        ))
    }
}

fn is_forked(backup: &Backup, archive: &Archive) -> bool {
    archive.history() != History::ORIGINAL
        || backup.catalogue().histories(archive.cluster()).len() > 1
}

/// Names the cluster, and the history if the cluster has forked.
pub(super) fn title(backup: &Backup, archive: &Archive) -> String {
    match is_forked(backup, archive) {
        true => format!(
            "cluster {}, history {}",
            archive.cluster(),
            archive.history()
        ),
        false => format!("cluster {}", archive.cluster()),
    }
}

/// One line per history, with the options that select it.
pub(super) fn choices(backup: &Backup, archives: &[&Archive]) -> String {
    let lines = archives.iter().map(|archive| {
        let history =
            is_forked(backup, archive).then(|| format!(" --history {}", archive.history()));
        format!(
            "  --cluster {}{}  (last write {})",
            archive.cluster(),
            history.unwrap_or_default(),
            local_time::local(archive.latest())
        )
    });
    lines.collect::<Vec<_>>().join("\n")
}
