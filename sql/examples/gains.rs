//! Times statements with all optimizations, and without each one that changes them. `tests/bench/optimizations` drives it.
//!
//! Usage: `gains FILE [RULE…]`. `FILE` is a SQLite database, of which a converted copy is used. The named rules stay off
//! throughout. Each input line is a step that leaves the database unchanged: a JSON array of objects with `sql` and `params`,
//! one of which has `"measured": true`. Each output line has the `seconds` that this statement runs, excluding its
//! compilation, and the same for each rule in `without`; or it has an `error`.
//!
//! Without arguments, it lists the optimizations.

use std::io::{Write, stdin, stdout};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrolite_pager::PageFile;
use ferrolite_sql::convert::{ConversionOptions, Progress, Target, convert};
use ferrolite_sql::{Database, Error, Rewriter, RuleKind, Session, Step, ValueRef};
use ferrolite_wal::view::{NoPages, WalView};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// The time after which a statement is stopped, with all rules and without one.
const MAX_TIME: Duration = Duration::from_secs(10);
/// Without a rule, a statement is also stopped once it has taken this many times as long as with it.
const MAX_GAIN: u32 = 100;
/// A step is repeated up to five times while its runs have taken less than this. The fastest run counts.
const REPEAT_FOR: Duration = Duration::from_millis(100);

fn optimizations() -> impl Iterator<Item = &'static str> {
    let rules = Rewriter::rules().into_iter();
    rules.filter_map(|rule| (rule.kind == RuleKind::Optimization).then_some(rule.name))
}

fn parameter(value: &Value) -> ValueRef<'_> {
    let number = value.as_i64().map(ValueRef::Integer);
    let number = number.or_else(|| value.as_f64().map(ValueRef::Real));
    let text = value.as_str().map(ValueRef::Text);
    number.or(text).unwrap_or(ValueRef::Null)
}

struct Timer {
    session: Session,
    deadline: Arc<Mutex<Option<Instant>>>,
}

impl Timer {
    fn open(path: &Path) -> Fallible<Self> {
        let file = Arc::new(PageFile::open(path)?);
        let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
        let session = Database::open("gains", file, view)?.connect()?;
        let deadline = Arc::new(Mutex::new(None));
        let shared = Arc::clone(&deadline);
        session.interrupt_when(move || shared.lock().is_some_and(|it| Instant::now() > it));
        Ok(Self { session, deadline })
    }

    /// Runs a statement for at most `limit`, and returns how long it ran.
    fn run(&mut self, sql: &str, params: &[Value], limit: Duration) -> Result<Duration, Error> {
        let session = &mut self.session;
        let Some(mut statement) = session.prepare(sql)? else {
            return Ok(Duration::ZERO);
        };
        if session.lacks_write_lock(&statement) {
            let lock = session.database().write_queue().try_take();
            session.take_write_lock(lock.ok_or(Error::Busy)?);
        }
        statement.bind(params.iter().map(parameter))?;
        let start = Instant::now();
        *self.deadline.lock() = Some(start + limit);
        let mut stepped = Ok(Step::Row);
        while matches!(stepped, Ok(Step::Row)) {
            stepped = session.step(&mut statement);
        }
        let took = start.elapsed();
        *self.deadline.lock() = None;
        drop(statement);
        session.settle(drop);
        match stepped {
            Ok(_) | Err(Error::Interrupted) => Ok(took),
            Err(error) => Err(error),
        }
    }

    /// Runs a step up to its measured statement, and undoes it.
    fn run_step(&mut self, step: &[Value], limit: Duration) -> Result<Duration, Error> {
        let mut took = Ok(Duration::ZERO);
        for statement in step {
            let is_measured = statement["measured"] == true;
            let sql = statement["sql"].as_str().unwrap_or_default();
            let params = statement["params"].as_array();
            let limit = if is_measured { limit } else { MAX_TIME };
            took = self.run(sql, params.map_or(&[], Vec::as_slice), limit);
            if is_measured || took.is_err() {
                break;
            }
        }
        if self.session.in_transaction() {
            self.run("ROLLBACK", &[], MAX_TIME)?;
        }
        took
    }

    fn fastest(&mut self, step: &[Value], off: &[&str], limit: Duration) -> Fallible<Duration> {
        self.session.trace_rules(off)?;
        let (mut fastest, start) = (Duration::MAX, Instant::now());
        for _ in 0..5 {
            fastest = fastest.min(self.run_step(step, limit)?);
            if start.elapsed() > REPEAT_FOR {
                break;
            }
        }
        Ok(fastest)
    }

    fn measure(&mut self, step: &[Value], off: &[&str]) -> Fallible<Value> {
        let with_all = self.fastest(step, off, MAX_TIME)?;
        let fired = self.session.take_fired_rules();
        let limit = (with_all * MAX_GAIN).clamp(REPEAT_FOR, MAX_TIME);
        let mut without = Map::new();
        for rule in optimizations().filter(|rule| fired.contains(rule)) {
            let took = self.fastest(step, &[off, &[rule]].concat(), limit)?;
            without.insert(rule.to_owned(), took.as_secs_f64().into());
        }
        // The first run may have found the cache cold.
        let with_all = with_all.min(self.fastest(step, off, MAX_TIME)?);
        Ok(json!({"seconds": with_all.as_secs_f64(), "without": without}))
    }
}

fn main() -> Fallible<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let Some((source, off)) = args.split_first() else {
        return Ok(optimizations().try_for_each(|name| writeln!(stdout(), "{name}"))?);
    };
    let off: Vec<&str> = off.iter().map(String::as_str).collect();
    let directory = tempfile::tempdir()?;
    let copy = directory.path().join("copy");
    let target = Target {
        page_size: 4096,
        schema_cookie: 1,
        schema_format: 4,
    };
    let (options, progress) = (ConversionOptions::default(), Progress::default());
    if let Some(obstacle) = convert(Path::new(source), &copy, &target, &options, &progress)? {
        return Err(obstacle.to_string().into());
    }
    let mut timer = Timer::open(&copy)?;
    for line in stdin().lines() {
        let step: Vec<Value> = serde_json::from_str(&line?)?;
        let measured = timer.measure(&step, &off);
        let result = measured.unwrap_or_else(|error| json!({"error": error.to_string()}));
        writeln!(stdout(), "{result}")?;
    }
    Ok(())
}
