//! The steps from a message to its response.
//!
//! [`start_answer`](Connection::start_answer) is synchronous, and takes a small statement from the bytes of its request to those of its
//! response. [`finish_answer`](Connection::finish_answer) does whatever may wait, which for such a statement is only the write.

use std::pin::pin;

use ferrolite_users::{Level, schema};
use ferrolite_wire::{ErrorCode, Request};

use super::go_transactions::GoTransaction;
use super::inbox::Received;
use super::request_memory::{Held, Message};
use super::statements::Waiting;
use super::watch::Watch;
use super::{Connection, deletion};
use crate::sessions::failure::Failure;

/// What a request needs next.
pub(super) enum Next {
    /// It has to be authorized, and then [started](Connection::start_request).
    Start(Request),
    /// It is not a single statement.
    Execute(Request),
    Wait(Waiting),
    /// Its response is in the output buffer.
    Done,
}

/// A request that is being answered.
pub(super) struct Answer {
    next: Result<Next, Failure>,
    /// The open database that it addresses.
    database: Option<u64>,
    /// Statements are frequent, and do not change what the connection depends on.
    keeps_watch: bool,
    charge: Option<Held>,
}

impl Connection {
    /// Handles a message as far as that needs no wait. Returns `None` if it only announces others.
    pub(super) fn start_answer(&mut self, message: Received, watch: &Watch) -> Option<Answer> {
        self.out.begin();
        self.has_committed = false;
        self.ticket = message.as_ref().ok().and_then(|it| it.ticket);
        let is_interrupt = matches!(&message, Ok(it) if it.header.kind == Request::INTERRUPT);
        let (request, charge) = match message.and_then(Message::decode) {
            Ok((request, charge)) => (Ok(request), charge),
            Err(failure) => (Err(failure), None),
        };
        let request = self.enter_chain(request)?;
        if is_interrupt && request.is_err() {
            self.interrupts.answered();
        }
        let is_query = matches!(
            request,
            Ok(Request::Query { .. } | Request::QuerySql { .. } | Request::Run { .. })
        );
        self.activity.note_request(&self.context.requests, is_query);
        let database = request.as_ref().ok().and_then(deletion::database_of);
        let keeps_watch = database.is_some() || matches!(request, Ok(Request::Finalize { .. }));
        let next = request.and_then(|request| match database {
            Some(db) if self.is_authorized(db, watch) => self.start_request(request),
            _ => Ok(Next::Start(request)),
        });
        Some(Answer {
            next,
            database,
            keeps_watch,
            charge,
        })
    }

    /// Whether [`authorize`](Self::authorize) has nothing to do for a request on this database.
    fn is_authorized(&mut self, db: u64, watch: &Watch) -> bool {
        self.access.is_current()
            && watch.is_quiet()
            && self.revoked.is_none()
            && self.go_transaction != Some(GoTransaction::RolledBack)
            && (self.database(db))
                .is_ok_and(|it| it.level >= Level::Read && it.name != schema::DATABASE)
    }

    async fn authorize(&mut self, request: &Request, watch: &mut Watch) -> Result<(), Failure> {
        if let Some(reason) = &self.rejection
            && needs_database(request)
        {
            return Err(Failure::new(ErrorCode::CANTOPEN, reason.clone()).closing());
        }
        if self.access.may_have_changed() {
            Box::pin(self.reassess(watch)).await;
        }
        if let Some(failure) = self.revoked.take() {
            return Err(failure);
        }
        self.allow(request).await?;
        if deletion::database_of(request).is_none()
            && let Some(dependency) = self.dependency_of(request).await?
        {
            *watch = self.watch(Some(dependency));
        }
        self.resume_go_transaction(request).await
    }

    /// Completes a request that has been authorized.
    pub(super) async fn execute(&mut self, mut next: Next) -> Result<(), Failure> {
        loop {
            next = match next {
                Next::Start(request) => self.start_request(request)?,
                Next::Execute(request) => self.execute_request(request).await?,
                Next::Wait(waiting) => return self.finish_statement(waiting).await,
                Next::Done => return Ok(()),
            }
        }
    }

    /// Completes the request and writes its response. An error is the reason to close the connection.
    pub(super) async fn finish_answer(
        &mut self,
        answer: Option<Answer>,
        watch: &mut Watch,
    ) -> Result<(), String> {
        let Some(Answer {
            next,
            database,
            keeps_watch,
            charge,
        }) = answer
        else {
            return self.out.end().await.map_err(|error| error.to_string());
        };
        let mut answered = match next {
            Ok(Next::Done) => Ok(()),
            Ok(next) => {
                let authorized = match &next {
                    Next::Start(request) => self.authorize(request, watch).await,
                    _ => Ok(()),
                };
                match authorized {
                    Ok(()) => self.execute_until_revoked(next, database, watch).await,
                    Err(failure) => Err(failure),
                }
            }
            Err(failure) => Err(failure),
        };
        if let Some(db) = database
            && self.leave_go_commit(db, answered.as_ref().err())
        {
            answered = Box::pin(self.roll_back_for_go(db)).await.and(answered);
        }
        drop(charge);
        if self.ticket.take().is_some() {
            for database in &mut self.databases {
                database.end_tracking();
            }
        }
        if database.is_some_and(|db| {
            self.database(db)
                .is_ok_and(|it| it.name == schema::DATABASE)
        }) {
            Box::pin(self.note_users(database)).await;
        }
        let mut end = None;
        if let Err(failure) = self.leave_chain(database, answered) {
            let failure = self.explain(database, failure);
            if self.closes_silently {
                return Err(failure.message);
            }
            if let Err(error) = self.respond(&failure.response()) {
                return Err(error.message);
            }
            if failure.close {
                self.out.set_followed(false);
                end = Some(failure);
            }
        }
        {
            // Pinned first, because `select!` would copy the future.
            let flushed = pin!(self.out.end());
            tokio::select! {
                biased;
                flushed = flushed => flushed.map_err(|error| error.to_string())?,
                () = watch.fires() => return Err("the client is not authorized and is not reading responses".to_owned()),
            }
        }
        let Some(failure) = end else {
            if !keeps_watch {
                *watch = self.watch(None);
            }
            return Ok(());
        };
        if failure.code == ErrorCode::AUTH {
            self.abandon();
            // The rest of a refused request may still be arriving.
            Box::pin(self.out.part())
                .await
                .map_err(|error| error.to_string())?;
        }
        Err(failure.message)
    }
}

fn needs_database(request: &Request) -> bool {
    matches!(
        request,
        Request::Open { .. }
            | Request::Dump { .. }
            | Request::Import { .. }
            | Request::Export { .. }
            | Request::Changes { .. }
            | Request::Watch { .. }
    )
}
