//! Shrinking of failing tapes. Fewer and smaller bytes give a shorter trace with fewer faults.

use super::{Tape, run_caught};

/// Returns the smallest tape found within `tries` runs that still violates `invariant`.
pub fn shrink(tape: &[u8], steps: u32, invariant: &str, tries: u32) -> Vec<u8> {
    shrink_while(tape, tries, |bytes| {
        let outcome = run_caught(Tape::from_bytes(bytes), steps, false);
        outcome
            .violation
            .is_some_and(|violation| violation.invariant == invariant)
    })
}

/// Returns the smallest tape found within `tries` calls that satisfies `holds`, which `tape` must satisfy.
pub fn shrink_while(tape: &[u8], tries: u32, holds: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let mut tries = tries;
    let mut fails = |bytes: &[u8]| {
        tries = tries.checked_sub(1)?;
        Some(holds(bytes))
    };
    let mut best = tape.to_vec();
    // Truncate first, since everything after the failure is irrelevant.
    let (mut low, mut high) = (0, best.len());
    while low < high {
        let middle = usize::midpoint(low, high);
        match fails(&best[..middle]) {
            Some(true) => high = middle,
            Some(false) => low = middle + 1,
            None => break,
        }
    }
    if fails(&best[..high]) == Some(true) {
        best.truncate(high);
    }
    // Then remove or zero progressively smaller ranges. A zero byte selects the fault-free alternative.
    let mut piece = best.len() / 2;
    while piece > 0 {
        let mut at = 0;
        while at < best.len() {
            let end = (at + piece).min(best.len());
            let mut without = best.clone();
            without.drain(at..end);
            let mut quiet = best.clone();
            quiet[at..end].fill(0);
            match fails(&without) {
                Some(true) => {
                    best = without;
                    continue;
                }
                None => return best,
                Some(false) => {}
            }
            if quiet != best {
                match fails(&quiet) {
                    Some(true) => best = quiet,
                    None => return best,
                    Some(false) => {}
                }
            }
            at = end;
        }
        piece /= 2;
    }
    best
}

/// Abbreviates a trace to the whole fault injection phase, and the beginning and end of the repetitive liveness phase.
pub fn essential(script: &[String]) -> Vec<String> {
    const BEGINNING: usize = 40;
    const END: usize = 20;
    let healed = script
        .iter()
        .position(|line| line.contains("---- healed"))
        .unwrap_or(script.len());
    let (first, last) = (healed + BEGINNING, script.len().saturating_sub(END));
    if first >= last {
        return script.to_vec();
    }
    let mut lines = script[..first].to_vec();
    lines.push(format!("            … {} more events …", last - first));
    lines.extend_from_slice(&script[last..]);
    lines
}
