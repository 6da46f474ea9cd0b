//! TLS state of a socket: a rustls connection, driven inline by the caller, and its ciphertext buffer.

use std::io::{self, BufRead, ErrorKind, IoSlice, Write};

use bytes::BufMut;
use rustls::{Connection, Error};

use crate::raw::RawSocket;

/// The maximum number of plaintext bytes encrypted per write.
const MAX_WRITE_BYTES: usize = 64 << 10;
/// The capacity of the ciphertext buffer that is retained between writes.
const RETAINED_BYTES: usize = 4 << 10;

#[derive(Debug)]
pub(crate) struct TlsState {
    pub(crate) connection: Connection,
    /// Outgoing ciphertext, of which `sent` bytes have been written.
    ciphertext: Vec<u8>,
    sent: usize,
    /// Set once the peer has closed the connection or caused a TLS error.
    closed: Option<Result<(), Error>>,
}

impl TlsState {
    pub(crate) fn new(mut connection: Connection) -> Self {
        // `write` enforces its own limit.
        connection.set_buffer_limit(None);
        Self {
            connection,
            ciphertext: Vec::new(),
            sent: 0,
            closed: None,
        }
    }

    /// Appends received plaintext to `into` and returns its length, or 0 at the end of the stream.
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

    /// Moves already decrypted bytes to `into`.
    fn take(&mut self, into: &mut impl BufMut) -> io::Result<usize> {
        let mut taken = 0;
        while into.has_remaining_mut() {
            let mut reader = self.connection.reader();
            let chunk = match reader.fill_buf() {
                Ok(chunk) => chunk,
                // A close without `close_notify` counts as a normal end, because messages are self-delimiting.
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

    /// Reads once from the socket, processes the TLS records and sends any replies that TLS requires. Returns false at
    /// the end of the stream.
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
        // This also sends alerts. Anything that cannot be sent now goes out with the next write, which reports any
        // error.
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

    /// Encrypts up to [`MAX_WRITE_BYTES`] and returns the number of bytes consumed. Some ciphertext may stay buffered
    /// until [`flush`](Self::flush).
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

    /// Sends the buffered ciphertext.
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

    pub(crate) fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// Frees the buffer after the handshake, whose messages are larger than most later ones.
    pub(crate) fn release_buffer(&mut self) {
        self.ciphertext = Vec::new();
    }

    /// Sends `close_notify`.
    pub(crate) fn close(&mut self, raw: &mut RawSocket<'_>) -> io::Result<()> {
        self.connection.send_close_notify();
        self.flush(raw)
    }
}

fn broken(error: &Error) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error.clone())
}
