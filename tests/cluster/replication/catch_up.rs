//! Catch-up of new and lagging nodes, from the log or from a snapshot.

use ferrolite_client::{Client, NodeInfo, params};

use crate::harness::{Cluster, Load, eventually, files};

/// The log message of a node that receives a snapshot instead of entries.
const RECEIVES: &str = "receiving a snapshot";
/// The number of rows per round, one per entry. Rounds repeat until the entries that a node missed have been truncated.
const ROWS: i64 = 1000;
/// Large enough to trigger checkpoints, without which the log is never truncated.
const ROW_BYTES: i64 = 4000;
/// The maximum number of rounds, which allows for late checkpoints.
const MAX_ROUNDS: i64 = 40;
const WRITERS: i64 = 8;

/// A short log makes a node miss entries quickly. The debug level makes the leader log its peers' file positions.
const OPTIONS: [&str; 6] = [
    "--latency-ms",
    "50",
    "--log-mib",
    "4",
    "--log-level",
    "info,ferrolite_node::storage::store=debug",
];

async fn contents(client: &Client) -> (i64, i64, i64) {
    let sql = "SELECT count(*), sum(id), sum(length(body)) FROM t";
    client.query_one(sql, params![]).await.unwrap()
}

async fn write(client: &Client, first: i64, rows: i64, row_bytes: i64) {
    let mut writers = Vec::new();
    for writer in 0..WRITERS {
        let client = client.clone();
        writers.push(tokio::spawn(async move {
            let insert = client
                .prepare("INSERT INTO t VALUES (?, randomblob(?))")
                .await
                .unwrap();
            for id in (first + writer..first + rows).step_by(WRITERS as usize) {
                insert.execute(params![id, row_bytes]).await.unwrap();
            }
        }));
    }
    for writer in writers {
        writer.await.unwrap();
    }
}

/// A node that was down briefly receives the missed entries, and can then be the leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn from_the_log() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client).await;
    write(&client, 0, 100, 100).await;
    let away = cluster.follower().await;
    cluster.node(away).kill();
    write(&client, 100, 400, 100).await;
    let expected = contents(&client).await;
    assert_eq!(expected.0, 500);
    cluster.node(away).start(&[]).await;
    cluster.caught_up(away).await;
    cluster.transfer(away).await;
    assert_eq!(contents(&client).await, expected);
    assert!(
        !cluster.node(away).log().contains(RECEIVES),
        "the log reached far enough"
    );
}

/// A node that lags behind the log receives the changed pages, and a new node receives all pages. Both can then be the
/// leader, and end up with the same files as the others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn from_a_snapshot() {
    let mut cluster = Cluster::with_options(3, &OPTIONS).await;
    let client = cluster.client().await;
    create(&client).await;
    write(&client, 0, ROWS, ROW_BYTES).await;
    let away = cluster.follower().await;
    cluster.caught_up(away).await;
    let leader = cluster.leader().await;
    eventually("the leader knows that the node has files", async || {
        let log = cluster.node(leader).log();
        let printed = format!("a peer reported its checkpoint index peer={away} done=");
        let (_, done) = log.rsplit_once(&printed)?;
        (!done.starts_with('0')).then_some(())
    })
    .await;
    let has = eventually("a node says how it is", async || cluster.status(away).await)
        .await
        .last;
    cluster.node(away).kill();
    let mut rows = ROWS;
    while !all_begin_after(&cluster, has).await {
        assert!(
            rows < MAX_ROUNDS * ROWS,
            "the log keeps {rows} rows and more"
        );
        write(&client, rows, ROWS, ROW_BYTES).await;
        rows += ROWS;
    }
    let expected = contents(&client).await;
    assert_eq!(expected.0, rows);

    cluster.node(away).start(&[]).await;
    cluster.caught_up(away).await;
    assert!(
        cluster.node(away).log().contains(RECEIVES),
        "node {away} got everything from the log"
    );
    wait_for_snapshot_validation(&mut cluster, away).await;
    let log = cluster.node(leader).log();
    let since = |base: &str| {
        log.lines()
            .any(|line| line.contains("sending a snapshot") && line.contains(base))
    };
    assert!(
        since("base=") && !since("base=0 "),
        "all pages were sent to node {away}"
    );
    cluster.transfer(away).await;
    assert_eq!(contents(&client).await, expected);

    cluster.join(4).await;
    cluster.promote(4).await;
    cluster.caught_up(4).await;
    assert!(
        cluster.node(4).log().contains(RECEIVES),
        "node 4 got everything from the log"
    );
    wait_for_snapshot_validation(&mut cluster, 4).await;
    cluster.transfer(4).await;
    assert_eq!(contents(&client).await, expected);
    client
        .execute("DELETE FROM t WHERE id % 2 = 0", params![])
        .await
        .unwrap();

    assert_same_files(&mut cluster).await;
}

