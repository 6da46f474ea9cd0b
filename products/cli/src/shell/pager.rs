//! Paging of long results.
//!
//! A result that fits on the screen is written directly. As soon as it is known to be longer, it is streamed to the
//! user's pager. If the user quits the pager, the remaining rows are discarded.

use std::io::{self, Write};
use std::process::{Child, ChildStdin, Command, Stdio};

use super::output::Output;
use crate::error::{Error, Result};

/// The number of terminal lines reserved for the summary and the prompt.
const LINES_BELOW: usize = 2;

/// The program that shows long results, and its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pager(String);

impl Pager {
    /// Returns the pager in `PAGER`, by default `less`, or `None` if that is empty or `cat`.
    pub(super) fn of_user() -> Option<Self> {
        let named = std::env::var("PAGER").unwrap_or_else(|_| "less".to_owned());
        let named = named.trim();
        (!named.is_empty() && named != "cat").then(|| Self(named.to_owned()))
    }

    fn start(&self) -> io::Result<Child> {
        // Run the pager without a shell, because Ctrl-C would terminate the shell but not the pager.
        let mut words = self.0.split_whitespace();
        let mut command = Command::new(words.next().unwrap_or("less"));
        command.args(words).stdin(Stdio::piped());
        if std::env::var_os("LESS").is_none() {
            // Quit if one screen is enough, do not wrap lines, and leave the output on the screen.
            command.env("LESS", "FRSX");
        }
        command.spawn()
    }
}

/// Writes one result to the output, or to a pager once it has more lines than the screen.
pub(super) struct Paged<'o> {
    output: &'o mut Output,
    /// The pager that has not been started yet, and the number of screen lines left.
    waiting: Option<(Pager, usize)>,
    held: Vec<u8>,
    running: Option<(Child, ChildStdin)>,
    user_quit: bool,
}

impl<'o> Paged<'o> {
    /// Creates the writer. Without a pager or a terminal, it writes directly.
    pub(super) fn new(output: &'o mut Output, pager: Option<Pager>) -> Self {
        let lines = output.terminal_lines();
        let lines = lines.map(|lines| lines.saturating_sub(LINES_BELOW));
        Self::with_lines(output, pager, lines)
    }

    fn with_lines(output: &'o mut Output, pager: Option<Pager>, lines: Option<usize>) -> Self {
        Self {
            output,
            waiting: pager.zip(lines),
            held: Vec::new(),
            running: None,
            user_quit: false,
        }
    }

    /// Whether the user quit the pager before the end.
    pub(super) fn user_quit(&self) -> bool {
        self.user_quit
    }

    /// Returns the underlying output.
    pub(super) fn output(&self) -> &Output {
        self.output
    }

    /// Ends a result whose last write returned `written`. That error is ignored if the user has quit the pager.
    pub(super) fn finish(self, written: io::Result<()>) -> Result<()> {
        let written = match self.user_quit {
            true => Ok(()),
            false => written.map_err(|source| self.output.error(source)),
        };
        written.and(self.close().map_err(Error::output))
    }

    /// Writes the buffered output, or waits until the user quits the pager.
    fn close(mut self) -> io::Result<()> {
        self.waiting = None;
        self.release()?;
        if let Some((mut program, input)) = self.running.take() {
            drop(input);
            program.wait()?;
        }
        self.output.writer().flush()
    }

    fn release(&mut self) -> io::Result<()> {
        let held = std::mem::take(&mut self.held);
        self.output.writer().write_all(&held)
    }
}

impl Write for Paged<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some((_, input)) = &mut self.running {
            let written = input.write(bytes);
            self.user_quit |=
                matches!(&written, Err(error) if error.kind() == io::ErrorKind::BrokenPipe);
            return written;
        }
        let Some((pager, left)) = &mut self.waiting else {
            return self.output.writer().write(bytes);
        };
        let lines = bytes.iter().filter(|byte| **byte == b'\n').count();
        self.held.extend_from_slice(bytes);
        if lines < *left {
            *left = left.saturating_sub(lines);
            return Ok(bytes.len());
        }
        let started = pager.start();
        self.waiting = None;
        match started.map(|mut program| (program.stdin.take(), program)) {
            Ok((Some(input), program)) => {
                self.running = Some((program, input));
                let held = std::mem::take(&mut self.held);
                self.write_all(&held)?;
            }
            // The pager could not be started, so write to the terminal.
            _ => self.release()?,
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.running {
            Some((_, input)) => input.flush(),
            None => Ok(()),
        }
    }
}

#[cfg(all(test, unix))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A long result goes to the pager completely and in order, and a short one does not.
    #[test]
    fn only_long_results_are_paged() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let pager = Pager(format!("cp /dev/stdin {}", path("paged").display()));
        let mut output = Output::file(path("shown")).unwrap();
        let show = |lines: u32, output: &mut Output| {
            let mut paged = Paged::with_lines(output, Some(pager.clone()), Some(5));
            for line in 0..lines {
                writeln!(paged, "{line}").unwrap();
            }
            assert!(!paged.user_quit());
            paged.close().unwrap();
        };
        show(4, &mut output);
        assert!(!path("paged").exists());
        show(7, &mut output);
        let read = |name| std::fs::read_to_string(path(name)).unwrap();
        assert_eq!(read("shown"), "0\n1\n2\n3\n");
        assert_eq!(read("paged"), "0\n1\n2\n3\n4\n5\n6\n");
    }

    /// Results are shown if there is no pager.
    #[test]
    fn without_a_pager_results_are_shown() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("shown");
        let mut output = Output::file(&file).unwrap();
        let mut paged = Paged::with_lines(&mut output, None, Some(1));
        paged.write_all(b"1\n2\n3\n").unwrap();
        paged.close().unwrap();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "1\n2\n3\n");
    }
}
