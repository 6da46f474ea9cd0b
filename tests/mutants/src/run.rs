//! Runs a program with one mutant enabled, or with none.

use std::io::Error;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use tempfile::NamedTempFile;

use crate::mutant::SWITCH;

/// The interval at which the process is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How a run ended.
pub enum End {
    /// The process exited.
    Exited(ExitStatus),
    /// The process was killed after the timeout.
    TimedOut,
    /// The process was killed because its result was no longer needed.
    Stopped,
}

/// The result of a run.
pub struct Ended {
    pub end: End,
    /// The standard output.
    pub said: String,
    /// The standard error.
    pub complained: String,
}

/// Runs a program until it exits, `timeout` expires, or `is_enough` returns `true` for its output file.
pub fn run(
    program: &Path,
    prepare: impl FnOnce(&mut Command),
    mutant: Option<&str>,
    timeout: Duration,
    is_enough: impl Fn(&Path) -> bool,
) -> Result<Ended, String> {
    let unable = |error: Error| format!("{}: {error}", program.display());
    let said = NamedTempFile::new().map_err(unable)?;
    let complained = NamedTempFile::new().map_err(unable)?;
    let mut command = Command::new(program);
    prepare(&mut command);
    command
        .env_remove(SWITCH)
        .envs(mutant.map(|mutant| (SWITCH, mutant)))
        .stdin(Stdio::null())
        .stdout(said.reopen().map_err(unable)?)
        .stderr(complained.reopen().map_err(unable)?);
    let mut running = command.spawn().map_err(unable)?;
    let begun = Instant::now();
    let end = loop {
        if let Some(status) = running.try_wait().map_err(unable)? {
            break End::Exited(status);
        }
        let is_enough = is_enough(said.path());
        if is_enough || begun.elapsed() > timeout {
            let killed = running.kill().and_then(|()| running.wait());
            killed.map_err(unable)?;
            break if is_enough {
                End::Stopped
            } else {
                End::TimedOut
            };
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    Ok(Ended {
        end,
        said: text(said.path()),
        complained: text(complained.path()),
    })
}

/// Returns the current contents of a file.
pub fn text(path: &Path) -> String {
    let bytes = std::fs::read(path).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}
