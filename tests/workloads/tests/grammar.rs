//! Tests of the grammar's guarantees: determinism, coverage and well-formed steps.

use std::collections::BTreeSet;

use fastrand::Rng;
use ferrolite_workloads::grammar::{
    Generator, Kind, Layers, Plans, Production, Profile, Statement, Step, Typed, Value,
};

fn steps(seed: u64, count: usize) -> Vec<Step> {
    let mut rng = Rng::with_seed(seed);
    let profile = Profile::draw(&mut rng);
    let mut generator = Generator::new(rng, profile);
    (0..count).map(|_| generator.next_step()).collect()
}

fn typed_steps(seed: u64, count: usize) -> Vec<Step> {
    let mut generator = Typed::new(Rng::with_seed(seed));
    (0..count).map(|_| generator.next_step()).collect()
}

fn plan_steps(seed: u64, count: usize) -> Vec<Step> {
    let mut generator = Plans::new(Rng::with_seed(seed));
    (0..count).map(|_| generator.next_step()).collect()
}

/// The steps of the three generators that have productions of their own.
fn all_steps(seed: u64) -> Vec<Step> {
    [
        steps(seed, 500),
        typed_steps(seed, 60),
        plan_steps(seed, 60),
    ]
    .concat()
}

/// The FNV-1a hash of the statements.
fn digest(statements: impl Iterator<Item = Statement>) -> u64 {
    let bytes = statements.flat_map(|statement| statement.json_members().into_bytes());
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// `tests/sim/regressions` and the CI steps over views name seeds. A change to these generators would silently give
/// those seeds other statements.
#[test]
fn pinned_seeds_keep_their_statements() {
    let general = (0..20).flat_map(|seed| steps(seed, 500));
    let views = (0..20).flat_map(|seed| {
        let mut layers = Layers::new(Rng::with_seed(seed));
        let mut statements = layers.schema();
        statements.extend((0..25).map(|_| layers.query()));
        statements
    });
    let general = general.flat_map(|step| step.statements);
    assert_eq!(digest(general), 14_704_083_061_787_258_264);
    assert_eq!(digest(views), 2_297_670_732_302_460_835);
}

/// A failure that a seed has found is reproducible.
#[test]
fn the_same_seed_makes_the_same_steps() {
    for seed in 0..20 {
        assert_eq!(steps(seed, 500), steps(seed, 500), "seed {seed}");
        assert_eq!(typed_steps(seed, 60), typed_steps(seed, 60), "seed {seed}");
        assert_eq!(plan_steps(seed, 60), plan_steps(seed, 60), "seed {seed}");
    }
    assert_ne!(steps(1, 500), steps(2, 500));
}

/// Every production is reachable.
#[test]
fn everything_is_produced() {
    let all = (0..40).flat_map(all_steps);
    let seen: BTreeSet<Production> = all
        .flat_map(|step| step.statements)
        .flat_map(|statement| statement.productions)
        .collect();
    let missing: Vec<_> = Production::ALL
        .iter()
        .filter(|production| !seen.contains(production))
        .collect();
    assert!(missing.is_empty(), "never produced: {missing:?}");
    for production in Production::ALL {
        assert_eq!(format!("{production:?}").parse(), Ok(*production));
    }
}

/// Runners rely on one parameter per placeholder, one statement per string, transactions that end, and values of all
/// documented sizes.
#[test]
fn steps_are_well_formed() {
    let (mut longest, mut empty) = (0, false);
    for step in (100..120).flat_map(|seed| [steps(seed, 500), typed_steps(seed, 60)].concat()) {
        for statement in &step.statements {
            let places = statement.sql.matches('?').count();
            assert_eq!(places, statement.params.len(), "{}", statement.sql);
            assert!(
                !statement.sql.trim_end().ends_with(';'),
                "{}",
                statement.sql
            );
            assert!(!statement.productions.is_empty(), "{}", statement.sql);
            for param in &statement.params {
                if let Value::Blob(bytes) = param {
                    longest = longest.max(bytes.len());
                    empty |= bytes.is_empty();
                }
            }
        }
        let ends = |statement: &str| ["COMMIT", "ROLLBACK", "RELEASE s0"].contains(&statement);
        let (Some(first), Some(last)) = (step.statements.first(), step.statements.last()) else {
            panic!("a step is empty");
        };
        assert_eq!(step.transactional, ends(&last.sql), "{}", last.sql);
        if step.transactional {
            assert_eq!(first.kind, Kind::Control, "{}", first.sql);
        }
    }
    assert!(
        empty && longest > 16 * 1024,
        "the longest blob has {longest} bytes"
    );
}

/// No template has a misspelled rule or an unbalanced brace, and each step measures one statement.
#[test]
fn templates_are_expanded_completely() {
    for step in plan_steps(0, 5000) {
        for Statement { sql, params, .. } in &step.statements {
            assert!(!sql.contains(['$', '#', '{', '|', '}', '`', '!']), "{sql}");
            assert_eq!(sql.matches('?').count(), params.len(), "{sql}");
        }
        let all = step.statements.iter();
        let measured = all.filter(|statement| !statement.productions.is_empty());
        assert_eq!(measured.count(), 1, "{step:?}");
    }
}

/// The grammar generates nothing that the product rejects.
#[test]
fn no_unsupported_statement_is_generated() {
    let refused = [
        "ATTACH",
        "DETACH",
        "VACUUM INTO",
        "journal_mode",
        "page_size",
        "wal_checkpoint",
        "TEMP",
    ];
    for statement in (200..210)
        .flat_map(|seed| steps(seed, 500))
        .flat_map(|step| step.statements)
    {
        assert!(
            !refused.iter().any(|word| statement.sql.contains(word)),
            "{}",
            statement.sql
        );
    }
}

/// Rowids are assigned in insertion order, which must not depend on the query plan: sessions may differ in whether they
/// have loaded the statistics of an `ANALYZE`.
#[test]
fn rows_copied_from_a_table_are_ordered() {
    let all = (0..20).flat_map(|seed| steps(seed, 500));
    let copies: Vec<_> = all
        .flat_map(|step| step.statements)
        .map(|statement| statement.sql)
        .filter(|sql| sql.starts_with("INSERT") && sql.contains(") SELECT c"))
        .collect();
    assert!(copies.len() > 100, "only {} statements", copies.len());
    for sql in copies {
        assert!(sql.contains(" ORDER BY "), "{sql}");
    }
}
