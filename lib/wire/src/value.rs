//! Values of parameters and rows.
//!
//! SQLite has five storage classes. The protocol adds three types for columns declared as a time or a boolean, so that
//! clients can return native types. These affect only presentation: a bound boolean is stored as an integer, and a
//! bound ISO-8601 time as text.
//!
//! [`Value`] owns its data and [`ValueRef`] borrows it. Blobs are [`Bytes`], so decoding shares the received message's
//! memory instead of copying large blobs.

use bytes::{Bytes, BytesMut};

use crate::WireError;
use crate::field::{Reader, contains_nul, put_blob, put_text, put_u64};

/// The type codes of values in tuples.
pub(crate) mod kind {
    pub(crate) const INTEGER: u8 = 1;
    pub(crate) const FLOAT: u8 = 2;
    pub(crate) const TEXT: u8 = 3;
    pub(crate) const BLOB: u8 = 4;
    pub(crate) const NULL: u8 = 5;
    pub(crate) const UNIX_TIME: u8 = 9;
    pub(crate) const ISO8601: u8 = 10;
    pub(crate) const BOOLEAN: u8 = 11;
    /// Text that contains a NUL, in the layout of a blob. dqlite lacks this type.
    pub(crate) const COUNTED_TEXT: u8 = 12;
}

/// An owned value.
///
/// Two values are equal if both type and content are equal: `Integer(1)` equals neither `Float(1.0)` nor
/// `Boolean(true)`. NaN equals nothing.
#[derive(Debug, Clone, PartialEq, Default)]
pub enum Value {
    /// SQL NULL.
    #[default]
    Null,
    /// A 64-bit integer.
    Integer(i64),
    /// A double. Its bits are transmitted unchanged, including NaN and infinities.
    Float(f64),
    /// A string.
    Text(String),
    /// A blob.
    Blob(Bytes),
    /// A time in seconds since the Unix epoch, from an integer in a column declared as a time.
    UnixTime(i64),
    /// An ISO-8601 time, from text in a column declared as a time.
    Iso8601(String),
    /// A boolean, from 0 or 1 in a column declared BOOLEAN.
    Boolean(bool),
}

/// A borrowed value. Encoders take it so that the engine's rows are not copied before encoding.
// Receipts in the log depend on the order of the variants.
#[derive(Debug, Clone, Copy, PartialEq, serde::Serialize, serde::Deserialize)]
pub enum ValueRef<'a> {
    /// SQL NULL.
    Null,
    /// A 64-bit integer.
    Integer(i64),
    /// A double.
    Float(f64),
    /// A string.
    Text(&'a str),
    /// A blob.
    Blob(&'a [u8]),
    /// A time in seconds since the Unix epoch.
    UnixTime(i64),
    /// A time as ISO-8601 text.
    Iso8601(&'a str),
    /// A boolean.
    Boolean(bool),
}

impl Value {
    /// Borrows the value.
    pub fn as_ref(&self) -> ValueRef<'_> {
        match self {
            Self::Null => ValueRef::Null,
            Self::Integer(v) => ValueRef::Integer(*v),
            Self::Float(v) => ValueRef::Float(*v),
            Self::Text(v) => ValueRef::Text(v),
            Self::Blob(v) => ValueRef::Blob(v),
            Self::UnixTime(v) => ValueRef::UnixTime(*v),
            Self::Iso8601(v) => ValueRef::Iso8601(v),
            Self::Boolean(v) => ValueRef::Boolean(*v),
        }
    }

    /// Whether this is NULL.
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Returns the type's name in lower case, for error messages.
    pub fn type_name(&self) -> &'static str {
        self.as_ref().type_name()
    }

    pub(crate) fn decode(code: u8, reader: &mut Reader) -> Result<Self, WireError> {
        Ok(match code {
            kind::INTEGER => Self::Integer(reader.i64("an integer")?),
            kind::FLOAT => Self::Float(f64::from_bits(reader.u64("a float")?)),
            kind::TEXT => Self::Text(reader.whole_text()?),
            kind::BLOB => Self::Blob(reader.blob()?),
            kind::NULL => {
                reader.u64("a null")?;
                Self::Null
            }
            kind::UNIX_TIME => Self::UnixTime(reader.i64("a time")?),
            kind::ISO8601 => Self::Iso8601(reader.whole_text()?),
            kind::BOOLEAN => Self::Boolean(reader.u64("a boolean")? != 0),
            kind::COUNTED_TEXT => Self::Text(reader.counted_text()?),
            other => return Err(WireError::UnknownValueType(other)),
        })
    }

    /// Like `decode`, but for result rows. SQLite allows any bytes in text, and one such cell must not fail the whole
    /// result, so invalid UTF-8 is decoded as a blob.
    pub(crate) fn decode_cell(code: u8, reader: &mut Reader) -> Result<Self, WireError> {
        match code {
            kind::TEXT | kind::ISO8601 => {}
            // dqlite sends any integer of a BOOLEAN column with this type.
            kind::BOOLEAN => {
                return Ok(match reader.i64("a boolean")? {
                    truth @ (0 | 1) => Self::Boolean(truth == 1),
                    other => Self::Integer(other),
                });
            }
            _ => return Self::decode(code, reader),
        }
        let bytes = reader.text_bytes()?;
        Ok(match std::str::from_utf8(&bytes) {
            Ok(text) if code == kind::TEXT => Self::Text(text.to_owned()),
            Ok(text) => Self::Iso8601(text.to_owned()),
            Err(_) => Self::Blob(bytes),
        })
    }
}

