//! Replaces webhook delivery in builds without the `webhook` feature.
//!
//! The node still captures changes, and serves them to the leader that delivers them.

use std::sync::Arc;

use tokio::sync::watch;

use crate::error::Error;
use crate::peers::Peering;
use crate::replica::handle::Handle;

/// A webhook cannot be configured.
#[derive(Debug, Clone)]
pub(crate) enum WebhookConfig {}

impl WebhookConfig {
    pub(crate) fn identity(&self) -> String {
        match *self {}
    }
}

pub(crate) fn check(_: &Handle, config: &WebhookConfig) -> Result<(), Error> {
    match *config {}
}

pub(crate) async fn until_begun(_: &Handle, _: Option<watch::Receiver<bool>>) {}

pub(crate) async fn run(_: Arc<Peering>, config: WebhookConfig, _: watch::Sender<bool>) {
    match config {}
}
