//! Serde deserialization of a row.
//!
//! SQLite stores a boolean as an integer and a nested value as text, so a column's meaning depends on the target type.
//! Most types state what they expect. Flattened structs and tagged enums do not: serde copies the columns into a buffer
//! first, and an error then refers to no column. If a row fails, [`search_views`] therefore finds out which column each
//! error belongs to, and tries the other [views](View) of that column.

use std::cell::Cell;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use super::column::{Cause, Column, Failure, View};
use super::recognize::{TimeForm, is};
use crate::{Error, Result, Row, Value};

/// Deserializes a row.
pub(super) fn row<'de, T: Deserialize<'de>>(row: &'de Row) -> Result<T> {
    let attempt = |views: &[View]| {
        Failure::take_latest();
        T::deserialize(RowDeserializer { row, views })
    };
    let columns = row.values().len();
    let result = attempt(&[]).or_else(|_| search_views(columns, attempt));
    let result = result.map(|target| match Failure::take_latest() {
        Some(_) => search_optional(columns, attempt).unwrap_or(target),
        None => target,
    });
    result.map_err(|Failure { column, cause }| {
        let message = cause.to_string();
        let column = match (cause, column) {
            (Cause::Duplicate(name), None) => Some(name),
            (Cause::Missing(name), None) => return Error::UnknownColumn(name.to_owned()),
            (Cause::ColumnCount(expected), _) => {
                let found = columns;
                return Error::ColumnCount { expected, found };
            }
            (_, column) => column.and_then(|index| row.columns().get(index).cloned()),
        };
        Error::Deserialize { column, message }
    })
}

/// Deserializes a single value.
pub(super) fn value<'de, T: Deserialize<'de>>(value: &'de Value) -> Option<T> {
    [View::Stored, View::Decoded].into_iter().find_map(|view| {
        let column = Column {
            value,
            view,
            is_in_map: false,
        };
        T::deserialize(column).ok()
    })
}

/// Searches for views of the columns that the target accepts.
///
/// All columns begin as probes, so an error identifies the next column that the target reads, which is then revealed.
/// An error that no probe causes belongs to the column that was revealed last. A result that has seen a probe is never
/// returned.
fn search_views<T>(
    columns: usize,
    attempt: impl Fn(&[View]) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut views: Vec<View> = (0..columns).map(View::Probe).collect();
    let (mut last, mut rejected) = (None, None);
    while let Err(failure) = attempt(&views) {
        if !matches!(failure.cause, Cause::Invalid(_)) && failure.column.is_none() {
            break;
        }
        last = (failure
            .column
            .or_else(|| rejected_probe(&views, &failure, &attempt)))
        .or(last);
        let Some(view) = last.and_then(|index| views.get_mut(index)) else {
            break;
        };
        if *view == View::Stored {
            rejected = Some((last, failure.cause));
        }
        let next = view.next();
        *view = next.unwrap_or(View::Stored);
        if next.is_none() {
            break;
        }
    }
    attempt(&reveal(&views, View::Stored, None)).map_err(|mut failure| {
        if let Some((column, _)) = rejected.filter(|(_, cause)| *cause == failure.cause) {
            failure.column = failure.column.or(column);
        }
        failure
    })
}

/// Searches for views that also fill each `#[serde(flatten)] Option<T>`, which turns any error into `None`.
///
/// An untagged enum discards errors too, but does not accept a probe. Without an optional struct, the search therefore
/// has no result, so that such an enum keeps the variant that matches the stored type.
fn search_optional<T>(
    columns: usize,
    attempt: impl Fn(&[View]) -> Result<T, Failure>,
) -> Option<T> {
    let has_optional = Cell::new(false);
    let strict = |views: &[View]| {
        let target = attempt(views)?;
        let Some(discarded) = Failure::take_latest() else {
            return Ok(target);
        };
        has_optional.update(|known| known || discarded.column.is_some());
        Err(discarded)
    };
    let target = search_views(columns, strict).ok();
    target.filter(|_| has_optional.get())
}

/// Finds the probe that causes an error of the target's own, such as that of an untagged enum, which names no column.
fn rejected_probe<T>(
    views: &[View],
    failure: &Failure,
    attempt: impl Fn(&[View]) -> Result<T, Failure>,
) -> Option<usize> {
    let recurs = |view, kept| attempt(&reveal(views, view, kept)).err().as_ref() == Some(failure);
    let mut candidates = [View::Stored, View::Decoded].into_iter();
    let view = candidates.find(|view| !recurs(*view, None))?;
    (0..views.len())
        .find(|index| views.contains(&View::Probe(*index)) && recurs(view, Some(*index)))
}

/// Replaces all probes with `view`, except that of the column `kept`.
fn reveal(views: &[View], view: View, kept: Option<usize>) -> Vec<View> {
    let revealed = views.iter().map(|current| match *current {
        View::Probe(index) if Some(index) != kept => view,
        other => other,
    });
    revealed.collect()
}

