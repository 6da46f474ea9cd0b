//! Crash recovery of a single node.

use crate::harness::{Cluster, Load, files};

/// The only node of a cluster is killed under load many times, after a different amount of work each time. Every
/// acknowledged row exists exactly once at the end.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_survive_repeated_crashes() {
    // Checkpoints are frequent, so that some crashes happen during one.
    let mut cluster = Cluster::with_options(1, &["--log-mib", "1"]).await;
    let load = Load::start(&cluster.builder(), 0, 4).await;
    let rounds = ferrolite_harness::repetitions(20, 200);
    for round in 0..rounds {
        // The amount ranges from almost nothing to several checkpoints.
        load.proceed(1 + round * 37 % 101).await;
        cluster.node(1).kill();
        cluster.node(1).start(&[]).await;
    }
    load.proceed(50).await;
    let tally = load.end().await;
    let client = cluster.client().await;
    tally.check(&client).await;
    cluster.stop().await;
    files::assert_sound(&cluster.node(1).database("main"));
}
