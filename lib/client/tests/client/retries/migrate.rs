//! The release of the write lock by a migration.

use ferrolite_client::{Error, ErrorCode};

use super::{builder, sql};
use crate::scripted::{Act, Leadership, Server, failure, rows};

/// The caller's next write must not find the database locked.
#[tokio::test]
async fn a_failed_migration_returns_after_its_rollback() {
    for failing in ["INSERT", "COMMIT"] {
        let server = Server::start(&Leadership::default(), move |_, request| {
            let response = match sql(request) {
                text if text == failing => failure(ErrorCode::CONSTRAINT, "scripted"),
                text if text.contains("sqlite_master") => rows(&[0], false),
                _ => return None,
            };
            Some(vec![Act::Answer(response)])
        })
        .await;
        let client = builder(&server).connect().await.unwrap();
        let result = client.migrate(&[("1", "INSERT")]).await;
        assert!(matches!(result, Err(Error::Migration(_))), "{result:?}");
        assert_eq!(server.sql().pop().unwrap().1, "ROLLBACK");
    }
}
