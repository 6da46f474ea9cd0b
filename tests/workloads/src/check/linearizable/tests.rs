//! Tests of the linearizability checker on handwritten and random histories.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use proptest::prelude::*;

use super::{MAX_STEPS, Operation, Request, Response, check};
use crate::check::Anomaly;
use crate::check::test_histories::{
    OracleOperation, Shape, anomaly, failed, history, is_explained, ok, unknown,
};
use crate::history::Outcome;

const KEY: i64 = 3;

fn read(start: u64, end: u64, value: impl Into<Option<i64>>) -> Operation {
    ok(
        start,
        end,
        Request::Read { key: KEY },
        Response::Value(value.into()),
    )
}

fn writes(value: i64) -> Request {
    Request::Write { key: KEY, value }
}

fn write(start: u64, end: u64, value: i64) -> Operation {
    ok(start, end, writes(value), Response::Written)
}

fn swaps(old: i64, new: i64) -> Request {
    Request::Swap { key: KEY, old, new }
}

fn swap(start: u64, end: u64, old: i64, new: i64, swapped: bool) -> Operation {
    ok(start, end, swaps(old, new), Response::Swapped(swapped))
}

fn verdict(operations: &[Operation]) -> Option<Anomaly> {
    anomaly(check(operations, MAX_STEPS))
}

#[test]
fn valid_histories_pass() {
    let good: &[&[Operation]] = &[
        &[],
        &[read(0, 1, None), write(2, 3, 1), read(4, 5, 1)],
        // A read during a write may or may not see it.
        &[write(0, 1, 1), write(2, 7, 2), read(3, 4, 1), read(5, 6, 2)],
        // Two concurrent writes, in either order.
        &[write(0, 3, 1), write(1, 2, 2), read(4, 5, 1)],
        &[write(0, 3, 1), write(1, 2, 2), read(4, 5, 2)],
        // A failed swap has seen another value, or none.
        &[
            swap(0, 1, 1, 2, false),
            write(2, 3, 1),
            swap(4, 5, 1, 2, true),
            read(6, 7, 2),
        ],
        &[
            write(0, 1, 1),
            swap(2, 5, 1, 2, true),
            swap(3, 4, 1, 2, false),
            read(6, 7, 2),
        ],
        // An operation with an unknown outcome may take effect late, or never.
        &[
            write(0, 1, 1),
            unknown(2, writes(2)),
            read(3, 4, 1),
            read(5, 6, 2),
        ],
        &[
            write(0, 1, 1),
            unknown(2, writes(2)),
            read(3, 4, 1),
            read(5, 6, 1),
        ],
        &[
            write(0, 1, 1),
            unknown(2, swaps(1, 2)),
            read(3, 4, 1),
            read(5, 6, 2),
        ],
        &[write(0, 1, 1), unknown(2, swaps(5, 2)), read(3, 4, 1)],
        &[unknown(0, Request::Read { key: KEY }), write(1, 2, 1)],
        // A failed write is not visible.
        &[write(0, 1, 1), failed(2, 3, writes(2)), read(4, 5, 1)],
        // Reads that see a value between two others.
        &[
            write(0, 9, 1),
            write(1, 8, 2),
            read(2, 7, 1),
            read(3, 6, 2),
            read(4, 5, 1),
        ],
    ];
    for operations in good {
        assert_eq!(verdict(operations), None, "{operations:?}");
    }
}

