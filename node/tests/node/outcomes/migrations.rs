//! Migrations that would lose rows, and rolling deployments.

use ferrolite_client::{Error, MigrationError, MigrationOptions};

use super::{Fixture, Route};

const FIRST: (&str, &str) = (
    "1",
    "CREATE TABLE customer(id INTEGER PRIMARY KEY, mail TEXT);
     CREATE TABLE invoice(customer REFERENCES Customer ON DELETE CASCADE)",
);
const ROWS: &str =
    "INSERT INTO customer SELECT value, nullif(value, 1) FROM generate_series(1, 100);
     INSERT INTO invoice SELECT id FROM customer";
const REBUILD: &str = "CREATE TABLE new(id INTEGER PRIMARY KEY, mail TEXT NOT NULL);
     INSERT INTO new SELECT * FROM customer WHERE mail NOT NULL;
     DROP TABLE customer; ALTER TABLE new RENAME TO customer";

fn reason<T: std::fmt::Debug>(result: Result<T, Error>) -> MigrationError {
    match result {
        Err(Error::Migration(error)) => *error,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_never_cascades() {
    let fixture = Fixture::start(Route::Remote).await;
    let db = fixture.client().await;
    db.migrate(&[FIRST]).await.unwrap();
    db.execute(ROWS, ()).await.unwrap();
    let advice = reason(db.migrate(&[FIRST, ("2", REBUILD)]).await).to_string();
    assert!(
        !advice.contains("foreign_keys") && !advice.contains("delete"),
        "{advice}"
    );
    for rebuild in [
        REBUILD,
        "ALTER TABLE customer RENAME TO old; CREATE TABLE customer(id INTEGER PRIMARY KEY);
         INSERT INTO customer SELECT id FROM old; DROP TABLE old",
        "CREATE TEMP TABLE copy AS SELECT * FROM customer; drop table if exists main.\"CUSTOMER\";
         CREATE TABLE customer(id INTEGER PRIMARY KEY); INSERT INTO customer SELECT id FROM copy",
    ] {
        let step = format!("PRAGMA foreign_keys = ON; {rebuild}");
        let error = reason(db.migrate(&[FIRST, ("2", &step)]).await);
        let is_refused =
            matches!(&error, MigrationError::CascadingRebuild { child, .. } if child == "invoice");
        assert!(is_refused, "{error}");
        assert_eq!(fixture.committed("invoice").await, 100);
    }

    // Without rows to lose, a step that an earlier release has applied elsewhere still runs.
    let step = format!("PRAGMA foreign_keys = ON; {REBUILD}");
    let empty = db.with_database("empty");
    assert_eq!(
        empty.migrate(&[FIRST, ("2", &step)]).await.unwrap().len(),
        2
    );

    let drop = ("2", "PRAGMA foreign_keys = ON; DROP TABLE customer");
    db.migrate(&[FIRST, drop]).await.unwrap();
    assert_eq!(fixture.committed("invoice").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_schema_is_accepted_on_request() {
    let fixture = Fixture::start(Route::Embedded).await;
    let db = fixture.client().await;
    let options = MigrationOptions::default().accept_newer_schema(true);
    let steps = [FIRST, ("2", "ALTER TABLE customer ADD name")];
    assert_eq!(db.migrate_with(&steps, options).await.unwrap(), ["1", "2"]);
    let error = reason(db.migrate(&[FIRST]).await);
    assert!(error.to_string().contains("accept_newer_schema"), "{error}");
    assert!(db.migrate_with(&[FIRST], options).await.unwrap().is_empty());
    let edited = reason(db.migrate_with(&[("1", "SELECT 1")], options).await);
    assert!(matches!(edited, MigrationError::Edited { .. }), "{edited}");
}
