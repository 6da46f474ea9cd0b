//! The client's typed calls against a real node: structs, named parameters, users and the status.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use ferrolite_client::users::{EVERY, Key, Level, NewUser, UserError, rqlite};
use ferrolite_client::{Builder, Client, Error, ErrorCode, Fields, Role, named};
use ferrolite_node::Node;
use serde::{Deserialize, Serialize};

use crate::support::{client, eventually};

async fn node() -> (Node, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", directory.path().join("1"));
    (builder.bootstrap().start().await.unwrap(), directory)
}

async fn connect(builder: Builder, node: &Node) -> Client {
    let builder = builder.servers([node.address()]).database("app");
    builder.connect().await.unwrap()
}

fn rejected<T: std::fmt::Debug>(result: Result<T, Error>) -> UserError {
    match result {
        Err(Error::Users(error)) => error,
        other => panic!("{other:?}"),
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Sensor {
    id: u64,
    name: String,
    value: f64,
    active: bool,
    seen: i64,
    tags: Vec<String>,
    raw: Option<Vec<u8>>,
}

#[tokio::test(flavor = "multi_thread")]
async fn structs_and_named_parameters() {
    let (node, _directory) = node().await;
    let db = client(node.address()).await;
    let create = "CREATE TABLE sensor (id INTEGER PRIMARY KEY, name TEXT, value NUMERIC, active BOOLEAN, seen DATETIME, tags, raw)";
    db.execute(create, ()).await.unwrap();
    let sum = "SELECT coalesce(sum(value), 0) FROM sensor";
    assert_eq!(db.query_one::<f64>(sum, ()).await.unwrap(), 0.0);

    let sensor = Sensor {
        id: 1 << 62,
        name: "boiler :id".to_owned(),
        value: 71.0,
        active: true,
        seen: 1_700_000_000,
        tags: vec!["a".to_owned()],
        raw: Some(Vec::new()),
    };
    let insert = "INSERT INTO sensor VALUES (:id, @name, $value, :active, :seen, :tags, :raw)";
    db.execute(insert, Fields(&sensor)).await.unwrap();
    let select = "SELECT * FROM sensor WHERE value > :least AND tags ->> 0 = :tag LIMIT :least";
    let given = named! { tag: "a", least: 70 };
    let warm: Vec<Sensor> = db.query_as(select, &given).await.unwrap();
    assert_eq!(warm, [sensor]);
    let statement = db.prepare(select).await.unwrap();
    assert_eq!(statement.query_as::<Sensor>(&given).await.unwrap(), warm);

    // The client and the engine must number the parameters of each statement alike.
    let script = "CREATE TABLE t (a, b, c);
        INSERT INTO t VALUES (?3, :x, @x);
        CREATE TRIGGER g AFTER DELETE ON t BEGIN SELECT ':y;'; END;
        PRAGMA foreign_keys = ON;
        WITH w(v) AS (SELECT :y) INSERT INTO t SELECT :x, v, :y FROM w;
        UPDATE t SET c = :z WHERE a = :x";
    let given = named! { x: 1, y: 2, 3: 3, z: 4 };
    db.execute(script, given).await.unwrap();
    let rows: Vec<(u8, u8, u8)> = db.query("SELECT * FROM t", ()).await.unwrap();
    assert_eq!(rows, [(3, 1, 1), (1, 2, 4)]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn users_and_status() {
    let (node, _directory) = node().await;
    let anonymous = client(node.address()).await;
    // A node starts once it is elected. It takes over its files and measures its disk in the background.
    let status = eventually("a serving leader with disk figures", async || {
        let status = anonymous.typed_status().await.unwrap();
        (status.is_serving && status.disk.is_some()).then_some(status)
    })
    .await;
    assert_eq!((status.id, status.role), (1, Some(Role::Voter)));
    assert_eq!(status.leader.unwrap().address, node.address());
    assert!(status.is_leader && status.log.unwrap().committed > 0);
    assert!(status.disk.unwrap().total_bytes > 0 && status.other.contains_key("raft"));

    // Listing creates nothing, and the first user must be an administrator.
    let users = anonymous.users();
    assert_eq!(users.list().await.unwrap(), []);
    let databases = anonymous.databases().await.unwrap();
    assert!(databases.iter().all(|it| it.name != "ferrolite.users"));
    let error = rejected(users.add(NewUser::new("app")).await);
    assert!(matches!(error, UserError::NoAdministrator));
    assert_eq!(users.list().await.unwrap(), []);
    let error = rejected(users.set_password("app", "x").await);
    assert!(matches!(error, UserError::NotFound(_)));
    let root = NewUser::new("root").password("secret").admin();
    assert!(!format!("{root:?}").contains("secret"));
    users.add(root).await.unwrap();
    let mut outsider = Client::builder().node(node.address()).await.unwrap();
    assert_eq!(outsider.typed_status().await.unwrap().log, None);

    let users = connect(Client::builder().user("root", "secret"), &node).await;
    let users = users.users();
    let app = NewUser::new("app").password("one");
    users.add(app.grant(Level::Write, "app")).await.unwrap();
    users.grant(EVERY, Level::Read, "news").await.unwrap();
    let hour = Duration::from_secs(3600);
    let token = users.create_token("app", "ci", Some(hour)).await.unwrap();
    let key = Key::read("11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo").unwrap();
    users.add_key("issuer", &key).await.unwrap();

    let duplicate = r#"[{"username": "new"}, {"username": "app"}]"#;
    let errors = [
        rejected(users.import(&rqlite::read(duplicate).unwrap()).await),
        rejected(users.add(NewUser::new("a:b")).await),
        rejected(users.add(NewUser::new("b").password("")).await),
        rejected(users.remove("root").await),
        rejected(users.grant("root", Level::Write, EVERY).await),
        rejected(users.grant("b", Level::Read, "app").await),
        rejected(users.revoke_tokens("app", "other").await),
        rejected(users.remove_key("other").await),
    ];
    let no_administrator = "nothing was changed: the cluster would have no administrator";
    let expected = [
        "the user app already exists",
        "invalid user name \"a:b\"",
        "a password cannot be empty",
        no_administrator,
        no_administrator,
        "there is no user named b",
        "app has no token named \"other\"",
        "there is no key named other",
    ];
    assert_eq!(errors.map(|error| error.to_string()), expected);

    let [app, root] = &users.list().await.unwrap()[..] else {
        panic!("expected two users");
    };
    assert!(root.is_admin() && !app.is_admin() && app.has_password);
    let only = |database: &str, level| BTreeMap::from([(database.to_owned(), level)]);
    assert_eq!(app.permissions, only("app", Level::Write));
    assert!(app.tokens[0].label == "ci" && app.tokens[0].expires > Some(SystemTime::now()));
    let public = users.public_permissions().await.unwrap();
    assert_eq!(public, only("news", Level::Read));
    assert_eq!(users.keys().await.unwrap(), ["issuer"]);

    let by_token = connect(Client::builder().token(token.as_str()), &node).await;
    by_token.execute("CREATE TABLE t (a)", ()).await.unwrap();
    // A user without permission gets an error, not an empty list, but can change their own password.
    let own = connect(Client::builder().user("app", "one"), &node).await;
    let error = own.users().list().await.unwrap_err();
    assert_eq!(error.server_code(), Some(ErrorCode::AUTH));
    own.users().set_password("app", "two").await.unwrap();
    connect(Client::builder().user("app", "two"), &node).await;

    assert_eq!(users.revoke_tokens("app", "ci").await.unwrap(), 1);
    users.remove("app").await.unwrap();
    users.remove_key("issuer").await.unwrap();
    let error = rejected(users.remove("root").await);
    assert!(matches!(error, UserError::LastUser(_)));
    users.remove_even_if_last("root").await.unwrap();
    let anonymous = client(node.address()).await;
    assert_eq!(anonymous.users().list().await.unwrap(), []);
    node.stop().await;
}
