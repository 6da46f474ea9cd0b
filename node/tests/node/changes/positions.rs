//! Positions identify their history, exports report them, and commit times survive a crash.

use std::path::Path;

use ferrolite_client::changes::FullPosition;
use ferrolite_client::{
    ChangeEvent, ChangesFrom, ChangesOptions, Client, Export, ImportOptions, params,
};
use ferrolite_node::{Node, Options};

use super::http::Events;
use super::{all, builder, three, told, until_now};
use crate::support::{client, copy, eventually, start};

pub(crate) async fn run(client: &Client, sql: &str) {
    client.execute(sql, params![]).await.unwrap();
}

async fn alone(directory: &Path) -> (Node, Client) {
    let node = start(&builder(1, directory, Options::default()).bootstrap()).await;
    let client = client(node.address()).await;
    (node, client)
}

/// Creates the table `t`, and enables change capture.
async fn prepare(client: &Client) {
    run(client, "CREATE TABLE t(a)").await;
    all(client.changes(until_now(ChangesFrom::Now)).await).await;
}

async fn insert(client: &Client, values: std::ops::Range<i64>) -> Vec<ChangeEvent> {
    for value in values {
        run(client, &format!("INSERT INTO t VALUES ({value})")).await;
    }
    all(client.changes(until_now(ChangesFrom::First)).await).await
}

fn after(position: FullPosition) -> ChangesOptions {
    let mut options = ChangesOptions::after(position);
    options.until_now = true;
    options
}

async fn assert_refused(node: &Node, client: &Client, position: FullPosition, reason: &str) {
    let error = client.changes(after(position)).await.unwrap_err();
    assert!(
        error.are_changes_gone() && error.to_string().contains(reason),
        "{error}"
    );
    for (query, header) in [
        (format!("?from={position}"), String::new()),
        (
            "?from=first".to_owned(),
            format!("Last-Event-ID: {position}\r\n"),
        ),
    ] {
        let (status, message) = Events::ask(node, &query, &header).await.refusal().await;
        assert!(
            status == 410 && message.contains(reason),
            "{status} {message}"
        );
    }
}

/// A new cluster that has passed the index of a position rejects the position.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_another_cluster() {
    let roots = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (lost, writer) = alone(roots[0].path()).await;
    prepare(&writer).await;
    let position = insert(&writer, 0..3).await[2].full_position();
    lost.stop().await;
    let (node, writer) = alone(roots[1].path()).await;
    prepare(&writer).await;
    assert_refused(&node, &writer, position, "another cluster").await;
    insert(&writer, 10..20).await;
    assert_refused(&node, &writer, position, "another cluster").await;
    node.stop().await;
}

/// A clone has the same cluster id and terms. It accepts positions from before the fork, and bare ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_a_clone() {
    let roots = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (node, writer) = alone(roots[0].path()).await;
    prepare(&writer).await;
    let shared = insert(&writer, 0..1).await[0].full_position();
    node.stop().await;
    copy(roots[0].path(), roots[1].path());

    let (node, writer) = alone(roots[0].path()).await;
    let forked = insert(&writer, 1..3).await[2].full_position();
    // An idle stream ends at an entry of another database.
    run(&writer.with_database("other"), "CREATE TABLE o(a)").await;
    let mut idle = writer.changes(after(forked)).await.unwrap();
    assert_eq!(idle.next().await.unwrap(), None);
    let idle = idle.full_position().unwrap();
    assert!(idle.position > forked.position);
    node.stop().await;

    let (clone, writer) = alone(roots[1].path()).await;
    insert(&writer, 1..9).await;
    for position in [forked, idle] {
        assert_refused(&clone, &writer, position, "another history").await;
    }
    for position in [shared, shared.position.into()] {
        assert_eq!(all(writer.changes(after(position)).await).await.len(), 8);
    }
    clone.stop().await;
}

