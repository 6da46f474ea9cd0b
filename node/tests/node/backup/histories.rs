//! Clones, restored disks and dropped databases: each backup history stays consistent and without gaps.

use std::path::PathBuf;

use ferrolite_backup::{Codec, Name};
use ferrolite_node::backup::History;

use super::*;

/// A data directory with the table `t`, and its backup.
struct Machine {
    root: tempfile::TempDir,
    bucket: PathBuf,
}

impl Machine {
    async fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let bucket = root.path().join("bucket");
        let machine = Self { root, bucket };
        let (node, client) = machine.start("original").await;
        client
            .execute("CREATE TABLE t(a)", params![])
            .await
            .unwrap();
        node.shutdown().await.unwrap();
        copy(&machine.path("original"), &machine.path("copy"));
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    async fn start(&self, name: &str) -> (Node, Client) {
        self.start_with(name, config(&self.bucket)).await
    }

    async fn start_with(&self, name: &str, config: Config) -> (Node, Client) {
        let node = start(&builder(&self.path(name), config)).await;
        let client = crate::support::client(node.address()).await;
        (node, client)
    }

    /// Starts a node, adds rows, and stops it. Returns the database.
    async fn run(&self, name: &str, config: Config, rows: usize) -> Vec<u8> {
        let (node, client) = self.start_with(name, config).await;
        let file = insert(&client, rows).await;
        node.shutdown().await.unwrap();
        file
    }

    async fn open(&self) -> Backup {
        Backup::open(&config(&self.bucket)).await.unwrap()
    }

