//! Logging setup. The library writes nothing to standard error unless logging is enabled, even on a panic.

use std::env;
use std::panic;
use std::sync::Once;

use ferrolite_node::LogQueue;
use log::LevelFilter;

/// The variable with the log level, or with directives such as `info,ferrolite_node::peers=debug`.
const LOG_VARIABLE: &str = "FERROLITE_LOG";
/// dqlite's trace variable. Any value enables debug logging.
const TRACE_VARIABLE: &str = "LIBDQLITE_TRACE";

static ONCE: Once = Once::new();

/// Initializes the state that all nodes in the process share. Only the first call has an effect.
///
/// The logger and the panic hook affect only this library, because another copy of Rust's standard library in the
/// process has its own.
pub(crate) fn prepare() {
    ONCE.call_once(|| {
        let directives = env::var(LOG_VARIABLE).ok();
        let asked = directives.or_else(|| env::var_os(TRACE_VARIABLE).map(|_| "debug".to_owned()));
        if let Some(directives) = asked
            && let Ok(Ok(queue)) = crate::threads::run(LogQueue::start)
        {
            // Keep a logger that is already installed.
            let _installed = env_logger::Builder::new()
                .filter_level(LevelFilter::Off)
                .parse_filters(&directives)
                .format_timestamp_micros()
                .target(env_logger::Target::Pipe(Box::new(queue)))
                .try_init();
        }
        panic::set_hook(Box::new(|panic| log::error!("{panic}")));
    });
}