/// Fingerprints outlive the log, even with more captured databases than the journal caches.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_the_log_is_compacted() {
    let root = tempfile::tempdir().unwrap();
    let mut options = Options::default();
    options.checkpoint_bytes = 16 << 10;
    options.log_bytes = 64 << 10;
    let builder = builder(1, root.path(), options).bootstrap();
    let mut node = start(&builder).await;
    let names: Vec<_> = (0..12).map(|nth| format!("tenant{nth}")).collect();
    let mut writer = client(node.address()).await;
    for name in &names {
        prepare(&writer.with_database(name)).await;
    }
    let position = insert(&writer.with_database("tenant0"), 0..1).await[0].full_position();
    for round in 1..=6 {
        for name in &names {
            let sql = format!("INSERT INTO t VALUES ({round})");
            run(&writer.with_database(name), &sql).await;
        }
        let filler = "CREATE TABLE IF NOT EXISTS f(a); INSERT INTO f VALUES (randomblob(100000))";
        run(&writer, filler).await;
        if round == 3 {
            node.stop().await;
            node = start(&builder).await;
            writer = client(node.address()).await;
        }
    }
    super::webhook::compact_beyond(&writer, &node, position.position.index).await;
    for name in &names {
        let events = all(writer.with_database(name).changes(after(position)).await).await;
        let found: Vec<_> = events.iter().map(told).collect();
        assert_eq!(
            found,
            [1, 2, 3, 4, 5, 6].map(|value| ("insert", value)),
            "{name}"
        );
    }
    let mut other = position;
    other.history.as_mut().unwrap().fingerprint ^= 2;
    let error = writer.with_database("tenant0").changes(after(other)).await;
    assert!(error.unwrap_err().to_string().contains("another history"));
    node.stop().await;
}

/// A node that was down during a commit reports the same position and time as the leader did.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn time_and_position_are_equal_on_all_nodes() {
    let root = tempfile::tempdir().unwrap();
    let builder = |id| builder(id, root.path(), Options::default());
    let mut nodes = three(builder).await;
    let writer = client(nodes[0].address()).await;
    prepare(&writer).await;
    let from = insert(&writer, 0..1).await[0].full_position();
    nodes.pop().unwrap().stop().await;
    let expected = insert(&writer, 1..2).await.remove(1);
    let expected = serde_json::to_value(expected.full_line()).unwrap();
    nodes.push(start(&builder(3).join([nodes[0].address()])).await);
    for node in &nodes {
        let mut events = Events::ask(node, &format!("?from={from}"), "").await;
        assert_eq!(events.next_change().await.unwrap(), expected);
    }
}

/// The number of rows in an export, and its position.
async fn rows_of(writer: &Client, mut export: Export) -> (i64, FullPosition) {
    let mut file = Vec::new();
    while let Some(chunk) = export.next().await.unwrap() {
        file.extend_from_slice(&chunk.pages);
    }
    let position = export.position().await.unwrap().unwrap();
    let import = ImportOptions {
        database: "copy".to_owned(),
        page_size: 4096,
        pages: file.len() as u64 / 4096,
        replace: true,
    };
    writer.import(&import, &file[..], |_| {}).await.unwrap();
    let copy = writer.with_database("copy");
    let count = copy.query_one("SELECT count(*) FROM t", params![]).await;
    (count.unwrap(), position)
}

/// An export and the changes after its position have each row exactly once: under load, from the leader and from a follower.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_an_export() {
    let root = tempfile::tempdir().unwrap();
    let nodes = three(|id| builder(id, root.path(), Options::default())).await;
    let writer = client(nodes[0].address()).await;
    prepare(&writer).await;
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let load = [(); 3].map(|()| {
        let (writer, stopped) = (writer.clone(), stopped.clone());
        tokio::spawn(async move {
            while !*stopped.borrow() {
                run(&writer, "INSERT INTO t VALUES (1)").await;
            }
        })
    });
    let mut exports = Vec::new();
    for _ in 0..5 {
        exports.push(rows_of(&writer, writer.export("app").await.unwrap()).await);
        let stale = writer.stale(std::time::Duration::ZERO);
        exports.push(rows_of(&writer, stale.export().await.unwrap()).await);
    }
    stop.send_replace(true);
    for task in load {
        task.await.unwrap();
    }
    // An open transaction neither delays an export nor is in it.
    let mut open = writer.transaction().await.unwrap();
    open.execute("INSERT INTO t VALUES (2)", params![])
        .await
        .unwrap();
    exports.push(rows_of(&writer, writer.export("app").await.unwrap()).await);
    open.commit().await.unwrap();
    let total: i64 = writer
        .query_one("SELECT count(*) FROM t", params![])
        .await
        .unwrap();
    for (rows, position) in exports {
        let later = all(writer.changes(after(position)).await).await;
        assert_eq!(
            rows + i64::try_from(later.len()).unwrap(),
            total,
            "at {position}"
        );
    }

    let backup = eventually("a follower forwards a backup", async || {
        let response = Events::get(&nodes[1], "/app/db/backup", "").await;
        response.position
    });
    let position = backup.await.parse().unwrap();
    run(&writer, "INSERT INTO t VALUES (3)").await;
    let later = all(writer.changes(after(position)).await).await;
    assert_eq!(later.iter().map(told).collect::<Vec<_>>(), [("insert", 3)]);
}
