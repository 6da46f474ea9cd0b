//! Continuous backup and point-in-time recovery.

mod histories;
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::support::{copy, eventually, start};
use ferrolite_client::{Client, params};
use ferrolite_node::backup::{Archive, Backup, Config, Event, Location, Rebuilt, Target, Time};
use ferrolite_node::{Error, Node, NodeBuilder, Options};

fn config(bucket: &Path) -> Config {
    let mut config = Config::new(Location::Folder(bucket.to_owned()));
    config.delay = Duration::from_millis(100);
    config
}

fn builder(directory: &Path, config: Config) -> NodeBuilder {
    let mut options = Options::default();
    options.backup = Some(config);
    // Small, so that most data is checkpointed and some is not.
    options.checkpoint_bytes = 64 << 10;
    let builder = Node::builder(1, "127.0.0.1:0", directory).options(options);
    builder.bootstrap()
}

/// Describes the first difference between two files, if any.
fn difference(one: &[u8], other: &[u8]) -> Option<String> {
    let at = one.iter().zip(other).position(|(one, other)| one != other);
    let lengths = (one.len(), other.len());
    (one != other).then(|| format!("at {at:?}, with lengths {lengths:?}"))
}

/// Exports the database's file.
async fn export(client: &Client, database: &str) -> Vec<u8> {
    let mut file = Vec::new();
    client.export_to(database, &mut file, |_| {}).await.unwrap();
    file
}

/// A time after all acknowledged writes and before all later ones.
async fn now() -> Time {
    let now = Time::from(SystemTime::now());
    while Time::from(SystemTime::now()) <= now {
        tokio::task::yield_now().await;
    }
    now
}

async fn try_restore(
    bucket: &Path,
    only: Option<&str>,
    target: Target,
) -> Result<(tempfile::TempDir, Rebuilt), Error> {
    let aside = tempfile::tempdir().unwrap();
    let backup = Backup::open(&config(bucket)).await.unwrap();
    let cluster = backup.catalogue().archives()[0].cluster();
    let rebuilt = backup
        .restore(cluster, only, target, aside.path(), &mut |_| {})
        .await;
    Ok((aside, rebuilt?))
}

async fn restore(bucket: &Path, target: Target) -> (tempfile::TempDir, Rebuilt) {
    try_restore(bucket, None, target).await.unwrap()
}

fn pages(rebuilt: &Rebuilt, database: &str) -> Vec<u8> {
    std::fs::read(rebuilt.file(database).unwrap()).unwrap()
}

/// After every kind of write, the database at that time is restored byte for byte, also across a restart of the node
/// and intervening snapshots.
#[tokio::test(flavor = "multi_thread")]
async fn any_point_in_time_is_restored() {
    let root = tempfile::tempdir().unwrap();
    let (directory, bucket) = (root.path().join("node"), root.path().join("bucket"));
    let mut history = Vec::new();
    for round in 0..3 {
        let node = builder(&directory, config(&bucket)).start().await.unwrap();
        let client = Client::connect([node.address()]).await.unwrap();
        let client = client.with_database("app");
        if round == 0 {
            let table = "CREATE TABLE t(a INTEGER PRIMARY KEY, b BLOB)";
            client.execute(table, params![]).await.unwrap();
        }
        for sql in [
            "INSERT INTO t(b) SELECT randomblob(3000) FROM (VALUES (1), (2), (3), (4), (5), (6), (7))",
            "UPDATE t SET b = randomblob(10) WHERE a % 3 = 0",
            "CREATE INDEX IF NOT EXISTS i ON t(b)",
            "DELETE FROM t WHERE a % 4 = 1",
            "INSERT INTO t(b) VALUES (zeroblob(200000))",
            "VACUUM",
        ] {
            client.execute(sql, params![]).await.unwrap();
            history.push((now().await, export(&client, "app").await));
        }
        node.shutdown().await.unwrap();
    }
    let backup = Backup::open(&config(&bucket)).await.unwrap();
    assert_eq!(
        backup.catalogue().archives().len(),
        1,
        "a restart is no fork"
    );
    for (moment, file) in &history {
        let (_aside, rebuilt) = restore(&bucket, Target::At(*moment)).await;
        assert_eq!(difference(&pages(&rebuilt, "app"), file), None, "{moment}");
    }
    let (aside, rebuilt) = restore(&bucket, Target::Last).await;
    let (_, last) = history.last().unwrap();
    assert_eq!(difference(&pages(&rebuilt, "app"), last), None);
    let mut own = std::fs::read(directory.join("databases/app.sqlite")).unwrap();
    // The node's file is in WAL mode, while a restored copy is in rollback journal mode.
    own[18..20].copy_from_slice(&[1, 1]);
    assert_eq!(difference(&own, last), None);
    let taken = aside.path().join("taken.sqlite");
    rebuilt.take("app", &taken).unwrap();
    assert_eq!(difference(&std::fs::read(taken).unwrap(), last), None);
}

