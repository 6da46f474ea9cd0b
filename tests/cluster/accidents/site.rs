//! A cluster with a backup, and a record of the rows that it has acknowledged.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Output;
use std::time::Duration;

use ferrolite_client::{Client, Staleness, params};
use ferrolite_harness::{Result, eventually};

use crate::harness::{Cluster, files, finished, program, text};

const SELECT: &str = "SELECT label FROM t ORDER BY rowid";

/// The rows of each database, in commit order.
pub type Rows = BTreeMap<&'static str, Vec<String>>;

pub struct Site {
    pub cluster: Cluster,
    pub acknowledged: Rows,
    /// Part of every row, so that no two sites have the same rows.
    name: &'static str,
    options: Vec<String>,
}

impl Site {
    /// Starts three voters.
    pub async fn start(name: &'static str, options: &[&str]) -> Result<Self> {
        let mut site = Self {
            cluster: Cluster::start(0).await,
            acknowledged: Rows::new(),
            name,
            options: options.iter().map(|&option| option.to_owned()).collect(),
        };
        let bucket = site.bucket().display().to_string();
        let backup = ["--backup", &bucket, "--backup-delay-ms", "100"];
        site.options.extend(backup.map(str::to_owned));
        site.options.push("--backup-plaintext".to_owned());
        for id in 1..=3 {
            site.join(id).await?;
            site.cluster.promote(id).await;
        }
        Ok(site)
    }

    pub fn bucket(&self) -> PathBuf {
        self.cluster.root().join("bucket")
    }

    pub async fn join(&mut self, id: u64) -> Result<()> {
        let mut node = self.cluster.make(id);
        node.arguments.clone_from(&self.options);
        (*self.cluster).start(node).await
    }

    /// Runs a client command, whose arguments are separated by spaces.
    pub async fn run(&self, line: &str) -> Output {
        let mut command = program();
        command.env("FERROLITE_SERVERS", self.cluster.addresses().join(","));
        finished(command.args(line.split(' '))).await
    }

    /// Returns a client for idempotent statements.
    pub async fn client(&self, database: &str) -> Result<Client> {
        let builder = self.cluster.builder().retry_writes(true);
        Ok(builder.database(database).connect().await?)
    }

    /// Adds a row to each database, like an application that has just started.
    pub async fn write(&mut self, databases: &[&'static str]) -> Result<()> {
        for &database in databases {
            let client = self.client(database).await?;
            let rows = self.acknowledged.entry(database).or_default();
            let label = format!("{}-{database}-{}", self.name, rows.len());
            let create = "CREATE TABLE IF NOT EXISTS t(label TEXT UNIQUE)";
            let insert = format!("INSERT OR IGNORE INTO t VALUES ('{label}')");
            for sql in [create, &insert] {
                let written = client.execute(sql, params![]).await;
                written.map_err(|error| format!("{database}: {sql}: {error}"))?;
            }
            rows.push(label);
        }
        Ok(())
    }

    /// Reads a node's own rows, with or without a leader.
    pub async fn rows_at(address: &str, database: &str, patience: Duration) -> Result<Vec<String>> {
        let builder = Client::builder().servers([address]).database(database);
        let builder = builder.retry_deadline(patience);
        let client = builder.connect_stale(Staleness::Unlimited).await?;
        Ok(client.query(SELECT, params![]).await?)
    }

    /// Checks that every running node and the backup have exactly the acknowledged rows.
    pub async fn check(&self) -> Result<()> {
        self.check_nodes().await?;
        self.check_backup().await
    }

    async fn check_nodes(&self) -> Result<()> {
        for database in self.acknowledged.keys() {
            let rows = self.client(database).await?.query(SELECT, params![]).await;
            self.compare("the leader", database, rows.map_err(Into::into))?;
        }
        (*self.cluster).settled().await?;
        for node in self.cluster.nodes().filter(|node| node.is_running()) {
            for database in self.acknowledged.keys() {
                let rows = Self::rows_at(&node.address, database, crate::harness::WAIT_TIMEOUT);
                self.compare(&format!("node {}", node.id), database, rows.await)?;
            }
        }
        Ok(())
    }

    pub async fn backed_up(&self) -> Result<()> {
        let client = self.cluster.builder().connect().await?;
        let is_complete = async || {
            let status = client.typed_status().await.ok()?;
            let backup = status.other.get("backup")?;
            let is_complete = backup["ships"] == true && backup["complete"] == true;
            (is_complete && backup["through"] == status.log?.last).then_some(())
        };
        eventually("a complete backup", async || Ok(is_complete().await)).await
    }

    async fn check_backup(&self) -> Result<()> {
        self.backed_up().await?;
        let scratch = tempfile::tempdir()?;
        let restored = scratch.path().join("restored");
        let mut restore = program();
        restore.env("FERROLITE_SERVERS", self.cluster.addresses().join(","));
        succeeded(&finished(restore.arg("restore").arg(self.bucket()).arg(&restored)).await)?;
        for database in self.acknowledged.keys() {
            let rows = files::query(&restored.join(format!("{database}.sqlite")), SELECT);
            let labels = rows.into_iter().flatten().map(|value| match value {
                ferrolite_client::Value::Text(label) => label.to_string(),
                other => format!("{other:?}"),
            });
            self.compare("the backup", database, Ok(labels.collect()))?;
        }
        Ok(())
    }

    fn compare(&self, holder: &str, database: &str, found: Result<Vec<String>>) -> Result<()> {
        let expected = &self.acknowledged[database];
        match found {
            Ok(rows) if rows == *expected => Ok(()),
            Ok(rows) => Err(format!("wrong rows: {holder} has {rows:?}, not {expected:?}").into()),
            Err(error) => Err(format!("{holder} cannot read {database}: {error}").into()),
        }
    }
}

/// Returns the output of a command that has succeeded.
pub fn succeeded(output: &Output) -> Result<String> {
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(format!("a command failed: {}", text(&output.stderr)).into()),
    }
}
