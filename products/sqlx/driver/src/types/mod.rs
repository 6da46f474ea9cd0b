//! Conversions of Rust types. They store the same values as sqlx's driver for SQLite, so that its databases can be imported.

/// Implements `Type`: the type that is declared, and the others that can be decoded.
macro_rules! typed {
    ($([$($generics:tt)*] $type:ty: $own:ident $(| $other:ident)*;)*) => {$(
        impl<$($generics)*> sqlx_core::types::Type<crate::Ferrolite> for $type {
            fn type_info() -> crate::FerroliteTypeInfo {
                crate::FerroliteTypeInfo::$own
            }

            fn compatible(found: &crate::FerroliteTypeInfo) -> bool {
                matches!(found, crate::FerroliteTypeInfo::$own $(| crate::FerroliteTypeInfo::$other)*)
            }
        }
    )*};
}

/// Implements `Encode`.
macro_rules! encoded {
    ($([$($generics:tt)*] $type:ty: |$it:ident| $class:ident($content:expr);)*) => {$(
        impl<$($generics)*> sqlx_core::encode::Encode<'_, crate::Ferrolite> for $type {
            fn encode_by_ref(
                &self,
                buffer: &mut crate::FerroliteArgumentsBuffer,
            ) -> Result<sqlx_core::encode::IsNull, sqlx_core::error::BoxDynError> {
                let $it = self;
                buffer.0.push(ferrolite_client::Value::$class($content));
                Ok(sqlx_core::encode::IsNull::No)
            }
        }
    )*};
}

/// Implements `Decode`. The first generic parameter is the row's lifetime.
macro_rules! decoded {
    ($([$row:lifetime $($generics:tt)*] $type:ty: |$value:ident| $result:expr;)*) => {$(
        impl<$row $($generics)*> sqlx_core::decode::Decode<$row, crate::Ferrolite> for $type {
            fn decode($value: crate::FerroliteValueRef<$row>) -> Result<Self, sqlx_core::error::BoxDynError> {
                $result.map_err(Into::into)
            }
        }
    )*};
}

#[cfg(feature = "chrono")]
mod chrono;
mod standard;
#[cfg(feature = "time")]
mod time;
#[cfg(any(feature = "chrono", feature = "time"))]
mod timestamp;
#[cfg(feature = "uuid")]
mod uuid;
