//! TLS on a socket: rustls' own connection, without a task or a thread between, and what it has encrypted.

use std::io::{self, BufRead, ErrorKind, IoSlice, Write};

use bytes::BufMut;
use rustls::{Connection, Error};

use crate::raw::RawSocket;

/// So much is encrypted before the socket has to take it.
const MAX_WRITE_BYTES: usize = 64 << 10;
/// Memory for encrypted bytes that is kept for the next ones.
const RETAINED_BYTES: usize = 4 << 10;

#[derive(Debug)]
pub(crate) struct TlsState {
    pub(crate) connection: Connection,
    /// Encrypted for the other side, of which so much was sent.
    ciphertext: Vec<u8>,
    sent: usize,
    /// Nothing more comes: the other side has ended the connection, or has broken it.
    closed: Option<Result<(), Error>>,
}

impl TlsState {
    pub(crate) fn new(mut connection: Connection) -> Self {
        // What is written is bounded here.
        connection.set_buffer_limit(None);
        Self {
            connection,
            ciphertext: Vec::new(),
            sent: 0,
            closed: None,
        }
    }

    /// Puts what has arrived into `into`, and returns how much that was; 0 at the end.
    pub(crate) fn receive(
        &mut self,
        into: &mut impl BufMut,
        raw: &mut RawSocket<'_>,
    ) -> io::Result<usize> {
        loop {
            let len = self.take(into)?;
            if len > 0 || !self.read_records(raw)? {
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
    pub(crate) fn read_records(&mut self, raw: &mut RawSocket<'_>) -> io::Result<bool> {
        match &self.closed {
            None => {}
            Some(Ok(())) => return Ok(false),
            Some(Err(error)) => return Err(broken(error)),
        }
        if self.connection.read_tls(raw)? == 0 {
            self.closed = Some(Ok(()));
            return Ok(false);
        }
        let processed = self.connection.process_new_packets();
        // Also an alert that says what is wrong. What cannot be sent now goes with the next write, which also shows why.
        drop(self.flush(raw));
        match processed {
            Ok(_) => Ok(true),
            Err(error) => {
                let reported = broken(&error);
                self.closed = Some(Err(error));
                Err(reported)
            }
        }
    }

    /// Encrypts what can be sent at once, and returns how much that was. The last of it may be left to [`flush`](Self::flush).
    pub(crate) fn write(
        &mut self,
        pieces: &[IoSlice<'_>],
        raw: &mut RawSocket<'_>,
    ) -> io::Result<usize> {
        self.flush(raw)?;
        let mut capacity = MAX_WRITE_BYTES;
        let mut cut = |piece: &IoSlice<'_>| {
            let len = piece.len().min(capacity);
            capacity -= len;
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
        match self.flush(raw) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(written),
        }
    }

    /// Sends what is encrypted.
    pub(crate) fn flush(&mut self, raw: &mut RawSocket<'_>) -> io::Result<()> {
        while self.connection.wants_write() {
            self.connection.write_tls(&mut self.ciphertext)?;
        }
        while let Some(left @ [_, ..]) = self.ciphertext.get(self.sent..) {
            match raw.write(left) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(len) => self.sent += len,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        self.sent = 0;
        self.ciphertext.clear();
        self.ciphertext.shrink_to(RETAINED_BYTES);
        Ok(())
    }

    /// Gives memory back after the handshake, whose messages are larger than most that follow.
    pub(crate) fn release_buffer(&mut self) {
        self.ciphertext = Vec::new();
    }

    /// Says that nothing more will be sent.
    pub(crate) fn close(&mut self, raw: &mut RawSocket<'_>) -> io::Result<()> {
        self.connection.send_close_notify();
        self.flush(raw)
    }
}

fn broken(error: &Error) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error.clone())
}
