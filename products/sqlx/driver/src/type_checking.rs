//! The Rust type of each column, for the query macros and for the debug output of rows.
#![allow(
    unexpected_cfgs,
    reason = "sqlx's macro asks for the features of decimal types"
)]

#[allow(unused_imports, reason = "only the optional types need it")]
use sqlx_core as sqlx;

use crate::Ferrolite;

// The first type that fits a column is chosen.
sqlx_core::impl_type_checking!(
    Ferrolite {
        bool, i32, i64, f64, String, Vec<u8>,
        #[cfg(feature = "uuid")]
        sqlx::types::Uuid,
    },
    ParamChecking::Weak,
    feature-types: _info => None,
    datetime-types: {
        chrono: {
            sqlx::types::chrono::NaiveDate,
            sqlx::types::chrono::NaiveTime,
            sqlx::types::chrono::NaiveDateTime,
            sqlx::types::chrono::DateTime<sqlx::types::chrono::Utc> | sqlx::types::chrono::DateTime<_>,
        },
        time: {
            sqlx::types::time::OffsetDateTime,
            sqlx::types::time::PrimitiveDateTime,
            sqlx::types::time::Date,
            sqlx::types::time::Time,
        },
    },
    numeric-types: { bigdecimal: {}, rust_decimal: {}, },
);
