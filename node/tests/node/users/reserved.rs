//! The cluster's internal databases can be restored, but neither dropped nor replaced by unsuitable files.

use ferrolite_client::{Client, ImportOptions};
use ferrolite_node::Node;
use ferrolite_users::schema::{DATABASE, TABLES};
use ferrolite_wire::{ErrorCode, Request};

use super::revocation::cluster_without_timeouts;
use super::web::{ask, post, read_until, response, send};
use super::{Wire, stop};

const CHANGES: &str = "ferrolite.changes";

async fn export(leader: &Node, name: &str) -> Vec<u8> {
    let request = format!("GET /{name}/db/backup");
    let (status, file) = response(send(leader, "root", &request, "").await).await;
    assert_eq!(status, 200);
    file
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_dropped_nor_ruined() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let (leader, follower) = (&nodes[0], &nodes[1]);
    let mut feed = send(leader, "root", "GET /app/db/changes", "").await;
    read_until(&mut feed, "retry").await;
    drop(feed);

    let deletes = "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT";
    for name in [DATABASE, CHANGES, "Ferrolite.USERS"] {
        let mut admin = Wire::open(leader, "root", &format!("{name}?x")).await;
        let request = Request::DropDatabase { name: name.into() };
        assert_eq!(admin.fails(request).await, Some(ErrorCode::AUTH), "{name}");
        assert_eq!(admin.runs(deletes, vec![]).await, Some(ErrorCode::AUTH));
        drop(admin);
        let path = format!("POST /{}/db/load", name.replace('.', "%2E"));
        let (_, refused) = ask(follower, "root", &path, deletes).await;
        assert!(refused.contains("cannot be dropped"), "{refused}");
    }

    post(leader, "root", "/empty/db/execute", &TABLES).await;
    let no_admin = [&TABLES[..], &["INSERT INTO user VALUES ('eve', NULL)"]].concat();
    post(leader, "root", "/headless/db/execute", &no_admin).await;
    let client = Client::builder().user("root", "root");
    let client = client.servers([leader.address()]).connect().await.unwrap();
    for (source, target, defect) in [
        ("app", DATABASE, "no such table"),
        ("empty", DATABASE, "it has no user or key"),
        ("headless", DATABASE, "it has no administrator"),
        ("app", CHANGES, "neither a `followed` nor a `posted` table"),
    ] {
        let file = export(leader, source).await;
        // `/boot` has no database in its path, so a header follows its request line.
        let boot = format!("POST /boot HTTP/1.0\r\nx-namespace: {target}\r\nx-ignored:");
        for request in [format!("POST /{target}/db/load"), boot] {
            let (status, refused) = ask(follower, "root", &request, &file).await;
            assert!(status == 400 && refused.contains(defect), "{refused}");
        }
        let options = ImportOptions {
            database: target.to_owned(),
            page_size: 4096,
            pages: file.len() as u64 / 4096,
            replace: true,
        };
        let refused = client.import(&options, &file[..], |_| {}).await;
        assert!(refused.unwrap_err().to_string().contains(defect));
    }
    for name in [CHANGES, DATABASE] {
        let (request, file) = (format!("POST /{name}/db/load"), export(leader, name).await);
        assert_eq!(ask(leader, "root", &request, file).await.0, 200);
    }
    assert_eq!(ask(leader, "eve", "GET /status", "").await.0, 401);
    assert_eq!(ask(leader, "bob", "GET /status", "").await.0, 200);
    stop(nodes).await;
}
