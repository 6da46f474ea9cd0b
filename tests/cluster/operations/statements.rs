//! `ferrolite statements`.

use crate::harness::{Cluster, finished, program, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statistics_are_summed_over_the_nodes_that_answer() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();
    client
        .with_database("other")
        .execute("CREATE TABLE u(a)", ())
        .await
        .unwrap();
    for leader in [2, 1] {
        for _ in 0..3 {
            client
                .query::<i64>("SELECT a FROM t WHERE a = 'secret'", ())
                .await
                .unwrap();
        }
        cluster.transfer(leader).await;
    }
    cluster.node(3).kill();
    let address = cluster.node(1).address.clone();
    let run = async |arguments: &[&str]| {
        finished(
            program()
                .args(["statements", "--servers", &address])
                .args(arguments),
        )
        .await
    };
    let output = run(&[
        "main", "--sort", "calls", "--limit", "1", "--format", "json",
    ])
    .await;
    assert!(output.status.success() && text(&output.stderr).contains(&cluster.node(3).address));
    let listed: Vec<serde_json::Value> = serde_json::from_slice(&output.stdout).unwrap();
    let figures = listed.iter().map(|it| {
        (
            it["sql"].as_str(),
            it["calls"].as_u64(),
            it["scans"].as_bool(),
        )
    });
    assert_eq!(
        Vec::from_iter(figures),
        [(Some("SELECT a FROM t WHERE a = ?"), Some(6), Some(true))]
    );
    let table = text(&run(&[]).await.stdout);
    assert!(
        table.contains("CREATE TABLE u") && !table.contains("secret"),
        "{table}"
    );
}
