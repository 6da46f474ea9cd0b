//! Tests on random histories that are generated from serial executions.

use proptest::prelude::*;
use std::collections::BTreeMap;

use super::{a, of};
use crate::check::serializable::{Committed, MicroOp, Operation, Transaction, check};
use crate::check::test_histories::{
    OracleOperation, Shape, at_last, history, is_explained, ok, unknown,
};
use crate::history::Outcome;

/// All lists.
type State = BTreeMap<i64, Vec<i64>>;

/// Runs a transaction and fills in the results of its reads.
fn run(state: &mut State, transaction: &mut Transaction) {
    for op in &mut transaction.ops {
        match op {
            MicroOp::Append { key, element } => state.entry(*key).or_default().push(*element),
            MicroOp::Read { key, list } => {
                *list = Some(state.get(key).cloned().unwrap_or_default())
            }
        }
    }
}

fn generate(shape: Shape, count: usize, keys: i64) -> Vec<Operation> {
    let mut rng = fastrand::Rng::with_seed(!shape.seed);
    let mut next = 0;
    let mut requests = Vec::new();
    for _ in 0..count {
        let steps = (0..rng.u8(1..4)).map(|_| {
            let key = rng.i64(0..keys);
            next += 1;
            match rng.bool() {
                true => a(key, next),
                false => MicroOp::Read { key, list: None },
            }
        });
        requests.push(of(&steps.collect::<Vec<_>>()));
    }
    let mut state = State::new();
    let mut operations = history(shape, requests, |request, done| {
        let mut after = state.clone();
        run(&mut after, request);
        if done {
            state = after;
        }
        Committed
    });
    let end = operations
        .iter()
        .filter_map(|operation| operation.completed)
        .map(|end| end.position)
        .max();
    let end = end.unwrap_or(0) + u64::try_from(2 * count).unwrap();
    let all: Vec<MicroOp> = (0..keys)
        .map(|key| MicroOp::Read { key, list: None })
        .collect();
    let mut last = of(&all);
    run(&mut state.clone(), &mut last);
    operations.push(at_last(ok(end, end + 1, last, Committed)));
    operations
}

/// Returns the states that a transaction can produce, or none if its reads do not match.
fn step(state: &State, operation: &&Operation) -> Vec<State> {
    let mut after = state.clone();
    let mut again = operation.request.clone();
    run(&mut after, &mut again);
    let mut fits = operation.request.ops.iter().zip(&again.ops);
    let fits =
        fits.all(|(seen, is)| seen == is || matches!(seen, MicroOp::Read { list: None, .. }));
    match (fits, &operation.outcome) {
        (false, _) => Vec::new(),
        (true, Outcome::Ok(_)) => vec![after],
        (true, Outcome::Failed(_)) => vec![state.clone()],
        (true, Outcome::Unknown(_)) => vec![after, state.clone()],
    }
}

/// Returns whether any order explains the history, by brute force.
fn oracle(operations: &[Operation]) -> bool {
    let candidates: Vec<OracleOperation<&Operation>> = operations
        .iter()
        .map(|operation| OracleOperation {
            start: operation.start(),
            end: operation.end(),
            must: true,
            what: operation,
        })
        .collect();
    is_explained(&candidates.iter().collect::<Vec<_>>(), &State::new(), &step)
}

/// Modifies the result of a read.
fn change(operations: &mut [Operation], rng: &mut fastrand::Rng) {
    let changed = rng.usize(0..operations.len());
    let mut reads: Vec<&mut Vec<i64>> = operations[changed]
        .request
        .ops
        .iter_mut()
        .filter_map(|op| match op {
            MicroOp::Read { list, .. } => list.as_mut(),
            MicroOp::Append { .. } => None,
        })
        .collect();
    let Some(list) = rng.choice(reads.iter_mut()) else {
        return;
    };
    match rng.u8(0..4) {
        0 | 1 => drop(list.pop()),
        2 if list.len() > 1 => {
            let place = rng.usize(1..list.len());
            list.swap(place - 1, place);
        }
        _ => list.clear(),
    }
}

/// Returns the part of a history that is known at `position`.
fn until(operations: &[Operation], position: u64) -> Vec<Operation> {
    let begun = operations
        .iter()
        .filter(|operation| operation.start() < position);
    let known = begun.map(|operation| {
        if operation.end() < position {
            return operation.clone();
        }
        let mut request = operation.request.clone();
        for op in &mut request.ops {
            if let MicroOp::Read { list, .. } = op {
                *list = None;
            }
        }
        unknown(operation.start(), request)
    });
    known.collect()
}

proptest! {
    /// Serial executions always pass.
    #[test]
    fn serial_histories_pass(seed: u64, spread in 1..9_u64, failure_percent in 0..30_u64, count in 0..120_usize, keys in 1..5_i64) {
        let operations = generate(Shape { seed, spread, failure_percent }, count, keys);
        prop_assert_eq!(check(&operations), Ok(()));
        // So do their prefixes.
        for cut in [count, 2 * count - count / 2] {
            let known = until(&operations, u64::try_from(cut).unwrap());
            prop_assert_eq!(check(&known), Ok(()));
        }
    }

    /// On histories with modified reads, the checker agrees with the brute-force oracle.
    #[test]
    fn agrees_with_the_oracle(seed: u64, spread in 1..6_u64, failure_percent in 0..30_u64, count in 1..7_usize, keys in 1..4_i64) {
        let mut operations = generate(Shape { seed, spread, failure_percent }, count, keys);
        let mut rng = fastrand::Rng::with_seed(seed);
        for _ in 0..rng.u8(1..3) {
            change(&mut operations, &mut rng);
        }
        prop_assert_eq!(check(&operations).is_ok(), oracle(&operations), "{:?}", operations);
    }

    /// A lost acknowledged append is detected.
    #[test]
    fn losses_are_found(seed: u64, spread in 1..6_u64, failure_percent in 0..20_u64, count in 10..60_usize) {
        let mut operations = generate(Shape { seed, spread, failure_percent }, count, 3);
        let lost = operations.iter().find_map(|operation| {
            let ops = operation.request.ops.iter().filter(|_| operation.is_ok());
            ops.rev().find_map(|op| match op {
                MicroOp::Append { key, element } => Some((*key, *element)),
                MicroOp::Read { .. } => None,
            })
        });
        let Some((lost_key, lost)) = lost else { return Ok(()) };
        for operation in &mut operations {
            for op in &mut operation.request.ops {
                if let MicroOp::Read { key, list: Some(list) } = op && *key == lost_key {
                    list.retain(|element| *element != lost);
                }
            }
        }
        prop_assert!(check(&operations).is_err());
    }
}
