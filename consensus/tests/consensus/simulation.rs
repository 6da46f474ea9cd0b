//! Deterministic simulation of a few thousand clusters, each with its own seed and faults.
//!
//! `cargo run --release -p ferrolite-consensus --example simulate -- --seeds N` runs more seeds, and shrinks and prints
//! a failure.

use crate::simulator::{
    self, Report, Tape, run_caught,
    shrink::{essential, shrink, shrink_while},
};

const STEPS: u32 = 400;

/// Default number of seeds. `FERROLITE_CONSENSUS_SEEDS` overrides it.
const SEEDS: u64 = 5000;

/// All invariants in `simulator/invariants`, and liveness, hold for a range of seeds.
#[test]
fn no_seed_breaks_an_invariant() {
    let seeds = match std::env::var("FERROLITE_CONSENSUS_SEEDS") {
        Ok(text) => text.parse().expect("a number of seeds"),
        Err(_) => SEEDS,
    };
    // Use two threads. Seeds are independent, so this affects only the run time.
    let (first, second) = std::thread::scope(|scope| {
        let odd = scope.spawn(|| run_seeds((1..=seeds).step_by(2)));
        let even = run_seeds((2..=seeds).step_by(2));
        (odd.join().unwrap(), even)
    });
    let mut total = first.0;
    total.add(&second.0);
    let liveness_runs = first.1 + second.1;
    // Guard against a vacuous pass: the runs must exercise the cluster.
    assert!(
        liveness_runs > seeds / 2,
        "only {liveness_runs} of {seeds} seeds reached the second phase"
    );
    if seeds >= SEEDS {
        assert_eq!(total.missing(), [""; 0], "never met in {seeds} seeds");
    }
}

/// Runs the seeds. Returns the combined report and the number of runs that reached the liveness phase.
fn run_seeds(seeds: impl Iterator<Item = u64>) -> (Report, u64) {
    let mut total = Report::default();
    let mut liveness_runs = 0;
    for seed in seeds {
        let outcome = run_caught(Tape::from_seed(seed), STEPS, false);
        total.add(&outcome.report);
        liveness_runs += u64::from(outcome.report.liveness_checked);
        if let Some(violation) = outcome.violation {
            let small = shrink(&outcome.tape, STEPS, violation.invariant, 2000);
            let replay = simulator::run(Tape::from_bytes(&small), STEPS, true);
            panic!(
                "seed {seed} breaks {}: {}\n{}",
                violation.invariant,
                violation.details,
                essential(&replay.script).join("\n")
            );
        }
    }
    (total, liveness_runs)
}

/// The same tape produces the same run, so every failure can be replayed.
#[test]
fn a_run_is_a_function_of_its_tape() {
    for seed in [3, 17, 99] {
        let first = simulator::run(Tape::from_seed(seed), STEPS, true);
        let again = simulator::run(Tape::from_bytes(&first.tape), STEPS, true);
        assert_eq!(first.script, again.script);
    }
}

/// Shrinking makes a tape smaller and preserves the failure.
#[test]
fn a_tape_shrinks_to_what_matters() {
    // A stand-in for a failure: a leader is elected and a node crashes.
    let matters = |bytes: &[u8]| {
        let report = simulator::run(Tape::from_bytes(bytes), STEPS, false).report;
        report.elections > 0 && report.crashes > 0
    };
    let seed = (1..).find(|&seed| {
        let report = simulator::run(Tape::from_seed(seed), STEPS, false).report;
        report.elections > 0 && report.crashes > 0
    });
    let whole = simulator::run(Tape::from_seed(seed.unwrap()), STEPS, false).tape;
    let small = shrink_while(&whole, 2000, matters);
    assert!(matters(&small));
    assert!(
        small.len() * 3 < whole.len(),
        "{} of {} bytes remain",
        small.len(),
        whole.len()
    );
}

/// A long, repetitive liveness phase is abbreviated to its beginning and end.
#[test]
fn a_script_is_cut_short_where_it_repeats_itself() {
    let mut script: Vec<String> = (0..100).map(|n| format!("rough {n}")).collect();
    assert_eq!(essential(&script), script);
    script.push("---- healed, but for {} ----".to_owned());
    script.extend((0..1000).map(|n| format!("again {n}")));
    let short = essential(&script);
    assert!(short.len() < 200 && short.starts_with(&script[..100]));
    assert_eq!(short.last(), script.last());
}
