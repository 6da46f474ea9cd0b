//! Progress display: one updating line on a terminal, and periodic lines otherwise.

use std::io::{IsTerminal, Write};
use std::time::Duration;

/// The update interval.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);
/// The interval between lines if standard error is not a terminal, in seconds.
const LINE_EVERY: u64 = 10;

/// Shows a progress line. `at` is the time since the start.
pub(crate) fn show(line: &str, at: Duration) {
    let mut err = std::io::stderr().lock();
    // Progress output is best effort.
    let _ = match err.is_terminal() {
        true => write!(err, "\r{line}\x1b[K"),
        false if at.as_secs().is_multiple_of(LINE_EVERY) => writeln!(err, "{line}"),
        false => Ok(()),
    };
    let _ = err.flush();
}

/// Clears the progress line.
pub(crate) fn clear() {
    if std::io::stderr().is_terminal() {
        eprint!("\r\x1b[K");
    }
}
