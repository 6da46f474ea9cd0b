//! Tests of the bank checker on handwritten and random histories.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use proptest::prelude::*;

use super::{Accounts, Operation, Request, Response, check};
use crate::check::Anomaly;
use crate::check::test_histories::{Shape, anomaly, failed, history, ok, unknown};
use crate::history::Outcome;

const ACCOUNTS: Accounts = Accounts {
    count: 3,
    balance: 10,
    overdraft: false,
};

fn transfers(from: i64, to: i64, amount: i64) -> Request {
    Request::Transfer { from, to, amount }
}

fn transfer(start: u64, end: u64, from: i64, to: i64, amount: i64) -> Operation {
    ok(
        start,
        end,
        transfers(from, to, amount),
        Response::Transferred,
    )
}

fn read(start: u64, end: u64, balances: [i64; 3]) -> Operation {
    let balances = (0..).zip(balances).collect();
    ok(start, end, Request::Read, Response::Balances(balances))
}

#[test]
fn valid_histories_pass() {
    let good: &[&[Operation]] = &[
        &[read(0, 1, [10, 10, 10])],
        &[transfer(0, 1, 0, 1, 4), read(2, 3, [6, 14, 10])],
        &[
            transfer(0, 5, 0, 1, 4),
            read(1, 2, [10, 10, 10]),
            read(3, 4, [6, 14, 10]),
        ],
        &[
            unknown(0, transfers(0, 1, 4)),
            read(1, 2, [10, 10, 10]),
            read(3, 4, [6, 14, 10]),
        ],
        &[failed(0, 1, transfers(0, 1, 4)), read(2, 3, [10, 10, 10])],
    ];
    for operations in good {
        assert_eq!(check(ACCOUNTS, operations), Ok(()), "{operations:?}");
    }
}

#[test]
fn anomalies_are_detected() {
    let bad: &[(Anomaly, &[Operation])] = &[
        // Half a transfer.
        (
            Anomaly::WrongTotal,
            &[transfer(0, 3, 0, 1, 4), read(1, 2, [6, 10, 10])],
        ),
        (
            Anomaly::WrongTotal,
            &[transfer(0, 3, 0, 1, 4), read(1, 2, [10, 14, 10])],
        ),
        (
            Anomaly::NegativeBalance,
            &[transfer(0, 1, 0, 1, 14), read(2, 3, [-4, 24, 10])],
        ),
        // A transfer that is lost, or not visible when it must be.
        (
            Anomaly::WrongBalance,
            &[transfer(0, 1, 0, 1, 4), read(2, 3, [10, 10, 10])],
        ),
        // A transfer that was not invoked yet, one that failed, and one that was applied twice.
        (
            Anomaly::WrongBalance,
            &[read(0, 1, [6, 14, 10]), transfer(2, 3, 0, 1, 4)],
        ),
        (
            Anomaly::WrongBalance,
            &[failed(0, 1, transfers(0, 1, 4)), read(2, 3, [6, 14, 10])],
        ),
        (
            Anomaly::WrongBalance,
            &[transfer(0, 1, 0, 1, 4), read(2, 3, [2, 18, 10])],
        ),
    ];
    for (expected, operations) in bad {
        assert_eq!(
            anomaly(check(ACCOUNTS, operations)),
            Some(*expected),
            "{operations:?}"
        );
    }
    let missing = ok(
        0,
        1,
        Request::Read,
        Response::Balances(vec![(0, 10), (1, 20)]),
    );
    assert_eq!(
        anomaly(check(ACCOUNTS, &[missing])),
        Some(Anomaly::Malformed)
    );
}

#[test]
fn an_overdraft_may_be_allowed() {
    let accounts = Accounts {
        overdraft: true,
        ..ACCOUNTS
    };
    let operations = [transfer(0, 1, 0, 1, 14), read(2, 3, [-4, 24, 10])];
    assert_eq!(check(accounts, &operations), Ok(()));
}

fn generate(shape: Shape, count: usize) -> Vec<Operation> {
    let mut rng = fastrand::Rng::with_seed(!shape.seed);
    let mut balances = [ACCOUNTS.balance; 3];
    let mut requests = Vec::new();
    // A transfer never fails for lack of money here, because its amount is reduced instead.
    for _ in 0..count {
        let from = rng.i64(0..3);
        requests.push(match rng.bool() {
            true => transfers(from, (from + rng.i64(1..3)) % 3, rng.i64(1..3)),
            false => Request::Read,
        });
    }
    history(shape, requests, |request, done| {
        if let Request::Transfer { from, to, amount } = request {
            let [from, to] = [*from, *to].map(|account| usize::try_from(account).unwrap());
            // A transfer from an empty account has an amount of 0.
            *amount = balances[from].min(*amount);
            if done {
                balances[from] -= *amount;
                balances[to] += *amount;
            }
            return Response::Transferred;
        }
        Response::Balances((0..).zip(balances).collect())
    })
}

proptest! {
    /// Histories of a correct bank always pass.
    #[test]
    fn histories_of_a_bank_pass(seed: u64, spread in 1..9_u64, failure_percent in 0..30_u64, count in 0..200_usize) {
        let operations = generate(Shape { seed, spread, failure_percent }, count);
        prop_assert_eq!(check(ACCOUNTS, &operations), Ok(()));
    }

    /// A read that shows money from nowhere is detected.
    #[test]
    fn wrong_reads_are_found(seed: u64, spread in 1..6_u64, failure_percent in 0..20_u64, count in 20..100_usize, changed in 0..3_usize) {
        let mut operations = generate(Shape { seed, spread, failure_percent }, count);
        let mut reads = operations.iter_mut().filter_map(|operation| match &mut operation.outcome {
            Outcome::Ok(Response::Balances(balances)) => Some(balances),
            _ => None,
        });
        let Some(balances) = reads.next() else { return Ok(()) };
        balances[changed].1 += 1;
        prop_assert_eq!(anomaly(check(ACCOUNTS, &operations)), Some(Anomaly::WrongTotal));
    }
}
