//! A row sink for statements whose result is not needed.

use ferrolite_wire::Value;

use crate::failure::Failure;
use crate::node::{ResultHeader, Rows};

/// Discards all rows.
pub(crate) struct DiscardRows;

impl Rows for DiscardRows {
    fn begin(&mut self, _: &ResultHeader) {}

    async fn take(&mut self, _: Vec<Value>) -> Result<(), Failure> {
        Ok(())
    }
}
