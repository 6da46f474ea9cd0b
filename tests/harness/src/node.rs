//! A node process, with its address and its data directory.

use std::ffi::OsString;
use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tokio::net::TcpSocket;

use crate::{Result, eventually};

/// The `ferrolite` binary and an optional wrapper, such as an emulator or `ip netns exec`.
#[derive(Debug, Clone, Default)]
pub struct Program {
    /// The path of the binary.
    pub path: PathBuf,
    /// The wrapper command that precedes the path.
    pub runner: Vec<OsString>,
}

impl Program {
    /// Returns a command without arguments. The caller's `FERROLITE_LOG` and `FERROLITE_SERVERS` are not inherited.
    #[must_use]
    pub fn command(&self) -> Command {
        let path = self.path.as_os_str();
        let mut words = self.runner.iter().map(OsString::as_os_str).chain([path]);
        let mut command = Command::new(words.next().unwrap_or(path));
        command
            .args(words)
            .env_remove("FERROLITE_LOG")
            .env_remove("FERROLITE_SERVERS");
        command
    }
}

/// A node, whose process is killed on drop.
#[derive(Debug)]
pub struct Node {
    /// The node ID.
    pub id: u64,
    /// The node's address, as `HOST:PORT`.
    pub address: String,
    /// The data directory.
    pub directory: PathBuf,
    /// The program to run.
    pub program: Program,
    /// Additional arguments for every start.
    pub arguments: Vec<String>,
    /// Additional environment variables.
    pub environment: Vec<(String, OsString)>,
    /// Whether the process has its own process group. Ctrl-C in the terminal then does not reach it, so the harness
    /// must stop it.
    pub has_own_process_group: bool,
    out: PathBuf,
    log: PathBuf,
    /// A bound socket that is not listening, which reserves the port while no process uses it.
    port: Option<TcpSocket>,
    child: Option<Child>,
    /// The process ID, shared with [`Memory`] handles. It is 0 while there is no process.
    pid: Arc<AtomicU32>,
    is_suspended: bool,
    is_ending: bool,
}

/// Reserves an ephemeral port. The socket is bound but not listening, so the port is not assigned again, yet a node can
/// bind it.
fn reserve() -> Result<(TcpSocket, String)> {
    let port = TcpSocket::new_v4()?;
    port.set_reuseaddr(true)?;
    port.bind(SocketAddr::from(([127, 0, 0, 1], 0)))?;
    let address = port.local_addr()?.to_string();
    Ok((port, address))
}

impl Node {
    /// Creates a node without starting it. Its output and its log go to the directory `logs`.
    #[must_use]
    pub fn new(
        id: u64,
        address: String,
        directory: PathBuf,
        logs: &Path,
        program: Program,
    ) -> Self {
        Self {
            id,
            address,
            directory,
            program,
            arguments: Vec::new(),
            environment: Vec::new(),
            has_own_process_group: true,
            out: logs.join(format!("node-{id}.out")),
            log: logs.join(format!("node-{id}.log")),
            port: None,
            child: None,
            pid: Arc::default(),
            is_suspended: false,
            is_ending: false,
        }
    }

    /// Creates a node on the loopback interface without starting it, with all its files under `root`.
    ///
    /// # Errors
    /// Returns an error if no port can be reserved.
    pub fn on_loopback(id: u64, root: &Path, program: Program) -> Result<Self> {
        let (port, address) = reserve()?;
        let directory = root.join(format!("node-{id}"));
        let mut node = Self::new(id, address, directory, root, program);
        node.port = Some(port);
        Ok(node)
    }

    /// Assigns a loopback node a new port for its next start.
    ///
    /// # Errors
    /// Returns an error if the node is running or no port can be reserved.
    pub fn relocate(&mut self) -> Result<()> {
        if self.is_running() {
            return Err(format!("node {} has its port", self.id).into());
        }
        let (port, address) = reserve()?;
        (self.port, self.address) = (Some(port), address);
        Ok(())
    }

    /// Returns the command that starts the node.
    #[must_use]
    pub fn command(&self) -> Command {
        let mut command = self.program.command();
        command
            .args(["serve", "--id", &self.id.to_string()])
            .args(["--address", &self.address, "--data-dir"])
            .arg(&self.directory)
            .args(&self.arguments)
            .envs(self.environment.iter().map(|(name, value)| (name, value)));
        command
    }

