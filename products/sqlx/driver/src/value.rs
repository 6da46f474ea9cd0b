//! Values of a result, and their conversions between storage classes.
//!
//! sqlx checks the storage class before it decodes, except for NULL and in the query macros. The conversions then are SQLite's.

use std::borrow::Cow;

use ferrolite_client::Value;
use sqlx_core::encode::Encode;
use sqlx_core::error::BoxDynError;

use crate::{Ferrolite, FerroliteArgumentsBuffer, FerroliteTypeInfo};

/// A value that is independent of its row.
#[derive(Debug, Clone)]
pub struct FerroliteValue {
    value: Value,
    declared: FerroliteTypeInfo,
}

/// A value of a row.
#[derive(Debug, Clone, Copy)]
pub struct FerroliteValueRef<'r> {
    pub(crate) value: &'r Value,
    pub(crate) declared: FerroliteTypeInfo,
}

impl<'r> FerroliteValueRef<'r> {
    #[allow(clippy::cast_possible_truncation, reason = "as in SQLite's CAST")]
    pub(crate) fn integer(self) -> Result<i64, BoxDynError> {
        Ok(match self.value {
            Value::Integer(integer) => *integer,
            Value::Float(real) => *real as i64,
            _ => leading_number(self.str()?, "").unwrap_or(0),
        })
    }

    pub(crate) fn real(self) -> Result<f64, BoxDynError> {
        Ok(match self.value {
            Value::Integer(integer) => *integer as f64,
            Value::Float(real) => *real,
            _ => leading_number(self.str()?, ".eE").unwrap_or(0.0),
        })
    }

    /// The content of a string or a blob.
    pub(crate) fn bytes(self) -> Result<&'r [u8], BoxDynError> {
        match self.value {
            Value::Null => Ok(&[]),
            Value::Text(text) => Ok(text.as_bytes()),
            Value::Blob(blob) => Ok(blob),
            _ => Err("a number cannot be borrowed as text or as a blob".into()),
        }
    }

    pub(crate) fn str(self) -> Result<&'r str, BoxDynError> {
        match self.value {
            Value::Text(text) => Ok(text),
            _ => Ok(std::str::from_utf8(self.bytes()?)?),
        }
    }

    /// Like [`str`](Self::str), and also converts numbers.
    pub(crate) fn text(self) -> Result<Cow<'r, str>, BoxDynError> {
        Ok(match self.value {
            Value::Integer(integer) => integer.to_string().into(),
            Value::Float(real) => ferrolite_sql_text::literal::format_real(*real).into(),
            _ => self.str()?.into(),
        })
    }

    /// Returns the variant that is stored as this value. For the derive macros.
    #[doc(hidden)]
    pub fn decode_variant<'q, T: Encode<'q, Ferrolite>>(
        self,
        variants: impl IntoIterator<Item = T>,
    ) -> Result<T, BoxDynError> {
        let (text, mut encoded) = (self.text()?, FerroliteArgumentsBuffer::default());
        for variant in variants {
            let _ = variant.encode_by_ref(&mut encoded)?;
            if matches!(encoded.0.pop(), Some(Value::Text(name)) if name == text) {
                return Ok(variant);
            }
        }
        Err(format!(
            "invalid value {text:?} for the enum {}",
            std::any::type_name::<T>()
        )
        .into())
    }
}

/// Parses the longest prefix that is a number. `symbols` may occur in it besides digits and signs.
fn leading_number<T: std::str::FromStr>(text: &str, symbols: &str) -> Option<T> {
    /// No number needs more characters.
    const MAX_LENGTH: usize = 400;
    let text = text.trim_start();
    let is_part = |it: &char| it.is_ascii_digit() || "+-".contains(*it) || symbols.contains(*it);
    let length = text.chars().take(MAX_LENGTH).take_while(is_part).count();
    (1..=length)
        .rev()
        .find_map(|end| text.get(..end)?.parse().ok())
}

impl<'r> sqlx_core::value::ValueRef<'r> for FerroliteValueRef<'r> {
    type Database = Ferrolite;

    fn to_owned(&self) -> FerroliteValue {
        FerroliteValue {
            value: self.value.clone(),
            declared: self.declared,
        }
    }

    fn type_info(&self) -> Cow<'_, FerroliteTypeInfo> {
        Cow::Owned(match self.value {
            Value::Null => self.declared,
            other => FerroliteTypeInfo::of(other),
        })
    }

    fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }
}

impl sqlx_core::value::Value for FerroliteValue {
    type Database = Ferrolite;

    fn as_ref(&self) -> FerroliteValueRef<'_> {
        FerroliteValueRef {
            value: &self.value,
            declared: self.declared,
        }
    }

    fn type_info(&self) -> Cow<'_, FerroliteTypeInfo> {
        Cow::Owned(*sqlx_core::value::ValueRef::type_info(&self.as_ref()))
    }

    fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }
}
