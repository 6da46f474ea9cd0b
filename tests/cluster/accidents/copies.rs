//! A copy of a data directory is not a member, but a moved directory is.

use std::time::Duration;

use ferrolite_client::{Client, params};

use super::damage::Image;
use super::site::{Site, succeeded};
use crate::harness::{Cluster, eventually, finished, program};

const ALL: [u64; 3] = [1, 2, 3];

/// Starts a cluster that node 1 leads.
async fn original() -> Site {
    let mut site = Site::start("own", &["--latency-ms", "50"]).await.unwrap();
    site.write(&["app"]).await.unwrap();
    site.cluster.transfer(1).await;
    site.cluster.settled().await;
    site
}

/// Copies nodes with their options, including the backup location, and gives them new addresses.
async fn copy(site: &mut Site, ids: &[u64]) -> Cluster {
    let mut copies = Cluster::start(0).await;
    for &id in ids {
        let (mut node, mut copy) = (site.cluster.node(id), copies.add(id));
        // The copy is atomic, like a snapshot of the volume.
        if node.is_running() {
            node.suspend().await;
        }
        let image = Image::read(&node.directory);
        node.resume();
        image.write(&copy.directory);
        copy.arguments.clone_from(&node.arguments);
    }
    copies
}

async fn member_addresses(site: &Site) -> Vec<String> {
    let mut members = site.cluster.client().await.cluster().await.unwrap();
    members.sort_by_key(|member| member.id);
    members.into_iter().map(|member| member.address).collect()
}

/// Starts the copies while a client tries to delete their rows. They must stop, and leave the original as it was.
async fn assert_rejected(site: &mut Site, copies: &mut Cluster, how: &[&str]) {
    let builder = copies.builder().database("app");
    let builder = builder.retry_deadline(Duration::from_millis(100));
    for node in copies.nodes_mut() {
        node.clear_log().unwrap();
        node.spawn(how).unwrap();
    }
    eventually("the copies stop", async || {
        if let Ok(client) = builder.clone().connect().await {
            let deleted = client.execute("DELETE FROM t", params![]).await;
            assert!(deleted.is_err(), "a client of a copy has written");
        }
        assert_eq!(member_addresses(site).await, site.cluster.addresses());
        for node in copies.nodes_mut() {
            if let Some(status) = node.exited().unwrap() {
                let log = node.log();
                assert!(
                    !status.success() && log.contains("copy") && log.contains("ferrolite recover"),
                    "{status}: {log}"
                );
            }
        }
        copies.running().is_empty().then_some(())
    })
    .await;
    assert_intact(site).await;
}

