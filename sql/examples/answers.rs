//! Prints the engine's results for randomly generated SQL as JSON. `tests/workloads/beside-sqlite` compares them with
//! stock SQLite's.
//!
//! Usage: `cargo run -p ferrolite-sql --example answers -- [--typed | --rich | --views | --plans | --schemas] [--print] SEEDS STEPS [FIRST-SEED]`. Each seed is one
//! client with a new database; the option chooses another [generator](ferrolite_workloads::grammar). Each line is an
//! object with `seed`, the statement in the format of `ferrolite_workloads::grammar::json`, and either `names`,
//! `types`, `rows` and `instructions`, or `error`. A query also runs with the optimizer off; if that result is not the same, it is in
//! `unoptimized`. When a statement in a transaction fails, a ROLLBACK follows and the rest of the transaction is
//! skipped. A panic is an error that begins with `panic:`, and ends its seed.
//!
//! With `--plans`, every step also runs with the optimizer off, and without each optimization that has changed it. The
//! results that are not the same are in `without`, by the name of the rule. `--schemas` is the same with a random schema.
//!
//! With `--print` after that option, the statements are only printed, each with the number of its `step`. `--rich` implies it,
//! so that its statements can be respelled and then replayed.
//!
//! With `--replay` as the only argument, the statements come from standard input in the same format, and only their
//! results are printed. An empty line starts a new database. A statement of the `kind` `Repeated` stays prepared. After one
//! with a path in `export`, the database file is copied there.

use std::collections::HashMap;
use std::io::{BufWriter, Write, stdin, stdout};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use fastrand::Rng;
use ferrolite_pager::PageFile;
use ferrolite_sql::{Database, Error, Rewriter, RuleKind, Session, Step, ValueRef};
use ferrolite_wal::view::{NoPages, WalView};
use ferrolite_workloads::grammar::{
    Generator, Kind, Layers, Plans, Production, Profile, Statement, Typed, Value, json,
};
use tempfile::TempDir;

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// The columns and rows of a statement as JSON members and the number of instructions executed, or an error message.
type Answer = Result<(String, u64), String>;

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

/// Runs a statement. Returns its columns and rows as JSON members, and the number of instructions executed.
///
/// If it `is_repeated`, it stays prepared in `kept`.
fn run(
    session: &mut Session,
    sql: &str,
    params: &[Value],
    is_repeated: bool,
    kept: &mut HashMap<String, ferrolite_sql::Statement>,
) -> Result<(String, u64), Error> {
    let mut rows = Vec::new();
    let mut instructions = 0;
    let (mut names, mut types) = (Vec::new(), Vec::new());
    let current = kept.remove(sql).filter(|it| session.is_current(it));
    let prepared = current.map_or_else(|| session.prepare(sql), |it| Ok(Some(it)));
    let ran = prepared.and_then(|statement| {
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
        let columns = statement.columns();
        names.extend(columns.names.iter().map(|name| json::text(name)));
        let declared = columns.declared.iter().map(Option::as_deref);
        types.extend(declared.map(|it| it.map_or_else(|| "null".to_owned(), json::text)));
        if is_repeated {
            statement.reset()?;
            kept.insert(sql.to_owned(), statement);
        }
        Ok(())
    });
    session.settle(drop);
    let [names, types, rows] = [names, types, rows].map(|list| list.join(", "));
    let result = format!("\"names\": [{names}], \"types\": [{types}], \"rows\": [{rows}]");
    ran.map(|()| (result, instructions))
}

fn members(answer: &Answer) -> String {
    match answer {
        Ok((result, instructions)) => format!("\"instructions\": {instructions}, {result}"),
        Err(error) => format!("\"error\": {}", json::text(error)),
    }
}

/// A session on a database of its own.
struct Client {
    kept: HashMap<String, ferrolite_sql::Statement>,
    session: Session,
    has_panicked: bool,
    directory: TempDir,
}

impl Client {
    fn new() -> Fallible<Self> {
        let directory = tempfile::tempdir()?;
        let file = Arc::new(PageFile::open(&directory.path().join("a"))?);
        let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
        Ok(Self {
            kept: HashMap::new(),
            session: Database::open("a", file, view)?.connect()?,
            has_panicked: false,
            directory,
        })
    }

    /// Copies the database file, with all that is committed.
    fn export(&self, path: &Path) -> Fallible<()> {
        let database = self.session.database();
        database.checkpoint(database.view().committed_frames())?;
        std::fs::copy(self.directory.path().join("a"), path)?;
        Ok(())
    }

    fn run(&mut self, sql: &str, params: &[Value]) -> Answer {
        self.run_and_keep(sql, params, false)
    }

