//! The checksum chain that ties the objects of a history together.
//!
//! Every log object names the [`Link`] after the entry that it follows, and every snapshot names a link of the log that it belongs to.
//! A [`ChainCheck`] finds objects that contradict each other. Objects of format 1 have no links; their terms and overlapping entries
//! are compared.

use bytes::{Buf, BufMut};
use sha2::{Digest, Sha256};

use crate::{End, Entry, LogRange, Name};

/// A position in the log, with a checksum of the entries up to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Link {
    /// The index of the entry.
    pub index: u64,
    /// The term of the entry; 0 if unknown.
    pub term: u64,
    /// The checksum covers the entries after this index. A writer that cannot continue a chain starts one with a new root.
    pub root: u64,
    /// The checksum.
    pub checksum: u64,
}

/// What a log object follows, and its writer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// The link after the entry that precedes the object's first.
    pub follows: Link,
    /// Identifies the data directory of the node that wrote the object; 0 if unknown.
    pub writer: u64,
}

/// The content of a log object.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogObject {
    /// An object of format 1 starts a chain, and has an unknown writer.
    pub origin: Origin,
    /// The entries, in order.
    pub entries: Vec<Entry>,
}

/// Two objects that cannot belong to the same history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the backup mixes two histories from log index {index} on: {} and {} were written by different copies of the cluster",
    objects[0], objects[1]
)]
#[non_exhaustive]
pub struct Conflict {
    /// The first log index at which combining them gives a state that never existed.
    pub index: u64,
    /// The objects.
    pub objects: [Name; 2],
}

impl Link {
    /// The length of the encoding.
    pub const BYTES: usize = 32;

    /// Starts a chain after the entry with this index and term.
    #[must_use]
    pub fn start(index: u64, term: u64) -> Self {
        Self {
            index,
            term,
            root: index,
            checksum: 0,
        }
    }

    /// The link after the next entry.
    #[must_use]
    pub fn then(self, entry: &Entry) -> Self {
        self.then_digest(entry, digest(entry))
    }

    fn then_digest(self, entry: &Entry, digest: u64) -> Self {
        Self {
            index: entry.index,
            term: entry.term,
            root: self.root,
            checksum: hash(&[&self.checksum.to_le_bytes(), &digest.to_le_bytes()]),
        }
    }

    /// Whether two links at the same index prove that their logs differ.
    fn contradicts(self, other: Self) -> bool {
        let terms_differ = self.term != other.term && self.term != 0 && other.term != 0;
        terms_differ || (self.root == other.root && self.checksum != other.checksum)
    }

    /// Appends the encoding.
    pub fn encode(self, to: &mut impl BufMut) {
        for number in [self.index, self.term, self.root, self.checksum] {
            to.put_u64_le(number);
        }
    }

    /// Reads the encoding; `None` if it is truncated.
    pub fn decode(from: &mut impl Buf) -> Option<Self> {
        Some(Self {
            index: from.try_get_u64_le().ok()?,
            term: from.try_get_u64_le().ok()?,
            root: from.try_get_u64_le().ok()?,
            checksum: from.try_get_u64_le().ok()?,
        })
    }
}

/// Hashes an entry without its commit time, which each node records itself. A CRC is unsuitable, because payloads
/// contain CRCs of their own data.
fn digest(entry: &Entry) -> u64 {
    let (index, term) = (entry.index.to_le_bytes(), entry.term.to_le_bytes());
    hash(&[&index, &term, &[entry.kind], &entry.payload])
}

fn hash(parts: &[&[u8]]) -> u64 {
    let mut hasher = Sha256::new();
    parts.iter().for_each(|part| hasher.update(part));
    let hash: [u8; 32] = hasher.finalize().into();
    hash.first_chunk().copied().map_or(0, u64::from_le_bytes)
}

impl LogObject {
    /// The link after the last entry.
    #[must_use]
    pub fn end(&self) -> Link {
        self.entries.iter().fold(self.origin.follows, Link::then)
    }
}

/// Checks that objects belong to one history. Snapshots are added first, then log objects in the order of their names.
#[derive(Debug, Default)]
pub struct ChainCheck {
    /// Sorted by the link's index.
    snapshots: Vec<(Link, End)>,
    /// The log objects that the next one may follow or overlap.
    window: Vec<ChecksummedRange>,
}

#[derive(Debug)]
struct ChecksummedRange {
    name: LogRange,
    /// The link that the object follows, then one for each entry.
    links: Vec<Link>,
    digests: Vec<u64>,
}

impl ChecksummedRange {
    fn new(name: LogRange, object: &LogObject) -> Self {
        let digests: Vec<u64> = object.entries.iter().map(digest).collect();
        let mut link = object.origin.follows;
        let mut links = vec![link];
        for (entry, digest) in object.entries.iter().zip(&digests) {
            link = link.then_digest(entry, *digest);
            links.push(link);
        }
        Self {
            name,
            links,
            digests,
        }
    }

    fn link(&self, index: u64) -> Option<Link> {
        let offset = index.checked_sub(self.name.first.saturating_sub(1))?;
        self.links.get(usize::try_from(offset).ok()?).copied()
    }

