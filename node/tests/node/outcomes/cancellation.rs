//! Drops the future of every public async method at each of its await points. No lock may be left, and the next write
//! must commit.

use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrolite_client::driver::{Driver, Sql};
use ferrolite_client::users::{Key, Level, NewUser, rqlite};
use ferrolite_client::{
    Batch, ChangesOptions, Client, ConversionOptions, Error, ImportOptions, Lease,
    MigrationOptions, Result, Role, Session, Staleness, Transaction, TransactionMode,
};

use super::await_points::{Point, cancel_at, points};
use super::{Fixture, NEVER, Route, on_each_route};
use crate::support::repetitions;

/// Each of these leaves the sum of `ledger` at zero, unless it is torn apart.
const PAIR: &str = "INSERT INTO ledger VALUES (1), (-1)";
const RETURNING: &str = "INSERT INTO ledger VALUES (1), (-1) RETURNING amount";
const SCRIPT: &str =
    "BEGIN IMMEDIATE; INSERT INTO ledger VALUES (1); INSERT INTO ledger VALUES (-1); COMMIT";
const DEBIT: &str = "INSERT INTO ledger VALUES (-1)";
const CREDIT: &str = "INSERT INTO ledger VALUES (1)";
/// A result of several batches.
const ROWS: &str = "SELECT value, zeroblob(3000) FROM generate_series(1, 4)";
const ONE: &str = "SELECT count(*) FROM ledger";

