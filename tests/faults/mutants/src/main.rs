//! Mutation testing: enables defects in the database one at a time, and prints how a simulator detects each.
//!
//! ```text
//! cargo run -p ferrolite-mutants -- [database|consensus] [--only NAME] [--limit SEEDS] [--list]
//! ```
//!
//! There are two suites: [database defects](database) for the cluster simulator, and
//! [bugs from other Raft implementations](consensus) for the consensus simulator.
//!
//! This program does not link the simulators, so it builds quickly. It copies the workspace's sources to
//! `target/mutants` and applies all [mutants](mutant) there, each guarded by an environment variable, so that one build
//! serves them all.
//!
//! The exit status reports whether all mutants were detected. An interrupted run leaves only that directory, which the
//! next run reuses.

mod build;
mod consensus;
mod database;
mod mutant;
mod run;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use mutant::Mutant;

/// The error for a selection that would pass without testing anything.
const NONE_SELECTED: &str = "--only matches no mutant of this suite; --list shows their names";

/// Puts defects into the database, one at a time, and prints what a simulator catches each of them with.
#[derive(Debug, Parser)]
struct Arguments {
    /// What defects.
    #[arg(value_enum, default_value_t = Suite::Database)]
    suite: Suite,
    /// Only mutants whose name, or whose layer, holds this. May be given several times.
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Print the mutants, and do nothing.
    #[arg(long)]
    list: bool,
    /// How many simulations run at a time. By default as many as there are processors.
    #[arg(long)]
    jobs: Option<usize>,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// How many seeds are tried before a mutant counts as missed. By default 200 of whole clusters, and 300,000 of the consensus.
    #[arg(long, value_name = "SEEDS")]
    limit: Option<u64>,
    /// What clients do to whole clusters, instead of what each seed says.
    #[arg(long)]
    workload: Option<String>,
    /// The timeout for one simulation of a whole cluster. A mutant whose simulation times out counts as not caught.
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    patience: u64,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Suite {
    /// Defects of the database, for the simulator of whole clusters
    Database,
    /// Known bugs of Raft, for the consensus's own simulator
    Consensus,
}

impl Arguments {
    /// Returns whether a mutant of this layer is selected.
    fn choose(&self, layer: &str, mutant: &Mutant) -> bool {
        let mut words = self.only.iter();
        self.only.is_empty()
            || words.any(|word| mutant.name.contains(word.as_str()) || layer == word)
    }

    fn jobs(&self) -> usize {
        let processors = || std::thread::available_parallelism().map_or(1, usize::from);
        self.jobs.unwrap_or_else(processors).max(1)
    }
}

/// The mutants of both suites.
fn all() -> impl Iterator<Item = &'static Mutant> {
    let database = database::all().map(|(_, mutant)| mutant);
    database.chain(consensus::BUGS.iter().map(|bug| &bug.mutant))
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let missed = match arguments.suite {
        Suite::Database => database::run(&arguments),
        Suite::Consensus => consensus::run(&arguments),
    };
    match missed {
        Ok(missed) if missed.is_empty() => ExitCode::SUCCESS,
        Ok(missed) => {
            println!("not caught: {}", missed.join(", "));
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
