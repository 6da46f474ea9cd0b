//! Information disclosure: what users can learn about unreadable and internal databases.

use ferrolite_client::{Client, params};
use ferrolite_tls::Purpose;
use ferrolite_users::schema::{CHANGE_PASSWORD, CHANGES_DATABASE, DATABASE};
use ferrolite_users::{TokenHash, password};
use ferrolite_wire::ErrorCode;
use serde_json::Value;

use super::identity::{add_users, client, http};
use super::{Issuer, YEAR, node};
use crate::support::{eventually, start};

/// Every status source hides other databases, at the leader, at a follower and at a spare, from users with a certificate
/// and with a token.
#[tokio::test(flavor = "multi_thread")]
async fn status_shows_only_readable_databases() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let own = issuer.node();
    let first = start(&node(1, root.path()).certificates(own.clone()).bootstrap()).await;
    let second = node(2, root.path()).certificates(own.clone());
    let second = start(&second.join([first.address()])).await;
    let admin = client(&own, &first, DATABASE).await;
    add_users(&admin, &[("root", "admin", "*"), ("rd", "read", "shop")]).await;
    let hash = TokenHash::of("of-rd").as_bytes().to_vec();
    let token = "INSERT INTO token VALUES (?, 'rd', '', NULL)";
    admin.execute(token, params![hash]).await.unwrap();
    let databases = ["shop", "payroll"].map(|name| admin.clone().with_database(name));
    let mut transactions = Vec::new();
    for (database, text) in databases.iter().zip(["public", "secret"]) {
        database
            .execute("CREATE TABLE t(a)", params![])
            .await
            .unwrap();
        let mut transaction = database.transaction().await.unwrap();
        let insert = format!("INSERT INTO t VALUES ('{text}')");
        transaction.execute(&insert, params![]).await.unwrap();
        transactions.push(transaction);
    }
    let mut attaching = databases[0].session().await.unwrap();
    for sql in [
        "ATTACH payroll AS payroll",
        "BEGIN",
        "SELECT a FROM payroll.t",
    ] {
        attaching.execute(sql, params![]).await.unwrap();
    }
    let spare = start(&node(3, root.path()).certificates(own.clone())).await;
    admin.add(3, spare.address()).await.unwrap();
    eventually("the spare knows the leader", async || spare.leader()).await;
    let reader = issuer.issue(&["rd"], Purpose::Client, YEAR);
    let nobody = issuer.client();
    let is_complete = async |node| {
        let (_, all) = http(&own, node, "/overview", "").await;
        let expected = ["'public'", "'secret'", "payroll.t", DATABASE];
        expected.iter().all(|it| all.contains(it)).then_some(())
    };
    for node in [&first, &second, &spare] {
        eventually("an administrator sees everything", async || {
            is_complete(node).await
        })
        .await;
        for (files, headers) in [(&reader, ""), (&nobody, "Authorization: Bearer of-rd\r\n")] {
            for path in ["/overview", "/overview?own", "/metrics", "/status"] {
                let (status, body) = http(files, node, path, headers).await;
                assert_eq!(status, 200, "{path}");
                for hidden in ["payroll", "secret", "'public'", DATABASE] {
                    assert!(!body.contains(hidden), "{path}: {body}");
                }
                // A follower's own list lacks databases until their first checkpoint.
                let lists_shop = path == "/overview" || node.id() == 1 && path != "/status";
                assert!(!lists_shop || body.contains("\"shop\""), "{path}: {body}");
                if path == "/overview" {
                    let overview: Value = serde_json::from_str(&body).unwrap();
                    assert!(
                        overview["database_count"] == 1 && body.contains(r#"VALUES (?)","client""#),
                        "{body}"
                    );
                }
            }
        }
        assert_eq!(
            is_complete(node).await,
            Some(()),
            "a user's view is not reused"
        );
    }

    let stale = "/payroll/db/query?level=none&q=SELECT+1";
    assert_eq!(http(&own, &second, stale, "").await.0, 200);
    // The leader trusts the rights that a node forwards.
    for (files, status) in [(&own, 200), (&reader, 401), (&nobody, 401)] {
        assert_eq!(http(files, &spare, stale, "").await.0, status);
    }
    for (files, sees) in [(&own, true), (&reader, false)] {
        let client = client(files, &first, "shop").await;
        let mut follower = client.node(second.address()).await.unwrap();
        let status = follower.status().await.unwrap();
        assert_eq!(status.contains("payroll"), sees, "{status}");
    }
    drop((transactions, attaching));
    spare.stop().await;
    second.stop().await;
    first.stop().await;
}