    /// Verifies every history, and returns the last state of each.
    async fn last_states(&self) -> Vec<(History, Vec<u8>)> {
        let backup = self.open().await;
        let mut states = Vec::new();
        for archive in backup.catalogue().archives() {
            let checked = backup.check_history(archive, &mut |_| {}).await.unwrap();
            assert_eq!(
                (checked.damaged, archive.defects()),
                (0, vec![]),
                "{checked:?}"
            );
            let (aside, tell) = (tempfile::tempdir().unwrap(), &mut |_: Event<'_>| {});
            let rebuilt = backup.restore_history(archive, None, Target::Last, aside.path(), tell);
            states.push((archive.history(), pages(&rebuilt.await.unwrap(), "app")));
        }
        states.sort();
        states
    }

    /// Rewrites the backup as the first format version has it.
    async fn remove_chain(&self) {
        let (bucket, codec) = (config(&self.bucket).open().unwrap(), Codec::default());
        for name in archive(&self.bucket).await.unwrap().everything() {
            let bytes = bucket.get(&name.to_string()).await.unwrap();
            let piece = match name {
                Name::Log(name) => codec.log(name.cluster, &codec.read_log(&name, &bytes).unwrap()),
                Name::End(end) => {
                    let mut summary = codec.read_end(&end, &bytes).unwrap();
                    summary.more.truncate(4);
                    codec.end(&end, &summary)
                }
                Name::Part(_) => continue,
            };
            let piece = piece.unwrap();
            bucket.put(&piece.name, piece.bytes).await.unwrap();
        }
    }
}

async fn insert(client: &Client, rows: usize) -> Vec<u8> {
    for _ in 0..rows {
        let sql = "INSERT INTO t VALUES (randomblob(100))";
        client.execute(sql, params![]).await.unwrap();
    }
    export(client, "app").await
}

async fn backup_status(client: &Client) -> serde_json::Value {
    let status: serde_json::Value = serde_json::from_str(&client.status().await.unwrap()).unwrap();
    status["backup"].clone()
}

/// Drops a database, and waits until its content has left the log.
async fn drop_and_erase(client: &Client, directory: &Path) {
    const SECRET: &str = "q7Zk2wXv9Lm4";
    let sql = format!("CREATE TABLE t AS SELECT '{SECRET}' AS a");
    client
        .with_database("scratch")
        .execute(&sql, params![])
        .await
        .unwrap();
    let is_in_log = || {
        let files = std::fs::read_dir(directory.join("log")).unwrap();
        let mut files = files.filter_map(|file| std::fs::read(file.ok()?.path()).ok());
        files.any(|file| file.windows(SECRET.len()).any(|it| it == SECRET.as_bytes()))
    };
    assert!(is_in_log());
    client.drop_database("scratch").await.unwrap();
    eventually("the erasure", async || (!is_in_log()).then_some(())).await;
}

/// Both copies write at the same time. Each ends up with a history of its own, and finds it again after a restart.
#[tokio::test(flavor = "multi_thread")]
async fn a_clone_gets_its_own_history() {
    let machine = Machine::new().await;
    let ((one, first), (other, second)) =
        tokio::join!(machine.start("original"), machine.start("copy"));
    let files = tokio::join!(insert(&first, 20), insert(&second, 20));
    let stopped = tokio::join!(one.shutdown(), other.shutdown());
    stopped.0.and(stopped.1).unwrap();
    let states = machine.last_states().await;
    for file in [files.0, files.1] {
        assert!(states.iter().any(|(_, state)| *state == file));
    }
    for name in ["original", "copy"] {
        let file = machine.run(name, config(&machine.bucket), 1).await;
        let later = machine.last_states().await;
        assert!(later.iter().any(|(_, state)| *state == file), "{name}");
        assert_eq!(later.len(), states.len());
    }
}

/// The fork is reported, and neither retention nor `forget` touches the other history.
#[tokio::test(flavor = "multi_thread")]
async fn a_restored_disk_leaves_the_old_history_alone() {
    let machine = Machine::new().await;
    let lost = machine
        .run("original", frequent_snapshots(&machine.bucket), 30)
        .await;
    let before = archive(&machine.bucket).await.unwrap().everything();
    let mut forgetful = frequent_snapshots(&machine.bucket);
    forgetful.keep = Some(Duration::from_nanos(1));
    let (node, client) = machine.start_with("copy", forgetful).await;
    let mut first = None;
    let file = eventually("retention in the new history", async || {
        let file = insert(&client, 1).await;
        let backup = machine.open().await;
        let archives = backup.catalogue().archives();
        let new = archives
            .iter()
            .find(|it| it.history() != History::ORIGINAL)?;
        let oldest = new.log_ranges().min()?;
        (*first.get_or_insert(oldest) != oldest).then_some(file)
    })
    .await;
    let status = backup_status(&client).await;
    assert!(
        status["fork"].is_string() && status["histories"] == 2,
        "{status}"
    );
    node.shutdown().await.unwrap();

    let backup = machine.open().await;
    let new = backup.catalogue().archives()[0];
    assert_eq!(status["history"], new.history().to_string());
    let (_aside, rebuilt) = restore(&machine.bucket, Target::Last).await;
    assert!(pages(&rebuilt, "app") == file);
    backup.forget(new.cluster()).await.unwrap_err();
    backup.forget_history(new).await.unwrap();
    assert_eq!(archive(&machine.bucket).await.unwrap().everything(), before);
    assert!(machine.last_states().await == [(History::ORIGINAL, lost)]);
}

/// The copy has run without the backup, and no longer has the entries to compare. That is a fork for the copy, and a gap for the original.
#[tokio::test(flavor = "multi_thread")]
async fn a_fork_is_found_after_the_log_was_truncated() {
    let machine = Machine::new().await;
    machine.run("original", config(&machine.bucket), 1).await;
    for (name, is_fork) in [("original", false), ("copy", true)] {
        let builder = Node::builder(1, "127.0.0.1:0", machine.path(name));
        let builder = builder.bootstrap().without_backup();
        let node = start(&builder).await;
        let client = crate::support::client(node.address()).await;
        insert(&client, if is_fork { 40 } else { 5 }).await;
        drop_and_erase(&client, &machine.path(name)).await;
        node.shutdown().await.unwrap();
        if is_fork {
            // Give the copy a later term than any in the backup, so that terms reveal nothing.
            for _ in 0..3 {
                let node = start(&builder).await;
                insert(&crate::support::client(node.address()).await, 1).await;
                node.shutdown().await.unwrap();
            }
            let node = start(&builder).await;
            drop_and_erase(
                &crate::support::client(node.address()).await,
                &machine.path(name),
            )
            .await;
            node.shutdown().await.unwrap();
        }
        let file = machine.run(name, config(&machine.bucket), 1).await;
        assert_eq!(
            machine.open().await.catalogue().archives().len(),
            1 + usize::from(is_fork)
        );
        let (_aside, rebuilt) = restore(&machine.bucket, Target::Last).await;
        assert!(pages(&rebuilt, "app") == file, "{name}");
    }
}

/// Objects of two copies in one directory, with and without a chain: the check reports them, and restore refuses.
#[tokio::test(flavor = "multi_thread")]
async fn mixed_histories_are_refused() {
    for has_chain in [true, false] {
        let machine = Machine::new().await;
        let shared = archive(&machine.bucket)
            .await
            .unwrap()
            .last_index()
            .unwrap();
        let elsewhere = machine.path("elsewhere");
        copy(&machine.bucket, &elsewhere);
        machine.run("original", config(&machine.bucket), 3).await;
        machine.run("copy", config(&elsewhere), 5).await;
        copy(&elsewhere, &machine.bucket);
        if !has_chain {
            machine.remove_chain().await;
        }
        let backup = machine.open().await;
        let archive = backup.catalogue().archives()[0];
        let checked = backup.check_history(archive, &mut |_| {}).await.unwrap();
        assert!(checked.damaged > 0 && !checked.conflicts.is_empty());
        let refused = try_restore(&machine.bucket, None, Target::Last).await;
        assert!(
            matches!(refused, Err(Error::BackupConflict(_))),
            "{refused:?}"
        );
        restore(&machine.bucket, Target::Index(shared)).await;
    }
}

/// A backup without a chain is continued as the same history.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_format_1_is_continued() {
    let machine = Machine::new().await;
    let old = machine.run("original", config(&machine.bucket), 2).await;
    let moment = now().await;
    machine.remove_chain().await;
    let new = machine.run("original", config(&machine.bucket), 2).await;
    assert!(machine.last_states().await == [(History::ORIGINAL, new)]);
    let (_aside, rebuilt) = restore(&machine.bucket, Target::At(moment)).await;
    assert!(pages(&rebuilt, "app") == old);
}

