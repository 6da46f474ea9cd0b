//! Tests of the serializability checker on handwritten histories.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

mod random;

use std::collections::BTreeMap;

use super::{Committed, MicroOp, Operation, Transaction, check};
use crate::check::Anomaly;
use crate::check::test_histories::{anomaly, at_last, failed, ok, unknown};

fn a(key: i64, element: i64) -> MicroOp {
    MicroOp::Append { key, element }
}

fn r(key: i64, list: &[i64]) -> MicroOp {
    let list = Some(list.to_vec());
    MicroOp::Read { key, list }
}

fn t(start: u64, end: u64, ops: &[MicroOp]) -> Operation {
    ok(start, end, of(ops), Committed)
}

fn of(ops: &[MicroOp]) -> Transaction {
    let ops = ops.to_vec();
    Transaction { ops }
}

#[test]
fn valid_histories_pass() {
    let good: &[&[Operation]] = &[
        &[],
        &[
            t(
                0,
                1,
                &[r(1, &[]), a(1, 1), r(1, &[1]), a(1, 2), r(1, &[1, 2])],
            ),
            t(2, 3, &[r(1, &[1, 2])]),
        ],
        // Concurrent transactions, in either order.
        &[
            t(0, 3, &[a(1, 1)]),
            t(1, 2, &[a(1, 2)]),
            t(4, 5, &[r(1, &[2, 1])]),
        ],
        &[
            t(0, 3, &[a(1, 1), r(2, &[])]),
            t(1, 2, &[a(2, 1), r(1, &[1])]),
        ],
        // A transaction with an unknown outcome may commit late, or never.
        &[
            unknown(0, of(&[a(1, 1)])),
            t(1, 2, &[r(1, &[])]),
            t(3, 4, &[r(1, &[1])]),
        ],
        &[unknown(0, of(&[a(1, 1)])), at_last(t(1, 2, &[r(1, &[])]))],
        // A failed transaction leaves no writes, but its reads are valid.
        &[
            t(0, 1, &[a(1, 1)]),
            failed(2, 3, of(&[r(1, &[1]), a(1, 2), r(1, &[1, 2])])),
            t(4, 5, &[r(1, &[1])]),
        ],
        // Appends that were never read may be in any order.
        &[t(0, 1, &[a(1, 1), a(2, 1)]), t(2, 3, &[a(1, 2), a(2, 2)])],
        &[t(0, 3, &[r(1, &[]), a(1, 1)]), t(4, 5, &[a(1, 2)])],
    ];
    for operations in good {
        assert_eq!(check(operations), Ok(()), "{operations:?}");
    }
}

