//! Synthetic histories, each of which must produce exactly its own findings.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use fastrand::Rng;
use ferrolite_workloads::{FINISH, History};

use super::*;
use crate::clients::{CLIENTS, named};
use crate::load::Values;
use crate::workload::{Call, Workload};

type Report = Outcome<Values>;

const INITIAL: &str = "10 10 10 10 10";
const TRANSFERRED: &str = "7 13 10 10 10";
const TRANSFER: Step = Step::Transfer {
    from: 0,
    to: 1,
    amount: 3,
    receipt: Append { key: 0, element: 1 },
};

fn append(key: i64, element: i64) -> Step {
    Step::Append(Append { key, element })
}

fn read(key: i64) -> Step {
    Step::Read { key }
}

fn ok(values: &[&str]) -> Report {
    Outcome::Ok(Values(
        values.iter().map(|value| (*value).to_owned()).collect(),
    ))
}

fn failed() -> Report {
    Outcome::Failed("database is locked".to_owned())
}

fn unknown() -> Report {
    Outcome::Unknown("leadership lost".to_owned())
}

fn call(method: Method, steps: &[Step]) -> Call {
    Call {
        client: named("go-dqlite").unwrap(),
        method,
        steps: steps.to_vec(),
        cancel: None,
    }
}

fn transaction(steps: &[Step]) -> Call {
    call(Method::Transaction, steps)
}

/// Records calls that all overlap.
fn record(history: &History<Call, Values>, client: u64, calls: &[(Call, Report)]) {
    let invoke = |(call, _): &(Call, Report)| history.invoke(client, call.clone(), Duration::ZERO);
    let invocations: Vec<_> = calls.iter().map(invoke).collect();
    for (invocation, (call, report)) in invocations.into_iter().zip(calls) {
        history.complete(invocation, call.clone(), report.clone(), Duration::ZERO);
    }
}

#[derive(Debug, Default, PartialEq)]
struct Findings {
    outcomes: Vec<Anomaly>,
    lists: Option<Anomaly>,
    balances: Option<Anomaly>,
}

/// Checks consecutive groups of concurrent calls, which leave lists 0 and 1 and the accounts in the state `last`.
fn check(groups: &[&[(Call, Report)]], last: [&str; 3]) -> Findings {
    let history = History::default();
    for group in groups {
        record(&history, 0, group);
    }
    record(
        &history,
        FINISH,
        &[(transaction(&[read(0), read(1), Step::Balances]), ok(&last))],
    );
    history.with(|operations| {
        let checker = Checker::new(operations).unwrap();
        assert!(
            checker.outcomes(named("rust").unwrap()).is_empty(),
            "another client is blamed"
        );
        Findings {
            outcomes: checker
                .outcomes(named("go-dqlite").unwrap())
                .into_keys()
                .collect(),
            lists: checker.lists().err().map(|violation| violation.anomaly),
            balances: checker.balances().err().map(|violation| violation.anomaly),
        }
    })
}

#[test]
fn true_reports_pass() {
    let write = transaction(&[TRANSFER, append(1, 2)]);
    let (applied, absent) = (["1", "2", TRANSFERRED], ["", "", INITIAL]);
    for (report, last) in [
        (ok(&[]), applied),
        (unknown(), applied),
        (unknown(), absent),
        (failed(), absent),
    ] {
        assert_eq!(
            check(&[&[(write.clone(), report)]], last),
            Findings::default()
        );
    }
}

#[test]
fn an_unknown_write_may_take_effect_after_later_reads() {
    let reads = transaction(&[Step::Balances, read(0)]);
    let groups: &[&[_]] = &[
        &[(transaction(&[TRANSFER]), unknown())],
        &[(reads, ok(&[INITIAL, ""]))],
    ];
    assert_eq!(check(groups, ["1", "", TRANSFERRED]), Findings::default());
}

#[test]
fn untrue_reports_are_found() {
    let write = transaction(&[append(0, 1), append(1, 2)]);
    for (report, [first, second], expected) in [
        (ok(&[]), ["", ""], &[Anomaly::Lost][..]),
        (ok(&[]), ["1", ""], &[Anomaly::Lost, Anomaly::PartialWrite]),
        (ok(&[]), ["2", "1"], &[Anomaly::Lost]),
        (ok(&[]), ["1 1", "2 2"], &[Anomaly::Duplicate]),
        (unknown(), ["1 1", "2 2"], &[Anomaly::Duplicate]),
        (unknown(), ["", "2"], &[Anomaly::PartialWrite]),
        (failed(), ["1", "2"], &[Anomaly::AbortedRead]),
        (
            failed(),
            ["", "2"],
            &[Anomaly::AbortedRead, Anomaly::PartialWrite],
        ),
    ] {
        let findings = check(&[&[(write.clone(), report)]], [first, second, INITIAL]);
        assert_eq!(findings.outcomes, expected, "{first:?} and {second:?}");
        assert!(findings.lists.is_some(), "{first:?} and {second:?}");
    }
}

