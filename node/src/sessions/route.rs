//! The one decision of where and how a statement runs. No result depends on it.
//!
//! A route may decline a statement that has had no effect yet. It is then excluded, and the decision is repeated.

use super::plans::{Cost, Kind, Traits};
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

/// All that the decision depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts {
    /// `None` if the statement has no plan yet.
    pub(super) traits: Option<Traits>,
    pub(super) load: Load,
    pub(super) in_transaction: bool,
    /// The transaction is concurrent, and has not been replayed.
    pub(super) is_concurrent: bool,
    /// Its commit is slow, and cannot be interrupted.
    pub(super) has_large_transaction: bool,
    pub(super) has_attachments: bool,
    /// Its writes must be run, admitted or counted in its own session.
    pub(super) writes_alone: bool,
    /// Other clients are using the database at the same time.
    pub(super) is_contended: bool,
    /// The current thread is the application's, and may have a small stack.
    pub(super) is_borrowed_thread: bool,
    pub(super) allows_inline: bool,
    /// A statement of unknown cost may be tried inline.
    pub(super) allows_attempts: bool,
}

pub(super) fn decide(facts: &Facts, excluded: Routes) -> Route {
    let traits = facts.traits;
    let is = |kind| traits.is_some_and(|it| it.kind == kind);
    let cost = traits.map_or(Cost::Unknown, |it| it.cost);
    let is_small = facts.allows_inline && matches!(facts.load, Load::Tiny | Load::Small);
    let suits = |route| match route {
        Route::Shape => traits.is_none() && facts.load == Load::Tiny,
        Route::Concurrent => facts.is_concurrent,
        Route::Batch => {
            let writes = is(Kind::ShareableWrite) || is(Kind::OtherWrite);
            writes && facts.load == Load::Many && facts.in_transaction && !facts.has_attachments
        }
        Route::Group => {
            let may_share = facts.is_contended && !facts.in_transaction && !facts.writes_alone;
            is_small && may_share && is(Kind::ShareableWrite) && cost != Cost::Heavy
        }
        Route::Inline => {
            let is_quick = match cost {
                Cost::Light => !(facts.has_large_transaction && is(Kind::Control)),
                Cost::Unknown => !facts.has_large_transaction && facts.allows_attempts,
                Cost::Heavy => false,
            };
            let fits_stack = !facts.is_borrowed_thread || traits.is_some_and(|it| it.is_shallow);
            is_small && is_quick && fits_stack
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
