//! Databases whose names would collide on macOS or Windows.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use ferrolite_client::{Value, params};

use crate::harness::{Cluster, eventually, files, finished, program};

const NAMES: [&str; 5] = ["Shop", "shop", "SHOP", "nul", "Other"];

fn listing(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let name = |entry: fs::DirEntry| entry.file_name().into_string().unwrap();
    entries.map(|entry| name(entry.unwrap())).collect()
}

/// Checks that no two files differ only in case, and that each database is in the file named after it.
fn assert_portable(directory: &Path, names: &[&str]) {
    let entries = listing(directory);
    let folded: BTreeSet<_> = entries.iter().map(|file| file.to_lowercase()).collect();
    assert_eq!(folded.len(), entries.len(), "{entries:?}");
    assert!(!folded.contains("nul.sqlite") && folded.contains("other.sqlite"));
    let mut found = BTreeSet::new();
    for file in &entries {
        if let Some(name) = file.strip_suffix(".sqlite") {
            let name = name.rsplit('+').next().unwrap();
            let rows = files::query(&directory.join(file), "SELECT name FROM t");
            assert_eq!(rows, [[Value::Text(name.into())]]);
            found.insert(name);
        }
    }
    assert_eq!(found, names.iter().copied().collect());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_has_its_own_file() {
    let mut cluster = Cluster::with_options(0, &[]).await;
    let (bucket, restored) = (cluster.root().join("bucket"), cluster.root().join("out"));
    let options = ["--bootstrap", "--backup", bucket.to_str().unwrap()];
    cluster.add(1).start(&options).await;
    let client = cluster.client().await;
    for name in NAMES {
        let create = format!("CREATE TABLE t AS SELECT '{name}' AS name");
        let client = client.clone().with_database(name);
        client.execute(&create, params![]).await.unwrap();
    }
    eventually("all databases in the backup", async || {
        let mut restore = program();
        restore.arg("restore").args([&bucket, &restored]);
        let output = finished(restore.args(["--last", "--replace"])).await;
        (output.status.success() && listing(&restored).len() == NAMES.len()).then_some(())
    })
    .await;
    assert_portable(&restored, &NAMES);
    assert!(cluster.node(1).terminate().await.success());
    let directory = cluster.node(1).directory.join("databases");
    assert_portable(&directory, &NAMES);

    // Earlier releases did not number files.
    for file in listing(&directory) {
        if let Some((_, plain)) = file.split_once('+') {
            fs::rename(directory.join(&file), directory.join(plain)).unwrap();
        }
    }
    cluster.node(1).start(&options).await;
    let client = cluster.client().await;
    for name in NAMES {
        let client = client.clone().with_database(name);
        let found: Vec<String> = client.query("SELECT name FROM t", params![]).await.unwrap();
        assert_eq!(found, [name]);
    }
    client.drop_database("Shop").await.unwrap();
    assert!(cluster.node(1).terminate().await.success());
    assert_portable(&directory, &NAMES[1..]);
}
