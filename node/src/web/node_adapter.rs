//! The implementation of [`ferrolite_http::Node`].

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ferrolite_consensus::{Change, Error as Rejection, Role as Given, State};
use ferrolite_health::NodeHealth;
use ferrolite_http::{
    ChangeSink, Check, Chunks, Credentials, Failure, Family, Forwarded, Leader, Node, Permit,
    ReadConsistency, Refusal, ReplicaFrames, Report, Rights, Role, Rollback, StatementStats,
    Status, Subscription, Upload,
};
use ferrolite_wire::ErrorCode;
use ferrolite_wire::outcome::{Horizon, Outcome, Ticket};

use super::gate::HttpCaller;
use super::overview::History;
use super::pool::Pool;
use super::replicas::Replicas;
use super::session::{WebSession, check_name, http_failure};
use super::{changes, files, metrics, permit, readiness};
use crate::context::Context;
use crate::error::Error;
use crate::peers::Watched;
use crate::replica::event;
use crate::replica::handle::Handle;

/// See the [module](self).
pub(super) struct NodeAdapter {
    context: Arc<Context>,
    pool: Arc<Pool>,
    replicas: Replicas,
    lost_pragmas: super::lost_pragmas::LostPragmas,
    started: SystemTime,
    history: Arc<History>,
}

impl NodeAdapter {
    pub(super) fn new(context: Arc<Context>, pool: Arc<Pool>, history: Arc<History>) -> Self {
        Self {
            lost_pragmas: Default::default(),
            replicas: Replicas::new(context.handle.clone()),
            context,
            pool,
            started: SystemTime::now(),
            history,
        }
    }

    fn handle(&self) -> &Handle {
        &self.context.handle
    }

    /// Converts the error of a cluster operation, so that only faults of the node get the status 500.
    fn cluster_failure(&self, error: Error) -> Failure {
        let code = match &error {
            Error::Consensus(Rejection::InvalidTarget(Some(id))) => {
                let status = self.handle().status.borrow();
                match status.member(*id).map(|member| member.role) {
                    None => {
                        return http_failure(
                            Error::Consensus(Rejection::UnknownMember(*id)).into(),
                        );
                    }
                    Some(Given::Voter) => ErrorCode::BUSY,
                    Some(_) => ErrorCode::MISUSE,
                }
            }
            Error::NoMajority { .. } => ErrorCode::MISUSE,
            Error::Consensus(Rejection::InvalidTarget(None)) => ErrorCode::BUSY,
            Error::Consensus(Rejection::InvalidChange(_) | Rejection::InvalidConfiguration(_)) => {
                ErrorCode::MISUSE
            }
            _ => return http_failure(error.into()),
        };
        Failure::new(code, error.to_string())
    }

    fn address_of(&self, member: u64) -> io::Result<String> {
        let address = self.context.peering.address_of(member);
        address.ok_or_else(|| io::Error::other(format!("the address of node {member} is unknown")))
    }
}

/// The leader according to `status`.
fn leader(status: &event::Status, own: u64) -> Leader {
    match &status.leader {
        _ if status.serves => Leader::Here,
        Some((leader, _)) if *leader != own => Leader::At(*leader),
        _ => Leader::Unknown,
    }
}

fn role(given: Given) -> Role {
    match given {
        Given::Voter => Role::Voter,
        Given::Standby => Role::Standby,
        Given::Spare => Role::Spare,
    }
}

impl Node for NodeAdapter {
    type Session = WebSession;
    type Stream = Watched;
    type Caller = HttpCaller;

    fn memory(&self) -> ferrolite_memory::Account {
        self.handle().store.memory.account.clone()
    }

    async fn rights(
        &self,
        caller: &HttpCaller,
        credentials: &Credentials,
        database: &str,
    ) -> Rights {
        self.rights_and_name(caller, credentials, None, database)
            .await
            .0
    }

    async fn rights_and_name(
        &self,
        caller: &HttpCaller,
        credentials: &Credentials,
        forwarded_user: Option<&str>,
        database: &str,
    ) -> (Rights, Option<Arc<str>>) {
        let (users, claim) = (&self.context.users, permit::claim(credentials));
        let found = users.rights_and_name(&caller.caller, &claim, forwarded_user, database);
        let (rights, name) = found.await;
        (permit::rights(rights), name)
    }

