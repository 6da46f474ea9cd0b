//! The settings that belong to the cluster: a node inherits them or refuses to start, and only an operator removes one.

use std::collections::BTreeSet;
use std::io::{Read, Write};

use serde_json::Value as Json;

use super::{backed_up, get, metric, run, sql, status};
use crate::harness::{Cluster, eventually, exchange, text};

/// The options of `serve` that may differ between nodes. Every other one must be a setting of the cluster, or concern TLS.
const OF_A_NODE: &str = "help version config id address data-dir bootstrap join non-voter listen http log-level slow-statement-ms \
    encryption-key-file encryption-key-command encryption-cipher failure-domain weight yield-leadership \
    memory-mib cache-mib max-open-databases stale-idle-ms log-mib min-free-mib changes-mib changes-hours \
    change-setting no-backup backup-plaintext no-read-lease no-tls secret-file insecure";

/// Each setting with a value other than its default, and whether a node inherits it. These can be combined.
const SETTINGS: [(&str, bool); 23] = [
    ("voters=5", true),
    ("standbys=1", true),
    ("latency-ms=50", true),
    ("read-lease", true),
    ("backup=ROOT/bucket", false),
    ("backup-key=ROOT/key", false),
    ("backup-delay-ms=200", true),
    ("keep=30d", true),
    ("cdc-config=ROOT/cdc.json", false),
    ("tenant-domain=db.example", true),
    ("rqlite-foreign-keys-off", true),
    ("allow-origin=https://app.example", true),
    ("allow-host=db.internal", true),
    ("jwt-audience=shop", true),
    ("busy-timeout-ms=7000", true),
    ("idle-transaction-ms=70000", true),
    ("idle-writer-ms=17000", true),
    ("max-transaction-mib=2", true),
    ("max-value-mib=1", true),
    ("max-statement-mib=100", true),
    ("max-temporary-mib=70", true),
    ("max-statement-ms=70000", true),
    ("reader-log-mib=70", true),
];
/// The settings that would make some of those meaningless.
const SWITCHES: [(&str, bool); 3] = [
    ("no-implicit-create", true),
    ("no-http", true),
    ("no-role-management", true),
];

fn name_of(option: &str) -> &str {
    option.trim_start_matches('-').split('=').next().unwrap()
}

async fn listed(cluster: &Cluster) -> Vec<Json> {
    serde_json::from_str(&run(cluster, "settings --format json").await.succeeded().out).unwrap()
}

/// Waits until the cluster has this value, or none, and no node deviates.
async fn is_recorded(cluster: &Cluster, name: &str, value: Option<&str>) {
    eventually(&format!("{name} is {value:?}"), async || {
        let row = listed(cluster)
            .await
            .into_iter()
            .find(|it| it["name"] == name)?;
        let recorded = row["value"].as_str().filter(|_| row["source"] == "cluster");
        (recorded == value && row["deviating"].as_object()?.is_empty()).then_some(())
    })
    .await;
}

async fn restart(cluster: &mut Cluster, id: u64, options: &[&str]) {
    assert!(cluster.node(id).terminate().await.success());
    cluster.node(id).start(options).await;
}

/// Starts a stopped node, which must exit with status 2. Returns its message.
async fn refusal(cluster: &mut Cluster, id: u64, options: &[&str]) -> String {
    let mut node = cluster.node(id);
    node.spawn(options);
    assert_eq!(node.ended().await.code(), Some(2), "{options:?}");
    let log = node.log();
    log.rsplit_once("ferrolite serve: ").unwrap().1.to_owned()
}

