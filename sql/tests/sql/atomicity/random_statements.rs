//! Randomized test that a failed statement changes nothing.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::iter;
use std::sync::Arc;

use fastrand::Rng;
use ferrolite_pager::PageFile;
use ferrolite_sql::{Database, Error, Session, Step, ValueRef};
use ferrolite_wal::view::{NoPages, WalView};
use ferrolite_workloads::grammar::{Generator, Kind, Profile, Statement, Value};

/// The number of clients. `FERROLITE_UNDONE_SEEDS` overrides it.
const SEEDS: u64 = 8;
const STEPS: usize = 60;

fn lend(value: &Value) -> ValueRef<'_> {
    match value {
        Value::Null => ValueRef::Null,
        Value::Integer(integer) => ValueRef::Integer(*integer),
        Value::Real(real) => ValueRef::Real(*real),
        Value::Text(text) => ValueRef::Text(text),
        Value::Blob(blob) => ValueRef::Blob(blob),
    }
}

fn run(session: &mut Session, sql: &str, params: &[Value]) -> Result<(), Error> {
    if !session.has_write_lock() {
        session.take_write_lock(session.database().write_queue().try_take().unwrap());
    }
    let ran = session.prepare(sql).and_then(|statement| {
        let mut statement = statement.unwrap();
        statement.bind(params.iter().map(lend))?;
        while session.step(&mut statement)? == Step::Row {}
        Ok(())
    });
    session.settle(drop);
    ran
}

/// Returns a hash of the schema and of every table that the generator can create.
fn contents(session: &mut Session) -> u64 {
    let mut sum = DefaultHasher::new();
    let tables = (0..7).map(|table| format!("SELECT * FROM t{table}"));
    for sql in iter::once("SELECT sql FROM sqlite_schema".to_owned()).chain(tables) {
        let Ok(Some(mut statement)) = session.prepare(&sql) else {
            continue;
        };
        while session.step(&mut statement).unwrap() == Step::Row {
            for value in statement.row() {
                match value {
                    ValueRef::Null => 0.hash(&mut sum),
                    ValueRef::Integer(value) => value.hash(&mut sum),
                    ValueRef::Real(value) => value.to_bits().hash(&mut sum),
                    ValueRef::Text(value) => value.hash(&mut sum),
                    ValueRef::Blob(value) => value.hash(&mut sum),
                }
            }
        }
    }
    sum.finish()
}

/// Returns whether the statement requests something other than a statement rollback on failure.
fn keeps_or_ends(statement: &Statement) -> bool {
    let sql = &statement.sql;
    sql.contains("OR FAIL") || sql.contains("OR ROLLBACK") || statement.kind == Kind::Control
}

/// A failed statement leaves no rows and does not end its transaction.
#[test]
fn a_failed_statement_is_undone() {
    let seeds = match std::env::var("FERROLITE_UNDONE_SEEDS") {
        Ok(text) => text.parse().expect("a number of seeds"),
        Err(_) => SEEDS,
    };
    let mut undone = 0;
    for seed in 0..seeds {
        let directory = tempfile::tempdir().unwrap();
        let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
        let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
        let database = Database::open("a", file, view).unwrap();
        let mut session = database.connect().unwrap();
        let mut client = Generator::new(Rng::with_seed(seed), Profile::write_heavy());
        for _ in 0..STEPS {
            for statement in client.next_step().statements {
                let in_transaction = session.in_transaction();
                let before = contents(&mut session);
                let Err(error) = run(&mut session, &statement.sql, &statement.params) else {
                    continue;
                };
                if keeps_or_ends(&statement) {
                    break;
                }
                undone += 1;
                let what = format!(
                    "seed {seed}: {} {:?}: {error}",
                    statement.sql, statement.params
                );
                assert_eq!(session.in_transaction(), in_transaction, "{what}");
                assert_eq!(contents(&mut session), before, "{what}");
            }
            run(&mut session, "ROLLBACK", &[]).unwrap_or_default();
        }
        let mut check = session.prepare("PRAGMA integrity_check").unwrap().unwrap();
        assert_eq!(session.step(&mut check).unwrap(), Step::Row);
        assert_eq!(
            check.row().next(),
            Some(ValueRef::Text("ok")),
            "seed {seed}"
        );
    }
    assert!(undone > seeds, "{undone} statements have failed");
}