    async fn authorize(
        &self,
        caller: &HttpCaller,
        credentials: &Credentials,
        forwarded: Forwarded<'_>,
        database: &str,
    ) -> Permit {
        permit::issue(
            &self.context.users,
            caller,
            credentials,
            forwarded,
            database,
        )
        .await
    }

    async fn forwarded_caller(&self, caller: &HttpCaller, description: &str) -> Option<HttpCaller> {
        let users = &self.context.users;
        let mut original = caller.clone();
        original.caller = users.forwarded_caller(&caller.caller, description).await?;
        Some(original)
    }

    fn login_error(&self) -> Option<String> {
        self.context.users.login_error()
    }

    async fn open_for(
        &self,
        permit: &Permit,
        database: &str,
        reads: ReadConsistency,
    ) -> Result<WebSession, Failure> {
        WebSession::open(&self.context, &self.pool, permit, database, reads).await
    }

    /// Without a permit nothing can be opened.
    async fn open(&self, database: &str, reads: ReadConsistency) -> Result<WebSession, Failure> {
        self.open_for(&Permit::default(), database, reads).await
    }

    async fn leader(&self, is_wanted: impl Fn(Leader) -> bool + Send + Sync) -> Leader {
        let own = self.handle().id;
        let mut status = self.handle().status.clone();
        let known = status.wait_for(|status| is_wanted(leader(status, own)));
        known
            .await
            .map_or(Leader::Unknown, |status| leader(&status, own))
    }

    fn stores_data(&self) -> bool {
        !self.handle().status.borrow().is_spare
    }

    fn status(&self) -> Status {
        let handle = self.handle();
        let status = handle.status();
        let members = status.members().iter();
        let members = members.map(|it| (it.id, it.address.clone(), role(it.role)));
        let members = members.collect();
        let (store, address) = (&handle.store, &self.context.peering.identity.address);
        let scheme = match self.context.certificates {
            Some(_) => "https",
            None => "http",
        };
        Status {
            id: handle.id,
            address: address.clone(),
            url: format!("{scheme}://{address}"),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            started: self.started,
            leader: status.leader,
            is_candidate: matches!(status.metrics.state, State::PreCandidate | State::Candidate),
            term: status.term,
            first: store.log.first_index(),
            last: status.last,
            committed: status.committed,
            applied: status.applied,
            members,
            directory: store.space.directory().display().to_string(),
            directory_bytes: metrics::log_bytes(store) + metrics::databases_bytes(handle),
        }
    }

    async fn dial(&self, member: u64) -> io::Result<Watched> {
        let address = self.address_of(member)?;
        self.context.peering.calls.open_watched(&address).await
    }

    async fn dial_within(&self, member: u64, timeout: Duration) -> io::Result<Watched> {
        let (address, calls) = (self.address_of(member)?, &self.context.peering.calls);
        calls.open_watched_within(&address, timeout).await
    }

    fn latency(&self) -> Duration {
        // See `Options::latency`.
        self.context.settings().heartbeat() / 10
    }

    async fn remove(&self, member: u64) -> Result<(), Failure> {
        let removed = self.handle().change(Change::Remove { id: member }).await;
        removed.map_err(|error| self.cluster_failure(error))
    }

    async fn force_remove(&self, id: u64) -> Result<(), Failure> {
        let removed = self.handle().change_with_force(Change::Remove { id }, true);
        removed.await.map_err(|error| self.cluster_failure(error))
    }

    async fn transfer(&self, to: Option<u64>) -> Result<(), Failure> {
        if to == Some(self.handle().id) {
            return Ok(());
        }
        let transferred = self.handle().transfer(to).await;
        transferred.map_err(|error| self.cluster_failure(error))
    }

    async fn administer(
        &self,
        permit: &Permit,
        request: ferrolite_http::Administration,
    ) -> Result<Option<String>, Failure> {
        let answer = Box::pin(super::admin::answer(&self.context, permit, request));
        answer.await.map_err(http_failure)
    }

