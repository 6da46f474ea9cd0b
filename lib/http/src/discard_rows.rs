//! Rows that nobody wants.

use ferrolite_wire::Value;

use crate::node::{Failure, ResultHeader, Rows};

/// Takes rows, and forgets them.
pub(crate) struct DiscardRows;

impl Rows for DiscardRows {
    fn begin(&mut self, _: &ResultHeader) {}

    async fn take(&mut self, _: Vec<Value>) -> Result<(), Failure> {
        Ok(())
    }
}