#[derive(Clone, Copy)]
struct RowDeserializer<'de, 'v> {
    row: &'de Row,
    /// The view of each column. The default is [`View::Stored`].
    views: &'v [View],
}

impl<'de, 'v> RowDeserializer<'de, 'v> {
    /// Deserializes one column, and attributes any error to it.
    fn column<T>(
        self,
        index: usize,
        is_in_map: bool,
        read: impl FnOnce(Column<'de>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let value = self.row.values().get(index);
        let column = Column {
            value: value.ok_or(Cause::ColumnCount(index + 1))?,
            view: self.views.get(index).copied().unwrap_or(View::Stored),
            is_in_map,
        };
        let result = read(column);
        // Only errors about buffered columns call for other views.
        Failure::take_latest();
        result.map_err(|failure| Failure {
            column: Some(index),
            ..failure
        })
    }

    fn only_column<T>(
        self,
        read: impl FnOnce(Column<'de>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        match self.row.values() {
            [_] => self.column(0, false, read),
            _ => Err(Cause::ColumnCount(1).into()),
        }
    }

    fn columns(self, fields: Option<&'static [&'static str]>) -> Columns<'de, 'v> {
        Columns {
            row: self,
            fields,
            next: 0,
            is_in_map: Cell::new(false),
        }
    }
}

/// Defines methods that deserialize a row of one column as that column.
macro_rules! only_column {
    ($($method:ident($($name:ident: $argument:ty),*))*) => {
        $(fn $method<V: Visitor<'de>>(self, $($name: $argument,)* visitor: V) -> Result<V::Value, Failure> {
            self.only_column(|column| column.$method($($name,)* visitor))
        })*
    };
}

impl<'de> Deserializer<'de> for RowDeserializer<'de, '_> {
    type Error = Failure;

    only_column! {
        deserialize_bool() deserialize_f32() deserialize_f64() deserialize_char() deserialize_identifier()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
        deserialize_unit() deserialize_unit_struct(name: &'static str)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match TimeForm::of::<V::Value>() {
            Some(_) => self.only_column(|column| column.deserialize_any(visitor)),
            None => self.deserialize_map(visitor),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_map(self.columns(None))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        visitor.visit_map(self.columns(Some(fields)))
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        if is::<V::Value, Vec<u8>>() {
            return self.only_column(|column| column.deserialize_seq(visitor));
        }
        visitor.visit_seq(self.columns(None))
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Failure> {
        let is_array = len > 1 && matches!(self.row.values(), [Value::Blob(_)]);
        if is_array || TimeForm::of::<V::Value>().is_some() {
            return self.only_column(|column| column.deserialize_tuple(len, visitor));
        }
        if len != self.row.values().len() {
            return Err(Cause::ColumnCount(len).into());
        }
        visitor.visit_seq(self.columns(None))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Failure> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match self.row.values() {
            [Value::Null] => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Failure> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_unit()
    }
}

/// The columns of a row, as a map or as a sequence.
struct Columns<'de, 'v> {
    row: RowDeserializer<'de, 'v>,
    /// The fields of the target, if it is a struct that lists them.
    fields: Option<&'static [&'static str]>,
    next: usize,
    /// Whether the last key was read by a map instead of a struct.
    is_in_map: Cell<bool>,
}

impl<'de> MapAccess<'de> for Columns<'de, '_> {
    type Error = Failure;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Failure> {
        let names = self.row.row.columns();
        let Some(name) = names.get(self.next) else {
            return Ok(None);
        };
        let name = match self.fields {
            // A struct detects duplicates of its own fields, and ignores other columns.
            Some(fields) if fields.contains(&name.as_str()) => name.as_str(),
            // Column names ignore case in SQL.
            Some(fields) => (fields.iter().copied())
                .filter(|field| field.eq_ignore_ascii_case(name))
                .find(|field| !names.iter().any(|other| other == field))
                .unwrap_or(name),
            None if names.iter().take(self.next).any(|other| other == name) => {
                return Err(Cause::Duplicate(name.clone()).into());
            }
            None => name,
        };
        let is_in_map = &self.is_in_map;
        seed.deserialize(Key { name, is_in_map }).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Failure> {
        let index = self.next;
        self.next += 1;
        (self.row).column(index, self.is_in_map.take(), |it| seed.deserialize(it))
    }
}

impl<'de> SeqAccess<'de> for Columns<'de, '_> {
    type Error = Failure;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Failure> {
        let has_next = self.next < self.row.row.values().len();
        has_next.then(|| self.next_value_seed(seed)).transpose()
    }
}

/// The deserializer of a column's name.
struct Key<'de, 'c> {
    name: &'de str,
    is_in_map: &'c Cell<bool>,
}

impl<'de> Deserializer<'de> for Key<'de, '_> {
    type Error = Failure;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        self.is_in_map.set(true);
        visitor.visit_borrowed_str(self.name)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_borrowed_str(self.name)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum ignored_any
    }
}
