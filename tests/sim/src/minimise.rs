//! Failure minimization: removes faults, clients, time and finally statements, as long as the simulation still fails.
//!
//! Statements are removed by delta debugging: first in halves, then in smaller chunks once no chunk can be removed
//! (Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002, without the complements).
//!
//! Removing one part does not change the random numbers of the others (see [`plan`](crate::plan)), but it does change
//! what happens, so a smaller simulation may fail for another reason. That is acceptable, because the goal is any
//! failure with a short trace.

use crate::plan::Plan;
use crate::run::{Report, RunOptions, run};

/// The maximum number of simulations for shrinking the plan, and again for removing statements.
const ATTEMPTS: usize = 120;

/// Returns the smallest failing simulation that can be found from a failing one. `on_attempt` is called after each
/// attempt with the number of attempts so far and whether the simulation still fails.
pub fn minimise(report: Report, mut on_attempt: impl FnMut(usize, bool)) -> Report {
    let mut attempts = 0;
    let mut attempt = |plan: &Plan| {
        attempts += 1;
        let tried = run(plan, RunOptions::default());
        let fails = tried.failure.is_some();
        on_attempt(attempts, fails);
        fails.then_some(tried)
    };
    let least = fewer_faults(report, &mut attempt);
    fewer_statements(least, &mut attempt)
}

fn fewer_faults(report: Report, attempt: &mut impl FnMut(&Plan) -> Option<Report>) -> Report {
    let mut least = report;
    let mut left = ATTEMPTS;
    loop {
        let mut smaller = None;
        for plan in reductions(&least.plan) {
            if left == 0 {
                return least;
            }
            left -= 1;
            smaller = attempt(&plan);
            if smaller.is_some() {
                break;
            }
        }
        match smaller {
            Some(tried) => least = tried,
            None => return least,
        }
    }
}

fn fewer_statements(report: Report, attempt: &mut impl FnMut(&Plan) -> Option<Report>) -> Report {
    let mut least = report;
    let mut left = ATTEMPTS;
    let mut size = sent(&least).len() / 2;
    while size > 0 {
        let mut offset = 0;
        loop {
            // Removing statements changes what the clients send afterwards.
            let statements = sent(&least);
            let piece = statements.get(offset..).unwrap_or_default();
            let piece = piece.get(..size).unwrap_or(piece);
            if piece.is_empty() {
                break;
            }
            if left == 0 {
                return least;
            }
            left -= 1;
            let mut plan = least.plan.clone();
            plan.omitted.extend(piece);
            match attempt(&plan) {
                Some(tried) => least = tried,
                None => offset += size,
            }
        }
        size /= 2;
    }
    least
}

/// Returns the statements that were sent, as pairs of client and sequence number.
fn sent(report: &Report) -> Vec<(u64, u64)> {
    let asked = report.counts.asked.iter();
    asked
        .flat_map(|(client, count)| (1..=*count).map(|number| (*client, number)))
        .filter(|statement| !report.plan.omitted.contains(statement))
        .collect()
}

/// Returns slightly smaller variants of a plan.
fn reductions(plan: &Plan) -> Vec<Plan> {
    let mut reduced = Vec::new();
    let mut with = |change: &dyn Fn(&mut Plan)| {
        let mut smaller = plan.clone();
        change(&mut smaller);
        reduced.push(smaller);
    };
    if plan.time.as_millis() > 500 {
        with(&|plan| plan.time /= 2);
    }
    if plan.faults.len() > 3 {
        for half in 0..2 {
            with(&|plan| {
                let kept = plan.faults.iter().copied().enumerate();
                let kept = kept.filter(|(offset, _)| offset % 2 == half);
                plan.faults = kept.map(|(_, fault)| fault).collect();
            });
        }
    }
    for fault in &plan.faults {
        with(&|plan| plan.faults.retain(|kept| kept != fault));
    }
    if plan.loads.len() > 1 {
        for load in &plan.loads {
            with(&|plan| plan.loads = vec![*load]);
        }
    }
    if plan.clients > 1 {
        with(&|plan| plan.clients /= 2);
        with(&|plan| plan.clients -= 1);
    }
    if plan.nodes > 3 {
        with(&|plan| plan.nodes = 3);
    }
    if plan.time.as_millis() > 500 {
        with(&|plan| plan.time = plan.time * 4 / 5);
    }
    reduced
}
