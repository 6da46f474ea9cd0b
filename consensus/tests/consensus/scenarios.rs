//! Golden scripts in `tests/scenarios`. Each file tests one behaviour, as commands with their expected output.
//!
//! Nothing happens unless a command causes it. `UPDATE_GOLDENFILES=1` regenerates the expected output.
//!
//! | command | effect |
//! |---|---|
//! | `voters 1 2 3` | sets the initial configuration |
//! | `start 1 [terms=1.1.2] [term=2] [applied=N] [damaged=N] [lease] […]` | starts a node; `terms` creates its log, whose first entry is the configuration; a node that ran before starts from its disk. Options: `cache=` `message=` `uncommitted=` `window=` `chunks=` (per snapshot) `chunk_bytes=` `chunks_window=` `chunks_bytes=` `lag=` `trailing=` `weight=` `drift=` `jump=` |
//! | `fresh 4` | starts a node without state |
//! | `wait MS` | advances the time |
//! | `timeout 1`, `next` | advances the time to the node's deadline, or the earliest of all deadlines, and ticks that node |
//! | `deliver [from=] [to=] [only=WORD]` | delivers and prints pending messages |
//! | `drop [from=] [to=] [only=WORD]` | drops pending messages |
//! | `copy`, `replay` | remembers the pending messages; makes them pending again |
//! | `tick 1` | ticks the node without advancing the time |
//! | `receiving 2 1`, `transit 1 2` | tells 2 that a part of a message from 1 has arrived; tells 1 that its messages for 2 are in transit |
//! | `batch 1`, `expedite 1 2` | lets 1 send batches every 4 ms, unless a quorum takes 2 ms; exempts 2 for 10 ms |
//! | `settle` | delivers messages until none is left |
//! | `beat 1 N` | ticks the node N times, each at its deadline, and settles after each tick |
//! | `cut 1 2`, `heal` | partitions two nodes; removes the partitions |
//! | `hold 1`, `persist 1` | suspends the node's writes; completes them |
//! | `refuse 1` | completes the suspended writes, but rejects snapshot chunks |
//! | `propose 1 a b` `read 1 TOKEN` `tell 1 PEER` `transfer 1 [2]` `change 1 add=4 [spare=5] [set=4.voter] [remove=2]` | submits a request |
//! | `crash 1`, `purge 1 N`, `fail 1` | crashes the process; compacts the log; fails the storage |
//! | `force 1 CLUSTER [others=2+3]` | forces a configuration on a stopped node, with that node as the only voter |
//! | `status`, `logs`, `peers 1`, `limit 1` | prints the nodes, the logs, a leader's progress, or the purge limit |

mod runner;

use runner::ScenarioRunner;

#[test]
fn scenarios() {
    let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    let mut paths: Vec<_> = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.sort();
    assert!(paths.len() >= 20, "the scenarios are gone");
    for path in paths {
        if let Err(error) = goldenscript::run(&mut ScenarioRunner::default(), &path) {
            panic!("{}: {error}", path.display());
        }
    }
}
