//! The types of columns and values.

use std::fmt;

use ferrolite_client::Value;
use serde::{Deserialize, Serialize};
use sqlx_core::type_info::TypeInfo;

/// A storage class, or a declared type that selects a Rust type in the query macros.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FerroliteTypeInfo {
    /// NULL, or an unknown type.
    #[serde(alias = "Numeric")]
    Null,
    /// A 64-bit integer.
    Integer,
    /// An integer that is declared as INT4.
    Int4,
    /// A floating-point number.
    Float,
    /// A string.
    Text,
    /// A byte string.
    Blob,
    /// An integer that is declared as BOOLEAN.
    Bool,
    /// Text that is declared as DATE.
    Date,
    /// Text that is declared as TIME.
    Time,
    /// Text or a number that is declared as DATETIME or TIMESTAMP.
    Datetime,
}

impl FerroliteTypeInfo {
    pub(crate) fn declared(name: &str) -> Self {
        let name = name.to_ascii_uppercase();
        let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
        match name.as_str() {
            "INT4" => Self::Int4,
            "BOOL" | "BOOLEAN" => Self::Bool,
            "DATE" => Self::Date,
            "TIME" => Self::Time,
            "DATETIME" | "TIMESTAMP" => Self::Datetime,
            // SQLite's rules for the affinity of a column.
            _ if has(&["INT"]) => Self::Integer,
            _ if has(&["CHAR", "CLOB", "TEXT"]) => Self::Text,
            _ if has(&["BLOB"]) => Self::Blob,
            _ if has(&["REAL", "FLOA", "DOUB"]) => Self::Float,
            _ => Self::Null,
        }
    }

    pub(crate) fn of(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Integer(_) | Value::UnixTime(_) | Value::Boolean(_) => Self::Integer,
            Value::Float(_) => Self::Float,
            Value::Text(_) | Value::Iso8601(_) => Self::Text,
            Value::Blob(_) => Self::Blob,
        }
    }
}

impl TypeInfo for FerroliteTypeInfo {
    fn is_null(&self) -> bool {
        *self == Self::Null
    }

    fn name(&self) -> &str {
        match self {
            Self::Null => "NULL",
            Self::Integer | Self::Int4 => "INTEGER",
            Self::Float => "REAL",
            Self::Text => "TEXT",
            Self::Blob => "BLOB",
            Self::Bool => "BOOLEAN",
            Self::Date => "DATE",
            Self::Time => "TIME",
            Self::Datetime => "DATETIME",
        }
    }
}

impl fmt::Display for FerroliteTypeInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
