//! Standard error behind a bounded queue, so that no thread waits for the reader of a log.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// Beyond this size the oldest lines are dropped, so those that explain an exit remain.
const MAX_BYTES: usize = 1 << 20;
/// [`LogQueue::drain`] gives up once a line has taken this long, or all have taken that long.
const LINE_TIMEOUT: Duration = Duration::from_secs(1);
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
const STACK_BYTES: usize = 128 << 10;

static STATE: Mutex<State> = Mutex::new(State::new());
static CHANGED: Condvar = Condvar::new();

struct State {
    is_started: bool,
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The lines that were dropped, and those of them that the log has reported.
    dropped: u64,
    reported: u64,
    writing_since: Option<Instant>,
}

impl State {
    const fn new() -> Self {
        Self {
            is_started: false,
            lines: VecDeque::new(),
            bytes: 0,
            dropped: 0,
            reported: 0,
            writing_since: None,
        }
    }

    fn push(&mut self, line: &[u8]) {
        self.bytes += line.len();
        while self.bytes > MAX_BYTES
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.len();
            self.dropped += 1;
        }
        self.lines.push_back(line.to_vec());
    }

    /// Removes the next line, and prefixes it with a notice if it follows a gap.
    fn pop(&mut self) -> Option<Vec<u8>> {
        let mut line = self.lines.pop_front()?;
        self.bytes -= line.len();
        let count = self.dropped - std::mem::replace(&mut self.reported, self.dropped);
        if count > 0 {
            let notice = format!(
                "ferrolite: dropped {count} log lines, because standard error was not read in time\n"
            );
            line.splice(..0, notice.into_bytes());
        }
        Some(line)
    }
}

/// A writer to standard error that never blocks, as the target of a logger. Each write is one line. If more than 1 MiB is
/// waiting, the oldest lines are dropped, and counted in the log and the metrics.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct LogQueue;

impl LogQueue {
    /// Returns the queue of this process. The first call starts its thread.
    ///
    /// # Errors
    /// Returns an error if that thread cannot be started.
    pub fn start() -> io::Result<Self> {
        let mut state = STATE.lock();
        if !state.is_started {
            let thread = std::thread::Builder::new().name("ferrolite-stderr".to_owned());
            thread.stack_size(STACK_BYTES).spawn(write_lines)?;
            state.is_started = true;
        }
        Ok(Self)
    }

    /// Waits until all lines are written, unless standard error is blocked. Call it before the process exits.
    pub fn drain() {
        let (mut state, end) = (STATE.lock(), Instant::now() + DRAIN_TIMEOUT);
        while !state.lines.is_empty() || state.writing_since.is_some() {
            let deadline = end.min(state.writing_since.unwrap_or(end) + LINE_TIMEOUT);
            if Instant::now() >= deadline {
                return;
            }
            CHANGED.wait_until(&mut state, deadline);
        }
    }

    /// The number of lines that have been dropped.
    #[must_use]
    pub fn dropped_lines() -> u64 {
        STATE.lock().dropped
    }
}

impl Write for LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        STATE.lock().push(line);
        CHANGED.notify_all();
        Ok(line.len())
    }

    /// Does nothing, because loggers flush after each line.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_lines() {
    let mut state = STATE.lock();
    loop {
        let line = state.pop();
        state.writing_since = line.as_ref().map(|_| Instant::now());
        CHANGED.notify_all();
        let Some(line) = line else {
            CHANGED.wait(&mut state);
            continue;
        };
        let written = MutexGuard::unlocked(&mut state, || io::stderr().write_all(&line));
        state.dropped += u64::from(written.is_err());
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_oldest_lines_are_dropped_and_reported_once() {
        let mut state = State::new();
        (0..5).for_each(|nth| state.push(&vec![nth; MAX_BYTES / 2]));
        let first = state.pop().unwrap();
        assert!(first.starts_with(b"ferrolite: dropped 3 log lines") && first.ends_with(&[3]));
        assert!(state.pop() == Some(vec![4; MAX_BYTES / 2]));
        assert_eq!((state.pop(), state.bytes, state.dropped), (None, 0, 3));
    }
}
