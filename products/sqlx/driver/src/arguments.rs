//! The values that are bound to a query.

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
