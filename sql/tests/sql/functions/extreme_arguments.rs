//! Runs the fuzz target `sql_functions` on its corpus and on seeded input for each function, in a process with a memory
//! limit.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::Command;

use super::target::{Callable, Caller, TARGETS};
use crate::support::repetitions;
use crate::tape::Tape;

/// The environment variable that is set in the limited process.
const LIMITED: &str = "FERROLITE_TEST_LIMITED";
const MEMORY_KIB: u32 = 192 << 10;
/// Ends a function that never returns. The whole test needs a few seconds.
const CPU_SECONDS: u32 = 600;
/// The number of statements per function in CI. `FERROLITE_FUZZ_ROUNDS` overrides it.
const ROUNDS: u64 = 24;
/// Enough for about ten calls of a statement.
const INPUT_BYTES: usize = 80;

/// No function aborts the process, panics or returns an oversized value.
#[test]
fn every_function_survives_extreme_arguments() {
    in_limited_process(
        "functions::extreme_arguments::every_function_survives_extreme_arguments",
        call_all,
    );
}

/// Runs `body`, which is the test with this name, in a process with limits.
pub(super) fn in_limited_process(test: &str, body: fn()) {
    if std::env::var_os(LIMITED).is_some() {
        return body();
    }
    let output = Command::new("sh")
        .args([
            "-c",
            &format!("ulimit -d {MEMORY_KIB} && ulimit -t {CPU_SECONDS} && exec \"$@\""),
            "sh",
        ])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture"])
        .env(LIMITED, "1")
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    let last = stdout.lines().rfind(|line| line.contains("calling "));
    assert!(
        output.status.success(),
        "{}, last {last:?}\n{stderr}",
        output.status
    );
    assert!(stdout.contains("1 passed"), "{stdout}");
}

fn call_all() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus/sql_functions");
    for seed in std::fs::read_dir(corpus).unwrap() {
        TARGETS[0].1(&std::fs::read(seed.unwrap().path()).unwrap());
    }
    let rounds = std::env::var("FERROLITE_FUZZ_ROUNDS")
        .map_or(repetitions(8, ROUNDS), |it| it.parse().unwrap());
    let mut caller = Caller::default();
    let (mut failed, mut with_results) = (Vec::new(), 0);
    for index in 0..caller.callables.len() {
        let name = match &caller.callables[index] {
            Callable::Function { name, .. } => name.clone(),
            Callable::Query(query) => (*query).to_owned(),
        };
        println!("calling {name}");
        let mut random = fastrand::Rng::with_seed(index as u64);
        let mut results = 0;
        for _ in 0..rounds {
            let mut input = [0; INPUT_BYTES];
            random.fill(&mut input);
            let call = || caller.call(&caller.callables[index], Tape::new(&input));
            let Ok(count) = catch_unwind(AssertUnwindSafe(call)) else {
                eprintln!("{name} failed on {input:?}");
                failed.push(name);
                // The engine must not be used again.
                std::mem::forget(std::mem::take(&mut caller));
                break;
            };
            results += count;
        }
        with_results += usize::from(results > 0);
    }
    assert!(failed.is_empty(), "{failed:?}");
    assert!(
        with_results > 200,
        "only {with_results} functions returned anything"
    );
}
