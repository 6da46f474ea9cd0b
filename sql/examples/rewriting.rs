//! Benchmark of the dialect's overhead for statements that need no rewrite.
//!
//! `cargo run --release -p ferrolite-sql --example rewriting` prints two tables of microseconds, for the engine alone
//! and with Ferrolite's rules. The first is the time to parse a statement and print its AST. The second is the time
//! to prepare it in a session, which includes the guard, the budget and the rules on compiled programs. Each figure is
//! the best of several rounds. An optional argument sets the number of runs per round, for use under a profiler.

use std::error::Error;
use std::hint::black_box;
use std::sync::Arc;
use std::time::Instant;

use ferrolite_pager::PageFile;
use ferrolite_sql::{Database, Rewriter, Session};
use ferrolite_wal::view::{NoPages, WalView};
use limbo_core::{
    ConnectOpts, Connection, Dialect as _, MemoryIO, OpenFlags, OpenOptions, SqliteDialect,
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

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

/// Returns the mean time of `runs` calls.
#[inline(never)]
fn microseconds<T>(runs: u32, mut act: impl FnMut() -> Result<T>) -> Result<f64> {
    let begun = Instant::now();
    for _ in 0..runs {
        black_box(act()?);
    }
    Ok(begun.elapsed().as_secs_f64() * 1e6 / f64::from(runs))
}

/// Prints a table. The rounds of the two sides alternate, so that a change of load affects both.
fn compare<A, B>(
    title: &str,
    runs: u32,
    engine: impl Fn(&str) -> Result<A>,
    dialect: impl Fn(&str) -> Result<B>,
) -> Result<()> {
    println!("| {title} | engine | with the dialect | more |\n|---|---|---|---|");
    for sql in STATEMENTS {
        let (mut alone, mut with) = (f64::MAX, f64::MAX);
        for _ in 0..ROUNDS {
            alone = alone.min(microseconds(runs, || engine(sql))?);
            with = with.min(microseconds(runs, || dialect(sql))?);
        }
        println!("| `{sql}` | {alone:.1} | {with:.1} | {:.1} |", with - alone);
    }
    println!();
    Ok(())
}

/// Returns a connection of the engine alone, with the schema.
fn bare_connection() -> Result<Arc<Connection>> {
    let options = OpenOptions::new(Arc::new(SqliteDialect)).flags(OpenFlags::Create);
    let engine = limbo_core::Database::do_open(Arc::new(MemoryIO::new()), ":memory:", options)?;
    let connection = engine.connect(ConnectOpts::new())?;
    connection.set_foreign_keys_enabled(true);
    for sql in SCHEMA {
        connection.execute(sql)?;
    }
    Ok(connection)
}

/// Returns a session of a new database in `file`, with the schema.
fn session(file: PageFile) -> Result<Session> {
    let view = WalView::new(4096, 1 << 30, Box::new(NoPages));
    let database = Database::open("app", Arc::new(file), Arc::new(view))?;
    let mut session = database.connect()?;
    for sql in SCHEMA {
        let mut statement = session.prepare(sql)?.ok_or("no statement")?;
        let lock = database.write_queue().try_take();
        session.take_write_lock(lock.ok_or("the database is locked")?);
        session.step(&mut statement)?;
        session.settle(|_| ());
    }
    Ok(session)
}

fn main() -> Result<()> {
    let runs = std::env::args().nth(1).map_or(Ok(RUNS), |n| n.parse())?;

    let rewriter = Rewriter::new(&SCHEMA)?;
    compare(
        "parse",
        runs,
        |sql| Ok(SqliteDialect.parse(sql)?.0.map(|cmd| cmd.to_string())),
        |sql| Ok(rewriter.rewrite(sql)?),
    )?;

    let dir = tempfile::tempdir()?;
    let connection = bare_connection()?;
    let session = session(PageFile::open(&dir.path().join("app.sqlite"))?)?;
    compare(
        "prepare",
        runs,
        |sql| Ok(connection.consume_stmt(sql)?),
        |sql| Ok(session.prepare(sql)?),
    )
}
