//! Collects the facts for a statement's [route](crate::sessions::route).

use ferrolite_sql::BorrowedThread;

use super::ClientSession;
use crate::sessions::plans::{Kind, Traits};
use crate::sessions::route::{Facts, Load, Route, Routes, decide};

impl ClientSession {
    pub(in crate::sessions) fn route(
        &self,
        traits: Option<Traits>,
        load: Load,
        excluded: Routes,
    ) -> Route {
        let (handle, in_transaction) = (&self.handle, self.in_transaction());
        let is_shareable_write = traits.is_some_and(|it| it.kind == Kind::ShareableWrite);
        let facts = Facts {
            traits,
            load,
            in_transaction: in_transaction || self.has_write_lock(),
            is_concurrent: self.concurrency.is_open(),
            has_large_transaction: in_transaction && self.has_worked_long(),
            has_attachments: self.has_attachments(),
            writes_alone: is_shareable_write && self.writes_alone(),
            is_contended: self.is_contended(),
            is_borrowed_thread: BorrowedThread::is_current(),
            allows_inline: handle.places.is_inline_allowed(),
            allows_attempts: handle.places.may_try(),
        };
        decide(&facts, excluded)
    }

    fn writes_alone(&self) -> bool {
        self.is_private()
            || self.attached.is_some()
            || self.refuses_writes
            || self.watches_commits()
            || self.handle.store.space.is_short()
    }

    pub(super) fn is_contended(&self) -> bool {
        self.thresholds.assumes_contention || self.engines.is_contended()
    }

    /// Records that a route has served a statement.
    pub(in crate::sessions) fn took(&mut self, route: Route) {
        self.taken_routes = self.taken_routes.with(route);
    }
}
