//! The binary encoding of changes. postcard encodes the fields of these types in declaration order.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    Change, ChangedColumn, ChangedRow, ChangedTable, Changes, Definition, Position, RowChange,
};
use crate::{Value, ValueRef, WireError};

#[derive(Serialize, Deserialize)]
struct StoredChanges<'a> {
    index: u64,
    is_last: bool,
    time: u64,
    /// The tables that the rows refer to.
    #[serde(borrow)]
    tables: Vec<StoredTable<'a>>,
    /// Each with its number.
    changes: Vec<(u64, StoredOperation<'a>)>,
    // The user name may follow.
}

#[derive(Serialize, Deserialize)]
struct StoredTable<'a> {
    name: &'a str,
    columns: Vec<StoredColumn<'a>>,
}

#[derive(Serialize, Deserialize)]
struct StoredColumn<'a> {
    name: &'a str,
    key: Option<u32>,
    is_generated: bool,
}

#[derive(Serialize, Deserialize)]
enum StoredOperation<'a> {
    Insert(u32, Row<'a>),
    Update(u32, Row<'a>, Row<'a>),
    Delete(u32, Row<'a>),
    Definition {
        deed: &'a str,
        kind: &'a str,
        name: &'a str,
        table: &'a str,
        statement: &'a str,
    },
    Replaced,
}

#[derive(Serialize, Deserialize)]
struct Row<'a> {
    row_id: Option<i64>,
    #[serde(borrow)]
    values: Vec<StoredValue<'a>>,
}

#[derive(Serialize, Deserialize)]
enum StoredValue<'a> {
    Null,
    Integer(i64),
    Float(f64),
    Text(&'a str),
    Blob(&'a [u8]),
}

impl<'a> From<&'a ChangedRow> for Row<'a> {
    fn from(row: &'a ChangedRow) -> Self {
        let value = |value: &'a Value| match value.as_ref() {
            ValueRef::Null => StoredValue::Null,
            ValueRef::Integer(integer) | ValueRef::UnixTime(integer) => {
                StoredValue::Integer(integer)
            }
            ValueRef::Boolean(truth) => StoredValue::Integer(truth.into()),
            ValueRef::Float(float) => StoredValue::Float(float),
            ValueRef::Text(text) | ValueRef::Iso8601(text) => StoredValue::Text(text),
            ValueRef::Blob(bytes) => StoredValue::Blob(bytes),
        };
        Self {
            row_id: row.row_id,
            values: row.values.iter().map(value).collect(),
        }
    }
}

impl From<Row<'_>> for ChangedRow {
    fn from(row: Row<'_>) -> Self {
        let value = |value| match value {
            StoredValue::Null => Value::Null,
            StoredValue::Integer(integer) => Value::Integer(integer),
            StoredValue::Float(float) => Value::Float(float),
            StoredValue::Text(text) => Value::Text(text.to_owned()),
            StoredValue::Blob(bytes) => Value::Blob(Bytes::copy_from_slice(bytes)),
        };
        Self {
            row_id: row.row_id,
            values: row.values.into_iter().map(value).collect(),
        }
    }
}

impl<'a> From<&'a ChangedTable> for StoredTable<'a> {
    fn from(table: &'a ChangedTable) -> Self {
        let columns = table.columns.iter().map(|column| StoredColumn {
            name: &column.name,
            key: column.key,
            is_generated: column.is_generated,
        });
        Self {
            name: &table.name,
            columns: columns.collect(),
        }
    }
}

impl From<StoredTable<'_>> for ChangedTable {
    fn from(table: StoredTable<'_>) -> Self {
        let columns = table.columns.into_iter().map(|column| ChangedColumn {
            name: column.name.to_owned(),
            key: column.key,
            is_generated: column.is_generated,
        });
        Self {
            name: table.name.to_owned(),
            columns: columns.collect(),
        }
    }
}

pub(super) fn encode(changes: &Changes) -> Result<Bytes, WireError> {
    let mut tables: Vec<&Arc<ChangedTable>> = Vec::new();
    let mut stored = Vec::with_capacity(changes.changes.len());
    for (number, change) in &changes.changes {
        let operation = match change {
            Change::Row(row) => {
                // Rows of a table are usually adjacent, so search from the end.
                let is_it = |known: &&Arc<ChangedTable>| {
                    Arc::ptr_eq(known, &row.table) || **known == row.table
                };
                let at = tables.iter().rposition(is_it).unwrap_or_else(|| {
                    tables.push(&row.table);
                    tables.len() - 1
                });
                let table = u32::try_from(at).map_err(|_| WireError::TooLarge)?;
                match (&row.before, &row.after) {
                    (Some(before), Some(after)) => {
                        StoredOperation::Update(table, before.into(), after.into())
                    }
                    (Some(before), None) => StoredOperation::Delete(table, before.into()),
                    (None, Some(after)) => StoredOperation::Insert(table, after.into()),
                    (None, None) => continue,
                }
            }
            Change::Definition(definition) => StoredOperation::Definition {
                deed: &definition.deed,
                kind: &definition.kind,
                name: &definition.name,
                table: &definition.table,
                statement: &definition.statement,
            },
            Change::Replaced => StoredOperation::Replaced,
        };
        stored.push((*number, operation));
    }
    let all = StoredChanges {
        index: changes.index,
        is_last: changes.is_last,
        time: changes.time,
        tables: tables.into_iter().map(|table| (&**table).into()).collect(),
        changes: stored,
    };
    let bytes = postcard::to_allocvec(&all);
    let bytes = bytes.and_then(|bytes| match &changes.user {
        Some(user) => postcard::to_extend(&**user, bytes),
        None => Ok(bytes),
    });
    Ok(bytes.map_err(|_| WireError::TooLarge)?.into())
}

