//! The driver of the history test. The exit status is 0 if all checks pass, 1 if one fails, and 2 if the test cannot run.

use std::process::ExitCode;

use clap::Parser;
use ferrolite_conformance::{Options, run};
use ferrolite_harness::run_harness;
use tokio::task::LocalSet;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let options = Options::parse();
    run_harness("history", async |mut interrupted| {
        let tasks = LocalSet::new();
        tokio::select! {
            passed = tasks.run_until(run(&options)) => passed,
            _ = interrupted.changed() => Err("interrupted; nothing was checked".into()),
        }
    })
    .await
}
