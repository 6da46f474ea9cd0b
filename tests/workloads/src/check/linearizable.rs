//! The linearizability checker for registers. A history is linearizable if each operation can be placed at one point
//! between its invocation and its completion, such that every response matches that of a sequential register.
//!
//! # The search
//!
//! Registers are independent, so each is checked separately (locality, in Herlihy and Wing's terms). The search is that
//! of Wing and Gong, as improved by Lowe ("Testing for linearizability", 2017). It walks through the events and tracks
//! the register's value and which pending operations have taken effect. No decision is needed until an operation
//! completes that has not taken effect. That operation is then linearized *just in time*, directly or after other
//! pending operations. Memoization of the visited states (event, value, linearized operations) prevents repeated work.
//!
//! Four rules prune the search without losing any valid order:
//!
//! - An operation that only observes the current value is linearized immediately, because it affects no other
//!   operation.
//! - Of equivalent pending operations, the one that completes first is linearized first. In any other valid order, the
//!   two can be swapped.
//! - An operation with an unknown outcome is linearized only if a pending operation observes or swaps its value.
//!   Otherwise it would be overwritten unseen, and can be omitted.
//! - An operation with an unknown outcome need never take effect. It stays pending until the end and is tried like any
//!   other. An unknown compare-and-set that found another value is equivalent to one that never arrived.
//!
//! The worst case is exponential in the number of concurrent operations, so the number of steps is limited. Beyond that
//! limit, the history is [undecided](Anomaly::Undecided).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::{Anomaly, Violation, lines};
use crate::history;

/// The default limit on the search steps for one register.
pub const MAX_STEPS: u64 = 1_000_000;

/// The number of operations shown before the one that cannot be linearized.
const SHOWN: usize = 24;

/// A request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Reads a register.
    Read {
        /// The register.
        key: i64,
    },
    /// Writes a register.
    Write {
        /// The register.
        key: i64,
        /// The new value.
        value: i64,
    },
    /// Compares and sets a register.
    Swap {
        /// The register.
        key: i64,
        /// The expected value.
        old: i64,
        /// The new value.
        new: i64,
    },
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The value read, or `None` if the register was never written.
    Value(Option<i64>),
    /// The write succeeded.
    Written,
    /// Whether the value matched and was replaced.
    Swapped(bool),
}

/// An operation of this checker.
pub type Operation = history::Operation<Request, Response>;

impl Request {
    /// Returns the register.
    pub fn key(&self) -> i64 {
        match self {
            Self::Read { key } | Self::Write { key, .. } | Self::Swap { key, .. } => *key,
        }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read { key } => write!(f, "read {key}"),
            Self::Write { key, value } => write!(f, "write {value} to {key}"),
            Self::Swap { key, old, new } => write!(f, "swap {old} for {new} in {key}"),
        }
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(None) => f.write_str("nothing"),
            Self::Value(Some(value)) => write!(f, "{value}"),
            Self::Written => f.write_str("done"),
            Self::Swapped(true) => f.write_str("swapped"),
            Self::Swapped(false) => f.write_str("it was another"),
        }
    }
}

/// A register's value.
type State = Option<i64>;

/// What an operation changes or observes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    /// Observed this value.
    Saw(State),
    /// Observed a value other than this one.
    SawOther(i64),
    /// Sets the value.
    Sets(i64),
    /// Replaces the first value with the second.
    Swaps(i64, i64),
}

impl Effect {
    /// Returns `None` if the operation can be ignored.
    fn of(operation: &Operation) -> Result<Option<Self>, Violation> {
        Ok(match (&operation.request, operation.answer()) {
            _ if operation.is_failed() => None,
            (Request::Read { .. }, None) => None,
            (Request::Read { .. }, Some(Response::Value(value))) => Some(Self::Saw(*value)),
            (Request::Write { value, .. }, None | Some(Response::Written)) => {
                Some(Self::Sets(*value))
            }
            (Request::Swap { old, .. }, Some(Response::Swapped(false))) => {
                Some(Self::SawOther(*old))
            }
            (Request::Swap { old, new, .. }, None | Some(Response::Swapped(true))) => {
                Some(Self::Swaps(*old, *new))
            }
            _ => return Err(Violation::new(Anomaly::Malformed, operation.to_string())),
        })
    }

    fn wants(self) -> Option<Want> {
        match self {
            Self::Saw(value) => Some(Want::This(value)),
            Self::SawOther(value) => Some(Want::Other(value)),
            Self::Sets(_) => None,
            Self::Swaps(old, _) => Some(Want::This(Some(old))),
        }
    }

    /// Returns whether the operation is consistent with `state` and leaves it unchanged.
    fn observes(self, state: State) -> bool {
        let observes = matches!(self, Self::Saw(_) | Self::SawOther(_));
        observes && self.wants().is_some_and(|want| want.is_met(state))
    }

    /// Returns the new value, if the operation is a write that can apply to `state`.
    fn changes(self, state: State) -> Option<State> {
        match self {
            Self::Saw(_) | Self::SawOther(_) => None,
            Self::Sets(value) => Some(Some(value)),
            Self::Swaps(old, new) => (state == Some(old)).then_some(Some(new)),
        }
    }
}

/// The value that an operation requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Want {
    This(State),
    Other(i64),
}

impl Want {
    fn is_met(self, state: State) -> bool {
        match self {
            Self::This(value) => value == state,
            Self::Other(value) => state != Some(value),
        }
    }
}

/// An operation in a search.
#[derive(Debug)]
struct Candidate<'o> {
    operation: &'o Operation,
    effect: Effect,
}

/// The completion of an operation.
#[derive(Debug)]
struct Completion {
    /// The operation that completes.
    candidate: usize,
    /// The operations that are pending just before, including this one, ordered by completion.
    open: Vec<usize>,
}

