//! Table and column filters for the change feed.

use std::sync::Arc;

use bytes::Bytes;
use ferrolite_wire::changes::{Change, ChangedRow, ChangedTable, Changes, RowChange};

use crate::sessions::failure::Failure;

/// The tables and columns that a subscriber has selected, if any. Like all SQL names, they are case-insensitive.
#[derive(Debug, Clone, Default)]
pub(crate) struct Filter {
    tables: Vec<String>,
    /// `COLUMN` of any table, or `TABLE.COLUMN`.
    columns: Vec<String>,
    /// The subscriber runs an earlier release and would treat the user name as corruption.
    without_users: bool,
    /// A cache for the most recent table: the table, its projection, and the positions of the selected columns.
    table: Option<(Arc<ChangedTable>, Arc<ChangedTable>, Vec<usize>)>,
}

impl Filter {
    pub(crate) fn new(tables: Vec<String>, columns: Vec<String>) -> Self {
        Self {
            tables,
            columns,
            without_users: false,
            table: None,
        }
    }

    /// Also removes user names, for a subscriber that cannot decode them.
    pub(crate) fn without_users(mut self) -> Self {
        self.without_users = true;
        self
    }

    /// Filters encoded changes. Returns `None` if nothing is left.
    pub(crate) fn apply(&mut self, changes: Bytes) -> Result<Option<Bytes>, Failure> {
        let wants_all = self.tables.is_empty() && self.columns.is_empty();
        if wants_all && !self.without_users {
            return Ok(Some(changes));
        }
        let mut changes = Changes::decode(&changes)?;
        if self.without_users {
            changes.user = None;
        }
        let mut wanted = Vec::with_capacity(changes.changes.len());
        for (number, change) in std::mem::take(&mut changes.changes) {
            let change = match change {
                Change::Row(row) => self.row(row).map(Change::Row),
                Change::Definition(definition) if !self.wants_table(&definition.table) => None,
                other => Some(other),
            };
            wanted.extend(change.map(|change| (number, change)));
        }
        if wanted.is_empty() {
            return Ok(None);
        }
        changes.changes = wanted;
        Ok(Some(changes.encode()?))
    }

    fn wants_table(&self, table: &str) -> bool {
        let is_it = |wanted: &String| wanted.eq_ignore_ascii_case(table);
        self.tables.is_empty() || self.tables.iter().any(is_it)
    }

    fn wants_column(&self, table: &str, column: &str) -> bool {
        self.columns.iter().any(|wanted| {
            let is_it = wanted.eq_ignore_ascii_case(column);
            is_it
                || wanted.split_once('.').is_some_and(|(of, wanted)| {
                    of.eq_ignore_ascii_case(table) && wanted.eq_ignore_ascii_case(column)
                })
        })
    }

    fn row(&mut self, row: RowChange) -> Option<RowChange> {
        if !self.wants_table(&row.table.name) {
            return None;
        }
        if self.columns.is_empty() {
            return Some(row);
        }
        let is_known = |known: &(Arc<ChangedTable>, _, _)| *known.0 == *row.table;
        if !self.table.as_ref().is_some_and(is_known) {
            let table = &row.table;
            let columns = table.columns.iter().enumerate();
            let columns = columns.filter(|(_, it)| self.wants_column(&table.name, &it.name));
            let (places, columns) = columns.map(|(place, it)| (place, it.clone())).unzip();
            let shown = ChangedTable {
                name: table.name.clone(),
                columns,
            };
            self.table = Some((Arc::clone(table), Arc::new(shown), places));
        }
        let (_, table, places) = self.table.as_ref()?;
        let chosen = |row: ChangedRow| ChangedRow {
            row_id: row.row_id,
            values: places
                .iter()
                .filter_map(|place| row.values.get(*place).cloned())
                .collect(),
        };
        let (before, after) = (row.before.map(chosen), row.after.map(chosen));
        let has_changed = before != after && !places.is_empty();
        has_changed.then(|| RowChange {
            table: Arc::clone(table),
            before,
            after,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ferrolite_wire::Value;
    use ferrolite_wire::changes::ChangedColumn;

    use super::*;

    fn update(table: &str, before: [i64; 2], after: [i64; 2]) -> Change {
        let column = |name: &str| ChangedColumn {
            name: name.to_owned(),
            ..ChangedColumn::default()
        };
        let row = |values: [i64; 2]| {
            Some(ChangedRow {
                row_id: Some(1),
                values: values.map(Value::Integer).to_vec(),
            })
        };
        Change::Row(RowChange {
            table: Arc::new(ChangedTable {
                name: table.to_owned(),
                columns: vec![column("a"), column("b")],
            }),
            before: row(before),
            after: row(after),
        })
    }

    /// Only the selected tables and columns are delivered. Change numbers are preserved, because they are positions.
    #[test]
    fn what_was_asked_for() {
        let all = Changes {
            index: 7,
            is_last: true,
            time: 0,
            user: Some("ada".into()),
            changes: vec![
                (1, update("t", [1, 1], [1, 2])),
                (2, update("t", [1, 1], [2, 1])),
                (3, update("u", [1, 1], [2, 2])),
            ],
        };
        let all = all.encode().unwrap();
        let told = |tables: &[&str], columns: &[&str]| -> Vec<(u64, usize)> {
            let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
            let mut filter = Filter::new(owned(tables), owned(columns));
            let Some(some) = filter.apply(all.clone()).unwrap() else {
                return Vec::new();
            };
            let changes = Changes::decode(&some).unwrap().changes.into_iter();
            let told = changes.map(|(number, change)| match change {
                Change::Row(row) => (number, row.after.unwrap().values.len()),
                other => panic!("{other:?}"),
            });
            told.collect()
        };
        assert_eq!(told(&[], &[]), [(1, 2), (2, 2), (3, 2)]);
        assert_eq!(told(&["T"], &[]), [(1, 2), (2, 2)]);
        assert_eq!(told(&[], &["A"]), [(2, 1), (3, 1)]);
        assert_eq!(told(&[], &["t.b", "u.a"]), [(1, 1), (3, 1)]);
        assert_eq!(told(&["u"], &["t.a"]), []);

        // A client of an earlier release receives the format of that release.
        let decoded = Changes::decode(&all).unwrap();
        let nobody = Changes {
            user: None,
            ..decoded
        };
        let mut filter = Filter::default().without_users();
        let told = filter.apply(all).unwrap().unwrap();
        assert_eq!(told, nobody.encode().unwrap());
    }
}
