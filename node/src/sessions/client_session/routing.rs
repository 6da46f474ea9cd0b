//! Collects the facts for a statement's [route](crate::sessions::route).

use ferrolite_sql::{BorrowedThread, Statement};

use super::ClientSession;
use crate::sessions::result_set::may_change_rows;
use crate::sessions::route::{Facts, Load, Program, Route, Routes, decide};
use crate::sessions::statements::Cost;
use crate::sessions::text::Text;

impl ClientSession {
    pub(in crate::sessions) fn route(
        &mut self,
        text: &Text,
        load: Load,
        excluded: Routes,
    ) -> Route {
        let cached = self.statements.get_mut(text);
        let (cost, runs) =
            (cached.as_ref()).map_or((Cost::Unknown, 0), |it| (it.cost, it.own_runs));
        let program = cached.map(|it| classify(&mut it.statement));
        let (sql, handle) = (&self.sql, &self.handle);
        let facts = Facts {
            program,
            cost,
            is_repeated: runs >= self.thresholds.runs_before_sharing,
            load,
            in_transaction: sql.in_transaction() || sql.has_write_lock(),
            is_concurrent: self.concurrency.is_open(),
            has_large_transaction: self.has_large_transaction(),
            has_attachments: sql.has_attachments(),
            is_private: sql.has_private_state()
                || self.has_own_functions
                || self.attached.is_some(),
            writes_alone: self.refuses_writes
                || sql.watches_commits()
                || program == Some(Program::ShareableWrite) && handle.store.space.is_short(),
            is_sole_client: self.streak.is_sole(),
            is_borrowed_thread: BorrowedThread::is_current(),
            allows_inline: handle.places.is_inline_allowed(),
            allows_attempts: handle.places.may_try(),
        };
        decide(&facts, excluded)
    }

    /// Records that a route has served a statement.
    pub(in crate::sessions) fn took(&mut self, route: Route) {
        self.taken_routes = self.taken_routes.with(route);
    }
}

fn classify(statement: &mut Statement) -> Program {
    match statement.is_shareable_query() {
        true => Program::ShareableQuery,
        _ if statement.is_transaction_control() => Program::Control,
        _ if statement.is_shareable() => Program::ShareableWrite,
        _ if may_change_rows(statement) => Program::OtherWrite,
        _ => Program::Other,
    }
}
