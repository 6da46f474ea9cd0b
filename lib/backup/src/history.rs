//! Histories: the backups of copies of one cluster that have diverged.
//!
//! A cloned machine, or a disk that was restored from an image, has the original's cluster id but different log entries at the same
//! indexes. Each such copy writes to a directory of its own:
//!
//! ```text
//! CLUSTER/log/…                CLUSTER/snapshots/…                the original history
//! CLUSTER/histories/ID/log/…   CLUSTER/histories/ID/snapshots/…   each further history
//! ```
//!
//! An object's [name](crate::Name) is the same in every history. Its *key* in the bucket includes the history.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use crate::{Bucket, Cluster, Error};

const DIRECTORY: &str = "histories/";
const ORIGINAL: &str = "original";

/// Identifies one history of a cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct History(pub u64);

/// A string that is not a history id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid history id {0:?}: expected `original` or 16 hexadecimal digits")]
pub struct InvalidHistory(String);

impl History {
    /// The history with which every backup begins.
    pub const ORIGINAL: Self = Self(0);

    /// The key of an object name, or of a prefix of names, in this history.
    #[must_use]
    pub fn key(self, name: &dyn fmt::Display) -> String {
        let name = name.to_string();
        match name.split_once('/').filter(|_| self != Self::ORIGINAL) {
            Some((cluster, rest)) => format!("{cluster}/{DIRECTORY}{self}/{rest}"),
            None => name,
        }
    }

    /// The inverse of [`key`](Self::key).
    #[must_use]
    pub fn split(key: &str) -> (Self, Cow<'_, str>) {
        let split = || {
            let (cluster, rest) = key.split_once('/')?;
            let (id, rest) = rest.strip_prefix(DIRECTORY)?.split_once('/')?;
            let history = id.parse().ok().filter(|id| *id != Self::ORIGINAL)?;
            Some((history, format!("{cluster}/{rest}").into()))
        };
        split().unwrap_or((Self::ORIGINAL, key.into()))
    }

    /// The original history and all others that have objects, found with one request each.
    pub(crate) async fn list(bucket: &dyn Bucket, cluster: Cluster) -> Result<Vec<Self>, Error> {
        let prefix = format!("{cluster}/{DIRECTORY}");
        let mut found = vec![Self::ORIGINAL];
        let mut after = String::new();
        loop {
            let page = bucket.list(&prefix, &after).await?;
            let keys = page.objects.iter().map(|object| &object.name);
            let Some(last) = keys.clone().max().filter(|last| **last > after) else {
                break;
            };
            found.extend(keys.map(|key| Self::split(key).0));
            found.dedup();
            if page.is_last {
                break;
            }
            // `~` sorts after all directories of a history.
            let (history, _) = Self::split(last);
            let rest_of_history =
                (history != Self::ORIGINAL).then(|| format!("{prefix}{history}/~"));
            after = rest_of_history.unwrap_or_default().max(last.clone());
        }
        found.sort_unstable();
        found.dedup();
        Ok(found)
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::ORIGINAL => f.write_str(ORIGINAL),
            Self(id) => write!(f, "{id:016x}"),
        }
    }
}

impl FromStr for History {
    type Err = InvalidHistory;

    fn from_str(text: &str) -> Result<Self, InvalidHistory> {
        let history = u64::from_str_radix(text, 16).map_or(Self::ORIGINAL, Self);
        let is_canonical = history.to_string() == text;
        is_canonical
            .then_some(history)
            .ok_or_else(|| InvalidHistory(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::{Catalogue, LogRange, Memory, Name, Time};

    /// Objects with the same name in several histories stay apart, and all histories are found.
    #[tokio::test]
    async fn histories_are_kept_apart() {
        let (bucket, cluster) = (Memory::new(), Cluster(7));
        let histories = [History::ORIGINAL, History(0xab), History(u64::MAX)];
        for (history, count) in histories.into_iter().zip([1, 2500, 3]) {
            for index in 1..=count {
                let name = Name::Log(LogRange {
                    cluster,
                    first: index,
                    last: index,
                    until: Time::from_micros(index),
                });
                let key = history.key(&name);
                assert_eq!(History::split(&key), (history, name.to_string().into()));
                bucket.put(&key, "x".into()).await.unwrap();
            }
        }
        let catalogue = Catalogue::newest(&bucket, cluster).await.unwrap();
        let last = histories.map(|it| catalogue.history(cluster, it).unwrap().last_index());
        assert_eq!(last, [1, 2500, 3].map(Some));
        assert_eq!(
            History(0xab).key(&cluster.prefix()),
            "00000000000000000000000000000007/histories/00000000000000ab/"
        );
        for text in ["", "ab", "0000000000000000", "00000000000000AB"] {
            assert!(text.parse::<History>().is_err(), "{text}");
        }
    }
}
