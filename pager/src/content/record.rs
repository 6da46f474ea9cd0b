//! Encoding and decoding of records (section 2.1).

use crate::format::record::{columns, integer, value_at};

/// A value in a record.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Value<'a> {
    /// NULL.
    Null,
    /// An integer.
    Integer(i64),
    /// A double.
    Real(f64),
    /// A string in the database's encoding.
    Text(&'a [u8]),
    /// A blob.
    Blob(&'a [u8]),
}

/// Decodes a complete record.
///
/// # Errors
/// Returns the reason if the record is malformed.
pub fn values(record: &[u8]) -> Result<Vec<Value<'_>>, &'static str> {
    let mut values = Vec::new();
    let mut missing = false;
    columns(record, record.len() as u64, |_, serial_type, place| {
        let bytes = value_at(record, place);
        missing |= bytes.is_none();
        values.push(value(serial_type, bytes.unwrap_or_default()));
    })?;
    match missing {
        false => Ok(values),
        true => Err("a value extends past its record"),
    }
}

/// Decodes a value from its serial type and bytes.
pub(super) fn value(serial_type: u64, bytes: &[u8]) -> Value<'_> {
    match serial_type {
        7 => match bytes.first_chunk().map(|bytes| f64::from_be_bytes(*bytes)) {
            // SQLite represents NaN as NULL.
            Some(real) if !real.is_nan() => Value::Real(real),
            _ => Value::Null,
        },
        1..=9 => integer(serial_type, bytes).map_or(Value::Null, Value::Integer),
        text if text >= 13 && text % 2 == 1 => Value::Text(bytes),
        blob if blob >= 12 => Value::Blob(bytes),
        _ => Value::Null,
    }
}

/// Encodes `values` as a record and appends it to `out`.
pub fn encode(values: &[Value<'_>], out: &mut Vec<u8>) {
    let mut types = Vec::with_capacity(values.len() + 1);
    let content: usize = values
        .iter()
        .map(|value| {
            let (serial_type, len) = serial_type(value);
            put_varint(serial_type, &mut types);
            len
        })
        .sum();
    // The header length includes its own varint.
    let len = |header: u64| varint_bytes(header) as u64 + types.len() as u64;
    let header = len(len(types.len() as u64));
    out.reserve(usize::try_from(header).unwrap_or(0) + content);
    put_varint(header, out);
    out.extend_from_slice(&types);
    for value in values {
        match value {
            Value::Null => {}
            Value::Integer(integer) => {
                let (_, len) = serial_type(value);
                let bytes = integer.to_be_bytes();
                out.extend_from_slice(bytes.get(8 - len..).unwrap_or_default());
            }
            Value::Real(real) => out.extend_from_slice(&real.to_be_bytes()),
            Value::Text(bytes) | Value::Blob(bytes) => out.extend_from_slice(bytes),
        }
    }
}

/// Returns the serial type of a value and its size in bytes.
fn serial_type(value: &Value<'_>) -> (u64, usize) {
    match value {
        Value::Null => (0, 0),
        Value::Integer(0) => (8, 0),
        Value::Integer(1) => (9, 0),
        Value::Integer(integer) => {
            // One bit is the sign.
            let bits = 65 - (integer ^ (integer >> 63)).leading_zeros();
            match bits.div_ceil(8) {
                5 | 6 => (5, 6),
                7.. => (6, 8),
                bytes => (bytes.into(), bytes as usize),
            }
        }
        Value::Real(_) => (7, 8),
        Value::Text(bytes) => (bytes.len() as u64 * 2 + 13, bytes.len()),
        Value::Blob(bytes) => (bytes.len() as u64 * 2 + 12, bytes.len()),
    }
}

/// Appends a variable-length integer (section 1.6).
pub(super) fn put_varint(value: u64, out: &mut Vec<u8>) {
    if value >> 56 != 0 {
        // All eight bits of the ninth byte are data.
        for place in (0..8).rev() {
            out.push(low_byte(value >> (8 + 7 * place)) | 0x80);
        }
        out.push(low_byte(value));
        return;
    }
    for place in (1..varint_bytes(value)).rev() {
        out.push(low_byte(value >> (7 * place)) | 0x80);
    }
    out.push(low_byte(value) & 0x7f);
}

fn low_byte(value: u64) -> u8 {
    value.to_le_bytes()[0]
}

fn varint_bytes(value: u64) -> usize {
    match 64 - value.leading_zeros() {
        0 => 1,
        57.. => 9,
        bits => bits.div_ceil(7) as usize,
    }
}
