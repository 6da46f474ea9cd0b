//! Sinks of any type, for rows, files and changes.

use bytes::Bytes;
use ferrolite_wire::Value;
use ferrolite_wire::changes::{Changes, FullPosition, History};

use super::{Fallible, object_safe};
use crate::failure::Failure;
use crate::node::{ChangeSink, Chunks, ResultHeader, Rows};

object_safe!(DynRows for T where T: Rows {
    fn begin(&mut self, head: &ResultHeader) { Rows::begin(self, head) }
    fn take(&mut self, values: Vec<Value>) -> Fallible<'_> { Box::pin(Rows::take(self, values)) }
    fn accepts_infinity(&self) -> bool { Rows::accepts_infinity(self) }
});

pub(super) struct AnyRows<'a>(pub(super) &'a mut dyn DynRows);

impl Rows for AnyRows<'_> {
    fn begin(&mut self, head: &ResultHeader) {
        self.0.begin(head);
    }

    async fn take(&mut self, values: Vec<Value>) -> Result<(), Failure> {
        self.0.take(values).await
    }

    fn accepts_infinity(&self) -> bool {
        self.0.accepts_infinity()
    }
}

object_safe!(DynChunks for T where T: Chunks {
    fn take(&mut self, chunk: Bytes) -> Fallible<'_> { Box::pin(Chunks::take(self, chunk)) }
    fn set_position(&mut self, position: FullPosition) { Chunks::set_position(self, position) }
    fn set_length(&mut self, bytes: u64) { Chunks::set_length(self, bytes) }
});

pub(super) struct AnyChunks<'a>(pub(super) &'a mut dyn DynChunks);

impl Chunks for AnyChunks<'_> {
    async fn take(&mut self, chunk: Bytes) -> Result<(), Failure> {
        self.0.take(chunk).await
    }

    fn set_position(&mut self, position: FullPosition) {
        self.0.set_position(position);
    }

    fn set_length(&mut self, bytes: u64) {
        self.0.set_length(bytes);
    }
}

object_safe!(DynChangeSink for T where T: ChangeSink {
    fn take<'a>(&'a mut self, changes: &'a Changes) -> Fallible<'a> { Box::pin(ChangeSink::take(self, changes)) }
    fn history(&self) -> Option<History> { ChangeSink::history(self) }
    fn set_history(&mut self, history: Option<History>) { ChangeSink::set_history(self, history) }
});

pub(super) struct AnyChangeSink<'a>(pub(super) &'a mut dyn DynChangeSink);

impl ChangeSink for AnyChangeSink<'_> {
    async fn take(&mut self, changes: &Changes) -> Result<(), Failure> {
        self.0.take(changes).await
    }

    fn history(&self) -> Option<History> {
        self.0.history()
    }

    fn set_history(&mut self, history: Option<History>) {
        self.0.set_history(history);
    }
}
