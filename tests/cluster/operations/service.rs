//! What systemd and other launchers see of a node.

use std::os::unix::net::UnixDatagram;

use crate::harness::{Cluster, eventually};

const UNIT: &str = include_str!("../../../products/packages/deb/ferrolite.service");

/// Machines are provisioned one after another, so the first cannot wait for the others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_start_does_not_wait_for_other_nodes() {
    let cluster = Cluster::start(0).await;
    let (mut first, absent) = (cluster.make(1), cluster.make(2));
    let path = cluster.root().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_nonblocking(true).unwrap();
    let all = format!("{},{}", first.address, absent.address);
    first
        .environment
        .push(("NOTIFY_SOCKET".to_owned(), path.into()));
    first.spawn(&["--bootstrap", "--join", &all]).unwrap();
    let message = eventually("the node reports to systemd", async || {
        let mut buffer = [0; 512];
        let len = systemd.recv(&mut buffer).ok()?;
        String::from_utf8(buffer[..len].to_vec()).ok()
    })
    .await;
    assert!(
        message.starts_with("READY=1\nSTATUS=node 1 ") && message.contains("is waiting"),
        "{message}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_is_not_restarted() {
    let setting = UNIT
        .lines()
        .find_map(|it| it.strip_prefix("RestartPreventExitStatus="));
    let mut cluster = Cluster::start(1).await;
    let mut node = cluster.node(1);
    assert!(node.terminate().await.success());
    std::fs::remove_file(node.directory.join("hard-state")).unwrap();
    for (options, status) in [
        (&[][..], 3),
        (&["--log-level", "loud"], 2),
        // Its volume may yet be mounted.
        (&["--encryption-key-file", "/absent/key"], 1),
        (&["--encryption-key-command", "false"], 1),
    ] {
        node.spawn(options);
        assert_eq!(node.ended().await.code(), Some(status), "{}", node.log());
        let is_final = setting
            .unwrap()
            .split(' ')
            .any(|it| it == status.to_string());
        assert_eq!(is_final, status != 1);
    }
}

/// Bundles that bring their own C library start a program as an argument of the dynamic loader.
#[cfg(all(target_os = "linux", not(target_feature = "crt-static")))]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_starts_through_the_loader() {
    let mappings = std::fs::read_to_string("/proc/self/maps").unwrap();
    let mut words = mappings.split_whitespace();
    let loader = words.find(|it| it.contains("/ld-") || it.contains("/ld64."));
    let mut cluster = Cluster::start(0).await;
    let mut node = cluster.add(1);
    node.program.runner.push(loader.unwrap().into());
    node.start(&["--bootstrap"]).await;
    assert!(node.terminate().await.success());
}
