//! Feed positions that identify their cluster and history.
//!
//! A log index alone is ambiguous: a restored cluster, a cloned machine and a rolled-back disk all reuse indexes for
//! other transactions. A reader that resumed there would miss changes.

use std::fmt;
use std::str::FromStr;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::Position;
use crate::WireError;

/// Identifies the cluster and the log up to an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct History {
    /// The highest 32 bits of the cluster id.
    pub cluster: u32,
    /// A checksum of the last log entry, up to the index, that belongs to a transaction; 0 if the node does not know that entry.
    pub fingerprint: u32,
}

impl History {
    /// Encodes a history as one protocol word. 0 encodes `None`.
    pub(crate) fn to_word(history: Option<Self>) -> u64 {
        history.map_or(0, |it| {
            u64::from(it.cluster) << 32 | u64::from(it.fingerprint)
        })
    }

    pub(crate) fn from_word(word: u64) -> Option<Self> {
        (word != 0).then_some(Self {
            cluster: u32::try_from(word >> 32).ok()?,
            fingerprint: u32::try_from(word & u64::from(u32::MAX)).ok()?,
        })
    }

    /// Builds the blob of a CHANGES message for a connection that has sent HISTORY: the history, then the encoded
    /// changes.
    #[must_use]
    pub fn prepend(history: Option<Self>, changes: &[u8]) -> Bytes {
        let mut blob = BytesMut::with_capacity(8 + changes.len());
        blob.put_u64_le(Self::to_word(history));
        blob.put_slice(changes);
        blob.freeze()
    }

    /// Removes and returns the history that [`prepend`](Self::prepend) added.
    ///
    /// # Errors
    /// Returns [`WireError::Changes`] if the blob is too short.
    pub fn take(blob: &mut Bytes) -> Result<Option<Self>, WireError> {
        let word = blob.try_get_u64_le().map_err(|_| WireError::Changes)?;
        Ok(Self::from_word(word))
    }
}

/// A [`Position`] with its [`History`]. Readers store this form and resume from it.
///
/// As text it is `INDEX@CLUSTER.FINGERPRINT`, followed by `-CHANGE` within a transaction. Bare positions, which earlier releases
/// report, are parsed too.
///
/// ```
/// use ferrolite_wire::changes::{FullPosition, Position};
///
/// let full: FullPosition = "1234@3fa2c81b.9d04e7aa".parse()?;
/// assert_eq!(full.position, Position::after(1234));
/// let bare: FullPosition = "1234-7".parse()?;
/// assert_eq!(bare.history, None);
/// # Ok::<(), ferrolite_wire::changes::InvalidPosition>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FullPosition {
    /// The position in the log.
    pub position: Position,
    /// The history up to that position, or `None` for a bare position.
    pub history: Option<History>,
}

/// The error for a string that is not a valid [`FullPosition`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a position; use one that the change feed or an export reported, such as 1204@3fa2c81b.9d04e7aa"
)]
pub struct InvalidPosition(String);

impl From<Position> for FullPosition {
    fn from(position: Position) -> Self {
        Self {
            position,
            history: None,
        }
    }
}

impl fmt::Display for FullPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.position.index)?;
        if let Some(history) = self.history {
            write!(f, "@{:08x}.{:08x}", history.cluster, history.fingerprint)?;
        }
        match self.position.change {
            Position::ALL => Ok(()),
            change => write!(f, "-{change}"),
        }
    }
}

impl FromStr for FullPosition {
    type Err = InvalidPosition;

    fn from_str(text: &str) -> Result<Self, InvalidPosition> {
        parse(text).ok_or_else(|| InvalidPosition(text.to_owned()))
    }
}

fn parse(text: &str) -> Option<FullPosition> {
    let Some((index, rest)) = text.split_once('@') else {
        return text.parse::<Position>().ok().map(FullPosition::from);
    };
    let (history, change) = rest.split_at(rest.find('-').unwrap_or(rest.len()));
    let (cluster, fingerprint) = history.split_once('.')?;
    let hex = |digits: &str| {
        let is_valid = digits.len() == 8 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        u32::from_str_radix(digits, 16).ok().filter(|_| is_valid)
    };
    let word = u64::from(hex(cluster)?) << 32 | u64::from(hex(fingerprint)?);
    let position = format!("{index}{change}").parse().ok();
    Some(FullPosition {
        position: position.filter(|_| !index.contains('-'))?,
        history: Some(History::from_word(word)?),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Stored positions stay readable, and a truncated position is never mistaken for a bare one.
    #[test]
    fn text_form() {
        for text in ["7", "7-2", "7@0000000a.00000000", "7@3fa2c81b.9d04e7aa-2"] {
            assert_eq!(text.parse::<FullPosition>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "7@",
            "7@3fa2c81b",
            "7@3fa2c81b.9d04e7a",
            "7@3fa2c81b.+d04e7aa",
            "7@3fa2c81b.9d04e7aa-",
            "7-2@3fa2c81b.9d04e7aa",
            "@3fa2c81b.9d04e7aa",
            "7@00000000.00000000",
        ] {
            text.parse::<FullPosition>().unwrap_err();
        }
        "7@3fa2c81b.9d04e7aa".parse::<Position>().unwrap_err();
    }

    /// The encoding matches `lib/wire/PROTOCOL.md`.
    #[test]
    fn prefix_of_a_message() {
        let history = Some(History {
            cluster: 2,
            fingerprint: 1,
        });
        let mut blob = History::prepend(history, b"x");
        assert_eq!(blob[..], [1, 0, 0, 0, 2, 0, 0, 0, b'x']);
        assert_eq!(History::take(&mut blob), Ok(history));
        assert_eq!(History::take(&mut blob), Err(WireError::Changes));
    }
}
