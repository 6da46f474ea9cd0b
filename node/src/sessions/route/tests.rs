//! Replays the recorded SQL cases on each route, and compares all that a client sees with the plainest route, in an engine of its own.
//!
//! On the other routes, a neighbour borrows the same engines between any two statements. Neither client may notice the other.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_sql::Counters;
use ferrolite_sql_text::transaction::Concurrency;
use ferrolite_users::Level;
use ferrolite_wire::Value;

use super::*;
use crate::Node;
use crate::sessions::client_database::{ClientDatabase, OpenOptions};
use crate::sessions::failure::Failure;
use crate::sessions::internal_queries::query;
use crate::sessions::result_set::{Part, ResultSet};
use crate::sessions::streaming::Client;
use crate::sessions::text::Text;

/// A statement, and whether its rows are the same in every database.
type Recorded = (String, bool);

fn cases() -> Vec<(String, Vec<Recorded>)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/sql/recorded");
    let mut cases = Vec::new();
    for file in std::fs::read_dir(directory).unwrap() {
        for line in std::fs::read_to_string(file.unwrap().path())
            .unwrap()
            .lines()
        {
            let line: serde_json::Value = serde_json::from_str(line).unwrap();
            if let Some(name) = line["case"].as_str() {
                cases.push((name.to_owned(), Vec::new()));
            } else if let Some(sql) = line["sql"].as_str() {
                cases
                    .last_mut()
                    .unwrap()
                    .1
                    .push((sql.to_owned(), line["any_rows"].is_null()));
            }
        }
    }
    // After the largest rowid, each database chooses others at random.
    cases.retain(|(name, _)| name != "10-dml.sql: large rowids");
    cases.sort();
    cases
}

#[derive(Debug, Default, PartialEq)]
struct Seen {
    values: Vec<Value>,
    metadata: Vec<String>,
}

impl Client<ResultSet> for Seen {
    async fn take(&mut self, part: Part) -> Result<(), Failure> {
        self.values.extend(part.values);
        self.metadata.extend(part.head.map(|it| format!("{it:?}")));
        self.metadata.extend(part.done.map(|it| format!("{it:?}")));
        Ok(())
    }
}

/// A client with a database of its own, whose statements take one route if they can, and otherwise a worker.
struct Forced {
    client: ClientDatabase,
    /// Another client of the database, and what it sees of its own session.
    neighbour: Option<(ClientDatabase, String)>,
    route: Route,
    /// All transactions are concurrent. On another route, they take the lock at their first statement.
    is_concurrent: bool,
    count: usize,
}

/// Opens another client of the database, whose counters and settings are unusual.
async fn neighbour_of(client: &ClientDatabase) -> (ClientDatabase, String) {
    let options = OpenOptions::new(&client.name, Level::Write, None, Duration::from_secs(60));
    let mut neighbour = ClientDatabase::lazy(&client.handle, options);
    let settings = "PRAGMA busy_timeout = 4321; PRAGMA automatic_index = 0; PRAGMA cache_spill = 0";
    neighbour.exec_text(settings, Vec::new()).await.unwrap();
    neighbour.session().unwrap().set_counters(Counters {
        last_insert_rowid: -77,
        changes: 88,
        total_changes: 999,
    });
    let state = own_state(&mut neighbour).await;
    assert!(state.contains("999") && state.contains("4321"), "{state}");
    (neighbour, state)
}

/// What a client can see of its session. It must be left without an engine.
async fn own_state(client: &mut ClientDatabase) -> String {
    let sql = "SELECT last_insert_rowid(), changes(), total_changes(), 'a' LIKE 'A'";
    let rows = query(client, sql, Vec::new()).await.unwrap();
    let session = client.session().unwrap();
    assert!(session.sql().is_none());
    let sql = session.hold_engine().unwrap();
    let state = (
        sql.client_state(),
        sql.in_transaction(),
        sql.has_other_schemas(),
        sql.max_cached_pages(),
    );
    session.release_engine();
    format!("{rows:?} {state:?}")
}

impl Forced {
    async fn open(node: &Node, route: Route, case: usize, is_concurrent: bool) -> Self {
        let options = OpenOptions {
            name: &format!("{route:?}{case}"),
            level: Level::Write,
            staleness: None,
            busy_timeout: Duration::from_secs(60),
            interrupts: Arc::default(),
        };
        let mut client = ClientDatabase::lazy(&node.handle, options);
        query(&mut client, "SELECT 1", Vec::new()).await.unwrap();
        let neighbour = match route {
            Route::Worker => {
                client.session().unwrap().in_own_engine(|_| Ok(())).unwrap();
                None
            }
            _ => Some(neighbour_of(&client).await),
        };
        if is_concurrent {
            client.concurrency = Concurrency::Immediate;
        }
        let thresholds = &mut client.session().unwrap().thresholds;
        let others = OPTIONAL.into_iter().filter(|it| *it != route);
        thresholds.disabled_routes = others.fold(Routes::NONE, Routes::with);
        thresholds.eager_shapes = true;
        thresholds.assumes_contention = route != Route::Inline;
        Self {
            client,
            neighbour,
            route,
            is_concurrent,
            count: 0,
        }
    }

