//! The shell across a failover.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::Stdio;

use crate::harness::{Cluster, program, text};

const BEFORE: &str = "CREATE TABLE author(id INTEGER PRIMARY KEY); CREATE TABLE book(author REFERENCES author ON DELETE CASCADE);
INSERT INTO author VALUES (1); INSERT INTO book VALUES (1); CREATE TEMP TABLE book(a);
PRAGMA recursive_triggers = ON; PRAGMA cache_size = 77; PRAGMA case_sensitive_like = ON;
.timeout 1234
.print ready
";
const AFTER: &str = "SELECT 'the temporary table', count(*) FROM book;
PRAGMA recursive_triggers; PRAGMA cache_size; SELECT 'a' LIKE 'A';
DELETE FROM author;
.stale 0
PRAGMA busy_timeout; SELECT count(*) FROM book;
";

#[tokio::test]
async fn the_shell_keeps_its_settings_and_reports_what_it_has_lost() {
    let mut cluster = Cluster::start(3).await;
    let servers = cluster.addresses().join(",");
    let mut shell = program();
    shell.args(["shell", "--continue-on-error", "--servers", &servers]);
    shell.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut shell = shell.stderr(Stdio::piped()).spawn().unwrap();
    let mut input = shell.stdin.take().unwrap();
    let (mut output, mut printed) = (BufReader::new(shell.stdout.take().unwrap()), String::new());
    input.write_all(BEFORE.as_bytes()).unwrap();
    while !printed.ends_with("ready\n") {
        assert_ne!(output.read_line(&mut printed).unwrap(), 0, "{printed}");
    }

    let leader = cluster.leader().await;
    cluster.node(leader).kill();
    cluster.leader().await;
    input.write_all(AFTER.as_bytes()).unwrap();
    drop(input);
    printed.clear();
    output.read_to_string(&mut printed).unwrap();
    let errors = text(&shell.wait_with_output().unwrap().stderr);
    assert_eq!(printed, "1\n77\n0\n1234\n1\n", "{errors}");
    for expected in [
        "the leader changed",
        "temporary objects",
        "FOREIGN KEY action refused",
    ] {
        assert!(errors.contains(expected), "{errors}");
    }
}
