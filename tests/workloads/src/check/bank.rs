//! The bank checker: transfers between accounts.
//!
//! Every read must show the initial total, because any other total reveals half a transfer. That check alone would miss
//! lost transfers, so each balance must also lie within bounds:
//!
//! ```text
//! lowest  = initial + certain incoming  − possible outgoing
//! highest = initial + possible incoming − certain outgoing
//! ```
//!
//! A transfer is *certain* if it was acknowledged before the read was invoked. It is *possible* if it was invoked
//! before the read completed and has not failed. Both are prefix sums, over completions and invocations respectively.

use std::collections::BTreeMap;
use std::fmt;

use super::{Anomaly, Violation};
use crate::history;

/// A request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Moves an amount from one account to another.
    Transfer {
        /// The source account.
        from: i64,
        /// The destination account, which differs from the source.
        to: i64,
        /// The amount, which is positive.
        amount: i64,
    },
    /// Reads all balances.
    Read,
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The transfer succeeded.
    Transferred,
    /// The accounts and their balances.
    Balances(Vec<(i64, i64)>),
}

/// An operation of this checker.
pub type Operation = history::Operation<Request, Response>;

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Transfer { from, to, amount } => {
                write!(f, "transfer {amount} from {from} to {to}")
            }
            Self::Read => f.write_str("read"),
        }
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Transferred => f.write_str("done"),
            Self::Balances(balances) => {
                let mut total = 0_i64;
                for (account, balance) in balances {
                    write!(f, "{account}:{balance} ")?;
                    total = total.saturating_add(*balance);
                }
                write!(f, "= {total}")
            }
        }
    }
}

/// The initial state of the accounts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Accounts {
    /// The number of accounts, which are numbered from 0.
    pub count: i64,
    /// The initial balance of each account.
    pub balance: i64,
    /// Whether an account may be overdrawn.
    pub overdraft: bool,
}

/// Prefix sums of amounts by history position.
#[derive(Debug, Default)]
struct Sums {
    /// Pairs of a position and the sum up to that position.
    steps: Vec<(u64, i64)>,
}

impl Sums {
    fn of(mut amounts: Vec<(u64, i64)>) -> Self {
        amounts.sort_unstable();
        let mut sum = 0;
        for (_, amount) in &mut amounts {
            sum += *amount;
            *amount = sum;
        }
        Self { steps: amounts }
    }

    /// Returns the sum of the amounts before a position.
    fn before(&self, position: u64) -> i64 {
        let count = self.steps.partition_point(|(at, _)| *at < position);
        let last = count.checked_sub(1).and_then(|last| self.steps.get(last));
        last.map_or(0, |(_, sum)| *sum)
    }
}

/// The transfers of one account in one direction.
#[derive(Debug, Default)]
struct Flow {
    certain: Vec<(u64, i64)>,
    possible: Vec<(u64, i64)>,
}

impl Flow {
    fn add(&mut self, operation: &Operation, amount: i64) {
        if operation.is_failed() {
            return;
        }
        self.possible.push((operation.start(), amount));
        if operation.is_ok() {
            self.certain.push((operation.end(), amount));
        }
    }

    fn sums(self) -> (Sums, Sums) {
        (Sums::of(self.certain), Sums::of(self.possible))
    }
}

/// Checks a history of transfers and reads.
///
/// # Errors
/// Returns the first violation found.
pub fn check(accounts: Accounts, operations: &[Operation]) -> Result<(), Violation> {
    let mut incoming: BTreeMap<i64, Flow> = BTreeMap::new();
    let mut outgoing: BTreeMap<i64, Flow> = BTreeMap::new();
    for operation in operations {
        if let Request::Transfer { from, to, amount } = operation.request {
            outgoing.entry(from).or_default().add(operation, amount);
            incoming.entry(to).or_default().add(operation, amount);
        }
    }
    let flows: BTreeMap<i64, _> = (0..accounts.count)
        .map(|account| {
            let [incoming, outgoing] = [&mut incoming, &mut outgoing]
                .map(|flows| flows.remove(&account).unwrap_or_default().sums());
            (account, (incoming, outgoing))
        })
        .collect();
    for operation in operations {
        let Some(Response::Balances(balances)) = operation.answer() else {
            continue;
        };
        let violation =
            |anomaly, why: String| Err(Violation::new(anomaly, format!("{why}\n  {operation}")));
        if !balances.iter().map(|(account, _)| account).eq(flows.keys()) {
            return violation(
                Anomaly::Malformed,
                format!("these are not the {} accounts, each once", accounts.count),
            );
        }
        let total: i128 = balances
            .iter()
            .map(|(_, balance)| i128::from(*balance))
            .sum();
        let right = i128::from(accounts.count) * i128::from(accounts.balance);
        if total != right {
            return violation(
                Anomaly::WrongTotal,
                format!("all is {total}, and was {right}"),
            );
        }
        for (account, balance) in balances {
            if *balance < 0 && !accounts.overdraft {
                return violation(Anomaly::NegativeBalance, format!("account {account}"));
            }
            let Some(((certain_in, possible_in), (certain_out, possible_out))) = flows.get(account)
            else {
                continue;
            };
            let (start, end) = (operation.start(), operation.end());
            let lowest = accounts.balance + certain_in.before(start) - possible_out.before(end);
            let highest = accounts.balance + possible_in.before(end) - certain_out.before(start);
            if !(lowest..=highest).contains(balance) {
                return violation(
                    Anomaly::WrongBalance,
                    format!(
                        "account {account} has {balance}; what was transferred allows {lowest} to {highest}"
                    ),
                );
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