#[test]
fn invalid_lists_are_detected() {
    let bad: &[(Anomaly, &[Operation])] = &[
        (Anomaly::Phantom, &[t(0, 1, &[r(1, &[7])])]),
        (
            Anomaly::Phantom,
            &[t(0, 1, &[a(2, 7)]), t(2, 3, &[r(1, &[7])])],
        ),
        (
            Anomaly::Duplicate,
            &[t(0, 1, &[a(1, 1)]), t(2, 3, &[r(1, &[1, 1])])],
        ),
        (
            Anomaly::Duplicate,
            &[
                t(0, 1, &[a(1, 1)]),
                t(2, 3, &[a(1, 2)]),
                t(4, 5, &[r(1, &[1, 2, 1])]),
            ],
        ),
        (
            Anomaly::Malformed,
            &[t(0, 1, &[a(1, 1)]), t(2, 3, &[a(1, 1)])],
        ),
        // G1a
        (
            Anomaly::AbortedRead,
            &[failed(0, 1, of(&[a(1, 1)])), t(2, 3, &[r(1, &[1])])],
        ),
        (
            Anomaly::AbortedRead,
            &[t(0, 3, &[r(1, &[1])]), failed(1, 2, of(&[a(1, 1)]))],
        ),
        (
            Anomaly::AbortedRead,
            &[
                failed(0, 1, of(&[a(1, 1)])),
                failed(2, 3, of(&[r(1, &[1])])),
            ],
        ),
        // G1b
        (
            Anomaly::IntermediateRead,
            &[t(0, 3, &[a(1, 1), a(1, 2)]), t(1, 2, &[r(1, &[1])])],
        ),
        (
            Anomaly::IntermediateRead,
            &[
                unknown(0, of(&[a(1, 1), a(1, 2)])),
                t(1, 2, &[a(1, 3), r(1, &[1, 3])]),
            ],
        ),
        // Within one transaction.
        (Anomaly::Internal, &[t(0, 1, &[a(1, 1), r(1, &[])])]),
        (
            Anomaly::Internal,
            &[t(0, 1, &[a(1, 1)]), t(2, 5, &[r(1, &[]), r(1, &[1])])],
        ),
        (Anomaly::Internal, &[t(0, 1, &[r(1, &[1]), a(1, 1)])]),
        (
            Anomaly::Internal,
            &[
                t(0, 1, &[a(1, 1)]),
                failed(2, 3, of(&[r(1, &[1]), a(1, 2), r(1, &[1])])),
            ],
        ),
        (
            Anomaly::Internal,
            &[t(0, 3, &[a(1, 1)]), t(1, 2, &[a(1, 2), r(1, &[2, 1])])],
        ),
        // Orders.
        (
            Anomaly::IncompatibleOrders,
            &[
                t(0, 9, &[a(1, 1)]),
                t(1, 8, &[a(1, 2)]),
                t(2, 7, &[r(1, &[1])]),
                t(3, 6, &[r(1, &[2])]),
            ],
        ),
        (
            Anomaly::IncompatibleOrders,
            &[
                t(0, 9, &[a(1, 1)]),
                t(1, 8, &[a(1, 2)]),
                t(2, 7, &[r(1, &[1, 2])]),
                t(3, 6, &[r(1, &[2, 1])]),
            ],
        ),
        (
            Anomaly::IncompatibleOrders,
            &[
                t(0, 3, &[a(1, 1), r(1, &[1])]),
                t(1, 2, &[a(1, 2), r(1, &[2])]),
            ],
        ),
        // The order within a transaction.
        (
            Anomaly::IncompatibleOrders,
            &[
                t(0, 1, &[a(1, 1), a(1, 2)]),
                t(2, 3, &[a(1, 3)]),
                t(4, 5, &[r(1, &[2, 1, 3])]),
            ],
        ),
        // Lost.
        (
            Anomaly::Lost,
            &[t(0, 1, &[a(1, 1)]), at_last(t(2, 3, &[r(1, &[])]))],
        ),
        (
            Anomaly::Lost,
            &[
                t(0, 1, &[a(1, 1)]),
                t(2, 3, &[r(1, &[1])]),
                at_last(t(4, 5, &[r(1, &[])])),
            ],
        ),
    ];
    for (expected, operations) in bad {
        assert_eq!(
            anomaly(check(operations)),
            Some(*expected),
            "{operations:?}"
        );
    }
}

