//! Tracks the state that statements leave in a session, so that a replacement session can get the same settings.
//!
//! Frameworks run PRAGMAs such as `foreign_keys = ON` once, and then keep their connection for days.

use crate::execution::sql::pragma;
use crate::hrana::baton::{self, Loss};
use crate::hrana::model::Request;

/// PRAGMAs that only affect their session, and are safe to repeat.
const RESTORABLE: [&str; 15] = [
    "analysis_limit",
    "automatic_index",
    "busy_timeout",
    "cache_size",
    "cache_spill",
    "case_sensitive_like",
    "foreign_keys",
    "ignore_check_constraints",
    "legacy_alter_table",
    "mmap_size",
    "query_only",
    "recursive_triggers",
    "synchronous",
    "temp_store",
    "trusted_schema",
];
/// PRAGMAs that affect the database or the current transaction instead of the session.
const STATELESS: [&str; 6] = [
    "application_id",
    "defer_foreign_keys",
    "journal_mode",
    "optimize",
    "user_version",
    "wal_checkpoint",
];
/// Maximum size of a remembered statement.
const MAX_BYTES: usize = 1 << 10;

/// See the [module](self).
#[derive(Default)]
pub(super) struct Settings {
    /// The name and latest statement of each PRAGMA, in order of execution.
    pragmas: Vec<(String, String)>,
    /// The session has other state, such as a temporary table or an attached database.
    pub(super) has_other_state: bool,
}

impl Settings {
    /// The statements that restore the settings.
    pub(super) fn statements(&self) -> Vec<String> {
        self.pragmas.iter().map(|(_, sql)| sql.clone()).collect()
    }

    /// Accounts for a request that has run.
    pub(super) fn record(
        &mut self,
        request: &Request,
        has_succeeded: bool,
        was_in_transaction: bool,
    ) {
        // Whether the next statement has certainly run, in the transaction state that the request began with.
        let mut is_certain = match request {
            Request::Execute { .. } if !has_succeeded => return,
            Request::Batch { .. } => false,
            _ => has_succeeded,
        };
        for sql in request.statements() {
            is_certain &= !baton::is_control(sql);
            if Loss::after(sql) < Loss::Settings {
                continue;
            }
            let (name, _) = pragma(sql).unwrap_or_default();
            let is_ignored = is_certain && was_in_transaction && name == "foreign_keys";
            if is_ignored || STATELESS.contains(&&*name) {
                continue;
            }
            self.pragmas.retain(|(known, _)| *known != name);
            if is_certain && RESTORABLE.contains(&&*name) && sql.len() <= MAX_BYTES {
                self.pragmas.push((name, sql.to_owned()));
            } else {
                self.has_other_state = true;
            }
        }
    }
}
