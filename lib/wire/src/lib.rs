//! The client protocol of dqlite and Ferrolite, as a codec without I/O.
//!
//! # The protocol
//! A connection opens with one word, the protocol [`Version`]. Each following message is a [`Header`] word and a body
//! of whole words. The server sends one response for each request, in order. Only ROWS, EXPORT_PAGES and CHANGES
//! responses can span several messages. All data is little-endian and aligned to words of eight bytes, so no number
//! crosses a word boundary.
//!
//! # The crate
//! The crate encodes and decodes both requests and responses. Decoding takes two steps: [`take_message`] splits a
//! message off a receive buffer, and [`decode_request`] or [`decode_response`] parses its body. [`Request::encode`] and
//! [`Response::encode`] append to a buffer. [`RowsEncoder`] encodes a long result incrementally.
//!
//! The codec never panics on any input, never allocates based on unchecked lengths, and keeps no state between
//! messages. Blobs in a received message are slices of it, not copies.
//!
//! Sockets, clocks and limits are left to the caller. So is the protocol's behaviour, which `lib/wire/PROTOCOL.md`
//! specifies and the server and client implement.
//!
//! # Example
//! ```
//! use bytes::BytesMut;
//! use ferrolite_wire::{DEFAULT_MAX_BODY_BYTES, Progress, Request, decode_request, take_message};
//!
//! let request = Request::ExecSql {
//!     db: 0,
//!     sql: "INSERT INTO t VALUES (?)".into(),
//!     params: vec![42.into()],
//! };
//! let mut wire = BytesMut::new();
//! request.encode(&mut wire)?;
//!
//! let Progress::Message(header, body) = take_message(&mut wire, DEFAULT_MAX_BODY_BYTES)? else {
//!     panic!("the message is complete");
//! };
//! assert_eq!(decode_request(header, body)?, request);
//! # Ok::<(), ferrolite_wire::WireError>(())
//! ```

pub mod changes;
mod code;
pub mod convert;
mod dump;
mod error;
mod field;
mod frame;
pub mod heartbeat;
mod node;
pub mod outcome;
mod request;
mod response;
mod rows;
pub mod run;
pub mod state_report;
mod tuple;
mod value;

pub use code::{ENGINE_RESTARTED, ENGINE_RESTARTED_NO_STATEMENT_RUN, ErrorCode, NO_STATEMENT_RUN};
pub use dump::DumpFraming;
pub use error::WireError;
pub use frame::{DEFAULT_MAX_BODY_BYTES, Header, Progress, Version, WORD_BYTES, take_message};
pub use node::{NodeInfo, NodesFormat, Role};
pub use request::{
    ChangesFrom, Request, Secret, TrustAction, decode_request, decoded_request_bytes,
};
pub use response::{DatabaseFile, DatabaseInfo, Response, decode_nodes_v0, decode_response};
pub use rows::{BATCH_BYTES, COUNTED_TEXT_FLAGS, RowsBatch, RowsEncoder, RowsPreamble};
pub use value::{Value, ValueRef};
