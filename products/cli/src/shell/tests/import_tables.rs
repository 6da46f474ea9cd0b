//! `.import` against scripted servers: transaction boundaries and the state after a failure.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use ferrolite_client::{ErrorCode, Value};
use ferrolite_wire::{Request, Response, RowsBatch};

use crate::progress;
use crate::scripted::{Act, Leadership, Server, failure, not_leader};
use crate::servers::Access;
use crate::shell::connection::{Connection, Target};
use crate::shell::import::load::{self, ImportProgress, Prepared};
use crate::shell::import::source::Source;
use crate::shell::import::{options, plan::Plan};
use crate::shell::{self, ShellOptions};

/// The CREATE statements and values of each committed transaction.
type Committed = Arc<Mutex<Vec<Vec<String>>>>;

/// A server script without tables that rejects rows with the value `bad`.
fn empty_server(
    committed: &Committed,
) -> impl Fn(usize, &Request) -> Option<Vec<Act>> + Send + Sync + use<> {
    let committed = Arc::clone(committed);
    let open: Mutex<Vec<String>> = Mutex::default();
    let prepared: Mutex<String> = Mutex::default();
    let in_transaction: Mutex<HashSet<usize>> = Mutex::default();
    move |connection, request| {
        let (sql, params) = match request {
            Request::Prepare { sql, .. } => {
                prepared.lock().unwrap().clone_from(sql);
                return None;
            }
            Request::Exec { params, .. } => (prepared.lock().unwrap().clone(), params),
            Request::ExecSql { sql, params, .. } => (sql.clone(), params),
            _ => return None,
        };
        let mut open = open.lock().unwrap();
        let texts = params.iter().map(|value| match value {
            Value::Text(text) => text.clone(),
            Value::Integer(number) => number.to_string(),
            other => format!("{other:?}"),
        });
        let (verb, mut in_transaction) = (
            sql.split(' ').next().unwrap(),
            in_transaction.lock().unwrap(),
        );
        if matches!(verb, "COMMIT" | "ROLLBACK") {
            in_transaction.remove(&connection);
        }
        match verb {
            "BEGIN" if !in_transaction.insert(connection) => {
                let message = "cannot start a transaction within a transaction";
                return Some(vec![Act::Answer(failure(ErrorCode::ERROR, message))]);
            }
            "BEGIN" | "ROLLBACK" => open.clear(),
            "COMMIT" => committed.lock().unwrap().push(std::mem::take(&mut open)),
            "CREATE" => open.push(sql),
            "INSERT" if params.contains(&"bad".into()) => {
                let refusal = failure(ErrorCode::CONSTRAINT, "CHECK constraint failed");
                return Some(vec![Act::Answer(refusal)]);
            }
            "INSERT" => open.extend(texts),
            _ => {}
        }
        None
    }
}

async fn import(content: &str) -> (Result<(), crate::Error>, Vec<Vec<String>>) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("f.csv");
    std::fs::write(&file, content).unwrap();
    let committed = Committed::default();
    let server = Server::start(&Leadership::default(), empty_server(&committed)).await;
    let options = ShellOptions {
        sql: vec![format!(".import '{}' t", file.display())],
        ..ShellOptions::new([&server.address])
    };
    let ran = shell::run(options).await;
    let committed = committed.lock().unwrap().clone();
    (ran, committed)
}

/// A new table and its rows are committed together, and a rejected row leaves nothing behind.
#[tokio::test]
async fn a_file_is_imported_whole_or_not_at_all() {
    let (ran, committed) = import("a,b\n1,x\n2,y\n").await;
    ran.unwrap();
    let create = r#"CREATE TABLE "t" ("a" INTEGER, "b" TEXT)"#;
    assert_eq!(committed, [[create, "1", "x", "2", "y"]]);

    let (ran, committed) = import("a,b\n1,x\n\n2,bad\n3,z\n").await;
    let error = ran.unwrap_err();
    assert!(error.to_string().contains("f.csv line 4: CHECK"), "{error}");
    assert_eq!(error.advice().unwrap(), "nothing was imported into t");
    assert_eq!(committed, [[""; 0]; 0]);
}

