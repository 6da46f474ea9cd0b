//! `cargo xtask ci`: selects [steps](steps::STEPS) and runs them. A step runs even if an earlier one has failed, unless it needs that one.

mod optional;
mod report;
mod steps;

use std::fs::{self, File};
use std::process::Stdio;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use self::report::Outcome;
use self::steps::{Kind, Needs, STEPS, Step, When};
use crate::Result;
use crate::repository::Repository;

const STEP_TIMEOUT: &str = "45m";
/// A background step may get no processor time until all others have ended.
const BACKGROUND_TIMEOUT: &str = "80m";
/// On a slow machine, an optional step is left out if it would end later than this after the start. The background steps need the rest.
const DEADLINE: Duration = Duration::from_mins(36);
/// The directory of the steps' output, in the target directory.
const LOGS: &str = "ci-logs";

pub fn list() -> Result {
    STEPS.iter().for_each(|it| println!("{}", it.name));
    Ok(())
}

pub fn run(repository: &Repository, arguments: &[String]) -> Result {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let (steps, plan, deadline) = match arguments[..] {
        ["--list"] => return list(),
        ["--slow"] => (slow(), String::new(), Duration::MAX),
        [] | ["--since", _] | ["--plan"] | ["--plan", "--since", _] => {
            let base = arguments.last().filter(|_| arguments.contains(&"--since"));
            let (steps, plan) = regular(repository, base.copied())?;
            (steps, plan, DEADLINE)
        }
        _ => (named(&arguments)?, String::new(), Duration::MAX),
    };
    print!("{plan}");
    if arguments.contains(&"--plan") {
        return Ok(());
    }
    let began = Instant::now();
    fs::create_dir_all(repository.target().join(LOGS))?;
    let outcomes = schedule(steps, |step| {
        let minutes = began.elapsed().as_secs() / 60;
        println!("=== {} starts after {minutes} min", step.name);
        let outcome = match is_too_late(step, began.elapsed(), deadline) {
            true => Outcome::skipped(step, "left to --slow: the run has taken too long"),
            false => execute(repository, step)
                .unwrap_or_else(|error| Outcome::not_run(step, &error.to_string())),
        };
        println!("\n=== {outcome}\n{}", outcome.output);
        outcome
    });
    print!("{plan}");
    report::summarize(repository, &outcomes, began.elapsed())
}

fn is_too_late(step: &Step, elapsed: Duration, deadline: Duration) -> bool {
    matches!(step.when, When::Changed(seconds, _) if elapsed + Duration::from_secs(seconds) > deadline)
}

/// Returns the regular steps, then the optional ones for the changes after `base`, and the reasons for that choice.
fn regular(repository: &Repository, base: Option<&str>) -> Result<(Vec<&'static Step>, String)> {
    let (changes, paths) = optional::changes(repository, base)?;
    let choices = optional::choose(STEPS, &paths, optional::BUDGET_SECONDS);
    let is_chosen = |step: &Step| {
        choices
            .iter()
            .any(|it| it.runs && it.step.name == step.name)
    };
    let mut steps = with_builds(|step| step.when == When::Always || is_chosen(step));
    steps.sort_by_key(|step| step.when != When::Always);
    let title = format!(
        "{} optional steps concern {changes} and the uncommitted changes. Newest change first, within {} s:\n",
        choices.len(),
        optional::BUDGET_SECONDS
    );
    let plan = choices
        .iter()
        .fold(title, |plan, it| format!("{plan}{it}\n"));
    Ok((steps, plan))
}

fn slow() -> Vec<&'static Step> {
    with_builds(|step| step.when != When::Always || step.kind == Kind::Setup)
}

fn named(names: &[&str]) -> Result<Vec<&'static Step>> {
    match names
        .iter()
        .find(|name| !STEPS.iter().any(|it| it.name == **name))
    {
        Some(unknown) => Err(format!("there is no step '{unknown}'; --list shows them").into()),
        None => Ok(with_builds(|step| names.contains(&step.name))),
    }
}

fn with_builds(is_wanted: impl Fn(&Step) -> bool) -> Vec<&'static Step> {
    let is_needed = |step: &Step| {
        STEPS
            .iter()
            .any(|it| is_wanted(it) && it.needs.step() == Some(step.name))
    };
    STEPS
        .iter()
        .filter(|it| is_wanted(it) || is_needed(it))
        .collect()
}