/// Neither `write` on `*` nor a token for all databases reaches the cluster's own databases. Tokens need an accepted audience.
#[tokio::test(flavor = "multi_thread")]
async fn internal_databases_are_for_administrators() {
    // Signed with the private key of the bytes 0 to 31.
    const KEY: &str = "A6EHv_POEL4dcN0Y50vAmWfk1jCbpQ1fHdyGZBJVMbg";
    /// `{"aud":"db"}`
    const OURS: &str = "eyJhbGciOiJFZERTQSJ9.eyJhdWQiOiJkYiJ9.iYNZHkuJL4Nz4E_7clh31o5Vgzfs1qeuBgPpiTj3sEfe6wA5H4udGwlC_L4cDnsYGdz-q2tlj-cI8_1n815mAA";
    /// `{"aud":"mail"}`
    const FOREIGN: &str = "eyJhbGciOiJFZERTQSJ9.eyJhdWQiOiJtYWlsIn0.ow6u4wyF-XSwe7m6aBwJNqsZHAl6amIvPE5-yJSeqAQ-hCUGaCdfZGHrQ8CWFdaa8nNd39ABKJQTfi6s1H4yDQ";
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let mut options = ferrolite_node::Options::default();
    options.jwt_audiences = vec!["db".to_owned()];
    let own = issuer.node();
    let builder = node(1, root.path())
        .certificates(own.clone())
        .options(options);
    let node = start(&builder.bootstrap()).await;
    let admin = client(&own, &node, DATABASE).await;
    let users = [
        ("root", "admin", "*"),
        ("app", "write", "*"),
        ("issuer", "write", "*"),
    ];
    add_users(&admin, &users).await;
    let key = ferrolite_users::Key::read(KEY).unwrap().as_bytes().to_vec();
    let insert = "INSERT INTO public_key VALUES ('issuer', ?)";
    admin.execute(insert, params![key]).await.unwrap();

    let anonymous = || {
        Client::builder()
            .trusted(own.trusted.clone())
            .servers([node.address()])
    };
    assert!(anonymous().token(FOREIGN).connect().await.is_err());
    for (audience, accepted, refused) in [("mail", FOREIGN, OURS), ("db", OURS, FOREIGN)] {
        let changed = admin.change_setting("jwt-audience", Some(audience)).await;
        changed.unwrap();
        anonymous().token(accepted).connect().await.unwrap();
        assert!(anonymous().token(refused).connect().await.is_err());
    }
    let (bearer, writer) = (
        anonymous().token(OURS).connect().await.unwrap(),
        issuer.client(),
    );
    let create = "CREATE TABLE IF NOT EXISTS t(a)";
    for client in [bearer, client(&writer, &node, "shop").await] {
        let in_database = async |name| {
            client
                .clone()
                .with_database(name)
                .execute(create, params![])
                .await
        };
        in_database("shop").await.unwrap();
        in_database("ferrolite.db").await.unwrap();
        for name in [DATABASE, CHANGES_DATABASE, "Ferrolite.Changes"] {
            let error = in_database(name).await.unwrap_err();
            assert_eq!(error.server_code(), Some(ErrorCode::AUTH), "{name}");
        }
    }
    for path in [
        "/ferrolite.changes/db/query?q=SELECT+1",
        "/ferrolite%2Echanges/db/backup",
    ] {
        assert_eq!(http(&writer, &node, path, "").await.0, 401, "{path}");
    }
    // A writer can still begin to capture changes, which the node records there.
    let begin = "/shop/db/changes?until_now";
    assert_eq!(http(&writer, &node, begin, "").await.0, 200);
    node.stop().await;
}

/// A password change with a weak or expensive hash fails with the reason, and leaves the password as it was.
#[tokio::test(flavor = "multi_thread")]
async fn new_password_hashes_are_bounded() {
    let (issuer, root) = (Issuer::new(), tempfile::tempdir().unwrap());
    let own = issuer.node();
    let node = start(&node(1, root.path()).certificates(own.clone()).bootstrap()).await;
    let admin = client(&own, &node, DATABASE).await;
    add_users(&admin, &[("root", "admin", "*"), ("rd", "read", "shop")]).await;
    let hash = password::hash("old").unwrap();
    admin
        .execute(CHANGE_PASSWORD, params![&*hash, "rd"])
        .await
        .unwrap();
    let user = Client::builder()
        .trusted(own.trusted.clone())
        .user("rd", "old");
    let user = user.servers([node.address()]).connect().await.unwrap();
    for client in [user.with_database(DATABASE), admin.clone()] {
        for (cost, reason) in [("m=8,t=1", "too weak"), ("m=262144,t=16", "too expensive")] {
            let new = hash.replace("m=19456,t=2", cost);
            let error = client
                .execute(CHANGE_PASSWORD, params![new, "rd"])
                .await
                .unwrap_err();
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
    let stored = admin.query_one("SELECT password FROM user WHERE name = 'rd'", params![]);
    let stored: String = stored.await.unwrap();
    assert_eq!(stored, hash);
    node.stop().await;
}