const DATABASES: [&str; 2] = ["app", "other"];

/// The content of the databases at a point in time.
struct Moment {
    at: Time,
    files: [Vec<u8>; 2],
}

/// Settings under which incremental snapshots follow each other quickly.
fn frequent_snapshots(bucket: &Path) -> Config {
    let mut config = config(bucket);
    config.delay = Duration::from_millis(10);
    config.snapshot_log_bytes = 1;
    config
}

/// The backup's history; `None` while there is none.
async fn archive(bucket: &Path) -> Option<Archive> {
    let backup = Backup::open(&config(bucket)).await.unwrap();
    backup.catalogue().archives().first().copied().cloned()
}

/// Writes to the databases in turn, until restoring the last state needs a full snapshot and three incremental ones.
/// Returns the state after each write.
async fn live(directory: &Path, bucket: &Path) -> Vec<Moment> {
    let node = start(&builder(directory, frequent_snapshots(bucket))).await;
    let client = Client::connect([node.address()]).await.unwrap();
    let mut files = [Vec::new(), Vec::new()];
    for (name, file) in DATABASES.iter().zip(&mut files) {
        let client = client.with_database(name);
        let table = "CREATE TABLE t(a INTEGER PRIMARY KEY, b BLOB)";
        client.execute(table, params![]).await.unwrap();
        *file = export(&client, name).await;
    }
    let mut past = Vec::new();
    eventually("a chain of snapshots", async || {
        let (round, which) = (past.len() / 2, past.len() % 2);
        let sql = [
            "INSERT INTO t(b) SELECT randomblob(3000) FROM (VALUES (1), (2), (3), (4), (5), (6), (7))",
            "UPDATE t SET b = randomblob(3000) WHERE a % 3 = 0",
            "DELETE FROM t WHERE a % 4 = 1",
            "VACUUM",
        ][round % 4];
        let client = client.with_database(DATABASES[which]);
        client.execute(sql, params![]).await.unwrap();
        files[which] = export(&client, DATABASES[which]).await;
        past.push(Moment {
            at: now().await,
            files: files.clone(),
        });
        let plan = archive(bucket).await?.plan(Target::Last).ok()?;
        (plan.snapshots.len() > 3).then_some(())
    })
    .await;
    node.shutdown().await.unwrap();
    past
}

/// A full snapshot and the incremental ones on top of it restore the database byte for byte, also when only one of the
/// databases in them is requested.
#[tokio::test(flavor = "multi_thread")]
async fn incremental_snapshots_are_restored() {
    let root = tempfile::tempdir().unwrap();
    let bucket = root.path().join("bucket");
    let past = live(&root.path().join("node"), &bucket).await;
    for moment in &past {
        for (name, file) in DATABASES.iter().zip(&moment.files) {
            let target = Target::At(moment.at);
            let (_aside, rebuilt) = try_restore(&bucket, Some(name), target).await.unwrap();
            let restored: Vec<_> = rebuilt.databases.iter().map(|it| &it.name).collect();
            assert_eq!(restored, [name]);
            let differs = difference(&pages(&rebuilt, name), file);
            assert_eq!(differs, None, "{name} at {}", moment.at);
        }
    }
    let plan = archive(&bucket).await.unwrap().plan(Target::Last).unwrap();
    let bases: Vec<_> = plan.snapshots.iter().map(|it| it.snapshot.base).collect();
    assert!(
        bases[0] == 0 && bases[1..].iter().all(|base| *base > 0),
        "{bases:?}"
    );
}

