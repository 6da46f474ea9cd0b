//! A node wrapper for tests, which panics on errors, and helpers for running the program.

use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Output, Stdio};

use ferrolite_harness::Program;
use rustix::process::{Pid, Signal, kill_process};

/// The environment variable with a wrapper command for the program, such as an emulator for cross-compiled tests.
const RUNNER: &str = "FERROLITE_RUNNER";

/// Returns the program under test, including its wrapper.
pub fn ferrolite() -> Program {
    let runner = std::env::var(RUNNER).unwrap_or_default();
    Program {
        path: env!("CARGO_BIN_EXE_ferrolite").into(),
        runner: runner.split_whitespace().map(Into::into).collect(),
    }
}

/// Returns a command that runs the program under test.
pub fn program() -> Command {
    ferrolite().command()
}

/// Runs a command to completion.
///
/// # Panics
/// Panics on timeout.
pub async fn finished(command: &mut Command) -> Output {
    let child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let pid = Pid::from_child(&child);
    let output = tokio::task::spawn_blocking(move || child.wait_with_output());
    match tokio::time::timeout(super::WAIT_TIMEOUT, output).await {
        Ok(output) => output.unwrap().unwrap(),
        Err(_) => {
            kill_process(pid, Signal::KILL).expect("the program can be killed");
            panic!("{command:?} did not end in {:?}", super::WAIT_TIMEOUT);
        }
    }
}

/// Converts a program's output to a string.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A node of a [`Cluster`](super::Cluster).
#[derive(Debug)]
pub struct Node<'a>(pub(super) &'a mut ferrolite_harness::Node);

impl Deref for Node<'_> {
    type Target = ferrolite_harness::Node;

    fn deref(&self) -> &Self::Target {
        self.0
    }
}

impl DerefMut for Node<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.0
    }
}

impl Node<'_> {
    /// Assigns the node a new port for its next start.
    pub fn relocate(&mut self) {
        self.0.relocate().unwrap();
    }

    /// Starts the process without waiting for it.
    pub fn spawn(&mut self, how: &[&str]) {
        self.0.spawn(how).unwrap();
    }

    /// Waits for the ready line, and returns it.
    pub async fn ready(&mut self) -> String {
        self.0.ready().await.unwrap()
    }

    /// Starts the node and waits until it serves.
    pub async fn start(&mut self, how: &[&str]) -> String {
        self.spawn(how);
        self.ready().await
    }

    /// Returns the exit status if the process has exited.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        self.0.exited().unwrap()
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        self.0.signal(signal).unwrap();
    }

    /// Sets the file descriptor limit of the running process.
    pub fn limit_descriptors(&self, limit: u64) {
        self.0.limit_descriptors(limit).unwrap();
    }

    /// Returns the peak resident memory of the process, in bytes.
    #[cfg(target_os = "linux")]
    pub fn peak_memory(&self) -> u64 {
        self.memory().peak_kib().unwrap() << 10
    }

    /// Suspends the process and waits until all its threads have stopped.
    pub async fn suspend(&mut self) {
        self.0.suspend().await.unwrap();
    }

    /// Resumes a suspended process.
    pub fn resume(&mut self) {
        self.0.resume().unwrap();
    }

    /// Kills the process, which simulates a crash.
    pub fn kill(&mut self) {
        self.0.kill().unwrap();
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub async fn terminate(&mut self) -> ExitStatus {
        self.0.terminate().unwrap();
        self.ended().await
    }

    /// Waits for the process to exit.
    pub async fn ended(&mut self) -> ExitStatus {
        self.0.ended().await.unwrap()
    }

    /// Returns the path of a database file.
    pub fn database(&self, name: &str) -> PathBuf {
        self.0.database(name).unwrap()
    }
}
