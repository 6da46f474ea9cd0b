//! The row format of the dqlite protocol: results encoded as ROWS messages.

use std::sync::Arc;

use bytes::Bytes;
use ferrolite_sql::{Error, Step};
use ferrolite_wire::{RowsEncoder, RowsPreamble, Value};
use tokio::sync::mpsc;

use crate::sessions::client_session::ClientSession;
use crate::sessions::failure::Failure;
use crate::sessions::params::LARGE_BYTES;
use crate::sessions::result_set::ExecSummary;
use crate::sessions::statements::CachedStatement;
use crate::sessions::streaming::{Client, RowFormat, Sink};

/// See the [module](self).
#[derive(Debug)]
pub(crate) enum Messages {}

/// Complete messages, or one large message that is streamed in pieces.
#[derive(Debug)]
pub(crate) enum Batch {
    Whole(Bytes),
    Pieces(mpsc::Receiver<Bytes>),
}

/// A sink for encoded batches of rows.
pub(crate) trait BatchSink {
    async fn send(&mut self, batch: Bytes) -> Result<(), Failure>;
}

impl<C: BatchSink> Client<Messages> for C {
    async fn take(&mut self, batch: Batch) -> Result<(), Failure> {
        match batch {
            Batch::Whole(batch) => self.send(batch).await,
            Batch::Pieces(mut pieces) => {
                while let Some(piece) = pieces.recv().await {
                    self.send(piece).await?;
                }
                Ok(())
            }
        }
    }
}

impl RowFormat for Messages {
    type Part = Batch;
    /// dqlite clients send writes with EXEC, so a query always runs in its own session.
    const GROUP_COMMIT: bool = false;

    fn make(
        session: &mut ClientSession,
        cached: &mut CachedStatement,
        sink: &mut impl Sink<Self>,
    ) -> Result<Batch, Error> {
        // The columns are final only after the first step.
        let mut step = session.sql.step(&mut cached.statement)?;
        let shape = cached.shape();
        let (mut encoder, kinds) = (
            RowsEncoder::with_preamble(&shape.preamble),
            Arc::clone(&shape.kinds),
        );
        while step == Step::Row {
            let row = cached.statement.row().zip(kinds.iter());
            let row = row.map(|(value, kind)| kind.wire(value));
            cached.had_large_rows |= push_row(&mut encoder, row, sink)?;
            if let Some(batch) = encoder.take_ready() {
                sink.take(Batch::Whole(batch))?;
            }
            step = session.sql.step(&mut cached.statement)?;
        }
        let last = encoder.finish().map_err(|error| too_big(&error))?;
        Ok(Batch::Whole(last))
    }

    fn of_setting(value: Option<(&str, Value)>, _: usize) -> Result<Batch, Failure> {
        let (name, value) = value.unzip();
        let preamble = RowsPreamble::new(name.as_slice());
        let mut encoder = RowsEncoder::with_preamble(&preamble);
        if let Some(value) = &value {
            encoder.push_values(std::iter::once(value.as_ref()))?;
        }
        Ok(Batch::Whole(encoder.finish()?))
    }

    fn of_write(done: ExecSummary) -> Result<Batch, Failure> {
        Self::of_setting(None, done.end)
    }

    fn bytes(batch: &Batch) -> usize {
        match batch {
            Batch::Whole(batch) => batch.len(),
            Batch::Pieces(_) => 0,
        }
    }

    fn shows(_: &Batch) -> bool {
        true
    }

    fn in_pieces(pieces: mpsc::Receiver<Bytes>) -> Option<Batch> {
        Some(Batch::Pieces(pieces))
    }
}

/// Adds a row to the result, or streams it to `sink` in pieces. Returns whether the row is large.
fn push_row<'a>(
    encoder: &mut RowsEncoder,
    row: impl Iterator<Item = ferrolite_wire::ValueRef<'a>> + Clone,
    sink: &mut impl Sink<Messages>,
) -> Result<bool, Error> {
    let is_large = row.clone().any(|value| value.content_len() > LARGE_BYTES);
    let pieces = if is_large { sink.begin_pieces()? } else { None };
    if let Some(pieces) = pieces {
        let sent = encoder.push_in_parts(row, pieces);
        sent.map_err(|error| too_big(&error))??;
    } else {
        let pushed = encoder.push_values(row);
        pushed.map_err(|error| too_big(&error))?;
    }
    Ok(is_large)
}

fn too_big(error: &ferrolite_wire::WireError) -> Error {
    Error::Refused(format!("cannot send the row: {error}"))
}