/// The leader retains no more log than configured for an unreachable follower, not even for the snapshot that it would
/// send.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_node_keeps_no_log() {
    /// Enough for a few checkpoints and for recycled segment files.
    const ENOUGH_BYTES: u64 = 24 << 20;
    const REWRITE: &str = "UPDATE t SET body = randomblob(4000)";
    let mut cluster = Cluster::with_options(3, &["--log-mib", "1"]).await;
    let client = cluster.client().await;
    create(&client).await;
    write(&client, 0, 500, ROW_BYTES).await;
    let away = cluster.follower().await;
    cluster.node(away).kill();
    let log = cluster.node(cluster.leader().await).directory.join("log");
    for _ in 0..30 {
        client.execute(REWRITE, params![]).await.unwrap();
    }
    eventually("the log is short", async || {
        client.execute(REWRITE, params![]).await.unwrap();
        let files = std::fs::read_dir(&log).unwrap();
        // A file may have been removed since it was listed.
        let lengths = files.filter_map(|file| Some(file.unwrap().metadata().ok()?.len()));
        (lengths.sum::<u64>() < ENOUGH_BYTES).then_some(())
    })
    .await;
    cluster.node(away).start(&[]).await;
    cluster.caught_up(away).await;
    cluster.transfer(away).await;
    assert_eq!(contents(&client).await.0, 500);
}

/// Nodes receive a snapshot during small updates, which the log stores as deltas. Their logs start after most of the
/// base pages, and must still be sufficient for replication, crash recovery and leadership.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn from_a_snapshot_under_small_changes() {
    let options = ["--latency-ms", "50", "--log-mib", "1"];
    let mut cluster = Cluster::with_options(3, &options).await;
    let load = Load::start(&cluster.builder(), 0, WRITERS).await;
    load.proceed(500).await;
    let other = cluster.client().await;
    other
        .execute("CREATE TABLE filler(body)", ())
        .await
        .unwrap();
    let away = cluster.follower().await;
    cluster.node(away).kill();
    // Twice, because a message that the leader queued before the first truncation can still deliver the truncated entries.
    let mut has = 0;
    for _ in 0..2 {
        let leader = cluster.leader().await;
        let status = eventually("the leader reports its status", async || {
            cluster.status(leader).await
        });
        has = status.await.last;
        let mut rounds = 0;
        while !all_begin_after(&cluster, has).await {
            rounds += 1;
            assert!(rounds < MAX_ROUNDS, "the log keeps everything");
            // A large row fills the log sooner.
            let (rows, filler_bytes) = ferrolite_harness::repetitions((50, 200_000), (500, 0));
            load.proceed(rows).await;
            let fill = "REPLACE INTO filler(rowid, body) VALUES (1, randomblob(?))";
            other.execute(fill, params![filler_bytes]).await.unwrap();
        }
    }
    cluster.node(away).start(&[]).await;
    cluster.caught_up(away).await;
    cluster.join(4).await;
    cluster.promote(4).await;
    cluster.caught_up(4).await;
    for id in [away, 4] {
        let status = cluster.status(id).await;
        assert!(
            cluster.node(id).log().contains(RECEIVES),
            "no snapshot after entry {has}: {status:?}"
        );
        wait_for_snapshot_validation(&mut cluster, id).await;
        cluster.node(id).kill();
        load.proceed(100).await;
        cluster.node(id).start(&[]).await;
        cluster.caught_up(id).await;
        cluster.transfer(id).await;
        load.proceed(500).await;
    }
    let tally = load.end().await;
    tally.check(&cluster.client().await).await;
    cluster.settled().await;
    let ids = cluster.running();
    cluster.stop().await;
    let first = cluster.node(ids[0]).database("main");
    files::assert_sound(&first);
    tally.check_file(&first);
    for id in &ids {
        assert!(!cluster.node(*id).log().contains(" ERROR "), "node {id}");
        files::assert_same(&first, &cluster.node(*id).database("main"));
    }
}

/// A new node crashes while it receives a snapshot that is larger than the send window. The partial snapshot and the
/// chunks in flight are useless to the new process, which receives the whole snapshot again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn from_a_snapshot_that_is_cut_off() {
    const FILL: &str = "INSERT INTO t(body) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1500) \
         SELECT randomblob(4000) FROM n";
    const ENOUGH_BYTES: u64 = 1 << 20;
    let mut cluster = Cluster::with_options(1, &OPTIONS).await;
    let client = cluster.client().await;
    create(&client).await;
    for _ in 0..8 {
        client.execute(FILL, params![]).await.unwrap();
    }
    let expected = contents(&client).await;
    eventually("the log lets go of its beginning", async || {
        all_begin_after(&cluster, 2).await.then_some(())
    })
    .await;
    let servers = cluster.addresses().join(",");
    cluster.add(2).spawn(&["--join", &servers]);
    let incoming = cluster.node(2).directory.join("incoming/main.sqlite");
    let live = cluster.node(2).database("main");
    eventually("pages arrive", async || {
        let len = std::fs::metadata(&incoming).map_or(0, |found| found.len());
        (len >= ENOUGH_BYTES || live.exists()).then_some(())
    })
    .await;
    cluster.node(2).kill();
    cluster.node(2).start(&[]).await;
    cluster.caught_up(2).await;
    assert!(cluster.node(2).log().contains(RECEIVES));
    wait_for_snapshot_validation(&mut cluster, 2).await;
    assert_eq!(contents(&client).await, expected);
    assert_same_files(&mut cluster).await;
}

