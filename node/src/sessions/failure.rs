//! The error type for client requests, with the protocol's result codes.

use std::time::Duration;

use ferrolite_wire::{
    ENGINE_RESTARTED, ENGINE_RESTARTED_NO_STATEMENT_RUN, ErrorCode, NO_STATEMENT_RUN, Response,
    WireError,
};

use crate::databases::live::{Lost, OpenRefusal};
use crate::error::Error;
use crate::storage::disk_space::Short;

/// The message for a write by a client that may only read. It begins with SQLite's, on which clients match.
pub(crate) const WRITE_DENIED: &str = "attempt to write a readonly database: the client has only the permission read on it; see `ferrolite user grant`";

/// A message may quote a request of any size, and outlives that request's charge.
const MAX_MESSAGE_BYTES: usize = 256 << 10;

/// Cuts a message that exceeds `max_bytes`, and marks the cut.
pub(crate) fn truncated(mut message: String, max_bytes: usize) -> String {
    if message.len() > max_bytes {
        message.truncate(message.floor_char_boundary(max_bytes));
        message.push('…');
        message.shrink_to_fit();
    }
    message
}

/// An error as it is reported to the client.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) code: ErrorCode,
    pub(crate) message: String,
    /// Whether the connection must be closed.
    pub(crate) close: bool,
}

impl Failure {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: truncated(message.into(), MAX_MESSAGE_BYTES),
            close: false,
        }
    }

    pub(crate) fn misuse(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::MISUSE, message)
    }

    pub(crate) fn not_leader() -> Self {
        Self::new(ErrorCode::IOERR_NOT_LEADER, "not leader")
    }

    pub(crate) fn engine_failed() -> Self {
        Self::new(
            ErrorCode::INTERNAL,
            "the SQL engine failed on this statement; see the node's log",
        )
        .closing()
    }

    /// The engine has failed in a group commit, which may have had writes of several clients.
    pub(super) fn group_commit_failed() -> Self {
        Self {
            message: "the SQL engine failed on this statement, or on another client's that was queued with it; see the \
                      node's log"
                .to_owned(),
            ..Self::engine_failed()
        }
    }

    /// Names the failed engine as the cause of "not leader". The code remains, because drivers retry on it.
    pub(super) fn after_engine_failure(mut self) -> Self {
        if self.code == ErrorCode::IOERR_NOT_LEADER {
            self.message = match self.message == NO_STATEMENT_RUN {
                true => ENGINE_RESTARTED_NO_STATEMENT_RUN.to_owned(),
                false => format!(
                    "{ENGINE_RESTARTED}: this statement had no effect, and any open transaction was rolled back"
                ),
            };
        }
        self
    }

    /// Adapts the failure for a statement that certainly had no effect.
    pub(crate) fn unchanged(&self) -> Self {
        if self.code == ErrorCode::IOERR_LEADERSHIP_LOST {
            Self::not_leader()
        } else {
            self.clone()
        }
    }

    /// A write was sent to a stale session on a follower.
    pub(super) fn only_reads(leader: Option<String>) -> Self {
        let leader = leader.map_or_else(String::new, |address| format!(", now at {address}"));
        Self::new(
            ErrorCode::IOERR_NOT_LEADER,
            format!(
                "not leader: this connection is for stale reads on a follower; send writes to the leader{leader}"
            ),
        )
    }

    /// This node's data is staler than the client allows. `behind` is the replication lag, if known.
    pub(super) fn too_stale(bound: Duration, behind: Option<Duration>) -> Self {
        let behind = behind.map_or_else(
            || "this node's replication lag is unknown".to_owned(),
            |behind| {
                format!(
                    "this node may be {} ms behind the cluster",
                    behind.as_millis()
                )
            },
        );
        Self::new(
            ErrorCode::BUSY_TOO_STALE,
            format!(
                "too stale: {behind}, and the limit is {} ms; use another node, retry later, or raise the limit \
                 (PRAGMA ferrolite_staleness)",
                bound.as_millis()
            ),
        )
    }

    /// This node cannot prove that its data is current.
    pub(super) fn not_current(reason: &str) -> Self {
        Self::new(
            ErrorCode::BUSY_TOO_STALE,
            format!(
                "too stale: this node cannot serve a linearizable read because {reason}; use another node, or retry \
                 later"
            ),
        )
    }

    /// A read was addressed to a spare. Clients continue on another node, as after any read that is too stale.
    pub(crate) fn spare() -> Self {
        Self::new(
            ErrorCode::BUSY_TOO_STALE,
            "too stale: this node is a spare, which stores no data; use another node",
        )
    }

    /// The database was reopened during a read transaction. The message begins with SQLite's text for the code, because
    /// applications match on it to retry.
    pub(super) fn snapshot_lost() -> Self {
        Self::new(
            ErrorCode::BUSY_SNAPSHOT,
            "database is locked: this transaction lost its snapshot because the node reopened the database; roll back and retry the transaction",
        )
    }

    pub(crate) fn no_database(name: &str) -> Self {
        Self::new(
            ErrorCode::DQLITE_NOTFOUND,
            format!("there is no database named {name}"),
        )
    }

    /// The database is not found on a node that may not know of it. After a crash, a node cannot tell which of its last
    /// entries are committed until there is a leader.
    pub(crate) fn no_database_known(name: &str) -> Self {
        Self::new(
            ErrorCode::DQLITE_NOTFOUND,
            format!(
                "this node has no database named {name}, and cannot reach a leader to confirm that; use another node, \
                 or retry later"
            ),
        )
    }

    /// The database was deleted while the client had it open. The client has to reconnect.
    pub(crate) fn deleted(name: &str) -> Self {
        Self::new(
            ErrorCode::READONLY_DBMOVED,
            format!("the database {name} was deleted; opening it again creates an empty database"),
        )
        .closing()
    }

    pub(crate) fn full(free_bytes: u64) -> Self {
        Self::new(
            ErrorCode::FULL,
            format!(
                "the leader's disk is nearly full ({} MiB free): writes resume when space is freed; DELETE, DROP and \
                 VACUUM are still accepted",
                free_bytes >> 20
            ),
        )
    }

    pub(super) fn behind(bytes: u64) -> Self {
        Self::new(
            ErrorCode::BUSY,
            format!(
                "the cluster is overloaded: {} MiB of transactions are waiting for a quorum; try again later",
                bytes >> 20
            ),
        )
    }

    pub(crate) fn closing(mut self) -> Self {
        self.close = true;
        self
    }

    pub(crate) fn response(&self) -> Response {
        Response::Failure {
            code: self.code,
            message: self.message.replace('\0', " "),
        }
    }
}

