//! Encodes values by the declared type of their column, as rqlite and the Go SQLite driver do.
//!
//! Unlike there, a value is converted only if the result still denotes it. Any other is sent as it is stored.

use base64::engine::general_purpose::STANDARD;
use ferrolite_sql_text::literal;
use ferrolite_wire::{Value, ValueRef};

use super::timestamps;
use crate::json::{self, Long};

/// How the values of a column are encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueFormat {
    Boolean,
    Time,
    /// Blobs of valid UTF-8 are encoded as strings.
    Text,
    /// Whole numbers need no fraction.
    Real,
    /// The reported type is that of the first row's value, and says nothing about a blob.
    Untyped,
    Plain,
}

impl ValueFormat {
    /// The format for a declared type, given in lowercase.
    pub(super) fn of(declared: &str) -> Self {
        const TEXTS: [&str; 6] = [
            "varchar",
            "varying character",
            "nchar",
            "native character",
            "nvarchar",
            "clob",
        ];
        match declared {
            "boolean" => Self::Boolean,
            "date" | "datetime" | "timestamp" => Self::Time,
            "" => Self::Untyped,
            "text" | "json" => Self::Text,
            _ if TEXTS.iter().any(|text| declared.starts_with(text)) => Self::Text,
            _ if ["real", "floa", "doub"]
                .iter()
                .any(|it| declared.starts_with(it)) =>
            {
                Self::Real
            }
            _ => Self::Plain,
        }
    }

    /// The format of a column whose first row has this value.
    pub(super) fn starting_with(self, first: &Value) -> Self {
        match (self, first) {
            (Self::Untyped, Value::Blob(_) | Value::Float(_)) => Self::of(type_of(first)),
            _ => self,
        }
    }

    /// Clients decode Base64 by the reported type. If that is no blob's, only an array cannot be mistaken for text.
    fn blob(self, bytes: &[u8], as_array: bool) -> Long<'_> {
        match self {
            _ if as_array => Long::Bytes(bytes),
            Self::Text => str::from_utf8(bytes).map_or(Long::Bytes(bytes), Long::Text),
            Self::Untyped => Long::Bytes(bytes),
            _ => Long::Base64(&STANDARD, bytes),
        }
    }

    /// Returns a value that is too long to [write](Self::write) at once.
    pub(super) fn long(self, value: &Value, bytes_as_array: bool) -> Option<Long<'_>> {
        match value.as_ref() {
            short if !Long::is_needed(short.content_len()) => None,
            ValueRef::Text(text) | ValueRef::Iso8601(text) => Some(Long::Text(text)),
            ValueRef::Blob(bytes) => Some(self.blob(bytes, bytes_as_array)),
            _ => None,
        }
    }

    pub(super) fn write(self, out: &mut String, value: &Value, bytes_as_array: bool) {
        if self == Self::Time
            && let Some(time) = timestamps::of_value(value)
        {
            return json::text(out, &time);
        }
        match value.as_ref() {
            ValueRef::Null => out.push_str("null"),
            ValueRef::Integer(truth @ (0 | 1)) if self == Self::Boolean => {
                json::number(out, truth == 1)
            }
            ValueRef::Integer(integer) | ValueRef::UnixTime(integer) => {
                literal::push_integer(out, integer)
            }
            ValueRef::Boolean(truth) => json::number(out, truth),
            ValueRef::Float(float) if self != Self::Real && float.fract() == 0.0 => {
                json::number(out, format_args!("{float:?}"));
            }
            ValueRef::Float(float) => json::float(out, float),
            ValueRef::Text(text) | ValueRef::Iso8601(text) => json::text(out, text),
            ValueRef::Blob(bytes) => match self.blob(bytes, bytes_as_array) {
                Long::Text(text) => json::text(out, text),
                Long::Base64(alphabet, bytes) => json::base64(out, alphabet, bytes),
                Long::Bytes(bytes) => {
                    out.push('[');
                    json::list(out, bytes, json::number);
                    out.push(']');
                }
            },
        }
    }
}

/// The type name of a value, for a column without a declared type.
pub(super) fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "",
        Value::Integer(_) | Value::UnixTime(_) | Value::Boolean(_) => "integer",
        Value::Float(_) => "real",
        Value::Text(_) | Value::Iso8601(_) => "text",
        Value::Blob(_) => "blob",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format(declared: &str, value: Value) -> String {
        let mut out = String::new();
        ValueFormat::of(declared).write(&mut out, &value, false);
        out
    }

    /// Booleans, timestamps, and blobs in text columns follow the declared type.
    #[test]
    fn by_declared_type() {
        let blob = || Value::Blob("hi".into());
        for (declared, value, expected) in [
            ("boolean", Value::Integer(1), "true"),
            ("boolean", Value::Integer(0), "false"),
            ("boolean", Value::Integer(-1), "-1"),
            ("date", Value::Text("soon".into()), "\"soon\""),
            ("boolean", Value::Text("x".into()), "\"x\""),
            ("datetime", Value::Integer(0), "\"1970-01-01T00:00:00Z\""),
            (
                "date",
                Value::Text("2004-02-14".into()),
                "\"2004-02-14T00:00:00Z\"",
            ),
            ("timestamp", Value::Null, "null"),
            ("blob", blob(), "\"aGk=\""),
            ("integer", blob(), "\"aGk=\""),
            ("varchar(30)", blob(), "\"hi\""),
            ("text", b"\xff".into(), "[255]"),
            ("", blob(), "[104,105]"),
            ("", Value::Float(1.0), "1.0"),
            ("integer", Value::Integer(i64::MIN), "-9223372036854775808"),
            ("real", Value::Float(1.0), "1"),
        ] {
            assert_eq!(format(declared, value), expected, "{declared}");
        }
        let mut out = String::new();
        ValueFormat::Plain.write(&mut out, &blob(), true);
        assert_eq!(out, "[104,105]");
    }
}
