//! Table imports that depend on the server: staging tables, defaults, generated columns and parsed literals.

use crate::harness::{Cluster, finished, program, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_above_the_transaction_limit_is_imported_atomically() {
    let cluster = Cluster::with_options(1, &["--max-transaction-mib", "1"]).await;
    let servers = cluster.addresses().join(",");
    let rows: String = (0..400).map(|n| format!("{n},v{n:03000}\n")).collect();
    std::fs::write(cluster.root().join("t.csv"), format!("id,v\n{rows}")).unwrap();
    std::fs::write(cluster.root().join("bad.csv"), format!("id,v\n{rows}7,x\n")).unwrap();
    let run = async |arguments: &[&str]| {
        let mut command = program();
        command
            .current_dir(cluster.root())
            .args(arguments)
            .args(["--servers", &servers]);
        let output = finished(&mut command).await;
        match output.status.success() {
            true => Ok(text(&output.stdout)),
            false => Err(text(&output.stderr)),
        }
    };
    let shell =
        async |sql: &str| run(&["shell", "--mode", "list", "--no-headers", "app", sql]).await;
    let state = "SELECT name FROM sqlite_schema ORDER BY name; SELECT count(*) FROM t";
    for sql in [
        "CREATE TABLE t(id INTEGER, v TEXT); CREATE UNIQUE INDEX i ON t(id)",
        "CREATE TABLE u(a); CREATE TRIGGER v AFTER INSERT ON u BEGIN DELETE FROM t; END",
        // A killed import has left this table.
        "CREATE TABLE ferrolite_staging_1_1_t(a)",
    ] {
        shell(sql).await.unwrap();
    }

    let error = shell(".import bad.csv t").await.unwrap_err();
    assert!(
        error.contains("line 402: UNIQUE constraint failed: t.id"),
        "{error}"
    );
    assert_eq!(shell(state).await.unwrap(), "i\nt\nu\nv\n0\n");

    shell(".import t.csv t").await.unwrap();
    assert_eq!(shell(state).await.unwrap(), "i\nt\nu\nv\n400\n");

    let output = run(&["import", "bad.csv", "-d", "app", "-t", "t", "--replace"])
        .await
        .unwrap();
    assert!(output.contains("columns: id INTEGER, v TEXT"), "{output}");
    let error = run(&["import", "t.csv", "-d", "app"]).await.unwrap_err();
    assert!(error.contains("--no-atomic"), "{error}");
    assert_eq!(shell(state).await.unwrap(), "t\nu\nv\n401\n");

    shell(".import --no-atomic t.csv t").await.unwrap();
    assert_eq!(shell(state).await.unwrap(), "t\nu\nv\n801\n");

    let error = shell(".import t.csv t").await.unwrap_err();
    assert!(error.contains("--no-atomic"), "{error}");
    assert_eq!(shell(state).await.unwrap(), "t\nu\nv\n801\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_table_computes_defaults_and_generated_columns() {
    let cluster = Cluster::start(1).await;
    let run = async |arguments: &[&str]| succeed(&cluster, arguments).await;
    let shell =
        async |sql: &str| run(&["shell", "--mode", "list", "--no-headers", "app", sql]).await;
    shell("CREATE TABLE t(a INT, g AS (a * 2), b TEXT NOT NULL DEFAULT \"x y\", c INT DEFAULT (3 + 4))").await;
    let objects =
        r#"{"a":1} {"a":2,"b":"q","c":null} {"a":3,"c":5,"g":0}"#.replace(' ', "\n") + "\n";
    std::fs::write(cluster.root().join("t.jsonl"), objects.repeat(1000)).unwrap();
    run(&["import", "t.jsonl", "app"]).await;
    std::fs::write(cluster.root().join("t.csv"), "4,z,9\n").unwrap();
    run(&["import", "t.csv", "app"]).await;

    let contents = "SELECT *, count(*) FROM t GROUP BY 1, 2, 3, 4 ORDER BY 1";
    let expected = "1|2|x y|7|1000\n2|4|q||1000\n3|6|x y|5|1000\n4|8|z|9|1\n";
    assert_eq!(shell(contents).await, expected);
    for file in ["copy.csv", "copy.jsonl", "copy.xlsx"] {
        run(&["export", "app", file]).await;
        shell("DELETE FROM t").await;
        run(&["import", file, "app", "--table", "t"]).await;
        assert_eq!(shell(contents).await, expected, "{file}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doubles_of_every_magnitude_survive_a_dump() {
    let cluster = Cluster::start(1).await;
    let doubles = Vec::from_iter(
        (1..5000u64)
            .map(|n| f64::from_bits(n.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
            .filter(|x| x.is_finite()),
    );
    let rows: String = doubles
        .iter()
        .map(|x| format!("{{\"x\":{x:e}}}\n"))
        .collect();
    std::fs::write(cluster.root().join("t.jsonl"), rows).unwrap();
    succeed(&cluster, &["import", "t.jsonl", "app"]).await;
    succeed(&cluster, &["export", "app", "app.sql"]).await;
    succeed(&cluster, &["import", "app.sql", "copy"]).await;
    let copy = cluster.client().await.with_database("copy");
    assert_eq!(
        copy.query::<f64>("SELECT x FROM t", ()).await.unwrap(),
        doubles
    );
}

/// Runs a command that must succeed, and returns its output.
async fn succeed(cluster: &Cluster, arguments: &[&str]) -> String {
    let mut command = program();
    command.current_dir(cluster.root()).args(arguments);
    let output = finished(command.args(["--servers", &cluster.addresses().join(",")])).await;
    assert!(output.status.success(), "{}", text(&output.stderr));
    text(&output.stdout)
}
