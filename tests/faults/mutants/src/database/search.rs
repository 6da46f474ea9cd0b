//! The search for the first seed that detects a mutant.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;

use super::circumstances;
use crate::build::Built;
use crate::run::{Verdict, run};

/// The maximum length of a failure reason in the table.
const MAX_REASON_CHARS: usize = 100;

/// A simulation that failed or timed out.
#[derive(Debug, Clone)]
pub struct Finding {
    pub seed: u64,
    pub verdict: Verdict,
}

/// A seed and the extra simulator arguments.
type Simulation = (u64, String);

/// Searches for failing seeds.
pub struct Search {
    program: PathBuf,
    workload: Option<String>,
    seeds: RangeInclusive<u64>,
    jobs: usize,
    timeout: Duration,
    /// Whether each simulation passes without a mutant, as far as that is known.
    sound: Mutex<BTreeMap<Simulation, bool>>,
    known: PathBuf,
}

/// The progress of the search for one mutant.
#[derive(Default)]
struct State {
    next: u64,
    finding: Option<Finding>,
    error: Option<String>,
}

impl Search {
    pub fn new(
        built: &Built,
        workload: Option<String>,
        seeds: RangeInclusive<u64>,
        jobs: usize,
        timeout: Duration,
    ) -> Result<Self, String> {
        let known = format!("seeds-{:08x}", built.sources);
        let known = built.directory.join(known);
        let text = std::fs::read_to_string(&known).unwrap_or_default();
        let sound = text.lines().filter_map(|line| {
            let mut words = line.splitn(3, ' ');
            let (seed, said) = (words.next()?.parse().ok()?, words.next()?);
            let asked = words.next().unwrap_or_default().to_owned();
            Some(((seed, asked), said == "passes"))
        });
        Ok(Self {
            program: built.program("ferrolite-sim")?.to_owned(),
            workload,
            seeds,
            jobs,
            timeout,
            sound: Mutex::new(sound.collect()),
            known,
        })
    }

    /// Returns the simulations that are known to fail without a mutant.
    pub fn unsound(&self) -> BTreeSet<Simulation> {
        let sound = self.sound.lock();
        let failing = sound.iter().filter(|(_, passes)| !**passes);
        failing.map(|(simulation, _)| simulation.clone()).collect()
    }

    /// Returns the extra simulator arguments for a mutant.
    pub fn asked(&self, mutant: &str) -> Vec<String> {
        match &self.workload {
            Some(load) => vec!["--workload".to_owned(), load.clone()],
            None => circumstances(mutant)
                .iter()
                .map(|&word| word.to_owned())
                .collect(),
        }
    }

    /// Returns the first seed that fails or times out because of `mutant`, if any, and the number of seeds tried.
    pub fn first_failure(
        &self,
        mutant: &str,
        progress: &str,
    ) -> Result<(Option<Finding>, usize), String> {
        let bar = ProgressBar::new_spinner();
        if let Ok(style) = ProgressStyle::with_template("{spinner} {prefix}: {msg} ({elapsed})") {
            bar.set_style(style);
        }
        bar.set_prefix(progress.to_owned());
        bar.enable_steady_tick(Duration::from_millis(200));
        let state = Mutex::new(State {
            next: *self.seeds.start(),
            ..State::default()
        });
        let asked = self.asked(mutant);
        let simulation = |seed| (seed, asked.join(" "));
        std::thread::scope(|scope| {
            for _ in 0..self.jobs {
                scope.spawn(|| {
                    while let Some(seed) = self.take(&state, simulation) {
                        bar.set_message(format!("seed {seed}"));
                        let is_obsolete = || {
                            let finding = &state.lock().finding;
                            finding.as_ref().is_some_and(|other| other.seed < seed)
                        };
                        match self.judge(mutant, seed, &asked, is_obsolete) {
                            Ok(None) => {}
                            Ok(Some(finding)) => {
                                let mut state = state.lock();
                                if state.finding.as_ref().is_none_or(|other| seed < other.seed) {
                                    state.finding = Some(finding);
                                }
                            }
                            Err(error) => state.lock().error = Some(error),
                        }
                    }
                });
            }
        });
        bar.finish_and_clear();
        let state = state.into_inner();
        if let Some(error) = state.error {
            return Err(error);
        }
        let last = state.finding.as_ref().map_or(*self.seeds.end(), |c| c.seed);
        let unsound = self.unsound();
        let tried =
            (*self.seeds.start()..=last).filter(|seed| !unsound.contains(&simulation(*seed)));
        Ok((state.finding, tried.count()))
    }

