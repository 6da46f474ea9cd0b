//! One node: a process, where it is, and the directory that outlives it.

use std::ffi::OsString;
use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, prlimit};
use tokio::net::TcpSocket;

use crate::{Result, eventually};

/// The program `ferrolite`, and what starts it: an emulator, or what puts it into a network namespace.
#[derive(Debug, Clone, Default)]
pub struct Program {
    /// The file.
    pub path: PathBuf,
    /// Words in front of its path.
    pub runner: Vec<OsString>,
}

impl Program {
    /// A command without arguments yet. What our caller has set for himself does not reach it.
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

/// A node. Its process is killed when this is dropped.
#[derive(Debug)]
pub struct Node {
    /// Its number.
    pub id: u64,
    /// Where it serves, `HOST:PORT`.
    pub address: String,
    /// What it keeps.
    pub directory: PathBuf,
    /// What it is started with.
    pub program: Program,
    /// Further arguments, at each start.
    pub arguments: Vec<String>,
    /// Variables of its environment.
    pub environment: Vec<(String, OsString)>,
    /// Whether Ctrl-C at our terminal does not reach its process. Then we have to end it.
    pub has_own_process_group: bool,
    out: PathBuf,
    log: PathBuf,
    /// Keeps the port while no process has it: bound, and not listening.
    port: Option<TcpSocket>,
    child: Option<Child>,
    /// Of the process, for those who watch it; 0 while there is none.
    pid: Arc<AtomicU32>,
    is_suspended: bool,
    is_ending: bool,
}

/// Takes a port of the system's choice. The socket is bound and does not listen, which keeps others off the port, and lets a node
/// have it.
fn reserve() -> Result<(TcpSocket, String)> {
    let port = TcpSocket::new_v4()?;
    port.set_reuseaddr(true)?;
    port.bind(SocketAddr::from(([127, 0, 0, 1], 0)))?;
    let address = port.local_addr()?.to_string();
    Ok((port, address))
}

impl Node {
    /// A node that has not been started yet. What it prints and logs goes to the directory `logs`.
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

    /// A node on the loopback interface that has not been started yet, with everything it writes below `root`.
    ///
    /// # Errors
    /// When there is no port for it.
    pub fn on_loopback(id: u64, root: &Path, program: Program) -> Result<Self> {
        let (port, address) = reserve()?;
        let directory = root.join(format!("node-{id}"));
        let mut node = Self::new(id, address, directory, root, program);
        node.port = Some(port);
        Ok(node)
    }

    /// Gives a node on the loopback interface another port, for its next start.
    ///
    /// # Errors
    /// When it runs, or there is no other port.
    pub fn relocate(&mut self) -> Result<()> {
        if self.is_running() {
            return Err(format!("node {} has its port", self.id).into());
        }
        let (port, address) = reserve()?;
        (self.port, self.address) = (Some(port), address);
        Ok(())
    }

    /// The command that starts it.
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

    /// Starts the process and does not wait for it.
    ///
    /// # Errors
    /// When it runs already, or the program cannot be started.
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

    /// The line with which the process has said that it is ready.
    #[must_use]
    pub fn ready_line(&self) -> Option<String> {
        let printed = std::fs::read_to_string(&self.out).unwrap_or_default();
        let mut lines = printed.lines();
        let line = lines.find(|line| line.starts_with("ready: "));
        line.map(str::to_owned)
    }

    /// Waits until the process has said that it is ready, and returns the line.
    ///
    /// # Errors
    /// When it ends instead, or takes too long.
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

    /// Whether there is a process.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Whether it was asked to end, and has not been started since.
    #[must_use]
    pub fn is_ending(&self) -> bool {
        self.is_ending
    }

    /// How the process has ended, if it has and this was not asked before.
    ///
    /// # Errors
    /// When the system does not say.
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

    /// Waits until the process has ended.
    ///
    /// # Errors
    /// When it does not end in time.
    pub async fn ended(&mut self) -> Result<ExitStatus> {
        let what = format!("the end of node {}", self.id);
        eventually(&what, async || self.exited()).await
    }

    fn forget_process(&mut self) -> Option<Child> {
        self.is_suspended = false;
        self.pid.store(0, Ordering::Relaxed);
        self.child.take()
    }

