//! The consensus suite: bugs that other Raft implementations have shipped, which the consensus simulator should detect.

mod bugs;

use std::path::Path;
use std::process::Command;

use crate::mutant::SWITCH;
use crate::{Arguments, build};

pub use bugs::BUGS;
use bugs::{Bug, IMPOSSIBLE};

/// Pairs of steps per run and number of runs: first many short runs, then fewer long ones.
const ROUNDS: &[(u32, u64)] = &[(400, 300_000), (4000, 100_000)];

/// Tests the selected bugs, and returns the names of those that were not detected.
pub fn run(arguments: &Arguments) -> Result<Vec<&'static str>, String> {
    let chosen = BUGS
        .iter()
        .filter(|bug| arguments.choose("consensus", &bug.mutant));
    if chosen.clone().next().is_none() {
        return Err(crate::NONE_SELECTED.to_owned());
    }
    if arguments.list {
        for bug in chosen {
            println!("{:<32} {}", bug.mutant.name, bug.mutant.defect);
        }
        return Ok(Vec::new());
    }
    let built = build::build(&[
        "build",
        "-p",
        "ferrolite-consensus",
        "--example",
        "simulate",
    ])?;
    let simulator = built.program("simulate")?;
    let mut missed = Vec::new();
    println!("| bug | source | caught by | seed |");
    println!("|---|---|---|---|");
    for Bug { source, mutant } in chosen {
        let caught = first_failure(simulator, mutant.name, arguments)?;
        let (invariant, seed) = caught.unwrap_or_else(|| {
            missed.push(mutant.name);
            ("**nothing**".to_owned(), "–".to_owned())
        });
        println!("| {} | {source} | {invariant} | {seed} |", mutant.defect);
    }
    if arguments.only.is_empty() {
        println!("\n| cannot exist here | source | because |\n|---|---|---|");
        for (bug, source, reason) in IMPOSSIBLE {
            println!("| {bug} | {source} | {reason} |");
        }
    }
    Ok(missed)
}

/// Returns the first invariant that a mutant violates and the seed, or `None` if all invariants hold.
fn first_failure(
    simulator: &Path,
    mutant: &str,
    arguments: &Arguments,
) -> Result<Option<(String, String)>, String> {
    for (steps, seeds) in ROUNDS {
        let simulate = |mutant: &str, first: &str, seeds: u64| {
            let mut command = Command::new(simulator);
            command
                .args(["--quiet", "--no-shrink", "--from", first])
                .args(["--jobs", &arguments.jobs().to_string()])
                .args(["--steps", &steps.to_string()])
                .args(["--seeds", &seeds.to_string()])
                .env(SWITCH, mutant);
            let output = command.output();
            output.map_err(|error| format!("{}: {error}", simulator.display()))
        };
        let seeds = arguments.limit.map_or(*seeds, |limit| limit.min(*seeds));
        let output = simulate(mutant, &arguments.first.to_string(), seeds)?;
        let said = String::from_utf8_lossy(&output.stdout);
        if let Some(found) = said.lines().find_map(|line| line.strip_prefix("seed ")) {
            let (seed, rest) = found.split_once(" breaks \"").ok_or("unexpected output")?;
            if !simulate("", seed, 1)?.status.success() {
                return Err(format!(
                    "seed {seed} of {steps} steps also fails without a mutant"
                ));
            }
            let invariant = rest.split('"').next().unwrap_or_default();
            return Ok(Some((
                invariant.to_owned(),
                format!("{seed} of {steps} steps"),
            )));
        }
        if !output.status.success() {
            let complained = String::from_utf8_lossy(&output.stderr);
            return Err(format!("{mutant}: {}: {complained}", output.status));
        }
    }
    Ok(None)
}