    /// Starts the process without waiting for it.
    ///
    /// # Errors
    /// Returns an error if the node is already running or the program cannot be started.
    pub fn spawn(&mut self, how: &[&str]) -> Result<()> {
        if self.is_running() {
            return Err(format!("node {} runs already", self.id).into());
        }
        let log = File::options().create(true).append(true).open(&self.log)?;
        let mut command = self.command();
        command
            .args(how)
            .stdin(Stdio::null())
            .stdout(File::create(&self.out)?)
            .stderr(log);
        if self.has_own_process_group {
            command.process_group(0);
        }
        let spawned = command.spawn();
        let child = spawned.map_err(|error| format!("{:?}: {error}", command.get_program()))?;
        self.pid.store(child.id(), Ordering::Relaxed);
        self.child = Some(child);
        self.is_ending = false;
        Ok(())
    }

    /// Returns the `ready:` line, if the process has printed it.
    #[must_use]
    pub fn ready_line(&self) -> Option<String> {
        let printed = std::fs::read_to_string(&self.out).unwrap_or_default();
        let mut lines = printed.lines();
        let line = lines.find(|line| line.starts_with("ready: "));
        line.map(str::to_owned)
    }

    /// Waits for the `ready:` line and returns it.
    ///
    /// # Errors
    /// Returns an error if the process exits first, or on timeout.
    pub async fn ready(&mut self) -> Result<String> {
        let what = format!("the ready line of node {}", self.id);
        eventually(&what, async || {
            if let Some(status) = self.exited()? {
                let id = self.id;
                return Err(format!("node {id} ended with {status} instead of serving").into());
            }
            Ok(self.ready_line())
        })
        .await
    }

    /// Returns whether the node has a process.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Returns whether [`terminate`](Self::terminate) has been called since the last start.
    #[must_use]
    pub fn is_ending(&self) -> bool {
        self.is_ending
    }

    /// Returns the exit status if the process has exited. Each exit is reported once.
    ///
    /// # Errors
    /// Returns an error if the process cannot be queried.
    pub fn exited(&mut self) -> Result<Option<ExitStatus>> {
        let Some(child) = &mut self.child else {
            return Ok(None);
        };
        let status = child.try_wait()?;
        if status.is_some() {
            self.forget_process();
        }
        Ok(status)
    }

    /// Waits until the process has exited.
    ///
    /// # Errors
    /// Returns an error on timeout.
    pub async fn ended(&mut self) -> Result<ExitStatus> {
        let what = format!("the end of node {}", self.id);
        eventually(&what, async || self.exited()).await
    }

    fn forget_process(&mut self) -> Option<Child> {
        self.is_suspended = false;
        self.pid.store(0, Ordering::Relaxed);
        self.child.take()
    }

