//! The rows of the users database in memory, and their recent changes, from which a spare updates its copy.

use std::collections::{BTreeMap, VecDeque};

use ferrolite_sql::ValueRef;
use ferrolite_users::{Directory, Entry, Level};
use serde::{Deserialize, Serialize};

use super::verification;

/// A spare that has missed more changes receives all rows.
const MAX_RECENT_CHANGES: usize = 4096;

/// A value of the users database, as it is sent to a spare.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Field {
    Null,
    Integer(i64),
    Text(String),
    Blob(Vec<u8>),
}

impl From<ValueRef<'_>> for Field {
    fn from(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Null => Self::Null,
            ValueRef::Integer(number) => Self::Integer(number),
            // dqlite's clients receive such a string as a blob, so it is never a valid name.
            ValueRef::Text(text) if text.contains('\0') => Self::Blob(text.into()),
            ValueRef::Text(text) => Self::Text(text.to_owned()),
            ValueRef::Blob(bytes) => Self::Blob(bytes.to_vec()),
            // No column accepts a real number, and none accepts an empty blob.
            ValueRef::Real(_) => Self::Blob(Vec::new()),
        }
    }
}

impl Field {
    fn text(&self) -> Option<String> {
        match self {
            Self::Text(text) => Some(text.clone()),
            _ => None,
        }
    }

    fn blob(&self) -> Option<&[u8]> {
        match self {
            Self::Blob(bytes) => Some(bytes),
            _ => None,
        }
    }
}