/// Runs the steps in their order, and as many at a time as their [`Kind`] allows.
fn schedule(
    mut waiting: Vec<&'static Step>,
    execute: impl Fn(&'static Step) -> Outcome + Sync,
) -> Vec<Outcome> {
    let (mut outcomes, mut running, execute) = (Vec::<Outcome>::new(), Vec::new(), &execute);
    let (sender, ended) = mpsc::channel::<Outcome>();
    std::thread::scope(|scope| {
        while !running.is_empty() || !waiting.is_empty() {
            let build = |step: &Step| {
                outcomes
                    .iter()
                    .find(|it| Some(it.step.name) == step.needs.step())
            };
            let next = startable(&waiting, &running)
                .find(|step| step.needs == Needs::Nothing || build(step).is_some());
            waiting.retain(|step| next.is_none_or(|it| it.name != step.name));
            match next {
                Some(step) if build(step).is_some_and(|it| it.failed > 0) => {
                    outcomes.push(Outcome::not_run(step, "its build has failed"));
                }
                Some(step) => {
                    let sender = sender.clone();
                    scope.spawn(move || sender.send(execute(step)).is_ok());
                    running.push(step);
                }
                None => {
                    outcomes.extend(ended.recv());
                    running
                        .retain(|step| outcomes.last().is_some_and(|it| it.step.name != step.name));
                }
            }
        }
    });
    outcomes
}

/// The waiting steps for which the running ones leave room.
fn startable(
    waiting: &[&'static Step],
    running: &[&'static Step],
) -> impl Iterator<Item = &'static Step> {
    let is_foreground = |step: &&Step| step.kind != Kind::Background;
    let all = running.iter().chain(waiting).copied();
    let phase = all.filter(is_foreground).map(|it| it.kind).next();
    let foreground = waiting
        .iter()
        .copied()
        .filter(is_foreground)
        .take_while(move |it| Some(it.kind) == phase);
    let has_idle_time = phase.is_none_or(|it| it > Kind::Computing);
    let background = waiting
        .iter()
        .copied()
        .filter(move |it| !is_foreground(it) && has_idle_time);
    foreground.chain(background).filter(|step| {
        let lanes = if matches!(step.kind, Kind::Computing | Kind::Waiting) {
            2
        } else {
            1
        };
        running.iter().filter(|it| it.kind == step.kind).count() < lanes
    })
}

fn execute(repository: &Repository, step: &'static Step) -> Result<Outcome> {
    let began = Instant::now();
    let path = repository
        .target()
        .join(LOGS)
        .join(step.name.replace(' ', "-"));
    let log = File::create(&path)?;
    let mut command = repository.command("env");
    match step.kind {
        Kind::Background => command.args(["chrt", "--idle", "0", ".ci/step", BACKGROUND_TIMEOUT]),
        _ => command.args([".ci/step", STEP_TIMEOUT]),
    };
    command
        .arg(step.function())
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    let status = command.status()?.code();
    let output = String::from_utf8_lossy(&fs::read(path)?).into_owned();
    let may_skip =
        std::env::var("CI_MAY_SKIP").is_ok_and(|names| names.split(',').any(|it| it == step.name));
    Ok(Outcome {
        took: began.elapsed(),
        ..Outcome::of(step, status, output, may_skip)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Mutex;

    use super::*;

    fn names(steps: impl IntoIterator<Item = &'static Step>) -> Vec<&'static str> {
        steps.into_iter().map(|it| it.name).collect()
    }

    fn steps(names: &[&str]) -> Vec<&'static Step> {
        let find = |name: &&str| STEPS.iter().find(|it| it.name == *name).unwrap();
        names.iter().map(find).collect()
    }

    #[test]
    fn a_step_brings_its_build() {
        assert_eq!(
            names(named(&["limits"]).unwrap()),
            ["release build without C", "limits"]
        );
        assert!(named(&["limit"]).is_err());
    }

    #[test]
    fn the_background_starts_with_the_time_sensitive_steps() {
        let next =
            |waiting: &[&str], running: &[&str]| names(startable(&steps(waiting), &steps(running)));
        assert_eq!(
            next(&["licenses", "tests", "clippy", "crates"], &["site"]),
            ["licenses"]
        );
        assert_eq!(
            next(&["tests", "clippy", "crates"], &[]),
            ["tests", "clippy"]
        );
        assert_eq!(next(&["backups", "clippy"], &["tests"]), ["clippy"]);
        assert_eq!(next(&["clippy", "crates"], &["tidy"]), ["crates"]);
    }

    #[test]
    fn only_optional_steps_yield_to_the_deadline() {
        let late = |elapsed| {
            names(
                steps(&["tests", "backups"])
                    .into_iter()
                    .filter(|it| is_too_late(it, elapsed, DEADLINE)),
            )
        };
        assert_eq!(late(DEADLINE), ["backups"]);
        assert!(late(DEADLINE / 2).is_empty());
    }

    #[test]
    fn kinds_do_not_overlap_and_a_failed_build_fails_its_steps() {
        let (events, failing) = (Mutex::new(Vec::new()), Needs::Release.step().unwrap());
        let outcomes = schedule(STEPS.iter().collect(), |step| {
            events.lock().unwrap().push(step.kind);
            std::thread::yield_now();
            events.lock().unwrap().push(step.kind);
            Outcome::of(
                step,
                Some((step.name == failing).into()),
                String::new(),
                false,
            )
        });
        let events = events.into_inner().unwrap();
        assert!(
            events
                .iter()
                .filter(|it| **it != Kind::Background)
                .is_sorted()
        );
        assert_eq!(outcomes.len(), STEPS.len());
        for it in outcomes {
            assert_eq!(
                it.failed > 0,
                it.step.name == failing || it.step.needs == Needs::Release
            );
        }
    }
}
