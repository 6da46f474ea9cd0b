//! Conversions between Rust types and SQL values: parameters, rows, and serde for both.

#[cfg(feature = "serde")]
mod column;
#[cfg(feature = "serde")]
mod deserialize;
#[cfg(feature = "serde")]
mod finite;
#[cfg(feature = "serde")]
mod json;
mod libraries;
mod named;
mod params;
#[cfg(feature = "serde")]
mod recognize;
mod row;
#[cfg(feature = "serde")]
mod serialize;
#[cfg(feature = "serde")]
mod structs;

pub use ferrolite_wire::convert::{IntoValue, ValueError};

#[cfg(feature = "json")]
pub use self::json::Json;
pub use self::named::Named;
pub use self::params::{IntoParams, Positional, macro_support};
pub use self::row::{FromRow, FromValue, Row};
#[cfg(feature = "serde")]
pub(crate) use self::structs::query_as;
#[cfg(feature = "serde")]
pub use self::structs::{Fields, RowStreamAs, Serde};
