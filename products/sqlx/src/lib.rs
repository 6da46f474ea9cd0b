//! [sqlx](https://docs.rs/sqlx) with a driver for Ferrolite in the place of SQLite's.
//!
//! The crate re-exports all of sqlx, and must be imported under that name, which the macros' code refers to:
//!
//! ```toml
//! sqlx = { package = "sqlx-ferrolite", path = "…/products/sqlx" }
//! ```
//!
//! The driver's types are in [`ferrolite`], and under the names of SQLite's driver in [`sqlite`]. The manual is `docs/sqlx.md`.

mod queries;

pub use sqlx::*;
pub use sqlx_ferrolite_driver as ferrolite;
pub use sqlx_ferrolite_driver::{Ferrolite, FerroliteConnection, FerrolitePool};

pub use self::sqlite::{Sqlite, SqliteConnection, SqliteExecutor, SqlitePool, SqliteTransaction};
#[doc(hidden)]
pub use self::{decode::Decode, types::Type};

/// The driver's types under the names that SQLite's driver has.
pub mod sqlite {
    pub use sqlx_ferrolite_driver::{
        ArgumentValue as SqliteArgumentValue, AutoVacuum as SqliteAutoVacuum, Ferrolite as Sqlite,
        FerroliteArguments as SqliteArguments, FerroliteArgumentsBuffer as SqliteArgumentsBuffer,
        FerroliteColumn as SqliteColumn, FerroliteConnectOptions as SqliteConnectOptions,
        FerroliteConnection as SqliteConnection, FerroliteError as SqliteError,
        FerroliteExecutor as SqliteExecutor, FerrolitePool as SqlitePool,
        FerrolitePoolOptions as SqlitePoolOptions, FerroliteQueryResult as SqliteQueryResult,
        FerroliteRow as SqliteRow, FerroliteStatement as SqliteStatement,
        FerroliteTransaction as SqliteTransaction,
        FerroliteTransactionManager as SqliteTransactionManager,
        FerroliteTypeInfo as SqliteTypeInfo, FerroliteValue as SqliteValue,
        FerroliteValueRef as SqliteValueRef, JournalMode as SqliteJournalMode,
        LockingMode as SqliteLockingMode, Synchronous as SqliteSynchronous,
    };
}

/// Conversions between Rust and SQL types.
pub mod types {
    pub use sqlx::types::*;
    pub use sqlx_ferrolite_driver::sqlx_core::types::Type;
    #[doc(hidden)]
    pub use sqlx_ferrolite_macros::Type;
}

/// Decoding of values.
pub mod decode {
    pub use sqlx_ferrolite_driver::sqlx_core::decode::Decode;
    #[doc(hidden)]
    pub use sqlx_ferrolite_macros::Decode;
}

/// The most common traits.
pub mod prelude {
    pub use sqlx::prelude::*;

    pub use super::{Decode, Type};
}

/// A driver that is selected at run time.
pub mod any {
    pub use sqlx::any::*;

    /// Installs the driver for `ferrolite:` URLs. To combine it with others, pass [`DRIVER`](crate::ferrolite::DRIVER) to
    /// [`install_drivers`] instead.
    ///
    /// # Panics
    /// Panics if other drivers have been installed.
    pub fn install_default_drivers() {
        static INSTALLED: std::sync::Once = std::sync::Once::new();
        INSTALLED.call_once(|| {
            let installed = install_drivers(&[sqlx_ferrolite_driver::DRIVER]);
            assert!(installed.is_ok(), "other drivers are already installed");
        });
    }
}

#[doc(hidden)]
pub use sqlx_ferrolite_macros::expand_query as __expand_query;

/// Runs the example of the manual, on the cluster that `tests/run` starts.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/sqlx.md")]
mod manual {}
