//! A rule's precondition only saves time: every result is the same if the rule runs regardless of it.
//!
//! If a result changes, either the precondition misses statements that need the rule, or the rule's action relies on it.

use std::panic::catch_unwind;

use fastrand::Rng;
use ferrolite_sql::Rewriter;
use ferrolite_workloads::grammar::Typed;

use crate::recorded_cases::{answer, case_files, read_cases};
use crate::support::{open, repetitions};

/// A statement, and whether the order of its rows is compared.
type Script = [(String, bool)];

/// Runs a script on a new database, and returns the names, types and rows of each statement. Messages are not compared.
fn results(script: &Script, forced: &[&str]) -> Vec<String> {
    let run = || {
        let (_directory, _database, mut session) = open();
        if !forced.is_empty() {
            session.force_rules(forced).unwrap();
        }
        let each = script.iter().map(|(sql, is_ordered)| {
            let Ok(mut answer) = answer(&mut session, sql) else {
                return "an error".to_owned();
            };
            if !is_ordered {
                answer.rows.sort();
            }
            format!("{answer:?}")
        });
        each.collect()
    };
    catch_unwind(run).unwrap_or_else(|_| vec!["a panic".to_owned(); script.len()])
}

/// Returns some of the `forced` rules that change a result, usually one, and a description of that result.
fn difference(
    script: &Script,
    expected: &[String],
    forced: &[&'static str],
) -> Option<(Vec<&'static str>, String)> {
    let found = results(script, forced);
    let mut pairs = script.iter().zip(expected.iter().zip(&found));
    let ((sql, _), (wanted, found)) = pairs.find(|(_, (a, b))| a != b)?;
    let halves = forced.chunks(forced.len().div_ceil(2));
    let mut halves = halves.filter(|half| half.len() < forced.len());
    let fewer = halves.find_map(|half| difference(script, expected, half));
    fewer.or_else(|| {
        Some((
            forced.to_vec(),
            format!("{sql}\n    {found}\n    instead of {wanted}"),
        ))
    })
}

/// Forces all rules at once. Each rule that changes a result is reported once.
fn check(scripts: impl Iterator<Item = (String, Vec<(String, bool)>)>) {
    let mut rules: Vec<&str> = Rewriter::rules().iter().map(|rule| rule.name).collect();
    let (mut statements, mut failures) = (0, Vec::new());
    for (name, script) in scripts {
        statements += script.len();
        let expected = results(&script, &[]);
        while !rules.is_empty()
            && let Some((culprits, found)) = difference(&script, &expected, &rules)
        {
            failures.push(format!("{culprits:?} in {name}: {found}"));
            rules.retain(|rule| !culprits.contains(rule));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(statements > 500, "only {statements} statements ran");
}

#[test]
fn recorded_cases() {
    let files = case_files();
    check(
        files
            .iter()
            .flat_map(|file| read_cases(file))
            .step_by(repetitions(8, 1))
            .map(|case| {
                let statements = case
                    .statements
                    .iter()
                    .filter(|it| it["any_rows"] != true || !is_explain(it));
                let script = statements.map(|it| {
                    (
                        it["sql"].as_str().unwrap().to_owned(),
                        it["ordered"] == true,
                    )
                });
                (case.header["case"].to_string(), script.collect())
            }),
    );
}

/// A forced rule may change the program.
fn is_explain(statement: &serde_json::Value) -> bool {
    statement["sql"]
        .as_str()
        .unwrap()
        .to_ascii_lowercase()
        .contains("explain")
}

#[test]
fn generated_statements() {
    check((0..8).map(|seed| {
        let mut generator = Typed::rich(Rng::with_seed(seed));
        let statements = (0..40).flat_map(|_| generator.next_step().statements);
        // Parameters remain NULL.
        let script = statements.map(|it| (it.sql, it.ordered));
        (format!("seed {seed}"), script.collect())
    }));
}
