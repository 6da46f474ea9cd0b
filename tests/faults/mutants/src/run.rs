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

/// How a check reacted to a mutant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The check failed for this reason, and thus detected the mutant.
    Detected(String),
    /// The check was killed after its timeout. That detects nothing, because a slow machine has the same effect.
    TimedOut,
}

impl Verdict {
    /// Returns the text for the table.
    pub fn describe(&self) -> &str {
        match self {
            Self::Detected(why) => why,
            Self::TimedOut => "**nothing: timed out**",
        }
    }
}

/// The result of a run.
pub struct Ended {
    pub end: End,
    /// The standard output.
    pub said: String,
    /// The standard error.
    pub complained: String,
}

impl Ended {
    /// Returns the verdict, or `None` if the program succeeded or was stopped. `why` explains a failed exit.
    pub fn verdict(&self, why: impl FnOnce(ExitStatus) -> String) -> Option<Verdict> {
        match self.end {
            End::Exited(status) if status.success() => None,
            End::Exited(status) => Some(Verdict::Detected(why(status))),
            End::TimedOut => Some(Verdict::TimedOut),
            End::Stopped => None,
        }
    }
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn verdict(script: &str, timeout: Duration) -> Option<Verdict> {
        let prepare = |command: &mut Command| {
            command.args(["-c", script]);
        };
        let ended = run(Path::new("sh"), prepare, None, timeout, |_| false).unwrap();
        ended.verdict(|_| "failed".to_owned())
    }

    /// Only a program that fails by itself detects a mutant.
    #[test]
    fn a_timeout_detects_nothing() {
        let failed = Some(Verdict::Detected("failed".to_owned()));
        assert_eq!(verdict("exit 0", Duration::MAX), None);
        assert_eq!(verdict("exit 1", Duration::MAX), failed);
        let hung = verdict("while :; do :; done", Duration::ZERO);
        assert_eq!(hung, Some(Verdict::TimedOut));
    }
}
