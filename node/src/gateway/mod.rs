//! The front end for the dqlite wire protocol.
//!
//! Each connection has one task, which handles requests in order and writes the responses. During a long request it
//! also watches for an interrupt or disconnect ([`inbox`]). A failed request gets a FAILURE response, and the
//! connection stays open unless the error is fatal, such as broken framing.
//!
//! The task owns all state of the connection: open databases, statements, the transaction and the write lock. All of it
//! is dropped when the client disconnects.
//!
//! Each request is authorized against the client's [`Access`] before it runs, and rights are [enforced](enforcement)
//! from then on.
//!
//! [`answer`] has the steps of every request, and [`statements`] those of a single statement.
//! [`sessions`](crate::sessions) runs the SQL and [`rows`] or [`run`] encodes its results. [`admin`] handles cluster requests, and
//! [`export`] and [`import`] transfer whole databases.

mod admin;
mod answer;
mod chain;
mod changes;
mod deletion;
mod enforcement;
mod export;
mod fencing;
mod go_transactions;
mod heartbeats;
mod idle_timeouts;
mod import;
mod inbox;
mod outcomes;
mod output;
mod polling;
mod raft_metrics;
mod request_memory;
pub(crate) mod rows;
mod run;
mod settings;
mod shutdown_notice;
mod statements;
mod succession;
mod trust;
mod watch;

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use bytes::BytesMut;
use ferrolite_memory::Purpose;
use ferrolite_socket::{MemoryStream, Socket, Transport};
use ferrolite_wire::outcome::{Horizon, Ticket};
use ferrolite_wire::state_report::OPEN_FLAGS;
use ferrolite_wire::{COUNTED_TEXT_FLAGS, ErrorCode, Request, Response, Version, heartbeat};
use tokio::time::Instant;

pub(crate) use self::admin::{consensus_role, node_infos};
use self::chain::Chain;
use self::go_transactions::GoTransaction;
pub(crate) use self::heartbeats::HeartbeatSenders;
use self::idle_timeouts::Silence;
use self::import::{Import, ImportPreparation};
use self::inbox::Inbox;
use self::output::Output;
use self::polling::Activity;
use self::shutdown_notice::ShutdownNotice;
use crate::context::Context;
use crate::sessions::client_database::{ClientDatabase, Create, OpenOptions, wait_until_serving};
use crate::sessions::failure::Failure;
use crate::sessions::functions::SessionFunctions;
use crate::sessions::interrupts::Interrupts;
use crate::sessions::staleness::Staleness;
use crate::users::{Access, Caller};

/// What a connection of any protocol is charged for its task, buffers and TLS state.
pub(crate) const CONNECTION_BYTES: usize = 16 << 10;
/// Maximum number of open databases per connection.
const MAX_OPEN_DATABASES: usize = 256;
/// Idle timeout for a client that is being rejected.
const REJECTED_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves a client after its handshake for `version`. `received` holds the bytes that were already read after the
/// handshake.
pub(crate) async fn serve(
    context: Arc<Context>,
    senders: Arc<HeartbeatSenders>,
    version: Version,
    received: BytesMut,
    socket: Socket,
    caller: Caller,
) {
    context.handle.vitals.sockets.add(&socket);
    let opened = Connection::new(context, version, received, socket.into(), caller);
    serve_connection(opened, &senders).await;
}

/// Serves a client in this process, which sends no handshake and has all rights unless it logs in.
pub(crate) async fn serve_in_process(
    context: Arc<Context>,
    senders: Arc<HeartbeatSenders>,
    stream: MemoryStream,
    functions: Option<SessionFunctions>,
) {
    // If memory is short, the client learns of that when it opens a database.
    let node = Arc::clone(&context.handle.node);
    let mut charge = node.store.memory.account.charge(Purpose::Connections);
    charge.settle(CONNECTION_BYTES);
    let caller = Caller {
        is_local: true,
        ..Caller::default()
    };
    node.vitals
        .has_functions
        .fetch_or(functions.is_some(), Ordering::Relaxed);
    let transport = Transport::Memory(stream);
    let mut opened = Connection::new(context, Version::One, BytesMut::new(), transport, caller);
    (opened.0.functions, opened.0.is_embedded) = (functions, true);
    let served = pin!(serve_connection(opened, &senders));
    tokio::select! {
        biased;
        () = served => {}
        () = node.vitals.disconnect.notified() => {}
    }
}

