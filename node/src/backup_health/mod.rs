//! The health of the continuous backup. The log, the status, the status page and the metrics all report this one assessment.
//!
//! It is separate from [`backup`](crate::backup), because a node without one must notice that it stops the backup. Such a node knows
//! that the cluster has a backup from the other members' announcements, or from its own [record](crate::settings_record).
//!
//! The uploader reports failed requests. Every other fault, such as a request that hangs, shows as a lack of progress.

mod watch;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ferrolite_consensus::NodeId;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use crate::backup::progress::Progress;
use crate::replica::event::Status;
use crate::replica::handle::Handle;
use crate::settings_record::{Setting, SettingsRecord};

/// Why committed writes do not reach the backup. The description is safe to show to any user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Stop {
    #[error("the leader, node {0}, runs without --backup")]
    LeaderWithoutBackup(NodeId),
    #[error("uploads are failing")]
    Failing,
    #[error("uploads make no progress")]
    Stalled,
    #[error("the leader's uploader has crashed; restart that node")]
    Ended,
}

/// The state of the backup, as far as this node knows it. A follower only knows whether the leader has one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Assessment {
    /// The age of the oldest commit that is not in the backup; a lower bound if the leader does not upload.
    pub(crate) behind: Duration,
    pub(crate) stop: Option<Stop>,
}

impl Assessment {
    /// The form in the node's status.
    pub(crate) fn to_json(self) -> Json {
        json!({
            "behind_seconds": self.behind.as_secs(),
            "stopped": self.stop.map(|stop| stop.to_string()),
        })
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct BackupHealth {
    handle: Handle,
    progress: Option<Arc<Progress>>,
    settings: Arc<SettingsRecord>,
    /// The Unix time since which no leader has run an uploader.
    stopped_at: Mutex<Option<Duration>>,
}

impl BackupHealth {
    pub(crate) fn new(
        handle: Handle,
        progress: Option<Arc<Progress>>,
        settings: Arc<SettingsRecord>,
    ) -> Self {
        Self {
            handle,
            progress,
            stopped_at: Mutex::new(settings.stopped_at()),
            settings,
        }
    }

    /// Returns `None` if no backup is expected of this cluster.
    pub(crate) fn assess(&self) -> Option<Assessment> {
        let status = self.handle.status();
        let is_configured = self.progress.is_some() || self.has_member_with_backup(&status);
        if !is_configured && !self.settings.missing().contains(&Setting::Backup) {
            *self.stopped_at.lock() = None;
            return None;
        }
        let Some((leader, _)) = status.leader else {
            return Some(Assessment::default());
        };
        let is_leader = leader == self.handle.id;
        if let Some(progress) = self.progress.as_ref().filter(|_| is_leader) {
            return Some(self.assess_uploads(progress));
        }
        let has_backup = self.handle.announcements.has_backup(leader);
        if !is_leader && has_backup != Some(false) {
            if has_backup.is_some() {
                *self.stopped_at.lock() = None;
            }
            return Some(Assessment::default());
        }
        // If all nodes were restarted without their backup, it falls behind with the first write.
        let written = &self.handle.store.counters.last_write_term;
        let is_stopped = is_configured
            || written.load(Ordering::Relaxed) == status.term
            || self.stopped_at.lock().is_some();
        Some(match is_stopped {
            true => self.without_uploader(Stop::LeaderWithoutBackup(leader)),
            false => Assessment::default(),
        })
    }

    fn assess_uploads(&self, progress: &Progress) -> Assessment {
        if progress.has_ended() {
            return self.without_uploader(Stop::Ended);
        }
        *self.stopped_at.lock() = None;
        let stalled = || progress.is_stalled(&self.handle).then_some(Stop::Stalled);
        Assessment {
            behind: progress.behind(&self.handle),
            stop: progress
                .is_failing()
                .then_some(Stop::Failing)
                .or_else(stalled),
        }
    }

    fn without_uploader(&self, stop: Stop) -> Assessment {
        let now = self.handle.store.wall_clock();
        Assessment {
            behind: now.saturating_sub(*self.stopped_at.lock().get_or_insert(now)),
            stop: Some(stop),
        }
    }

    fn has_member_with_backup(&self, status: &Status) -> bool {
        let mut members = status.members().iter();
        members.any(|member| self.handle.announcements.has_backup(member.id) == Some(true))
    }

    /// Records a stop that a restart would otherwise hide. May block on the disk.
    pub(crate) fn save(&self) {
        self.assess();
        let stopped_at = *self.stopped_at.lock();
        self.settings
            .set_stopped_at(self.handle.store.directory(), stopped_at);
    }
}
