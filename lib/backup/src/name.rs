//! Object names. A name describes its object's content, so one listing yields all restore points of a backup.
//!
//! ```text
//! CLUSTER/log/FIRST-LAST-TIME                       log entries, with their latest commit time
//! CLUSTER/snapshots/INDEX-BASE-ATTEMPT/PART         a part of a snapshot, numbered from 0
//! CLUSTER/snapshots/INDEX-BASE-ATTEMPT/end-NEWEST-TIME-PARTS
//! ```
//!
//! A snapshot's end object is uploaded after all its parts. Numbers are zero-padded to a fixed width, so names sort in
//! numeric order. Only the canonical spelling of a name is valid.

use std::fmt;
use std::str::FromStr;

use crate::Time;

/// Maximum number of entries in a log object. The limit bounds where to list for the entries after an index.
pub const MAX_ENTRIES: u64 = 1 << 16;
/// The highest valid log index.
const LAST_INDEX: u64 = 1 << 60;

/// A cluster id, chosen at random when the cluster is created. A restored or recovered cluster gets a new id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cluster(pub u128);

/// Identifies one attempt to upload a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Snapshot {
    /// The cluster that the snapshot belongs to.
    pub cluster: Cluster,
    /// The snapshot's log index. Replay starts after this index.
    pub index: u64,
    /// The snapshot contains the pages that changed after this log index. 0 for a full snapshot.
    pub base: u64,
    /// A random number that keeps the parts of different attempts apart.
    pub attempt: u64,
}

/// The name of a snapshot's end object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct End {
    /// The snapshot that this object completes.
    pub snapshot: Snapshot,
    /// Pages may be as new as this log index, so the log must be replayed at least that far.
    pub newest: u64,
    /// The commit time of the entry at `newest`.
    pub time: Time,
    /// The number of parts.
    pub parts: u32,
}

/// The name of one part of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Part {
    /// The snapshot that the part belongs to.
    pub snapshot: Snapshot,
    /// The part number, starting at 0.
    pub number: u32,
}

/// The name of a log object: a range of log entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogRange {
    /// The cluster that the log belongs to.
    pub cluster: Cluster,
    /// Index of the first entry. Indexes start at 1.
    pub first: u64,
    /// Index of the last entry.
    pub last: u64,
    /// The latest commit time of the entries.
    pub until: Time,
}

/// The name of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Name {
    /// A range of log entries.
    Log(LogRange),
    /// A part of a snapshot.
    Part(Part),
    /// The end object, which marks a snapshot as complete.
    End(End),
}

/// The error for a string that is not a valid object name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a backup object name")]
pub struct InvalidName(String);

impl Cluster {
    /// Returns the common prefix of the cluster's object names.
    #[must_use]
    pub fn prefix(self) -> String {
        format!("{self}/")
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cluster({self})")
    }
}

impl FromStr for Cluster {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let number = u128::from_str_radix(text, 16).ok().map(Self);
        let number = number.filter(|number| number.to_string() == text);
        number.ok_or_else(|| InvalidName(text.to_owned()))
    }
}

impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            cluster,
            index,
            base,
            attempt,
        } = self;
        write!(
            f,
            "{cluster}/snapshots/{index:020}-{base:020}-{attempt:016x}"
        )
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = self.time.compact();
        let (snapshot, newest, parts) = (self.snapshot, self.newest, self.parts);
        write!(f, "{snapshot}/end-{newest:020}-{time}-{parts:010}")
    }
}

impl End {
    /// Returns the names of all parts of the snapshot, in order.
    pub fn all_parts(&self) -> impl Iterator<Item = Part> + use<> {
        let snapshot = self.snapshot;
        (0..self.parts).map(move |number| Part { snapshot, number })
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:010}", self.snapshot, self.number)
    }
}

impl fmt::Display for LogRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let until = self.until.compact();
        write!(
            f,
            "{}/log/{:020}-{:020}-{until}",
            self.cluster, self.first, self.last
        )
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Log(name) => name.fmt(f),
            Self::Part(name) => name.fmt(f),
            Self::End(name) => name.fmt(f),
        }
    }
}

