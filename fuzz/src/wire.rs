//! Fuzz targets for the client protocol: whole messages, and streams that are split anywhere.

use bytes::{Bytes, BytesMut};
use ferrolite_wire::changes::{Change, Changes, Position};
use ferrolite_wire::outcome::{
    Horizon, Outcome, Ticket, find_receipt, put_receipt, read_transcript,
};
use ferrolite_wire::{
    Header, Progress, Version, WORD_BYTES, WireError, decode_nodes_v0, decode_request,
    decode_response, take_message,
};

use crate::Target;
use crate::tape::Tape;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[
    ("wire_changes", wire_changes),
    ("wire_outcome", wire_outcome),
    ("wire_request", wire_request),
    ("wire_response", wire_response),
    ("wire_stream", wire_stream),
];

/// Parses the input as a message and corrects its length, which a fuzzer rarely guesses. Decoders must reject a body
/// whose length differs from the header's.
fn message(data: &[u8]) -> Option<(Header, Bytes)> {
    let (word, rest) = data.split_first_chunk::<{ Header::LEN_BYTES }>()?;
    let claimed = Header::decode(*word);
    assert_eq!(Header::decode(claimed.encode()), claimed);
    let words = rest.len() / WORD_BYTES;
    let body = Bytes::copy_from_slice(&rest[..words * WORD_BYTES]);
    let header = Header {
        words: u32::try_from(words).ok()?,
        ..claimed
    };
    if claimed.words != header.words {
        assert!(decode_request(claimed, body.clone()).is_err());
        assert!(decode_response(claimed, body.clone()).is_err());
        assert!(decode_nodes_v0(claimed, body.clone()).is_err());
    }
    Some((header, body))
}

/// Returns the only message in `wire`.
fn only_message(mut wire: BytesMut) -> (Header, Bytes) {
    match take_message(&mut wire, u64::MAX) {
        Ok(Progress::Message(header, body)) => {
            assert!(wire.is_empty(), "bytes behind an encoded message");
            (header, body)
        }
        other => panic!("what was encoded is no message: {other:?}"),
    }
}

/// Checks that a decoded message can be encoded and decodes to the same value.
///
/// Messages are compared by their debug output and their encoding, because NaN does not equal itself, but its bits must
/// be preserved.
fn survives<M: std::fmt::Debug>(
    message: &M,
    encode: impl Fn(&M, &mut BytesMut) -> Result<(), WireError>,
    decode: impl Fn(Header, Bytes) -> Result<M, WireError>,
) {
    let encoded = |message: &M| {
        let mut wire = BytesMut::new();
        encode(message, &mut wire).unwrap_or_else(|e| panic!("{message:?} cannot be sent: {e}"));
        wire
    };
    let wire = encoded(message);
    let (header, body) = only_message(wire.clone());
    let again =
        decode(header, body).unwrap_or_else(|e| panic!("{message:?} is sent as no message: {e}"));
    assert_eq!(format!("{message:?}"), format!("{again:?}"));
    assert_eq!(wire, encoded(&again), "{message:?} has two encodings");
}

/// Decoded changes round-trip. Rows have a value for each column, and positions round-trip through their string form.
pub fn wire_changes(data: &[u8]) {
    let Ok(changes) = Changes::decode(data) else {
        return;
    };
    let encode = |changes: &Changes| {
        let bytes = changes.encode();
        bytes.unwrap_or_else(|e| panic!("{changes:?} cannot be written: {e}"))
    };
    let bytes = encode(&changes);
    let again = Changes::decode(&bytes);
    let again = again.unwrap_or_else(|e| panic!("{changes:?} is written as none: {e}"));
    // Compare the debug output, because NaN does not equal itself.
    assert_eq!(format!("{changes:?}"), format!("{again:?}"));
    assert_eq!(bytes, encode(&again), "{changes:?} has two encodings");
    for (number, change) in &changes.changes {
        if let Change::Row(row) = change {
            let rows = row.before.iter().chain(&row.after);
            rows.for_each(|it| assert_eq!(it.values.len(), row.table.columns.len()));
        }
        let position = changes.position_of(*number);
        assert!(position.whole() <= changes.index);
        assert_eq!(position.to_string().parse::<Position>(), Ok(position));
    }
}

/// Decoding a request never panics, and a decoded request round-trips.
pub fn wire_request(data: &[u8]) {
    let Some((header, body)) = message(data) else {
        return;
    };
    match decode_request(header, body) {
        Ok(request) => {
            assert_eq!(request.kind(), header.kind);
            assert!(!request.name().is_empty());
            survives(&request, |r, wire| r.encode(wire), decode_request);
        }
        // A parameter with a NUL is refused, because it would be cut there.
        Err(WireError::NulInText) => {}
        Err(error) => assert!(!error.is_encoding(), "{error}"),
    }
}

