//! Reading ahead: a thread parses and converts rows while the server inserts earlier ones.

use std::sync::Arc;

use ferrolite_wire::Value;
use tokio::sync::mpsc;

use super::Prepared;
use crate::error::Result;
use crate::input;
use crate::shell::import::types::Cell;

/// A batch ends with the row that reaches this number of bytes.
const BATCH_BYTES: usize = 1 << 20;
/// The number of batches that are read ahead.
const QUEUE_BATCHES: usize = 4;

/// The rows of one INSERT statement. All strings share one buffer, so the reader does not allocate per value.
#[derive(Debug, Default)]
pub(super) struct Batch {
    /// The line of each row.
    pub lines: Vec<u64>,
    cells: Vec<Cell<(usize, usize)>>,
    text: String,
}

impl Batch {
    /// Estimates the size of the rows in the database.
    pub fn bytes(&self) -> usize {
        self.text.len() + 8 * self.cells.len()
    }

    pub fn values(&self) -> Vec<Value> {
        let text = |(start, end)| self.text.get(start..end).unwrap_or_default();
        self.cells
            .iter()
            .map(|cell| cell.map(text).into())
            .collect()
    }

    fn push(&mut self, cell: Cell<&str>) {
        self.cells.push(cell.map(|text| {
            self.text.push_str(text);
            (self.text.len() - text.len(), self.text.len())
        }));
    }
}

/// A queue of batches.
pub(super) struct Batches(mpsc::Receiver<Result<Batch>>);

impl Batches {
    /// Starts reading batches of up to `rows` rows, after the first `skip` rows.
    pub fn start(prepared: Arc<Prepared>, skip: u64, rows: usize) -> Result<Self> {
        let (sender, queue) = mpsc::channel(QUEUE_BATCHES);
        input::spawn(move || {
            let send = |batch| sender.blocking_send(Ok(batch)).is_ok();
            if let Err(error) = read(&prepared, skip, rows, send) {
                // If the receiver has been dropped, the error is not needed.
                let _ = sender.blocking_send(Err(error));
            }
        })?;
        Ok(Self(queue))
    }

    /// Returns the next batch with its parameters.
    pub async fn next(&mut self) -> Result<Option<(Vec<Value>, Batch)>> {
        Ok(self
            .0
            .recv()
            .await
            .transpose()?
            .map(|batch| (batch.values(), batch)))
    }
}

fn read(
    prepared: &Prepared,
    skip: u64,
    batch_rows: usize,
    send: impl Fn(Batch) -> bool,
) -> Result<()> {
    let mut rows = prepared.plan.rows(&prepared.source)?;
    for _ in 0..skip {
        rows.next_record()?;
    }
    let mut batch = Batch::default();
    while let Some(line) = rows.next_cells(|cell| batch.push(cell))? {
        batch.lines.push(line);
        if batch.lines.len() >= batch_rows || batch.bytes() >= BATCH_BYTES {
            let next = Batch {
                lines: Vec::with_capacity(batch_rows),
                cells: Vec::with_capacity(batch.cells.len()),
                text: String::with_capacity(BATCH_BYTES.min(batch.text.len() * 5 / 4)),
            };
            if !send(std::mem::replace(&mut batch, next)) {
                return Ok(());
            }
        }
    }
    if !batch.lines.is_empty() {
        send(batch);
    }
    Ok(())
}
