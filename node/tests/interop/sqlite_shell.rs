//! SQL dumps load into stock `sqlite3` with the same content.

use std::io::Write;
use std::process::{Command, Stdio};

use ferrolite_node::Node;

use crate::client::ask;
use crate::dump_cases::{CASES, LARGE_BUILD, LARGE_SCRIPT, copy, output};
use crate::support::eventually;

/// The output of stock `sqlite3` for a dump and a script.
fn stock(dump: &[u8], script: &[&str]) -> String {
    let mut input = tempfile::NamedTempFile::new().unwrap();
    input.write_all(dump).unwrap();
    writeln!(input, "{};", script.join(";\n")).unwrap();
    let stdin = Stdio::from(input.reopen().unwrap());
    let output = Command::new("sqlite3")
        .stdin(stdin)
        .output()
        .expect("cannot run sqlite3");
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn dumps_load_into_sqlite3() {
    let root = tempfile::tempdir().unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", root.path()).bootstrap();
    let node = builder.start().await.unwrap();
    let at = node.address();
    eventually("the node is ready", async || {
        (ask(at, "GET /readyz", "").await.status == 200).then_some(())
    })
    .await;
    for (name, build, script) in CASES.iter().chain(&[("large", LARGE_BUILD, LARGE_SCRIPT)]) {
        output(at, name, build).await;
        let dump = copy(at, name).await;
        let expected = output(at, name, script).await;
        assert_eq!(stock(&dump, script), expected, "{name}");
    }
}
