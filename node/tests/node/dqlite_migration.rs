//! Migration of a dqlite server's data directory.

use std::collections::BTreeMap;
use std::path::Path;

use crate::support::{client, rows, start};
use ferrolite_client::params;
use ferrolite_dqlite_files::testing::{Entry, Frames, PAGE_BYTES, segment};
use ferrolite_dqlite_files::{Member as Old, Role as OldRole};
use ferrolite_node::Node;
use ferrolite_node::recovery::{self, Member, Role};

/// A dqlite server's directory, with a database `app` that has three rows.
async fn server(root: &Path, members: u64) -> std::path::PathBuf {
    let made = root.join("made");
    let node = Node::builder(1, "127.0.0.1:0", &made).bootstrap();
    let node = node.start().await.unwrap();
    let app = client(node.address()).await;
    for sql in ["CREATE TABLE t(a)", "INSERT INTO t VALUES (1), (2), (3)"] {
        app.execute(sql, params![]).await.unwrap();
    }
    node.shutdown().await.unwrap();
    let file = std::fs::read(made.join("databases/app.sqlite")).unwrap();
    let pages = (1..).zip(file.chunks(PAGE_BYTES).map(<[u8]>::to_vec));
    let members = (1..=members).map(|id| Old {
        id,
        address: id.to_string(),
        role: OldRole::Voter,
    });
    let entries = vec![
        Entry::configuration(1, &members.collect::<Vec<_>>()),
        Entry::command(1, &Frames::new("app", pages.collect()).command()),
    ];
    let directory = root.join("dqlite");
    std::fs::create_dir(&directory).unwrap();
    std::fs::write(directory.join("open-1"), segment(&[entries])).unwrap();
    directory
}

/// The files directly in a directory, without its subdirectories.
fn files(directory: &Path) -> BTreeMap<std::ffi::OsString, Vec<u8>> {
    let entries = std::fs::read_dir(directory).unwrap().map(Result::unwrap);
    let files = entries.filter(|entry| entry.path().is_file());
    files
        .map(|entry| (entry.file_name(), std::fs::read(entry.path()).unwrap()))
        .collect()
}

/// A node that replaces a server in the same directory keeps its rows, leaves the old files unchanged, and persists its
/// own writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_is_migrated() {
    let root = tempfile::tempdir().unwrap();
    let directory = server(root.path(), 1).await;
    let old = files(&directory);
    let builder = Node::builder(1, "127.0.0.1:0", &directory);
    let node = builder.clone().start().await.unwrap();
    let app = client(node.address()).await;
    assert_eq!(rows(&app).await, [3, 6]);
    let insert = "INSERT INTO t VALUES (4)";
    app.execute(insert, params![]).await.unwrap();
    node.stop().await;
    let node = builder.start().await.unwrap();
    assert_eq!(rows(&client(node.address()).await).await, [4, 10]);
    node.stop().await;
    let now = files(&directory);
    assert!(old.iter().all(|(name, bytes)| now.get(name) == Some(bytes)));
}

/// A server with several members is not migrated by default, since each would create a cluster, and a corrupt one is
/// not partly migrated.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ambiguous_or_corrupt_data_is_not_migrated() {
    let root = tempfile::tempdir().unwrap();
    let directory = server(root.path(), 3).await;
    let old = files(&directory);
    let own = root.path().join("own");
    let builder = Node::builder(2, "127.0.0.1:0", &own).take_over(&directory);
    let error = builder.clone().start().await.unwrap_err();
    assert!(error.to_string().contains("2 at 2"), "{error}");

    let file = directory.join("open-1");
    let mut damaged = old[file.file_name().unwrap()].clone();
    damaged[20] ^= 1;
    std::fs::write(&file, damaged).unwrap();
    let error = builder.clone().take_over_alone().start().await;
    let error = error.unwrap_err().to_string();
    assert!(error.contains("open-1, byte"), "{error}");
    assert_eq!(recovery::owner(&own).unwrap(), None);

    std::fs::write(&file, &old[file.file_name().unwrap()]).unwrap();
    let node = builder.take_over_alone().start().await.unwrap();
    assert_eq!(rows(&client(node.address()).await).await, [3, 6]);
    node.stop().await;
    assert_eq!(files(&directory), old);
}

/// A migration resumes if it was interrupted while the complete staging directory was being moved into place.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_migration_resumes() {
    let root = tempfile::tempdir().unwrap();
    let directory = server(root.path(), 1).await;
    let complete = directory.join("takeover");
    crate::support::copy(&root.path().join("made"), &complete);
    std::fs::rename(complete.join("log"), directory.join("log")).unwrap();
    let node = Node::builder(1, "127.0.0.1:0", &directory).start().await;
    let node = node.unwrap();
    assert_eq!(rows(&client(node.address()).await).await, [3, 6]);
    node.stop().await;
    assert!(!complete.exists());
}

/// A cluster can be recovered from directories that have only dqlite's files so far.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn named_members_take_over() {
    let root = tempfile::tempdir().unwrap();
    let directory = server(root.path(), 3).await;
    let own = directory.join("ferrolite");
    let first = Node::builder(1, "127.0.0.1:0", root.path().join("address"));
    let first = first.start().await.unwrap();
    let address = first.address().to_owned();
    first.stop().await;
    let members = [(1, Role::Voter), (2, Role::Voter)].map(|(id, role)| Member {
        id,
        address: if id == 1 {
            address.clone()
        } else {
            "2".to_owned()
        },
        role,
    });
    recovery::reconfigure(&own, &members).unwrap();
    let second = Node::builder(2, "127.0.0.1:0", root.path().join("2"));
    crate::support::copy(&own, &root.path().join("2"));
    let second = second.take_over(&directory).start().await.unwrap();
    assert!(!second.is_member());
    let first = start(&Node::builder(1, &address, &own).take_over(&directory)).await;
    assert_eq!(rows(&client(&address).await).await, [3, 6]);
    for node in [first, second] {
        node.stop().await;
    }
}

#[tokio::test]
async fn peers_do_not_form_an_empty_cluster_beside_dqlites_files() {
    let root = tempfile::tempdir().unwrap();
    let directory = server(root.path(), 1).await;
    let before = files(&directory);
    let builder = Node::builder(1, "127.0.0.1:0", &directory);
    let peer = builder.clone().peers(["127.0.0.1:0"]);
    let refusal = peer.clone().launch().unwrap_err().to_string();
    assert!(refusal.contains("once with bootstrap()"), "{refusal}");
    assert!(files(&directory) == before);

    start(&builder.bootstrap()).await.stop().await;
    assert!(start(&peer).await.is_member());
}

/// Linked subdirectories receive the data, unless they hold other files.
#[cfg(unix)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_follows_links() {
    let root = tempfile::tempdir().unwrap();
    let (directory, log) = (server(root.path(), 1).await, root.path().join("made/log"));
    std::os::unix::fs::symlink(&log, directory.join("log")).unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", &directory);
    builder.clone().start().await.unwrap_err();
    for name in files(&log).keys() {
        std::fs::remove_file(log.join(name)).unwrap();
    }
    let node = builder.start().await.unwrap();
    assert_eq!(rows(&client(node.address()).await).await, [3, 6]);
    node.stop().await;
    assert!(directory.join("log").is_symlink() && !files(&log).is_empty());
}
