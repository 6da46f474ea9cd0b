//! TLS on a socket: rustls' own connection, without a task or a thread between, and what it has encrypted.

use std::io::{self, BufRead, ErrorKind, IoSlice, Write};

use bytes::BufMut;
use rustls::{Connection, Error};

use crate::line::Line;

/// So much is encrypted before the socket has to take it.
const AT_ONCE_BYTES: usize = 64 << 10;
/// Memory for encrypted bytes that is kept for the next ones.
const KEPT_BYTES: usize = 4 << 10;

#[derive(Debug)]
pub(crate) struct Secure {
    pub(crate) connection: Connection,
    /// Encrypted for the other side, of which so much was sent.
    sealed: Vec<u8>,
    sent: usize,
    /// Nothing more comes: the other side has ended the connection, or has broken it.
    over: Option<Result<(), Error>>,
}

impl Secure {
    pub(crate) fn new(mut connection: Connection) -> Self {
        // What is written is bounded here.
        connection.set_buffer_limit(None);
        Self {
            connection,
            sealed: Vec::new(),
            sent: 0,
            over: None,
        }
    }

    /// Puts what has arrived into `into`, and returns how much that was; 0 at the end.
    pub(crate) fn receive(
        &mut self,
        into: &mut impl BufMut,
        line: &mut Line<'_>,
    ) -> io::Result<usize> {
        loop {
            let len = self.take(into)?;
            if len > 0 || !self.hear(line)? {
                return Ok(len);
            }
        }
    }

    /// Takes what is decrypted already.
    fn take(&mut self, into: &mut impl BufMut) -> io::Result<usize> {
        let mut taken = 0;
        while into.has_remaining_mut() {
            let mut reader = self.connection.reader();
            let chunk = match reader.fill_buf() {
                Ok(chunk) => chunk,
                // That the other side has gone without a word is as good an end as any: messages say where they end.
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::WouldBlock | ErrorKind::UnexpectedEof
                    ) =>
                {
                    break;
                }
                Err(error) => return Err(error),
            };
            let len = chunk.len().min(into.remaining_mut());
            if len == 0 {
                break;
            }
            into.put_slice(chunk.get(..len).unwrap_or_default());
            reader.consume(len);
            taken += len;
        }
        Ok(taken)
    }

    /// Reads once from the socket, and answers what TLS itself has to answer. Says whether there can be more.
    pub(crate) fn hear(&mut self, line: &mut Line<'_>) -> io::Result<bool> {
        match &self.over {
            None => {}
            Some(Ok(())) => return Ok(false),
            Some(Err(error)) => return Err(broken(error)),
        }
        if self.connection.read_tls(line)? == 0 {
            self.over = Some(Ok(()));
            return Ok(false);
        }
        let heard = self.connection.process_new_packets();
        // Also an alert that says what is wrong. What cannot be sent now goes with the next write, which also shows why.
        drop(self.flush(line));
        match heard {
            Ok(_) => Ok(true),
            Err(error) => {
                let told = broken(&error);
                self.over = Some(Err(error));
                Err(told)
            }
        }
    }

    /// Encrypts what can be sent at once, and returns how much that was. The last of it may be left to [`flush`](Self::flush).
    pub(crate) fn write(
        &mut self,
        pieces: &[IoSlice<'_>],
        line: &mut Line<'_>,
    ) -> io::Result<usize> {
        self.flush(line)?;
        let mut room = AT_ONCE_BYTES;
        let mut cut = |piece: &IoSlice<'_>| {
            let len = piece.len().min(room);
            room -= len;
            len
        };
        let written = match pieces {
            [piece] => {
                let piece = piece.get(..cut(piece)).unwrap_or_default();
                self.connection.writer().write(piece)?
            }
            _ => {
                let pieces = pieces.iter();
                let cut = pieces.map(|piece| piece.get(..cut(piece)).unwrap_or_default());
                let cut: Vec<_> = cut.map(IoSlice::new).collect();
                self.connection.writer().write_vectored(&cut)?
            }
        };
        match self.flush(line) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(written),
        }
    }

    /// Sends what is encrypted.
    pub(crate) fn flush(&mut self, line: &mut Line<'_>) -> io::Result<()> {
        while self.connection.wants_write() {
            self.connection.write_tls(&mut self.sealed)?;
        }
        while let Some(left @ [_, ..]) = self.sealed.get(self.sent..) {
            match line.write(left) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(len) => self.sent += len,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        self.sent = 0;
        self.sealed.clear();
        self.sealed.shrink_to(KEPT_BYTES);
        Ok(())
    }

    /// Gives memory back after the handshake, whose messages are larger than most that follow.
    pub(crate) fn rest(&mut self) {
        self.sealed = Vec::new();
    }

    /// Says that nothing more will be sent.
    pub(crate) fn close(&mut self, line: &mut Line<'_>) -> io::Result<()> {
        self.connection.send_close_notify();
        self.flush(line)
    }
}

fn broken(error: &Error) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error.clone())
}
