//! Bulk transfers between five nodes with default timeouts, over links of limited bandwidth.

use std::time::Duration;

use ferrolite_sim::{Bandwidth, SlowLinks, Traffic, Transferred};

const PAGES: u64 = 300;
const DATA_BYTES: u64 = PAGES * 4096;
/// 1 Mbit/s.
const SLOW: u64 = 125_000;

/// Runs a scenario with 200 ms of round-trip time.
fn run(seed: u64, traffic: Traffic, limits_sender: bool, is_paced: bool) -> Transferred {
    let scenario = SlowLinks {
        seed,
        traffic,
        bandwidth: Bandwidth {
            bytes_per_second: SLOW,
            limits_sender,
            delay: Duration::from_millis(100),
        },
        is_paced,
        pages: PAGES,
    };
    let transferred = scenario.run();
    println!("{scenario:?}: {transferred:?}");
    transferred.unwrap()
}

/// Each receiver gets the data once, at nearly the speed of the link, and no election takes place.
fn check(traffic: Traffic, receivers: u64, max_percent: u64) {
    for (limits_sender, is_paced) in [(false, true), (true, true), (true, false)] {
        let transferred = run(1, traffic, limits_sender, is_paced);
        assert_eq!(transferred.elections, 0);
        let percent = transferred.bytes * 100 / (receivers * DATA_BYTES);
        assert!(
            (95..=max_percent).contains(&percent),
            "{percent}% of the data"
        );
        // The links were fast until now, and the leader takes up to ten seconds to measure the longer round trip.
        let copies = if limits_sender { receivers } else { 1 };
        assert!(transferred.time.as_secs() < copies * DATA_BYTES / SLOW * 3 / 2 + 10);
        assert!(!is_paced || transferred.slowest_read < Duration::from_secs(1));
    }
}

#[test]
fn a_large_transaction_is_sent_once() {
    check(Traffic::Transaction, 4, 105);
}

/// The nodes have also missed a few small transactions.
#[test]
fn missed_entries_are_sent_once() {
    check(Traffic::CatchUp, 2, 112);
}

/// A snapshot is followed by the entries since its anchor, some of whose pages it already has. One repeated chunk would
/// add another 20%.
#[test]
fn snapshots_are_sent_once() {
    check(Traffic::Snapshots, 2, 130);
}

/// Each election takes at most an election timeout and two round trips. A leader that can still send first needs one
/// more timeout to step down.
#[test]
fn a_transfer_does_not_delay_a_failover() {
    for (traffic, stepping_down_ms) in [
        (Traffic::LeaderDies, 0),
        (Traffic::NobodyHearsLeader, 0),
        (Traffic::LeaderHearsNobody, 900),
    ] {
        for seed in 1..=7 {
            let transferred = run(seed, traffic, true, true);
            assert_eq!(transferred.elections, 1);
            let limit_ms = stepping_down_ms + 1500;
            assert!(transferred.time < Duration::from_millis(limit_ms));
        }
    }
}
