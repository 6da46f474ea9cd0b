//! SQL dumps load through `/db/load` with the same content.

use super::alone;
use super::client::ask;
use super::dump_cases::{CASES, LARGE_BUILD, LARGE_SCRIPT, copy, output};

#[tokio::test(flavor = "multi_thread")]
async fn dumps_load_with_the_same_content() {
    let (_root, node) = alone().await;
    let at = node.address();
    for (name, build, script) in CASES {
        output(at, name, build).await;
        let dump = copy(at, name).await;
        let again = ask(at, &format!("GET /{name}-copy/db/backup?fmt=sql"), "").await;
        assert_eq!(again.text(), String::from_utf8_lossy(&dump), "{name}");
        let expected = output(at, name, script).await;
        let copied = output(at, &format!("{name}-copy"), script).await;
        assert_eq!(copied, expected, "{name}");
    }
}

/// A row whose literals would exceed the limit of one statement is written in parts, whatever bytes lie at their boundaries.
#[tokio::test(flavor = "multi_thread")]
async fn large_values() {
    let (_root, node) = alone().await;
    let at = node.address();
    output(at, "large", LARGE_BUILD).await;
    let dump = copy(at, "large").await;
    assert!(dump.len() > 32 << 20);
    let expected = output(at, "large", LARGE_SCRIPT).await;
    assert!(expected.starts_with("blob1700000300FF00FEtextä00"));
    assert_eq!(output(at, "large-copy", LARGE_SCRIPT).await, expected);
}

/// A dump that was cut off between two statements is reported, and nothing of it is kept.
#[tokio::test(flavor = "multi_thread")]
async fn truncated_dumps_fail() {
    let (_root, node) = alone().await;
    let at = node.address();
    let dump = "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t(a);\n";
    let loaded = ask(at, "POST /db/load", dump).await;
    assert!(loaded.text().contains("rolled back"), "{}", loaded.text());
    let tables = ["SELECT name FROM sqlite_schema"];
    assert_eq!(output(at, "default", &tables).await, "");
}
