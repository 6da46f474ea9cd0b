//! Serde serialization of one value, and of a struct as named values.

use std::borrow::Cow;
use std::fmt::Display;

use ferrolite_wire::convert::Temporal;
use serde::ser::{self, Impossible, Serialize, Serializer};

use super::recognize::{Parts, TimeForm, displays_time, is};
use crate::{IntoValue, Value, ValueError};

/// The length of a UUID as text.
const UUID_TEXT_BYTES: usize = 36;

/// The reason why serialization stopped.
#[derive(Debug, thiserror::Error)]
enum Stop {
    /// The data has a shape that the serializer does not handle.
    #[error("expected a struct or a map with string keys")]
    Shape,
    #[error(transparent)]
    Failed(#[from] ValueError),
}

impl ser::Error for Stop {
    fn custom<T: Display>(message: T) -> Self {
        Self::Failed(ValueError::new(message))
    }
}

/// Serializes one value. Anything that is not a scalar or a sequence of bytes becomes JSON text.
pub(super) fn value<T: Serialize + ?Sized>(data: &T) -> Result<Value, ValueError> {
    convert(data, false)
}

/// Like [`value`]. In a map, a JSON string or boolean is a plain value, as when a row is read into that map.
fn convert<T: Serialize + ?Sized>(data: &T, is_in_map: bool) -> Result<Value, ValueError> {
    let scalar = |form| data.serialize(ScalarSerializer { form, is_in_map });
    let json = || super::json::print(data);
    let form = match TimeForm::of::<T>() {
        Some(TimeForm::Tuple(parts)) => Form::Time(parts),
        _ => Form::Readable,
    };
    let is_document = is::<T, serde_json::Value>() && !is_in_map;
    match scalar(form) {
        // A JSON document keeps its quotes, so that it can be parsed again.
        Ok(Value::Text(_) | Value::Boolean(_)) | Err(_) if is_document => json().map(Value::Text),
        // A UUID is text only in its human-readable form. A string is text in both forms.
        Ok(Value::Text(text)) if text.len() == UUID_TEXT_BYTES => Ok(match scalar(Form::Compact) {
            Ok(Value::Blob(bytes)) if is_uuid(&text, &bytes) => Value::Blob(bytes),
            _ => Value::Text(text),
        }),
        Ok(value) => Ok(value),
        Err(Stop::Shape) => json().map(Value::Text),
        Err(Stop::Failed(error)) => Err(error),
    }
}

/// Whether the text and the bytes are the two forms of one UUID.
fn is_uuid(text: &str, bytes: &[u8]) -> bool {
    let number = u128::from_str_radix(&text.replace('-', ""), 16);
    number.is_ok_and(|number| number.to_be_bytes() == bytes)
}

/// The fields of a struct, each with the result of its conversion.
pub(super) type FieldValues = Vec<(Cow<'static, str>, Result<Value, ValueError>)>;

/// Serializes each field of a struct or entry of a map.
pub(super) fn fields<T: Serialize + ?Sized>(data: &T) -> Result<FieldValues, ValueError> {
    let mut fields = (data.serialize(FieldsSerializer::default())).map_err(ValueError::new)?;
    fields.sort_by(|a, b| a.0.cmp(&b.0));
    fields.dedup_by(|later, first| {
        let is_duplicate = later.0 == first.0;
        if is_duplicate {
            first.1 = Err(ValueError::new("two fields have this name"));
        }
        is_duplicate
    });
    Ok(fields)
}

/// Defines serializer methods that fail with [`Stop::Shape`].
macro_rules! unsupported {
    ($($method:ident $(<$data:ident>)? ($($argument:ty),*) -> $result:ty;)*) => {
        $(fn $method $(<$data: Serialize + ?Sized>)? (self, $(_: $argument),*) -> Result<$result, Stop> {
            Err(Stop::Shape)
        })*
    };
}

/// Defines serializer methods that convert like plain parameters.
macro_rules! scalars {
    ($($method:ident($argument:ty))*) => {
        $(fn $method(self, v: $argument) -> Result<Value, Stop> {
            Ok(v.into_value()?)
        })*
    };
}

type Name = &'static str;

/// The form that a type should choose if it has several.
#[derive(Clone, Copy)]
enum Form {
    Readable,
    Compact,
    /// The compact form of a type of the crate `time`, which is a tuple.
    Time(Parts),
}

struct ScalarSerializer {
    form: Form,
    is_in_map: bool,
}

impl ScalarSerializer {
    fn new(form: Form) -> Self {
        let is_in_map = false;
        Self { form, is_in_map }
    }
}

impl Serializer for ScalarSerializer {
    type Ok = Value;
    type Error = Stop;
    type SerializeSeq = Impossible<Value, Stop>;
    type SerializeTuple = Tuple;
    type SerializeTupleStruct = Impossible<Value, Stop>;
    type SerializeTupleVariant = Impossible<Value, Stop>;
    type SerializeMap = Impossible<Value, Stop>;
    type SerializeStruct = Impossible<Value, Stop>;
    type SerializeStructVariant = Impossible<Value, Stop>;

    scalars! {
        serialize_bool(bool) serialize_f32(f32) serialize_f64(f64) serialize_str(&str) serialize_bytes(&[u8])
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
    }

    unsupported! {
        serialize_newtype_variant<T>(Name, u32, Name, &T) -> Value;
        serialize_seq(Option<usize>) -> Self::SerializeSeq;
        serialize_tuple_struct(Name, usize) -> Self::SerializeTupleStruct;
        serialize_tuple_variant(Name, u32, Name, usize) -> Self::SerializeTupleVariant;
        serialize_map(Option<usize>) -> Self::SerializeMap;
        serialize_struct(Name, usize) -> Self::SerializeStruct;
        serialize_struct_variant(Name, u32, Name, usize) -> Self::SerializeStructVariant;
    }

    fn is_human_readable(&self) -> bool {
        matches!(self.form, Form::Readable)
    }

    fn serialize_char(self, v: char) -> Result<Value, Stop> {
        Ok(Value::Text(v.into()))
    }

    fn serialize_none(self) -> Result<Value, Stop> {
        Ok(Value::Null)
    }

    fn serialize_unit(self) -> Result<Value, Stop> {
        Ok(Value::Null)
    }

    fn serialize_unit_struct(self, _: Name) -> Result<Value, Stop> {
        Ok(Value::Null)
    }

    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Result<Value, Stop> {
        Ok(variant.into())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, inner: &T) -> Result<Value, Stop> {
        Ok(convert(inner, self.is_in_map)?)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: Name,
        inner: &T,
    ) -> Result<Value, Stop> {
        Ok(convert(inner, self.is_in_map)?)
    }

    fn serialize_tuple(self, len: usize) -> Result<Tuple, Stop> {
        Ok(match self.form {
            Form::Time(parts) => Tuple::Time(parts, Vec::with_capacity(len)),
            Form::Readable | Form::Compact => Tuple::Bytes(Vec::with_capacity(len)),
        })
    }

    /// The item type decides between a blob and JSON, so that an empty sequence is stored like a longer one.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<Value, Stop> {
        if !is::<I::Item, u8>() {
            return Err(Stop::Shape);
        }
        let bytes = items.into_iter().map(|item| integer(&item));
        Ok(bytes.collect::<Result<Vec<u8>, Stop>>()?.into())
    }

    fn collect_str<T: Display + ?Sized>(self, data: &T) -> Result<Value, Stop> {
        let text = data.to_string();
        if !displays_time::<T>() {
            return Ok(Value::Text(text));
        }
        let unsupported = || format!("SQLite's date functions do not support the time {text}");
        let time = Temporal::parse(&text).ok_or_else(|| ValueError::new(unsupported()))?;
        Ok(time.into_value()?)
    }
}

fn integer<T: Serialize + ?Sized, I: TryFrom<i64>>(data: &T) -> Result<I, Stop> {
    match data.serialize(ScalarSerializer::new(Form::Compact))? {
        Value::Integer(integer) => integer.try_into().map_err(|_| Stop::Shape),
        _ => Err(Stop::Shape),
    }
}

/// The elements of a tuple or array that is stored as a scalar.
enum Tuple {
    Bytes(Vec<u8>),
    Time(Parts, Vec<i64>),
}

impl ser::SerializeTuple for Tuple {
    type Ok = Value;
    type Error = Stop;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, element: &T) -> Result<(), Stop> {
        match self {
            Self::Bytes(bytes) if is::<T, u8>() => bytes.push(integer(element)?),
            Self::Bytes(_) => return Err(Stop::Shape),
            Self::Time(_, fields) => fields.push(integer(element)?),
        }
        Ok(())
    }

