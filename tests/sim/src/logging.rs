//! Logging, with each line attributed to the node that wrote it.

use std::cell::Cell;
use std::io::Write;

thread_local! {
    static CONTEXT: Cell<Option<LogContext>> = const { Cell::new(None) };
}

/// A node and its start count.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LogContext {
    pub(crate) id: u64,
    pub(crate) life: u64,
}

/// Attributes this thread's log records to a node until it is dropped.
#[derive(Debug)]
pub(crate) struct LogContextGuard(Option<LogContext>);

impl LogContext {
    pub(crate) fn enter(self) -> LogContextGuard {
        LogContextGuard(CONTEXT.replace(Some(self)))
    }

    /// Runs a future in this context.
    pub(crate) async fn scope<F: Future>(self, future: F) -> F::Output {
        let mut future = std::pin::pin!(future);
        std::future::poll_fn(|context| {
            let _guard = self.enter();
            future.as_mut().poll(context)
        })
        .await
    }
}

impl Drop for LogContextGuard {
    fn drop(&mut self) {
        CONTEXT.set(self.0);
    }
}

/// Prints log records of at least this level. The lines have no timestamps, so the same seed prints the same output.
///
/// # Errors
/// Returns an error if a logger is already installed.
pub fn print_log(level: log::LevelFilter) -> Result<(), log::SetLoggerError> {
    env_logger::Builder::new()
        .filter_level(level)
        .target(env_logger::Target::Stdout)
        .format(|line, record| {
            write!(line, "{:>5} ", record.level())?;
            if let Some(LogContext { id, life }) = CONTEXT.get() {
                write!(line, "node {id} life {life}: ")?;
            }
            write!(line, "{}: {}", record.target(), record.args())?;
            env_logger::fmt::default_kv_format(line, record.key_values())?;
            writeln!(line)
        })
        .try_init()
}
