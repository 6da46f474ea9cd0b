//! The values that are bound to a query.

use std::sync::Arc;

use ferrolite_client::Value;
use sqlx_core::arguments::Arguments;
use sqlx_core::encode::{Encode, IsNull};
use sqlx_core::error::BoxDynError;
use sqlx_core::types::Type;

use crate::Ferrolite;

/// The arguments of a query.
#[derive(Debug, Clone, Default)]
pub struct FerroliteArguments(pub(crate) FerroliteArgumentsBuffer);

/// What [`Encode`] writes to. An implementation for another type delegates to that of a built-in one.
#[derive(Debug, Clone, Default)]
pub struct FerroliteArgumentsBuffer(pub(crate) Vec<Value>);

/// An argument in the form of SQLite's driver.
#[derive(Debug, Clone)]
#[allow(missing_docs)]
pub enum ArgumentValue {
    Null,
    Text(Arc<String>),
    TextSlice(Arc<str>),
    Blob(Arc<Vec<u8>>),
    Double(f64),
    Int(i32),
    Int64(i64),
}

impl FerroliteArgumentsBuffer {
    /// Adds the value of an [`Encode`] implementation.
    pub fn push(&mut self, value: ArgumentValue) {
        self.0.push(match value {
            ArgumentValue::Null => Value::Null,
            ArgumentValue::Text(text) => Arc::unwrap_or_clone(text).into(),
            ArgumentValue::TextSlice(text) => (*text).into(),
            ArgumentValue::Blob(blob) => Arc::unwrap_or_clone(blob).into(),
            ArgumentValue::Double(real) => real.into(),
            ArgumentValue::Int(integer) => integer.into(),
            ArgumentValue::Int64(integer) => integer.into(),
        });
    }
}

impl Arguments for FerroliteArguments {
    type Database = Ferrolite;

    fn reserve(&mut self, additional: usize, _bytes: usize) {
        self.0.0.reserve(additional);
    }

    fn add<'t, T: Encode<'t, Ferrolite> + Type<Ferrolite>>(
        &mut self,
        value: T,
    ) -> Result<(), BoxDynError> {
        let before = self.len();
        let encoded = value.encode(&mut self.0);
        if !matches!(encoded, Ok(IsNull::No)) {
            self.0.0.truncate(before);
        }
        if encoded?.is_null() {
            self.0.0.push(Value::Null);
        }
        Ok(())
    }

    fn len(&self) -> usize {
        self.0.0.len()
    }
}