    async fn run(&mut self, sql: &str, runs: u64) -> Seen {
        let text = Text::Sql {
            sql: sql.into(),
            at: 0,
        };
        if let Some((neighbour, expected)) = &mut self.neighbour {
            // It has the writer and the spares in turns.
            neighbour.session().unwrap().thresholds.assumes_contention ^= true;
            assert_eq!(own_state(neighbour).await, *expected, "before {sql}");
        }
        let client = &mut self.client;
        let is_ordinary = client.begins_with(
            &text,
            &[
                "select", "with", "values", "insert", "replace", "update", "delete",
            ],
        );
        // These routes take only statements that have run before.
        if is_ordinary
            && matches!(self.route, Route::Group | Route::Inline)
            && client.describe(&text).await.is_ok()
            && let Some(plan) = client.session().unwrap().plan(&text)
        {
            plan.ran(Cost::Light);
        }
        client.session().unwrap().taken_routes = Routes::NONE;
        let mut seen = Seen::default();
        // Each statement is a transaction, unless the case has begun one.
        let is_wrapped = self.is_concurrent && is_ordinary && !client.in_transaction();
        if is_wrapped {
            client
                .exec_text("BEGIN CONCURRENT", Vec::new())
                .await
                .unwrap();
        }
        let outcome = if runs > 1
            && !client.in_transaction()
            && client.begins_with(&text, &["insert", "replace", "update", "delete"])
        {
            // The rollback leaves the case as it was recorded.
            client.exec_text("BEGIN", Vec::new()).await.unwrap();
            let many = client
                .exec_many(text.clone(), runs, Vec::new(), &mut false)
                .await;
            let counters = client.session().unwrap().counters();
            let ended = client.exec_text("ROLLBACK", Vec::new()).await;
            format!("{many:?} {counters:?} {ended:?}")
        } else {
            String::new()
        };
        let result = client.query(text, Vec::new(), &mut seen).await;
        if is_wrapped {
            let ended = client.exec_text("COMMIT", Vec::new()).await;
            seen.metadata.push(format!("{ended:?}"));
            if client.in_transaction() {
                client.exec_text("ROLLBACK", Vec::new()).await.unwrap();
            }
        }
        let session = client.session().unwrap();
        self.count += usize::from(session.taken_routes.has(self.route));
        seen.metadata.push(format!(
            "{outcome} {result:?} {:?} {}",
            session.counters(),
            session.in_transaction()
        ));
        seen
    }
}

/// Each route is given with the least number of statements that must take it.
async fn replay(routes: &[(Route, usize)], runs: u64) {
    let (mut counts, mut differences) = (vec![0; routes.len()], Vec::new());
    let is_concurrent = routes[0].0 == Route::Concurrent;
    let every = std::env::var_os("FERROLITE_FULL_TESTS").map_or(12, |_| 1);
    let sample: Vec<_> = cases().into_iter().step_by(every).collect();
    // A node for all cases would have thousands of databases.
    for cases in sample.chunks(16) {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::builder(1, "127.0.0.1:0", directory.path())
            .bootstrap()
            .start()
            .await
            .unwrap();
        for (nth, (name, statements)) in cases.iter().enumerate() {
            let mut plain = Forced::open(&node, Route::Worker, nth, is_concurrent).await;
            let mut expected = Vec::new();
            for (sql, _) in statements {
                expected.push(plain.run(sql, runs).await);
            }
            for ((route, _), count) in routes.iter().zip(&mut counts) {
                let mut forced = Forced::open(&node, *route, nth, is_concurrent).await;
                for ((sql, is_fixed), expected) in statements.iter().zip(&expected) {
                    let seen = forced.run(sql, runs).await;
                    if seen.metadata != expected.metadata
                        || *is_fixed && seen.values != expected.values
                    {
                        differences.push(format!(
                            "{route:?}, {name}: {sql}\n  {seen:?}\n  {expected:?}"
                        ));
                        break;
                    }
                }
                *count += forced.count;
            }
        }
    }
    println!("statements on each route: {counts:?}");
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    // A sample may have only half of its share.
    let scale = 2 * every - 1;
    for ((route, least), count) in routes.iter().zip(counts) {
        assert!(
            count * scale >= *least,
            "only {count} statements took {route:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn single_statements_give_the_same_answers_on_each_route() {
    replay(
        &[
            (Route::Shape, 2000),
            (Route::Group, 1000),
            (Route::Inline, 5000),
        ],
        1,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_gives_the_answers_of_its_runs() {
    replay(&[(Route::Batch, 1500)], 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_concurrent_transaction_gives_the_answers_of_a_locked_one() {
    replay(&[(Route::Concurrent, 4000)], 1).await;
}
