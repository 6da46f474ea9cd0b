//! A deterministic cluster simulator driven by a tape of bytes.
//!
//! Every nondeterministic choice (message loss, disk latency, crashes, operator actions) is read from a [`Tape`]. A
//! seed generates an endless tape, and libFuzzer supplies a finite one. Every tape is a valid run, so a failing tape
//! can be shrunk byte by byte.
//!
//! A run has two phases. The first injects faults and checks the [`invariants`] after every event. The second heals a
//! quorum and leaves the other nodes broken. The quorum must then elect a leader, commit and converge within a time
//! limit.
//!
//! | modules | purpose |
//! |---|---|
//! | `tape`, `profile` | random choices, and the fault rates of a run |
//! | `node`, `disk`, `driver`, `snapshots` | one machine around a [`Raft`](ferrolite_consensus::Raft) |
//! | `world` | time, the network and all machines |
//! | `chaos`, `adversary` | the first phase: random faults and timed attacks |
//! | `liveness` | the second phase |
//! | `history`, `invariants` | the checks |
//! | `report`, `script`, `shrink` | coverage counts, traces, and minimization of failures |

#![allow(
    dead_code,
    reason = "the test, the example and the fuzz target each use a part of it"
)]

pub mod adversary;
pub mod chaos;
pub mod disk;
pub mod driver;
pub mod history;
pub mod invariants;
pub mod liveness;
pub mod node;
pub mod profile;
pub mod report;
pub mod script;
pub mod shrink;
pub mod snapshots;
pub mod tape;
pub mod world;

pub use report::Report;
pub use tape::Tape;
use world::World;

/// A violated invariant.
#[derive(Clone, Debug)]
pub struct Violation {
    /// The invariant's name.
    pub invariant: &'static str,
    /// A description of the violation.
    pub details: String,
}

/// The result of one run: its report, any violation, the consumed tape, and the trace if requested.
pub struct Outcome {
    pub report: Report,
    pub violation: Option<Violation>,
    pub tape: Vec<u8>,
    pub script: Vec<String>,
}

/// Runs one tape through both phases.
pub fn run(tape: Tape, steps: u32, trace: bool) -> Outcome {
    let mut world = World::new(tape, trace);
    let mut result = world.chaos(steps);
    if result.is_ok() {
        result = world.liveness();
    }
    let violation = result.err();
    world.count_metrics();
    if let (true, Some(violation)) = (trace, &violation) {
        world.note(|| format!("VIOLATED {}: {}", violation.invariant, violation.details));
    }
    Outcome {
        report: world.report,
        violation,
        tape: world.tape.consumed(),
        script: world.script,
    }
}

/// Runs a tape, and reports a panic as a violation.
pub fn run_caught(tape: Tape, steps: u32, trace: bool) -> Outcome {
    let copy = tape.clone();
    match std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run(tape, steps, trace))) {
        Ok(outcome) => outcome,
        Err(panic) => {
            let text = panic
                .downcast_ref::<String>()
                .cloned()
                .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
                .unwrap_or_default();
            Outcome {
                report: Report::default(),
                violation: Some(Violation {
                    invariant: "no panic",
                    details: text,
                }),
                tape: copy.whole(),
                script: Vec::new(),
            }
        }
    }
}