#[test]
fn anomalies_are_detected() {
    let bad: &[&[Operation]] = &[
        // A value that was never written.
        &[read(0, 1, 7)],
        &[write(0, 1, 1), read(2, 3, None)],
        // Stale.
        &[write(0, 1, 1), write(2, 3, 2), read(4, 5, 1)],
        // Lost.
        &[write(0, 1, 1), read(2, 3, 1), write(4, 5, 2), read(6, 7, 1)],
        // An old value reappears.
        &[write(0, 1, 1), write(2, 9, 2), read(3, 4, 2), read(5, 6, 1)],
        // A value from the future.
        &[read(0, 1, 1), write(2, 3, 1)],
        // A failed write that took effect.
        &[write(0, 1, 1), failed(2, 3, writes(2)), read(4, 5, 2)],
        // Swaps that matched a wrong value, or missed the right one.
        &[write(0, 1, 1), swap(2, 3, 2, 3, true)],
        &[write(0, 1, 1), swap(2, 3, 1, 3, false)],
        // Only one of them can succeed.
        &[
            write(0, 1, 1),
            swap(2, 5, 1, 2, true),
            swap(3, 4, 1, 3, true),
        ],
        // An operation with an unknown outcome takes effect at most once.
        &[
            write(0, 1, 1),
            unknown(2, writes(2)),
            read(3, 4, 2),
            write(5, 6, 1),
            read(7, 8, 2),
        ],
        // It does not take effect before it is invoked.
        &[write(0, 1, 1), read(2, 3, 2), unknown(4, writes(2))],
        &[write(0, 1, 1), unknown(2, swaps(5, 2)), read(3, 4, 2)],
    ];
    for operations in bad {
        assert_eq!(
            verdict(operations),
            Some(Anomaly::NotLinearizable),
            "{operations:?}"
        );
    }
}

#[test]
fn registers_are_independent() {
    let other = |start, end, value| {
        let request = Request::Read { key: KEY + 1 };
        ok(start, end, request, Response::Value(value))
    };
    assert_eq!(verdict(&[write(0, 1, 1), other(2, 3, None)]), None);
    assert!(verdict(&[write(0, 1, 1), other(2, 3, Some(1))]).is_some());
}

#[test]
fn an_explanation_names_the_culprit() {
    let violation = check(&[write(0, 1, 1), write(2, 3, 2), read(4, 5, 1)], MAX_STEPS).unwrap_err();
    for part in ["read 3 -> 1", "the register is 2 until then"] {
        assert!(
            violation.explanation.contains(part),
            "{part:?} is not in: {violation}"
        );
    }
}

/// A search that exceeds its step limit does not pass.
#[test]
fn a_search_that_is_given_up_decides_nothing() {
    let operations = [
        write(0, 9, 1),
        write(1, 8, 2),
        write(2, 7, 3),
        read(3, 6, 2),
    ];
    assert_eq!(verdict(&operations), None);
    assert_eq!(anomaly(check(&operations, 1)), Some(Anomaly::Undecided));
}

/// Many operations with unknown outcomes do not make the search slow.
#[test]
fn equal_unknown_operations_are_cheap() {
    let mut operations = vec![write(0, 1, 0)];
    operations
        .extend((2..202).map(|start| unknown(start, writes(i64::try_from(start % 5).unwrap()))));
    operations.extend((0..200).map(|nth| {
        let start = 300 + 2 * nth;
        read(start, start + 1, i64::try_from(nth / 40).unwrap())
    }));
    assert_eq!(anomaly(check(&operations, 10_000)), None);
}

fn requests(rng: &mut fastrand::Rng, count: usize, values: i64) -> Vec<Request> {
    let request = |rng: &mut fastrand::Rng| match rng.u8(0..4) {
        0 | 1 => Request::Read { key: KEY },
        2 => writes(rng.i64(0..values)),
        _ => swaps(rng.i64(0..values), rng.i64(0..values)),
    };
    (0..count).map(|_| request(rng)).collect()
}

/// Applies a request to a sequential register.
fn apply(state: &mut Option<i64>, request: &Request, done: bool) -> Response {
    let before = *state;
    let (after, answer) = match request {
        Request::Read { .. } => (before, Response::Value(before)),
        Request::Write { value, .. } => (Some(*value), Response::Written),
        Request::Swap { old, new, .. } => match before == Some(*old) {
            true => (Some(*new), Response::Swapped(true)),
            false => (before, Response::Swapped(false)),
        },
    };
    if done {
        *state = after;
    }
    answer
}

