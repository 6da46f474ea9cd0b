//! A sensor gateway that shares one replicated database with its peers.
//!
//! Each gateway stores the readings that it receives, and raises an alarm for a high value at any gateway. The leader
//! also maintains a summary of each sensor. The service continues when one gateway fails. Run it in three terminals, with
//! the IDs 1, 2 and 3:
//!
//! ```text
//! cargo run -p ferrolite-node --example sensor-gateway -- 1 /tmp/gateway-1 127.0.0.1:9001 127.0.0.1:9002 127.0.0.1:9003
//! ```
//!
//! Then type a reading, such as `boiler 1 71.5` (sensor, number, value), or `report`. The end of the input stops the
//! gateway.

use std::error::Error;
use std::time::Duration;

use ferrolite_node::client::changes::Change;
use ferrolite_node::client::{self, ChangeStream, ChangesOptions, Fields, ReadClient, Value};
use ferrolite_node::{Client, ClusterWatch, Node};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::sleep;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const MIGRATIONS: [(&str, &str); 2] = [
    ("1 readings", include_str!("1-readings.sql")),
    ("2 summaries", include_str!("2-summaries.sql")),
];
const ALARM_ABOVE: f64 = 90.0;
const SUMMARY_INTERVAL: Duration = Duration::from_millis(250);
const LEASE_TTL: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

#[derive(Serialize)]
struct Reading<'a> {
    sensor: &'a str,
    number: u64,
    value: f64,
}

#[derive(Deserialize)]
struct Summary {
    sensor: String,
    readings: u64,
    total: f64,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [id, directory, peers @ ..] = arguments.as_slice() else {
        return Err("usage: sensor-gateway ID DIRECTORY ADDRESS...".into());
    };
    let id: u64 = id.parse()?;
    let own = (1..).zip(peers).find(|(position, _)| *position == id);
    let (_, address) = own.ok_or("the ID must be the position of this gateway's address")?;

    let node = Node::builder(id, address, directory)
        .peers(peers)
        .start()
        .await?;
    node.watch()
        .wait_for(|cluster| cluster.leader.is_some())
        .await?;
    let db = node.client("sensors");
    for step in db.migrate(&MIGRATIONS).await? {
        println!("migrated {step}");
    }
    let mut options = ChangesOptions::default();
    options.tables = vec!["reading".to_owned()];
    options.columns = vec!["sensor".to_owned(), "value".to_owned()];
    let changes = db.changes(options).await?;
    println!("ready");

    let result = tokio::select! {
        result = serve_input(&db) => result,
        result = raise_alarms(changes) => result,
        result = summarize_while_leader(&db, node.watch()) => result,
    };
    node.shutdown().await?;
    result
}

/// Handles the lines of the standard input until it ends.
async fn serve_input(db: &Client) -> Result<()> {
    let reads = db.follower_reads();
    let (sender, mut lines) = mpsc::channel(16);
    std::thread::spawn(move || {
        let mut input = std::io::stdin().lines();
        input.try_for_each(|line| sender.blocking_send(line))
    });
    while let Some(line) = lines.recv().await {
        if let Err(error) = handle(db, &reads, &line?).await {
            println!("error: {error}");
        }
    }
    Ok(())
}

async fn handle(db: &Client, reads: &ReadClient, line: &str) -> Result<()> {
    match *line.split_whitespace().collect::<Vec<_>>() {
        [sensor, number, value] => {
            let (number, value) = (number.parse()?, value.parse()?);
            store(
                db,
                &Reading {
                    sensor,
                    number,
                    value,
                },
            )
            .await?;
            println!("stored {sensor} {number}");
        }
        ["report"] => {
            // This gateway's own files serve the query, also when it is not the leader.
            let sql = "SELECT * FROM summary ORDER BY sensor";
            for row in reads.query_as::<Summary>(sql, ()).await? {
                println!("summary {} {} {}", row.sensor, row.readings, row.total);
            }
            println!("end of report");
        }
        _ => return Err("expected SENSOR NUMBER VALUE, or report".into()),
    }
    Ok(())
}

/// Stores a reading. The statement is idempotent, so it can be repeated after an unknown outcome.
async fn store(db: &Client, reading: &Reading<'_>) -> client::Result<()> {
    let sql = "INSERT INTO reading (sensor, number, value) VALUES (:sensor, :number, :value) ON CONFLICT DO NOTHING";
    loop {
        match db.execute(sql, Fields(reading)).await {
            Err(error) if error.is_retryable() || error.is_outcome_unknown() => {
                sleep(RETRY_PAUSE).await
            }
            result => return result.map(drop),
        }
    }
}

/// Follows the readings of all gateways. After a failover, the stream continues at its position.
async fn raise_alarms(mut changes: ChangeStream) -> Result<()> {
    loop {
        let change = match changes.next().await {
            Ok(Some(event)) => event.change,
            Ok(None) => return Ok(()),
            Err(error) if error.is_retryable() => continue,
            Err(error) => return Err(error.into()),
        };
        if let Change::Row(row) = change
            && let Some(new) = row.after
            && let [Value::Text(sensor), Value::Float(value)] = new.values.as_slice()
            && *value > ALARM_ABOVE
        {
            println!("alarm {sensor} {value}");
        }
    }
}

/// Runs the summary job whenever this node is the leader, where its statements need no network.
async fn summarize_while_leader(db: &Client, mut cluster: ClusterWatch) -> Result<()> {
    loop {
        cluster.wait_for(|cluster| cluster.is_leader).await?;
        tokio::select! {
            deposed = cluster.wait_for(|cluster| !cluster.is_leader) => drop(deposed?),
            Err(error) = summarize(db) => {
                eprintln!("the summary job restarts: {error}");
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// Adds new readings to the summaries until an error occurs. A deposed leader may not have noticed yet; the lease keeps
/// its job from overlapping with its successor's.
async fn summarize(db: &Client) -> client::Result<()> {
    let lease = db.lease("summaries", LEASE_TTL).await?;
    println!("summarizing with token {}", lease.token());
    loop {
        db.transact(async |tx| {
            lease.fence(tx).await?;
            let sql = "
                INSERT INTO summary
                    SELECT sensor, count(*), total(value) FROM reading
                    WHERE id > (SELECT reading FROM progress) GROUP BY sensor
                    ON CONFLICT DO UPDATE SET readings = readings + excluded.readings, total = total + excluded.total;
                UPDATE progress SET reading = (SELECT max(id) FROM reading) WHERE reading < (SELECT max(id) FROM reading)";
            tx.execute(sql, ()).await
        })
        .await?;
        sleep(SUMMARY_INTERVAL).await;
    }
}