pub(super) fn decode(bytes: &[u8]) -> Option<Changes> {
    let (all, rest) = postcard::take_from_bytes::<StoredChanges<'_>>(bytes).ok()?;
    let (user, rest) = match rest {
        [] => (None, rest),
        _ => {
            let (user, rest) = postcard::take_from_bytes::<&str>(rest).ok()?;
            (Some(Arc::from(user)), rest)
        }
    };
    let tables = all.tables.into_iter().map(|table| Arc::new(table.into()));
    let tables: Vec<Arc<ChangedTable>> = tables.collect();
    let mut changes = Vec::with_capacity(all.changes.len());
    for (number, operation) in all.changes {
        let row = |table: u32, before: Option<Row<'_>>, after: Option<Row<'_>>| {
            let table = tables.get(usize::try_from(table).ok()?)?;
            let fits = |row: &Row<'_>| row.values.len() == table.columns.len();
            let fit = before.iter().chain(&after).all(fits);
            fit.then(|| {
                Change::Row(RowChange {
                    table: Arc::clone(table),
                    before: before.map(ChangedRow::from),
                    after: after.map(ChangedRow::from),
                })
            })
        };
        let change = match operation {
            StoredOperation::Insert(table, after) => row(table, None, Some(after))?,
            StoredOperation::Update(table, before, after) => row(table, Some(before), Some(after))?,
            StoredOperation::Delete(table, before) => row(table, Some(before), None)?,
            StoredOperation::Definition {
                deed,
                kind,
                name,
                table,
                statement,
            } => Change::Definition(Definition {
                deed: deed.to_owned(),
                kind: kind.to_owned(),
                name: name.to_owned(),
                table: table.to_owned(),
                statement: statement.to_owned(),
            }),
            StoredOperation::Replaced => Change::Replaced,
        };
        changes.push((number, change));
    }
    let is_sound = rest.is_empty() && changes.iter().all(|(number, _)| *number != Position::ALL);
    is_sound.then_some(Changes {
        index: all.index,
        is_last: all.is_last,
        time: all.time,
        user,
        changes,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;

    /// The encoding matches `lib/wire/PROTOCOL.md`. Other releases and their journals depend on it.
    #[test]
    fn the_layout_stays() {
        let table = Arc::new(ChangedTable {
            name: "t".to_owned(),
            columns: vec![ChangedColumn {
                name: "x".to_owned(),
                key: Some(0),
                is_generated: false,
            }],
        });
        let row = |value: Value| ChangedRow {
            row_id: Some(-1),
            values: vec![value],
        };
        let mut changes = Changes {
            index: 300,
            is_last: true,
            time: 1,
            user: None,
            changes: vec![
                (
                    1,
                    Change::Row(RowChange {
                        table: Arc::clone(&table),
                        before: Some(row(Value::Integer(2))),
                        after: Some(row(Value::Text("é".to_owned()))),
                    }),
                ),
                (2, Change::Replaced),
            ],
        };
        let bytes = changes.encode().unwrap();
        let expected = [
            0xac, 2, 1, 1, // 300, true, 1
            1, 1, b't', 1, 1, b'x', 1, 0, 0, // a table of one column
            2, // changes
            1, 1, 0, 1, 1, 1, 1, 4, 1, 1, 1, 3, 2, 0xc3, 0xa9, // the update
            2, 4,
        ];
        assert_eq!(bytes[..], expected);
        assert_eq!(Changes::decode(&bytes), Ok(changes.clone()));
        for end in 0..bytes.len() {
            assert_eq!(Changes::decode(&bytes[..end]), Err(WireError::Changes));
        }
        // The user name comes last.
        changes.user = Some("adé".into());
        let named = changes.encode().unwrap();
        let expected = [&expected[..], &[4, b'a', b'd', 0xc3, 0xa9]].concat();
        assert_eq!(named[..], expected);
        assert_eq!(Changes::decode(&named), Ok(changes));
        for end in bytes.len() + 1..named.len() {
            assert_eq!(Changes::decode(&named[..end]), Err(WireError::Changes));
        }
        let longer = [&named[..], &[0]].concat();
        assert_eq!(Changes::decode(&longer), Err(WireError::Changes));
    }
}
