//! Each attached database has its own permission check, in each protocol.

use ferrolite_users::schema::DATABASE;
use ferrolite_wire::ErrorCode;
use serde_json::{Value, json};

use super::revocation::{administer, cluster_without_timeouts};
use super::web::{ask, hrana, post, soon};
use super::{Wire, stop};

const GRANT: &str = "INSERT INTO allowed (user, database, level) VALUES ('ann', 'other', 'read')";
const REVOKE: &str = "DELETE FROM allowed WHERE database = 'other'";
const ATTACH: &str = "ATTACH other AS aux";
const READ: &str = "SELECT a FROM aux.u";
const AUTH: Option<ErrorCode> = Some(ErrorCode::AUTH);

#[tokio::test(flavor = "multi_thread")]
async fn attachments_require_read_access() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(directory.path()).await;
    let (leader, follower) = (&nodes[0], &nodes[1]);
    let mut root = Wire::open(leader, "root", "other").await;
    assert_eq!(
        root.runs("CREATE TABLE u AS SELECT 7 AS a", vec![]).await,
        None
    );
    let by_name =
        async |wire: &mut Wire, name: &str| wire.runs("ATTACH ? AS aux", vec![name.into()]).await;
    assert_eq!(by_name(&mut root, DATABASE).await, AUTH);
    assert_eq!(
        by_name(&mut root, "missing").await,
        Some(ErrorCode::CANTOPEN)
    );
    let mut ann = Wire::open(leader, "ann", "app").await;
    for name in ["other", "missing", DATABASE] {
        assert_eq!(by_name(&mut ann, name).await, AUTH, "{name}");
    }
    administer(leader, GRANT).await;
    assert_eq!(by_name(&mut ann, "other").await, None);
    assert_eq!(ann.runs(READ, vec![]).await, None);

    // In rqlite's API, an attachment ends with its request.
    for path in ["/app/db/query", "/app/db/request?transaction"] {
        let results = post(follower, "ann", path, &[ATTACH, READ]).await;
        assert_eq!(results[1]["values"], json!([[7]]), "{results}");
        let results = post(follower, "ann", path, &[READ]).await;
        assert_eq!(results[0]["error"], "no such table: aux.u");
        let results = post(follower, "bob", "/app/db/query", &[ATTACH, READ]).await;
        assert!(results[0]["error"].to_string().contains("not authorized"));
    }
    let alone = json!([ATTACH]).to_string();
    let (_, refused) = ask(leader, "ann", "POST /app/db/execute", alone).await;
    assert!(refused.contains("lasts for one request only"), "{refused}");
    let (_, stream) = hrana(follower, "ann", "app", &Value::Null, &[ATTACH]).await;
    let (_, stream) = hrana(follower, "ann", "app", &stream["baton"], &[READ]).await;
    assert_eq!(stream["results"][0]["type"], "ok", "{stream}");

    let mut copying = Wire::open(leader, "ann", "app").await;
    let copy = format!("{ATTACH}; BEGIN; INSERT INTO t {READ}");
    assert_eq!(copying.runs(&copy, vec![]).await, None);
    let endless = "WITH c(x) AS (SELECT a FROM u UNION ALL SELECT x FROM c) SELECT count(*) FROM c";
    let (stopped, ()) = tokio::join!(soon(ann.runs(endless, vec![])), administer(leader, REVOKE));
    assert_eq!(stopped, AUTH);
    assert!(copying.runs("COMMIT", vec![]).await.is_some());
    for sql in [
        READ,
        "SELECT * FROM aux.sqlite_master",
        "PRAGMA aux.user_version",
        "PRAGMA table_info(u)",
    ] {
        assert_eq!(ann.runs(sql, vec![]).await, AUTH, "{sql}");
        assert_eq!(copying.runs(sql, vec![]).await, AUTH, "{sql}");
    }
    assert_eq!(ann.count().await, Some(0));
    let (_, stream) = hrana(follower, "ann", "app", &stream["baton"], &[READ]).await;
    assert_eq!(stream["results"][0]["error"]["code"], "SQLITE_AUTH");

    administer(leader, GRANT).await;
    assert_eq!(ann.runs(READ, vec![]).await, None);
    assert_eq!(ann.log_in("bob", "bob").await, None);
    assert_eq!(ann.runs(READ, vec![]).await, AUTH);
    assert_eq!(ann.runs("DETACH aux", vec![]).await, None);
    stop(nodes).await;
}
