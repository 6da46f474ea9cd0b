//! A [`Node`] of any type, with its callers and streams.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_health::{NodeHealth, StatementStats};
use ferrolite_memory::Account;
use ferrolite_wire::outcome::{Horizon, Outcome, Ticket};
use futures_util::TryFutureExt;
use tokio::io::{AsyncRead, AsyncWrite};

use super::sinks::{AnyChangeSink, AnyChunks, DynChangeSink, DynChunks};
use super::{AnySession, Boxed, Fallible, object_safe};
use crate::access::permit::Permit;
use crate::access::{Credentials, Forwarded, Rights};
use crate::body::upload::Upload;
use crate::metrics::Family;
use crate::node::administration::Administration;
use crate::node::report::{AttachedActivity, Report, Rollback};
use crate::node::{Check, Leader, Node, ReadConsistency, ReplicaFrames, Status, Subscription};
use crate::refusal::Refusal;

pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

object_safe!(DynNode: Sync for T where T: Node {
    fn login_error(&self) -> Option<String> { Node::login_error(self) }
    fn status(&self) -> Status { Node::status(self) }
    fn latency(&self) -> Duration { Node::latency(self) }
    fn memory(&self) -> Account { Node::memory(self) }
    fn checks(&self) -> Vec<Check> { Node::checks(self) }
    fn metrics(&self) -> Vec<Family> { Node::metrics(self) }
    fn report(&self) -> Report { Node::report(self) }
    fn health(&self, is_admin: bool) -> Option<NodeHealth> { Node::health(self, is_admin) }
    fn stores_data(&self) -> bool { Node::stores_data(self) }
    fn is_proxy(&self) -> bool { Node::is_proxy(self) }
    fn statements(&self) -> Vec<StatementStats> { Node::statements(self) }
    fn attached_activity(&self) -> AttachedActivity { Node::attached_activity(self) }
    fn horizon(&self) -> Horizon { Node::horizon(self) }
    fn resolve<'a>(&'a self, database: &'a str, ticket: Ticket) -> Boxed<'a, Option<Outcome>> { Box::pin(Node::resolve(self, database, ticket)) }
    fn inherits_lost_pragma<'a>(&'a self, database: &'a str, user: &'a str) -> Fallible<'a, bool> {
        Box::pin(Node::inherits_lost_pragma(self, database, user))
    }
    fn store_lost_pragma<'a>(&'a self, database: &'a str, user: &'a str, is_lost: bool) -> Fallible<'a> {
        Box::pin(Node::store_lost_pragma(self, database, user, is_lost))
    }
    fn remove(&self, member: u64) -> Fallible<'_> { Box::pin(Node::remove(self, member)) }
    fn force_remove(&self, member: u64) -> Fallible<'_> { Box::pin(Node::force_remove(self, member)) }
    fn transfer(&self, to: Option<u64>) -> Fallible<'_> { Box::pin(Node::transfer(self, to)) }
    fn end_transaction(&self, id: u64) -> Boxed<'_, Rollback> { Box::pin(Node::end_transaction(self, id)) }
    fn administer<'a>(&'a self, permit: &'a Permit, request: Administration) -> Fallible<'a, Option<String>> {
        Box::pin(Node::administer(self, permit, request))
    }
    fn open_for<'a>(&'a self, permit: &'a Permit, database: &'a str, reads: ReadConsistency) -> Fallible<'a, AnySession> {
        Box::pin(Node::open_for(self, permit, database, reads).map_ok(|it| Box::new(it) as _))
    }
    fn dial(&self, member: u64) -> Boxed<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(Node::dial(self, member).map_ok(|it| Box::new(it) as _))
    }
    fn dial_within(&self, member: u64, timeout: Duration) -> Boxed<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(Node::dial_within(self, member, timeout).map_ok(|it| Box::new(it) as _))
    }
    fn export<'a>(&'a self, database: &'a str, reads: ReadConsistency, file: &'a mut dyn DynChunks) -> Fallible<'a> {
        Box::pin(async move { Node::export(self, database, reads, &mut AnyChunks(file)).await })
    }
    fn import_for<'a>(&'a self, database: &'a str, file: &'a mut Upload, user: Option<Arc<str>>) -> Boxed<'a, Result<(), Refusal>> {
        Box::pin(Node::import_for(self, database, file, user))
    }
    fn changes<'a>(&'a self, database: &'a str, subscription: Subscription, sink: &'a mut dyn DynChangeSink) -> Fallible<'a> {
        Box::pin(async move { Node::changes(self, database, subscription, &mut AnyChangeSink(sink)).await })
    }
    fn watch<'a>(&'a self, database: &'a str, sql: &'a str) -> Fallible<'a, Box<dyn crate::node::Watch>> { Box::pin(Node::watch(self, database, sql)) }
    fn replica_generation<'a>(&'a self, database: &'a str, may_create: bool) -> Fallible<'a, u32> {
        Box::pin(Node::replica_generation(self, database, may_create))
    }
    fn replica_export<'a>(&'a self, database: &'a str, generation: u32, file: &'a mut dyn DynChunks) -> Fallible<'a> {
        Box::pin(async move { Node::replica_export(self, database, generation, &mut AnyChunks(file)).await })
    }
    fn replica_frames<'a>(&'a self, database: &'a str, generation: u32, frames: Range<u32>) -> Fallible<'a, ReplicaFrames> {
        Box::pin(Node::replica_frames(self, database, generation, frames))
    }
    fn anonymous_rights<'a>(&'a self, database: &'a str) -> Boxed<'a, Rights> {
        Box::pin(async move { self.rights(&Default::default(), &Credentials::Nobody, database).await })
    }
    fn wait_for_leader<'a>(&'a self, is_wanted: Box<dyn Fn(Leader) -> bool + Send + Sync + 'a>) -> Boxed<'a, Leader> {
        Box::pin(self.leader(is_wanted))
    }
});

impl dyn DynNode + '_ {
    /// See [`Node::leader`].
    pub(crate) fn leader<'a>(
        &'a self,
        is_wanted: impl Fn(Leader) -> bool + Send + Sync + 'a,
    ) -> Boxed<'a, Leader> {
        self.wait_for_leader(Box::new(is_wanted))
    }
}

/// A [`Node::Caller`] together with its node.
pub(crate) type Caller = Arc<dyn DynCaller>;

pub(crate) fn caller<N: Node>(node: &Arc<N>, caller: N::Caller) -> Caller {
    Arc::new((Arc::clone(node), caller))
}

object_safe!(DynCaller: Sync for (Arc<N>, N::Caller) where N: Node {
    fn authorize<'a>(&'a self, credentials: &'a Credentials, forwarded: Forwarded<'a>, database: &'a str) -> Boxed<'a, Permit> {
        Box::pin(self.0.authorize(&self.1, credentials, forwarded, database))
    }

    fn forwarded<'a>(&'a self, description: &'a str) -> Boxed<'a, Option<Caller>> {
        let found = self.0.forwarded_caller(&self.1, description);
        Box::pin(async { Some(caller(&self.0, found.await?)) })
    }

    fn readable<'a>(&'a self, credentials: &'a Credentials, databases: BTreeSet<String>) -> Boxed<'a, BTreeSet<String>> {
        Box::pin(self.0.readable(&self.1, credentials, databases))
    }
});
