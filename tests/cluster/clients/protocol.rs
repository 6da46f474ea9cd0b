//! dqlite protocol behaviour that existing clients rely on.

use ferrolite_client::{ErrorCode, Role, Value, params};
use ferrolite_wire::{NodesFormat, Request, Response};

use crate::harness::raw::open;
use crate::harness::{Cluster, RawConnection, files};

fn code_of(answer: &Response) -> Option<ErrorCode> {
    match answer {
        Response::Failure { code, .. } => Some(*code),
        _ => None,
    }
}

fn numbers(values: &[i64]) -> Vec<Value> {
    values.iter().copied().map(Value::from).collect()
}

/// In a `db.Exec` with several statements, each statement consumes its own parameters. Surplus parameters are an error,
/// as in SQLite.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parameters_span_multiple_statements() {
    let mut cluster = Cluster::start(1).await;
    let mut connection = RawConnection::open_database(&cluster.node(1).address, "main").await;
    let mut exec = async |sql: &str, params: Vec<Value>| {
        let sql = sql.to_owned();
        let request = Request::ExecSql { db: 0, sql, params };
        connection.call(&request).await
    };
    let twice = "CREATE TABLE t(a, b); BEGIN; INSERT INTO t VALUES (?, ';'); INSERT INTO t VALUES (?, ?); COMMIT";
    let large = Value::Text("x".repeat(2 << 20));
    let given = vec![Value::from(1), Value::from(2), large];
    assert_eq!(code_of(&exec(twice, given).await), None);
    let numbered = "INSERT INTO t VALUES (?2, ?1); DELETE FROM t WHERE a = ?";
    assert_eq!(code_of(&exec(numbered, numbers(&[3, 4, 1])).await), None);
    for _ in 0..3 {
        // Repeated executions use the statement cache and the group commit session.
        let insert = "INSERT INTO t VALUES (?, 0)";
        assert_eq!(code_of(&exec(insert, numbers(&[5])).await), None);
        for sql in [insert, "SELECT ?; INSERT INTO t VALUES (?, 0)"] {
            let too_many = exec(sql, numbers(&[5, 6, 7])).await;
            assert_eq!(code_of(&too_many), Some(ErrorCode::RANGE), "{sql}");
        }
    }
    let all = "SELECT a, iif(b > '', length(b), b) FROM t ORDER BY a";
    let rows = connection.query(all).await;
    let five = || numbers(&[5, 0]);
    let expected = vec![
        numbers(&[2, 2 << 20]),
        numbers(&[4, 3]),
        five(),
        five(),
        five(),
    ];
    assert_eq!(rows, Ok(expected));
}

/// Unknown statement and database IDs return NOTFOUND, on which the Go driver switches to another pooled connection and
/// prepares again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn numbers_of_an_earlier_connection_are_not_found() {
    let mut cluster = Cluster::start(1).await;
    let mut connection = RawConnection::open_database(&cluster.node(1).address, "main").await;
    for (db, stmt) in [(0, 7), (7, 0)] {
        let params = Vec::new;
        for request in [
            Request::Exec {
                db,
                stmt,
                params: params(),
            },
            Request::Query {
                db,
                stmt,
                params: params(),
            },
            Request::Finalize { db, stmt },
        ] {
            let answer = connection.call(&request).await;
            assert_eq!(code_of(&answer), Some(ErrorCode::NOTFOUND), "{request:?}");
        }
    }
}

/// Query parameters in a database name that are meant for another SQLite driver are ignored.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parameters_in_names_are_ignored() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    let mut one = RawConnection::open_database(&address, "app.db?_foreign_keys=1&x").await;
    assert_eq!(code_of(&one.exec("CREATE TABLE t(a)").await), None);
    let mut other = RawConnection::open_database(&address, "app.db").await;
    assert_eq!(other.query("SELECT a FROM t").await, Ok(Vec::new()));
    let answer = other.call(&open("app.db?stale=soon", "")).await;
    assert_eq!(code_of(&answer), Some(ErrorCode::MISUSE));
}

/// Dumps the database from one node and returns its row count.
async fn dump(cluster: &mut Cluster, id: u64) -> Option<Vec<Vec<Value>>> {
    let mut connection = RawConnection::open(&cluster.node(id).address).await;
    let name = "main".to_owned();
    let Response::Files(dumped) = connection.call(&Request::Dump { name }).await else {
        return None;
    };
    let names: Vec<&str> = dumped.iter().map(|file| file.name.as_str()).collect();
    assert_eq!(names, ["main", "main-wal"]);
    let path = cluster.root().join("dumped");
    std::fs::write(&path, &dumped[0].content).unwrap();
    files::assert_sound(&path);
    Some(files::query(&path, "SELECT count(*) FROM t"))
}

/// Without a leader, each node still reports the membership and dumps its data, which operators need, as do
/// applications that save their data when all nodes stop. This covers a former leader, a follower and a restarted node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_without_a_leader_serve_membership_and_dumps() {
    let mut cluster = Cluster::with_options(3, &[]).await;
    let client = cluster.client().await;
    let create = "CREATE TABLE t(a)";
    client.execute(create, params![]).await.unwrap();
    for number in 0..100 {
        let insert = "INSERT INTO t VALUES (?)";
        client.execute(insert, params![number]).await.unwrap();
    }
    cluster.settled().await;
    let leader = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let hundred = vec![vec![Value::from(100)]];
    for id in 1..=3 {
        assert_eq!(
            dump(&mut cluster, id).await.as_ref(),
            Some(&hundred),
            "{id}"
        );
    }

    for id in others {
        cluster.node(id).terminate().await;
    }
    let mut connection = RawConnection::open(&cluster.node(leader).address).await;
    let format = NodesFormat::V1;
    let answer = connection.call(&Request::Cluster { format }).await;
    let Response::Nodes { nodes, .. } = answer else {
        panic!("{answer:?}");
    };
    let voters = nodes.iter().filter(|node| node.role == Role::Voter);
    assert_eq!(voters.count(), 3, "{nodes:?}");
    assert_eq!(dump(&mut cluster, leader).await.as_ref(), Some(&hundred));

    cluster.node(leader).terminate().await;
    for id in 1..=3 {
        cluster.node(id).start(&[]).await;
        let found = dump(&mut cluster, id).await;
        assert_eq!(found.as_ref(), Some(&hundred), "{id}");
        cluster.node(id).kill();
    }
}