/// Each transaction of a large file is committed exactly once, despite a failover during one of them.
#[tokio::test]
async fn a_large_import_resumes_after_failover() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("f.csv");
    let rows: Vec<String> = (0..12_000).map(|n| format!("{n}")).collect();
    std::fs::write(&file, format!("n\n{}\n", rows.join("\n"))).unwrap();

    let committed = Committed::default();
    let leadership = Leadership::default();
    let (shared, count) = (leadership.clone(), AtomicU64::new(0));
    let answer = empty_server(&committed);
    let _first = Server::start(&leadership, move |connection, request| {
        // Each statement of 255 rows is a transaction.
        if matches!(request, Request::Exec { .. }) && count.fetch_add(1, Ordering::SeqCst) == 25 {
            shared.set(&shared.member(1));
        }
        let runs_sql = matches!(request, Request::Exec { .. } | Request::ExecSql { .. });
        match runs_sql && shared.leader() != shared.member(0) {
            true => Some(not_leader()),
            false => answer(connection, request),
        }
    })
    .await;
    let _second = Server::start(&leadership, empty_server(&committed)).await;

    let options = options::parse(&[file.display().to_string(), "t".to_owned()]).unwrap();
    let source = Source::open(&options).unwrap();
    let plan = Plan::new(&source, &options, &[], &|| true).unwrap();
    let prepared = Arc::new(Prepared {
        source,
        plan,
        transaction_bytes: 1,
    });
    let target = Target {
        servers: vec![leadership.member(0)],
        access: Access::default(),
        database: "main".to_owned(),
        staleness: None,
    };
    let mut connection = Connection::connect(target, |_| {}).await.unwrap();
    let mut underway = ImportProgress {
        bar: progress::bytes_bar(0, ""),
        rows: 0,
    };
    load::load(&mut connection, &prepared, "t", &mut underway)
        .await
        .unwrap();
    assert_eq!(underway.rows, 12_000);

    let committed = committed.lock().unwrap();
    assert!(committed.len() >= 3, "{} transactions", committed.len());
    assert_eq!(committed[0][0], r#"CREATE TABLE "t" ("n" INTEGER)"#);
    let values: Vec<&String> = committed.iter().flatten().skip(1).collect();
    assert_eq!(values, rows.iter().collect::<Vec<_>>());
}

/// If the connection is lost during the commit, the row count decides whether the import is repeated.
#[tokio::test]
async fn an_unknown_commit_is_resolved() {
    for is_applied in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("f.csv");
        std::fs::write(&file, "a\nx\n").unwrap();
        let committed = Committed::default();
        let (answer, commits) = (empty_server(&committed), AtomicU64::new(0));
        let server = Server::start(
            &Leadership::default(),
            move |connection, request| match request {
                Request::ExecSql { sql, .. }
                    if sql == "COMMIT" && commits.fetch_add(1, Ordering::SeqCst) == 0 =>
                {
                    if is_applied {
                        answer(connection, request);
                    }
                    Some(vec![Act::Close])
                }
                Request::QuerySql { sql, .. } if sql.starts_with("SELECT count(*)") => {
                    Some(vec![Act::Answer(match is_applied {
                        true => Response::Rows(RowsBatch {
                            columns: vec!["n".to_owned()],
                            rows: vec![vec![Value::Integer(1)]],
                            more: false,
                        }),
                        false => failure(ErrorCode::ERROR, "no such table: t"),
                    })])
                }
                _ => answer(connection, request),
            },
        )
        .await;
        let options = ShellOptions {
            sql: vec![format!(".import '{}' t", file.display())],
            ..ShellOptions::new([&server.address])
        };
        shell::run(options).await.unwrap();
        assert_eq!(
            *committed.lock().unwrap(),
            [[r#"CREATE TABLE "t" ("a" TEXT)"#, "x"]]
        );
    }
}

/// Cancelling a staged import, as Ctrl-C does, drops the staging table and never publishes it.
#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_import_drops_its_staging_table() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("f.csv");
    std::fs::write(&file, "a\nx\n").unwrap();
    let (staging, mut staged) = tokio::sync::mpsc::unbounded_channel();
    let server = Server::start(&Leadership::default(), move |_, request| {
        let Request::ExecSql { sql, .. } = request else {
            return None;
        };
        match sql.strip_prefix("INSERT INTO ")?.split(' ').next()? {
            "\"t\"" => Some(vec![Act::Answer(failure(
                ErrorCode::FULL,
                "transaction too large",
            ))]),
            table => {
                staging.send(table.to_owned()).unwrap();
                Some(Vec::new())
            }
        }
    })
    .await;
    let options = ShellOptions {
        sql: vec![format!(".import '{}' t", file.display())],
        ..ShellOptions::new([&server.address])
    };
    let table = tokio::select! {
        ran = shell::run(options) => panic!("{ran:?}"),
        table = staged.recv() => table.unwrap(),
    };
    let ran = |expected: &str| {
        server
            .log()
            .iter()
            .any(|(_, request)| matches!(request, Request::ExecSql { sql, .. } if sql == expected))
    };
    assert!(ran(&format!("DROP TABLE IF EXISTS {table}")) && !ran("COMMIT"));
}