/// Waits until a node has validated the databases of a snapshot.
async fn wait_for_snapshot_validation(cluster: &mut Cluster, id: u64) {
    eventually("the databases of a snapshot are looked at", async || {
        let log = cluster.node(id).log();
        log.contains("the snapshot's databases are consistent")
            .then_some(())
    })
    .await;
}

/// Returns whether the logs of all running nodes start after this index.
async fn all_begin_after(cluster: &Cluster, index: u64) -> bool {
    for id in cluster.running() {
        let status = eventually("a node says how it is", async || cluster.status(id).await).await;
        if status.first <= index + 1 {
            return false;
        }
    }
    true
}

/// A node with a corrupt log reports the corruption, fetches the affected entries from its peers and recovers fully. No
/// data is lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_log_corruption() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client).await;
    write(&client, 0, 300, 1000).await;
    let damaged = cluster.follower().await;
    cluster.caught_up(damaged).await;
    cluster.node(damaged).kill();
    let segment = segments(&cluster.node(damaged).directory.join("log")).swap_remove(0);
    let mut bytes = std::fs::read(&segment).unwrap();
    // Corrupt the middle of the written data, which is neither the header nor a torn write.
    let written = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    bytes[written / 2] ^= 0x40;
    std::fs::write(&segment, bytes).unwrap();
    write(&client, 300, 100, 1000).await;
    let expected = contents(&client).await;

    cluster.node(damaged).start(&[]).await;
    cluster.caught_up(damaged).await;
    let log = cluster.node(damaged).log();
    assert!(log.contains("the log is corrupt"), "{log}");
    cluster.transfer(damaged).await;
    assert_eq!(contents(&client).await, expected);
    assert_same_files(&mut cluster).await;
}

/// After a power loss, the newest log segment may be empty or missing. The node cannot know how much it held, but
/// starts and fetches the entries from its peers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_its_newest_segment() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client).await;
    for (round, is_gone) in [(0, false), (1, true)] {
        // More than one segment holds.
        write(&client, round * 2000, 2000, 4000).await;
        let damaged = cluster.follower().await;
        cluster.caught_up(damaged).await;
        cluster.node(damaged).kill();
        let newest = segments(&cluster.node(damaged).directory.join("log")).pop();
        let newest = newest.unwrap();
        if is_gone {
            std::fs::remove_file(newest).unwrap();
        } else {
            std::fs::write(newest, "").unwrap();
        }
        cluster.node(damaged).start(&[]).await;
        cluster.caught_up(damaged).await;
        cluster.transfer(damaged).await;
        assert_eq!(contents(&client).await.0, (round + 1) * 2000);
    }
    assert_same_files(&mut cluster).await;
}

/// Returns the segments of a log, oldest first.
fn segments(log: &std::path::Path) -> Vec<std::path::PathBuf> {
    let files = std::fs::read_dir(log).unwrap();
    let mut segments: Vec<_> = files
        .map(|item| item.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "log"))
        .collect();
    segments.sort();
    segments
}

/// A node that restarts at a new address announces it to the cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_another_address() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    create(&client).await;
    for moves in [cluster.leader().await, cluster.follower().await] {
        cluster.node(moves).kill();
        // An earlier client may still be connected to the killed node and lose a response.
        let client = cluster.client().await;
        write(&client, moves as i64 * 100, 100, 100).await;
        cluster.node(moves).relocate();
        cluster.node(moves).start(&[]).await;
        cluster.caught_up(moves).await;
        let address = cluster.node(moves).address.clone();
        eventually("the cluster knows the new address", async || {
            let members = client.cluster().await.ok()?;
            let there = |member: &&NodeInfo| member.id == moves && member.address == address;
            members.iter().find(there).map(drop)
        })
        .await;
        cluster.transfer(moves).await;
    }
    let client = cluster.client().await;
    assert_eq!(contents(&client).await.0, 200);
    assert_same_files(&mut cluster).await;
}

async fn create(client: &Client) {
    let sql = "CREATE TABLE t(id INTEGER PRIMARY KEY, body BLOB)";
    client.execute(sql, params![]).await.unwrap();
}

/// Stops the nodes and compares their files.
async fn assert_same_files(cluster: &mut Cluster) {
    let ids = cluster.running();
    cluster.stop().await;
    let first = cluster.node(ids[0]).database("main");
    files::assert_sound(&first);
    for id in &ids[1..] {
        files::assert_same(&first, &cluster.node(*id).database("main"));
    }
}
