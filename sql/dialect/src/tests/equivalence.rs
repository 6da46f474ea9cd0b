//! Equivalence tests: a randomly generated statement and its rewritten form return the same rows for the same data.
#![allow(clippy::indexing_slicing)]

use std::num::NonZero;
use std::sync::Arc;

use fastrand::Rng;
use ferrolite_sql_optimizer::rules as optimizations;
use ferrolite_workloads::grammar::{
    Generator, Kind, Layers, Production, Profile, Statement, Value as Given,
};
use limbo_core::{Connection, LimboError, Value};

use super::{database, rewritten, set_optimizer};
use crate::SessionContext;

const CLIENTS: u64 = 16;
const STEPS: usize = 60;

const VIEWERS: u64 = 12;
const QUERIES: usize = 60;

/// Productions that the engine interprets differently from SQLite, or that are nondeterministic.
const NOT_THE_ENGINES: [Production; 4] = [
    Production::BareColumn,
    Production::Quoted,
    Production::Random,
    Production::SelectSchema,
];

type Rows = Result<Vec<Vec<Value>>, LimboError>;

fn run(connection: &Arc<Connection>, sql: &str, params: &[Given]) -> Rows {
    let mut statement = connection.prepare(sql)?;
    for (nth, value) in params.iter().enumerate() {
        let value = match value {
            Given::Null => Value::Null,
            Given::Integer(integer) => Value::from_i64(*integer),
            Given::Real(real) => Value::from_f64(*real),
            Given::Text(text) => Value::build_text(text.clone()),
            Given::Blob(blob) => Value::from_blob(blob.clone()),
        };
        statement.bind_at(NonZero::new(nth + 1).unwrap(), value)?;
    }
    statement.run_collect_rows()
}

/// Returns the rows, sorted unless their order matters, or `None` if the statement failed.
fn shown(rows: Rows, is_ordered: bool) -> Option<Vec<Vec<Value>>> {
    let mut rows = rows.ok()?;
    if !is_ordered {
        rows.sort();
    }
    Some(rows)
}

fn has(statement: &Statement, productions: &[Production]) -> bool {
    let mut drawn = statement.productions.iter();
    drawn.any(|one| productions.contains(one))
}

/// Rewriting a statement does not change its rows.
#[test]
fn rewriting_preserves_results() {
    let mut compared = [0; 3];
    for seed in 0..CLIENTS {
        let connection = database(&[]);
        connection.set_foreign_keys_enabled(true);
        let client = SessionContext::new(Arc::clone(&connection), Arc::default());
        let understood = |sql: &str, params: &[Given]| {
            crate::with_context(&client, sql.as_ptr().addr(), || {
                run(&connection, sql, params)
            })
            .0
        };
        let mut rng = Rng::with_seed(seed);
        let profile = Profile {
            vacuum: 0,
            large: 0,
            big_values_per_mille: 0,
            ..Profile::draw(&mut rng)
        };
        let mut generator = Generator::new(rng, profile);
        let statements = (0..STEPS).flat_map(|_| generator.next_step().statements);
        for statement in statements {
            let (sql, params) = (statement.sql.as_str(), statement.params.as_slice());
            let answer = understood(sql, params);
            if statement.kind != Kind::Read || has(&statement, &[Production::Random]) {
                continue;
            }
            let Some(wanted) = shown(answer, statement.ordered) else {
                continue;
            };
            let mut check = |nth: usize, rows: Rows, what: &str| {
                let found = shown(rows, statement.ordered);
                assert_eq!(found.as_ref(), Some(&wanted), "{what}: seed {seed}, {sql}");
                compared[nth] += 1;
            };
            let words = rewritten(&connection, sql);
            check(0, run(&connection, &words, params), &words);
            set_optimizer(&client, false);
            let apart = understood(sql, params);
            set_optimizer(&client, true);
            check(1, apart, "queries stay apart");
            if !has(&statement, &NOT_THE_ENGINES) {
                check(2, run(&connection, sql, params), "as it is written");
            }
        }
    }
    assert!(compared.iter().all(|times| *times > 100), "{compared:?}");
}

/// The same for views on views, where the optimizer changes the most. Each query also runs without one of its rules.
#[test]
fn optimizing_queries_over_views_preserves_results() {
    let mut compared = [0; 4];
    let rules: Vec<&str> = optimizations::nested().map(|rule| rule.name).collect();
    let mut rules = rules.into_iter().cycle();
    for seed in 0..VIEWERS {
        let connection = database(&[]);
        let client = SessionContext::new(Arc::clone(&connection), Arc::default());
        let understood = |sql: &str| {
            crate::with_context(&client, sql.as_ptr().addr(), || run(&connection, sql, &[])).0
        };
        let mut layers = Layers::new(Rng::with_seed(seed));
        for statement in layers.schema() {
            understood(&statement.sql).unwrap();
        }
        for _ in 0..QUERIES {
            let query = layers.query();
            let words = rewritten(&connection, &query.sql);
            let gains =
                ["LATERAL", "WHERE 0", "CROSS", "MATERIALIZED"].map(|part| words.contains(part));
            if gains == [false; 4] {
                continue;
            }
            for (times, gain) in compared.iter_mut().zip(gains) {
                *times += usize::from(gain);
            }
            let together = shown(understood(&query.sql), query.ordered);
            set_optimizer(&client, false);
            let apart = shown(understood(&query.sql), query.ordered);
            set_optimizer(&client, true);
            assert!(together.is_some(), "seed {seed}, {words}");
            assert_eq!(together, apart, "seed {seed}, {}: {words}", query.sql);
            let rule = rules.next().unwrap();
            crate::inspect::trace_rules(&client, &[rule]).unwrap();
            let without = shown(understood(&query.sql), query.ordered);
            crate::inspect::trace_rules(&client, &[]).unwrap();
            assert_eq!(without, apart, "seed {seed}, without {rule}: {}", query.sql);
        }
    }
    assert!(compared.iter().all(|times| *times > 20), "{compared:?}");
}
