//! Serde deserialization of one column.

use std::cell::Cell;
use std::fmt::Display;

use ferrolite_wire::convert::Temporal;
use serde::de::value::{BorrowedStrDeserializer, SeqDeserializer};
use serde::de::{self, Deserializer, Expected, IntoDeserializer, Unexpected, Visitor};

use super::recognize::{Parts, TimeForm, is};
use super::row::describe;
use crate::{FromValue, Value};

/// The character that stands for column 0 in a [probe](View::Probe). It begins a private use area.
const FIRST_PROBE: u32 = 0x10_0000;

thread_local! {
    /// See [`Failure::take_latest`]. Serde creates errors without access to the deserializer.
    static LATEST: Cell<Option<Failure>> = const { Cell::new(None) };
}

/// A deserialization error, with the index of its column if that is known.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{cause}")]
pub(super) struct Failure {
    pub(super) column: Option<usize>,
    pub(super) cause: Cause,
}

#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub(super) enum Cause {
    #[error("{0}")]
    Invalid(String),
    #[error("missing field `{0}`")]
    Missing(&'static str),
    #[error("several columns have this name; rename one with AS")]
    Duplicate(String),
    #[error("expected {0} columns")]
    ColumnCount(usize),
}

impl Failure {
    /// Removes and returns the latest rejection of a value other than NULL, even if the target has discarded it.
    pub(super) fn take_latest() -> Option<Self> {
        LATEST.try_with(Cell::take).ok().flatten()
    }

    fn recorded(self) -> Self {
        // This fails only while the thread exits.
        let _ = LATEST.try_with(|latest| latest.set(Some(self.clone())));
        self
    }
}

impl From<Cause> for Failure {
    fn from(cause: Cause) -> Self {
        let column = None;
        Self { column, cause }
    }
}

impl de::Error for Failure {
    fn custom<T: Display>(message: T) -> Self {
        Self::from(Cause::Invalid(message.to_string())).recorded()
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        // A visitor may pass a character on as a string.
        let probe = match found {
            Unexpected::Char(probe) => Some(probe),
            Unexpected::Str(text) => text.parse().ok(),
            _ => None,
        };
        let index = probe.and_then(|probe| u32::from(probe).checked_sub(FIRST_PROBE));
        let column = index.and_then(|index| index.try_into().ok());
        let is_null = found == Unexpected::Unit;
        // Text and blobs are omitted, because they can be large or confidential.
        let found = match found {
            Unexpected::Unit => "null".to_owned(),
            Unexpected::Signed(integer) => describe(&integer.into()),
            Unexpected::Float(_) => "float".to_owned(),
            Unexpected::Str(_) => "text".to_owned(),
            Unexpected::Bytes(_) => "blob".to_owned(),
            other => other.to_string(),
        };
        let cause = Cause::Invalid(format!("expected {expected}, found {found}"));
        let failure = Self { column, cause };
        if is_null { failure } else { failure.recorded() }
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::invalid_type(found, expected)
    }

    fn missing_field(field: &'static str) -> Self {
        Cause::Missing(field).into()
    }

    fn duplicate_field(field: &'static str) -> Self {
        Cause::Duplicate(field.to_owned()).into()
    }
}

/// How a value is presented to a target that does not state its type. See [`super::deserialize`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    /// As its storage class.
    Stored,
    /// As what that storage class can encode: a boolean, a sequence of bytes, or a JSON object or array.
    Decoded,
    /// As a time.
    Time(TimeForm),
    /// As a character that identifies the column with this index. Almost every type rejects it.
    Probe(usize),
}

impl View {
    /// Returns the view to try if the target rejects this one.
    pub(super) fn next(self) -> Option<Self> {
        const ORDER: [View; 8] = [
            View::Stored,
            View::Decoded,
            View::Time(TimeForm::Text(Parts::Instant)),
            View::Time(TimeForm::Text(Parts::DateTime)),
            View::Time(TimeForm::Tuple(Parts::Instant)),
            View::Time(TimeForm::Tuple(Parts::DateTime)),
            View::Time(TimeForm::Tuple(Parts::Date)),
            View::Time(TimeForm::Tuple(Parts::Time)),
        ];
        let position = ORDER.iter().position(|view| *view == self);
        ORDER.get(position.map_or(0, |at| at + 1)).copied()
    }
}

