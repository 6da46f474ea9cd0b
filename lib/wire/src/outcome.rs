//! Tickets, with which a client asks the next leader whether a request has committed.
//!
//! A server tells a client its [`Horizon`]. The client sends a [`Ticket`] before each request that may commit, and the leader logs a
//! [receipt](put_receipt) with the commit. If the response is lost, RESOLVE returns the [`Outcome`]. `PROTOCOL.md` has the layouts.

use std::fmt;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use crate::field::put_words;
use crate::{Header, Value, ValueRef};

/// The [request for heartbeats](crate::heartbeat::REQUEST), with a bit in the unused bytes of its header that also requests horizons.
pub const REQUEST: &[u8] = b"\x01\0\0\0\0\0\x01\0heartbt1";
/// The message of the failure that refuses a ticket. The request has not run, and can be sent with a new ticket.
pub const STALE_TICKET: &str = "not leader: the request's ticket has expired";

/// The type of a server's horizon and of a client's ticket. Neither is a request or a response.
const MESSAGE_TYPE: u8 = 253;

/// A point in a cluster's log that precedes every commit of a later request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Horizon {
    /// Identifies the cluster, or is 0 if the server belongs to none yet.
    pub cluster: u64,
    /// The server's term.
    pub term: u64,
    /// An index that is committed.
    pub index: u64,
}

/// Identifies one attempt of a request. It is valid only in the term of its horizon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ticket {
    /// The last horizon that the client has received.
    pub horizon: Horizon,
    /// A random number.
    pub token: u128,
}

fn put_header(words: u32, out: &mut BytesMut) {
    let header = Header {
        words,
        kind: MESSAGE_TYPE,
        schema: 0,
    };
    out.put_slice(&header.encode());
}

impl Horizon {
    /// Returns what horizons have in place of this cluster ID, which clients must not learn without a login. An identity maps to itself.
    #[must_use]
    pub fn identity(cluster: u128) -> u64 {
        u64::try_from((cluster >> 64) ^ (cluster & u128::from(u64::MAX))).unwrap_or(0)
    }

    /// Appends the message, with the identities of the clusters that this one has replaced.
    pub fn encode(self, predecessors: &[u64], out: &mut BytesMut) {
        put_header(
            u32::try_from(3 + predecessors.len()).unwrap_or(u32::MAX),
            out,
        );
        self.put(out);
        put_words(out, predecessors);
    }

    /// Returns the predecessors in the body of a horizon's message.
    pub fn predecessors(mut body: &[u8]) -> impl Iterator<Item = u64> {
        std::iter::from_fn(move || body.try_get_u64_le().ok()).skip(3)
    }

    /// Decodes a server's message, if it is a horizon.
    #[must_use]
    pub fn decode(header: Header, mut body: &[u8]) -> Option<Self> {
        (header.kind == MESSAGE_TYPE).then(|| Self::take(&mut body))?
    }

    /// Reads the displayed form.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.splitn(3, '-');
        Self::from_words(|| u64::from_str_radix(words.next()?, 16).ok())
    }

    fn put(self, out: &mut BytesMut) {
        put_words(out, &[self.cluster, self.term, self.index]);
    }

    fn take(body: &mut &[u8]) -> Option<Self> {
        Self::from_words(|| body.try_get_u64_le().ok())
    }

    fn from_words(mut next: impl FnMut() -> Option<u64>) -> Option<Self> {
        Some(Self {
            cluster: next()?,
            term: next()?,
            index: next()?,
        })
    }
}

impl Ticket {
    /// Appends the message, which applies to the next request.
    pub fn encode(self, out: &mut BytesMut) {
        put_header(5, out);
        self.put(out);
    }

    /// Decodes a client's message, if it is a ticket.
    #[must_use]
    pub fn decode(header: Header, body: &[u8]) -> Option<Self> {
        (header.kind == MESSAGE_TYPE).then(|| Self::take(body))?
    }

    /// Reads the displayed form.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (horizon, token) = text.rsplit_once('-')?;
        Some(Self {
            horizon: Horizon::parse(horizon)?,
            token: u128::from_str_radix(token, 16).ok()?,
        })
    }

    pub(crate) fn put(self, out: &mut BytesMut) {
        self.horizon.put(out);
        out.put_u128_le(self.token);
    }

    fn take(mut body: &[u8]) -> Option<Self> {
        Some(Self {
            horizon: Horizon::take(&mut body)?,
            token: body.try_get_u128_le().ok()?,
        })
    }
}

impl fmt::Display for Horizon {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{:x}-{:x}", self.cluster, self.term, self.index)
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:x}", self.horizon, self.token)
    }
}

/// What has become of the request with a ticket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The leader cannot tell.
    Unknown,
    /// No part of it has committed, and none ever will.
    NotCommitted,
    /// It has committed. The [transcript](read_transcript) has its results up to the commit. That is empty if they were too large, if a
    /// statement has failed, or if there were several commits.
    Committed(Bytes),
}

