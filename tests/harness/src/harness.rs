//! The entry point of the long-running test programs: signal handling and exit status.

use std::process::ExitCode;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::Result;

/// Runs the program `name` and returns its exit status: 0 if `run` returns `true`, 1 if it returns `false`, and 2 on
/// error.
///
/// `run` receives the number of SIGINT and SIGTERM signals so far. After the first signal, it should stop the load and
/// run its checks. The second signal cancels it.
pub async fn run_harness(
    name: &str,
    run: impl AsyncFnOnce(watch::Receiver<u32>) -> Result<bool>,
) -> ExitCode {
    let (interrupts, interrupted) = watch::channel(0);
    let listening = tokio::spawn(listen(interrupts));
    let mut abandoned = interrupted.clone();
    let ended = tokio::select! {
        ended = run(interrupted) => ended,
        _ = abandoned.wait_for(|count| *count > 1) => Err("interrupted twice; nothing was checked".into()),
    };
    listening.abort();
    match ended {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{name}: {error}");
            ExitCode::from(2)
        }
    }
}

/// Counts SIGINT and SIGTERM.
async fn listen(interrupts: watch::Sender<u32>) {
    let (Ok(mut interrupt), Ok(mut terminate)) = (
        signal(SignalKind::interrupt()),
        signal(SignalKind::terminate()),
    ) else {
        return;
    };
    loop {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        interrupts.send_modify(|count| *count += 1);
    }
}
