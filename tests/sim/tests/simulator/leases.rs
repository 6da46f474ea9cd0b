//! The client's leases under partitions, crashes, clock drift and pauses.

use ferrolite_sim::{LeaseCounts, LeaseVariant, simulate_leases};

/// The default number of seeds, which `FERROLITE_SIM_LEASE_SEEDS` overrides.
const SEEDS: u64 = 12;

/// Runs all seeds, and returns a function that sums one of their counts.
fn totals(variant: LeaseVariant) -> impl Fn(fn(&LeaseCounts) -> u64) -> u64 {
    let seeds = std::env::var("FERROLITE_SIM_LEASE_SEEDS");
    let seeds = seeds.map_or(SEEDS, |seeds| seeds.parse().unwrap());
    let run = |seed| {
        let result = simulate_leases(seed, variant);
        // Other tests install a panic hook that suppresses messages.
        eprintln!("seed {seed}: {result:?}");
        result.unwrap()
    };
    let counts: Vec<_> = (1..=seeds).map(run).collect();
    move |count| counts.iter().map(count).sum()
}

#[test]
fn tokens_grow_holders_do_not_overlap_and_late_writes_are_rejected() {
    let total = totals(LeaseVariant::Correct);
    assert!(total(|it| it.grants) >= 100);
    assert!(total(|it| it.takeovers) >= 30);
    assert!(total(|it| it.writes) >= 100);
    assert!(total(|it| it.rejected_after_pause) >= 5);
    assert!(total(|it| it.elections) >= 30);
}

#[test]
fn fencing_holds_when_a_paused_holders_clock_stops() {
    let total = totals(LeaseVariant::StoppedClocks);
    assert!(total(|it| it.overlaps) >= 5);
    assert!(total(|it| it.rejected_after_pause) >= 5);
}

#[test]
fn each_defect_is_caught() {
    for (variant, violation) in [
        (LeaseVariant::UnconditionalClaim, "holders overlap"),
        (LeaseVariant::CountsFromResponse, "holders overlap"),
        (LeaseVariant::EarlyTakeover, "holders overlap"),
        (LeaseVariant::ReusedToken, "tokens do not grow"),
        (LeaseVariant::NoFence, "a former holder wrote"),
    ] {
        let caught = (1..=40).find(|seed| {
            simulate_leases(*seed, variant).is_err_and(|failure| failure.contains(violation))
        });
        eprintln!("{variant:?} is caught by seed {caught:?}");
        assert!(caught.is_some());
    }
}

#[test]
fn the_same_seed_is_the_same_simulation() {
    let run = || simulate_leases(1, LeaseVariant::Correct);
    assert_eq!(run(), run());
}