#[test]
fn a_sequence_is_not_atomic() {
    let sequence = call(Method::Sequence, &[append(0, 1), append(0, 2)]);
    let interleaved = [
        (sequence.clone(), ok(&[])),
        (transaction(&[append(0, 3)]), ok(&[])),
    ];
    assert_eq!(
        check(&[&interleaved], ["1 3 2", "", INITIAL]),
        Findings::default()
    );

    let ending = |report, list| check(&[&[(sequence.clone(), report)]], [list, "", INITIAL]);
    assert_eq!(ending(unknown(), "1"), Findings::default());
    assert_eq!(ending(unknown(), "2").outcomes, [Anomaly::PartialWrite]);
    assert_eq!(ending(failed(), "1").outcomes, [Anomaly::AbortedRead]);
    assert_eq!(ending(ok(&[]), "1").outcomes, [Anomaly::Lost]);
}

#[test]
fn a_successful_read_needs_a_result() {
    for values in [&[][..], &["None"], &["", ""]] {
        let findings = check(
            &[&[(transaction(&[read(0)]), ok(values))]],
            ["", "", INITIAL],
        );
        assert_eq!(findings.outcomes, [Anomaly::Malformed], "{values:?}");
    }
}

#[test]
fn wrong_orders_are_found() {
    let write = |key, element| (transaction(&[append(key, element)]), ok(&[]));
    let reads = |list| (transaction(&[read(0)]), ok(&[list]));
    let only = |anomaly| Findings {
        lists: Some(anomaly),
        ..Findings::default()
    };

    let swapped = [write(0, 1), write(0, 2), reads("2 1")];
    assert_eq!(
        check(&[&swapped], ["1 2", "", INITIAL]),
        only(Anomaly::IncompatibleOrders)
    );

    let skew = [
        (transaction(&[read(1), append(0, 1)]), ok(&[""])),
        (transaction(&[read(0), append(1, 2)]), ok(&[""])),
    ];
    assert_eq!(
        check(&[&skew], ["1", "2", INITIAL]),
        only(Anomaly::Antidependency)
    );

    // The read may miss the write only if they overlap.
    let last = ["1", "", INITIAL];
    assert_eq!(
        check(&[&[write(0, 1), reads("")]], last),
        Findings::default()
    );
    assert_eq!(
        check(&[&[write(0, 1)], &[reads("")]], last),
        only(Anomaly::RealTime)
    );

    // A write that is visible for a while, and then rolled back.
    let dirty = [(transaction(&[append(0, 1)]), failed()), reads("1")];
    assert_eq!(
        check(&[&dirty], ["", "", INITIAL]),
        only(Anomaly::AbortedRead)
    );
}

#[test]
fn wrong_balances_are_found() {
    let only = |anomaly| Findings {
        balances: Some(anomaly),
        ..Findings::default()
    };
    let transfer = [(transaction(&[TRANSFER]), unknown())];
    for (receipts, balances, anomaly) in [
        ("1", "10 13 10 10 10", Anomaly::WrongTotal),
        ("1", INITIAL, Anomaly::WrongBalance),
        ("1", "4 16 10 10 10", Anomaly::WrongBalance),
        ("", TRANSFERRED, Anomaly::WrongBalance),
    ] {
        assert_eq!(check(&[&transfer], [receipts, "", balances]), only(anomaly));
    }
    let halfway = [(transaction(&[Step::Balances]), ok(&["10 13 10 10 10"]))];
    assert_eq!(
        check(&[&transfer, &halfway], ["1", "", TRANSFERRED]),
        only(Anomaly::WrongTotal)
    );
}

#[test]
fn a_history_needs_a_final_read() {
    let history = History::default();
    record(&history, 0, &[(transaction(&[read(0)]), ok(&[""]))]);
    assert!(history.with(|operations| Checker::new(operations).is_err()));
    record(&history, FINISH, &[(transaction(&[read(0)]), failed())]);
    assert!(history.with(|operations| Checker::new(operations).is_err()));
}

#[test]
fn progress_requires_acknowledged_calls_of_every_kind() {
    for client in CLIENTS.iter() {
        let missing = |report: &dyn Fn(&Call) -> Report| {
            let (history, workload, mut rng) =
                (History::default(), Workload::default(), Rng::with_seed(1));
            for _ in 0..1000 {
                let call = workload.call(client, &mut rng);
                record(&history, 0, &[(call.clone(), report(&call))]);
            }
            history.with(|operations| missing_progress(client, operations))
        };
        let usual = |call: &Call| match call.cancel {
            Some(_) => Outcome::Unknown("cancelled".to_owned()),
            None if call.steps.contains(&Step::Violation) => failed(),
            None => ok(&[]),
        };
        assert_eq!(missing(&usual), [""; 0]);
        let without_statements = |call: &Call| match call.method {
            Method::Statement => unknown(),
            _ => usual(call),
        };
        assert!(missing(&without_statements).contains(&"Statement".to_owned()));
        assert!(missing(&|_| unknown()).len() > client.methods.len());
    }
}
