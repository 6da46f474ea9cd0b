//! Hashes and Base64.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig, STANDARD};
use ferrolite_sql_runtime::budget::admit_value;
use limbo_core::{Connection, Value};
use sha2::Digest;

use super::{content, invalid};
use crate::arguments::{Arguments, Result, account};

/// The input between two checks for an interrupt.
const STEP_BYTES: usize = 64 << 10;
/// The input for a line of 72 characters, as SQLite's `base64()` writes them.
const LINE_BYTES: usize = 54;

const DECODER: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The digest of a string or blob, in lowercase hexadecimal digits.
pub(super) fn hash<D: Digest>(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let Some(input) = content(arguments.get(0)) else {
        return Ok(Value::Null);
    };
    let mut digest = D::new();
    for part in input.chunks(STEP_BYTES) {
        account(part.len())?;
        digest.update(part);
    }
    let mut digits = String::new();
    for byte in digest.finalize() {
        let _ = write!(digits, "{byte:02x}");
    }
    Ok(Value::build_text(digits))
}

fn encoded_bytes(input: &[u8]) -> usize {
    input.len().div_ceil(3).saturating_mul(4)
}

pub(super) fn base64_encode(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let Some(input) = content(arguments.get(0)) else {
        return Ok(Value::Null);
    };
    admit_value(encoded_bytes(&input))?;
    Ok(Value::build_text(STANDARD.encode(input)))
}

/// Ignores whitespace and missing padding.
pub(super) fn base64_decode(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let Some(input) = content(arguments.get(0)) else {
        return Ok(Value::Null);
    };
    admit_value(input.len())?;
    let mut digits = input.into_owned();
    digits.retain(|byte| !byte.is_ascii_whitespace());
    admit_value(digits.len() / 4 * 3)?;
    let decoded = DECODER.decode(digits);
    let decoded = decoded.map_err(|_| invalid("the argument is not valid Base64"))?;
    Ok(Value::Blob(decoded))
}

/// The function of SQLite's shell, which encodes a blob in lines and decodes a string.
pub(super) fn base64(connection: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let blob = match arguments.get(0) {
        Value::Blob(blob) => blob,
        Value::Numeric(_) => return Err(invalid("the argument must be a blob or a string")),
        Value::Text(_) | Value::Null => return base64_decode(connection, arguments),
    };
    let size = encoded_bytes(blob).saturating_add(blob.len().div_ceil(LINE_BYTES));
    admit_value(size)?;
    let mut lines = String::with_capacity(size);
    for line in blob.chunks(LINE_BYTES) {
        STANDARD.encode_string(line, &mut lines);
        lines.push('\n');
    }
    Ok(Value::build_text(lines))
}