#[test]
fn cycles_are_found_and_named() {
    let bad: &[(Anomaly, &[Operation])] = &[
        // G0
        (
            Anomaly::WriteCycle,
            &[
                t(0, 3, &[a(1, 1), a(2, 1)]),
                t(1, 2, &[a(1, 2), a(2, 2)]),
                t(4, 5, &[r(1, &[1, 2]), r(2, &[2, 1])]),
            ],
        ),
        (
            Anomaly::WriteCycle,
            &[
                t(0, 3, &[a(1, 1), a(1, 2)]),
                t(1, 2, &[a(1, 3)]),
                t(4, 5, &[r(1, &[1, 3, 2])]),
            ],
        ),
        // G1c
        (
            Anomaly::CircularFlow,
            &[
                t(0, 3, &[a(1, 1), r(2, &[1])]),
                t(1, 2, &[a(2, 1), r(1, &[1])]),
            ],
        ),
        (
            Anomaly::CircularFlow,
            &[
                t(0, 9, &[a(1, 1), a(2, 1)]),
                t(1, 8, &[r(1, &[1]), a(3, 1)]),
                t(2, 7, &[r(3, &[1]), a(2, 2)]),
                t(3, 6, &[r(2, &[2, 1])]),
            ],
        ),
        // G-single: read skew, and a lost update.
        (
            Anomaly::SingleAntidependency,
            &[
                t(0, 3, &[a(1, 1), a(2, 1)]),
                t(1, 2, &[r(1, &[]), r(2, &[1])]),
            ],
        ),
        (
            Anomaly::SingleAntidependency,
            &[
                t(0, 3, &[r(1, &[]), a(1, 1)]),
                t(1, 2, &[r(1, &[]), a(1, 2)]),
                t(4, 5, &[r(1, &[1, 2])]),
            ],
        ),
        // A transaction that fails or has an unknown outcome must not see read skew either.
        (
            Anomaly::SingleAntidependency,
            &[
                t(0, 3, &[a(1, 1), a(2, 1)]),
                failed(1, 2, of(&[r(1, &[]), r(2, &[1])])),
            ],
        ),
        (
            Anomaly::SingleAntidependency,
            &[
                t(0, 3, &[a(1, 1), a(2, 1)]),
                unknown(1, of(&[r(1, &[]), r(2, &[1])])),
            ],
        ),
        // A transaction with an unknown outcome is still atomic.
        (
            Anomaly::SingleAntidependency,
            &[
                unknown(0, of(&[a(1, 1), a(2, 1)])),
                t(1, 2, &[r(1, &[1]), r(2, &[])]),
            ],
        ),
        // G2
        (
            Anomaly::Antidependency,
            &[
                t(0, 3, &[r(1, &[]), a(2, 1)]),
                t(1, 2, &[r(2, &[]), a(1, 1)]),
                t(4, 5, &[r(1, &[1]), r(2, &[1])]),
            ],
        ),
        // The writes are never read, but neither transaction can come first.
        (
            Anomaly::Antidependency,
            &[
                t(0, 3, &[r(1, &[]), a(2, 1)]),
                t(1, 2, &[r(2, &[]), a(1, 1)]),
            ],
        ),
        (
            Anomaly::Antidependency,
            &[
                t(0, 9, &[a(1, 1)]),
                t(1, 8, &[a(2, 1)]),
                t(2, 7, &[r(1, &[1]), r(2, &[])]),
                t(3, 6, &[r(1, &[]), r(2, &[1])]),
            ],
        ),
        // Violations of real-time order.
        (
            Anomaly::RealTime,
            &[t(0, 1, &[a(1, 1)]), t(2, 3, &[r(1, &[])])],
        ),
        (
            Anomaly::RealTime,
            &[t(0, 1, &[r(1, &[1])]), t(2, 3, &[a(1, 1)])],
        ),
        (
            Anomaly::RealTime,
            &[
                t(0, 1, &[a(1, 1)]),
                t(2, 3, &[a(1, 2)]),
                t(4, 5, &[r(1, &[2, 1])]),
            ],
        ),
        (
            Anomaly::RealTime,
            &[
                t(0, 9, &[a(1, 1)]),
                t(1, 2, &[r(1, &[1])]),
                t(3, 4, &[r(1, &[])]),
            ],
        ),
        (
            Anomaly::RealTime,
            &[t(0, 1, &[a(1, 1)]), failed(2, 3, of(&[r(1, &[])]))],
        ),
        (
            Anomaly::RealTime,
            &[t(0, 1, &[a(1, 1)]), unknown(2, of(&[r(1, &[]), a(1, 2)]))],
        ),
        // Each transaction is valid alone, but one completed before the other was invoked.
        (
            Anomaly::RealTime,
            &[
                t(0, 1, &[a(1, 1)]),
                t(2, 3, &[a(2, 1)]),
                t(4, 5, &[r(3, &[])]),
                t(6, 7, &[r(1, &[1]), r(2, &[])]),
            ],
        ),
    ];
    for (expected, operations) in bad {
        assert_eq!(
            anomaly(check(operations)),
            Some(*expected),
            "{operations:?}"
        );
    }
}

/// The explanation of a cycle states how each transaction depends on the next.
#[test]
fn a_cycle_is_explained() {
    let operations = [
        t(0, 1, &[a(1, 1)]),
        t(2, 3, &[r(9, &[])]),
        t(4, 5, &[r(1, &[])]),
    ];
    let violation = check(&operations).unwrap_err().to_string();
    for part in [
        "a cycle of 2 transactions",
        "append 1 to 1 -> committed",
        "(rw): T1 read 1 without T2's 1",
        "(time): T2 was complete when T1 was invoked",
    ] {
        assert!(violation.contains(part), "{part:?} is not in: {violation}");
    }
    assert!(!violation.contains("T3"), "{violation}");
}

/// A long history is checked in reasonable time and with bounded stack depth.
#[test]
fn long_histories_are_judged() {
    let mut operations = Vec::new();
    let mut lists: BTreeMap<i64, Vec<i64>> = BTreeMap::new();
    for nth in 0..20_000_i64 {
        let key = nth / 40;
        let list = lists.entry(key).or_default();
        let before = r(key, list);
        list.push(nth);
        let start = 2 * u64::try_from(nth).unwrap();
        operations.push(t(start, start + 1, &[before, a(key, nth)]));
    }
    assert_eq!(check(&operations), Ok(()));
    // A late transaction that reads the initial state joins almost all nodes into one component.
    operations[19_990].request.ops.push(r(1, &[]));
    assert_eq!(anomaly(check(&operations)), Some(Anomaly::RealTime));
}
