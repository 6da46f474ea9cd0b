//! Gaps: changes that are not delivered. The receiver is notified of them in the `gaps` field of a request.

use ferrolite_wire::changes::FullPosition;
use serde::{Serialize, Serializer};

/// Why changes are skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reason {
    /// No reachable node has them.
    #[error("no reachable node has them")]
    Unavailable,
    /// The stored position belongs to another cluster or history.
    #[error("the stored position belongs to another cluster or history")]
    OtherHistory,
    /// The request was abandoned after `transmit_max_retries`.
    #[error("the receiver did not accept them within transmit_max_retries")]
    Abandoned,
    /// A transaction changed too much to be listed row by row.
    #[error("the transaction is too large to list row by row")]
    Replaced,
    /// A table was dropped, renamed or altered, which the format has no event for.
    #[error("a schema change has affected rows")]
    Schema,
}

/// The changes after one position, up to and including another.
#[derive(Debug, Clone, Copy, Serialize, thiserror::Error)]
#[error("skipped the changes after {after} through {through}: {reason}")]
pub(super) struct Gap {
    pub(super) reason: Reason,
    #[serde(serialize_with = "as_text")]
    pub(super) after: FullPosition,
    #[serde(serialize_with = "as_text")]
    pub(super) through: FullPosition,
}

fn as_text<S: Serializer>(position: &FullPosition, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(position)
}
