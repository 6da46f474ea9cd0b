//! Queries of the node's own: of what the cluster keeps in databases for itself.

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use ferrolite_wire::{Header, Response, Value, decode_response};

use super::client_database::{BatchSink, ClientDatabase};
use super::failure::Failure;
use super::messages::Messages;
use super::text::Text;

#[derive(Default)]
struct Gathered(BytesMut);

impl BatchSink for Gathered {
    async fn send(&mut self, batch: Bytes) -> Result<(), Failure> {
        self.0.extend_from_slice(&batch);
        Ok(())
    }
}

/// Runs a query for its rows, of which there are not many.
pub(crate) async fn query(
    database: &mut ClientDatabase,
    sql: &str,
    params: Vec<Value>,
) -> Result<Vec<Vec<Value>>, Failure> {
    let text = Text::Sql {
        sql: Arc::from(sql),
        at: 0,
    };
    let mut gathered = Gathered::default();
    database
        .query::<Messages>(text, params, &mut gathered)
        .await?;
    let (mut messages, mut rows) = (gathered.0.freeze(), Vec::new());
    while let Some(word) = messages.first_chunk() {
        let header = Header::decode(*word);
        messages.advance(Header::LEN_BYTES);
        let len = usize::try_from(header.words).unwrap_or(usize::MAX);
        let body = messages.split_to(len.saturating_mul(8).min(messages.len()));
        if let Response::Rows(batch) = decode_response(header, body)? {
            rows.extend(batch.rows);
        }
    }
    Ok(rows)
}
