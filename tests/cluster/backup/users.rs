//! The restore of a cluster with users.

use ferrolite_client::Client;
use ferrolite_client::users::NewUser;

use super::{backed_up, run, sql};
use crate::harness::Cluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_users_are_restored_first_and_deleted_rows_never() {
    let bucket = tempfile::tempdir().unwrap();
    let bucket = bucket.path().to_str().unwrap();
    let mut old = Cluster::with_options(1, &["--backup", bucket, "--backup-delay-ms", "100"]).await;
    for database in ["a", "z"] {
        let rows = "CREATE TABLE t(a); INSERT INTO t VALUES ('kept'), ('a deleted row'); DELETE FROM t WHERE rowid = 2";
        sql(&old, database, rows).await;
    }
    backed_up(&old).await;
    run(&old, &format!("restore {bucket} a a.sqlite"))
        .await
        .succeeded();
    let file = std::fs::read(old.root().join("a.sqlite")).unwrap();
    let file = String::from_utf8_lossy(&file);
    assert!(file.contains("kept") && !file.contains("deleted row"));
    let root = NewUser::new("root").password("secret").admin();
    old.client().await.users().add(root).await.unwrap();
    assert!(old.node(1).terminate().await.success());

    let new = Cluster::start(1).await;
    let restore = format!("restore {bucket} --into");
    // A refused restore does not lock its client out.
    sql(&new, "z", "CREATE TABLE mine(a)").await;
    run(&new, &restore).await.failed_with("z already exists");
    run(&new, "drop z --yes").await.succeeded();
    let restored = run(&new, &restore).await.succeeded();
    let is_first = restored.out.starts_with("ferrolite.users");
    assert!(
        is_first && !restored.err.contains("warning"),
        "{restored:?}"
    );
    run(&new, "shell a -- SELECT * FROM t")
        .await
        .failed_with("not authorized");
    let root = Client::builder().servers(new.addresses()).database("z");
    let root = root.user("root", "secret").connect().await.unwrap();
    let rows: Vec<String> = root.query("SELECT a FROM t", ()).await.unwrap();
    assert_eq!(rows, ["kept"]);
    assert!(root.users().list().await.unwrap()[0].tokens.is_empty());
}