    async fn export(
        &self,
        database: &str,
        reads: ReadConsistency,
        file: &mut impl Chunks,
    ) -> Result<(), Failure> {
        files::export(&self.context, database, reads, file).await
    }

    fn horizon(&self) -> Horizon {
        self.context.handle.horizon()
    }

    async fn inherits_lost_pragma(&self, database: &str, user: &str) -> Result<bool, Failure> {
        let is_inherited = self
            .lost_pragmas
            .is_inherited(self.handle(), database, user);
        is_inherited
            .await
            .map_err(|it| http_failure(it.unchanged()))
    }

    async fn store_lost_pragma(
        &self,
        database: &str,
        user: &str,
        is_lost: bool,
    ) -> Result<(), Failure> {
        let stored = Box::pin(
            self.lost_pragmas
                .store(self.handle(), database, user, is_lost),
        );
        stored.await.map_err(http_failure)
    }

    async fn resolve(&self, database: &str, ticket: Ticket) -> Option<Outcome> {
        self.context.handle.resolve(database, ticket).await
    }

    async fn replica_generation(&self, database: &str, may_create: bool) -> Result<u32, Failure> {
        check_name(database)?;
        Box::pin(self.replicas.generation(database, may_create))
            .await
            .map_err(|it| http_failure(it.unchanged()))
    }

    async fn replica_export(
        &self,
        database: &str,
        generation: u32,
        file: &mut impl Chunks,
    ) -> Result<(), Failure> {
        let snapshot = Box::pin(self.replicas.start_of(database, generation)).await;
        files::export_for_replica(
            snapshot.map_err(|it| http_failure(it.unchanged()))?,
            self.context.options.page_size,
            file,
        )
        .await
    }

    async fn replica_frames(
        &self,
        database: &str,
        generation: u32,
        frames: Range<u32>,
    ) -> Result<ReplicaFrames, Failure> {
        Box::pin(self.replicas.frames(database, generation, frames))
            .await
            .map_err(|it| http_failure(it.unchanged()))
    }

    async fn changes(
        &self,
        database: &str,
        subscription: Subscription,
        sink: &mut impl ChangeSink,
    ) -> Result<(), Failure> {
        changes::stream(self.handle(), database, subscription, sink).await
    }

    async fn watch(
        &self,
        database: &str,
        sql: &str,
    ) -> Result<Box<dyn ferrolite_http::Watch>, Failure> {
        changes::watch(self.handle(), database, sql).await
    }

    async fn import(&self, database: &str, file: &mut Upload) -> Result<(), Refusal> {
        self.import_for(database, file, None).await
    }

    async fn import_for(
        &self,
        database: &str,
        file: &mut Upload,
        user: Option<Arc<str>>,
    ) -> Result<(), Refusal> {
        files::import(&self.context, database, file, user).await
    }

    fn checks(&self) -> Vec<Check> {
        readiness::all(&self.context)
    }

    fn metrics(&self) -> Vec<Family> {
        metrics::families(&self.context, &self.history, self.started)
    }

    async fn readable(
        &self,
        caller: &HttpCaller,
        credentials: &Credentials,
        databases: BTreeSet<String>,
    ) -> BTreeSet<String> {
        let users = &self.context.users;
        users
            .readable(&caller.caller, &permit::claim(credentials), databases)
            .await
    }

    fn report(&self) -> Report {
        self.history.report(&self.context, self.status())
    }

    fn health(&self, is_admin: bool) -> Option<NodeHealth> {
        let health = self.context.health(&self.handle().status(), is_admin);
        serde_json::from_value(health)
            .inspect_err(|error| log::error!(error:%; "cannot read the node's own health"))
            .ok()
    }

    fn statements(&self) -> Vec<StatementStats> {
        self.handle().store.counters.statements.top()
    }

    fn attached_activity(&self) -> ferrolite_http::AttachedActivity {
        super::overview::attached_activity(&self.context)
    }

    async fn end_transaction(&self, id: u64) -> Rollback {
        super::overview::roll_back(self.handle(), id).await
    }
}
