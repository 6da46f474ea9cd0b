//! The clients under test: how their workers start, and which parts of their APIs the test uses.

use std::path::Path;

use tokio::process::Command;

use crate::protocol::Method;

/// A client library.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Client {
    Rust,
    GoDqlite,
    Pyrqlite,
    LibsqlHttp,
    LibsqlWs,
}

impl Client {
    pub(crate) const ALL: [Self; 5] = [
        Self::Rust,
        Self::GoDqlite,
        Self::Pyrqlite,
        Self::LibsqlHttp,
        Self::LibsqlWs,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Rust => "rust",
            Self::GoDqlite => "go-dqlite",
            Self::Pyrqlite => "pyrqlite",
            Self::LibsqlHttp => "libsql-http",
            Self::LibsqlWs => "libsql-ws",
        }
    }

    pub(crate) fn methods(self) -> &'static [Method] {
        use Method::*;
        match self {
            Self::Rust => &[
                Statement,
                Prepared,
                FollowerRead,
                Script,
                Sequence,
                Transaction,
                Deferred,
                Transact,
                SessionStatement,
                SessionTransaction,
            ],
            Self::GoDqlite => &[Statement, Prepared, Deferred],
            // `executemany` is omitted, because it only logs errors.
            Self::Pyrqlite => &[Statement, FollowerRead, Script],
            Self::LibsqlHttp | Self::LibsqlWs => {
                &[Statement, Script, Sequence, Batch, Transaction, Deferred]
            }
        }
    }

    /// The number of concurrent callers. HTTP and WebSocket clients have one for each node.
    pub(crate) fn tasks(self) -> usize {
        match self {
            Self::Rust => 6,
            _ => 3,
        }
    }

    /// Whether calls are cancelled at random.
    pub(crate) fn cancels(self) -> bool {
        self == Self::Rust
    }

    /// Whether the client fails the rest of a transaction that a statement has rolled back, and a script that leaves
    /// its transaction open. The others behave like SQLite.
    pub(crate) fn tracks_transactions(self) -> bool {
        self == Self::Rust
    }

    /// Whether every string runs in a transaction, so that a script needs no BEGIN and COMMIT.
    pub(crate) fn wraps_scripts(self) -> bool {
        self == Self::Pyrqlite
    }

    /// Whether the client silently sends a request again, to the same node, when its connection breaks.
    pub(crate) fn resends(self) -> bool {
        self == Self::Pyrqlite
    }

    /// Whether calls continue on the next leader while the previous one is paused.
    pub(crate) fn leaves_paused_leader(self) -> bool {
        self != Self::GoDqlite
    }

    /// Returns the command that starts the worker. `installed` is the directory that `tests/clients/install` fills.
    pub(crate) fn command(self, rust_worker: &Path, installed: &Path) -> Command {
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("workers");
        let libsql = |scheme| {
            let mut node = Command::new("node");
            node.arg(sources.join("libsql.cjs"))
                .env("NODE_PATH", installed.join("node/node_modules"))
                .env("LIBSQL_SCHEME", scheme);
            node
        };
        match self {
            Self::Rust => Command::new(rust_worker),
            Self::GoDqlite => Command::new(installed.join("bin/go-history-worker")),
            Self::Pyrqlite => {
                let mut python = Command::new("python3");
                python
                    .arg(sources.join("rqlite.py"))
                    .env("PYTHONPATH", installed.join("http-packages"));
                python
            }
            Self::LibsqlHttp => libsql("http"),
            Self::LibsqlWs => libsql("ws"),
        }
    }
}
