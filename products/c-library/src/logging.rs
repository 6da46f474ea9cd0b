//! The library says nothing unless it is asked to: not on standard error, and not when something panics either.

use std::env;
use std::panic;
use std::sync::Once;

use log::LevelFilter;

/// The level, or directives such as `info,ferrolite_node::peers=debug`.
const LOG_VARIABLE: &str = "FERROLITE_LOG";
/// What asks dqlite for its traces, whatever is in it.
const TRACE_VARIABLE: &str = "LIBDQLITE_TRACE";

static ONCE: Once = Once::new();

/// Sets up what all nodes of the process share. Only the first call does anything.
///
/// The log and what panics do belong to this library alone: another copy of Rust's standard library in the process has its own.
pub(crate) fn prepare() {
    ONCE.call_once(|| {
        let directives = env::var(LOG_VARIABLE).ok();
        let asked = directives.or_else(|| env::var_os(TRACE_VARIABLE).map(|_| "debug".to_owned()));
        if let Some(directives) = asked {
            // Who has installed another log already has one.
            let _installed = env_logger::Builder::new()
                .filter_level(LevelFilter::Off)
                .parse_filters(&directives)
                .format_timestamp_micros()
                .try_init();
        }
        panic::set_hook(Box::new(|panic| log::error!("{panic}")));
    });
}
