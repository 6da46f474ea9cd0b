//! Prints the engine's results for randomly generated SQL as JSON. `tests/workloads/beside-sqlite` compares them with
//! stock SQLite's.
//!
//! Usage: `cargo run -p ferrolite-sql --example answers -- SEEDS STEPS [FIRST-SEED]`. Each seed is one client with a
//! new database. Each line is an object with `seed`, the statement in the format of
//! `ferrolite_workloads::grammar::json`, and either `rows` and `instructions` or `error`. When a statement in a
//! transaction fails, a ROLLBACK follows and the rest of the transaction is skipped.
//!
//! With `--views` as the first argument, each client queries the views of a database that does not change.

use std::io::{BufWriter, Write, stdout};
use std::path::Path;
use std::sync::Arc;

use fastrand::Rng;
use ferrolite_pager::PageFile;
use ferrolite_sql::{Database, Error, Session, Step, ValueRef};
use ferrolite_wal::view::{NoPages, WalView};
use ferrolite_workloads::grammar::{
    Generator, Kind, Layers, Production, Profile, Statement, Value, json,
};

fn lend(value: &Value) -> ValueRef<'_> {
    match value {
        Value::Null => ValueRef::Null,
        Value::Integer(integer) => ValueRef::Integer(*integer),
        Value::Real(real) => ValueRef::Real(*real),
        Value::Text(text) => ValueRef::Text(text),
        Value::Blob(blob) => ValueRef::Blob(blob),
    }
}

fn keep(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => Value::Integer(integer),
        ValueRef::Real(real) => Value::Real(real),
        ValueRef::Text(text) => Value::Text(text.to_owned()),
        ValueRef::Blob(blob) => Value::Blob(blob.to_vec()),
    }
}

/// Runs a statement. Returns its rows as JSON and the number of instructions executed.
fn run(session: &mut Session, sql: &str, params: &[Value]) -> Result<(String, u64), Error> {
    let mut rows = Vec::new();
    let mut instructions = 0;
    let ran = session.prepare(sql).and_then(|statement| {
        let Some(mut statement) = statement else {
            return Ok(());
        };
        if session.lacks_write_lock(&statement) {
            let lock = session
                .database()
                .write_queue()
                .try_take()
                .ok_or(Error::Busy)?;
            session.take_write_lock(lock);
        }
        statement.bind(params.iter().map(lend))?;
        while session.step(&mut statement)? == Step::Row {
            let row: Vec<String> = statement
                .row()
                .map(|value| json::value(&keep(value)))
                .collect();
            rows.push(format!("[{}]", row.join(", ")));
        }
        instructions = statement.instructions();
        Ok(())
    });
    session.settle(drop);
    ran.map(|()| (rows.join(", "), instructions))
}

/// Runs a statement and prints its result. Returns whether it succeeded.
fn answer(
    seed: u64,
    session: &mut Session,
    statement: &Statement,
    out: &mut impl Write,
) -> std::io::Result<bool> {
    let answer = run(session, &statement.sql, &statement.params);
    let said = match &answer {
        Ok((rows, instructions)) => {
            format!("\"instructions\": {instructions}, \"rows\": [{rows}]")
        }
        Err(error) => format!("\"error\": {}", json::text(&error.to_string())),
    };
    let members = statement.json_members();
    writeln!(out, "{{\"seed\": {seed}, {members}, {said}}}")?;
    Ok(answer.is_ok())
}

fn open(directory: &Path) -> Result<Session, Box<dyn std::error::Error>> {
    let file = Arc::new(PageFile::open(&directory.join("a"))?);
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    Ok(Database::open("a", file, view)?.connect()?)
}

fn ask_views(
    seed: u64,
    steps: usize,
    out: &mut impl Write,
) -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let mut session = open(directory.path())?;
    let mut layers = Layers::new(Rng::with_seed(seed));
    for statement in layers.schema() {
        answer(seed, &mut session, &statement, out)?;
    }
    for _ in 0..steps {
        answer(seed, &mut session, &layers.query(), out)?;
    }
    Ok(())
}

fn play(seed: u64, steps: usize, out: &mut impl Write) -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let mut session = open(directory.path())?;
    let mut rng = Rng::with_seed(seed);
    let profile = Profile {
        vacuum: 0,
        ..Profile::draw(&mut rng)
    };
    let mut generator = Generator::new(rng, profile);
    let rollback = Statement {
        sql: "ROLLBACK".to_owned(),
        params: Vec::new(),
        kind: Kind::Control,
        ordered: false,
        productions: Vec::new(),
    };
    for _ in 0..steps {
        let statements = generator.next_step().statements;
        // Random values would differ from SQLite's, and so would every result that depends on them.
        let is_determined = |one: &&Statement| !one.productions.contains(&Production::Random);
        for statement in statements.iter().filter(is_determined) {
            if !answer(seed, &mut session, statement, out)? && session.in_transaction() {
                answer(seed, &mut session, &rollback, out)?;
                break;
            }
        }
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1).peekable();
    let views = args.next_if(|arg| arg == "--views").is_some();
    let numbers: Result<Vec<u64>, _> = args.map(|arg| arg.parse()).collect();
    let (seeds, steps, first) = match numbers?[..] {
        [seeds, steps] => (seeds, steps, 0),
        [seeds, steps, first] => (seeds, steps, first),
        _ => return Err("usage: answers [--views] SEEDS STEPS [FIRST-SEED]".into()),
    };
    let steps = usize::try_from(steps)?;
    let mut out = BufWriter::new(stdout().lock());
    for seed in first..first + seeds {
        match views {
            true => ask_views(seed, steps, &mut out)?,
            false => play(seed, steps, &mut out)?,
        }
    }
    Ok(())
}
