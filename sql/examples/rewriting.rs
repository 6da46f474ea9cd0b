//! Benchmark of the dialect's overhead for statements that need no rewrite.
//!
//! `cargo run --release -p ferrolite-sql --example rewriting` prints the microseconds needed to parse a statement and
//! print its AST, with the engine alone and with Ferrolite's rules. Each figure is the best of several rounds.

use std::error::Error;
use std::hint::black_box;
use std::time::Instant;

use ferrolite_sql::Rewriter;
use limbo_core::{Dialect as _, SqliteDialect};

const SCHEMA: [&str; 3] = [
    "CREATE TABLE item(id INTEGER PRIMARY KEY, kind INT, name TEXT)",
    "CREATE TABLE note(id INTEGER PRIMARY KEY, item INT REFERENCES item(id), word TEXT)",
    "CREATE INDEX note_item ON note(item)",
];
const STATEMENTS: [&str; 6] = [
    "SELECT name FROM item WHERE id = ?",
    "SELECT i.name, n.word FROM item AS i JOIN note AS n ON n.item = i.id WHERE i.id = ?",
    "SELECT kind, count(*) FROM item GROUP BY kind",
    "INSERT INTO item(kind, name) VALUES (?, ?)",
    "UPDATE item SET name = ? WHERE id = ?",
    "DELETE FROM note WHERE id = ?",
];
const ROUNDS: u32 = 20;
const RUNS: u32 = 2000;

fn microseconds<T, E>(mut read: impl FnMut() -> Result<T, E>) -> Result<f64, E> {
    let mut best = f64::MAX;
    for _ in 0..ROUNDS {
        let begun = Instant::now();
        for _ in 0..RUNS {
            black_box(read()?);
        }
        best = best.min((begun.elapsed() / RUNS).as_secs_f64() * 1e6);
    }
    Ok(best)
}

fn main() -> Result<(), Box<dyn Error>> {
    let rewriter = Rewriter::new(&SCHEMA)?;
    println!("| statement | engine | with the dialect | more |\n|---|---|---|---|");
    for sql in STATEMENTS {
        let alone = microseconds(|| {
            let parsed = SqliteDialect.parse(sql);
            parsed.map(|(command, _)| command.map(|command| command.to_string()))
        })?;
        let with = microseconds(|| rewriter.rewrite(sql))?;
        println!("| `{sql}` | {alone:.1} | {with:.1} | {:.1} |", with - alone);
    }
    Ok(())
}
