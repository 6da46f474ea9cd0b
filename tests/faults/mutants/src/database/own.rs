//! The fallback to each crate's own tests, which detect mutants that no simulated cluster exposes.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::build::{Built, build};
use crate::mutant::Mutant;
use crate::run::{Verdict, run, text};

/// The time after which a test is considered to hang.
const PATIENCE: Duration = Duration::from_secs(900);
/// Reduced seed counts for the tests that run many simulations.
const SEEDS: [(&str, &str); 2] = [
    ("FERROLITE_SIM_SEEDS", "10"),
    ("FERROLITE_UNDONE_SEEDS", "4"),
];

/// The cargo arguments that build the tests of the crates with mutants.
const TESTS: &[&str] = &[
    "test",
    "--no-run",
    "--tests",
    "-p",
    "ferrolite-node",
    "-p",
    "ferrolite-sql",
    "-p",
    "ferrolite-wal",
    "-p",
    "ferrolite-pager",
];

/// The mutated test executables, which are built on first use.
#[derive(Default)]
pub struct Tests(Option<Built>);

impl Tests {
    /// Returns the verdict of the first test of the mutated crates that fails or times out because of the mutant.
    pub fn first_failure(&mut self, mutant: &Mutant) -> Result<Option<Verdict>, String> {
        let built = match self.0.take() {
            Some(built) => built,
            None => build(TESTS)?,
        };
        let built = self.0.insert(built);
        let files = mutant.edits.iter().map(|edit| edit.file);
        let homes: BTreeSet<&str> = files
            .filter_map(|file| Some(file.split_once("/src/")?.0))
            // The crates of the SQL layer are tested together.
            .map(|home| {
                if mutant.name.starts_with("replay-") {
                    // Only a node replays transactions.
                    "node"
                } else if home.starts_with("sql/") {
                    "sql"
                } else {
                    home
                }
            })
            .collect();
        for home in homes {
            let directory = built.scratch().join(home);
            for program in built.tests(Path::new(home)) {
                match failure(program, &directory, mutant.name)? {
                    Some(Verdict::Detected(name)) => {
                        return Ok(Some(Verdict::Detected(format!("`{home}`: {name}"))));
                    }
                    Some(Verdict::TimedOut) => return Ok(Some(Verdict::TimedOut)),
                    None => {}
                }
            }
        }
        Ok(None)
    }
}

fn failure(program: &Path, directory: &Path, mutant: &str) -> Result<Option<Verdict>, String> {
    let tests = |mutant, only: &[&str], is_enough: &dyn Fn(&Path) -> bool| {
        let prepare = |command: &mut Command| {
            command.args(only).current_dir(directory).envs(SEEDS);
        };
        run(program, prepare, mutant, PATIENCE, is_enough)
    };
    let ended = tests(Some(mutant), &[], &|said| failed(&text(said)).is_some())?;
    let (only, verdict) = match failed(&ended.said) {
        Some(name) => (vec!["--exact", name], Verdict::Detected(name.to_owned())),
        None => match ended.verdict(|status| format!("the tests crash with {status}")) {
            Some(verdict) => (Vec::new(), verdict),
            None => return Ok(None),
        },
    };
    // A test that also fails without a mutant proves nothing.
    match tests(None, &only, &|_| false)?.verdict(|_| String::new()) {
        None => Ok(Some(verdict)),
        Some(Verdict::Detected(_)) => Ok(None),
        Some(Verdict::TimedOut) => Err(format!("{} timed out without a mutant", program.display())),
    }
}

/// Returns the name of the first failed test in the output.
fn failed(said: &str) -> Option<&str> {
    let mut lines = said.lines();
    lines.find_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"))
}
