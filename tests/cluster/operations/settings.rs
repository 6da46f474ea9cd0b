//! Settings files, and the defaults of `serve`.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};

use ferrolite_client::Client;

use crate::harness::{Cluster, eventually, finished, program, text};

const NODE: &str = "id = 1\r\naddress = 127.0.0.1:0\r\nbootstrap = true\r\n";

fn serve(root: &Path, arguments: &str) -> Command {
    let mut command = program();
    command.arg("serve").args(arguments.split(' '));
    command.current_dir(root).env("HOME", root.join("home"));
    command
}

/// A node that is killed on drop.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// Starts a node, runs a statement that must succeed, and returns the node's log.
async fn run(root: &Path, arguments: &str, sql: &str) -> String {
    let read = |name| fs::read_to_string(root.join(name)).unwrap();
    let create = |name| File::create(root.join(name)).unwrap();
    let mut command = serve(root, arguments);
    let mut node = Running(
        command
            .stdout(create("out"))
            .stderr(create("log"))
            .spawn()
            .unwrap(),
    );
    let ready = eventually("the ready line", async || {
        assert_eq!(node.0.try_wait().unwrap(), None, "{}", read("log"));
        Some(read("out")).filter(|line| line.ends_with('\n'))
    });
    let client = Client::connect(ready.await.split(' ').nth(4))
        .await
        .unwrap();
    client.execute(sql, ()).await.unwrap();
    read("log")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_spelling_names_the_same_directory() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    run(
        root,
        "--address=127.0.0.1:0 --data-dir=~/data",
        "CREATE TABLE t(a)",
    )
    .await;
    let utf16 = format!("\u{feff}{NODE}data-dir = “$HOME/data”\r\n");
    for settings in [
        format!("\u{feff}# first\n{NODE}data-dir = ~/data ; the databases").into_bytes(),
        [NODE.as_bytes(), b"data-dir = 'home/data' # gr\xf6\xdfer"].concat(),
        utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ] {
        fs::write(root.join("home/conf"), settings).unwrap();
        run(root, "--config=~/conf", "INSERT INTO t VALUES (1)").await;
    }
}

/// Earlier releases took these values literally. After an upgrade, the node must still find its data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_under_a_literal_name_stays_in_use() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    run(root, "--address=127.0.0.1:0", "CREATE TABLE t(a)").await;
    fs::create_dir(root.join("~")).unwrap();
    let mut previous = "ferrolite-data";
    for literal in ["'data' ; old", "$NO_SUCH_DISK", "~/data"] {
        fs::rename(root.join(previous), root.join(literal)).unwrap();
        fs::write(root.join("conf"), format!("{NODE}data-dir = {literal}")).unwrap();
        let log = run(root, "--config conf", "INSERT INTO t VALUES (1)").await;
        assert!(
            log.contains(&format!("conf line 4: using ./{literal}")),
            "{log}"
        );
        previous = literal;
    }
    let log = run(root, "--config conf --data-dir=~/data", "DROP TABLE t").await;
    assert!(log.contains("not in the home directory"), "{log}");
    assert!(!root.join("home").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_incomplete_or_invalid_configuration_starts_nothing() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let packaged = include_str!("../../../products/packages/deb/ferrolite.conf");
    for (settings, arguments, error) in [
        (
            packaged,
            "--config conf --data-dir data",
            "conf is missing required settings",
        ),
        (NODE, "--config conf", "--data-dir"),
        ("", "--join 127.0.0.1:0", "--address"),
        (
            "address = 127.0.0.1:1\ndata-dir = data",
            "--config conf",
            "set id, join or bootstrap",
        ),
        ("", "--id 2 --bootstrap", "--address"),
        (
            "",
            "--address node.invalid:1",
            "--bootstrap for a single node",
        ),
        ("\ndata-dir = C:\\data", "--config conf", "conf line 2: "),
        ("\njoin = a:1 b:1", "--config conf", "conf line 2:"),
        (
            "// x\n{\"endpoint\": \"stdout\",\n\"transmit_timeout\": \"soon\",}",
            "--cdc-config conf",
            "conf line 3: ",
        ),
    ] {
        fs::write(root.join("conf"), format!("\u{feff}{settings}")).unwrap();
        let output = finished(serve(root, arguments).arg("--listen=127.0.0.1:0")).await;
        let printed = text(&output.stderr);
        assert!(
            !output.status.success() && printed.contains(error),
            "{arguments}: {printed}"
        );
        assert_eq!(root.read_dir().unwrap().count(), 1, "{arguments}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_does_not_start_as_a_single_node() {
    let mut cluster = Cluster::start(2).await;
    cluster.node(1).kill();
    let mut command = serve(cluster.root(), "--listen=127.0.0.1:0 --data-dir");
    let output = finished(command.arg(&cluster.node(1).directory)).await;
    let remedy = format!("--id 1 --address {}", cluster.node(1).address);
    assert!(text(&output.stderr).contains(&remedy), "{output:?}");
    assert_eq!(output.status.code(), Some(2));
}