fn generate(shape: Shape, count: usize, values: i64) -> Vec<Operation> {
    let mut rng = fastrand::Rng::with_seed(!shape.seed);
    let mut state = None;
    let requests = requests(&mut rng, count, values);
    history(shape, requests, |request, done| {
        apply(&mut state, request, done)
    })
}

/// Returns whether any order explains the history, by brute force.
fn oracle(operations: &[Operation]) -> bool {
    let considered = operations.iter().filter(|operation| !operation.is_failed());
    let candidates: Vec<OracleOperation<&Operation>> = considered
        .map(|operation| OracleOperation {
            start: operation.start(),
            end: operation.end(),
            must: operation.is_ok(),
            what: operation,
        })
        .collect();
    is_explained(
        &candidates.iter().collect::<Vec<_>>(),
        &None,
        &|state, operation| {
            let mut after = *state;
            let answer = apply(&mut after, &operation.request, true);
            let fits = operation.answer().is_none_or(|seen| *seen == answer);
            fits.then_some(after).into_iter().collect()
        },
    )
}

proptest! {
    /// Histories of a correct register always pass.
    #[test]
    fn histories_of_a_register_pass(seed: u64, spread in 1..9_u64, failure_percent in 0..30_u64, count in 0..200_usize, values in 1..7_i64) {
        let operations = generate(Shape { seed, spread, failure_percent }, count, values);
        prop_assert_eq!(check(&operations, MAX_STEPS), Ok(()));
    }

    /// On histories with modified responses, the checker agrees with the brute-force oracle.
    #[test]
    fn agrees_with_the_oracle(seed: u64, spread in 1..6_u64, failure_percent in 0..30_u64, count in 1..8_usize) {
        let mut operations = generate(Shape { seed, spread, failure_percent }, count, 3);
        let mut rng = fastrand::Rng::with_seed(seed);
        for _ in 0..rng.u8(1..3) {
            let changed = rng.usize(0..operations.len());
            match &mut operations[changed].outcome {
                Outcome::Ok(Response::Value(value)) => *value = Some(rng.i64(0..3)),
                Outcome::Ok(Response::Swapped(swapped)) => *swapped = !*swapped,
                _ => {}
            }
        }
        prop_assert_eq!(check(&operations, MAX_STEPS).is_ok(), oracle(&operations), "{:?}", operations);
    }

    /// A read of an overwritten value is detected in any history.
    #[test]
    fn stale_reads_are_found(seed: u64, spread in 1..6_u64, failure_percent in 0..20_u64, count in 30..120_usize) {
        let shape = Shape { seed, spread, failure_percent };
        let mut value = 0;
        let mut rng = fastrand::Rng::with_seed(!seed);
        // Every value is written once.
        let requests = (0..count).map(|_| {
            value += 1;
            if rng.bool() { Request::Read { key: KEY } } else { writes(value) }
        });
        let mut state = None;
        let mut operations = history(shape, requests.collect(), |request, done| apply(&mut state, request, done));
        prop_assert_eq!(check(&operations, MAX_STEPS), Ok(()));
        let written = |operation: &Operation| match operation.request {
            Request::Write { value, .. } if operation.is_ok() => Some(value),
            _ => None,
        };
        let stale = operations.iter().find_map(|first| {
            let value = written(first)?;
            let second = operations.iter().find(|second| written(second).is_some() && first.end() < second.start())?;
            let read = operations.iter().position(|read| {
                matches!(read.answer(), Some(Response::Value(_))) && second.end() < read.start()
            })?;
            Some((read, value))
        });
        if let Some((read, value)) = stale {
            operations[read].outcome = Outcome::Ok(Response::Value(Some(value)));
            prop_assert_eq!(verdict(&operations), Some(Anomaly::NotLinearizable));
        }
    }
}
