//! Change feed positions.

use std::fmt;
use std::str::FromStr;

/// A reader's position in a change feed: after a transaction, or within one.
///
/// Positions are the same on all nodes, because the nodes share one log. The text form is the log index, followed
/// within a transaction by the number of the last change read. It does not identify the cluster, so store a
/// [`FullPosition`](super::FullPosition) to resume from.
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
    /// The index of the log entry that committed the last transaction read.
    pub index: u64,
    /// The number of the last change read, or [`Position::ALL`] if the whole transaction was read.
    pub change: u64,
}

/// The error for a string that is not a valid [`Position`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a bare position, which is a number or two with a hyphen between; parse a position with an @ as a FullPosition"
)]
pub struct InvalidBarePosition(String);

impl Position {
    /// The change number that denotes the whole transaction.
    pub const ALL: u64 = u64::MAX;

    /// Returns the position after the transaction that the log entry at `index` committed.
    #[must_use]
    pub fn after(index: u64) -> Self {
        Self {
            index,
            change: Self::ALL,
        }
    }

    /// Returns the index of the last log entry that was read completely.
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
