//! Counts the checks in the output of steps, and summarizes a run.

use std::fmt;
use std::time::Duration;

use super::steps::{Needs, Step};
use crate::Result;
use crate::repository::Repository;

/// The exit status of a script that lacks a tool.
const MISSING_TOOL: i32 = 77;

/// A step that has neither passed nor failed was skipped.
pub struct Outcome {
    pub step: &'static Step,
    pub passed: u32,
    pub failed: u32,
    pub took: Duration,
    pub output: String,
}

impl Outcome {
    /// A step that prints no counts is one check. One that reports no checks has failed.
    pub fn of(step: &'static Step, status: Option<i32>, output: String, may_skip: bool) -> Self {
        let counted = output
            .lines()
            .filter_map(counts)
            .reduce(|a, b| (a.0 + b.0, a.1 + b.1));
        let (passed, failed) = match (status, counted) {
            (Some(MISSING_TOOL), _) if may_skip => (0, 0),
            (Some(0), None) => (1, 0),
            (Some(0), Some(counted @ (1.., _))) => counted,
            _ => counted.map_or((0, 1), |(passed, failed)| (passed, failed.max(1))),
        };
        Self {
            step,
            passed,
            failed,
            took: Duration::ZERO,
            output,
        }
    }

    pub fn not_run(step: &'static Step, reason: &str) -> Self {
        Self::of(step, None, format!("not run: {reason}"), false)
    }

    pub fn skipped(step: &'static Step, reason: &str) -> Self {
        Self::of(step, Some(MISSING_TOOL), reason.to_owned(), true)
    }

    /// The lines that name failures, or else the last ones.
    fn failures(&self) -> Vec<&str> {
        let is_failure = |line: &&str| {
            ["---- ", "not ok", "FAILED", "error:", "error["]
                .iter()
                .any(|it| line.starts_with(it))
        };
        let lines = self.output.lines();
        let named: Vec<_> = lines.clone().filter(is_failure).take(20).collect();
        match named.is_empty() {
            true => lines
                .clone()
                .skip(lines.count().saturating_sub(5))
                .collect(),
            false => named,
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            step,
            passed,
            failed,
            took,
            ..
        } = self;
        let verdict = match (passed, failed) {
            (0, 0) => "SKIPPED",
            (_, 0) => "ok",
            _ => "FAILED",
        };
        write!(
            f,
            "{:28} {:5} s {passed:6} passed {failed:4} failed  {verdict}",
            step.name,
            took.as_secs()
        )
    }
}

/// Reads the totals of a script or of a Rust test program.
fn counts(line: &str) -> Option<(u32, u32)> {
    let (passed, rest) = match line.strip_prefix("test result: ") {
        Some(rest) => rest.split_once(". ")?.1.split_once(" passed; ")?,
        None => line.split_once(" passed, ")?,
    };
    Some((
        passed.parse().ok()?,
        rest.split_once(" failed")?.0.parse().ok()?,
    ))
}

/// The seconds of each program in the output of `cargo test`.
fn test_times(output: &str) -> impl Iterator<Item = (f64, String)> {
    output.split("     Running ").skip(1).filter_map(|it| {
        let name = between(it, "deps/", "-")?;
        Some((
            between(it, "finished in ", "s")?.parse().ok()?,
            name.to_owned(),
        ))
    })
}

/// The seconds of each unit in the page of `cargo build --timings`.
fn build_times(page: &str) -> impl Iterator<Item = (f64, String)> {
    page.split("\"i\": ").skip(1).filter_map(|unit| {
        let field =
            |name| Some(between(unit, &format!("\"{name}\": "), ",")?.replace(['"', '\\'], ""));
        Some((
            field("duration")?.parse().ok()?,
            field("name")? + field("target")?.as_str(),
        ))
    })
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

fn print_slowest(title: &str, mut times: Vec<(f64, String)>) {
    times.sort_by(|a, b| b.0.total_cmp(&a.0));
    println!("The slowest {title}:");
    for (seconds, name) in times.iter().take(12) {
        println!("{seconds:6.0} s  {name}");
    }
}

/// The last line is `N passed, N failed`.
pub fn summarize(repository: &Repository, outcomes: &[Outcome], took: Duration) -> Result {
    for it in outcomes {
        if Some(it.step.name) == Needs::TestBuild.step() {
            let page = std::fs::read_to_string(
                repository.target().join("cargo-timings/cargo-timing.html"),
            );
            print_slowest("crates", build_times(&page.unwrap_or_default()).collect());
        } else if it.step.name == "tests" {
            print_slowest("test programs", test_times(&it.output).collect());
        }
    }
    outcomes.iter().for_each(|it| println!("{it}"));
    for it in outcomes.iter().filter(|it| it.failed > 0 || it.passed == 0) {
        println!("--- {}:\n{}", it.step.name, it.failures().join("\n"));
    }
    let (passed, failed) = outcomes
        .iter()
        .fold((0, 0), |sum, it| (sum.0 + it.passed, sum.1 + it.failed));
    println!("took {} min {} s", took.as_secs() / 60, took.as_secs() % 60);
    let totals = format!("{passed} passed, {failed} failed");
    if failed > 0 {
        return Err(totals.into());
    }
    println!("{totals}");
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing)]
    use super::*;
    use crate::ci::steps::STEPS;

    #[test]
    fn a_step_passes_only_with_a_good_status_and_checks() {
        for (status, output, may_skip, expected) in [
            (Some(0), "done", false, (1, 0)),
            (
                Some(0),
                "3 passed, 0 failed, 1 skipped\ntest result: ok. 2 passed; 0 failed; 0 ignored",
                false,
                (5, 0),
            ),
            (Some(0), "3 passed, 2 failed", false, (3, 2)),
            (
                Some(0),
                "test result: ok. 0 passed; 0 failed;",
                false,
                (0, 1),
            ),
            (Some(124), "3 passed, 0 failed", true, (3, 1)),
            (None, "", false, (0, 1)),
            (Some(MISSING_TOOL), "", false, (0, 1)),
            (Some(MISSING_TOOL), "", true, (0, 0)),
        ] {
            let outcome = Outcome::of(&STEPS[0], status, output.to_owned(), may_skip);
            assert_eq!(
                (outcome.passed, outcome.failed),
                expected,
                "{status:?} {output}"
            );
        }
    }
}
