//! Splits large incoming frames into fragments, as RFC 6455 allows an intermediary to do.
//!
//! The WebSocket library grows its read buffer to the largest frame and never shrinks it, so idle sockets would hold memory
//! outside the body budget. It collects fragments in another buffer, which is freed with the message.

use std::collections::VecDeque;
use std::io::{self, Cursor, Read};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};

/// A multiple of 4, so that every fragment can use the frame's mask.
const FRAGMENT_BYTES: u64 = 16 << 10;

/// See the [module](self).
pub(super) struct Fragmenter<T> {
    pub(super) connection: BufReader<T>,
    /// A larger frame is left whole, so that the library rejects it by its header.
    max_frame_bytes: u64,
    /// Receives the size of each acceptable frame before its payload is read.
    announce: fn(&T, u64),
    /// The incomplete header of the next frame.
    received: Vec<u8>,
    /// The unread part of the current fragment's header.
    header: VecDeque<u8>,
    /// The size of the unread part of the current fragment's payload.
    payload_bytes: u64,
    /// The header and size of the part of the frame that follows the current fragment.
    rest: Option<(FrameHeader, u64)>,
}

impl<T: AsyncRead> Fragmenter<T> {
    pub(super) fn new(connection: T, max_frame_bytes: usize, announce: fn(&T, u64)) -> Self {
        Self {
            connection: BufReader::new(connection),
            max_frame_bytes: max_frame_bytes as u64,
            announce,
            received: Vec::new(),
            header: VecDeque::new(),
            payload_bytes: 0,
            rest: None,
        }
    }

    fn receive_header_byte(&mut self, byte: u8) {
        self.received.push(byte);
        match FrameHeader::parse(&mut Cursor::new(&self.received)) {
            Ok(None) => return,
            Ok(Some((header, bytes))) => {
                if bytes <= self.max_frame_bytes {
                    (self.announce)(self.connection.get_ref(), bytes);
                }
                self.rest = Some((header, bytes));
            }
            // The library reports the error.
            Err(_) => self.header.extend(&self.received),
        }
        self.received.clear();
    }

    fn begin_fragment(&mut self, mut header: FrameHeader, bytes: u64) -> io::Result<()> {
        self.payload_bytes = bytes;
        let is_data = matches!(header.opcode, OpCode::Data(_));
        if is_data && bytes > FRAGMENT_BYTES && bytes <= self.max_frame_bytes {
            let opcode = OpCode::Data(Data::Continue);
            self.rest = Some((FrameHeader { opcode, ..header }, bytes - FRAGMENT_BYTES));
            (header.is_final, self.payload_bytes) = (false, FRAGMENT_BYTES);
        }
        let formatted = header.format(self.payload_bytes, &mut self.header);
        formatted.map_err(io::Error::other)
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Fragmenter<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.header.is_empty() {
            if let Some((header, bytes)) = this.rest.take_if(|_| this.payload_bytes == 0) {
                this.begin_fragment(header, bytes)?;
                break;
            }
            let input = ready!(Pin::new(&mut this.connection).poll_fill_buf(context))?;
            if let (0, Some(&byte)) = (this.payload_bytes, input.first()) {
                Pin::new(&mut this.connection).consume(1);
                this.receive_header_byte(byte);
                continue;
            }
            let read = input
                .take(this.payload_bytes)
                .read(buffer.initialize_unfilled())?;
            Pin::new(&mut this.connection).consume(read);
            this.payload_bytes -= read as u64;
            buffer.advance(read);
            return Poll::Ready(Ok(()));
        }
        let read = this.header.read(buffer.initialize_unfilled())?;
        buffer.advance(read);
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Fragmenter<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use futures_util::{SinkExt, StreamExt};
    use tokio_tungstenite::WebSocketStream;
    use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
    use tokio_tungstenite::tungstenite::{Error, Message};

    use super::*;

    /// The receiver accepts no frame above the fragment size. Fragments end inside characters, and reads inside headers.
    #[tokio::test]
    async fn messages_arrive_whole_in_small_frames() {
        let fragment = usize::try_from(FRAGMENT_BYTES).unwrap();
        let limit = 6 * fragment;
        let texts = [0, 1, fragment, fragment + 1].map(|bytes| "a".repeat(bytes));
        let mut messages = texts.map(Message::text).to_vec();
        messages.extend([Message::Pong("p".into()), "€".repeat(limit / 3).into()]);
        for read_bytes in [5, 1 << 20] {
            let (near, far) = tokio::io::duplex(read_bytes);
            let config = WebSocketConfig::default().max_frame_size(Some(fragment));
            let config = Some(config.read_buffer_size(64));
            let mut client = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
            let far = Fragmenter::new(far, limit, |_, _| ());
            let mut server = WebSocketStream::from_raw_socket(far, Role::Server, config).await;
            let sent = messages.clone();
            tokio::spawn(async move {
                for message in sent {
                    client.send(message).await?;
                }
                client.send("a".repeat(limit + 1).into()).await
            });
            for message in &messages {
                assert_eq!(&server.next().await.unwrap().unwrap(), message);
            }
            assert!(matches!(server.next().await, Some(Err(Error::Capacity(_)))));
        }
    }
}