/// The deserializer of one value.
#[derive(Clone, Copy)]
pub(super) struct Column<'de> {
    pub(super) value: &'de Value,
    pub(super) view: View,
    /// Whether the target is an entry of a map. Text in a map of JSON values is a string, not a JSON document.
    pub(super) is_in_map: bool,
}

/// Evaluates `$call` with a deserializer for the JSON in `$text`.
macro_rules! in_json {
    ($text:expr, |$json:ident| $call:expr) => {{
        let $json = &mut serde_json::Deserializer::from_str($text);
        let parsed = $call.and_then(|parsed| $json.end().map(|()| parsed));
        parsed.map_err(|error| de::Error::custom(format_args!("invalid JSON: {error}")))
    }};
}

impl<'de> Column<'de> {
    fn text(self) -> Option<&'de str> {
        match self.value {
            Value::Text(text) | Value::Iso8601(text) => Some(text),
            _ => None,
        }
    }

    fn mismatch(self, expected: &dyn Expected) -> Failure {
        let found = describe(self.value);
        de::Error::custom(format_args!("expected {expected}, found {found}"))
    }

    fn stored<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match self.value {
            Value::Null => visitor.visit_unit(),
            Value::Integer(v) | Value::UnixTime(v) => visitor.visit_i64(*v),
            Value::Float(v) => visitor.visit_f64(*v),
            Value::Text(v) | Value::Iso8601(v) => visitor.visit_borrowed_str(v),
            Value::Blob(v) => visitor.visit_borrowed_bytes(v),
            Value::Boolean(v) => visitor.visit_bool(*v),
        }
    }

    fn decoded<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match (self.value, self.text()) {
            (Value::Boolean(_), _) => self.deserialize_i64(visitor),
            (Value::Integer(_), _) => self.deserialize_bool(visitor),
            (Value::Blob(_), _) => self.deserialize_seq(visitor),
            (_, Some(text)) if text.trim_start().starts_with(['{', '[']) => {
                in_json!(text, |json| json.deserialize_any(visitor))
            }
            _ => self.stored(visitor),
        }
    }

    fn time<V: Visitor<'de>>(self, form: TimeForm, visitor: V) -> Result<V::Value, Failure> {
        let time = Temporal::of_value(self.value);
        match form {
            TimeForm::Text(parts) => match time.map(|time| parts.to_text(time)) {
                Some(Some(text)) => visitor.visit_string(text),
                Some(None) => Err(self.mismatch(&visitor)),
                // The library may know further formats.
                None => self.stored(visitor),
            },
            TimeForm::Tuple(parts) => match time.and_then(|time| parts.to_tuple(time)) {
                Some(tuple) => SeqDeserializer::new(tuple.into_iter()).deserialize_any(visitor),
                None if self.text().is_some_and(|text| text.starts_with('[')) => {
                    self.deserialize_seq(visitor)
                }
                None => self.stored(visitor),
            },
        }
    }

    /// Visits a float. An integer must be exactly representable.
    fn float<T: FromValue + Into<f64>, V: Visitor<'de>>(
        self,
        visitor: V,
    ) -> Result<V::Value, Failure> {
        match (T::from_value(self.value.clone()), self.value) {
            (Ok(float), _) => visitor.visit_f64(float.into()),
            (Err(_), Value::Integer(_) | Value::UnixTime(_) | Value::Float(_)) => {
                Err(self.mismatch(&visitor))
            }
            (Err(_), _) => self.stored(visitor),
        }
    }
}

macro_rules! forward {
    ($target:ident: $($method:ident($($argument:ty),*))*) => {
        $(fn $method<V: Visitor<'de>>(self, $(_: $argument,)* visitor: V) -> Result<V::Value, Failure> {
            self.$target(visitor)
        })*
    };
}

