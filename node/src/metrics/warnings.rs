//! Recent warnings, kept in memory for the status page.

use std::collections::VecDeque;
use std::fmt::Write;

use log::kv::{Error, Key, Value, VisitSource};
use log::{Level, Log, Metadata, Record};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::statement_stats;

/// Maximum number of warnings kept.
const MAX_WARNINGS: usize = 20;
/// Maximum length of a warning in bytes, because part of it may come from untrusted clients.
const MAX_TEXT_BYTES: usize = 500;

/// The warnings of all nodes in this process. Warnings are rare, so the lock is uncontended.
static RECENT: Mutex<VecDeque<Warning>> = Mutex::new(VecDeque::new());

/// A logged warning.
#[derive(Debug, Clone)]
pub(crate) struct Warning {
    pub(crate) at: Instant,
    pub(crate) text: String,
}

/// Returns the recent warnings, newest first.
pub(crate) fn all() -> Vec<Warning> {
    RECENT.lock().iter().rev().cloned().collect()
}

/// A logger wrapper that also records Ferrolite's recent warnings, so that a node's status page can show them.
///
/// ```
/// # struct Own;
/// # impl log::Log for Own {
/// #     fn enabled(&self, _: &log::Metadata) -> bool { true }
/// #     fn log(&self, _: &log::Record) {}
/// #     fn flush(&self) {}
/// # }
/// log::set_boxed_logger(Box::new(ferrolite_node::WarningRecorder(Own)))?;
/// log::set_max_level(log::LevelFilter::Info);
/// # Ok::<(), log::SetLoggerError>(())
/// ```
#[derive(Debug)]
pub struct WarningRecorder<L>(pub L);

fn is_recorded(metadata: &Metadata<'_>) -> bool {
    metadata.level() <= Level::Warn
        && metadata.target().starts_with("ferrolite")
        // They have their own section on the status page, and would push out all other warnings.
        && metadata.target() != statement_stats::LOG_TARGET
}

impl<L: Log> Log for WarningRecorder<L> {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        is_recorded(metadata) || self.0.enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        if is_recorded(record.metadata()) {
            remember(record);
        }
        if self.0.enabled(record.metadata()) {
            self.0.log(record);
        }
    }

    fn flush(&self) {
        self.0.flush();
    }
}

fn remember(record: &Record<'_>) {
    let mut text = record.args().to_string();
    // A value that cannot be formatted is omitted. Unprintable characters are left to the code that displays the text.
    let _ = record.key_values().visit(&mut Fields(&mut text));
    if text.len() > MAX_TEXT_BYTES {
        text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
        text.push('…');
    }
    let mut last = RECENT.lock();
    // A repeated warning must not push out the others.
    last.retain(|known| known.text != text);
    if last.len() >= MAX_WARNINGS {
        last.pop_front();
    }
    last.push_back(Warning {
        at: Instant::now(),
        text,
    });
}

struct Fields<'t>(&'t mut String);

impl<'kvs> VisitSource<'kvs> for Fields<'_> {
    fn visit_pair(&mut self, key: Key<'kvs>, value: Value<'kvs>) -> Result<(), Error> {
        let separator = if self.0.contains(": ") { ", " } else { ": " };
        write!(self.0, "{separator}{key} {value}")?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Silent;

    impl Log for Silent {
        fn enabled(&self, _: &Metadata<'_>) -> bool {
            false
        }

        fn log(&self, _: &Record<'_>) {
            unreachable!("it is not enabled");
        }

        fn flush(&self) {}
    }

    /// Ferrolite's warnings are recorded regardless of the log level, deduplicated and bounded. Those of other crates
    /// are not.
    #[test]
    fn the_last_warnings() {
        let logger = WarningRecorder(Silent);
        let say = |level, target: &str, text: &str| {
            let fields = [("peer", "2\n")];
            logger.log(
                &Record::builder()
                    .level(level)
                    .target(target)
                    .args(format_args!("{text}"))
                    .key_values(&fields)
                    .build(),
            );
        };
        say(Level::Warn, "ferrolite_node::peers", "first");
        for nth in 0..MAX_WARNINGS - 1 {
            say(Level::Error, "ferrolite_wal", &format!("other {nth}"));
            say(Level::Info, "ferrolite_wal", "no warning");
            say(Level::Warn, "tokio", "another's");
        }
        say(Level::Warn, "ferrolite_node::peers", "first");
        say(Level::Warn, statement_stats::LOG_TARGET, "slow statement");
        let told = all();
        let texts: Vec<_> = told.iter().map(|warning| &*warning.text).collect();
        assert_eq!(
            (texts.len(), texts.first()),
            (MAX_WARNINGS, Some(&"first: peer 2\n"))
        );
        say(Level::Warn, "ferrolite_node", &"é".repeat(MAX_TEXT_BYTES));
        assert!(
            all()
                .first()
                .is_some_and(|newest| newest.text.len() < MAX_TEXT_BYTES + 4)
        );
    }
}