/// A state of the search, which is also the memoization key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct SearchState {
    /// The next completion.
    next: usize,
    state: State,
    /// The pending operations that have taken effect.
    effective: BTreeSet<usize>,
}

/// Checks a history of reads, writes and swaps. Registers initially have no value.
///
/// # Errors
/// Returns a violation if a register is not linearizable, or if its search needs more than `steps` steps.
pub fn check(operations: &[Operation], steps: u64) -> Result<(), Violation> {
    let mut registers: BTreeMap<i64, Vec<Candidate>> = BTreeMap::new();
    for operation in operations {
        if let Some(effect) = Effect::of(operation)? {
            let register = registers.entry(operation.request.key()).or_default();
            register.push(Candidate { operation, effect });
        }
    }
    let mut registers = registers.values();
    registers.try_for_each(|candidates| check_register(candidates, steps))
}

/// Returns the completions in order.
fn completions(candidates: &[Candidate<'_>]) -> Vec<Completion> {
    let mut events = Vec::new();
    for (index, candidate) in candidates.iter().enumerate() {
        events.push((candidate.operation.start(), false, index));
        if candidate.operation.is_ok() {
            events.push((candidate.operation.end(), true, index));
        }
    }
    events.sort_unstable();
    // Ordered by completion, then by index.
    let mut open = BTreeSet::new();
    let mut completions = Vec::new();
    for (_, completes, candidate) in events {
        let end = candidates
            .get(candidate)
            .map(|candidate| candidate.operation.end());
        if completes {
            let open_now = open.iter().map(|(_, index)| *index).collect();
            completions.push(Completion {
                candidate,
                open: open_now,
            });
            open.remove(&(end, candidate));
        } else {
            open.insert((end, candidate));
        }
    }
    completions
}

fn check_register(candidates: &[Candidate<'_>], mut steps: u64) -> Result<(), Violation> {
    let completions = completions(candidates);
    let effect = |index: usize| candidates.get(index).map(|candidate| candidate.effect);
    let mut tried = BTreeSet::new();
    // The furthest completion at which the search was stuck, and the possible values before it.
    let mut furthest = (0, BTreeSet::new());
    let mut places = vec![SearchState {
        next: 0,
        state: None,
        effective: BTreeSet::new(),
    }];
    while let Some(mut place) = places.pop() {
        // Skip the completions that need no decision.
        let completion = loop {
            let Some(completion) = completions.get(place.next) else {
                return Ok(());
            };
            let observers = completion.open.iter().copied();
            let observers = observers
                .filter(|index| effect(*index).is_some_and(|effect| effect.observes(place.state)));
            place.effective.extend(observers);
            if !place.effective.remove(&completion.candidate) {
                break completion;
            }
            place.next += 1;
        };
        if place.next > furthest.0 {
            furthest = (place.next, BTreeSet::new());
        }
        if place.next == furthest.0 {
            furthest.1.insert(place.state);
        }
        if !tried.insert(place.clone()) {
            continue;
        }
        let Some(left) = steps.checked_sub(1) else {
            let key = candidates
                .first()
                .map_or(0, |candidate| candidate.operation.request.key());
            let why = format!(
                "register {key}, after {} of {} completions",
                furthest.0,
                completions.len()
            );
            return Err(Violation::new(Anomaly::Undecided, why));
        };
        steps = left;
        // The operation that completes now is first in this order, and is tried first.
        places.extend(successors(candidates, completion, &place).into_iter().rev());
    }
    Err(impossible(candidates, &completions, furthest))
}

/// Returns the states that result from linearizing one pending operation.
fn successors(
    candidates: &[Candidate<'_>],
    completion: &Completion,
    place: &SearchState,
) -> Vec<SearchState> {
    let open: Vec<(usize, &Candidate<'_>)> = completion
        .open
        .iter()
        .filter(|index| !place.effective.contains(index))
        .filter_map(|index| Some((*index, candidates.get(*index)?)))
        .collect();
    let wanted: BTreeSet<Want> = open
        .iter()
        .filter_map(|(_, candidate)| candidate.effect.wants())
        .collect();
    let mut same = BTreeSet::new();
    let mut successors = Vec::new();
    for (index, candidate) in open {
        if !same.insert(candidate.effect) {
            continue;
        }
        let Some(state) = candidate.effect.changes(place.state) else {
            continue;
        };
        if !candidate.operation.is_ok() && !wanted.iter().any(|want| want.is_met(state)) {
            continue;
        }
        let mut way = place.clone();
        way.state = state;
        way.effective.insert(index);
        successors.push(way);
    }
    successors
}

fn impossible(
    candidates: &[Candidate<'_>],
    completions: &[Completion],
    (next, states): (usize, BTreeSet<State>),
) -> Violation {
    let at = completions
        .get(next)
        .and_then(|completion| candidates.get(completion.candidate));
    let Some(culprit) = at.map(|candidate| candidate.operation) else {
        return Violation::new(Anomaly::NotLinearizable, "an empty history");
    };
    let states: Vec<String> = states
        .into_iter()
        .map(|state| Response::Value(state).to_string())
        .collect();
    let before = candidates.iter().map(|candidate| candidate.operation);
    let before: Vec<_> = before
        .filter(|operation| operation.start() < culprit.end())
        .collect();
    let shown = before.iter().rev().take(SHOWN).rev();
    let why = format!(
        "{culprit}\n  is in no order of what is open then; whatever order of all before, the register is {} until then. \
        The latest before that completion:{}",
        states.join(" or "),
        lines(shown)
    );
    Violation::new(Anomaly::NotLinearizable, why)
}

#[cfg(test)]
mod tests;
