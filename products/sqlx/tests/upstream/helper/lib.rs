//! Stands in for `sqlx-test`, which sqlx's tests use but which is not published.

use sqlx::{Connection, Database, Pool};

fn url() -> String {
    std::env::var("DATABASE_URL").expect("DATABASE_URL")
}

pub fn setup_if_needed() {}

pub async fn new<D: Database>() -> sqlx::Result<D::Connection> {
    D::Connection::connect(&url()).await
}

pub async fn pool<D: Database>() -> sqlx::Result<Pool<D>> {
    Pool::connect(&url()).await
}

/// Each SQL expression must decode to its value, and equal that value when it is bound.
#[macro_export]
macro_rules! test_type {
    ($name:ident<$type:ty>($db:ident, $check:literal, $($sql:literal == $value:expr),+ $(,)?)) => {
        #[sqlx_macros::test]
        async fn $name() -> anyhow::Result<()> {
            let mut db = $crate::new::<$db>().await?;
            $(
                let check = sqlx::AssertSqlSafe(format!($check, $sql));
                let row = sqlx::query(check).bind($value).bind($value).fetch_one(&mut db).await?;
                assert!(sqlx::Row::try_get::<bool, _>(&row, 0)?, "{}", $sql);
                assert_eq!(sqlx::Row::try_get::<$type, _>(&row, 1)?, $value);
                assert_eq!(sqlx::Row::try_get::<$type, _>(&row, 2)?, $value);
                let plain = sqlx::Executor::fetch_one(&mut db, concat!("SELECT ", $sql)).await?;
                assert_eq!(sqlx::Row::try_get::<$type, _>(&plain, 0)?, $value);
            )+
            Ok(())
        }
    };
    ($name:ident<$type:ty>($db:ident, $($sql:literal == $value:expr),+ $(,)?)) => {
        $crate::test_type!($name<$type>($db, "SELECT {0} IS ?, {0}, ?", $($sql == $value),+));
    };
    ($name:ident($($cases:tt)+)) => {
        $crate::test_type!($name<$name>($($cases)+));
    };
}
