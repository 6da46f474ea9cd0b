//! `cargo xtask ci`: selects [steps](steps::STEPS) and runs them. A step runs even if an earlier one has failed, unless it needs that one.

mod report;
mod steps;

use std::fs::{self, File};
use std::process::Stdio;
use std::sync::mpsc;
use std::time::Instant;

use self::report::Outcome;
use self::steps::{Kind, Needs, STEPS, Step, TURNS, When};
use crate::Result;
use crate::repository::Repository;

const STEP_TIMEOUT: &str = "45m";

pub fn list() -> Result {
    STEPS.iter().for_each(|it| println!("{}", it.name));
    Ok(())
}

pub fn run(repository: &Repository, arguments: &[String]) -> Result {
    if arguments == ["--list"] {
        return list();
    }
    let (steps, began) = (select(arguments, turn(repository)?)?, Instant::now());
    fs::create_dir_all(repository.target().join("ci"))?;
    let outcomes = schedule(steps, |step| {
        println!(
            "=== {} starts after {} min",
            step.name,
            began.elapsed().as_secs() / 60
        );
        let outcome = execute(repository, step)
            .unwrap_or_else(|error| Outcome::not_run(step, &error.to_string()));
        println!("\n=== {outcome}\n{}", outcome.output);
        outcome
    });
    report::summarize(repository, &outcomes, began.elapsed())
}

/// `CI_TURN`, or else the commit's hash.
fn turn(repository: &Repository) -> Result<u32> {
    if let Ok(turn) = std::env::var("CI_TURN") {
        return Ok(turn.parse()?);
    }
    let commits = repository
        .git_paths("log", &["-1", "--format=%H"])
        .unwrap_or_default();
    Ok(u32::from_str_radix(
        commits.first().and_then(|it| it.get(..7)).unwrap_or("0"),
        16,
    )?)
}

fn select(arguments: &[String], turn: u32) -> Result<Vec<&'static Step>> {
    let is_slow = arguments == ["--slow"];
    if let Some(unknown) = arguments
        .iter()
        .find(|name| !is_slow && !STEPS.iter().any(|it| it.name == *name))
    {
        return Err(format!("there is no step '{unknown}'; --list shows them").into());
    }
    let is_wanted = |step: &Step| match arguments {
        [] => [When::Always, When::Turn(turn % TURNS)].contains(&step.when),
        _ if is_slow => step.when != When::Always || step.kind == Kind::Setup,
        names => names.iter().any(|it| it == step.name),
    };
    let is_needed = |step: &Step| {
        STEPS
            .iter()
            .any(|it| is_wanted(it) && it.needs.step() == Some(step.name))
    };
    Ok(STEPS
        .iter()
        .filter(|it| is_wanted(it) || is_needed(it))
        .collect())
}

fn schedule(
    steps: Vec<&'static Step>,
    execute: impl Fn(&'static Step) -> Outcome + Sync,
) -> Vec<Outcome> {
    let (mut outcomes, execute) = (Vec::<Outcome>::new(), &execute);
    let (sender, ended) = mpsc::channel();
    std::thread::scope(|scope| {
        for phase in steps.chunk_by(|a, b| a.kind == b.kind) {
            let (mut waiting, mut running) = (phase.to_vec(), 0);
            while running > 0 || !waiting.is_empty() {
                let build = |step: &Step| {
                    outcomes
                        .iter()
                        .find(|it| Some(it.step.name) == step.needs.step())
                };
                let next = waiting.iter().position(|step| {
                    let lanes = if matches!(step.kind, Kind::Computing | Kind::Waiting) {
                        2
                    } else {
                        1
                    };
                    running < lanes && (step.needs == Needs::Nothing || build(step).is_some())
                });
                match next.map(|nth| waiting.remove(nth)) {
                    Some(step) if build(step).is_some_and(|it| it.failed > 0) => {
                        outcomes.push(Outcome::not_run(step, "its build has failed"));
                    }
                    Some(step) => {
                        let sender = sender.clone();
                        scope.spawn(move || sender.send(execute(step)).is_ok());
                        running += 1;
                    }
                    None => {
                        outcomes.extend(ended.recv());
                        running -= 1;
                    }
                }
            }
        }
    });
    outcomes
}

fn execute(repository: &Repository, step: &'static Step) -> Result<Outcome> {
    let (target, began) = (repository.target(), Instant::now());
    let path = target.join("ci").join(step.name.replace(' ', "-"));
    let log = File::create(&path)?;
    let mut command = repository.command(repository.path(".ci/step"));
    command
        .args([STEP_TIMEOUT, step.command])
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    match step.needs {
        Needs::TestBuild => command.env("FERROLITE", target.join("debug/ferrolite")),
        Needs::Release => command.env("FERROLITE", target.join("release/ferrolite")),
        Needs::Nothing | Needs::FuzzBuild => &mut command,
    };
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

    #[test]
    fn a_step_brings_its_build() {
        let names: Vec<_> = select(&["limits".into()], 0)
            .unwrap()
            .iter()
            .map(|it| it.name)
            .collect();
        assert_eq!(names, ["release build without C", "limits"]);
        assert!(select(&["limit".into()], 0).is_err());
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
        assert!(events.into_inner().unwrap().is_sorted());
        assert_eq!(outcomes.len(), STEPS.len());
        for it in outcomes {
            assert_eq!(
                it.failed > 0,
                it.step.name == failing || it.step.needs == Needs::Release
            );
        }
    }
}