/// Like [`wire_request`], for responses and for the older format of the node list.
pub fn wire_response(data: &[u8]) {
    let Some((header, body)) = message(data) else {
        return;
    };
    match decode_response(header, body.clone()) {
        Ok(response) => {
            assert_eq!(response.kind(), header.kind);
            assert!(!response.name().is_empty());
            survives(&response, |r, wire| r.encode(wire), decode_response);
        }
        Err(error) => assert!(!error.is_encoding(), "{error}"),
    }
    // Each node takes at least two words, whatever count the message claims.
    if let Ok(nodes) = decode_nodes_v0(header, body.clone()) {
        assert!(nodes.len() * 2 * WORD_BYTES <= body.len());
    }
}

/// A stream yields the same messages however it is split, and no more memory is reserved than a header announces.
///
/// The first bytes select the body size limit and the chunk size.
pub fn wire_stream(data: &[u8]) {
    let mut tape = Tape::new(data);
    let limit_bytes = u64::from(tape.short());
    let cut = usize::from(tape.byte()) + 1;
    let stream = tape.rest();
    if let Some(word) = stream.first_chunk() {
        // Only the two known versions are accepted.
        if let Ok(version) = Version::decode(*word) {
            assert_eq!(version.encode(), *word);
        }
    }

    let whole = messages([stream], limit_bytes);
    let pieces = messages(stream.chunks(cut), limit_bytes);
    assert_eq!(
        whole, pieces,
        "cutting the stream every {cut} bytes changes it"
    );

    // The concatenated messages are a prefix of the stream.
    let mut front = Vec::new();
    for (header, body) in &whole.0 {
        assert!(header.body_len_bytes() <= limit_bytes);
        assert_eq!(header.body_len_bytes(), body.len() as u64);
        front.extend_from_slice(&header.encode());
        front.extend_from_slice(body);
    }
    assert_eq!(
        front.len() + whole.1,
        stream.len(),
        "bytes are lost or made up"
    );
    // Two bytes of each header are unused and are not preserved.
    let mut at = 0;
    for (_, body) in &whole.0 {
        let len = Header::LEN_BYTES + body.len();
        assert_eq!(front[at..at + 6], stream[at..at + 6]);
        assert_eq!(front[at + 8..at + len], stream[at + 8..at + len]);
        at += len;
    }
}

/// The messages of a stream, the number of remaining bytes, and the error that ended it.
type Received = (Vec<(Header, Bytes)>, usize, Option<WireError>);

fn messages<'a>(chunks: impl IntoIterator<Item = &'a [u8]>, limit_bytes: u64) -> Received {
    let (mut buffer, mut found, mut refused) = (BytesMut::new(), Vec::new(), None);
    for chunk in chunks {
        buffer.extend_from_slice(chunk);
        while refused.is_none() {
            let before = buffer.len();
            match take_message(&mut buffer, limit_bytes) {
                Ok(Progress::Message(header, body)) => found.push((header, body)),
                Ok(Progress::Partial { reserve_bytes }) => {
                    assert_eq!(buffer.len(), before, "a partial message is left alone");
                    assert!(reserve_bytes > 0, "a reader that makes no room never ends");
                    assert!(reserve_bytes as u64 <= limit_bytes.max(Header::LEN_BYTES as u64));
                    break;
                }
                Err(error) => {
                    assert_eq!(buffer.len(), before, "a refused message is left alone");
                    assert!(error.is_fatal(), "{error}: the stream cannot go on");
                    refused = Some(error);
                }
            }
        }
    }
    (found, buffer.len(), refused)
}

/// Tickets round-trip as messages and as text. A receipt is found after any intact ones, and one that is cut off gives an unknown outcome.
pub fn wire_outcome(data: &[u8]) {
    let parsed = std::str::from_utf8(data).ok().and_then(Ticket::parse);
    let decoded = message(data).and_then(|(header, body)| Ticket::decode(header, &body));
    for ticket in parsed.into_iter().chain(decoded) {
        assert_eq!(Ticket::parse(&ticket.to_string()), Some(ticket));
        let mut wire = BytesMut::new();
        ticket.encode(&mut wire);
        let (header, body) = only_message(wire);
        assert_eq!(Ticket::decode(header, &body), Some(ticket));
        assert_eq!(Horizon::decode(header, &body), Some(ticket.horizon));
    }

    let first = data.get(1..).and_then(|it| it.first_chunk());
    let token = first.map_or(0, |it| u128::from_le_bytes(*it));
    if let Outcome::Committed(transcript) = find_receipt(token, data) {
        for (step, values) in read_transcript(&transcript).unwrap_or_default() {
            assert!(values.len().is_multiple_of(step.columns.len()));
        }
    }
    if find_receipt(!token, data) == Outcome::NotCommitted {
        let mut receipts = data.to_vec();
        put_receipt(!token, data, &mut receipts);
        let committed = Outcome::Committed(Bytes::copy_from_slice(data));
        assert_eq!(find_receipt(!token, &receipts), committed);
        receipts.pop();
        assert_eq!(find_receipt(!token, &receipts), Outcome::Unknown);
    }
}
