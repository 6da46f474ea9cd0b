//! Writes a marker through every feature that stores data, and searches all files of the node, including unlinked ones.

use std::collections::BTreeSet;
use std::path::PathBuf;

use ferrolite_client::Client;
use ferrolite_wire::{Request, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{Key, files_below, run};
use crate::harness::{Cluster, Load, RawConnection, eventually, files};

/// Nothing in it repeats, so compression leaves its first occurrence in each block intact.
const MARKER: &str = "Zq7xKv3Jw9Bf";

/// Selects `rows` distinct values of about 1 KB that contain the marker.
fn marked(rows: u32) -> String {
    format!("SELECT hex(randomblob(500)) || '{MARKER}' AS body FROM generate_series(1, {rows})")
}

/// The folders in which a node has files with the marker.
fn exposed(cluster: &mut Cluster, id: u64) -> BTreeSet<String> {
    let (directory, temporary) = (
        cluster.node(id).directory.clone(),
        cluster.temporary_directory(),
    );
    let mut all = [files_below(&directory), files_below(&temporary)].concat();
    let pid = std::fs::read_to_string(directory.join("LOCK")).unwrap();
    let descriptors = std::fs::read_dir(format!("/proc/{}/fd", pid.lines().next().unwrap()));
    for descriptor in descriptors.into_iter().flatten().flatten() {
        let path = std::fs::read_link(descriptor.path()).unwrap_or_default();
        if path.to_string_lossy().ends_with("(deleted)") {
            all.push((path, std::fs::read(descriptor.path()).unwrap_or_default()));
        }
    }
    let folder = |path: PathBuf| match path.strip_prefix(&directory) {
        Ok(below) => below.iter().next().unwrap().display().to_string(),
        Err(_) => format!("tmp/{}", path.file_stem().unwrap().display()),
    };
    let marked = all
        .into_iter()
        .filter(|(_, bytes)| String::from_utf8_lossy(bytes).contains(MARKER));
    marked.map(|(path, _)| folder(path)).collect()
}

async fn get(address: &str, path: &str) -> Vec<u8> {
    let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    assert!(response.starts_with(b"HTTP/1.1 200"), "{path}");
    response
}

/// Fills the change journal, the journal of embedded replicas and the database files.
async fn write_durable(client: &Client, address: &str) {
    client
        .execute(
            "CREATE TABLE t(body); CREATE VIRTUAL TABLE words USING fts5(body)",
            (),
        )
        .await
        .unwrap();
    assert_eq!(
        run(&["changes", "main", "--until-now", "--servers", address])
            .await
            .0,
        Some(0)
    );
    let info = String::from_utf8(get(address, "/main/info").await).unwrap();
    let info: serde_json::Value =
        serde_json::from_str(info.split_once("\r\n\r\n").unwrap().1).unwrap();
    client
        .execute(&format!("INSERT INTO words {}", marked(10)), ())
        .await
        .unwrap();
    let frames = get(
        address,
        &format!("/main/sync/{}/1/129", info["current_generation"]),
    )
    .await;
    assert!(String::from_utf8_lossy(&frames).contains(MARKER));
    for _ in 0..10 {
        client
            .execute(&format!("INSERT INTO t {}", marked(200)), ())
            .await
            .unwrap();
    }
    client
        .execute("CREATE INDEX by_body ON t(body); VACUUM", ())
        .await
        .unwrap();
}

/// Returns the folders in which the marker was seen.
async fn use_every_feature(options: &[&str]) -> BTreeSet<String> {
    let options = [
        options,
        &["--log-mib", "1", "--tiny-thresholds", "--latency-ms", "50"],
    ]
    .concat();
    let mut cluster = Cluster::with_options(0, &options).await;
    cluster.join_with_temporary_directory(1).await;
    let (client, address) = (cluster.client().await, cluster.node(1).address.clone());
    write_durable(&client, &address).await;
    let mut seen = exposed(&mut cluster, 1);

    // Each of these holds its temporary files open.
    let mut sorted = RawConnection::open_database(&address, "main").await;
    let sort = format!(
        "SELECT body, zeroblob(20000) FROM ({} ORDER BY body)",
        marked(3000)
    );
    sorted.send(&crate::harness::raw::query(&sort)).await;
    assert!(matches!(sorted.next().await.unwrap(), Response::Rows(_)));
    let mut session = client.session().await.unwrap();
    let private = format!(
        "ATTACH ':memory:' AS private; CREATE TABLE private.p AS {0}; CREATE TEMP TABLE scratch AS {0}",
        marked(500)
    );
    let version = "PRAGMA temp.user_version";
    let assignment = format!("{version} = 5");
    session.execute(&assignment, ()).await.unwrap();
    session.execute(&private, ()).await.unwrap();
    assert_eq!(session.query_one::<i64>(version, ()).await.unwrap(), 5);
    let both = "SELECT count(*) FROM (SELECT body FROM p UNION ALL SELECT body FROM scratch) WHERE body LIKE '%Bf'";
    assert_eq!(session.query_one::<i64>(both, ()).await.unwrap(), 1000);
    let mut large = client.transaction().await.unwrap();
    large
        .execute(&format!("INSERT INTO t {}", marked(3000)), ())
        .await
        .unwrap();
    let file = cluster.root().join("import.db");
    files::create(&file, &[&format!("CREATE TABLE i AS {}", marked(50))]);
    let pages = std::fs::read(&file).unwrap();
    let mut import = RawConnection::open(&address).await;
    let begin = Request::Import {
        name: "imported".to_owned(),
        page_size: 4096,
        pages: pages.len() as u64 / 4096,
        replace: false,
    };
    for request in [
        begin,
        Request::ImportPages {
            first_page: 1,
            pages: pages.into(),
        },
    ] {
        assert_eq!(import.call(&request).await, Response::Empty);
    }
    seen.extend(exposed(&mut cluster, 1));
    assert_eq!(import.call(&Request::ImportCommit).await, Response::Empty);
    large.commit().await.unwrap();
    drop((sorted, session));

    // The log no longer has the first entries, so the second node needs a snapshot.
    eventually("the log is compacted", async || {
        client
            .execute(&format!("INSERT INTO t {}", marked(200)), ())
            .await
            .unwrap();
        cluster.status(1).await.filter(|status| status.first > 8)
    })
    .await;
    cluster.join_with_temporary_directory(2).await;
    cluster.caught_up(2).await;
    seen.extend(
        exposed(&mut cluster, 2)
            .into_iter()
            .map(|it| format!("2/{it}")),
    );
    let export = cluster.root().join("export.db");
    let exported = run(&[
        "export",
        "imported",
        export.to_str().unwrap(),
        "--servers",
        &address,
    ])
    .await;
    assert_eq!(exported.0, Some(0), "{}", exported.1);
    assert_eq!(
        files::query(&export, "SELECT count(*) FROM i WHERE body LIKE '%Bf'"),
        [[50.into()]]
    );
    seen
}

/// The run without encryption shows that the search finds each kind of file.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_feature_writes_plaintext() {
    let control = use_every_feature(&[]).await;
    for folder in [
        "log",
        "databases",
        "changes",
        "imports",
        "spill",
        "tmp/attached",
        "tmp/tursodb-temp",
        "tmp/tursodb_temp_file",
        "2/databases",
    ] {
        assert!(
            control.iter().any(|it| it.starts_with(folder)),
            "{folder}: {control:?}"
        );
    }
    assert_eq!(
        use_every_feature(&Key::new("1").option()).await,
        BTreeSet::new()
    );
}

