//! Management of certificates and users with the program's commands.

use std::fs;
use std::path::Path;

use crate::harness::{Cluster, finished, program, text};

/// Runs a command in `root` with the certificate of `holder`. On failure, returns its standard error.
async fn run(root: &Path, address: &str, holder: &str, line: &str) -> Result<(), String> {
    let mut command = program();
    command.current_dir(root).args(line.split(' '));
    command.args(["--servers", address, "--tls-ca", "tls/ca.pem"]);
    command.args(["--tls-cert", &format!("tls/{holder}/cert.pem")]);
    command.args(["--tls-key", &format!("tls/{holder}/key.pem")]);
    let output = finished(&mut command).await;
    output
        .status
        .success()
        .then_some(())
        .ok_or_else(|| text(&output.stderr))
}

/// Removing a user does not turn their server certificate into a node's, and an import refuses a weak password hash.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_users_gain_nothing() {
    let mut cluster = Cluster::with_options(0, &[]).await;
    let root = cluster.root().to_owned();
    let issue = "certificate tls --node db,127.0.0.1 --node rd";
    let issued = finished(program().current_dir(&root).args(issue.split(' '))).await;
    assert!(issued.status.success(), "{}", text(&issued.stderr));
    let mut node = cluster.add(1);
    let [certificate, key, trusted] =
        ["cert", "key", "ca"].map(|name| format!("{}/tls/db/{name}.pem", root.display()));
    node.start(&[
        "--bootstrap",
        "--tls-cert",
        &certificate,
        "--tls-key",
        &key,
        "--tls-ca",
        &trusted,
    ])
    .await;
    let run = async |holder, line| run(&root, &node.address, holder, line).await;
    run("db", "user add root --admin --no-password")
        .await
        .unwrap();
    for (change, administers) in [
        ("user add rd --no-password", false),
        ("user remove rd", false),
        ("user add rd --admin --no-password", true),
        ("user remove rd", false),
    ] {
        run("db", change).await.unwrap();
        match run("rd", "user grant root read shop").await {
            Ok(()) => assert!(administers, "{change}"),
            Err(error) => assert!(
                !administers && error.contains("not authorized"),
                "{change}: {error}"
            ),
        }
    }

    let hash = "$argon2id$v=19$m=8,t=1,p=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc";
    let users = format!(r#"[{{"username":"weak","password":"{hash}","perms":["query"]}}]"#);
    fs::write(root.join("users.json"), users).unwrap();
    let error = run("db", "user import users.json").await.unwrap_err();
    assert!(
        error.contains("user weak: the password hash is too weak"),
        "{error}"
    );
}