    /// Kills the process with SIGKILL, which simulates a crash.
    ///
    /// # Errors
    /// Returns an error if the process cannot be killed or reaped.
    pub fn kill(&mut self) -> Result<()> {
        if let Some(mut child) = self.forget_process() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Suspends the process and waits until all its threads have stopped.
    ///
    /// # Errors
    /// Returns an error if the signal cannot be sent, or on timeout.
    pub async fn suspend(&mut self) -> Result<()> {
        self.signal(Signal::STOP)?;
        self.is_suspended = true;
        let threads = self.proc_file("task");
        let what = format!("node {} is suspended", self.id);
        eventually(&what, async || {
            let mut running = std::fs::read_dir(&threads)?.flatten().filter(|thread| {
                let stat = std::fs::read_to_string(thread.path().join("stat"));
                // The state follows the parenthesized name. A thread that has just exited has no `stat` file.
                stat.is_ok_and(|stat| ![") T ", ") Z "].iter().any(|state| stat.contains(state)))
            });
            Ok(running.next().is_none().then_some(()))
        })
        .await
    }

    /// Resumes the process if it is suspended.
    ///
    /// # Errors
    /// Returns an error if the signal cannot be sent.
    pub fn resume(&mut self) -> Result<()> {
        match std::mem::take(&mut self.is_suspended) {
            true => self.signal(Signal::CONT),
            false => Ok(()),
        }
    }

    /// Requests a graceful shutdown with SIGTERM.
    ///
    /// # Errors
    /// Returns an error if the signal cannot be sent.
    pub fn terminate(&mut self) -> Result<()> {
        self.is_ending = true;
        self.signal(Signal::TERM)
    }

    /// Sends a signal to the process, if there is one.
    ///
    /// # Errors
    /// Returns an error if the signal cannot be sent.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        if let Some(child) = &self.child {
            kill_process(Pid::from_child(child), signal)?;
        }
        Ok(())
    }

    /// Sets the file descriptor limit of the running process.
    ///
    /// # Errors
    /// Returns an error if the node is not running or `prlimit` fails.
    #[cfg(target_os = "linux")]
    pub fn limit_descriptors(&self, limit: u64) -> Result<()> {
        use rustix::process::{Resource, Rlimit, prlimit};

        let child = self.child.as_ref().ok_or("the node does not run")?;
        let limits = Rlimit {
            current: Some(limit),
            maximum: Some(limit),
        };
        prlimit(Some(Pid::from_child(child)), Resource::Nofile, limits)?;
        Ok(())
    }

    /// Only Linux can set the limit of another process.
    ///
    /// # Errors
    /// Always returns an error.
    #[cfg(not(target_os = "linux"))]
    pub fn limit_descriptors(&self, _limit: u64) -> Result<()> {
        Err("limiting the descriptors of a running node requires Linux".into())
    }

    /// Returns the path of a file in the process's `/proc` directory.
    fn proc_file(&self, file: &str) -> PathBuf {
        let pid = self.pid.load(Ordering::Relaxed).to_string();
        ["/proc", &pid, file].iter().collect()
    }

    /// Measures the process's CPU usage for `over`, as a fraction of one core.
    ///
    /// # Errors
    /// Returns an error if its `/proc` entry cannot be read.
    pub async fn cpu_usage(&self, over: Duration) -> Result<f64> {
        /// `USER_HZ`, the unit of the CPU times, is 100 on Linux.
        const TICKS_PER_SECOND: f64 = 100.0;
        let ticks = || -> Result<f64> {
            let stat = std::fs::read_to_string(self.proc_file("stat"))?;
            // Fields 14 and 15 are the user and system time. Count from the end of field 2, the parenthesized program
            // name.
            let (_, fields) = stat.rsplit_once(')').ok_or("an account without a name")?;
            let ticks = fields.split_whitespace().skip(11).take(2);
            Ok(ticks.map(str::parse::<f64>).sum::<Result<_, _>>()?)
        };
        let (begun, before) = (Instant::now(), ticks()?);
        tokio::time::sleep(over).await;
        Ok((ticks()? - before) / TICKS_PER_SECOND / begun.elapsed().as_secs_f64())
    }

    /// Returns a handle for reading the process's memory usage, which stays valid across restarts.
    #[must_use]
    pub fn memory(&self) -> Memory {
        Memory(Arc::clone(&self.pid))
    }

    /// Returns the node's log since its first start.
    #[must_use]
    pub fn log(&self) -> String {
        let log = std::fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    }

    /// Empties the log.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn clear_log(&self) -> Result<()> {
        Ok(std::fs::write(&self.log, "")?)
    }

    /// Returns the error and panic lines in the node's log since its first start.
    #[must_use]
    pub fn errors(&self) -> Vec<String> {
        let is_error = |line: &&str| line.contains("ERROR") || line.contains("panicked");
        let log = self.log();
        log.lines().filter(is_error).map(str::to_owned).collect()
    }

    /// Returns the path of a database file.
    ///
    /// # Errors
    /// Returns an error if the database name is invalid.
    pub fn database(&self, name: &str) -> Result<PathBuf> {
        let file = ferrolite_pager::file_name(name)?;
        Ok(self.directory.join("databases").join(file))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // An error cannot be reported from `drop`.
        let _ = self.kill();
    }
}

/// The memory usage of a node's process, read from `/proc`.
#[derive(Debug, Clone)]
pub struct Memory(Arc<AtomicU32>);

impl Memory {
    /// Returns the resident memory in KiB, or `None` while there is no process.
    #[must_use]
    pub fn resident_kib(&self) -> Option<u64> {
        self.field("VmRSS:")
    }

    /// Returns the peak resident memory in KiB.
    #[must_use]
    pub fn peak_kib(&self) -> Option<u64> {
        self.field("VmHWM:")
    }

    fn field(&self, name: &str) -> Option<u64> {
        let pid = self.0.load(Ordering::Relaxed);
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().next()?.parse().ok()
    }
}
