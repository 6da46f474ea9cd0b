//! Replaces the HTTP front end in builds without the `http` feature.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrolite_socket::Socket;

use crate::context::Context;
use crate::users::Caller;

/// The response to HTTP requests.
pub(crate) const DISABLED: &str =
    "this node was built without the `http` feature of ferrolite-node; use a dqlite client";

#[derive(Debug)]
pub(crate) struct Web(Never);

#[derive(Debug)]
enum Never {}

impl Web {
    pub(crate) fn new(_: Arc<Context>) -> Option<Arc<Self>> {
        None
    }

    pub(crate) fn is_enabled(&self) -> bool {
        match self.0 {}
    }

    pub(crate) fn remember(&self) -> std::future::Pending<()> {
        match self.0 {}
    }

    pub(crate) async fn serve(&self, _: Bytes, _: Socket, _: Caller) {
        match self.0 {}
    }

    pub(crate) fn send_overdue_heartbeats(&self) -> bool {
        match self.0 {}
    }

    pub(crate) fn probe(&self, _: &[u8]) -> Option<&'static [u8]> {
        match self.0 {}
    }

    pub(crate) async fn end(&self, _: Duration) -> bool {
        match self.0 {}
    }
}
