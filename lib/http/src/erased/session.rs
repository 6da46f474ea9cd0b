//! A [`Session`] of any type.

use std::time::Duration;

use ferrolite_wire::outcome::Ticket;

use super::sinks::{AnyRows, DynRows};
use super::{Fallible, object_safe};
use crate::{Description, ExecSummary, Failure, Interrupter, Permit, Rows, Session, Statement};

pub(crate) struct AnySession(Box<dyn DynSession>);

impl AnySession {
    pub(super) fn new(session: impl Session) -> Self {
        Self(Box::new(session))
    }
}

object_safe!(DynSession for Session {
    fn run<'a>(&'a mut self, statement: Statement, rows: &'a mut dyn DynRows) -> Fallible<'a, ExecSummary> {
        Box::pin(async move { Session::run(self, statement, &mut AnyRows(rows)).await })
    }
    fn describe<'a>(&'a mut self, sql: &'a str) -> Fallible<'a, Description> { Box::pin(Session::describe(self, sql)) }
    fn renew(&mut self, permit: &Permit) { Session::renew(self, permit) }
    fn prepare_to_write(&mut self) -> Fallible<'_> { Box::pin(Session::prepare_to_write(self)) }
    fn set_busy_timeout(&mut self, timeout: Duration) -> Fallible<'_> { Box::pin(Session::set_busy_timeout(self, timeout)) }
    fn set_ticket(&mut self, ticket: Option<Ticket>) { Session::set_ticket(self, ticket) }
    fn suspend(&mut self) { Session::suspend(self) }
    fn in_transaction(&self) -> bool { Session::in_transaction(self) }
    fn contention(&self) -> Box<dyn Fn() -> bool + Send + Sync> { Session::contention(self) }
    fn interrupter(&self) -> Interrupter { Session::interrupter(self) }
});

impl Session for AnySession {
    async fn run(
        &mut self,
        statement: Statement,
        rows: &mut impl Rows,
    ) -> Result<ExecSummary, Failure> {
        self.0.run(statement, rows).await
    }

    async fn describe(&mut self, sql: &str) -> Result<Description, Failure> {
        self.0.describe(sql).await
    }

    fn renew(&mut self, permit: &Permit) {
        self.0.renew(permit);
    }

    async fn prepare_to_write(&mut self) -> Result<(), Failure> {
        self.0.prepare_to_write().await
    }

    async fn set_busy_timeout(&mut self, timeout: Duration) -> Result<(), Failure> {
        self.0.set_busy_timeout(timeout).await
    }

    fn set_ticket(&mut self, ticket: Option<Ticket>) {
        self.0.set_ticket(ticket);
    }

    fn suspend(&mut self) {
        self.0.suspend();
    }

    fn in_transaction(&self) -> bool {
        self.0.in_transaction()
    }

    fn contention(&self) -> Box<dyn Fn() -> bool + Send + Sync> {
        self.0.contention()
    }

    fn interrupter(&self) -> Interrupter {
        self.0.interrupter()
    }
}
