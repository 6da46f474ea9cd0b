//! What can go wrong in a node, sorted by what the caller may do about it.

use std::path::PathBuf;

use ferrolite_consensus as consensus;
use ferrolite_wal::backend::is_out_of_descriptors;

/// An error of a node.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The data directory, or something in it, cannot be used.
    #[error(transparent)]
    Storage(#[from] ferrolite_wal::Error),
    /// The page store failed.
    #[error(transparent)]
    Pages(#[from] ferrolite_pager::Error),
    /// The consensus refused a request.
    #[error(transparent)]
    Consensus(#[from] consensus::Error),
    /// The SQL engine refused something.
    #[error(transparent)]
    Sql(#[from] ferrolite_sql::Error),
    /// The node's address cannot be listened on.
    #[error("cannot listen on {address}: {source}{}", hint(.source))]
    Listen {
        /// The address.
        address: String,
        /// The system's answer.
        source: std::io::Error,
    },
    /// The node's certificates cannot be used.
    #[error("the node's certificates cannot be used: {0}")]
    Certificates(#[from] ferrolite_tls::Error),
    /// The options make no sense together.
    #[error("{0}")]
    Options(String),
    /// There is no data directory of a node at this path.
    #[error("{} is not the data directory of a node", .0.display())]
    NoDataDirectory(PathBuf),
    /// The data directory at this path never belonged to a cluster.
    #[error("{} never held data of a cluster: nothing can be recovered from it", .0.display())]
    NothingToRecover(PathBuf),
    /// The data directory was [left](crate::recovery::reconfigure) for other nodes.
    #[error(
        "{} was recovered for the nodes {members:?}, and node {id} is none of them: have it join with an empty directory",
        .directory.display()
    )]
    NoSuccessor {
        /// Where it is.
        directory: PathBuf,
        /// The node that was to start on it.
        id: u64,
        /// Those that may.
        members: Vec<u64>,
    },
    /// The files of a dqlite server cannot be read, or it runs.
    #[error("the files of a dqlite server cannot be taken over, and nothing was changed: {0}")]
    Dqlite(#[from] ferrolite_dqlite_files::Error),
    /// The data of a dqlite server cannot go on here as it is.
    #[error("the dqlite server in {} is not taken over, and nothing was changed: {reason}", .from.display())]
    NotTakenOver {
        /// The server's directory.
        from: PathBuf,
        /// Why not, and what to do.
        reason: String,
    },
    /// The system gives no random numbers.
    #[error("the system gives no random numbers: {0}")]
    NoRandomNumbers(String),
    /// The node was stopped because its data conflicts with its cluster's, and does not start on that data again.
    #[error("{0}")]
    Fenced(String),
    /// Joining a cluster failed.
    #[error("cannot join the cluster through {servers}: {reason}")]
    Join {
        /// The servers that were asked.
        servers: String,
        /// What they said.
        reason: String,
    },
    /// Input or output failed outside of the log and the page store.
    #[error("{what}: {source}")]
    Io {
        /// What was tried.
        what: String,
        /// The system's answer.
        source: std::io::Error,
    },
    /// The backup cannot be had, or has not what is asked for.
    #[error(transparent)]
    Backup(#[from] ferrolite_backup::Error),
    /// The backup has not the moment that is asked for.
    #[error(transparent)]
    NotInBackup(#[from] ferrolite_backup::Refusal),
    /// The backup mixes objects of two histories, so the requested state never existed.
    #[error(transparent)]
    BackupConflict(#[from] Box<ferrolite_backup::Conflict>),
    /// What a backup brings is no sound database.
    #[error("the backup cannot be restored: {0}")]
    Unsound(&'static str),
    /// Nobody can be sent a snapshot now, because of damage in the log.
    #[error("no anchor found at or before entry {done}; the log is damaged")]
    NoAnchor {
        /// The entry up to which the database files hold everything.
        done: u64,
    },
    /// Leadership was lost; whether the request took effect is unknown.
    #[error("leadership was lost before a quorum confirmed it; whether it took effect is unknown")]
    LeadershipLost,
    /// A node that was to get a vote does not answer.
    #[error(
        "node {id} does not answer at {address}, so it gets no vote: start it there, or remove it (ferrolite cluster remove {id})"
    )]
    Silent {
        /// Which node.
        id: u64,
        /// Where it is expected.
        address: String,
    },
    /// Leadership did not arrive where it should.
    #[error("leadership was not taken over in time")]
    TransferFailed,
    /// The node has stopped, or stopped while the request was under way.
    #[error("the node has stopped")]
    Stopped,
    /// The program contradicts itself. The node stops, because going on could lose data.
    #[error("this is a bug of Ferrolite, please report it: {0}")]
    Bug(&'static str),
}

fn hint(source: &std::io::Error) -> &'static str {
    match source.kind() {
        std::io::ErrorKind::AddrInUse => {
            "; another program, perhaps another node, listens there: stop it or choose another address"
        }
        std::io::ErrorKind::AddrNotAvailable => {
            "; this machine does not have that address: if others reach the node there all the same, say where to listen, for example \
             --listen 0.0.0.0:9001"
        }
        std::io::ErrorKind::PermissionDenied => "; ports below 1024 need privileges",
        _ => "",
    }
}

impl Error {
    /// Whether another node may be able to do it: this one does not lead.
    #[must_use]
    pub fn is_not_leader(&self) -> bool {
        matches!(self, Self::Consensus(error) if error.is_not_leader())
    }

    /// Whether it is unknown if the request took effect.
    #[must_use]
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::LeadershipLost)
    }

    /// Whether it is a backup whose key is not at hand.
    #[must_use]
    pub fn is_locked(&self) -> bool {
        matches!(self, Self::Backup(ferrolite_backup::Error::Locked { .. }))
    }

    /// Whether the disk had no room for it, or the process no file descriptor. The same may succeed once there is.
    #[must_use]
    pub fn is_full(&self) -> bool {
        use std::io::ErrorKind;
        match self {
            Self::Storage(error) => error.is_full(),
            Self::Pages(error) => error.is_full(),
            Self::Sql(error) => error.is_full(),
            Self::Io { source, .. } => {
                matches!(
                    source.kind(),
                    ErrorKind::StorageFull | ErrorKind::QuotaExceeded
                ) || is_out_of_descriptors(source)
            }
            _ => false,
        }
    }

    /// Whether a page of a database file is not what was written.
    pub(crate) fn is_rot(&self) -> bool {
        match self {
            Self::Pages(error) => error.is_rot(),
            Self::Io { source, .. } => ferrolite_pager::Rot::of(source).is_some(),
            _ => false,
        }
    }

    /// Whether the same request may succeed a little later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Consensus(error) => error.is_retryable(),
            _ if self.is_full() => true,
            Self::TransferFailed => true,
            _ => false,
        }
    }

    pub(crate) fn io(what: impl Into<String>, source: std::io::Error) -> Self {
        Self::Io {
            what: what.into(),
            source,
        }
    }
}
