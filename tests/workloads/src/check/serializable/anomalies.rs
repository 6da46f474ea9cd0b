//! Cycle detection, classification and explanation.
//!
//! Kinds of edges are added one at a time, so a cycle is named after the most basic guarantee that it violates:
//!
//! | edges | anomaly |
//! |---|---|
//! | ww | G0 |
//! | ww, wr | G1c |
//! | ww, wr, one rw | G-single |
//! | ww, wr, rw | G2 |
//! | any of these, plus time | a real-time violation of that kind |

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Operation;
use super::graph::{Edge, Graph, Kinds, Why};
use super::lists::Index;
use crate::check::{Anomaly, Violation, lines};

/// The maximum number of paths tried in the search for a short cycle.
const MAX_PATHS: usize = 256;
/// The approximate limit on the nodes visited on all these paths. A few paths are tried however large the graph is.
const MAX_NODES: usize = 1_000_000;

/// Searches for a cycle.
///
/// # Errors
/// Returns a violation that describes the cycle.
pub(super) fn check(operations: &[Operation], graph: &Graph) -> Result<(), Violation> {
    let all = Kinds {
        wr: true,
        rw: true,
        time: true,
    };
    if graph.components(all).is_empty() {
        return Ok(());
    }
    for time in [false, true] {
        for (wr, rw, anomaly) in [
            (false, false, Anomaly::WriteCycle),
            (true, false, Anomaly::CircularFlow),
            (true, true, Anomaly::Antidependency),
        ] {
            let kinds = Kinds { wr, rw, time };
            let components = graph.components(kinds);
            let cycles: Vec<Vec<Edge>> = components
                .iter()
                .filter_map(|component| cycle(graph, component, kinds))
                .collect();
            if let Some(cycle) = cycles
                .into_iter()
                .min_by_key(|cycle| (missed(cycle), cycle.len()))
            {
                let anomaly = match missed(&cycle) {
                    1 => Anomaly::SingleAntidependency,
                    _ => anomaly,
                };
                return Err(explain(operations, graph, &cycle, anomaly));
            }
        }
    }
    Err(Violation::new(
        Anomaly::Undecided,
        "there is a cycle, which was not found",
    ))
}

/// Counts the anti-dependency (rw) edges.
fn missed(cycle: &[Edge]) -> usize {
    let edges = cycle.iter();
    edges
        .filter(|edge| matches!(edge.why, Why::Rw { .. }))
        .count()
}

/// Finds a short cycle in a component, preferring one with a single rw edge.
fn cycle(graph: &Graph, component: &BTreeSet<Index>, kinds: Kinds) -> Option<Vec<Edge>> {
    let around = |edge: &Edge, kinds: Kinds| {
        let mut cycle = vec![*edge];
        cycle.extend(graph.shortest(component, kinds, edge.to, edge.from)?);
        Some(cycle)
    };
    let shortest = |cycles: &mut dyn Iterator<Item = Vec<Edge>>| {
        cycles.min_by_key(|cycle| {
            cycle
                .iter()
                .filter(|edge| graph.is_operation(edge.to))
                .count()
        })
    };
    // Most edges point from earlier to later invocations. In a large component, the easiest cycles to understand go
    // through one of the few backward edges.
    let mut edges: Vec<&Edge> = graph
        .within(component, kinds)
        .filter(|edge| graph.is_operation(edge.from))
        .collect();
    edges.sort_by_key(|edge| {
        (
            edge.to.saturating_sub(edge.from),
            Reverse(edge.from.saturating_sub(edge.to)),
        )
    });
    let successors = (MAX_NODES / component.len().max(1)).clamp(4, MAX_PATHS);
    if kinds.rw {
        let without = Kinds { rw: false, ..kinds };
        let missing = edges
            .iter()
            .filter(|edge| matches!(edge.why, Why::Rw { .. }));
        let single = shortest(
            &mut missing
                .take(successors)
                .filter_map(|edge| around(edge, without)),
        );
        if single.is_some() {
            return single;
        }
    }
    shortest(
        &mut edges
            .iter()
            .take(successors)
            .filter_map(|edge| around(edge, kinds)),
    )
}

/// Describes a cycle, one transaction at a time.
fn explain(operations: &[Operation], graph: &Graph, cycle: &[Edge], anomaly: Anomaly) -> Violation {
    // Start at an operation, and skip the completion nodes.
    let mut hops: Vec<Edge> = Vec::new();
    for edge in cycle {
        match hops.last_mut() {
            Some(last) if !graph.is_operation(last.to) => last.to = edge.to,
            _ => hops.push(*edge),
        }
    }
    let mut names: BTreeMap<Index, usize> = BTreeMap::new();
    let mut members = Vec::new();
    for hop in &hops {
        let next = names.len() + 1;
        names.entry(hop.from).or_insert(next);
        if let Some(operation) = operations.get(hop.from) {
            members.push(format!("T{next} = {operation}"));
        }
    }
    let name = |node: Index| names.get(&node).copied().unwrap_or_default();
    let steps = hops.iter().map(|hop| {
        let (from, to) = (name(hop.from), name(hop.to));
        match hop.why {
            Why::Ww { key, element, next } => {
                format!("T{from} before T{to} (ww): T{to} appended {next} to {key} after T{from}'s {element}")
            }
            Why::Wr { key, element } => {
                format!("T{from} before T{to} (wr): T{to} read {key} up to T{from}'s {element}")
            }
            Why::Rw { key, element } => {
                format!("T{from} before T{to} (rw): T{from} read {key} without T{to}'s {element}")
            }
            Why::Time => {
                format!("T{from} before T{to} (time): T{from} was complete when T{to} was invoked")
            }
        }
    });
    let by_time = hops.iter().any(|hop| hop.why == Why::Time);
    let (anomaly, kind) = match by_time {
        true => (Anomaly::RealTime, format!(" with {anomaly}")),
        false => (anomaly, String::new()),
    };
    let why = format!(
        "a cycle of {} transactions{kind}{}{}",
        hops.len(),
        lines(members),
        lines(steps)
    );
    Violation::new(anomaly, why)
}
