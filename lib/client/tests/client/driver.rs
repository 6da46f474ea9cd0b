//! The driver with a server that has only dqlite's requests. `products/cli/tests/interop.rs` has a real one.

#![allow(clippy::unwrap_used)]

use ferrolite_client::driver::run::ResultPart;
use ferrolite_client::driver::{Driver, Sql};
use ferrolite_client::{Client, Error, Result, Value};
use ferrolite_wire::Request;

use crate::scripted::{Act, Leadership, Server, not_leader};

async fn driver(server: &Server) -> Driver {
    let client = Client::connect([&server.address]).await.unwrap();
    client.driver().await.unwrap()
}

async fn run(driver: &mut Driver, sql: &str) -> Result<ResultPart> {
    driver.run(&Sql::new(sql), 1, Vec::new()).await
}

/// The second PRAGMA turns foreign key actions on, and the last one refuses them again.
#[tokio::test]
async fn settings_are_restored_in_their_order() {
    let server = Server::start(&Leadership::default(), |_, _| None).await;
    let mut driver = driver(&server).await;
    let settings = [
        "PRAGMA ferrolite_foreign_key_actions = run",
        "PRAGMA foreign_keys = ON",
        "PRAGMA main.cache_size = 10",
        "PRAGMA other.cache_size = 20",
        "PRAGMA user_version = 1",
        "PRAGMA ferrolite_foreign_key_actions = refuse",
    ];
    for setting in settings {
        run(&mut driver, setting).await.unwrap();
    }
    driver.disconnect();
    run(&mut driver, "SELECT 1").await.unwrap();
    let later = server.sql().into_iter().skip(settings.len());
    assert_eq!(
        later.map(|(_, sql)| sql).collect::<Vec<_>>(),
        [settings[1], settings[2], settings[5], "SELECT 1"]
    );
}

#[tokio::test]
async fn runs_that_have_committed_are_not_repeated() {
    for fault in [not_leader(), vec![Act::Close]] {
        let fails = move |_, request: &Request| match request {
            Request::ExecSql { params, .. } if *params == [2.into()] => Some(fault.clone()),
            _ => None,
        };
        let server = Server::start(&Leadership::default(), fails).await;
        let (mut driver, sql) = (driver(&server).await, Sql::new("INSERT INTO t VALUES (?)"));
        let values = [1, 2, 3].map(Value::Integer).to_vec();
        let error = driver.run(&sql, 3, values).await.unwrap_err();
        assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error}");
        assert_eq!(server.sql().len(), 2);
    }
}

#[tokio::test]
async fn a_setup_has_no_busy_timeout() {
    let server = Server::start(&Leadership::default(), |_, _| None).await;
    let setup = "PRAGMA foreign_keys = OFF; PRAGMA busy_timeout = 5000; PRAGMA cache_size = 10";
    let builder = Client::builder()
        .servers([&server.address])
        .connection_setup(setup);
    let mut driver = builder.connect().await.unwrap().driver().await.unwrap();
    run(&mut driver, "SELECT 1").await.unwrap();
    let sent = Vec::from_iter(server.sql().into_iter().map(|(_, sql)| sql));
    assert_eq!(
        sent,
        [
            "PRAGMA foreign_keys = OFF;PRAGMA cache_size = 10",
            "SELECT 1"
        ]
    );
}