/// The name of a table and its [columns](ferrolite_users::schema::COLUMNS), padded with NULL to [`ROW_FIELDS`].
pub(super) type Row = Vec<Field>;
pub(super) const ROW_FIELDS: usize = 4;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Change {
    Removed(Row),
    Added(Row),
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Rows {
    /// How often each row occurs. A table that an administrator has rebuilt may lack its primary key.
    counts: BTreeMap<Row, usize>,
    /// The latest changes, each with the version that it was applied to.
    recent: VecDeque<(u64, Change)>,
}

impl Rows {
    pub(super) fn all(&self) -> Vec<&Row> {
        let rows = self.counts.iter();
        rows.flat_map(|(row, count)| std::iter::repeat_n(row, *count))
            .collect()
    }

    /// The changes that lead from an earlier version to these rows, if they are still known.
    pub(super) fn since(&self, version: u64) -> Option<Vec<&Change>> {
        let is_other = |(base, _): &&(u64, Change)| *base != version;
        let newest_first = self.recent.iter().rev();
        let later = newest_first.clone().take_while(is_other).count();
        let own = newest_first
            .skip(later)
            .take_while(|it| !is_other(it))
            .count();
        let changes = self.recent.range(self.recent.len() - later - own..);
        (own > 0).then(|| changes.map(|(_, change)| change).collect())
    }

    /// Applies changes to these rows, which have the version `base` unless they are new, and to their directory.
    pub(super) fn apply(
        &mut self,
        directory: &mut Directory,
        base: Option<u64>,
        changes: Vec<Change>,
    ) {
        let mut invalid = 0;
        for change in changes {
            self.recent.extend(base.map(|base| (base, change.clone())));
            match change {
                Change::Removed(row) => self.remove(directory, &row),
                Change::Added(row) => {
                    let entry = entry(&row);
                    invalid += u32::from(matches!(entry, None | Some(Entry::Unreadable)));
                    entry.into_iter().for_each(|it| directory.insert(it));
                    *self.counts.entry(row).or_default() += 1;
                }
            }
        }
        while self.recent.len() > MAX_RECENT_CHANGES {
            let oldest = self.recent.front().map(|(base, _)| *base);
            while self
                .recent
                .pop_front_if(|(base, _)| Some(*base) == oldest)
                .is_some()
            {}
        }
        self.recent.shrink_to(2 * MAX_RECENT_CHANGES);
        if invalid > 0 && verification::IS_SUPPORTED {
            log::warn!(rows = invalid; "ignoring invalid users, permissions, tokens or keys in the users database");
        }
    }

    fn remove(&mut self, directory: &mut Directory, row: &Row) {
        match self.counts.get_mut(row) {
            None => return,
            Some(1) => drop(self.counts.remove(row)),
            Some(count) => *count -= 1,
        }
        let Some(removed) = entry(row) else { return };
        directory.remove(&removed);
        let key = match removed {
            Entry::User { .. } => row.get(..2),
            Entry::Grant { .. } | Entry::Token { .. } => row.get(..3),
            Entry::Key { .. } | Entry::Unreadable => None,
        };
        let Some(key) = key else { return };
        let twins = self
            .counts
            .range(key.to_vec()..)
            .take_while(|(it, _)| it.starts_with(key));
        twins
            .filter_map(|(it, _)| entry(it))
            .for_each(|it| directory.insert(it));
    }
}

/// Interprets a row. An invalid one grants nothing.
fn entry(row: &Row) -> Option<Entry> {
    let [Field::Text(table), name, second, third] = &row[..] else {
        return None;
    };
    Some(match table.as_str() {
        "user" => name.text().map_or(Entry::Unreadable, |name| Entry::User {
            name,
            password: second.text(),
        }),
        "allowed" => Entry::Grant {
            user: name.text()?,
            database: second.text()?,
            level: Level::of_name(&third.text()?)?,
        },
        "token" => Entry::Token {
            hash: second.blob()?.try_into().ok()?,
            user: name.text()?,
            until: match third {
                Field::Null => None,
                Field::Integer(until) => Some(u64::try_from(*until).unwrap_or(0)),
                _ => return None,
            },
        },
        _ => match second.blob().and_then(verification::key) {
            Some(key) => Entry::Key {
                name: name.text().unwrap_or_default(),
                key,
            },
            None => Entry::Unreadable,
        },
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ferrolite_users::{Principal, Rights};
    use proptest::prelude::*;

    use super::Field::{Blob, Null};
    use super::*;

    fn text(text: &str) -> Field {
        Field::Text(text.to_owned())
    }

    fn directory(rows: impl IntoIterator<Item = Row>) -> Directory {
        let mut directory = Directory::default();
        Rows::default().apply(
            &mut directory,
            None,
            rows.into_iter().map(Change::Added).collect(),
        );
        directory
    }

    /// Invalid rows grant no access, and unreadable users or keys do not turn authentication off.
    #[test]
    fn rows_that_make_no_sense() {
        assert!(directory([]).is_empty());
        for (row, is_closed) in [
            ([text("user"), Null, Null, Null], true),
            (
                [text("public_key"), text("k"), Blob(vec![0; 32]), Null],
                true,
            ),
            ([text("public_key"), text("k"), text("k"), Null], true),
            // Their user was removed.
            (
                [text("allowed"), text("eve"), text("*"), text("admin")],
                false,
            ),
            ([text("token"), text("eve"), Blob(vec![1; 32]), Null], false),
            (
                [text("token"), text("eve"), Blob(b"short".into()), Null],
                false,
            ),
        ] {
            let directory = directory([row.to_vec()]);
            assert_eq!(directory.is_empty(), !is_closed, "{row:?}");
            assert_eq!(
                directory.rights(&Principal::Stranger, "shop", 0),
                Rights::default(),
                "{row:?}"
            );
        }
    }

    #[test]
    fn only_whole_versions_are_kept() {
        let (mut rows, mut directory) = (Rows::default(), Directory::default());
        let changes =
            |count| vec![Change::Added(vec![text("user"), text("ann"), Null, Null]); count];
        for (base, count) in [(1, 2), (2, MAX_RECENT_CHANGES - 2), (3, 1)] {
            rows.apply(&mut directory, Some(base), changes(count));
        }
        let counts = [1, 2, 3, 4].map(|version| rows.since(version).map(|it| it.len()));
        assert_eq!(counts, [None, Some(MAX_RECENT_CHANGES - 1), Some(1), None]);
    }

    const NAMES: [&str; 3] = ["ann", "bob", "*"];
    const DATABASES: [&str; 3] = ["shop", "sh*", "*"];

    fn any_row() -> impl Strategy<Value = Row> {
        let of = |texts: [&'static str; 3]| prop::sample::select(texts.to_vec()).prop_map(text);
        prop_oneof![
            of(NAMES).prop_map(|name| vec![text("user"), name, Null, Null]),
            (of(NAMES), of(DATABASES), of(["none", "read", "admin"]))
                .prop_map(|(user, on, level)| vec![text("allowed"), user, on, level]),
            Just(vec![text("token"), text("ann"), Blob(vec![1; 32]), Null]),
            Just(vec![text("user"), Null, Null, Null]),
        ]
    }

    fn observed(directory: &Directory) -> impl PartialEq + std::fmt::Debug + use<> {
        let holder = |name: &str| Principal::Holder {
            name: Some(name.to_owned()),
            is_node: true,
        };
        let people = NAMES
            .map(holder)
            .into_iter()
            .chain([Principal::Stranger, Principal::Token([1; 32])]);
        let rights =
            people.map(|it| ["shop", "shed", "other"].map(|name| directory.rights(&it, name, 0)));
        (directory.is_empty(), Vec::from_iter(rights))
    }

    proptest! {
        /// The directory depends only on the rows that remain, also if they have duplicates.
        #[test]
        fn changes_equal_a_new_load(steps in prop::collection::vec((any_row(), any::<bool>()), 0..60)) {
            let (mut rows, mut changed) = (Rows::default(), Directory::default());
            for (row, is_added) in steps {
                let change = if is_added { Change::Added(row) } else { Change::Removed(row) };
                rows.apply(&mut changed, Some(1), vec![change]);
                prop_assert_eq!(observed(&changed), observed(&directory(rows.all().into_iter().cloned())));
            }
        }
    }
}
