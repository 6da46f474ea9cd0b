//! The node state that all front ends share.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crate::backup::progress::Progress;
use crate::certificates::Certificates;
use crate::replica::handle::Handle;
use crate::users::Users;

/// What every connection needs to know about its node.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) handle: Handle,
    pub(crate) max_body_bytes: u64,
    pub(crate) busy_timeout: Duration,
    /// Zero: no limit.
    pub(crate) idle_transaction: Duration,
    /// The same for a client that has the write lock while others wait for it. Zero: no limit of its own.
    pub(crate) idle_writer: Duration,
    pub(crate) heartbeat: Duration,
    pub(crate) failure_domain: u64,
    pub(crate) weight: AtomicU64,
    pub(crate) page_size: u32,
    pub(crate) certificates: Option<Arc<Certificates>>,
    pub(crate) users: Arc<Users>,
    /// How the backup is doing, where there is one.
    pub(crate) backup: Option<Arc<Progress>>,
}
