//! Messages between the leader and a spare, which receives no log.
//!
//! ```text
//! u8 'S' · u8 version = 1 · u8 kind
//!   0 notice
//!   1 question  u64 number of the question · u64 version of the users that the spare has
//!   2 answer    u64 number of the question · u64 version of the users · u64 log index of their last change
//!               · their rows, or nothing if the spare has this version
//!   3 changes   as an answer, but with the rows that were added and removed since the spare's version
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ferrolite_consensus::Index;

pub(super) const SPARE: u8 = b'S';
const VERSION: u8 = 1;
const NOTICE: u8 = 0;
const QUESTION: u8 = 1;
const ANSWER: u8 = 2;
const CHANGES: u8 = 3;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SpareMessage {
    /// The leader or the members have changed.
    Notice,
    Question(UsersQuestion),
    Answer(UsersAnswer),
}

/// A spare's request for the cluster's users.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct UsersQuestion {
    pub(crate) number: u64,
    pub(crate) version: u64,
}

/// The leader's response to a [`UsersQuestion`].
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct UsersAnswer {
    pub(crate) number: u64,
    pub(crate) version: u64,
    pub(crate) changed: Index,
    /// Whether `rows` has only the changes since the question's version. That needs cluster version 2.
    pub(crate) is_partial: bool,
    /// Empty if the question named this version.
    pub(crate) rows: Bytes,
}

impl std::fmt::Debug for UsersAnswer {
    /// The rows hold password hashes.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("UsersAnswer")
            .field("number", &self.number)
            .finish_non_exhaustive()
    }
}

impl SpareMessage {
    /// Encodes the message in two parts, of which the second is not copied.
    pub(super) fn encode(&self) -> (Bytes, Bytes) {
        let mut out = BytesMut::new();
        out.put_slice(&[SPARE, VERSION]);
        let mut rows = Bytes::new();
        match self {
            Self::Notice => out.put_u8(NOTICE),
            Self::Question(question) => {
                out.put_u8(QUESTION);
                out.put_u64_le(question.number);
                out.put_u64_le(question.version);
            }
            Self::Answer(answer) => {
                out.put_u8(if answer.is_partial { CHANGES } else { ANSWER });
                out.put_u64_le(answer.number);
                out.put_u64_le(answer.version);
                out.put_u64_le(answer.changed);
                rows = answer.rows.clone();
            }
        }
        (out.freeze(), rows)
    }

    /// Decodes a message that begins with [`SPARE`]. Returns `None` if it is malformed or of a later version.
    pub(super) fn decode(mut bytes: Bytes) -> Option<Self> {
        if [bytes.try_get_u8().ok()?, bytes.try_get_u8().ok()?] != [SPARE, VERSION] {
            return None;
        }
        let message = match bytes.try_get_u8().ok()? {
            NOTICE => Self::Notice,
            QUESTION => Self::Question(UsersQuestion {
                number: bytes.try_get_u64_le().ok()?,
                version: bytes.try_get_u64_le().ok()?,
            }),
            kind @ (ANSWER | CHANGES) => Self::Answer(UsersAnswer {
                is_partial: kind == CHANGES,
                number: bytes.try_get_u64_le().ok()?,
                version: bytes.try_get_u64_le().ok()?,
                changed: bytes.try_get_u64_le().ok()?,
                rows: std::mem::take(&mut bytes),
            }),
            _ => return None,
        };
        bytes.is_empty().then_some(message)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Exactly the complete messages are accepted, and they encode to the same bytes.
        #[test]
        fn any_bytes_are_read(kind in 0..5_u8, rest in proptest::collection::vec(any::<u8>(), 0..32)) {
            let framed = [&[SPARE, VERSION, kind][..], &rest].concat();
            let is_complete = matches!((kind, rest.len()), (NOTICE, 0) | (QUESTION, 16) | (ANSWER | CHANGES, 24..));
            let encoded = SpareMessage::decode(framed.clone().into()).map(|message| {
                let (head, rows) = message.encode();
                [head, rows].concat()
            });
            prop_assert_eq!(encoded, is_complete.then_some(framed));
        }
    }
}
