//! Offline commands on directories that an operator has rearranged, and keyrings that do not belong.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::Path;

use super::procedures::{insert, rows, status};
use super::{Key, files_below, run, unencrypted};
use crate::harness::{Cluster, eventually, finished, text};

const ROWS: (i64, i64) = (100, 300_100);

async fn stopped_node(options: &[&str]) -> Cluster {
    let mut cluster = Cluster::with_options(0, &["--log-mib", "1"]).await;
    cluster
        .add(1)
        .start(&[&["--bootstrap"], options].concat())
        .await;
    insert(&cluster.client().await).await;
    assert!(cluster.node(1).terminate().await.success());
    cluster
}

async fn assert_serves(cluster: &mut Cluster, options: &[&str]) {
    cluster.node(1).start(options).await;
    assert_eq!(rows(&cluster.client().await).await, ROWS);
    assert!(cluster.node(1).terminate().await.success());
}

fn succeeded((code, printed): (Option<i32>, String)) {
    assert_eq!(code, Some(0), "{printed}");
}

fn other_file_system() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").unwrap()
}

fn move_and_link(file: &Path, to: &Path) {
    let target = to.join(file.file_name().unwrap());
    fs::copy(file, &target).unwrap();
    fs::remove_file(file).unwrap();
    symlink(target, file).unwrap();
}

fn access(path: &Path) -> (u32, u32, u32) {
    let found = path.metadata().unwrap();
    (found.uid(), found.gid(), found.mode())
}

