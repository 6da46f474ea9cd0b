//! A session wrapper that keeps retries safe when a query writes.
//!
//! Whether a request [only reads](crate::execution::read_only) is decided from its SQL. But `SELECT nextval('s')` advances a
//! sequence, and a view can hide that call. The wrapper therefore records when a query turns out to write, and forbids
//! all writes in a request that is resent after its response was lost.

use ferrolite_wire::ErrorCode;
use hyper::HeaderMap;
use hyper::header::HeaderName;
use std::time::Duration;

use crate::access::AccessLevel;
use crate::execution::read_only::is_query;
use crate::execution::script_progress::Observer;
use crate::node::{Description, ExecSummary, Failure, Interrupter, Rows, Session, Statement};
use crate::permit::Permit;

/// Marks a request that is sent again although an earlier attempt may have been executed.
pub(crate) const RESENT: HeaderName = HeaderName::from_static("x-ferrolite-resent");

/// Whether a request has the header [`RESENT`].
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Resent(bool);

impl Resent {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        Self(headers.contains_key(RESENT))
    }
}

/// See the [module](self).
pub(crate) struct RetryGuard<S> {
    session: S,
    resent: Resent,
    has_hidden_write: bool,
}

impl<S> RetryGuard<S> {
    pub(crate) fn new(session: S, resent: Resent) -> Self {
        Self {
            session,
            resent,
            has_hidden_write: false,
        }
    }

    /// The session continues with another request.
    pub(crate) fn begin_request(&mut self, resent: Resent) {
        (self.resent, self.has_hidden_write) = (resent, false);
    }

    /// Whether a query of the current request may have written.
    pub(crate) fn has_hidden_write(&self) -> bool {
        self.has_hidden_write
    }
}

impl<S: Session> Session for RetryGuard<S> {
    async fn run(
        &mut self,
        mut statement: Statement,
        rows: &mut impl Rows,
    ) -> Result<ExecSummary, Failure> {
        let may_hide_write = statement.extent > AccessLevel::Reads
            && is_query(statement.sql.get(statement.at..).unwrap_or_default());
        let is_restricted = may_hide_write && self.resent.0;
        if is_restricted {
            statement.extent = AccessLevel::Reads;
        }
        let mut rows = Observer::new(rows);
        let ran = self.session.run(statement, &mut rows).await;
        let ran = ran.map_err(|failure| {
            if is_restricted && failure.code == ErrorCode::READONLY {
                let message = "leadership lost: whether the request took effect is unknown";
                Failure::new(ErrorCode::IOERR_LEADERSHIP_LOST, message)
            } else {
                failure
            }
        });
        let is_unknown =
            matches!(&ran, Err(failure) if failure.code == ErrorCode::IOERR_LEADERSHIP_LOST);
        self.has_hidden_write |= may_hide_write && (rows.writes || is_unknown);
        ran
    }

    fn describe(&mut self, sql: &str) -> impl Future<Output = Result<Description, Failure>> + Send {
        self.session.describe(sql)
    }

    fn renew(&mut self, permit: &Permit) {
        self.session.renew(permit);
    }

    fn prepare_to_write(&mut self) -> impl Future<Output = Result<(), Failure>> + Send {
        self.session.prepare_to_write()
    }

    fn set_busy_timeout(
        &mut self,
        timeout: Duration,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        self.session.set_busy_timeout(timeout)
    }

    fn suspend(&mut self) {
        self.session.suspend();
    }

    fn in_transaction(&self) -> bool {
        self.session.in_transaction()
    }

    fn contention(&self) -> Box<dyn Fn() -> bool + Send + Sync> {
        self.session.contention()
    }

    fn interrupter(&self) -> Interrupter {
        self.session.interrupter()
    }
}