    fn run_and_keep(&mut self, sql: &str, params: &[Value], is_repeated: bool) -> Answer {
        if self.has_panicked {
            return Err("panic: in an earlier statement".to_owned());
        }
        let run = || run(&mut self.session, sql, params, is_repeated, &mut self.kept);
        match catch_unwind(AssertUnwindSafe(run)) {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(panic) => {
                self.has_panicked = true;
                let message = panic.downcast_ref::<String>().map(String::as_str);
                let message = message.or_else(|| panic.downcast_ref::<&str>().copied());
                Err(format!("panic: {}", message.unwrap_or_default()))
            }
        }
    }

    /// Runs a statement. Returns its result as the members of a JSON object, and whether it succeeded.
    fn answer(&mut self, sql: &str, params: &[Value], is_query: bool) -> Fallible<(String, bool)> {
        let answer = self.run(sql, params);
        let mut result = members(&answer);
        if is_query && !self.has_panicked {
            self.run("PRAGMA ferrolite_optimizer = OFF", &[])?;
            let unoptimized = self.run(sql, params);
            if !self.has_panicked {
                self.run("PRAGMA ferrolite_optimizer = ON", &[])?;
            }
            if answer.as_ref().map(|it| &it.0) != unoptimized.as_ref().map(|it| &it.0) {
                result = format!("{result}, \"unoptimized\": {{{}}}", members(&unoptimized));
            }
        }
        Ok((result, answer.is_ok()))
    }

    /// Runs the statements of a step, and prints them with their results.
    fn step(&mut self, seed: u64, statements: &[Statement], out: &mut impl Write) -> Fallible<()> {
        for statement in statements {
            if self.has_panicked {
                break;
            }
            let is_query = statement.kind == Kind::Read;
            let (result, is_ok) = self.answer(&statement.sql, &statement.params, is_query)?;
            let members = statement.json_members();
            writeln!(out, "{{\"seed\": {seed}, {members}, {result}}}")?;
            if !is_ok && statement.sql != "ROLLBACK" && self.session.in_transaction() {
                let rollback = Statement {
                    sql: "ROLLBACK".to_owned(),
                    params: Vec::new(),
                    kind: Kind::Control,
                    ordered: false,
                    productions: Vec::new(),
                };
                return self.step(seed, &[rollback], out);
            }
        }
        Ok(())
    }

    fn run_all(&mut self, statements: &[Statement]) -> Vec<Answer> {
        let all = statements.iter();
        all.map(|it| self.run(&it.sql, &it.params)).collect()
    }

    /// Like [`step`](Self::step), for a step that leaves the database unchanged and can therefore be repeated.
    fn step_without_each_rule(
        &mut self,
        seed: u64,
        statements: &[Statement],
        out: &mut impl Write,
    ) -> Fallible<()> {
        if self.has_panicked {
            return Ok(());
        }
        self.session.trace_rules(&[])?;
        let answers = self.run_all(statements);
        let fired = self.session.take_fired_rules();
        let mut others = Vec::new();
        for rule in Rewriter::rules() {
            if rule.kind == RuleKind::Optimization && fired.contains(&rule.name) {
                self.session.trace_rules(&[rule.name])?;
                others.push((rule.name, self.run_all(statements)));
            }
        }
        self.session.trace_rules(&[])?;
        if !self.has_panicked {
            self.run("PRAGMA ferrolite_optimizer = OFF", &[])?;
            others.push(("any optimization", self.run_all(statements)));
        }
        if !self.has_panicked {
            self.run("PRAGMA ferrolite_optimizer = ON", &[])?;
        }
        for (nth, (statement, answer)) in statements.iter().zip(&answers).enumerate() {
            let without = others.iter().filter_map(|(rule, answers)| {
                let other = answers.get(nth)?;
                let differs = answer.as_ref().map(|it| &it.0) != other.as_ref().map(|it| &it.0);
                differs.then(|| format!("\"{rule}\": {{{}}}", members(other)))
            });
            writeln!(
                out,
                "{{\"seed\": {seed}, {}, {}, \"without\": {{{}}}}}",
                statement.json_members(),
                members(answer),
                without.collect::<Vec<_>>().join(", ")
            )?;
        }
        Ok(())
    }
}

/// Generates the statements of a seed, grouped into steps.
type Generate = fn(Rng, usize) -> Vec<Vec<Statement>>;

fn general(mut rng: Rng, steps: usize) -> Vec<Vec<Statement>> {
    let profile = Profile {
        vacuum: 0,
        ..Profile::draw(&mut rng)
    };
    let mut generator = Generator::new(rng, profile);
    let mut steps: Vec<_> = (0..steps)
        .map(|_| generator.next_step().statements)
        .collect();
    for step in &mut steps {
        // Random values would differ from SQLite's, and so would every result that depends on them.
        step.retain(|statement| !statement.productions.contains(&Production::Random));
    }
    steps
}

fn typed(rng: Rng, steps: usize) -> Vec<Vec<Statement>> {
    let mut generator = Typed::new(rng);
    (0..steps)
        .map(|_| generator.next_step().statements)
        .collect()
}