/// Changes the mode of a file and, if this is root, its owner.
fn hand_over(path: &Path) -> (u32, u32, u32) {
    fs::set_permissions(path, Permissions::from_mode(0o640)).unwrap();
    if rustix::process::geteuid().is_root() {
        lchown(path.canonicalize().unwrap(), Some(65534), Some(65533)).unwrap();
    }
    access(path)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_keep_owners_modes_and_links() {
    let (mut cluster, key, elsewhere) =
        (stopped_node(&[]).await, Key::new("1"), other_file_system());
    let directory = cluster.node(1).directory.clone();
    let links = [
        "identity",
        "databases/main.sqlite",
        "log/0000000000000001.log",
    ]
    .map(|it| directory.join(it));
    links
        .iter()
        .for_each(|it| move_and_link(it, elsewhere.path()));
    fs::remove_file(directory.join("LOCK")).unwrap();
    let before: Vec<_> = files_below(&directory)
        .into_iter()
        .map(|(path, _)| (hand_over(&path), path))
        .collect();
    let voter = format!("1={}", cluster.node(1).address);
    let recover = ["recover", "--yes", "--voters", &voter, "--copies"];
    for command in [
        &["verify"][..],
        &["inspect"],
        &["encrypt"],
        &["encrypt"],
        &recover[..4],
        &recover,
        &["decrypt"],
    ] {
        succeeded(run(&[command, &key.option(), &[directory.to_str().unwrap()]].concat()).await);
        assert!(links.iter().all(|it| it.is_symlink()), "{command:?}");
        assert!(command != ["encrypt"] || unencrypted(&directory).is_empty());
        for (path, _) in files_below(&directory) {
            match before.iter().find(|it| it.1 == path) {
                Some((expected, _)) => assert_eq!(access(&path), *expected, "{command:?} {path:?}"),
                None => assert_eq!(access(&path).0, before[0].0.0, "{command:?} {path:?}"),
            }
        }
    }
    assert_eq!(access(&directory.join("successors")).0, before[0].0.0);
    assert_eq!(files_below(elsewhere.path()).len(), links.len());
    assert_serves(&mut cluster, &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_files_and_renewed_certificates_keep_owners_modes_and_links() {
    let (root, elsewhere) = (tempfile::tempdir().unwrap(), other_file_system());
    let at = |name: &str| root.path().join(name).display().to_string();
    let [backup, restored, file, tls] =
        ["backup", "restored", "restored/main.sqlite", "tls"].map(at);
    let cluster =
        Cluster::with_options(1, &["--backup", &backup, "--backup-delay-ms", "100"]).await;
    insert(&cluster.client().await).await;
    let restore = ["restore", &backup, &restored, "--replace"];
    eventually("the backup has the database", async || {
        (run(&restore).await.0 == Some(0) && Path::new(&file).exists()).then_some(())
    })
    .await;
    let renew = ["certificate", &tls, "--node", "a", "--renew"];
    succeeded(run(&renew[..4]).await);
    let key = at("tls/a/key.pem");
    for path in [&file, &key] {
        move_and_link(path.as_ref(), elsewhere.path());
    }
    let restore_one = ["restore", &backup, "main", &file, "--replace"];
    let export = [
        "export",
        "main",
        &file,
        "--force",
        "--servers",
        &cluster.addresses()[0],
    ];
    for (command, path) in [
        (&restore[..], &file),
        (&restore_one, &file),
        (&export, &file),
        (&renew, &key),
    ] {
        let path = Path::new(path);
        fs::write(path, "").unwrap();
        let expected = hand_over(path);
        succeeded(run(command).await);
        assert!(
            path.is_symlink() && !fs::read(path).unwrap().is_empty(),
            "{command:?}"
        );
        assert_eq!(access(path), expected, "{command:?}");
    }
    fs::write(elsewhere.path().join("main.sqlite-wal"), "frames").unwrap();
    for command in [&restore[..], &restore_one] {
        let (code, printed) = run(command).await;
        assert!(
            code != Some(0) && printed.contains("-wal exists"),
            "{printed}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_key_is_discarded_while_a_file_needs_it() {
    let key = Key::new("1");
    let mut cluster = stopped_node(&key.option()).await;
    let (directory, away) = (
        cluster.node(1).directory.clone(),
        cluster.root().join("away"),
    );
    for name in ["databases/main.sqlite", "databases", "log", "hard-state"] {
        let path = directory.join(name);
        fs::rename(&path, &away).unwrap();
        let keyring = fs::read(directory.join("keys")).unwrap();
        symlink("unmounted", &path).unwrap();
        for is_linked in [true, false] {
            for command in ["encrypt", "decrypt"] {
                let (code, printed) = key.run(command, &directory).await;
                assert!(
                    code == Some(1) && printed.contains("missing"),
                    "{name}: {printed}"
                );
                assert!(fs::read(directory.join("keys")).unwrap() == keyring);
            }
            if is_linked {
                fs::remove_file(&path).unwrap();
            }
        }
        fs::rename(&away, &path).unwrap();
    }
    let (database, copy) = (
        cluster.node(1).database("main"),
        directory.join("saved/copy"),
    );
    fs::create_dir(directory.join("saved")).unwrap();
    fs::copy(&database, &copy).unwrap();
    for command in ["encrypt", "decrypt"] {
        succeeded(key.run(command, &directory).await);
    }
    assert!(fs::read(copy).unwrap() == fs::read(database).unwrap());
    assert_serves(&mut cluster, &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_or_outdated_keyring_is_refused_with_a_remedy() {
    let key = Key::new("1");
    let mut cluster = stopped_node(&key.option()).await;
    let directory = cluster.node(1).directory.clone();
    let file = directory.join("keys");
    let older = fs::read(&file).unwrap();
    succeeded(key.run("encrypt", &directory).await);
    let right = fs::read(&file).unwrap();
    key.set("21");
    for keyring in [None, Some(&[][..]), Some(&right[..4120]), Some(&older)] {
        keyring
            .map_or_else(|| fs::remove_file(&file), |it| fs::write(&file, it))
            .unwrap();
        let before = files_below(&directory);
        let served = finished(cluster.node(1).command().args(key.option())).await;
        assert_eq!(served.status.code(), Some(2));
        let mut outcomes = vec![(Some(2), text(&served.stderr))];
        for command in ["encrypt", "decrypt", "verify"] {
            outcomes.push(key.run(command, &directory).await);
        }
        for (code, printed) in outcomes {
            assert!(
                code != Some(0)
                    && printed.contains("`keys`")
                    && printed.contains("replace the node"),
                "{printed}"
            );
        }
        assert!(files_below(&directory) == before);
    }
    fs::write(&file, &right).unwrap();
    assert_serves(&mut cluster, &key.option()).await;
    for name in ["keys", "identity"] {
        fs::remove_file(directory.join(name)).unwrap();
    }
    let served = finished(cluster.node(1).command().arg("--bootstrap")).await;
    assert!(text(&served.stderr).contains("`keys` is missing"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operators_files_stay_and_exposed_data_is_reported() {
    let (mut cluster, mut key) = (stopped_node(&[]).await, Key::new("1"));
    let directory = cluster.node(1).directory.clone();
    fs::copy(&key.path, directory.join("keys")).unwrap();
    assert_serves(&mut cluster, &[]).await;
    let (code, printed) = key.run("encrypt", &directory).await;
    assert!(
        code == Some(1) && printed.contains("move that"),
        "{printed}"
    );
    key.path = directory.join("databases/key").display().to_string();
    fs::rename(directory.join("keys"), &key.path).unwrap();
    fs::write(directory.join("open-1"), "rows").unwrap();
    let warns = |text: &str| {
        ["dqlite's files", "key file is inside"]
            .iter()
            .all(|it| text.contains(it))
    };
    assert!(warns(&key.run("encrypt", &directory).await.1));
    cluster.node(1).start(&key.option()).await;
    eventually("the status and the log warn", async || {
        (warns(&status(&cluster).await) && warns(&cluster.node(1).log())).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_is_installed_on_another_file_system() {
    let (key, elsewhere) = (Key::new("1"), other_file_system());
    let mut cluster = Cluster::with_options(1, &["--latency-ms", "50", "--log-mib", "1"]).await;
    let client = cluster.client().await;
    eventually("the log lets go of the first pages", async || {
        insert(&client).await;
        cluster.status(1).await.filter(|status| status.first > 5)
    })
    .await;
    let (expected, seed) = (rows(&client).await, cluster.node(1).address.clone());
    let directory = cluster.add(2).directory.clone();
    fs::create_dir_all(&directory).unwrap();
    symlink(elsewhere.path(), directory.join("databases")).unwrap();
    cluster
        .node(2)
        .start(&[key.option(), ["--join", &seed]].concat())
        .await;
    cluster.caught_up(2).await;
    cluster.stop().await;
    succeeded(key.run("decrypt", &directory).await);
    let found = crate::harness::files::query(
        &elsewhere.path().join("main.sqlite"),
        "SELECT count(*) FROM t",
    );
    assert_eq!(found, [[ferrolite_client::Value::Integer(expected.0)]]);
}
