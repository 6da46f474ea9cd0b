//! Large values: memory usage and transactional behaviour.

use ferrolite_client::Value;
use ferrolite_wire::{Request, Response};

use crate::harness::raw::is_done;
use crate::harness::{Cluster, RawConnection};

const MIB: usize = 1 << 20;

fn write(sql: &str, params: Vec<Value>) -> Request {
    Request::ExecSql {
        db: 0,
        sql: sql.to_owned(),
        params,
    }
}

/// Returns an incompressible blob.
fn blob(bytes: usize, seed: u32) -> Vec<u8> {
    let mut state = seed | 1;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 17;
        state ^= state << 5;
        state.to_le_bytes()
    };
    // The period is longer than the window of any compression, and no multiple of a page.
    let period: Vec<u8> = (0..300_007).flat_map(|_| next()).collect();
    let mut blob = period.repeat(bytes.div_ceil(period.len()));
    blob.truncate(bytes / 4 * 4);
    blob
}

/// Writing or reading a large blob takes at most four times its size in memory, which matters on small machines.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_blob_takes_four_times_its_size() {
    let mut cluster = Cluster::start(1).await;
    let mut connection = RawConnection::open_database(&cluster.node(1).address, "main").await;
    assert!(is_done(&connection.exec("CREATE TABLE t(v BLOB)").await));
    let before = cluster.node(1).peak_memory();
    let bytes = 48 * MIB;
    let insert = write("INSERT INTO t VALUES (?)", vec![blob(bytes, 7).into()]);
    assert!(is_done(&connection.call(&insert).await));
    let taken = cluster.node(1).peak_memory() - before;
    assert!(taken <= 4 * bytes as u64, "{taken} bytes");
    let rows = connection.query("SELECT length(v) FROM t").await;
    assert_eq!(rows, Ok(vec![vec![Value::Integer(48 << 20)]]));

    cluster.node(1).terminate().await;
    cluster.node(1).start(&[]).await;
    cluster.leader().await;
    let mut connection = RawConnection::open_database(&cluster.node(1).address, "main").await;
    let before = cluster.node(1).peak_memory();
    let rows = connection.query("SELECT v FROM t").await;
    assert!(rows == Ok(vec![vec![blob(bytes, 7).into()]]));
    let taken = cluster.node(1).peak_memory() - before;
    assert!(taken <= 4 * bytes as u64, "{taken} bytes");
}

/// Large values take a different path into the engine. They are still written completely and once, in autocommit mode
/// or in the client's transaction, and a failed write leaves nothing behind.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_values_are_written_like_small_ones() {
    let mut cluster = Cluster::start(1).await;
    let mut connection = RawConnection::open_database(&cluster.node(1).address, "main").await;
    let table = "CREATE TABLE t(id INTEGER PRIMARY KEY, v, w)";
    assert!(is_done(&connection.exec(table).await));
    let (large, text) = (blob(3 * MIB, 3), "ä".repeat(MIB));
    let insert = |id: i64| {
        let params = vec![id.into(), large.clone().into(), text.clone().into()];
        write("INSERT INTO t VALUES (?, ?, ?)", params)
    };
    for id in [5, 6] {
        let answer = connection.call(&insert(id)).await;
        let Response::Result {
            last_insert_id,
            rows_affected,
        } = answer
        else {
            panic!("{answer:?}");
        };
        assert_eq!((last_insert_id, rows_affected), (id.unsigned_abs(), 1));
    }
    let again = connection.call(&insert(6)).await;
    assert!(matches!(again, Response::Failure { .. }), "{again:?}");
    // The failure neither leaves a transaction open nor ends the client's own.
    assert!(is_done(&connection.exec("BEGIN").await));
    assert!(is_done(&connection.call(&insert(7)).await));
    let again = connection.call(&insert(7)).await;
    assert!(matches!(again, Response::Failure { .. }), "{again:?}");
    assert!(is_done(&connection.exec("ROLLBACK").await));
    for id in [5, 6] {
        let select = format!("SELECT v, w FROM t WHERE id = {id}");
        let rows = connection.query(&select).await;
        assert!(rows == Ok(vec![vec![large.clone().into(), text.clone().into()]]));
    }
    let rows = connection.query("SELECT count(*) FROM t").await;
    assert_eq!(rows, Ok(vec![vec![Value::Integer(2)]]));
}
