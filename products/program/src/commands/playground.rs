//! `ferrolite playground`: a whole cluster in one process, with a shell connected to it.
//!
//! Temporary data is removed however the process ends. Termination signals, including a terminal hangup, end only the
//! shell, so that cleanup still runs. For SIGKILL on Unix, a small child process waits for this one to exit and removes the
//! directory. The next run removes anything that remains, for example after a power failure.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anstream::println;
use clap::Args;
use ferrolite_cli::{ShellOptions, run_shell};
use ferrolite_node::temporary::TemporaryDirectory;
use ferrolite_node::{Error, Node, Options};

use super::{fail_after_log, io_error};
use crate::sys;

/// The file that stores the nodes' addresses, so that a playground can be reopened.
const ADDRESSES: &str = "playground-addresses";
/// The timeout for the nodes to agree on a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(5);

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite playground
  echo 'SELECT sqlite_version();' | ferrolite playground
  ferrolite playground --data-dir ./play

With --data-dir, the data is kept and the same command reopens it. SQL on standard input is executed, and the exit \
status reports whether it succeeded.")]
pub(crate) struct PlaygroundArgs {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: u64,
    /// Data directory [default: a temporary directory that is deleted on exit]
    #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath, value_parser = super::directory())]
    data_dir: Option<PathBuf>,
    /// Log level of the nodes: error, warn, info, debug or trace
    #[arg(
        long,
        value_name = "LEVEL",
        default_value = "error",
        env = "FERROLITE_LOG"
    )]
    log_level: String,
}

pub(crate) async fn run(args: PlaygroundArgs) -> ExitCode {
    if let Err(error) = super::log_to_stderr(&args.log_level) {
        return fail_after_log("playground", error);
    }
    let status = play(&args).await;
    status.unwrap_or_else(|error| fail_after_log("playground", error))
}

async fn play(args: &PlaygroundArgs) -> Result<ExitCode, Error> {
    sys::restrict_umask();
    let ends = || -> io::Result<_> { Ok((sys::terminate_signal()?, sys::hangup_signal()?)) };
    let (mut terminated, mut hung_up) = ends().map_err(io_error("waiting for signals"))?;
    let (directory, temporary) = match &args.data_dir {
        Some(directory) => (directory.clone(), None),
        None => {
            let made = TemporaryDirectory::new(&std::env::temp_dir());
            let made = made.map_err(io_error("creating a temporary directory"))?;
            // A killed playground leaves nothing, even if Ferrolite never runs again.
            let remover = sys::spawn_remover(made.path());
            (made.path().to_owned(), Some((made, remover)))
        }
    };
    let begun = Instant::now();
    let nodes = start(args.nodes, &directory).await?;
    let addresses: Vec<String> = nodes.iter().map(|node| node.address().to_owned()).collect();
    if std::io::stdin().is_terminal() {
        println!(
            "{} after {:.1} s:",
            match nodes.len() {
                1 => "1 node ready".to_owned(),
                count => format!("{count} nodes ready"),
            },
            begun.elapsed().as_secs_f64()
        );
        for node in &nodes {
            println!("  node {} on {}", node.id(), node.address());
        }
        if let Some(address) = addresses.first() {
            println!("The status page is at http://{address}/");
        }
        let place = match &temporary {
            Some(_) => "deleted on exit (use --data-dir DIR to keep it)".to_owned(),
            None => format!("in {}", directory.display()),
        };
        println!("This shell has PRAGMA foreign_keys = ON, so ON DELETE actions run.");
        println!("The data is {place}. To connect from another terminal:");
        println!("  ferrolite shell --servers {}\n", addresses.join(","));
    }
    // The playground is for trying out SQL, and has no scripts that expect the defaults of sqlite3.
    let options = ShellOptions {
        foreign_keys_on: true,
        ..ShellOptions::new(addresses)
    };
    let status = tokio::select! {
        biased;
        _ = terminated.recv() => ExitCode::from(128 + 15),
        _ = hung_up.recv() => ExitCode::from(128 + 1),
        result = run_shell(options) => ferrolite_cli::exit_code(result),
    };
    for node in nodes.into_iter().rev() {
        // Stop without a leadership transfer, because the last nodes would have no successor.
        node.stop().await;
    }
    Ok(status)
}

/// Starts the nodes: a new cluster, or the one that the directory holds.
async fn start(count: u64, directory: &Path) -> Result<Vec<Node>, Error> {
    let known = read_addresses(directory)?;
    if !known.is_empty() && known.len() as u64 != count {
        return Err(Error::Options(format!(
            "{} holds a playground of {} nodes; open it with --nodes {}",
            directory.display(),
            known.len(),
            known.len()
        )));
    }
    let mut nodes: Vec<Node> = Vec::new();
    for id in 1..=count {
        let address = usize::try_from(id - 1).ok().and_then(|nth| known.get(nth));
        let address = address.map_or("127.0.0.1:0", String::as_str);
        let mut builder = Node::builder(id, address, directory.join(format!("node-{id}")));
        builder = builder.options(Options::default());
        if known.is_empty() {
            builder = match nodes.first() {
                None => builder.bootstrap(),
                Some(first) => builder.join([first.address()]),
            };
        }
        nodes.push(builder.start().await?);
    }
    if known.is_empty() {
        let addresses: Vec<&str> = nodes.iter().map(Node::address).collect();
        std::fs::write(directory.join(ADDRESSES), addresses.join("\n"))
            .map_err(io_error("saving the node addresses"))?;
    }
    let deadline = Instant::now() + LEADER_TIMEOUT;
    while !nodes.iter().any(Node::is_serving) {
        if Instant::now() > deadline {
            return Err(Error::Options(format!(
                "no leader was elected within {} s; FERROLITE_LOG=info shows why",
                LEADER_TIMEOUT.as_secs()
            )));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(nodes)
}

fn read_addresses(directory: &Path) -> Result<Vec<String>, Error> {
    match ferrolite_text::read(&directory.join(ADDRESSES)) {
        Ok(text) => Ok(text.lines().map(str::to_owned).collect()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(io_error(&format!("reading {}", directory.display()))(error)),
    }
}

#[cfg(all(test, unix))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The directory of a killed playground is removed even if there is no later run.
    #[test]
    fn a_killed_playground_leaves_nothing() {
        let parent = tempfile::tempdir().unwrap();
        let killed = parent.path().join("killed");
        std::fs::create_dir_all(killed.join("node-1")).unwrap();
        let mut remover = sys::spawn_remover(&killed).unwrap();
        // Close the pipe, as the system does when a process ends.
        drop(remover.stdin.take());
        remover.wait().unwrap();
        assert!(!killed.exists());
    }
}