async fn serve_connection(
    (mut connection, mut inbox): (Connection, Inbox),
    senders: &HeartbeatSenders,
) {
    let context = Arc::clone(&connection.context);
    let _present = context.handle.store.counters.dqlite.enter();
    let mut watch = connection.watch(None);
    let (heartbeats, mut timer) = (inbox.heartbeats(), None);
    let mut notice = ShutdownNotice {
        context: Arc::clone(&connection.context),
        heartbeats: inbox.heartbeats(),
        is_idle: true,
    };
    let mut running = None;
    while let Some(message) = connection.next_authorized(&mut inbox, &mut watch).await {
        running = running.or_else(|| context.shutdown.admit());
        if running.is_none() {
            break;
        }
        notice.is_idle = false;
        if matches!(&message, Ok(it) if heartbeat::is_request(it.header, &it.body)) {
            heartbeats.enable(senders);
            connection.horizon = inbox.wants_horizons.then(Horizon::default);
        }
        connection.out.set_followed(inbox.has_more());
        let deferred_until = connection.out.deferred_until();
        let answered = {
            let answer = connection.start_answer(message, &watch);
            let mut answer = pin!(connection.finish_answer(answer, &mut watch));
            // Most requests need no wait, and then none of the following.
            match poll_fn(|context| Poll::Ready(answer.as_mut().poll(context))).await {
                Poll::Ready(answered) => answered,
                Poll::Pending => tokio::select! {
                    biased;
                    // First, because a long script uses up the task's budget in every poll.
                    never = heartbeats.run(&mut timer) => match never {},
                    // The client may need an earlier response to release what this request waits for.
                    never = heartbeats.send_deferred(deferred_until) => match never {},
                    answered = when_woken(answer) => answered,
                    never = inbox.watch() => match never {},
                },
            }
        };
        if let Err(reason) = answered {
            log::debug!(reason:%; "client connection closed");
            break;
        }
        notice.is_idle = true;
        let is_awaited = context.shutdown.awaits_transactions && !connection.is_embedded;
        running = running.filter(|_| is_awaited && connection.in_transaction());
    }
}

/// Continues a future that has just been polled, without polling it again at once.
fn when_woken<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
    let mut is_woken = false;
    poll_fn(
        move |context| match std::mem::replace(&mut is_woken, true) {
            true => future.as_mut().poll(context),
            false => Poll::Pending,
        },
    )
}

/// Serves a client that exceeds the connection limit, with a short idle timeout. It can query the cluster, but a
/// request for a database fails with `reason`.
pub(crate) async fn turn_away(
    context: Arc<Context>,
    version: Version,
    received: BytesMut,
    socket: Socket,
    reason: String,
) {
    let caller = Caller::default();
    let (mut connection, mut inbox) =
        Connection::new(context, version, received, socket.into(), caller);
    connection.rejection = Some(reason);
    let mut watch = connection.watch(None);
    loop {
        let next = connection.next_authorized(&mut inbox, &mut watch);
        let Ok(Some(message)) = tokio::time::timeout(REJECTED_IDLE_TIMEOUT, next).await else {
            break;
        };
        let answer = connection.start_answer(message, &watch);
        if let Err(reason) = connection.finish_answer(answer, &mut watch).await {
            log::debug!(reason:%; "rejected a client");
            break;
        }
    }
}

struct Connection {
    context: Arc<Context>,
    version: Version,
    access: Access,
    interrupts: Arc<Interrupts>,
    out: Output,
    databases: Vec<ClientDatabase>,
    import: Option<Import>,
    /// The name of the database that is being imported.
    importing: Option<String>,
    preparing: Option<ImportPreparation>,
    /// If set, requests for a database are rejected with this reason.
    rejection: Option<String>,
    /// When the connection closes unless the client logs in.
    login_deadline: Option<Instant>,
    /// The response to the next request, if work was rolled back while the client was idle.
    revoked: Option<Failure>,
    /// The current request was cancelled and gets no response.
    closes_silently: bool,
    /// Whether the client has requested [state reports](ferrolite_wire::state_report).
    reports_state: bool,
    /// The last one that was sent, if the client has requested them.
    horizon: Option<Horizon>,
    /// The ticket of the current request.
    ticket: Option<Ticket>,
    /// The current request is a script of which a statement may have committed.
    has_committed: bool,
    chain: Chain,
    /// Set if the client is go-dqlite's driver.
    go_transaction: Option<GoTransaction>,
    /// Set for an embedded client that may define functions, and for one that has declared some.
    functions: Option<SessionFunctions>,
    is_embedded: bool,
    positions: changes::Positions,
    activity: Activity,
    silence: Silence,
}

impl Connection {
    fn new(
        context: Arc<Context>,
        version: Version,
        received: BytesMut,
        socket: Transport,
        caller: Caller,
    ) -> (Self, Inbox) {
        log::debug!(caller:%; "client connected");
        let socket = Arc::new(socket);
        let account = &context.handle.store.memory.account;
        let inbox = Inbox::new(
            Arc::clone(&socket),
            received,
            context.options.max_message_bytes,
            account.clone(),
        );
        let out = Output::new(socket, inbox.heartbeats(), account);
        let connection = Self {
            access: Access::new(Arc::clone(&context.users), caller),
            context,
            version,
            interrupts: inbox.interrupts(),
            out,
            databases: Vec::new(),
            import: None,
            importing: None,
            preparing: None,
            rejection: None,
            login_deadline: None,
            revoked: None,
            closes_silently: false,
            reports_state: false,
            horizon: None,
            ticket: None,
            has_committed: false,
            chain: Chain::new(inbox.heartbeats()),
            go_transaction: None,
            functions: None,
            is_embedded: false,
            positions: changes::Positions::default(),
            activity: Activity::default(),
            silence: Silence::new(),
        };
        (connection, inbox)
    }

