//! The shell's output: standard output or a file.

use std::fs::File;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::PathBuf;

use crate::error::{Error, Result};
use crate::private;
use crate::render::{BYTE_ORDER_MARK, cell};

/// The destination of results.
pub struct Output {
    sink: Sink,
    /// Whether nothing has been written yet.
    is_empty: bool,
    is_terminal: bool,
}

enum Sink {
    Standard(BufWriter<io::Stdout>),
    File(BufWriter<File>, PathBuf),
}

impl Default for Output {
    fn default() -> Self {
        Self::standard()
    }
}

impl Output {
    /// Standard output.
    pub fn standard() -> Self {
        Self {
            sink: Sink::Standard(BufWriter::new(io::stdout())),
            is_empty: true,
            is_terminal: io::stdout().is_terminal(),
        }
    }

    /// Creates or truncates a file.
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub fn file(path: impl Into<PathBuf>) -> Result<Self> {
        let path = path.into();
        let file = private::file()
            .write(true)
            .create(true)
            .truncate(true)
            .open(&path);
        let file = file.map_err(Error::file("cannot create", &path))?;
        Ok(Self {
            sink: Sink::File(BufWriter::new(file), path),
            is_empty: true,
            is_terminal: false,
        })
    }

    /// Whether the output is a terminal.
    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Returns the terminal's width, or `None` if this is not a terminal. An unknown width counts as 80 columns.
    pub fn terminal_columns(&self) -> Option<usize> {
        self.is_terminal()
            .then(|| terminal_size::terminal_size().map_or(80, |(width, _)| usize::from(width.0)))
    }

    /// Returns the terminal's height, if this is a terminal and the height is known.
    pub fn terminal_lines(&self) -> Option<usize> {
        let size = self.is_terminal().then(terminal_size::terminal_size)?;
        size.map(|(_, height)| usize::from(height.0))
    }

    /// The file's name, or `stdout`.
    pub fn name(&self) -> String {
        match &self.sink {
            Sink::File(_, path) => path.display().to_string(),
            _ => "stdout".to_owned(),
        }
    }

    /// Returns the underlying writer.
    pub fn writer(&mut self) -> &mut dyn Write {
        self.is_empty = false;
        match &mut self.sink {
            Sink::Standard(out) => out,
            Sink::File(out, _) => out,
        }
    }

    /// Writes a string. On a terminal, control characters are escaped, because even a CREATE statement can contain
    /// them.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    pub fn print(&mut self, text: &str) -> Result<()> {
        let text = match self.is_terminal() {
            true => cell::escape_controls(text.into(), true),
            false => text.into(),
        };
        let written = self.writer().write_all(text.as_bytes());
        written.map_err(|source| self.error(source))
    }

    /// Writes a byte order mark if this is the start of a file or pipe.
    pub(super) fn mark_as_utf8(&mut self) -> Result<()> {
        if !self.is_empty || self.is_terminal() {
            return Ok(());
        }
        let written = self.writer().write_all(BYTE_ORDER_MARK);
        written.map_err(|source| self.error(source))
    }

    /// Flushes the output.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    pub fn flush(&mut self) -> Result<()> {
        let flushed = match &mut self.sink {
            Sink::Standard(out) => out.flush(),
            Sink::File(out, _) => out.flush(),
        };
        flushed.map_err(|source| self.error(source))
    }

    /// Wraps an I/O error of this output.
    pub fn error(&self, source: io::Error) -> Error {
        match &self.sink {
            Sink::File(_, path) => Error::file("cannot write", path)(source),
            _ => Error::output(source),
        }
    }
}
