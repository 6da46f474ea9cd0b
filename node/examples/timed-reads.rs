//! Times reads by primary key through the clients of an embedded node. `tests/bench/embedded` runs it beside SQLite.
//!
//! ```text
//! timed-reads SETUP QUERY ROWS RUNS
//! ```
//!
//! Prints a line for each client: its name, the nanoseconds of a read, and a checksum of the first ten results.

use std::error::Error;
use std::time::Instant;

use ferrolite_node::Node;
use ferrolite_node::client::host::block_on;

type Item = (u64, u64, String, u64);

/// Runs `read` with the same keys as `tests/bench/views.c`. Returns the nanoseconds of a read, and a checksum.
async fn run(
    rows: u32,
    runs: u32,
    read: &mut impl AsyncFnMut(u32) -> ferrolite_node::client::Result<Item>,
) -> Result<(u128, u64), Box<dyn Error>> {
    let (mut state, mut sum, begun) = (1u32, 0, Instant::now());
    for _ in 0..runs {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let (id, kind, name, price) = read((state >> 8) % rows + 1).await?;
        sum += id + kind + name.len() as u64 + price;
    }
    Ok((begun.elapsed().as_nanos() / u128::from(runs), sum))
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [setup, query, rows, runs] = arguments.as_slice() else {
        return Err("usage: timed-reads SETUP QUERY ROWS RUNS".into());
    };
    let (rows, runs) = (rows.parse()?, runs.parse()?);
    macro_rules! report {
        ($name:expr, $read:expr) => {
            async {
                let mut read = $read;
                let (_, sum) = run(rows, 10, &mut read).await?;
                let (nanoseconds, _) = run(rows, runs, &mut read).await?;
                println!("{} {nanoseconds} {sum}", $name);
                Ok::<_, Box<dyn Error>>(())
            }
        };
    }

    let directory = tempfile::tempdir()?;
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let node = builder.bootstrap().launch()?;
    let blocking = node.blocking_client("app")?;
    blocking.execute(setup, ())?;
    block_on(report!("blocking", async |key| blocking.query_one(query, (key,))))?;
    let prepared = blocking.prepare(query)?;
    block_on(report!("blocking-prepared", async |key| prepared.query_one((key,))))?;

    let runtime = tokio::runtime::Runtime::new()?;
    let client = node.client("app");
    runtime.block_on(report!("async", async |key| client
        .query_one(query, (key,))
        .await))?;
    let prepared = runtime.block_on(client.prepare(query))?;
    runtime.block_on(report!("async-prepared", async |key| prepared
        .query_one((key,))
        .await))?;
    Ok(node.close(false)?)
}
