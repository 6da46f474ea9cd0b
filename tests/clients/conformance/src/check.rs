//! The checks of a history, whose last operation reads all lists and accounts in one transaction.
//!
//! [`outcomes`] compares each report with that final state, so it can count wrong reports and name their clients. The
//! checkers of `ferrolite-workloads` then judge the reads and the order of the transactions.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use ferrolite_workloads::check::bank;
use ferrolite_workloads::check::serializable::{self, Committed, MicroOp, Transaction};
use ferrolite_workloads::{Anomaly, Outcome, Violation};

use crate::clients::{Client, Trait};
use crate::load::Operation;
use crate::protocol::Method;
use crate::workload::{ACCOUNTS, Append, Step};

/// The fewest acknowledged calls of each kind that make a client's history meaningful.
const MIN_CALLS: usize = 3;

/// A history and its final state.
#[derive(Debug)]
pub(crate) struct Checker<'h> {
    operations: &'h [Operation],
    last: &'h Operation,
    /// How often each element is in the final lists.
    stored: BTreeMap<Append, usize>,
}

impl<'h> Checker<'h> {
    pub(crate) fn new(operations: &'h [Operation]) -> Result<Self, &'static str> {
        let last = operations.last().filter(|last| last.is_final());
        let last = last.ok_or("the history has no final read")?;
        let mut stored = BTreeMap::new();
        for (step, elements) in reads(last).ok_or("the final read has no valid result")? {
            if let Step::Read { key } = step {
                for element in elements {
                    *stored.entry(Append { key, element }).or_default() += 1;
                }
            }
        }
        Ok(Self {
            operations,
            last,
            stored,
        })
    }

    /// Returns the calls of a client whose reports are untrue.
    pub(crate) fn outcomes(&self, client: Client) -> BTreeMap<Anomaly, Vec<&'h Operation>> {
        let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for call in calls_of(client, self.operations) {
            let copies = call
                .request
                .appends()
                .map(|append| self.stored.get(&append).copied().unwrap_or(0));
            let copies: Vec<usize> = copies.collect();
            let (any_stored, any_missing) =
                (copies.iter().any(|count| *count > 0), copies.contains(&0));
            // A sequence may stop after any statement, but must not skip one.
            let is_partial = match call.request.method {
                Method::Sequence => !copies.is_sorted_by_key(|count| *count == 0),
                _ => any_stored && any_missing,
            };
            for (anomaly, applies) in [
                (Anomaly::Lost, call.is_ok() && any_missing),
                (Anomaly::AbortedRead, call.is_failed() && any_stored),
                (Anomaly::Duplicate, copies.iter().any(|count| *count > 1)),
                (Anomaly::PartialWrite, is_partial),
                (Anomaly::Malformed, call.is_ok() && reads(call).is_none()),
            ] {
                if applies {
                    found.entry(anomaly).or_default().push(call);
                }
            }
        }
        found
    }

    /// Checks that the transactions on lists are strictly serializable.
    pub(crate) fn lists(&self) -> Result<(), Violation> {
        let mut transactions = Vec::new();
        for call in self.operations {
            let mut results = reads(call)
                .unwrap_or_default()
                .into_iter()
                .map(|(_, list)| list);
            let ops = call.request.steps.iter().filter_map(|step| {
                let list = step.is_read().then(|| results.next()).flatten();
                match (*step, step.append()) {
                    (Step::Read { key }, _) => Some(MicroOp::Read { key, list }),
                    (_, Some(Append { key, element })) => Some(MicroOp::Append { key, element }),
                    _ => None,
                }
            });
            let transaction = |ops| convert(call, Transaction { ops }, Committed);
            match call.request.method {
                Method::Sequence => transactions.extend(ops.map(|op| transaction(vec![op]))),
                _ => transactions.push(transaction(ops.collect())),
            }
        }
        serializable::check(&transactions)
    }

