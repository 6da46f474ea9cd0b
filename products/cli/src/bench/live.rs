//! The live progress line, shown on standard error if that is a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::measure::Snapshot;
use super::report::{latency, rate};

/// A status line that is updated in place.
#[derive(Debug)]
pub struct Line(ProgressBar);

impl Line {
    /// Creates an empty line. Nothing is drawn unless standard error is a terminal.
    pub fn new() -> Self {
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        // If the template is invalid, the default style is used.
        if let Ok(style) = ProgressStyle::with_template("{spinner} {wide_msg}") {
            bar.set_style(style);
        }
        Self(bar)
    }

    /// Replaces the text.
    pub fn show(&self, text: &str) {
        self.0.set_message(text.to_owned());
        self.0.tick();
    }

    /// Replaces the text and leaves it on the screen.
    pub fn keep(&self, text: &str) {
        if let Ok(style) = ProgressStyle::with_template("  {wide_msg}") {
            self.0.set_style(style);
        }
        self.0.finish_with_message(text.to_owned());
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        if !self.0.is_finished() {
            self.0.finish_and_clear();
        }
    }
}

/// Summarizes a phase in one line. `whole` is the planned duration, or `None` if the phase has ended.
pub fn describe(
    name: &str,
    elapsed: Duration,
    whole: Option<Duration>,
    snapshot: Snapshot,
) -> String {
    let seconds = elapsed.as_secs_f64();
    let time = match whole.map(|whole| whole.as_secs_f64()) {
        Some(whole) => format!("{:.1} of {whole:.1} s", seconds.min(whole)),
        None => format!("{seconds:.1} s"),
    };
    let mut text = format!(
        "{name}: {time}, {}/s, p50 {} ms, p99 {} ms",
        rate(snapshot.completed as f64 / seconds.max(1e-9)),
        latency(snapshot.p50_ms),
        latency(snapshot.p99_ms),
    );
    if snapshot.retries > 0 {
        text.push_str(&format!(", {} retries", snapshot.retries));
    }
    if snapshot.errors > 0 {
        text.push_str(&format!(", {} errors", snapshot.errors));
    }
    text
}
