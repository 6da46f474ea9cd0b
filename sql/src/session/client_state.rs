//! What a client can observe of its session between transactions, so that another session can take its place.

use std::sync::atomic::Ordering;

use ferrolite_sql_dialect::pragma::Settings;

use super::{Counters, Session};

/// All that a client can observe of a session without a transaction and without [private state](Session::has_private_state).
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ClientState {
    /// The last rowid and the change counts.
    pub counters: Counters,
    /// The values of PRAGMAs.
    pub settings: Settings,
}

impl Session {
    /// Returns the state for the [next session](Self::resume) of the same client.
    #[must_use]
    pub fn client_state(&self) -> ClientState {
        ClientState {
            counters: self.counters(),
            settings: self.settings(),
        }
    }

    /// Makes a new session continue where another one has ended.
    pub fn resume(&mut self, state: &ClientState) {
        self.apply_settings(&state.settings);
        self.set_counters(state.counters);
        *self.has_private_state.get_mut() |= state.settings.affect_statements();
    }

    /// Returns whether the session may have temporary objects, attachments, or settings that affect results.
    #[must_use]
    pub fn has_private_state(&self) -> bool {
        self.has_private_state.load(Ordering::Relaxed) || self.has_attachments()
    }

    /// Returns whether the client has read `PRAGMA data_version`, which tells the commits of its session from all others.
    #[must_use]
    pub fn watches_commits(&self) -> bool {
        self.versions.is_watched.load(Ordering::Relaxed)
    }
}
