//! Benchmark of prepared queries without a client. `tests/bench/views` compares the results with stock SQLite's.
//!
//! `cargo run --release -p ferrolite-sql --example timed -- FILE RUNS` queries a database file. Each input line is a
//! number and a query; the query's parameters are a fixed pseudo-random sequence between one and that number. Each
//! output line has the CPU nanoseconds and the instructions per run, and a checksum of the rows of the first ten runs.

use std::io::{self, BufRead as _, Write as _};
use std::path::Path;
use std::sync::Arc;

use ferrolite_pager::PageFile;
use ferrolite_sql::{Database, Session, Statement, Step, ValueRef};
use ferrolite_wal::view::{NoPages, WalView};

struct Cost {
    nanoseconds: u64,
    instructions: u64,
    sum: u64,
}

/// Returns the CPU time of this thread in nanoseconds.
fn at_work() -> Result<u64, Box<dyn std::error::Error>> {
    let times = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    Ok(times.split(' ').next().ok_or("no times")?.parse()?)
}

/// Returns the next number of a portable pseudo-random sequence.
fn draw(state: &mut u32) -> u32 {
    *state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
    *state >> 8
}

fn weight(value: ValueRef<'_>) -> u64 {
    match value {
        ValueRef::Null => 0,
        ValueRef::Integer(integer) => integer.cast_unsigned(),
        ValueRef::Real(_) => 1,
        ValueRef::Text(text) => text.len() as u64,
        ValueRef::Blob(blob) => blob.len() as u64,
    }
}

fn run(
    session: &mut Session,
    statement: &mut Statement,
    most: u32,
    runs: u32,
) -> Result<Cost, Box<dyn std::error::Error>> {
    let mut params = vec![ValueRef::Null; statement.parameter_count()];
    let (mut state, mut sum) = (1, 0_u64);
    let (before, begun) = (statement.instructions(), at_work()?);
    for _ in 0..runs {
        params.fill_with(|| ValueRef::Integer((draw(&mut state) % most + 1).into()));
        statement.bind(params.iter().copied())?;
        while session.step(statement)? == Step::Row {
            sum = statement.row().map(weight).fold(sum, u64::wrapping_add);
        }
        statement.reset()?;
        session.settle(drop);
    }
    Ok(Cost {
        nanoseconds: (at_work()? - begun) / u64::from(runs),
        instructions: (statement.instructions() - before) / u64::from(runs),
        sum,
    })
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [path, runs] = args.as_slice() else {
        return Err("usage: timed FILE RUNS".into());
    };
    let runs: u32 = runs.parse()?;
    let file = Arc::new(PageFile::open(Path::new(path))?);
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    let mut session = Database::open("timed", file, view)?.connect()?;
    for line in io::stdin().lock().lines() {
        let line = line?;
        let (most, sql) = line
            .split_once(' ')
            .ok_or("a number and a query are wanted")?;
        let most = most.parse()?;
        let mut statement = session.prepare(sql)?.ok_or("no statement")?;
        // Slow queries get fewer runs.
        let first = run(&mut session, &mut statement, most, 10)?;
        let is_slow = first.nanoseconds > 1_000_000;
        let runs = if is_slow { runs / 1000 + 1 } else { runs };
        let cost = run(&mut session, &mut statement, most, runs)?;
        let sum = first.sum;
        writeln!(
            io::stdout(),
            "{} {} {sum}",
            cost.nanoseconds,
            cost.instructions
        )?;
    }
    Ok(())
}