    /// The first index at which this object contradicts one that begins no later.
    fn divergence(&self, earlier: &Self) -> Option<u64> {
        let (follows, first) = (self.links.first()?, self.links.get(1)?);
        let before = earlier.link(follows.index)?;
        if before.contradicts(*follows) || before.term > first.term {
            return Some(first.index);
        }
        let offset = usize::try_from(self.name.first - earlier.name.first).ok()?;
        let pairs = self.digests.iter().zip(earlier.digests.iter().skip(offset));
        let mut indexed = (first.index..).zip(pairs);
        let differing = indexed.find(|(_, (one, other))| one != other);
        differing.map(|(index, _)| index)
    }
}

impl ChainCheck {
    /// Adds a snapshot whose log passes through `link`.
    pub fn add_snapshot(&mut self, end: End, link: Link) {
        let known = &mut self.snapshots;
        let at = known.partition_point(|(other, _)| other.index <= link.index);
        known.insert(at, (link, end));
    }

    /// Adds a log object, and returns its earliest conflict with the objects added before.
    pub fn add_log(&mut self, name: LogRange, object: &LogObject) -> Option<Conflict> {
        let new = ChecksummedRange::new(name, object);
        let before = name.first.saturating_sub(1);
        self.window.retain(|earlier| earlier.name.last >= before);
        let conflict = |index, other| Conflict {
            index,
            objects: [other, Name::Log(name)],
        };
        let with_log = self.window.iter().filter_map(|earlier| {
            Some(conflict(new.divergence(earlier)?, Name::Log(earlier.name)))
        });
        let snapshots = &self.snapshots;
        let skipped = snapshots.partition_point(|(link, _)| link.index < before);
        let covered = snapshots.iter().skip(skipped);
        let with_snapshots = covered
            .map_while(|(link, end)| Some((new.link(link.index)?.contradicts(*link), end)))
            .filter(|(contradicts, _)| *contradicts)
            .map(|(_, end)| conflict(end.snapshot.index + 1, Name::End(*end)));
        let earliest = with_log.chain(with_snapshots).min_by_key(|it| it.index);
        self.window.push(new);
        earliest
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::{Cluster, Codec, Snapshot, Time};

    /// The log of a copy has its own entry 5, and is otherwise the same in all copies.
    fn entry(copy: u8, index: u64) -> Entry {
        Entry {
            index,
            term: 2,
            kind: 1,
            time: Time::from_micros(index),
            payload: vec![if index == 5 { copy } else { 0 }].into(),
        }
    }

    fn link(copy: u8, index: u64) -> Link {
        let entries = (1..=index).map(|index| entry(copy, index));
        entries.fold(Link::start(0, 0), |link, entry| link.then(&entry))
    }

    /// The first conflict among objects given as copy, first index and last index.
    fn conflict(
        mut check: ChainCheck,
        is_chained: bool,
        objects: &[(u8, u64, u64)],
    ) -> Option<u64> {
        let codec = Codec::default();
        objects.iter().find_map(|&(copy, first, last)| {
            let entries: Vec<_> = (first..=last).map(|index| entry(copy, index)).collect();
            let follows = link(copy, first - 1);
            let piece = match is_chained {
                true => codec.chained_log(Cluster(1), Origin { follows, writer: 0 }, &entries),
                false => codec.log(Cluster(1), &entries),
            };
            let piece = piece.unwrap();
            let Ok(Name::Log(name)) = piece.name.parse() else {
                panic!("{}", piece.name);
            };
            let object = codec.read_log_object(&name, &piece.bytes).unwrap();
            check.add_log(name, &object).map(|conflict| conflict.index)
        })
    }

    #[test]
    fn log_objects_of_two_copies_conflict() {
        for is_chained in [false, true] {
            let check = |objects| conflict(ChainCheck::default(), is_chained, objects);
            assert_eq!(
                check(&[(1, 1, 4), (1, 3, 8), (1, 5, 5), (1, 9, 9), (1, 20, 21)]),
                None
            );
            assert_eq!(check(&[(1, 1, 4), (2, 5, 8)]), None);
            assert_eq!(check(&[(1, 1, 8), (1, 2, 3), (2, 4, 6)]), Some(5));
            // Only the checksum distinguishes these.
            assert_eq!(check(&[(1, 1, 7), (2, 8, 9)]), is_chained.then_some(8));
        }
    }

    #[test]
    fn a_snapshot_conflicts_with_the_log_of_another_copy() {
        let snapshot = Snapshot {
            cluster: Cluster(1),
            index: 6,
            base: 0,
            attempt: 1,
        };
        let end = End {
            snapshot,
            newest: 7,
            time: Time::default(),
            parts: 1,
        };
        for (copy, expected) in [(1, None), (2, Some(7))] {
            let mut check = ChainCheck::default();
            check.add_snapshot(end, link(1, 8));
            assert_eq!(conflict(check, true, &[(copy, 7, 9)]), expected);
        }
    }
}