    /// Executes a request that runs no [statement](statements).
    async fn execute_other(&mut self, request: Request) -> Result<(), Failure> {
        let response = match request {
            Request::Open { name, flags, vfs } => {
                self.reports_state |= matches!(flags, OPEN_FLAGS | COUNTED_TEXT_FLAGS);
                if vfs == go_transactions::VFS {
                    self.go_transaction.get_or_insert(GoTransaction::None);
                }
                self.open(&name, flags, &vfs).await?
            }
            Request::Interrupt { .. } => {
                self.interrupts.answered();
                Response::Empty
            }
            Request::Resolve { db, ticket } => self.resolve(db, ticket).await?,
            Request::FencingToken { least, .. } => self.fencing_token(least).await?,
            Request::Succeed {
                predecessor,
                is_declared,
            } => self.succeed(predecessor, is_declared).await?,
            Request::Settings { name, value } => self.settings(&name, value.as_deref()).await?,
            Request::Dump { name } => return self.dump(name).await,
            Request::Import {
                name,
                page_size,
                pages,
                replace,
            } => {
                self.importing = Some(name.clone());
                self.begin_import(name, page_size, pages, replace).await?
            }
            Request::ImportPages { first_page, pages } => {
                self.import_pages(first_page, &pages).await?
            }
            Request::PrepareImport { lossy, without } => {
                self.prepare_import(lossy, without).await?
            }
            Request::ConvertImport {
                lossy,
                skip_unsupported,
                without,
            } => {
                self.convert_import(lossy, skip_unsupported, without)
                    .await?
            }
            Request::ImportCommit => self.commit_import().await?,
            Request::Export { name } => return self.export(name).await,
            request @ Request::Changes { .. } => return self.stream_changes(request).await,
            Request::History { from } => self.positions.use_history(from),
            Request::ExportPosition => Response::Position(self.positions.exported),
            Request::Watch { name, sql } => self.watch_query(&name, &sql).await?,
            Request::EndChanges { name } => self.end_changes(&name).await?,
            Request::Databases => self.list_allowed(false).await?,
            Request::StaleDatabases => self.list_allowed(true).await?,
            Request::Login { name, secret } => self.log_in(name, secret).await?,
            Request::DropDatabase { name } => self.drop_database(name).await?,
            other => self.administer(other).await?,
        };
        self.respond(&response)
    }

    /// Queues a response of one message, after a state report if the client has requested those.
    fn respond(&mut self, response: &Response) -> Result<(), Failure> {
        if self.chain.is_silent() {
            return Ok(());
        }
        self.report_state(matches!(response, Response::Failure { .. }));
        self.out.push(response)
    }

    fn report_state(&mut self, has_failed: bool) {
        self.report_horizon();
        if self.reports_state {
            self.out.push_report(self.state_report(has_failed));
        }
    }

    fn in_transaction(&self) -> bool {
        !self.databases.iter().all(ClientDatabase::is_autocommit)
    }

    fn database(&mut self, db: u64) -> Result<&mut ClientDatabase, Failure> {
        find(&mut self.databases, db)
    }

    async fn wait_until_serving(&self) -> Result<(), Failure> {
        wait_until_serving(&self.context.handle, self.context.settings().busy_timeout).await
    }

    async fn open(&mut self, name: &str, flags: u64, vfs: &str) -> Result<Response, Failure> {
        if self.databases.len() >= MAX_OPEN_DATABASES {
            return Err(Failure::new(
                ErrorCode::NOMEM,
                "too many databases open on this connection",
            ));
        }
        let concurrency = crate::sessions::staleness::concurrency_of_name(name)?;
        let (name, by_name) = Staleness::of_name(name)?;
        let staleness = Staleness::of_vfs(vfs)?.or(by_name);
        let options = OpenOptions {
            name,
            level: self.access.rights(name).await.database,
            staleness,
            busy_timeout: self.context.settings().busy_timeout,
            interrupts: Arc::clone(&self.interrupts),
        };
        let mut database =
            ClientDatabase::open(&self.context.handle, options, Create::OnOpen).await?;
        database.concurrency = concurrency;
        if flags == COUNTED_TEXT_FLAGS {
            database.accept_counted_text();
        }
        database.set_user(self.access.name().await);
        database.set_read_rights(Some(Arc::new(self.access.subject().clone())));
        database.client.is(self.access.description());
        let id = u32::try_from(self.databases.len()).unwrap_or(u32::MAX);
        self.databases.push(database);
        Ok(Response::Database { id })
    }
}

/// The open database with the ID `db`.
fn find(databases: &mut [ClientDatabase], db: u64) -> Result<&mut ClientDatabase, Failure> {
    usize::try_from(db)
        .ok()
        .and_then(|db| databases.get_mut(db))
        .ok_or_else(|| {
            // This code makes go-dqlite use another connection.
            Failure::new(ErrorCode::NOTFOUND, "no database opened with that id")
        })
}
