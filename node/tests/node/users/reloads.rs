//! Every kind of node follows the users database, whatever changes it.

use std::collections::BTreeSet;

use ferrolite_client::{Client, Role};
use ferrolite_node::{Node, Options};
use ferrolite_users::schema::DATABASE;
use ferrolite_users::{Key, TokenHash};
use ferrolite_wire::ErrorCode;

use super::revocation::{administer, cluster_without_timeouts};
use super::web::{ask, response, send};
use super::{Wire, found, stop};
use crate::support::{eventually, start};

/// The users whose access is checked. Their rows are spread over the pages.
const PROBES: [u32; 5] = [1, 150, 301, 450, 600];

/// Waits until each node admits exactly the probes that have a user and a token. The leader does so at once.
async fn agree(nodes: &[&Node], users: &Client, step: &str) {
    let sql = "SELECT DISTINCT CAST(substr(user, 2) AS INTEGER) FROM token WHERE user IN (SELECT name FROM user) AND name = user";
    let stored: BTreeSet<u32> = users.query(sql, ()).await.unwrap().into_iter().collect();
    let expected = PROBES.map(|it| stored.contains(&it));
    for node in nodes {
        let admitted = async || {
            let mut admitted = Vec::new();
            for probe in PROBES {
                admitted.push(
                    ask(node, &format!("token {probe}"), "GET /status", "")
                        .await
                        .0
                        == 200,
                );
            }
            admitted
        };
        match node.is_serving() {
            true => assert_eq!(admitted().await, expected, "{step}"),
            false => eventually(step, async || (admitted().await == expected).then_some(())).await,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_change_reaches_the_leader_a_follower_and_a_spare() {
    let root = tempfile::tempdir().unwrap();
    let builder = |id: u64| {
        let mut options = Options::default();
        (options.voters, options.standbys, options.manage_roles) = (1, 0, false);
        Node::builder(id, "127.0.0.1:0", root.path().join(id.to_string())).options(options)
    };
    let first = start(&builder(1).bootstrap()).await;
    let second = start(&builder(2).join([first.address()])).await;
    let third = start(&builder(3).join([first.address()])).await;
    let users = first.client(DATABASE);
    users.assign(2, Role::Voter).await.unwrap();
    users.assign(3, Role::Spare).await.unwrap();
    found(Wire::connect(&first).await).await;
    let nodes = [&first, &second, &third];
    let users = Client::builder()
        .servers([first.address()])
        .database(DATABASE);
    let users = users.user("root", "root").connect().await.unwrap();

    let mut adding = users.transaction().await.unwrap();
    for number in 1..=600 {
        let (name, hash) = (
            format!("u{number}"),
            TokenHash::of(&format!("token {number}")),
        );
        let token = (hash.as_bytes(), name.as_str());
        adding
            .execute("INSERT INTO token VALUES (?1, ?2, ?2, NULL)", token)
            .await
            .unwrap();
        adding
            .execute(
                "INSERT INTO user VALUES (?, hex(zeroblob(40)))",
                (name.as_str(),),
            )
            .await
            .unwrap();
    }
    adding.commit().await.unwrap();
    agree(&nodes, &users, "the first users").await;
    let backup = format!("GET /{DATABASE}/db/backup");
    let (_, file) = response(send(&first, "root", &backup, "").await).await;

    for sql in [
        "DELETE FROM user WHERE name = 'u150'",
        "UPDATE user SET name = 'u150' WHERE name = 'u301'",
        "BEGIN; DELETE FROM user WHERE name LIKE 'u%'; ROLLBACK",
        "UPDATE user SET password = hex(zeroblob(9000)) WHERE name = 'u450'",
        "DELETE FROM user WHERE name BETWEEN 'u2' AND 'u5'",
        "VACUUM",
        "INSERT INTO user VALUES ('u450', NULL)",
        "BEGIN; CREATE TABLE new AS SELECT password, name FROM user WHERE name <> 'u1'; DROP TABLE user; ALTER TABLE new RENAME TO user; COMMIT",
        "INSERT INTO user VALUES (NULL, 'u600'), (NULL, 'u1')",
        "DELETE FROM user WHERE name = 'u600' AND password IS NOT NULL",
        "DELETE FROM user WHERE name = 'u600'",
    ] {
        administer(&first, sql).await;
        agree(&nodes, &users, sql).await;
    }
    let loaded = ask(&first, "root", &format!("POST /{DATABASE}/db/load"), file).await;
    assert_eq!(loaded.0, 200, "{loaded:?}");
    agree(&nodes, &users, "an import").await;
    users.transfer(2).await.unwrap();
    users.users().remove("u301").await.unwrap();
    agree(&nodes, &users, "another leader").await;
    stop(vec![first, second, third]).await;
}

/// Without its tables, the database does not mean that there are no users.
#[tokio::test(flavor = "multi_thread")]
async fn a_missing_table_does_not_open_the_cluster() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    administer(&nodes[0], "ALTER TABLE user RENAME TO person").await;
    assert_eq!(
        Wire::connect(&nodes[0]).await.opens("app").await,
        Some(ErrorCode::AUTH)
    );
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signed_token_without_a_database_needs_a_user_of_its_key() {
    const KEY: &str = "A6EHv_POEL4dcN0Y50vAmWfk1jCbpQ1fHdyGZBJVMbg";
    /// `{}`
    const TOKEN: &str = "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.e30.6uL1SXMq0AOlSA5XUFzhTdr2x6MFFMQY9yY40RDQFdnlgkCS8xcEBFK4DGScyWRHEy_FiYJFUSahaBAL5sEkCg";

    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let (users, key) = (nodes[0].client(DATABASE).users(), Key::read(KEY).unwrap());
    users.add_key("issuer", &key).await.unwrap();
    let bearer = Client::builder()
        .servers([nodes[0].address()])
        .database("app")
        .token(TOKEN);
    let refusal = bearer.clone().connect().await.unwrap_err().to_string();
    assert!(refusal.contains("names no database"), "{refusal}");

    users.add_key("bob", &key).await.unwrap();
    let client = bearer.connect().await.unwrap();
    assert_eq!(
        client
            .query_one::<i64>("SELECT count(*) FROM t", ())
            .await
            .unwrap(),
        0
    );
    let refusal = client
        .execute("DELETE FROM t", ())
        .await
        .unwrap_err()
        .to_string();
    assert!(
        refusal.contains("readonly database") && refusal.contains("user grant"),
        "{refusal}"
    );
    let other = client
        .with_database("other")
        .query::<i64>("SELECT 1", ())
        .await;
    assert_eq!(other.unwrap_err().server_code(), Some(ErrorCode::AUTH));
    stop(nodes).await;
}