    /// Ends the process as a crash would.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn kill(&mut self) -> Result<()> {
        if let Some(mut child) = self.forget_process() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Suspends the process, and waits until none of its threads runs.
    ///
    /// # Errors
    /// When the system refuses.
    pub async fn suspend(&mut self) -> Result<()> {
        self.signal(Signal::STOP)?;
        self.is_suspended = true;
        let threads = self.proc_file("task");
        let what = format!("node {} is suspended", self.id);
        eventually(&what, async || {
            let mut running = std::fs::read_dir(&threads)?.flatten().filter(|thread| {
                let stat = std::fs::read_to_string(thread.path().join("stat"));
                // The state comes after the name in parentheses. A thread that has just ended has none.
                stat.is_ok_and(|stat| ![") T ", ") Z "].iter().any(|state| stat.contains(state)))
            });
            Ok(running.next().is_none().then_some(()))
        })
        .await
    }

    /// Lets the process go on, if it was suspended.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn resume(&mut self) -> Result<()> {
        match std::mem::take(&mut self.is_suspended) {
            true => self.signal(Signal::CONT),
            false => Ok(()),
        }
    }

    /// Asks the process to end as an operator would.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn terminate(&mut self) -> Result<()> {
        self.is_ending = true;
        self.signal(Signal::TERM)
    }

    /// Sends a signal to the process, if there is one.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        if let Some(child) = &self.child {
            kill_process(Pid::from_child(child), signal)?;
        }
        Ok(())
    }

    /// Lets the process have at most this many files and connections open from now on.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn limit_descriptors(&self, limit: u64) -> Result<()> {
        let child = self.child.as_ref().ok_or("the node does not run")?;
        let limits = Rlimit {
            current: Some(limit),
            maximum: Some(limit),
        };
        prlimit(Some(Pid::from_child(child)), Resource::Nofile, limits)?;
        Ok(())
    }

    /// A file of the system's account of the process.
    fn proc_file(&self, file: &str) -> PathBuf {
        let pid = self.pid.load(Ordering::Relaxed).to_string();
        ["/proc", &pid, file].iter().collect()
    }

    /// How much of one processor the process uses, by the system's account over a while.
    ///
    /// # Errors
    /// When there is no account of it.
    pub async fn cpu_usage(&self, over: Duration) -> Result<f64> {
        /// The unit of the account: `USER_HZ`, which is 100 on every Linux.
        const TICKS_PER_SECOND: f64 = 100.0;
        let ticks = || -> Result<f64> {
            let stat = std::fs::read_to_string(self.proc_file("stat"))?;
            // Fields 14 and 15, counted from the end of the second, which is the program's name in parentheses.
            let (_, fields) = stat.rsplit_once(')').ok_or("an account without a name")?;
            let ticks = fields.split_whitespace().skip(11).take(2);
            Ok(ticks.map(str::parse::<f64>).sum::<Result<_, _>>()?)
        };
        let (begun, before) = (Instant::now(), ticks()?);
        tokio::time::sleep(over).await;
        Ok((ticks()? - before) / TICKS_PER_SECOND / begun.elapsed().as_secs_f64())
    }

    /// Looks at the memory of the process, also when it is another one by then.
    #[must_use]
    pub fn memory(&self) -> Memory {
        Memory(Arc::clone(&self.pid))
    }

    /// Everything that the node has logged since it was first started.
    #[must_use]
    pub fn log(&self) -> String {
        let log = std::fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    }

    /// The lines that the node has logged as errors since it was first started.
    #[must_use]
    pub fn errors(&self) -> Vec<String> {
        let is_error = |line: &&str| line.contains("ERROR") || line.contains("panicked");
        let log = self.log();
        log.lines().filter(is_error).map(str::to_owned).collect()
    }

    /// The file of a database.
    ///
    /// # Errors
    /// When no database can have that name.
    pub fn database(&self, name: &str) -> Result<PathBuf> {
        let file = ferrolite_pager::file_name(name)?;
        Ok(self.directory.join("databases").join(file))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Nobody is left to be told that it failed.
        let _ = self.kill();
    }
}

/// The memory of a node's process, by the system's account.
#[derive(Debug, Clone)]
pub struct Memory(Arc<AtomicU32>);

impl Memory {
    /// What it has in use, in KiB. None while there is no process.
    #[must_use]
    pub fn resident_kib(&self) -> Option<u64> {
        self.field("VmRSS:")
    }

    /// The most that it has had in use so far, in KiB.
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