/// The purge of a dropped database waits for the backup, which then uploads without its usual delay.
#[tokio::test(flavor = "multi_thread")]
async fn a_drop_leaves_no_gap() {
    let machine = Machine::new().await;
    let mut slow = config(&machine.bucket);
    slow.delay = Duration::from_secs(3600);
    let (node, client) = machine.start_with("original", slow).await;
    let file = insert(&client, 2).await;
    let moment = now().await;
    client.drop_database("app").await.unwrap();
    drop_and_erase(&client.with_database("scratch"), &machine.path("original")).await;
    node.stop().await;
    assert_eq!(archive(&machine.bucket).await.unwrap().defects(), []);
    let (_aside, rebuilt) = restore(&machine.bucket, Target::At(moment)).await;
    assert!(pages(&rebuilt, "app") == file);
}

/// A leader that uploads the transactions of an earlier term gives them their original commit times.
#[tokio::test(flavor = "multi_thread")]
async fn commit_times_survive_a_leader_change() {
    let machine = Machine::new().await;
    let builder = Node::builder(1, "127.0.0.1:0", machine.path("original"));
    let node = start(&builder.without_backup()).await;
    let client = crate::support::client(node.address()).await;
    let mut moments = Vec::new();
    for _ in 0..3 {
        let file = insert(&client, 1).await;
        moments.push((now().await, file));
    }
    node.shutdown().await.unwrap();
    machine.run("original", config(&machine.bucket), 1).await;
    for (moment, file) in moments {
        let (_aside, rebuilt) = restore(&machine.bucket, Target::At(moment)).await;
        assert_eq!(difference(&pages(&rebuilt, "app"), &file), None, "{moment}");
    }
}