    /// Checks that every read shows the initial total, and that the final balances are exactly the result of the
    /// transfers whose receipts are stored.
    pub(crate) fn balances(&self) -> Result<(), Violation> {
        let mut operations = Vec::new();
        for call in self.operations {
            for (step, balances) in reads(call).unwrap_or_default() {
                if step == Step::Balances {
                    let response = bank::Response::Balances((0..).zip(balances).collect());
                    operations.push(convert(call, bank::Request::Read, response));
                }
            }
            for step in &call.request.steps {
                let Step::Transfer {
                    from,
                    to,
                    amount,
                    receipt,
                } = *step
                else {
                    continue;
                };
                if self.stored.contains_key(&receipt) {
                    let request = bank::Request::Transfer { from, to, amount };
                    let mut transfer = convert(call, request, bank::Response::Transferred);
                    if !call.is_ok() {
                        // It was committed at the latest when the final read began.
                        let mut moment = self.last.invoked;
                        moment.position -= 1;
                        transfer.completed = Some(moment);
                        transfer.outcome = Outcome::Ok(bank::Response::Transferred);
                    }
                    operations.push(transfer);
                }
            }
        }
        bank::check(ACCOUNTS, &operations)
    }
}

/// Returns the kinds of calls of which a client has completed too few for its history to be meaningful.
pub(crate) fn missing_progress(client: Client, operations: &[Operation]) -> Vec<String> {
    let mut missing = Vec::new();
    let mut require = |what: &str, counts: &dyn Fn(&Operation) -> bool| {
        let mut calls = calls_of(client, operations).filter(|call| counts(call));
        if calls.nth(MIN_CALLS - 1).is_none() {
            missing.push(what.to_owned());
        }
    };
    for method in &client.methods {
        require(&format!("{method:?}"), &|call| {
            call.is_ok() && call.request.method == *method
        });
    }
    let has = |call: &Operation, step: fn(&Step) -> bool| {
        call.is_ok() && call.request.steps.iter().any(step)
    };
    require("appends", &|call| {
        has(call, |step| matches!(step, Step::Append(_)))
    });
    require("reads", &|call| {
        has(call, |step| matches!(step, Step::Read { .. }))
    });
    require("transfers", &|call| {
        has(call, |step| matches!(step, Step::Transfer { .. }))
    });
    require("balances", &|call| {
        has(call, |step| *step == Step::Balances)
    });
    require("failed writes", &|call| {
        call.is_failed() && call.request.writes()
    });
    if client.has(Trait::Cancels) {
        require(
            "cancelled calls",
            &|call| matches!(&call.outcome, Outcome::Failed(why) | Outcome::Unknown(why) if why.starts_with("cancelled")),
        );
    }
    missing
}

pub(crate) fn calls_of(
    client: Client,
    operations: &[Operation],
) -> impl Iterator<Item = &Operation> {
    let calls = operations.iter().filter(|call| !call.is_final());
    calls.filter(move |call| call.request.client == client)
}

/// Returns each read of an acknowledged call with its result, or `None` if a result is missing or invalid.
fn reads(call: &Operation) -> Option<Vec<(Step, Vec<i64>)>> {
    let steps = call
        .request
        .steps
        .iter()
        .copied()
        .filter(|step| step.is_read());
    let values = &call.answer()?.0;
    let parse = |value: &String| {
        value
            .split_whitespace()
            .map(|number| number.parse().ok())
            .collect()
    };
    let lists: Vec<Vec<i64>> = values.iter().map(parse).collect::<Option<_>>()?;
    (steps.clone().count() == lists.len()).then(|| steps.zip(lists).collect())
}

/// Returns an operation of another checker, with the times and the outcome of `call`.
fn convert<Q, A>(
    call: &Operation,
    request: Q,
    response: A,
) -> ferrolite_workloads::Operation<Q, A> {
    ferrolite_workloads::Operation {
        client: call.client,
        request,
        outcome: match &call.outcome {
            Outcome::Ok(_) => Outcome::Ok(response),
            Outcome::Failed(why) => Outcome::Failed(why.clone()),
            Outcome::Unknown(why) => Outcome::Unknown(why.clone()),
        },
        invoked: call.invoked,
        completed: call.completed,
    }
}