/// Sends an HTTP request that has these header lines.
fn request(address: &str, line: &str, headers: &str, body: &str) -> String {
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    let length = body.len();
    write!(
        stream,
        "{line} HTTP/1.0\r\n{headers}\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// Checks the effect of a setting on the leader, where a client can see it at once.
async fn has_effect(cluster: &Cluster, address: &str, name: &str) {
    let state = async || -> Json {
        serde_json::from_str(&cluster.client().await.status().await.unwrap()).unwrap()
    };
    let fails = async |sql: &str, error| {
        drop(
            run(cluster, &format!("shell app -- {sql}"))
                .await
                .failed_with(error),
        )
    };
    match name {
        "voters" => assert_eq!(state().await["roles"]["voters"], 5),
        "standbys" => assert_eq!(state().await["roles"]["standbys"], 1),
        "no-role-management" => assert_eq!(state().await["roles"], Json::Null),
        "backup-delay-ms" => assert_eq!(state().await["backup"]["delay_ms"], 200),
        "no-http" => assert!(get(address, "/readyz").starts_with("HTTP/1.1 501")),
        "no-implicit-create" => drop(
            run(cluster, "shell new -- VACUUM")
                .await
                .failed_with("creates none implicitly"),
        ),
        "tenant-domain" => {
            request(
                address,
                "POST /db/execute",
                "Host: north.db.example",
                r#"["CREATE TABLE IF NOT EXISTS o(a)"]"#,
            );
            assert_eq!(sql(cluster, "north", "SELECT count(*) FROM o").await, "0");
        }
        "rqlite-foreign-keys-off" => {
            let (_, body) = exchange(address, "GET /app/db/query?q=PRAGMA+foreign_keys", "").await;
            assert!(body.contains("[[0]]"), "{body}");
        }
        "allow-origin" => {
            let response = request(
                address,
                "GET /readyz",
                &format!("Host: {address}\r\nOrigin: https://app.example"),
                "",
            );
            assert!(response.contains("https://app.example"), "{response}");
        }
        "allow-host" => {
            let query = |host| {
                request(
                    address,
                    "GET /app/db/query?q=SELECT+1",
                    &format!("Host: {host}\r\nSec-Fetch-Site: same-origin"),
                    "",
                )
            };
            assert!(
                query("db.internal").contains("[[1]]")
                    && !query("other.internal").contains("[[1]]")
            );
        }
        "max-value-mib" => fails("SELECT length(randomblob(2000000))", "too big").await,
        "max-transaction-mib" => {
            let rows = "(VALUES (1), (2), (3), (4))";
            fails(
                &format!("INSERT INTO t SELECT randomblob(900000) FROM {rows}"),
                "transaction too large",
            )
            .await;
        }
        _ => {}
    }
}

/// Restarts node 3 without each option in turn, and then replaces it with a node that has only those that it cannot inherit.
async fn drop_each(settings: &[(&str, bool)]) {
    let mut cluster = Cluster::with_options(0, &[]).await;
    let root = cluster.root().to_owned();
    std::fs::write(root.join("key"), "a secret passphrase").unwrap();
    std::fs::write(
        root.join("cdc.json"),
        r#"{"endpoint": "stdout", "database": "app"}"#,
    )
    .unwrap();
    let all = settings
        .iter()
        .map(|(it, _)| format!("--{it}").replace("ROOT", root.to_str().unwrap()));
    let all: Vec<String> = all.collect();
    let only = |keep: &dyn Fn(&str) -> bool| {
        Vec::from_iter(
            all.iter()
                .map(String::as_str)
                .filter(|it| keep(name_of(it))),
        )
    };
    let mut node = cluster.make(1);
    let first = node.address.clone();
    node.arguments.clone_from(&all);
    cluster.start(node).await.unwrap();
    let join = vec!["--join", &first];
    for id in [2, 3] {
        cluster
            .add(id)
            .start(&[only(&|_| true), join.clone()].concat())
            .await;
        cluster.promote(id).await;
    }
    run(&cluster, "create app").await.succeeded();
    sql(&cluster, "app", "CREATE TABLE t(a)").await;
    let inherits = async |cluster: &mut Cluster, id, option: &str, since: usize| {
        let (name, value) = option.split_once('=').unwrap_or((option, "true"));
        cluster.transfer(id).await;
        let (log, address) = (cluster.node(id).log(), cluster.node(id).address.clone());
        let is_adopted = |it: &str| {
            it.contains("using the cluster's setting") && it.contains(name) && it.contains(value)
        };
        assert!(log[since..].lines().any(is_adopted), "{option}");
        has_effect(cluster, &address, name).await;
        is_recorded(cluster, name, Some(value)).await;
    };
    for (option, is_inherited) in settings {
        let dropped = name_of(option);
        let needs_it =
            |name: &str| dropped == "backup" && (name.starts_with("backup") || name == "keep");
        let others = only(&|name| name != dropped && !needs_it(name));
        assert!(cluster.node(3).terminate().await.success());
        if *is_inherited {
            let since = cluster.node(3).log().len();
            cluster.node(3).start(&others).await;
            inherits(&mut cluster, 3, option, since).await;
            continue;
        }
        // As a member, and as a new node, which must not become a voter.
        cluster.add(4);
        for (id, options) in [(3, others.clone()), (4, [others, join.clone()].concat())] {
            let message = refusal(&mut cluster, id, &options).await;
            assert!(
                message.contains(&format!("the same --{dropped} as")),
                "{message}"
            );
        }
        let members = cluster.client().await.cluster().await.unwrap();
        assert!(
            members
                .iter()
                .all(|it| it.id != 4 || it.role != ferrolite_client::Role::Voter)
        );
        cluster.remove(4).await;
        cluster.discard(4);
        cluster.node(3).start(&only(&|_| true)).await;
    }
    let needed = only(&|name| {
        settings
            .iter()
            .any(|(it, is_inherited)| name_of(it) == name && !is_inherited)
    });
    cluster.add(5).start(&[needed, join].concat()).await;
    cluster.promote(5).await;
    for (option, _) in settings.iter().filter(|(_, is_inherited)| *is_inherited) {
        inherits(&mut cluster, 5, option, 0).await;
    }
    status(&cluster, 0, "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_an_option_inherits_it_or_refuses_to_start() {
    drop_each(&SETTINGS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_a_switch_inherits_it() {
    drop_each(&SWITCHES).await;
}

/// A new option of `serve` fails here until it is in [`OF_A_NODE`], or a setting that the tests above drop.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_option_is_classified() {
    let cluster = Cluster::start(1).await;
    let help = run(&cluster, "serve --help").await.succeeded().out;
    let is_heading = |line: &&str| line.starts_with("      --") || line.starts_with("  -");
    let options = help
        .lines()
        .filter(is_heading)
        .filter_map(|it| it.split_once("--")?.1.split(' ').next());
    let shared: BTreeSet<_> = options
        .filter(|it| !it.starts_with("tls-") && !OF_A_NODE.split_whitespace().any(|own| own == *it))
        .collect();
    let tested: BTreeSet<_> = SETTINGS
        .iter()
        .chain(&SWITCHES)
        .map(|(it, _)| name_of(it))
        .collect();
    assert_eq!(shared, tested);
    let listed = listed(&cluster).await;
    let names = listed.iter().filter_map(|it| it["name"].as_str());
    assert_eq!(
        BTreeSet::from_iter(names.filter(|it| *it != "functions" && !it.starts_with("trust."))),
        tested
    );
}

/// The commands reach running nodes and spares, and the options that remain in the nodes' files do not undo them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_change_running_nodes() {
    let options = [
        "--latency-ms=50",
        "--voters=1",
        "--standbys=0",
        "--max-value-mib=3",
        "--allow-origin=https://old.example",
    ];
    let mut cluster = Cluster::with_options(2, &options).await;
    sql(
        &cluster,
        "app",
        "CREATE TABLE t AS SELECT length(randomblob(2000000))",
    )
    .await;
    for line in [
        "set max-value-mib 1",
        "set tenant-domain db.example",
        "unset allow-origin",
    ] {
        run(&cluster, &format!("settings {line}")).await.succeeded();
    }
    for _ in 0..2 {
        for id in [1, 2] {
            let address = cluster.node(id).address.clone();
            let headers = format!("Host: {address}\r\nOrigin: https://old.example");
            eventually("the origin is refused", async || {
                let response = request(&address, "GET /app/db/query?q=SELECT+1", &headers, "");
                response.contains(" 403 ").then_some(())
            })
            .await;
            has_effect(&cluster, &address, "max-value-mib").await;
        }
        let spare = cluster.node(2).address.clone();
        eventually("the spare is ready", async || {
            get(&spare, "/readyz").contains(" 200 ").then_some(())
        })
        .await;
        has_effect(&cluster, &spare, "tenant-domain").await;
        is_recorded(&cluster, "allow-origin", None).await;
        restart(&mut cluster, 1, &[]).await;
        restart(&mut cluster, 2, &[]).await;
    }
    assert!(cluster.node(1).log().contains(
        r#"warning: this node was started with max-value-mib "3", but uses the cluster's value "1""#
    ));
    for (line, error) in [
        ("set voters 0", "from 1 to 255"),
        ("set read-lease maybe", "true or false"),
        ("set keep soon", "invalid value"),
        ("set tenant-domain 10.0.0.1", "invalid tenant domain"),
        ("set backup-key key", "cannot inherit"),
        ("set backup", "cannot inherit"),
        ("unset weight", "not a setting of the cluster"),
        ("unset trust.required", "read-only"),
    ] {
        run(&cluster, &format!("settings {line}"))
            .await
            .failed_with(error);
    }
    run(&cluster, "user add root --admin --no-password")
        .await
        .succeeded();
    for line in [
        "settings",
        "settings set voters 3",
        "settings unset tenant-domain",
    ] {
        run(&cluster, line).await.failed_with("not authorized");
    }
}

/// The cluster takes a new value from its last node. Until then a policy stays as it was, and `status` fails if there is none.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_changes_a_setting() {
    let mut cluster = Cluster::with_options(
        3,
        &[
            "--latency-ms=50",
            "--tenant-domain=db.example",
            "--standbys=1",
        ],
    )
    .await;
    let new = [
        "--latency-ms=50",
        "--tenant-domain=new.example",
        "--standbys=3",
        "--allow-host=db.internal",
    ];
    for id in 1..=3 {
        cluster.node(id).arguments = new.map(str::to_owned).into();
        restart(&mut cluster, id, &[]).await;
        if id < 3 {
            cluster.transfer(id).await;
            let address = cluster.node(id).address.clone();
            has_effect(&cluster, &address, "tenant-domain").await;
            is_recorded(&cluster, "tenant-domain", Some("db.example")).await;
            status(&cluster, 1, "")
                .await
                .failed_with("unhealthy: the nodes disagree on the setting allow-host\n");
            assert_eq!(
                metric(&address, r#"setting_missing{setting="allow-host"}"#),
                Some(1.0)
            );
            assert!(get(&address, "/overview").contains("disagree on the setting allow-host"));
        }
    }
    is_recorded(&cluster, "tenant-domain", Some("new.example")).await;
    is_recorded(&cluster, "allow-host", Some("db.internal")).await;
    is_recorded(&cluster, "standbys", None).await;
    status(&cluster, 0, "").await;
}

/// Another key needs a confirmation, as does a plaintext backup of an encrypted node. No record has a secret.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_and_credentials() {
    let mut cluster = Cluster::start(0).await;
    let root = cluster.root().to_owned();
    let file = |option: &str, name: &str, content: &str| {
        std::fs::write(root.join(name), content).unwrap();
        format!("--{option}={}", root.join(name).display())
    };
    let receiver = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let webhook = |secret| {
        format!(
            "--cdc-config=http://ann:{secret}@{}/hook-SECRET?token={secret}",
            receiver.local_addr().unwrap()
        )
    };
    let (old, new) = (
        file("backup-key", "old", "old SECRET"),
        file("backup-key", "new", "new SECRET"),
    );
    let backup = format!("--backup={}/bucket", root.display());
    cluster
        .add(1)
        .start(&["--bootstrap", &backup, &old, &webhook("SECRET-1")])
        .await;
    let printed = run(&cluster, "settings").await.succeeded().out;
    assert!(
        printed.matches("fingerprint").count() == 2 && !printed.contains("SECRET"),
        "{printed}"
    );
    assert!(cluster.node(1).terminate().await.success());
    for entry in std::fs::read_dir(cluster.node(1).directory.join("log")).unwrap() {
        assert!(!text(&std::fs::read(entry.unwrap().path()).unwrap()).contains("SECRET"));
    }

    let webhook = webhook("SECRET-2");
    let message = refusal(&mut cluster, 1, &[&backup, &new, &webhook]).await;
    assert!(
        message.contains("--change-setting backup-key") && !message.contains("cdc-config"),
        "{message}"
    );
    cluster
        .node(1)
        .start(&[&backup, &new, &webhook, "--change-setting=backup-key"])
        .await;
    eventually("another fingerprint", async || {
        (run(&cluster, "settings").await.out != printed).then_some(())
    })
    .await;
    restart(&mut cluster, 1, &[&backup, &new, &webhook]).await;

    for line in [
        "unset backup-key",
        "set backup-key",
        "unset backup-key",
        "unset cdc-config",
    ] {
        run(&cluster, &format!("settings {line}")).await.succeeded();
    }
    assert!(cluster.node(1).terminate().await.success());
    let encrypted = file("encryption-key-file", "disk", &"7e".repeat(32));
    assert!(
        refusal(&mut cluster, 1, &[&backup, &encrypted])
            .await
            .contains("--backup-plaintext")
    );
    cluster
        .node(1)
        .start(&[&backup, &encrypted, "--backup-plaintext"])
        .await;
}

/// The first settings are in the snapshot, and the later changes in the log after it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_brings_the_settings_that_affect_clients() {
    let bucket = tempfile::tempdir().unwrap();
    let bucket = bucket.path().to_str().unwrap();
    let mut old = Cluster::start(1).await;
    sql(&old, "shop", "CREATE TABLE t(a)").await;
    for setting in [
        "no-implicit-create true",
        "tenant-domain db.example",
        "max-value-mib 7",
        "standbys 1",
    ] {
        run(&old, &format!("settings set {setting}"))
            .await
            .succeeded();
    }
    restart(
        &mut old,
        1,
        &["--backup", bucket, "--backup-delay-ms", "100"],
    )
    .await;
    backed_up(&old).await;
    let files = run(&old, &format!("restore {bucket} files"))
        .await
        .succeeded();
    assert!(
        files
            .err
            .contains("ferrolite settings set tenant-domain db.example"),
        "{files:?}"
    );
    for change in [
        "unset max-value-mib",
        "set jwt-audience shop",
        "set busy-timeout-ms 7000",
    ] {
        run(&old, &format!("settings {change}")).await.succeeded();
    }
    assert!(old.node(1).terminate().await.success());

    let new = Cluster::with_options(1, &["--busy-timeout-ms", "9000"]).await;
    run(
        &new,
        &format!("restore {bucket} --database shop --into copy"),
    )
    .await
    .succeeded();
    is_recorded(&new, "tenant-domain", None).await;
    let restored = run(&new, &format!("restore {bucket} --into"))
        .await
        .succeeded();
    assert!(
        restored
            .err
            .contains("keeps its own value of busy-timeout-ms"),
        "{restored:?}"
    );
    for (name, value) in [
        ("no-implicit-create", Some("true")),
        ("tenant-domain", Some("db.example")),
        ("jwt-audience", Some("shop")),
        ("busy-timeout-ms", Some("9000")),
        ("max-value-mib", None),
        ("standbys", None),
    ] {
        is_recorded(&new, name, value).await;
    }
    run(&new, "shell shpo -- CREATE TABLE t(a)")
        .await
        .failed_with("creates none implicitly");
}
