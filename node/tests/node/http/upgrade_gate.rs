//! Virtual tables can be created and imported only while every member is known to support them.

use super::client::ask;
use super::{alone, builder, three};
use crate::support::{client, eventually, start};

const CREATE: &str = "CREATE VIRTUAL TABLE f USING fts5(a)";
const REFUSAL: &str = "until all cluster members support";

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_member_closes_the_gate() {
    let (_root, node) = alone().await;
    let at = node.address();
    let client = client(at).await;
    client.execute(CREATE, ()).await.unwrap();
    let file = ask(at, "GET /app/db/backup", "").await.body;
    let dump = ask(at, "GET /app/db/backup?fmt=sql", "").await.body;
    let loads = [
        ("file", &*file),
        ("dump", &*dump),
        ("sql", CREATE.as_bytes()),
    ];
    let is_refused = async |(name, body): (&str, &[u8])| {
        let answer = ask(at, &format!("POST /{name}/db/load"), body).await;
        answer.text().contains(REFUSAL)
    };

    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    client
        .add(9, &silent.local_addr().unwrap().to_string())
        .await
        .unwrap();
    for load in loads {
        assert!(is_refused(load).await, "{}", load.0);
    }
    client
        .execute("INSERT INTO f VALUES ('usable')", ())
        .await
        .unwrap();

    client.remove(9).await.unwrap();
    for load in loads {
        assert!(!is_refused(load).await, "{}", load.0);
        client
            .with_database(load.0)
            .execute("DELETE FROM f", ())
            .await
            .unwrap();
    }
}

/// Node 4 joins while node 3 is down, so it can only know of that node's version through gossip.
#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_member_leaves_the_gate_open() {
    let (root, mut nodes) = three().await;
    nodes.pop().unwrap().stop().await;
    let fourth = builder(root.path(), 4, "127.0.0.1:0").join([nodes[0].address()]);
    nodes.push(start(&fourth).await);
    let file = |id: u64| root.path().join(format!("{id}/upgraded"));
    eventually("node 4 has saved all four nodes", async || {
        (std::fs::metadata(file(4)).ok()?.len() > 4 * 16).then_some(())
    })
    .await;
    let mut builders = Vec::new();
    for id in [4, 2, 1] {
        let node = nodes.pop().unwrap();
        builders.push(builder(root.path(), id, node.address()));
        node.stop().await;
    }
    for id in [1, 2] {
        std::fs::write(file(id), "corrupt").unwrap();
    }
    for builder in &builders {
        nodes.push(start(builder).await);
    }
    let client = client(nodes[2].address()).await;
    eventually("the table is created", async || {
        client.execute(CREATE, ()).await.ok()
    })
    .await;
}