    /// Returns the next seed to simulate.
    fn take(&self, state: &Mutex<State>, simulation: impl Fn(u64) -> Simulation) -> Option<u64> {
        let mut state = state.lock();
        if state.finding.is_some() || state.error.is_some() {
            // All earlier seeds have already been started.
            return None;
        }
        while self.sound.lock().get(&simulation(state.next)) == Some(&false) {
            state.next += 1;
        }
        let seed = Some(state.next).filter(|seed| self.seeds.contains(seed));
        state.next += 1;
        seed
    }

    /// Returns a finding if this seed fails or times out with the mutant and passes without it.
    fn judge(
        &self,
        mutant: &str,
        seed: u64,
        asked: &[String],
        is_obsolete: impl Fn() -> bool,
    ) -> Result<Option<Finding>, String> {
        let Some(verdict) = self.simulate(Some(mutant), seed, asked, is_obsolete)? else {
            return Ok(None);
        };
        Ok(self
            .passes(seed, asked)?
            .then_some(Finding { seed, verdict }))
    }

    /// Returns whether this seed passes without a mutant. A timeout is an error, and is not cached.
    fn passes(&self, seed: u64, asked: &[String]) -> Result<bool, String> {
        let simulation = (seed, asked.join(" "));
        if let Some(passes) = self.sound.lock().get(&simulation) {
            return Ok(*passes);
        }
        let verdict = self.simulate(None, seed, asked, || false)?;
        if verdict == Some(Verdict::TimedOut) {
            return Err(format!(
                "seed {seed} timed out without a mutant; increase --patience"
            ));
        }
        let passes = verdict.is_none();
        let said = if passes { "passes" } else { "fails" };
        let noted = File::options()
            .create(true)
            .append(true)
            .open(&self.known)
            .and_then(|mut file| writeln!(file, "{seed} {said} {}", simulation.1));
        noted.map_err(|error| format!("{}: {error}", self.known.display()))?;
        self.sound.lock().insert(simulation, passes);
        Ok(passes)
    }

    /// Runs a simulation, and returns a verdict unless it passes. It is killed as soon as `is_obsolete` returns `true`.
    fn simulate(
        &self,
        mutant: Option<&str>,
        seed: u64,
        asked: &[String],
        is_obsolete: impl Fn() -> bool,
    ) -> Result<Option<Verdict>, String> {
        let seed = seed.to_string();
        let ended = run(
            &self.program,
            |command| {
                command.args(["--seed", &seed, "--whole"]).args(asked);
            },
            mutant,
            self.timeout,
            |_| is_obsolete(),
        )?;
        Ok(ended.verdict(|status| why(&ended.said, &ended.complained, status)))
    }
}

/// Returns the reason for a failure, shortened for the table.
fn why(said: &str, complained: &str, status: ExitStatus) -> String {
    let failed = said.lines().find_map(|line| line.strip_prefix("FAILED: "));
    let crashed = || {
        format!(
            "{status}: {}",
            complained.lines().next().unwrap_or_default()
        )
    };
    let why = failed.map_or_else(crashed, str::to_owned);
    let why = why.replace('|', "\\|");
    match why.char_indices().nth(MAX_REASON_CHARS) {
        Some((end, _)) => format!("{} …", why.get(..end).unwrap_or_default()),
        None => why,
    }
}