impl From<WireError> for Failure {
    fn from(error: WireError) -> Self {
        Self {
            code: error.failure_code(),
            message: error.to_string(),
            close: error.is_fatal(),
        }
    }
}

impl From<ferrolite_sql::Error> for Failure {
    fn from(error: ferrolite_sql::Error) -> Self {
        if error.is_closed() {
            Self::not_leader()
        } else {
            Self::new(ErrorCode(u64::from(error.code())), error.to_string())
        }
    }
}

impl From<ferrolite_memory::Exhausted> for Failure {
    fn from(refusal: ferrolite_memory::Exhausted) -> Self {
        Self::new(ErrorCode::NOMEM, refusal.to_string())
    }
}

impl From<Short> for Failure {
    fn from(short: Short) -> Self {
        Self::full(short.free_bytes)
    }
}

impl From<Lost> for Failure {
    fn from(lost: Lost) -> Self {
        match lost {
            Lost::Unknown => Self::from(Error::LeadershipLost),
            // The request had no effect, so the client may retry it on another node.
            Lost::Refused => Self::not_leader(),
        }
    }
}

impl From<OpenRefusal> for Failure {
    fn from(refusal: OpenRefusal) -> Self {
        match refusal {
            OpenRefusal::NotLeader => Self::not_leader(),
            OpenRefusal::Failed(error) => Self::from(error),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code = match &error {
            _ if error.is_not_leader() => return Self::not_leader(),
            Error::Stopped => return Self::not_leader(),
            Error::Sql(error) => return Self::from(error.clone()),
            Error::LeadershipLost => ErrorCode::IOERR_LEADERSHIP_LOST,
            Error::Consensus(ferrolite_consensus::Error::UnknownMember(_)) => {
                ErrorCode::DQLITE_NOTFOUND
            }
            _ if error.is_retryable() => ErrorCode::BUSY,
            _ => ErrorCode::ERROR,
        };
        Self::new(code, error.to_string())
    }
}
