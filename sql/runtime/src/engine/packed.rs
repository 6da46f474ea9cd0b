//! Several values as one: the arguments of an aggregate, or a
//! [request](crate::virtual_tables::request) to a virtual table.
//!
//! The value is a blob: [`MAGIC`], and for each argument a type byte, eight bytes with its number or length, and the
//! bytes of a string or blob. It is never stored.

use limbo_core::{LimboError, Value};

use crate::budget::admit_value;
use crate::value::{ValueRef, bytes};

pub const FUNCTION: &str = "ferrolite_arguments";
/// The engine's arity of an aggregate that takes any number of arguments.
pub const ANY_COUNT: i32 = -1;

/// Distinguishes the value from a single argument that is a blob.
const MAGIC: &[u8; 16] = b"\xf7\x1c\x9b\x52\xe0\x3d\xa6\x84\x0f\xc9\x71\xbe\x28\xd5\x6a\x93";
const HEADER_BYTES: usize = 9;

const NULL: u8 = 0;
const INTEGER: u8 = 1;
const REAL: u8 = 2;
const TEXT: u8 = 3;
const BLOB: u8 = 4;

pub fn pack(arguments: &[Value]) -> Result<Value, LimboError> {
    let sizes = arguments.iter().map(|it| HEADER_BYTES + bytes(it).len());
    let size = sizes.fold(MAGIC.len(), usize::saturating_add);
    admit_value(size)?;
    let mut packed = Vec::with_capacity(size);
    packed.extend_from_slice(MAGIC);
    for argument in arguments {
        let content = bytes(argument);
        let (kind, word) = match ValueRef::from(argument) {
            ValueRef::Null => (NULL, 0),
            ValueRef::Integer(integer) => (INTEGER, integer.cast_unsigned()),
            ValueRef::Real(real) => (REAL, real.to_bits()),
            ValueRef::Text(_) => (TEXT, content.len() as u64),
            ValueRef::Blob(_) => (BLOB, content.len() as u64),
        };
        packed.push(kind);
        packed.extend_from_slice(&word.to_le_bytes());
        packed.extend_from_slice(content);
    }
    Ok(Value::Blob(packed))
}

/// Returns `None` unless the value is a result of [`pack`].
pub fn unpack(value: &Value) -> Option<Vec<ValueRef<'_>>> {
    let Value::Blob(packed) = value else {
        return None;
    };
    unpack_bytes(packed)
}

/// Like [`unpack`], for the content of a blob.
pub(crate) fn unpack_bytes(packed: &[u8]) -> Option<Vec<ValueRef<'_>>> {
    let mut rest = packed.strip_prefix(MAGIC)?;
    let mut arguments = Vec::new();
    while let Some(kind) = rest.split_off_first() {
        let word = u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?);
        let mut content = || rest.split_off(..usize::try_from(word).ok()?);
        arguments.push(match *kind {
            NULL => ValueRef::Null,
            INTEGER => ValueRef::Integer(word.cast_signed()),
            REAL => ValueRef::Real(f64::from_bits(word)),
            TEXT => ValueRef::Text(str::from_utf8(content()?).ok()?),
            BLOB => ValueRef::Blob(content()?),
            _ => return None,
        });
    }
    Some(arguments)
}