async fn assert_intact(site: &mut Site) {
    site.write(&["app"]).await.unwrap();
    for id in ALL {
        assert_eq!(site.cluster.node(id).exited(), None, "node {id}");
    }
    site.check().await.unwrap();
    assert_eq!(member_addresses(site).await, site.cluster.addresses());
    // `status` also reports a second history in the backup.
    let status = eventually("a healthy cluster", async || {
        succeeded(&site.run("status").await).ok()
    })
    .await;
    assert!(!status.contains("histor"), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_of_running_nodes_stop() {
    let mut site = original().await;
    for ids in [&[3][..], &[1], &ALL] {
        let mut copies = copy(&mut site, ids).await;
        assert_rejected(&mut site, &mut copies, &[]).await;
        // A supervisor restarts them.
        assert_rejected(&mut site, &mut copies, &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_that_are_told_to_join_stop() {
    let mut site = original().await;
    let mut copies = copy(&mut site, &[3]).await;
    let originals = site.cluster.addresses().join(",");
    assert_rejected(&mut site, &mut copies, &["--join", &originals]).await;
    // These are the options for moving a whole cluster.
    let mut copies = copy(&mut site, &ALL).await;
    let each_other = copies.addresses().join(",");
    assert_rejected(
        &mut site,
        &mut copies,
        &["--bootstrap", "--join", &each_other],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_of_stopped_nodes_stop() {
    let mut site = original().await;
    site.cluster.stop().await;
    let mut all = Vec::new();
    for ids in [&[3][..], &[1], &ALL] {
        all.push(copy(&mut site, ids).await);
    }
    site.cluster.revive().await.unwrap();
    site.cluster.settled().await;
    for copies in &mut all {
        assert_rejected(&mut site, copies, &[]).await;
    }
}

/// The copy lacks a write that its original has acknowledged, and the original is not there to object.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outdated_copy_does_not_replace_a_node_that_is_down() {
    let mut site = original().await;
    let mut copies = copy(&mut site, &[3]).await;
    site.cluster.node(3).kill();
    site.cluster.node(3).start(&[]).await;
    site.write(&["app"]).await.unwrap();
    site.cluster.settled().await;
    site.cluster.node(3).kill();
    copies.node(3).spawn(&[]);
    let status = eventually("the copy stops", async || {
        assert_eq!(member_addresses(&site).await, site.cluster.addresses());
        copies.node(3).exited()
    })
    .await;
    assert!(!status.success());
    site.cluster.node(3).start(&[]).await;
    assert_intact(&mut site).await;
}

/// Moves a stopped node to a new address and directory, as if to another machine. The result reserves the old port.
async fn relocate(site: &mut Site, id: u64) -> ferrolite_harness::Node {
    let mut moved = site.cluster.make(id);
    let mut node = site.cluster.node(id);
    moved.directory = node.directory.with_added_extension("moved");
    moved.arguments.clone_from(&node.arguments);
    Image::read(&node.directory).write(&moved.directory);
    std::fs::remove_dir_all(&node.directory).unwrap();
    std::mem::replace(&mut *node, moved)
}

async fn assert_moved(site: &mut Site) {
    eventually("the cluster knows the new addresses", async || {
        (member_addresses(site).await == site.cluster.addresses()).then_some(())
    })
    .await;
    assert_intact(site).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moved_nodes_remain_members() {
    let mut site = original().await;
    let mut vacated = Vec::new();
    // A crashed follower, then the stopped leader.
    for id in [3, 1] {
        match id {
            3 => site.cluster.node(id).kill(),
            _ => assert!(site.cluster.node(id).terminate().await.success()),
        }
        vacated.push(relocate(&mut site, id).await);
        site.cluster.node(id).start(&[]).await;
        assert_moved(&mut site).await;
    }

    site.cluster.stop().await;
    for id in ALL {
        vacated.push(relocate(&mut site, id).await);
    }
    let all = site.cluster.addresses().join(",");
    for id in ALL {
        site.cluster.node(id).spawn(&["--join", &all]);
    }
    assert_moved(&mut site).await;
}

/// The remedy works on a copy that has already been rejected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recover_makes_an_independent_cluster_from_a_copy() {
    let mut site = original().await;
    let mut staging = copy(&mut site, &[3]).await;
    assert_rejected(&mut site, &mut staging, &[]).await;

    let mut node = staging.node(3);
    let mut recover = program();
    recover.arg("recover").arg(&node.directory);
    recover.args(["--yes", "--voters", &format!("3={}", node.address)]);
    succeeded(&finished(&mut recover).await).unwrap();
    node.arguments.clear();
    node.start(&["--no-backup", "--latency-ms", "50"]).await;
    staging.join(1).await;

    let client: Client = staging.client().await.with_database("app");
    let deleted = client.query::<String>("DELETE FROM t RETURNING label", params![]);
    assert_eq!(deleted.await.unwrap(), site.acknowledged["app"][..1]);
    assert_eq!(client.cluster().await.unwrap().len(), 2);
    assert_intact(&mut site).await;
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_does_not_open_the_linked_files_of_its_original() {
    use std::os::unix::fs::symlink;

    let (mut site, disk) = (original().await, tempfile::tempdir().unwrap());
    for (id, name, is_running) in [
        (2, "log", true),
        (3, "databases", true),
        (1, "log", false),
        (2, "hard-state", false),
    ] {
        assert!(site.cluster.node(id).terminate().await.success());
        let mut copies = copy(&mut site, &[id]).await;
        let (mut node, mut copy) = (site.cluster.node(id), copies.node(id));
        let (target, lock) = (
            disk.path().join(format!("{id}-{name}")),
            copy.directory.join("LOCK"),
        );
        std::fs::rename(node.directory.join(name), &target).unwrap();
        std::fs::rename(copy.directory.join(name), target.with_extension("unused")).unwrap();
        for directory in [&node.directory, &copy.directory] {
            symlink(&target, directory.join(name)).unwrap();
        }
        std::fs::copy(node.directory.join("LOCK"), &lock).unwrap();
        let mut refusal = "cp -aL".to_owned();
        if is_running {
            // The copy does not even have to name its original.
            std::fs::remove_file(lock).unwrap();
            refusal = format!("{name} is in use");
            node.start(&[]).await;
        }

        copy.spawn(&[]);
        let status = eventually("the copy stops", async || copy.exited()).await;
        let log = copy.log();
        assert!(!status.success() && log.contains(&refusal), "{log}");
        let mut recover = program();
        recover.arg("recover").arg(&copy.directory);
        recover.args(["--yes", "--voters", &format!("{id}={}", copy.address)]);
        let output = finished(&mut recover).await;
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success()
                && message.contains(if is_running { "in use" } else { &refusal }),
            "{message}"
        );
        if !is_running {
            site.cluster.node(id).start(&[]).await;
        }
        assert_intact(&mut site).await;
    }
}