/// The result of a successful statement, apart from its rows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The length of the SQL from this statement on, by which a replay recognizes it.
    pub sql_bytes: usize,
    /// The name, the declared type and the table of each column.
    pub columns: Vec<(String, Option<String>, Option<String>)>,
    /// The session's `last_insert_rowid()`.
    pub last_insert_id: i64,
    /// The session's `changes()`.
    pub changes: u64,
    /// Whether those are this statement's.
    pub has_changed_rows: bool,
    /// Whether it needs no write lock.
    pub only_reads: bool,
    /// Whether a transaction is open afterwards.
    pub in_transaction: bool,
}

impl Step {
    /// The rows that this statement has changed.
    #[must_use]
    pub fn rows_affected(&self) -> u64 {
        if self.has_changed_rows {
            self.changes
        } else {
            0
        }
    }
}

/// An item of a transcript.
#[derive(Debug, Serialize, Deserialize)]
pub enum Item<'a> {
    /// The next value of the current statement's rows.
    Value(#[serde(borrow)] ValueRef<'a>),
    /// The end of the current statement.
    End(Step),
}

impl Item<'_> {
    /// Appends the item, unless the transcript would then exceed `max_bytes`.
    pub fn append(&self, transcript: &mut Vec<u8>, max_bytes: usize) -> bool {
        let size = postcard::serialize_with_flavor(self, postcard::ser_flavors::Size::default());
        let size = size
            .ok()
            .filter(|it: &usize| transcript.len() + it <= max_bytes);
        if let Some(size) = size {
            transcript.reserve(size);
            append(self, transcript);
        }
        size.is_some()
    }
}

fn append(item: &impl Serialize, out: &mut Vec<u8>) {
    // Writing to a vector cannot fail.
    *out = postcard::to_extend(item, std::mem::take(out)).unwrap_or_default();
}

/// Returns the result and the values of each statement, or `None` if the transcript is empty or invalid.
#[must_use]
pub fn read_transcript(mut transcript: &[u8]) -> Option<Vec<(Step, Vec<Value>)>> {
    let (mut steps, mut values) = (Vec::new(), Vec::new());
    loop {
        let item;
        (item, transcript) = postcard::take_from_bytes(transcript).ok()?;
        match item {
            Item::Value(value) => values.push(value.to_owned()),
            Item::End(step) if !values.len().is_multiple_of(step.columns.len()) => return None,
            Item::End(step) => steps.push((step, std::mem::take(&mut values))),
        }
        if transcript.is_empty() && values.is_empty() {
            return Some(steps);
        }
    }
}

const RECEIPTS_VERSION: u8 = 1;

/// Appends the receipt of a request to those of its transaction.
pub fn put_receipt(token: u128, transcript: &[u8], receipts: &mut Vec<u8>) {
    if receipts.is_empty() {
        receipts.push(RECEIPTS_VERSION);
    }
    receipts.extend_from_slice(&token.to_le_bytes());
    append(&transcript.len(), receipts);
    receipts.extend_from_slice(transcript);
}

/// Returns what the receipts of one transaction say about a token.
#[must_use]
pub fn find_receipt(token: u128, mut receipts: &[u8]) -> Outcome {
    if receipts.try_get_u8().is_ok_and(|it| it != RECEIPTS_VERSION) {
        return Outcome::Unknown;
    }
    while !receipts.is_empty() {
        match postcard::take_from_bytes::<([u8; 16], &[u8])>(receipts) {
            Ok(((found, transcript), _)) if found == token.to_le_bytes() => {
                return Outcome::Committed(Bytes::copy_from_slice(transcript));
            }
            Ok((_, rest)) => receipts = rest,
            Err(_) => return Outcome::Unknown,
        }
    }
    Outcome::NotCommitted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receipts_have_the_documented_bytes() {
        let columns = vec![("a".to_owned(), None, None)];
        let step = Step {
            sql_bytes: 9,
            columns,
            last_insert_id: 3,
            changes: 1,
            has_changed_rows: true,
            ..Step::default()
        };
        let (mut transcript, mut receipts) = (Vec::new(), Vec::new());
        assert!(!Item::Value(ValueRef::Blob(&[0; 99])).append(&mut transcript, 99));
        assert!(Item::Value(ValueRef::Text("x")).append(&mut transcript, 99));
        assert_eq!(read_transcript(&transcript), None);
        assert!(Item::End(step.clone()).append(&mut transcript, 99));
        assert_eq!(
            read_transcript(&transcript),
            Some(vec![(step, vec!["x".into()])])
        );
        put_receipt(1, &[], &mut receipts);
        put_receipt(2, &transcript, &mut receipts);
        assert_eq!(receipts, include_bytes!("../tests/receipts-1.bin"));
        assert_eq!(find_receipt(1, &receipts), Outcome::Committed(Bytes::new()));
        assert_eq!(
            find_receipt(2, &receipts),
            Outcome::Committed(transcript.into())
        );
        assert_eq!(find_receipt(3, &receipts), Outcome::NotCommitted);
        receipts.pop();
        assert_eq!(find_receipt(3, &receipts), Outcome::Unknown);
        assert_eq!(find_receipt(3, &[2]), Outcome::Unknown);
    }
}