/// `--keep` deletes older objects, and every later point is still restorable. The last state is kept however old it is.
#[tokio::test(flavor = "multi_thread")]
async fn expired_objects_are_deleted() {
    let root = tempfile::tempdir().unwrap();
    let (directory, bucket) = (root.path().join("node"), root.path().join("bucket"));
    let past = live(&directory, &bucket).await;
    let all = archive(&bucket).await.unwrap();

    let copied = root.path().join("copied");
    copy(&bucket, &copied);
    let oldest = all.plan(Target::Last).unwrap().snapshots[2].time;
    let obsolete = all.obsolete(oldest, None);
    assert!(!obsolete.is_empty());
    for name in obsolete {
        let objects = config(&copied).open().unwrap();
        objects.delete(&name.to_string()).await.unwrap();
    }
    for moment in past.iter().filter(|moment| moment.at >= oldest) {
        let (_aside, rebuilt) = restore(&copied, Target::At(moment.at)).await;
        for (name, file) in DATABASES.iter().zip(&moment.files) {
            let differs = difference(&pages(&rebuilt, name), file);
            assert_eq!(differs, None, "{name} at {}", moment.at);
        }
    }

    // A node for which all objects have expired.
    let late = now().await;
    assert!(!all.obsolete(late, None).is_empty());
    let mut config = frequent_snapshots(&bucket);
    config.keep = Some(Duration::from_nanos(1));
    let node = start(&builder(&directory, config)).await;
    eventually("order", async || {
        let archive = archive(&bucket).await?;
        archive.obsolete(late, None).is_empty().then_some(())
    })
    .await;
    node.shutdown().await.unwrap();
    let first = Target::At(all.spans()[0].from.time);
    let gone = try_restore(&bucket, None, first).await;
    assert!(matches!(gone, Err(Error::NotInBackup(_))), "{gone:?}");
    let (_aside, rebuilt) = restore(&bucket, Target::Last).await;
    for (name, file) in DATABASES.iter().zip(&past.last().unwrap().files) {
        assert_eq!(difference(&pages(&rebuilt, name), file), None, "{name}");
    }
}

/// Objects that a bucket's lifecycle rule deletes, such as the only full snapshot of an idle cluster, are uploaded
/// again. The backup of a decommissioned cluster can be deleted.
#[tokio::test(flavor = "multi_thread")]
async fn missing_objects_are_uploaded_again() {
    let root = tempfile::tempdir().unwrap();
    let (directory, bucket) = (root.path().join("node"), root.path().join("bucket"));
    let mut often = config(&bucket);
    often.keep = Some(Duration::from_secs(10));
    let node = start(&builder(&directory, often)).await;
    let client = Client::connect([node.address()]).await.unwrap();
    let client = client.with_database("app");
    let table = "CREATE TABLE t(a INTEGER PRIMARY KEY, b BLOB)";
    client.execute(table, params![]).await.unwrap();
    let file = export(&client, "app").await;
    let there = async || {
        archive(&bucket).await?;
        let (_aside, rebuilt) = try_restore(&bucket, None, Target::Last).await.ok()?;
        // The first snapshot may be older than the database.
        let has_database = !rebuilt.databases.is_empty();
        (has_database && pages(&rebuilt, "app") == file).then_some(())
    };
    eventually("a backup", there).await;
    for name in archive(&bucket).await.unwrap().everything() {
        let objects = config(&bucket).open().unwrap();
        objects.delete(&name.to_string()).await.unwrap();
    }
    eventually("a backup once more", there).await;
    node.shutdown().await.unwrap();

    let backup = Backup::open(&config(&bucket)).await.unwrap();
    let cluster = backup.catalogue().archives()[0].cluster();
    assert!(backup.forget(cluster).await.unwrap() > 1);
    assert!(archive(&bucket).await.is_none());
    let again = Backup::open(&config(&bucket)).await.unwrap();
    assert!(again.forget(cluster).await.is_err());
}
