//! Consistency checkers, which decide whether a history is valid.
//!
//! Each checker receives the operations of a [`History`](crate::History) and knows nothing about how they were
//! executed. A history that cannot be decided does not pass.
//!
//! | checker | operations |
//! |---|---|
//! | [`linearizable`] | reads, writes and compare-and-set on registers |
//! | [`serializable`] | transactions that append to lists and read them |
//! | [`bank`] | transfers between accounts |
//! | [`set`] | additions to a set, and reads of the whole set |
//! | [`long_fork`] | write-once keys that are read in groups |
//! | [`monotonic`] | increments and reads of counters |

pub mod bank;
mod growing;
pub mod linearizable;
pub mod long_fork;
pub mod monotonic;
pub mod serializable;
pub mod set;
#[cfg(test)]
mod test_histories;

use std::error::Error;
use std::fmt;

/// Defines the anomalies and their display names.
macro_rules! anomalies {
    ($($(#[$doc:meta])* $anomaly:ident $name:literal)*) => {
        /// A kind of consistency violation. The names that start with G are from Adya's thesis ("Weak consistency",
        /// 1999).
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Anomaly {
            $($(#[$doc])* $anomaly,)*
        }

        impl fmt::Display for Anomaly {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    $(Self::$anomaly => $name,)*
                })
            }
        }
    };
}

anomalies! {
    /// The checker could not decide whether the history is valid.
    Undecided "undecided"
    /// A response does not have the shape that its statement requires, or a history does not fit its workload.
    Malformed "malformed"
    /// An acknowledged write was missing at the end.
    Lost "lost write"
    /// A value was read that no client wrote.
    Phantom "phantom"
    /// A value that was written once appears twice.
    Duplicate "duplicate"
    /// G1a: a write of an aborted transaction was read.
    AbortedRead "aborted read (G1a)"
    /// G1b: an intermediate state of another transaction was read.
    IntermediateRead "intermediate read (G1b)"
    /// Only part of an atomic write was read.
    PartialWrite "partial write"
    /// A transaction's reads contradict each other or its own writes.
    Internal "internal inconsistency"
    /// Two reads show writes in different orders.
    IncompatibleOrders "incompatible orders"
    /// G0: a cycle of write dependencies.
    WriteCycle "write cycle (G0)"
    /// G1c: a cycle of write and read dependencies.
    CircularFlow "circular information flow (G1c)"
    /// G-single: a transaction saw only some effects of another, or overwrote a value that it had not seen.
    SingleAntidependency "read skew or lost update (G-single)"
    /// G2: a cycle of transactions that did not see each other's writes.
    Antidependency "write skew (G2)"
    /// The serial order of transactions contradicts their real-time order.
    RealTime "real-time violation"
    /// A read misses a write that was known to have happened before it.
    StaleRead "stale read"
    /// Two reads show two writes in opposite orders.
    LongFork "long fork"
    /// A monotonic value was seen to decrease.
    Backwards "backwards"
    /// No order of the operations explains their responses.
    NotLinearizable "not linearizable"
    /// The total of all accounts has changed.
    WrongTotal "wrong total"
    /// An account is overdrawn.
    NegativeBalance "negative balance"
    /// No subset of the concurrent transfers explains a balance.
    WrongBalance "wrong balance"
}

/// A consistency violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The kind of violation.
    pub anomaly: Anomaly,
    /// A multi-line explanation with the operations involved.
    pub explanation: String,
}

impl Violation {
    pub(crate) fn new(anomaly: Anomaly, explanation: impl Into<String>) -> Self {
        let explanation = explanation.into();
        Self {
            anomaly,
            explanation,
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.anomaly, self.explanation)
    }
}

impl Error for Violation {}

/// Formats each item on its own indented line.
fn lines<T: fmt::Display>(things: impl IntoIterator<Item = T>) -> String {
    let lines = things.into_iter().map(|thing| format!("\n  {thing}"));
    lines.collect()
}

/// Formats numbers as `[1 2 3]`.
fn list(numbers: &[i64]) -> String {
    let numbers: Vec<String> = numbers.iter().map(i64::to_string).collect();
    format!("[{}]", numbers.join(" "))
}
