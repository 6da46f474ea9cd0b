//! Test support for the checkers: handwritten histories, random histories from a correct model, and a brute-force
//! oracle.

#![allow(clippy::indexing_slicing)]

use std::time::Duration;

use super::{Anomaly, Violation};
use crate::history::{FINISH, Moment, Operation, Outcome};

fn moment(position: u64) -> Moment {
    let time = Duration::from_millis(position);
    Moment { position, time }
}

fn operation<Q, A>(
    start: u64,
    end: Option<u64>,
    request: Q,
    outcome: Outcome<A>,
) -> Operation<Q, A> {
    Operation {
        client: start,
        request,
        outcome,
        invoked: moment(start),
        completed: end.map(moment),
    }
}

/// Builds an acknowledged operation.
pub(super) fn ok<Q, A>(start: u64, end: u64, request: Q, answer: A) -> Operation<Q, A> {
    operation(start, Some(end), request, Outcome::Ok(answer))
}

/// Builds an operation that definitely failed.
pub(super) fn failed<Q, A>(start: u64, end: u64, request: Q) -> Operation<Q, A> {
    operation(
        start,
        Some(end),
        request,
        Outcome::Failed("refused".to_owned()),
    )
}

/// Builds an operation with an unknown outcome.
pub(super) fn unknown<Q, A>(start: u64, request: Q) -> Operation<Q, A> {
    operation(start, None, request, Outcome::Unknown("gone".to_owned()))
}

/// Marks an operation as one of the final reads.
pub(super) fn at_last<Q, A>(mut operation: Operation<Q, A>) -> Operation<Q, A> {
    operation.client = FINISH;
    operation
}

/// Returns the anomaly of a checker's result.
pub(super) fn anomaly<T>(verdict: Result<T, Violation>) -> Option<Anomaly> {
    verdict.err().map(|violation| violation.anomaly)
}

/// The concurrency and the failure rate of a random history.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) seed: u64,
    /// How many operations an operation may extend before and after its linearization point.
    pub(super) spread: u64,
    /// The percentage of operations that fail. The same percentage has an unknown outcome.
    pub(super) failure_percent: u64,
}

/// Generates a history from a sequential execution, with a random invocation and completion around each operation.
/// `apply` returns an operation's response, and applies the operation only if its flag is true.
pub(super) fn history<Q, A>(
    shape: Shape,
    requests: Vec<Q>,
    mut apply: impl FnMut(&mut Q, bool) -> A,
) -> Vec<Operation<Q, A>> {
    const UNIT: u64 = 1000;
    let mut rng = fastrand::Rng::with_seed(shape.seed);
    let mut operations = Vec::new();
    for (nth, mut request) in (0..).zip(requests) {
        let at = (nth + shape.spread) * UNIT;
        let start = at - rng.u64(0..shape.spread * UNIT);
        let end = at + 1 + rng.u64(0..shape.spread * UNIT);
        let fate = rng.u64(0..100);
        let is_failed = fate < shape.failure_percent;
        let is_unknown = !is_failed && fate < 2 * shape.failure_percent;
        let answer = apply(&mut request, !is_failed && (!is_unknown || rng.bool()));
        operations.push(if is_failed {
            failed(start, end, request)
        } else if is_unknown {
            unknown(start, request)
        } else {
            ok(start, end, request, answer)
        });
    }
    in_order(operations)
}

/// Assigns distinct positions and sorts the operations by invocation.
fn in_order<Q, A>(mut operations: Vec<Operation<Q, A>>) -> Vec<Operation<Q, A>> {
    let mut places = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        places.push((operation.start(), false, index));
        places.extend(
            operation
                .completed
                .map(|moment| (moment.position, true, index)),
        );
    }
    places.sort_unstable();
    for (position, (_, completes, index)) in (0..).zip(places) {
        match completes {
            true => operations[index].completed = Some(moment(position)),
            false => operations[index].invoked = moment(position),
        }
    }
    operations.sort_by_key(Operation::start);
    operations
}

/// An operation as the oracle sees it.
pub(super) struct OracleOperation<O> {
    pub(super) start: u64,
    pub(super) end: u64,
    /// Whether the operation definitely took effect.
    pub(super) must: bool,
    pub(super) what: O,
}

/// Returns whether some order of the operations explains them, by trying all orders. `step` returns the states that an
/// operation can produce from a state.
pub(super) fn is_explained<S, O>(
    left: &[&OracleOperation<O>],
    state: &S,
    step: &impl Fn(&S, &O) -> Vec<S>,
) -> bool {
    let must = || left.iter().filter(|oracle| oracle.must);
    let Some(first) = must().map(|oracle| oracle.end).min() else {
        return true;
    };
    left.iter().enumerate().any(|(nth, oracle)| {
        let mut others = left.to_vec();
        others.remove(nth);
        let states = step(state, &oracle.what);
        oracle.start < first
            && states
                .iter()
                .any(|state| is_explained(&others, state, step))
    })
}