fn rich(rng: Rng, steps: usize) -> Vec<Vec<Statement>> {
    let mut generator = Typed::rich(rng);
    (0..steps)
        .map(|_| generator.next_step().statements)
        .collect()
}

fn views(rng: Rng, steps: usize) -> Vec<Vec<Statement>> {
    let mut layers = Layers::new(rng);
    let mut statements = layers.schema();
    statements.extend((0..steps).map(|_| layers.query()));
    vec![statements]
}

fn plans(rng: Rng, steps: usize) -> Vec<Vec<Statement>> {
    steps_of(Plans::new(rng), steps)
}

fn schemas(rng: Rng, steps: usize) -> Vec<Vec<Statement>> {
    steps_of(Plans::with_random_schema(rng), steps)
}

/// The first step creates the database.
fn steps_of(mut plans: Plans, steps: usize) -> Vec<Vec<Statement>> {
    let mut all = vec![plans.schema()];
    all.extend((0..steps).map(|_| plans.next_step().statements));
    all
}

fn parameter(value: &serde_json::Value) -> Fallible<Value> {
    if let Some(digits) = value.get("blob").and_then(|blob| blob.as_str()) {
        let byte = |pair| Ok(u8::from_str_radix(str::from_utf8(pair)?, 16)?);
        let bytes: Fallible<_> = digits.as_bytes().chunks(2).map(byte).collect();
        return bytes.map(Value::Blob);
    }
    let number = value.as_i64().map(Value::Integer);
    let number = number.or_else(|| value.as_f64().map(Value::Real));
    let text = value.as_str().map(|text| Value::Text(text.to_owned()));
    Ok(number.or(text).unwrap_or(Value::Null))
}

fn replay() -> Fallible<()> {
    let mut client = Client::new()?;
    for line in stdin().lines() {
        let line = line?;
        if line.is_empty() {
            client = Client::new()?;
            continue;
        }
        let statement: serde_json::Value = serde_json::from_str(&line)?;
        let member = |name: &str| statement.get(name).unwrap_or(&serde_json::Value::Null);
        let sql = member("sql").as_str().ok_or("a statement has no `sql`")?;
        let params = member("params").as_array().into_iter().flatten();
        let params: Vec<Value> = params.map(parameter).collect::<Fallible<_>>()?;
        let result = match member("kind").as_str() {
            Some("Repeated") => members(&client.run_and_keep(sql, &params, true)),
            kind => client.answer(sql, &params, kind == Some("Read"))?.0,
        };
        if let Some(path) = member("export").as_str().filter(|_| !client.has_panicked) {
            client.export(Path::new(path))?;
        }
        writeln!(stdout(), "{{{result}}}")?;
    }
    Ok(())
}

fn main() -> Fallible<()> {
    // The message of a panic is printed as its statement's error.
    std::panic::set_hook(Box::new(|_| {}));
    let mut args = std::env::args().skip(1).peekable();
    let usage = "usage: answers [--typed | --rich | --views | --plans | --schemas] [--print] SEEDS STEPS [FIRST-SEED] | answers --replay";
    let mode = args.next_if(|arg| arg.starts_with("--"));
    let generate: Generate = match mode.as_deref() {
        None => general,
        Some("--typed") => typed,
        Some("--rich") => rich,
        Some("--views") => views,
        Some("--plans") => plans,
        Some("--schemas") => schemas,
        Some("--replay") => return replay(),
        Some(_) => return Err(usage.into()),
    };
    let only_prints = args.next_if_eq("--print").is_some() || mode.as_deref() == Some("--rich");
    let numbers: Result<Vec<u64>, _> = args.map(|arg| arg.parse()).collect();
    let (seeds, steps, first) = match numbers?[..] {
        [seeds, steps] => (seeds, steps, 0),
        [seeds, steps, first] => (seeds, steps, first),
        _ => return Err(usage.into()),
    };
    let steps = usize::try_from(steps)?;
    let mut out = BufWriter::new(stdout().lock());
    for seed in first..first + seeds {
        if only_prints {
            for (nth, step) in generate(Rng::with_seed(seed), steps).iter().enumerate() {
                for members in step.iter().map(Statement::json_members) {
                    writeln!(out, "{{\"seed\": {seed}, \"step\": {nth}, {members}}}")?;
                }
            }
            continue;
        }
        let mut client = Client::new()?;
        for (nth, step) in generate(Rng::with_seed(seed), steps).iter().enumerate() {
            match mode.as_deref() {
                Some("--plans" | "--schemas") if nth > 0 => {
                    client.step_without_each_rule(seed, step, &mut out)?
                }
                _ => client.step(seed, step, &mut out)?,
            }
        }
        // If the next seed aborts the process, the reader can tell which one it was.
        out.flush()?;
    }
    Ok(out.flush()?)
}
