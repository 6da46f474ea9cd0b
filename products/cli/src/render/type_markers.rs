//! How an export marks the values that JSON and xlsx have no type for, so that an import restores them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// A blob is the object that sqlite-utils and Datasette also use.
const BLOB_START: &str = r#"{"$base64":true,"encoded":""#;
const BLOB_END: &str = r#""}"#;

pub(crate) fn blob_to_json(bytes: &[u8]) -> String {
    format!("{BLOB_START}{}{BLOB_END}", STANDARD.encode(bytes))
}

/// `json` must not have whitespace between its tokens.
pub(crate) fn blob_from_json(json: &str) -> Option<Vec<u8>> {
    let encoded = json.strip_prefix(BLOB_START)?.strip_suffix(BLOB_END)?;
    STANDARD.decode(encoded).ok()
}

// Number formats of xlsx cells. The empty literals are invisible, and distinguish these formats from those that people choose.

/// Marks an empty cell as an empty string, and a string such as `N/A` as a value.
pub(crate) const STRING_FORMAT: &str = r#"@"""#;
/// Marks an empty cell as NULL, to preserve a row without values.
pub(crate) const NULL_FORMAT: &str = r#"General"""#;
/// Marks a string as the spelling of a long integer, an infinity or a blob.
pub(crate) const LITERAL_FORMAT: &str = r#"""@"#;
/// Marks a whole number as a double.
pub(crate) const REAL_FORMAT: &str = "0.0#############";
