//! The crate's error type. Its predicates classify errors by how the caller should react.

use core::fmt;

use crate::codec::DecodeError;
use crate::configuration::ConfigurationError;
use crate::entry::{Index, NodeId};

/// The reason why a request was rejected. A rejected request has no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// The options are invalid. The string describes the problem.
    InvalidOptions(&'static str),
    /// The recovered state is inconsistent. The string describes the problem.
    InvalidRecovery(&'static str),
    /// The request requires the leader.
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// The limit on uncommitted bytes is reached. Retry after more entries are committed.
    Full,
    /// A payload exceeds the maximum entry size.
    TooLarge {
        /// The maximum payload size, in bytes.
        limit_bytes: u64,
    },
    /// A leadership transfer is in progress.
    Transferring,
    /// The leader has not yet committed an entry of its own term.
    NotReady,
    /// Another membership change is in progress.
    ChangeInProgress,
    /// The standby lags too far behind to be promoted to voter.
    NotCaughtUp {
        /// The standby's ID.
        id: NodeId,
        /// The standby's match index.
        matched: Index,
        /// The match index required for promotion.
        needed: Index,
    },
    /// There is no such member.
    UnknownMember(NodeId),
    /// The change is not allowed in a single step. The string describes the problem.
    InvalidChange(&'static str),
    /// The change would produce an invalid configuration.
    InvalidConfiguration(ConfigurationError),
    /// The transfer target is not another voter that has responded recently.
    InvalidTarget(Option<NodeId>),
    /// Storage failed, and the node has halted permanently.
    Halted,
    /// Decoding failed.
    Decode(DecodeError),
}

impl Error {
    /// Returns whether the caller should retry on another node.
    #[must_use]
    pub const fn is_not_leader(&self) -> bool {
        matches!(self, Self::NotLeader { .. })
    }

    /// Returns the leader to retry on, if the error names one.
    #[must_use]
    pub const fn leader(&self) -> Option<NodeId> {
        match self {
            Self::NotLeader { leader } => *leader,
            _ => None,
        }
    }

    /// Returns whether the same request may succeed on this node later.
    #[must_use]
    pub const fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Full
                | Self::Transferring
                | Self::NotReady
                | Self::ChangeInProgress
                | Self::NotCaughtUp { .. }
        )
    }

    /// Returns whether the node cannot run: it has halted, or its recovered state or options are invalid.
    #[must_use]
    pub const fn is_fatal(&self) -> bool {
        matches!(
            self,
            Self::Halted | Self::InvalidRecovery(_) | Self::InvalidOptions(_)
        )
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidOptions(text) => write!(f, "invalid consensus options: {text}"),
            Self::InvalidRecovery(text) => {
                write!(f, "the recovered consensus state is inconsistent: {text}")
            }
            Self::NotLeader { leader: Some(id) } => {
                write!(f, "this node is not the leader; the leader is node {id}")
            }
            Self::NotLeader { leader: None } => {
                f.write_str("this node is not the leader, and no leader is known")
            }
            Self::Full => f.write_str("too many uncommitted entries are pending"),
            Self::TooLarge { limit_bytes } => {
                write!(f, "the entry exceeds the limit of {limit_bytes} bytes")
            }
            Self::Transferring => f.write_str("leadership is being transferred"),
            Self::NotReady => f.write_str("the leader has not committed an entry of its term yet"),
            Self::ChangeInProgress => f.write_str("another configuration change is in progress"),
            Self::NotCaughtUp {
                id,
                matched,
                needed,
            } => {
                write!(
                    f,
                    "node {id} has not caught up: its log ends at index {matched} and must reach {needed}"
                )
            }
            Self::UnknownMember(id) => write!(f, "node {id} is not a member"),
            Self::InvalidChange(text) => write!(f, "invalid configuration change: {text}"),
            Self::InvalidConfiguration(error) => write!(f, "invalid configuration: {error}"),
            Self::InvalidTarget(Some(id)) => {
                write!(f, "leadership cannot be transferred to node {id}")
            }
            Self::InvalidTarget(None) => f.write_str("no voter can take over leadership"),
            Self::Halted => f.write_str("the node has stopped because its storage failed"),
            Self::Decode(error) => write!(f, "malformed bytes: {error}"),
        }
    }
}

impl core::error::Error for Error {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match self {
            Self::InvalidConfiguration(error) => Some(error),
            Self::Decode(error) => Some(error),
            _ => None,
        }
    }
}

impl From<DecodeError> for Error {
    fn from(error: DecodeError) -> Self {
        Self::Decode(error)
    }
}

impl From<ConfigurationError> for Error {
    fn from(error: ConfigurationError) -> Self {
        Self::InvalidConfiguration(error)
    }
}