type Wide = (i64, Vec<u8>);
type Call<'a> = Pin<Box<dyn Future<Output = Result<()>> + 'a>>;
type Case<T> = (&'static str, for<'a> fn(&'a mut T) -> Call<'a>);

/// Lists calls on a handle. Their futures are boxed, so that the test is compiled once for each type of handle.
macro_rules! cases {
    ($handle:ident: $type:ty; $($call:expr;)*) => {{
        let cases: Vec<Case<$type>> = vec![$((stringify!($call), |$handle| Box::pin(async move {
            let _ = $call;
            Ok(())
        }))),*];
        cases
    }};
}

/// Runs `attempt` at each point, until its future completes. It must then succeed.
async fn at_each_point(
    name: &str,
    mut attempt: impl AsyncFnMut(Point, &str) -> Option<Result<()>>,
) {
    for point in points().step_by(repetitions(3, 1)) {
        if let Some(result) = attempt(point, &format!("{name} at {point:?}")).await {
            return result.expect(name);
        }
    }
    panic!("{name} does not complete");
}

async fn create_ledger(fixture: &Fixture) {
    let create = "CREATE TABLE ledger(amount)";
    fixture.observer.execute(create, ()).await.unwrap();
}

async fn check_ledger(fixture: &Fixture, context: &str) {
    let sum = fixture
        .observer
        .query_one::<f64>("SELECT total(amount) FROM ledger", ());
    assert_eq!(sum.await.unwrap(), 0.0, "{context}");
}

/// Cancels calls on a client whose pool is empty, or has a connection.
async fn cancel_on_clients(fixture: &Fixture, cases: Vec<Case<Client>>) {
    let builder = fixture
        .builder()
        .connection_setup("PRAGMA cache_size = 100");
    let mut warm = builder.connect().await.unwrap();
    for (name, call) in cases {
        for is_cold in [true, false] {
            at_each_point(name, async |point, context| {
                let mut cold = warm.with_database("app");
                let db = if is_cold { &mut cold } else { &mut warm };
                let result = cancel_at(point, call(db)).await;
                fixture.check_client(db, context).await;
                check_ledger(fixture, context).await;
                result
            })
            .await;
        }
    }
}

async fn transfer(transaction: &mut Transaction<'_>) -> Result<()> {
    transaction.execute(DEBIT, ()).await?;
    transaction.query::<Wide>(ROWS, ()).await?;
    transaction.execute_prepared(CREDIT, ()).await.map(drop)
}

async fn commit_transfer(mut transaction: Transaction<'_>) -> Result<()> {
    transfer(&mut transaction).await?;
    transaction.commit().await
}

fn batch_of(statements: &[&str]) -> Result<Batch> {
    let mut batch = Batch::new();
    statements
        .iter()
        .try_for_each(|sql| batch.add(sql, ()).map(drop))?;
    Ok(batch)
}

async fn commit_reads(mut transaction: Transaction<'_>) -> Result<()> {
    transaction.query::<Wide>(ROWS, ()).await?;
    transaction.query_one::<i64>(ONE, ()).await?;
    transaction.commit().await
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_of_a_client() {
    on_each_route(async |fixture| {
        create_ledger(fixture).await;
        let cases = cases! { db: Client;
            db.execute(PAIR, ()).await?;
            db.execute(SCRIPT, ()).await?;
            db.execute("CREATE TEMP TABLE t(id, a); SELECT 1", ()).await?;
            db.query::<i64>(RETURNING, ()).await?;
            db.query_one::<Wide>(ROWS, ()).await?;
            db.query_optional::<i64>(ONE, ()).await?;
            db.query_stream(ROWS, ()).await?.collect::<Wide>().await?;
            db.query_stream(ROWS, ()).await?.interrupt().await?;
            db.query_as::<i64>(RETURNING, ()).await?;
            db.query_one_as::<i64>(ONE, ()).await?;
            db.query_optional_as::<i64>(ONE, ()).await?;
            db.query_stream_as::<i64>(ONE, ()).await?.next().await?;
            db.prepare(PAIR).await?.execute(()).await?;
            db.prepare(RETURNING).await?.query::<i64>(()).await?;
            db.prepare(ONE).await?.query_one::<i64>(()).await?;
            db.prepare(ONE).await?.query_optional::<i64>(()).await?;
            db.prepare(ROWS).await?.query_stream(()).await?.next_as::<Wide>().await?;
            db.session().await?;
        };
        cancel_on_clients(fixture, cases).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_of_a_client() {
    on_each_route(async |fixture| {
        create_ledger(fixture).await;
        let cases = cases! { db: Client;
            commit_transfer(db.transaction().await?).await?;
            commit_transfer(db.transaction_with(TransactionMode::Deferred).await?).await?;
            db.transaction().await?.rollback().await?;
            commit_reads(db.transaction_with(TransactionMode::Deferred).await?).await?;
            db.execute_batch(batch_of(&[DEBIT, CREDIT])?).await?;
            db.transaction_with(TransactionMode::Deferred).await?.commit_with(batch_of(&[DEBIT, CREDIT])?).await?;
            db.transact(async |tx| transfer(tx).await).await?;
            db.transact_concurrent(async |tx| transfer(tx).await).await?;
            db.transact(async |tx| tx.execute(DEBIT, ()).await.and(Err::<(), _>(Error::NoRow))).await.unwrap_err();
        };
        cancel_on_clients(fixture, cases).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_of_a_session() {
    on_each_route(async |fixture| {
        create_ledger(fixture).await;
        let cases = cases! { session: Session;
            session.execute(PAIR, ()).await?;
            session.execute(SCRIPT, ()).await?;
            session.execute_prepared(PAIR, ()).await?;
            session.query::<i64>(RETURNING, ()).await?;
            session.query_one::<Wide>(ROWS, ()).await?;
            session.query_optional::<i64>(ONE, ()).await?;
            session.query_stream(ROWS, ()).await?.next().await?;
            session.query_prepared(ROWS, ()).await?.collect::<Wide>().await?;
            commit_transfer(session.transaction().await?).await?;
            for _ in 0..2 {
                commit_reads(session.transaction_with(TransactionMode::Deferred).await?).await?;
            };
            session.transaction_with(TransactionMode::Deferred).await?.rollback().await?;
        };
        let builder = fixture
            .builder()
            .connection_setup("CREATE TEMP TABLE once(a)");
        let db = builder.connect().await.unwrap();
        for (name, call) in cases {
            at_each_point(name, async |point, context| {
                let mut session = db.session().await.unwrap();
                let result = cancel_at(point, call(&mut session)).await;
                check_session(fixture, &mut session, context).await;
                result
            })
            .await;
        }
        for (before, sql) in [
            ("", "BEGIN IMMEDIATE"),
            ("BEGIN IMMEDIATE", "COMMIT"),
            ("BEGIN IMMEDIATE", "ROLLBACK"),
        ] {
            at_each_point(sql, async |point, context| {
                let mut session = db.session().await.unwrap();
                session
                    .execute(&format!("{before}; {PAIR}"), ())
                    .await
                    .unwrap();
                let result = cancel_at(point, session.execute(sql, ())).await;
                if result.is_none() {
                    check_session(fixture, &mut session, context).await;
                }
                result.map(|result| result.map(drop))
            })
            .await;
        }
    })
    .await;
}

async fn check_session(fixture: &Fixture, session: &mut Session, context: &str) {
    let write = async |sql: &str| match session.execute(sql, ()).await {
        Ok(_) => true,
        // Only closing the connection ends a transaction there while a statement is running.
        Err(Error::Closed) if fixture.route == Route::Unreported => false,
        Err(error) => panic!("{context}: {error}"),
    };
    fixture.check_clean(write, context).await;
    check_ledger(fixture, context).await;
}

/// The transaction outlives the call, and commits all of its other statements.
#[tokio::test(flavor = "multi_thread")]
async fn statements_of_a_transaction() {
    on_each_route(async |fixture| {
        create_ledger(fixture).await;
        let cases = cases! { tx: Transaction<'static>;
            tx.execute(PAIR, ()).await?;
            tx.execute("SAVEPOINT s; SELECT 1; RELEASE s", ()).await?;
            tx.execute_prepared(PAIR, ()).await?;
            tx.query::<i64>(RETURNING, ()).await?;
            tx.query_one::<Wide>(ROWS, ()).await?;
            tx.query_optional::<i64>(ONE, ()).await?;
            tx.query_stream(ROWS, ()).await?.collect::<Wide>().await?;
        };
        let db = fixture.client().await;
        for (name, call) in cases {
            at_each_point(name, async |point, context| {
                let db = db.with_database("app");
                let mut transaction = db.transaction().await.unwrap();
                transaction.execute(DEBIT, ()).await.unwrap();
                let result = cancel_at(point, call(&mut transaction)).await;
                transaction.execute(CREDIT, ()).await.expect(context);
                transaction.commit().await.expect(context);
                fixture.check_client(&db, context).await;
                check_ledger(fixture, context).await;
                result
            })
            .await;
        }
    })
    .await;
}

/// A cancelled statement rolls back unseen. Nothing after it may commit.
#[tokio::test(flavor = "multi_thread")]
async fn a_statement_that_rolls_back() {
    on_each_route(async |fixture| {
        create_ledger(fixture).await;
        let db = fixture.client().await;
        let conflict = "INSERT OR ROLLBACK INTO t VALUES (-1, 0), (-1, 0)";
        at_each_point(conflict, async |point, context| {
            let mut transaction = db.transaction().await.unwrap();
            transaction.execute(DEBIT, ()).await.unwrap();
            let result = cancel_at(point, transaction.execute(conflict, ())).await;
            let is_credited = transaction.execute(CREDIT, ()).await.is_ok();
            assert_eq!(transaction.commit().await.is_ok(), is_credited, "{context}");
            fixture.check_client(&db, context).await;
            check_ledger(fixture, context).await;
            assert!(result?.is_err() && !is_credited);
            Some(Ok(()))
        })
        .await;
    })
    .await;
}

/// Returns a migration with one step that the database lacks.
async fn next_migration(db: &Client) -> Result<[(String, &'static str); 1]> {
    db.execute("DROP TABLE IF EXISTS ferrolite_migrations", ())
        .await?;
    Ok([("1".to_owned(), SCRIPT)])
}

const FILE: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/cancelled-import.sqlite");

fn opened_file() -> ferrolite_client::SqliteFile {
    ferrolite_client::SqliteFile::open(FILE.as_ref(), FILE.as_ref()).unwrap()
}

async fn fenced_transfer(db: &Client) -> Result<()> {
    // The TTL outlasts the test, so this waits forever if a cancelled claim was not released.
    let lease = db.lease("job", NEVER).await?;
    let mut transaction = db.transaction().await?;
    lease.fence(&mut transaction).await?;
    commit_transfer(transaction).await?;
    tokio::select! {
        biased;
        () = lease.lost() => panic!("the lease is lost"),
        () = async {} => {}
    }
    lease.release().await
}

#[tokio::test(flavor = "multi_thread")]
async fn coordination() {
    for route in [Route::Remote, Route::Embedded] {
        let fixture = Fixture::start(route).await;
        create_ledger(&fixture).await;
        let file = tokio::fs::File::create(FILE).await.unwrap();
        fixture
            .observer
            .export_to("app", file, |_| {})
            .await
            .unwrap();
        let cases = cases! { db: Client;
            db.migrate(&next_migration(db).await?).await?;
            db.migrate_with(&[("1", SCRIPT)], MigrationOptions::default()).await?;
            db.try_lease("other", Duration::from_secs(60)).await?;
            fenced_transfer(db).await?;
            db.migrate_until_code(&[ferrolite_client::Migration::sql("1", SCRIPT)], MigrationOptions::default()).await?;
            db.run_exclusive_with("exclusive", NEVER, async |_| db.execute(PAIR, ()).await).await?;
            db.run_exclusive("exclusive", async |_| db.execute(PAIR, ()).await).await?;
            db.lease_for_job("exclusive", NEVER).await?;
            db.watch::<i64>(ONE, ())?.next().await?;
            db.check_triggers().await;
            db.with_database("copy").import_file(FILE, true).await?;
            db.with_database("copy").import_opened(opened_file(), true, &ConversionOptions::default(), false, |_| {}).await?;
        };
        cancel_on_clients(&fixture, cases).await;
    }
}

/// Returns the file of a small database, and the options that import it as a copy.
async fn small_file(db: &Client) -> Result<(ImportOptions, Vec<u8>)> {
    let mut file = Vec::new();
    db.export_to("small", &mut file, |_| {}).await?;
    let options = ImportOptions {
        database: "copy".to_owned(),
        page_size: 4096,
        pages: file.len() as u64 / 4096,
        replace: true,
    };
    Ok((options, file))
}

/// Creates a database with a new name, which a cancelled request that arrives late cannot delete.
async fn new_database(db: &Client) -> Result<String> {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let name = format!("new{}", COUNT.fetch_add(1, Ordering::Relaxed));
    let new = db.with_database(&name);
    new.execute("CREATE TABLE n(a)", ()).await?;
    Ok(name)
}

/// Accepts a failure of the server. Whether a membership change is possible depends on the cancelled ones before it.
fn answered<T>(result: Result<T>) -> Result<()> {
    match result {
        Err(Error::Server { .. }) | Ok(_) => Ok(()),
        Err(error) => Err(error),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn administration_transfers_and_reads_from_any_node() {
    for route in [Route::Remote, Route::Embedded] {
        let fixture = Fixture::start(route).await;
        create_ledger(&fixture).await;
        fixture
            .node
            .client("small")
            .execute("CREATE TABLE s(a)", ())
            .await
            .unwrap();
        let cases = cases! { db: Client;
            Client::connect(db.servers()).await?;
            Client::builder().servers(db.servers()).connect_stale(Staleness::Unlimited).await?;
            Client::builder().node(&db.leader().await?.address).await?.introduce(1).await?;
            db.cluster().await?;
            db.databases().await?;
            db.status().await?;
            db.typed_status().await?;
            db.describe(&db.servers()[0]).await?;
            db.set_weight(&db.servers()[0], 1).await?;
            {
                let mut node = db.node(&db.servers()[0]).await?;
                node.leader().await?;
                node.cluster().await?;
                node.check_cluster(&Client::builder()).await?;
                node.describe().await?;
                node.set_weight(0).await?;
                node.configuration().await?;
                (node.statements().await?, node.status().await?, node.typed_status().await?)
            };
            answered(db.add(1, &db.servers()[0]).await)?;
            answered(db.assign(1, Role::Voter).await)?;
            answered(db.set_successor_of(1, true).await)?;
            (db.settings().await?, db.change_setting("standbys", None).await?);
            answered(db.invite(std::time::Duration::ZERO).await.map(drop))?;
            answered(db.rotate_secret("", false).await)?;
            answered(db.authority().await.map(drop))?;
            answered(db.forget_revocations().await)?;
            answered(db.remove(2).await)?;
            answered(db.force_assign(1, Role::Voter).await)?;
            answered(db.force_remove(2).await)?;
            answered(db.transfer(1).await)?;
            db.dump("small").await?;
            {
                let mut export = db.export("small").await?;
                while export.next().await?.is_some() {}
                export.position().await?
            };
            {
                let (options, file) = small_file(db).await?;
                db.import(&options, &*file, |_| {}).await?
            };
            db.database_summaries("s*").await?;
            answered(db.create_database("created").await)?;
            db.copy_database("small", &new_database(db).await?, true).await?;
            (db.set_size_limit("small", 1 << 30).await?, db.set_read_only("small", false).await?);
            db.drop_database(&new_database(db).await?).await?;
            {
                let (options, file) = small_file(db).await?;
                db.import_with(&options, &ConversionOptions::default(), &*file, |_| {}).await?
            };
            {
                let (options, file) = small_file(db).await?;
                db.import_with_report(&options, &ConversionOptions::default(), false, &*file, |_| {}).await?
            };
            {
                let small = db.with_database("small");
                let mut changes = small.changes(ChangesOptions::default()).await?;
                small.execute("INSERT INTO s VALUES (1)", ()).await?;
                changes.next().await?
            };
            db.with_database("small").end_changes().await?;
            for reads in [db.stale(Staleness::Unlimited), db.follower_reads()] {
                reads.query::<Wide>(ROWS, ()).await?;
                reads.query_one::<i64>(ONE, ()).await?;
                reads.query_optional::<i64>(ONE, ()).await?;
                reads.query_stream(ROWS, ()).await?;
                reads.session().await?;
                reads.databases().await?;
                reads.export().await?;
            };
        };
        cancel_on_clients(&fixture, cases).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn user_management() {
    type Users = ferrolite_client::users::Users;
    let fixture = Fixture::start(Route::Embedded).await;
    let mut users = fixture.client().await.users();
    users.add(NewUser::new("root").admin()).await.unwrap();
    let cases = cases! { users: Users;
        users.add(NewUser::new("new").grant(Level::Read, "app")).await?;
        users.add_with_token(NewUser::new("new")).await?;
        answered(users.create_certificate("old", "label", None).await.map(drop))?;
        users.remove("old").await?;
        users.remove_even_if_last("old").await?;
        users.set_password("old", "secret").await?;
        users.grant("old", Level::Write, "app").await?;
        users.permissions("old").await?;
        (users.create_token("old", "label", None).await?, users.revoke_tokens("old", "label").await?);
        {
            users.add_key("key", &Key::read("11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo").unwrap()).await?;
            users.remove_key("key").await?
        };
        users.import(&rqlite::read(r#"[{"username": "*", "perms": ["query"]}]"#).unwrap()).await?;
        (users.list().await?, users.public_permissions().await?, users.keys().await?);
    };
    let tables = fixture.node.client("ferrolite.users");
    let reset = "BEGIN; DELETE FROM allowed WHERE user <> 'root'; DELETE FROM token; DELETE FROM user WHERE name <> 'root'; \
         INSERT INTO user(name) VALUES ('old'), ('next'); COMMIT";
    for (name, call) in cases {
        at_each_point(name, async |point, context| {
            tables.execute(reset, ()).await.expect(context);
            let result = cancel_at(point, call(&mut users)).await;
            drop(tables.transaction().await.expect(context));
            users.remove("next").await.expect(context);
            let left = tables.query_one::<i64>("SELECT count(*) FROM user WHERE name = 'next'", ());
            assert_eq!(left.await.unwrap(), 0, "{context}");
            result
        })
        .await;
    }
}

async fn run_on(driver: &mut Driver, sql: &str) -> Result<()> {
    let mut part = driver.run(&Sql::new(sql), 1, Vec::new()).await?;
    while part.summary.is_none() {
        part = driver.next().await?;
    }
    Ok(())
}

/// After a cancelled call, the caller ends the transaction that it knows of, if any.
#[tokio::test(flavor = "multi_thread")]
async fn calls_of_a_driver() {
    on_each_route(async |fixture| {
        create_ledger(fixture).await;
        let db = fixture.client().await;
        let lease = db.lease("driver", Duration::from_secs(600)).await.unwrap();
        let mut kept = (db.driver().await.unwrap(), lease);
        let cases = cases! { it: (Driver, Lease);
            it.0.client().driver().await?.close().await;
            run_on(&mut it.0, RETURNING).await?;
            run_on(&mut it.0, ROWS).await?;
            it.0.run_batch(batch_of(&[DEBIT, CREDIT])?).await?;
            for sql in ["BEGIN", ROWS, "COMMIT", "BEGIN", DEBIT, CREDIT, "COMMIT"] {
                run_on(&mut it.0, sql).await?;
            };
            {
                let sql = Sql::new(PAIR);
                it.0.call(&sql, sql.run(1, Vec::new())).await?
            };
            it.0.client().shell_driver().await?.session().await?;
            it.0.client().stale(Staleness::Unlimited).shell_driver().await?;
            match it.0.describe(ROWS).await {
                // A server without reports is taken for dqlite.
                Err(Error::Misuse(reason)) if reason.contains("dqlite") => {}
                described => drop(described?),
            };
            {
                run_on(&mut it.0, "BEGIN IMMEDIATE").await?;
                it.1.fence_driver(&mut it.0).await?;
                for sql in [DEBIT, ROWS, CREDIT, "COMMIT"] {
                    run_on(&mut it.0, sql).await?;
                }
            };
            {
                run_on(&mut it.0, "BEGIN IMMEDIATE").await?;
                run_on(&mut it.0, DEBIT).await?;
                it.0.abandon_transaction().await;
                run_on(&mut it.0, "ROLLBACK").await?;
            };
            {
                it.0.interrupt().raise();
                it.0.interrupt().raised().await;
                it.0.interrupt().clear()
            };
        };
        for (name, call) in cases {
            at_each_point(name, async |point, context| {
                let result = cancel_at(point, call(&mut kept)).await;
                let driver = &mut kept.0;
                driver.interrupt().clear();
                if driver.in_transaction() {
                    driver.roll_back_now();
                }
                driver.settle().await;
                drop(fixture.observer.transaction().await.expect(context));
                check_ledger(fixture, context).await;
                run_on(driver, PAIR).await.expect(context);
                assert!(!driver.in_transaction(), "{context}");
                result
            })
            .await;
        }
    })
    .await;
}

#[test]
fn every_public_async_method_is_cancelled() {
    fn methods(directory: &Path, found: &mut Vec<String>) {
        for path in directory
            .read_dir()
            .unwrap()
            .map(|entry| entry.unwrap().path())
        {
            if path.is_dir() {
                methods(&path, found);
                continue;
            }
            let source = std::fs::read_to_string(path).unwrap();
            let names = source.split("pub async fn ").skip(1);
            found.extend(names.filter_map(|rest| rest.split(['(', '<']).next().map(str::to_owned)));
        }
    }

    let mut found = Vec::new();
    methods(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("../lib/client/src"),
        &mut found,
    );
    assert!(found.len() > 80, "{found:?}");
    let cases = include_str!("cancellation.rs");
    found.retain(|name| {
        !cases.contains(&format!(".{name}(")) && !cases.contains(&format!(".{name}::<"))
    });
    assert_eq!(found, [""; 0]);
}
