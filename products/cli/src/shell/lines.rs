//! A line reader for scripts from standard input or a file, which may be UTF-16 or gzipped.
//!
//! Reading blocks, so a thread reads a bounded number of blocks ahead, each with the lines that are available. The
//! thread is not joined, because a shell that stops at an error must not wait for its standard input to be closed.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::thread;

use tokio::sync::mpsc;

use crate::error::{Error, Result};
use crate::sql::lexer::tokens;

/// The maximum number of blocks read ahead.
const READ_AHEAD_BLOCKS: usize = 4;
/// The size of the read buffer. The complete lines in it form one block.
const BLOCK_BYTES: usize = 64 << 10;

/// Whole lines, as they were read.
type Block = Vec<Vec<u8>>;

/// A source of lines.
pub struct Lines {
    /// The name used in messages.
    pub name: String,
    queue: mpsc::Receiver<io::Result<Block>>,
    block: std::vec::IntoIter<Vec<u8>>,
    number: u64,
}

impl Lines {
    /// Reads the lines of standard input.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub fn of_stdin() -> Result<Self> {
        Self::read_ahead("standard input".to_owned(), io::stdin())
    }

    /// Reads the lines of a file.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn of_file(path: &Path) -> Result<Self> {
        let file = File::open(path).map_err(Error::file("cannot read", path))?;
        Self::read_ahead(path.display().to_string(), file)
    }

    /// Reads the lines of a string.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub fn of_text(name: &str, text: String) -> Result<Self> {
        Self::read_ahead(name.to_owned(), io::Cursor::new(text))
    }

    fn read_ahead(name: String, reader: impl io::Read + Send + 'static) -> Result<Self> {
        let (sender, queue) = mpsc::channel(READ_AHEAD_BLOCKS);
        let read_all = move || {
            let mut reader = match crate::input::text(reader) {
                Ok(text) => BufReader::with_capacity(BLOCK_BYTES, text),
                Err(error) => return drop(sender.blocking_send(Err(error))),
            };
            loop {
                let (block, read) = read_block(&mut reader);
                let last = !matches!(read, Ok(true));
                if !block.is_empty() && sender.blocking_send(Ok(block)).is_err() {
                    return;
                }
                if let Err(error) = read {
                    // The receiver may have been dropped.
                    let _ = sender.blocking_send(Err(error));
                }
                if last {
                    return;
                }
            }
        };
        thread::Builder::new()
            .name("script-reader".to_owned())
            .spawn(read_all)
            .map_err(Error::terminal("cannot start a thread to read the script"))?;
        Ok(Self {
            name,
            queue,
            block: Vec::new().into_iter(),
            number: 0,
        })
    }

    /// Whether the next line is available without waiting.
    pub fn is_ahead(&self) -> bool {
        self.block.len() > 0 || !self.queue.is_empty()
    }

    /// Returns the next line with its newline and its one-based number, or `None` at the end.
    ///
    /// # Errors
    /// Fails if reading fails or the line is not UTF-8.
    pub async fn next(&mut self) -> Result<Option<(u64, String)>> {
        let bytes = loop {
            if let Some(line) = self.block.next() {
                break line;
            }
            let Some(block) = self.queue.recv().await else {
                return Ok(None);
            };
            let block = block.map_err(Error::file("cannot read", &self.name))?;
            self.block = block.into_iter();
        };
        self.number = self.number.saturating_add(1);
        let text = String::from_utf8(bytes).map_err(|error| {
            let column = error.utf8_error().valid_up_to().saturating_add(1);
            Error::advised(
                format!(
                    "{} line {}: byte {column} is not UTF-8",
                    self.name, self.number
                ),
                "convert the file, for example with iconv -t UTF-8",
            )
        })?;
        if self.number == 1 && comment_hides_lines(&text) {
            return Err(Error::advised(
                format!(
                    "{} line 1: lines end with CR, which does not end a comment",
                    self.name
                ),
                "save the file with LF or CRLF line endings",
            ));
        }
        Ok(Some((self.number, text)))
    }
}

/// Whether a comment extends past a CR to the end of the text. Only LF ends a comment, so a script with CR line endings
/// would silently stop there.
fn comment_hides_lines(text: &str) -> bool {
    if text.ends_with('\n') || !text.contains('\r') {
        return false;
    }
    let last = tokens(text).last().filter(|_| !text.starts_with('#'));
    let tail = text.get(last.map_or(0, |token| token.range.end)..);
    tail.is_some_and(|tail| tail.trim().contains('\r'))
}

/// Reads one line and all further complete lines in the buffer. Also returns whether more may follow.
fn read_block(reader: &mut BufReader<impl io::Read>) -> (Block, io::Result<bool>) {
    let mut block = Block::new();
    loop {
        let mut line = Vec::new();
        let read = reader.read_until(b'\n', &mut line);
        match read {
            Ok(0) => return (block, Ok(false)),
            Ok(_) => block.push(line),
            Err(error) => return (block, Err(error)),
        }
        if !reader.buffer().contains(&b'\n') {
            return (block, Ok(true));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn scripts_from_other_systems() {
        let utf16: Vec<u8> = "\u{feff}é\r\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        let mut lines = Lines::read_ahead("x".to_owned(), io::Cursor::new(utf16)).unwrap();
        assert_eq!(lines.next().await.unwrap(), Some((1, "é\r\n".to_owned())));
        for (text, is_accepted) in [("a; -- b\rc;\r", false), ("'--\r'; -- b\r", true)] {
            let mut lines = Lines::of_text("x", text.to_owned()).unwrap();
            assert_eq!(lines.next().await.is_ok(), is_accepted, "{text:?}");
        }
    }

    /// Lines are numbered, a final newline is optional, and invalid UTF-8 is an error.
    #[tokio::test]
    async fn lines_are_numbered() {
        let mut lines = Lines::of_text("x", "\u{feff}a\n\nb".to_owned()).unwrap();
        assert_eq!(lines.next().await.unwrap(), Some((1, "a\n".to_owned())));
        assert_eq!(lines.next().await.unwrap(), Some((2, "\n".to_owned())));
        assert_eq!(lines.next().await.unwrap(), Some((3, "b".to_owned())));
        assert_eq!(lines.next().await.unwrap(), None);
        let mut bad =
            Lines::read_ahead("x".to_owned(), io::Cursor::new(b"ok\n\xff\n".to_vec())).unwrap();
        bad.next().await.unwrap();
        assert!(bad.is_ahead());
        assert!(
            bad.next()
                .await
                .unwrap_err()
                .to_string()
                .contains("line 2: byte 1")
        );
    }
}
