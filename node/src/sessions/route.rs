//! The one decision of where and how a statement runs. No result depends on it.
//!
//! A route may decline a statement that has had no effect yet. It is then excluded, and the decision is repeated.

use super::statements::Cost;
pub(crate) use crate::thresholds::routes::{OPTIONAL, Route, Routes};

/// The parameters of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Load {
    /// They may be copied for a shape.
    Tiny,
    Small,
    Large,
    /// Several lists, which are small together.
    Many,
}

/// What a compiled program does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Program {
    Control,
    ShareableQuery,
    ShareableWrite,
    OtherWrite,
    Other,
}

/// All that the decision depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts {
    /// `None` if the session has not compiled the statement.
    pub(super) program: Option<Program>,
    pub(super) cost: Cost,
    /// The statement has run often enough to be compiled for a reader too.
    pub(super) is_repeated: bool,
    pub(super) load: Load,
    pub(super) in_transaction: bool,
    /// The transaction is concurrent, and has not been replayed.
    pub(super) is_concurrent: bool,
    /// Its commit is slow, and cannot be interrupted.
    pub(super) has_large_transaction: bool,
    pub(super) has_attachments: bool,
    /// No shared session could stand in for the client's.
    pub(super) is_private: bool,
    /// Its writes must be admitted or counted in its own session.
    pub(super) writes_alone: bool,
    pub(super) is_sole_client: bool,
    /// The current thread is the application's, and may have a small stack.
    pub(super) is_borrowed_thread: bool,
    pub(super) allows_inline: bool,
    /// A statement of unknown cost may be tried inline.
    pub(super) allows_attempts: bool,
}

pub(super) fn decide(facts: &Facts, excluded: Routes) -> Route {
    let is = |program| facts.program == Some(program);
    let is_small = facts.allows_inline && matches!(facts.load, Load::Tiny | Load::Small);
    let may_share = is_small && !facts.in_transaction && !facts.is_private && !facts.is_sole_client;
    let is_quick = match facts.cost {
        Cost::Light => !(facts.has_large_transaction && is(Program::Control)),
        Cost::Unknown => !facts.has_large_transaction && facts.allows_attempts,
        Cost::Heavy => false,
    };
    let suits = |route| match route {
        Route::Shape => facts.program.is_none() && facts.load == Load::Tiny,
        Route::Concurrent => facts.is_concurrent,
        Route::Batch => {
            let writes = is(Program::ShareableWrite) || is(Program::OtherWrite);
            writes && facts.load == Load::Many && facts.in_transaction && !facts.has_attachments
        }
        Route::Group => {
            may_share
                && is(Program::ShareableWrite)
                && facts.cost != Cost::Heavy
                && !facts.writes_alone
        }
        Route::Reader => {
            let is_known = facts.cost == Cost::Light && facts.is_repeated;
            may_share && is_known && is(Program::ShareableQuery) && !facts.is_borrowed_thread
        }
        Route::Inline => {
            is_small && is_quick && (!facts.is_borrowed_thread || is(Program::ShareableQuery))
        }
        Route::Worker => true,
    };
    let mut routes = OPTIONAL.into_iter();
    routes
        .find(|it| !excluded.has(*it) && suits(*it))
        .unwrap_or(Route::Worker)
}

#[cfg(test)]
mod tests;
