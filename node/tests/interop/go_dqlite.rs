//! go-dqlite's client against a cluster with TLS.

use std::path::Path;
use std::process::Command;

use ferrolite_client::{Client, params};
use ferrolite_node::{Certificates, Node};

/// An application on go-dqlite connects with the certificate that go-dqlite's documentation recommends.
#[tokio::test]
async fn applications_on_go_dqlite() {
    const SOURCE: &str = "/usr/share/gocode";
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name);
    let all = Certificates {
        certificate: path("cluster.crt"),
        key: path("cluster.key"),
        trusted: path("cluster.crt"),
    };
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -sha256 -nodes".split(' '));
    openssl.args("-days 3650 -subj /CN=dqlite -addext subjectAltName=DNS:dqlite".split(' '));
    openssl
        .arg("-keyout")
        .arg(&all.key)
        .arg("-out")
        .arg(&all.certificate);
    let mut go = Command::new("go");
    go.args(["build", "-o"]).arg(path("client"));
    go.arg(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/interop/client.go"
    ));
    go.env("GOCACHE", concat!(env!("CARGO_TARGET_TMPDIR"), "/go"));
    go.env("GO111MODULE", "off").env("GOPATH", SOURCE);
    let client = format!("{SOURCE}/src/github.com/canonical/go-dqlite/client");
    assert!(Path::new(&client).exists(), "{client} is missing");
    for mut make in [openssl, go] {
        let made = make
            .output()
            .unwrap_or_else(|error| panic!("cannot run {make:?}: {error}"));
        let said = String::from_utf8_lossy(&made.stderr);
        assert!(made.status.success(), "{said}");
    }
    let secure =
        |id: u64| Node::builder(id, "127.0.0.1:0", path(&id.to_string())).certificates(all.clone());
    let first = secure(1).bootstrap().start().await.unwrap();
    let second = secure(2).join([first.address()]).start().await.unwrap();
    let builder = Client::builder().certificates(all.clone());
    let own = builder
        .servers([first.address()])
        .connect()
        .await
        .unwrap()
        .with_database("app");
    own.execute("CREATE TABLE t(a UNIQUE)", params![])
        .await
        .unwrap();
    drop(own);
    let mut client = Command::new(path("client"));
    client.arg(&all.certificate).arg(&all.key);
    let said = client.arg(second.address()).output().unwrap();
    let errors = String::from_utf8_lossy(&said.stderr);
    let said = String::from_utf8_lossy(&said.stdout);
    assert_eq!(said, "2 nodes, 1 rows\n", "{errors}");
    second.stop().await;
    first.stop().await;
}