    fn end(self) -> Result<Value, Stop> {
        match self {
            Self::Bytes(bytes) => Ok(bytes.into()),
            Self::Time(parts, fields) => Ok(parts.read_tuple(&fields)?.into_value()?),
        }
    }
}

#[derive(Default)]
struct FieldsSerializer {
    fields: FieldValues,
    /// The key of the map entry whose value comes next.
    key: String,
    /// Whether that entry belongs to a map. Serde also presents the fields of a flattened struct as entries.
    is_in_map: bool,
}

impl Serializer for FieldsSerializer {
    type Ok = FieldValues;
    type Error = Stop;
    type SerializeSeq = Impossible<FieldValues, Stop>;
    type SerializeTuple = Impossible<FieldValues, Stop>;
    type SerializeTupleStruct = Impossible<FieldValues, Stop>;
    type SerializeTupleVariant = Impossible<FieldValues, Stop>;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Impossible<FieldValues, Stop>;

    unsupported! {
        serialize_bool(bool) -> FieldValues;
        serialize_i8(i8) -> FieldValues;
        serialize_i16(i16) -> FieldValues;
        serialize_i32(i32) -> FieldValues;
        serialize_i64(i64) -> FieldValues;
        serialize_u8(u8) -> FieldValues;
        serialize_u16(u16) -> FieldValues;
        serialize_u32(u32) -> FieldValues;
        serialize_u64(u64) -> FieldValues;
        serialize_f32(f32) -> FieldValues;
        serialize_f64(f64) -> FieldValues;
        serialize_char(char) -> FieldValues;
        serialize_str(&str) -> FieldValues;
        serialize_bytes(&[u8]) -> FieldValues;
        serialize_none() -> FieldValues;
        serialize_unit() -> FieldValues;
        serialize_unit_struct(Name) -> FieldValues;
        serialize_unit_variant(Name, u32, Name) -> FieldValues;
        serialize_newtype_variant<T>(Name, u32, Name, &T) -> FieldValues;
        serialize_seq(Option<usize>) -> Self::SerializeSeq;
        serialize_tuple(usize) -> Self::SerializeTuple;
        serialize_tuple_struct(Name, usize) -> Self::SerializeTupleStruct;
        serialize_tuple_variant(Name, u32, Name, usize) -> Self::SerializeTupleVariant;
        serialize_struct_variant(Name, u32, Name, usize) -> Self::SerializeStructVariant;
    }

