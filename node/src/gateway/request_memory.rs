//! The memory of a request, from its first byte until it is answered.
//!
//! A large message waits for its [`Turn`].
//!
//! A message is charged as it arrives, and its decoded form before it is built. The charge also covers parameters that wait
//! for a group commit, because the request lasts until they have run. A message that does not fit is read and discarded,
//! so the connection stays usable.

use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use ferrolite_memory::{Account, Charge, Exhausted, Purpose, Turn};
use ferrolite_wire::outcome::Ticket;
use ferrolite_wire::{ErrorCode, Header, Request, Value, decode_request, decoded_request_bytes};
use tokio::time::Instant;

use crate::sessions::failure::Failure;
use crate::sessions::import::STEP_BYTES;

/// The size of the reads of a large message, and of its first allocation.
const READ_BYTES: usize = 64 << 10;
/// The size of the reads of a message that is discarded.
const DISCARD_BYTES: usize = 8 << 10;
/// A message of which nothing arrives for this long loses its memory.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The names in a request are copied into lookups and error messages, at most this often.
const NAME_COPIES: usize = 8;

/// A complete message.
pub(super) struct Message {
    pub(super) header: Header,
    pub(super) body: Bytes,
    /// `None` for a small message.
    pub(super) charge: Option<Held>,
    /// The ticket that preceded it.
    pub(super) ticket: Option<Ticket>,
}

/// What a large request holds until it has been executed.
pub(super) type Held = (Charge, Option<Turn>);

impl Message {
    /// Returns the request, and the charge to keep until it has been executed.
    pub(super) fn decode(self) -> Result<(Request, Option<Held>), Failure> {
        let Some((mut charge, turn)) = self.charge else {
            return Ok((decode_request(self.header, self.body)?, None));
        };
        let body_bytes = self.body.len();
        charge.grow(decoded_request_bytes(self.header, &self.body))?;
        let request = decode_request(self.header, self.body)?;
        let bytes = execution_bytes(&request, body_bytes);
        charge.grow_to(bytes)?;
        charge.settle(bytes);
        Ok((request, Some((charge, turn))))
    }
}

/// The memory of a request while it is executed, apart from that of its statements.
fn execution_bytes(request: &Request, body_bytes: usize) -> usize {
    let (sql, params) = match request {
        Request::Prepare { sql, .. } => (sql.as_str(), [].as_slice()),
        Request::Exec { params, .. } | Request::Query { params, .. } => ("", params.as_slice()),
        Request::ExecSql { sql, params, .. }
        | Request::QuerySql { sql, params, .. }
        | Request::Run { sql, params, .. } => (sql.as_str(), params.as_slice()),
        Request::ImportPages { .. } => return body_bytes + 2 * body_bytes.min(STEP_BYTES),
        _ => return body_bytes.saturating_mul(NAME_COPIES),
    };
    let (mut shared, mut copied) = (0, 0);
    for value in params {
        match value {
            Value::Blob(_) => shared = body_bytes,
            other => copied += other.as_ref().content_len(),
        }
    }
    // Each statement of a script gets a copy of its part of the SQL and of the list.
    shared + copied + 2 * (sql.len() + size_of_val(params))
}

/// A message that needs a charge, while it arrives.
pub(super) struct Arriving {
    header: Header,
    missing_bytes: usize,
    content: Result<(Vec<u8>, Charge), Failure>,
    progressed: Instant,
}

impl Arriving {
    pub(super) fn new(header: Header, account: &Account) -> Self {
        Self {
            header,
            missing_bytes: usize::try_from(header.body_len_bytes()).unwrap_or(usize::MAX),
            content: Ok((Vec::new(), account.charge(Purpose::Requests))),
            progressed: Instant::now(),
        }
    }

    /// Moves the bytes of the message out of `received`. Returns whether it is complete.
    ///
    /// If the account has no room, nothing is moved. The caller then retries later, or [discards](Self::discard) the message.
    pub(super) fn take(&mut self, received: &mut BytesMut) -> Result<bool, Exhausted> {
        let piece = received.get(..self.missing_bytes).unwrap_or(received);
        if let Ok((body, charge)) = &mut self.content {
            let needed = body.len() + piece.len();
            if needed > body.capacity() {
                let whole = body.len().saturating_add(self.missing_bytes);
                let capacity = needed.saturating_mul(2).max(READ_BYTES).min(whole);
                if body.is_empty() && capacity < whole {
                    // Only what arrives is charged, but a message that does not fit now is not stored at all.
                    charge.account().reserve(Purpose::Requests, whole)?;
                }
                charge.grow_to(capacity + whole.min(READ_BYTES))?;
                body.reserve_exact(capacity - body.len());
            }
            body.extend_from_slice(piece);
        }
        let len = piece.len();
        received.advance(len);
        self.missing_bytes -= len;
        if len > 0 {
            self.progressed = Instant::now();
        }
        Ok(self.missing_bytes == 0)
    }

    /// Frees the message, which will be answered with `failure`.
    pub(super) fn discard(&mut self, failure: Failure) {
        self.content = Err(failure);
    }

    /// The buffer space for the next read.
    pub(super) fn read_bytes(&self) -> usize {
        self.missing_bytes.min(match &self.content {
            Ok((body, _)) if !body.is_empty() => READ_BYTES,
            _ => DISCARD_BYTES,
        })
    }

    /// Discards the message once its sender has stalled. Never completes.
    pub(super) async fn expire(&mut self) -> std::convert::Infallible {
        if self.content.is_ok() {
            tokio::time::sleep_until(self.progressed + STALL_TIMEOUT).await;
            let seconds = STALL_TIMEOUT.as_secs();
            let message = format!(
                "out of memory: the request was discarded because it stalled for {seconds} seconds; send it again"
            );
            self.discard(Failure::new(ErrorCode::NOMEM, message));
        }
        std::future::pending().await
    }

    /// Returns the complete message, or the reason why it was discarded.
    pub(super) fn finish(self, turn: Option<Turn>) -> Result<Message, Failure> {
        let (body, mut charge) = self.content?;
        charge.settle(body.len());
        Ok(Message {
            header: self.header,
            body: body.into(),
            charge: Some((charge, turn)),
            ticket: None,
        })
    }
}