impl<'de> Deserializer<'de> for Column<'de> {
    type Error = Failure;

    forward! { stored:
        deserialize_char() deserialize_bytes() deserialize_byte_buf() deserialize_identifier() deserialize_unit()
        deserialize_unit_struct(&'static str)
    }

    forward! { deserialize_i64:
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
    }

    forward! { deserialize_seq: deserialize_tuple_struct(&'static str, usize) }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        if let Some(form) = TimeForm::of::<V::Value>() {
            return self.time(form, visitor);
        }
        if is::<V::Value, serde_json::Value>() && !self.is_in_map {
            let json = super::json::parse::<serde_json::Value>(self.value);
            let visited = json.and_then(|json| json.deserialize_any(visitor));
            return visited.map_err(|error| de::Error::custom(format!("invalid JSON: {error}")));
        }
        match self.view {
            View::Stored => self.stored(visitor),
            View::Decoded => self.decoded(visitor),
            // An ordinary integer must not reach a string or a sequence as a time.
            View::Time(_) if matches!(self.value, Value::Integer(_)) => self.stored(visitor),
            View::Time(form) => self.time(form, visitor),
            View::Probe(index) => {
                let code = u32::try_from(index).ok();
                match code.and_then(|code| char::from_u32(FIRST_PROBE.checked_add(code)?)) {
                    Some(probe) => visitor.visit_char(probe),
                    None => self.stored(visitor),
                }
            }
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match self.value {
            Value::Integer(v @ (0 | 1)) => visitor.visit_bool(*v == 1),
            _ => self.stored(visitor),
        }
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match self.value {
            Value::Boolean(v) => visitor.visit_i64((*v).into()),
            _ => self.stored(visitor),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        self.float::<f32, V>(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        self.float::<f64, V>(visitor)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match TimeForm::of::<V::Value>() {
            Some(form @ TimeForm::Text(_)) => self.time(form, visitor),
            // A type of `time` asks for a string only if the field has a format of its own.
            _ => self.stored(visitor),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match self.value {
            Value::Blob(_) => Err(self.mismatch(&visitor)),
            _ => self.deserialize_str(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match self.value {
            Value::Null => visitor.visit_none(),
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

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match (self.value, self.text()) {
            (Value::Blob(bytes), _) => {
                SeqDeserializer::new(bytes.iter().copied().map(Byte)).deserialize_any(visitor)
            }
            (_, Some(text)) => in_json!(text, |json| json.deserialize_seq(visitor)),
            _ => self.stored(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Failure> {
        match TimeForm::of::<V::Value>() {
            Some(form) => self.time(form, visitor),
            None => self.deserialize_seq(visitor),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        match self.text() {
            Some(text) => in_json!(text, |json| json.deserialize_map(visitor)),
            None => self.stored(visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        match self.text() {
            Some(text) => in_json!(text, |json| json.deserialize_struct(name, fields, visitor)),
            None => self.stored(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        match self.text() {
            Some(text) if text.trim_start().starts_with('{') && !variants.contains(&text) => {
                in_json!(text, |json| json.deserialize_enum(name, variants, visitor))
            }
            Some(text) => visitor.visit_enum(BorrowedStrDeserializer::new(text)),
            None => Err(self.mismatch(&visitor)),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_unit()
    }
}

/// A byte of a blob. Wider integers reject it, so that a blob is not read as a `Vec<i64>`.
struct Byte(u8);

impl<'de> Deserializer<'de> for Byte {
    type Error = Failure;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_u8(self.0)
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        Err(de::Error::invalid_type(Unexpected::Bytes(&[]), &visitor))
    }

    forward! { deserialize_i64:
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i128() deserialize_f32() deserialize_f64()
        deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
    }

    serde::forward_to_deserialize_any! {
        u8 bool char str string bytes byte_buf option unit unit_struct newtype_struct seq tuple tuple_struct map struct
        enum identifier ignored_any
    }
}

impl IntoDeserializer<'_, Failure> for Byte {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