/// The node is killed after a different amount of work each time, during commits, checkpoints, sorts and large transactions.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crashes_lose_no_rows_and_leave_no_plaintext() {
    let key = Key::new("1");
    let mut cluster = Cluster::with_options(
        0,
        &[&key.option()[..], &["--log-mib", "1", "--tiny-thresholds"]].concat(),
    )
    .await;
    cluster.join_with_temporary_directory(1).await;
    let load = Load::start(&cluster.builder(), 0, 4).await;
    let other = cluster.client().await.with_database("other");
    let marking = tokio::spawn(async move {
        let sql = format!(
            "DROP TABLE IF EXISTS t; CREATE TABLE t AS {} ORDER BY 1",
            marked(300)
        );
        loop {
            drop(other.execute(&sql, ()).await);
        }
    });
    for round in 0..ferrolite_harness::repetitions(5, 25) {
        load.proceed(1 + round * 37 % 101).await;
        cluster.node(1).kill();
        assert_eq!(exposed(&mut cluster, 1), BTreeSet::new());
        cluster.node(1).start(&[]).await;
    }
    marking.abort();
    load.end().await.check(&cluster.client().await).await;
    cluster.stop().await;
    let (status, printed) = key.run("verify", &cluster.node(1).directory).await;
    assert!(
        status == Some(0) && printed.contains("2 database files"),
        "{printed}"
    );
}
