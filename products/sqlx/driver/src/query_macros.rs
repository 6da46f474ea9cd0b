//! How the query macros reach the database at compile time.

use sqlx_core::describe::Describe;
use sqlx_macros_core::database::{CachingDescribeBlocking, DatabaseExt};

use crate::Ferrolite;

impl DatabaseExt for Ferrolite {
    const DATABASE_PATH: &'static str = "sqlx::ferrolite::Ferrolite";
    const ROW_PATH: &'static str = "sqlx::ferrolite::FerroliteRow";

    fn describe_blocking(
        query: &str,
        url: &str,
        config: &sqlx_core::config::drivers::Config,
    ) -> sqlx_core::Result<Describe<Self>> {
        static CONNECTIONS: CachingDescribeBlocking<Ferrolite> = CachingDescribeBlocking::new();
        CONNECTIONS.describe(query, url, config)
    }
}