/// The encoded form of a value, without its type.
pub(crate) enum Content<'a> {
    Word(u64),
    /// Followed by a NUL.
    Text(&'a str),
    /// Preceded by its length.
    Blob(&'a [u8]),
}

impl<'a> ValueRef<'a> {
    /// Converts to an owned value.
    pub fn to_owned(self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Integer(v) => Value::Integer(v),
            Self::Float(v) => Value::Float(v),
            Self::Text(v) => Value::Text(v.into()),
            Self::Blob(v) => Value::Blob(Bytes::copy_from_slice(v)),
            Self::UnixTime(v) => Value::UnixTime(v),
            Self::Iso8601(v) => Value::Iso8601(v.into()),
            Self::Boolean(v) => Value::Boolean(v),
        }
    }

    /// Returns the length of a string or blob in bytes, or 0 for other types.
    pub fn content_len(self) -> usize {
        match self.content() {
            Content::Word(_) => 0,
            Content::Text(text) => text.len(),
            Content::Blob(blob) => blob.len(),
        }
    }

    /// Returns the type's name in lower case, for error messages.
    pub fn type_name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Integer(_) => "integer",
            Self::Float(_) => "float",
            Self::Text(_) => "text",
            Self::Blob(_) => "blob",
            Self::UnixTime(_) => "unix time",
            Self::Iso8601(_) => "ISO-8601 time",
            Self::Boolean(_) => "boolean",
        }
    }

    pub(crate) fn kind(self) -> u8 {
        match self {
            Self::Null => kind::NULL,
            Self::Integer(_) => kind::INTEGER,
            Self::Float(_) => kind::FLOAT,
            Self::Text(_) => kind::TEXT,
            Self::Blob(_) => kind::BLOB,
            Self::UnixTime(_) => kind::UNIX_TIME,
            Self::Iso8601(_) => kind::ISO8601,
            Self::Boolean(_) => kind::BOOLEAN,
        }
    }

    /// Returns the value's type in a row. Text that contains a NUL has the type `nul_text`.
    pub(crate) fn cell_kind(self, nul_text: u8) -> u8 {
        match self {
            Self::Text(text) | Self::Iso8601(text) if contains_nul(text) => nul_text,
            other => other.kind(),
        }
    }

    /// Returns the value in its layout. Text that contains a NUL has that of a blob, because the text encoding would
    /// truncate it.
    pub(crate) fn as_cell(self) -> Self {
        match self {
            Self::Text(text) | Self::Iso8601(text) if contains_nul(text) => {
                Self::Blob(text.as_bytes())
            }
            other => other,
        }
    }

    /// Returns the encoded length of the value in bytes.
    pub(crate) fn encoded_len(self) -> usize {
        let padded = |len: usize| len + crate::field::padding(len);
        match self {
            Self::Text(text) | Self::Iso8601(text) => padded(text.len() + 1),
            Self::Blob(blob) => 8 + padded(blob.len()),
            _ => 8,
        }
    }

    pub(crate) fn content(self) -> Content<'a> {
        match self {
            Self::Null => Content::Word(0),
            Self::Integer(v) | Self::UnixTime(v) => Content::Word(v.cast_unsigned()),
            Self::Float(v) => Content::Word(v.to_bits()),
            Self::Text(v) | Self::Iso8601(v) => Content::Text(v),
            Self::Blob(v) => Content::Blob(v),
            Self::Boolean(v) => Content::Word(u64::from(v)),
        }
    }

    pub(crate) fn encode(self, out: &mut BytesMut) -> Result<(), WireError> {
        match self.content() {
            Content::Word(word) => put_u64(out, word),
            Content::Text(text) => put_text(out, text)?,
            Content::Blob(blob) => put_blob(out, blob),
        }
        Ok(())
    }
}

macro_rules! value_from {
    ($($source:ty => |$v:ident| $value:expr;)*) => {
        $(impl From<$source> for Value {
            fn from($v: $source) -> Self {
                $value
            }
        })*
    };
}

value_from! {
    i64 => |v| Value::Integer(v);
    i32 => |v| Value::Integer(v.into());
    i16 => |v| Value::Integer(v.into());
    i8 => |v| Value::Integer(v.into());
    u32 => |v| Value::Integer(v.into());
    u16 => |v| Value::Integer(v.into());
    u8 => |v| Value::Integer(v.into());
    f64 => |v| Value::Float(v);
    f32 => |v| Value::Float(v.into());
    bool => |v| Value::Boolean(v);
    String => |v| Value::Text(v);
    &str => |v| Value::Text(v.to_owned());
    &String => |v| Value::Text(v.clone());
    Vec<u8> => |v| Value::Blob(v.into());
    &[u8] => |v| Value::Blob(Bytes::copy_from_slice(v));
    Bytes => |v| Value::Blob(v);
    () => |_v| Value::Null;
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl<const N: usize> From<&[u8; N]> for Value {
    fn from(value: &[u8; N]) -> Self {
        Self::Blob(Bytes::copy_from_slice(value))
    }
}

impl<'a> From<&'a Value> for ValueRef<'a> {
    fn from(value: &'a Value) -> Self {
        value.as_ref()
    }
}
