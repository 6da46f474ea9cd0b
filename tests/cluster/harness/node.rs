//! One node, as tests want it: what goes wrong ends the test.

use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Output, Stdio};

use ferrolite_processes::Program;
use rustix::process::{Pid, Signal, kill_process};

/// What starts the program under test, in front of its path: an emulator, where the tests were built for another machine.
const RUNNER: &str = "FERROLITE_RUNNER";

/// The program under test, as nodes are started with it.
pub fn ferrolite() -> Program {
    let runner = std::env::var(RUNNER).unwrap_or_default();
    Program {
        path: env!("CARGO_BIN_EXE_ferrolite").into(),
        runner: runner.split_whitespace().map(Into::into).collect(),
    }
}

/// The program under test.
pub fn program() -> Command {
    ferrolite().command()
}

/// Runs a command to its end.
///
/// # Panics
/// When it does not end in time.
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

/// What a program wrote, as text.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A node of a [`Cluster`](super::Cluster).
#[derive(Debug)]
pub struct Node<'a>(pub(super) &'a mut ferrolite_processes::Node);

impl Deref for Node<'_> {
    type Target = ferrolite_processes::Node;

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
    /// Gives the node another port, for its next start.
    pub fn relocate(&mut self) {
        self.0.relocate().unwrap();
    }

    /// Starts the process and does not wait for it.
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

    /// How the process has ended, if it has.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        self.0.exited().unwrap()
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        self.0.signal(signal).unwrap();
    }

    /// Lets the process have at most this many files and connections open from now on.
    pub fn limit_descriptors(&self, limit: u64) {
        self.0.limit_descriptors(limit).unwrap();
    }

    /// The most memory that the process has had so far, in bytes.
    #[cfg(target_os = "linux")]
    pub fn peak_memory(&self) -> u64 {
        self.memory().peak_kib().unwrap() << 10
    }

    /// Suspends the process, and waits until none of its threads runs.
    pub async fn suspend(&mut self) {
        self.0.suspend().await.unwrap();
    }

    /// Lets a suspended process go on.
    pub fn resume(&mut self) {
        self.0.resume().unwrap();
    }

    /// Ends the process as a crash would.
    pub fn kill(&mut self) {
        self.0.kill().unwrap();
    }

    /// Asks the process to end, and waits until it has.
    pub async fn terminate(&mut self) -> ExitStatus {
        self.0.terminate().unwrap();
        self.ended().await
    }

    /// Waits until the process has ended.
    pub async fn ended(&mut self) -> ExitStatus {
        self.0.ended().await.unwrap()
    }

    /// The file of a database.
    pub fn database(&self, name: &str) -> PathBuf {
        self.0.database(name).unwrap()
    }
}