impl FromStr for Name {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        // Format the name again to reject non-canonical spellings.
        let name = read(text).filter(|name| name.is_possible() && name.to_string() == text);
        name.ok_or_else(|| InvalidName(text.to_owned()))
    }
}

impl Name {
    /// Returns the cluster that the object belongs to.
    #[must_use]
    pub fn cluster(&self) -> Cluster {
        match self {
            Self::Log(range) => range.cluster,
            Self::Part(part) => part.snapshot.cluster,
            Self::End(end) => end.snapshot.cluster,
        }
    }

    fn is_possible(&self) -> bool {
        let is_snapshot =
            |snapshot: &Snapshot| snapshot.base <= snapshot.index && snapshot.index <= LAST_INDEX;
        match self {
            Self::Log(range) => {
                0 < range.first
                    && range.first <= range.last
                    && range.last - range.first < MAX_ENTRIES
                    && range.last <= LAST_INDEX
            }
            Self::Part(part) => is_snapshot(&part.snapshot),
            Self::End(end) => {
                is_snapshot(&end.snapshot)
                    && end.snapshot.index <= end.newest
                    && end.newest <= LAST_INDEX
            }
        }
    }
}

fn read(text: &str) -> Option<Name> {
    let (cluster, rest) = text.split_once('/')?;
    let cluster = cluster.parse().ok()?;
    if let Some(rest) = rest.strip_prefix("log/") {
        let mut words = rest.splitn(3, '-');
        return Some(Name::Log(LogRange {
            cluster,
            first: words.next()?.parse().ok()?,
            last: words.next()?.parse().ok()?,
            until: Time::from_compact(words.next()?)?,
        }));
    }
    let (snapshot, object) = rest.strip_prefix("snapshots/")?.split_once('/')?;
    let mut words = snapshot.splitn(3, '-');
    let snapshot = Snapshot {
        cluster,
        index: words.next()?.parse().ok()?,
        base: words.next()?.parse().ok()?,
        attempt: u64::from_str_radix(words.next()?, 16).ok()?,
    };
    let Some(end) = object.strip_prefix("end-") else {
        let number = object.parse().ok()?;
        return Some(Name::Part(Part { snapshot, number }));
    };
    let mut words = end.splitn(3, '-');
    Some(Name::End(End {
        snapshot,
        newest: words.next()?.parse().ok()?,
        time: Time::from_compact(words.next()?)?,
        parts: words.next()?.parse().ok()?,
    }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// Names are part of the documented format: every release must find the objects of earlier releases.
    #[test]
    fn written_and_read() {
        let cluster = Cluster(0xfe);
        let snapshot = Snapshot {
            cluster,
            index: 1200,
            base: 0,
            attempt: 0xabc,
        };
        let time = Time::from_micros(1_797_516_185_123_456);
        let names = [
            Name::Log(LogRange {
                cluster,
                first: 1201,
                last: 1250,
                until: time,
            }),
            Name::Part(Part {
                snapshot,
                number: 7,
            }),
            Name::End(End {
                snapshot,
                newest: 1210,
                time,
                parts: 8,
            }),
        ];
        let texts = [
            "000000000000000000000000000000fe/log/00000000000000001201-00000000000000001250-20261217T140305.123456Z",
            "000000000000000000000000000000fe/snapshots/00000000000000001200-00000000000000000000-0000000000000abc/0000000007",
            "000000000000000000000000000000fe/snapshots/00000000000000001200-00000000000000000000-0000000000000abc/end-00000000000000001210-20261217T140305.123456Z-0000000008",
        ];
        for (name, text) in names.iter().zip(texts) {
            assert_eq!(name.to_string(), text);
            assert_eq!(text.parse(), Ok(*name));
            assert_eq!(name.cluster(), cluster);
            assert!(text.starts_with(&cluster.prefix()));
            assert!(text.replace("00fe", "0FE").parse::<Name>().is_err());
            assert!(text.replacen("00", "+0", 1).parse::<Name>().is_err());
            assert!(format!("{text}/").parse::<Name>().is_err());
            assert!(format!("/{text}").parse::<Name>().is_err());
        }
        // A range that ends before it starts.
        let backwards = texts[0].replace("1250", "1200");
        assert!(backwards.parse::<Name>().is_err(), "{backwards}");
    }
}
