//! File permissions: data files are private to their owner, even if the umask would let others read them.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Output;

use ferrolite_client::params;
use ferrolite_node::{Node, Options, backup};
use rustix::fs::Mode;

use crate::harness::{Cluster, eventually, finished, program, text};

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

/// Checks everything below `directory`, and returns the files.
fn private_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let expected = if path.is_dir() { 0o700 } else { 0o600 };
        assert_eq!(mode(&path), expected, "{}", path.display());
        match path.is_dir() {
            true => files.extend(private_files(&path)),
            false => files.push(path),
        }
    }
    files
}

async fn run(directory: &Path, arguments: &[&str]) -> Output {
    finished(program().current_dir(directory).args(arguments)).await
}

/// An embedded node leaves the umask alone, so every file has to be created with its mode.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_backups_and_exports_are_private() {
    rustix::process::umask(Mode::from_raw_mode(0o022));
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let mut options = Options::default();
    let bucket = root.join("backups/app");
    options.backup = Some(backup::Config::read(bucket.to_str().unwrap()).unwrap());
    let first = Node::builder(1, "127.0.0.1:0", root.join("nodes/1")).options(options.clone());
    let first = first.bootstrap().start().await.unwrap();
    let second = Node::builder(2, "127.0.0.1:0", root.join("nodes/2")).options(options.clone());
    let second = second.join([first.address()]).start().await.unwrap();
    let succeeds = async |arguments: &[&str]| {
        let output = run(root, &[arguments, &["--servers", first.address()]].concat()).await;
        assert!(
            output.status.success(),
            "{arguments:?}: {}",
            text(&output.stderr)
        );
    };
    succeeds(&["shell", "app", "CREATE TABLE t(a UNIQUE)"]).await;
    succeeds(&["changes", "app", "--until-now"]).await;
    succeeds(&["shell", "app", "INSERT INTO t VALUES (1)"]).await;
    succeeds(&["export", "app", "export.sqlite"]).await;
    succeeds(&["import", "export.sqlite", "--database", "copy"]).await;
    succeeds(&["shell", "app", ".output dump.sql", ".dump"]).await;
    eventually("the backup has the database", async || {
        let restored = run(root, &["restore", "backups/app", "restored", "--replace"]).await;
        (restored.status.success() && root.join("restored/app.sqlite").exists()).then_some(())
    })
    .await;
    second.shutdown().await.unwrap();
    first.shutdown().await.unwrap();
    let files = private_files(root);
    for expected in [
        "nodes/1/changes",
        "nodes/2/databases",
        "backups/app",
        "dump.sql",
        "export.sqlite",
    ] {
        assert!(
            files
                .iter()
                .any(|file| file.starts_with(root.join(expected))),
            "{expected}: {files:?}"
        );
    }

    // Existing files and directories keep their modes.
    let (directory, database) = (
        root.join("nodes/1"),
        root.join("nodes/1/databases/app.sqlite"),
    );
    fs::set_permissions(&directory, Permissions::from_mode(0o750)).unwrap();
    fs::set_permissions(&database, Permissions::from_mode(0o640)).unwrap();
    let again = Node::builder(1, "127.0.0.1:0", &directory)
        .options(options)
        .start()
        .await
        .unwrap();
    again.stop().await;
    assert_eq!((mode(&directory), mode(&database)), (0o750, 0o640));
}

/// The engine creates the files of temporary tables by itself.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn temporary_files_are_private() {
    rustix::process::umask(Mode::from_raw_mode(0o022));
    let mut cluster = Cluster::with_options(0, &[]).await;
    cluster.join_with_temporary_directory(1).await;
    let client = cluster.client().await;
    let mut session = client.session().await.unwrap();
    let create = "CREATE TEMP TABLE t AS SELECT randomblob(1000) FROM generate_series(1, 100)";
    session.execute(create, params![]).await.unwrap();
    assert!(!private_files(&cluster.temporary_directory()).is_empty());
}