    fn serialize_some<T: Serialize + ?Sized>(self, inner: &T) -> Result<FieldValues, Stop> {
        inner.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: Name,
        inner: &T,
    ) -> Result<FieldValues, Stop> {
        inner.serialize(self)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self, Stop> {
        Ok(self)
    }

    fn serialize_struct(self, _: Name, _: usize) -> Result<Self, Stop> {
        Ok(self)
    }
}

impl ser::SerializeStruct for FieldsSerializer {
    type Ok = FieldValues;
    type Error = Stop;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, data: &T) -> Result<(), Stop> {
        self.fields.push((name.into(), value(data)));
        Ok(())
    }

    /// The skipped value is unknown, and need not be `None`, so NULL could lose data.
    fn skip_field(&mut self, name: Name) -> Result<(), Stop> {
        let skipped = ValueError::new("the field is omitted by skip_serializing_if");
        self.fields.push((name.into(), Err(skipped)));
        Ok(())
    }

    fn end(self) -> Result<FieldValues, Stop> {
        Ok(self.fields)
    }
}

impl ser::SerializeMap for FieldsSerializer {
    type Ok = FieldValues;
    type Error = Stop;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Stop> {
        let Value::Text(key) = key.serialize(ScalarSerializer::new(Form::Readable))? else {
            return Err(Stop::Shape);
        };
        self.key = key;
        // Only the name of a field is an unsized `str`.
        self.is_in_map = std::any::type_name::<T>() != "str";
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, data: &T) -> Result<(), Stop> {
        let key = std::mem::take(&mut self.key);
        self.fields
            .push((key.into(), convert(data, self.is_in_map)));
        Ok(())
    }

    fn end(self) -> Result<FieldValues, Stop> {
        Ok(self.fields)
    }
}
