//! Rows that nobody wants.

use ferrolite_wire::Value;

use crate::node::{Failure, Head, Rows};

/// Takes rows, and forgets them.
pub(crate) struct Unseen;

impl Rows for Unseen {
    fn begin(&mut self, _: &Head) {}

    async fn take(&mut self, _: Vec<Value>) -> Result<(), Failure> {
        Ok(())
    }
}
