//! How far somebody has read a feed.

use std::fmt;
use std::str::FromStr;

/// How far somebody has read a feed of changes: up to a transaction, or into one.
///
/// It is the same on all nodes, for they have the same log. As a text it is the log index, and, within a transaction, the number of
/// the last change that was read. It does not identify the cluster: store a [`FullPosition`](super::FullPosition) to resume from.
///
/// ```
/// use ferrolite_wire::changes::Position;
///
/// let read = Position::after(1234);
/// assert_eq!(read.to_string(), "1234");
/// let within: Position = "1234-7".parse()?;
/// assert!(within < read);
/// # Ok::<(), ferrolite_wire::changes::InvalidBarePosition>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The log entry that committed the transaction which was read last.
    pub index: u64,
    /// The number of the last change of it that was read; [`Position::ALL`] if it was read to its end.
    pub change: u64,
}

/// A text that is no [`Position`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a bare position, which is a number or two with a hyphen between; parse a position with an @ as a FullPosition"
)]
pub struct InvalidBarePosition(String);

impl Position {
    /// In place of the number of a change: all of them.
    pub const ALL: u64 = u64::MAX;

    /// That of somebody who has read everything up to the end of a transaction, by the log entry that committed it.
    #[must_use]
    pub fn after(index: u64) -> Self {
        Self {
            index,
            change: Self::ALL,
        }
    }

    /// The last log entry of which everything has been read.
    #[must_use]
    pub fn whole(self) -> u64 {
        match self.change {
            Self::ALL => self.index,
            _ => self.index.saturating_sub(1),
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.change {
            Self::ALL => write!(f, "{}", self.index),
            change => write!(f, "{}-{change}", self.index),
        }
    }
}

impl FromStr for Position {
    type Err = InvalidBarePosition;

    fn from_str(text: &str) -> Result<Self, InvalidBarePosition> {
        let number = |digits: &str| {
            let is_number = digits.bytes().all(|digit| digit.is_ascii_digit());
            let number = is_number.then(|| digits.parse::<u64>().ok()).flatten();
            number.ok_or_else(|| InvalidBarePosition(text.to_owned()))
        };
        Ok(match text.split_once('-') {
            None => Self::after(number(text)?),
            Some((index, change)) => Self {
                index: number(index)?,
                change: number(change)?,
            },
        })
    }
}
