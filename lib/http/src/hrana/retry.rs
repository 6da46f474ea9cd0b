//! Decides which Hrana requests are safe to retry when their outcome is unknown.

use std::collections::HashMap;

use ferrolite_memory::Account;

use super::baton::{self, Loss};
use super::model::{Request, Text};
use super::parse;
use super::validation::MAX_STORED_SQL;
use crate::execution::read_only::Effect;
use crate::json::Reader;
use crate::memory::Footprint;

/// Whether a request cannot have changed a database.
pub(crate) fn only_reads(route: &str, body: &[u8], account: &Account) -> bool {
    let mut scan = EffectScan::default();
    let memory = Footprint::of_request(account, body.len());
    let read = Reader::parse(body, memory, |reader| match route {
        "/v1/execute" => parse::single(reader).map(|stmt| {
            scan.text(&stmt.text);
            None
        }),
        "/v1/batch" | "/v3/cursor" => parse::cursor(reader).map(|cursor| {
            cursor.batch.texts().for_each(|text| scan.text(text));
            cursor.baton
        }),
        _ => parse::pipeline(reader).map(|pipeline| {
            for request in &pipeline.requests {
                scan.request(request);
            }
            pipeline.baton
        }),
    });
    match (scan.strongest, read.map(|(baton, _)| baton)) {
        (Effect::Writes, _) | (_, Err(_)) => false,
        (Effect::Reads, _) | (Effect::Commits, Ok(None)) => true,
        // Earlier requests of an open transaction may have written.
        (Effect::Commits, Ok(Some(baton))) => {
            baton::loss(&baton).is_some_and(|loss| loss < Loss::Transaction)
        }
    }
}

/// The effects of the statements of a request.
#[derive(Default)]
struct EffectScan {
    strongest: Effect,
    /// The SQL that this request stores. SQL stored by earlier requests is known only to the leader.
    stored: HashMap<i64, Effect>,
}

impl EffectScan {
    fn request(&mut self, request: &Request) {
        match request {
            Request::Execute { stmt } => self.text(&stmt.text),
            Request::Batch { batch } => batch.texts().for_each(|text| self.text(text)),
            Request::Sequence(text) => self.text(text),
            // Bounds the table. Counting a read as a write only prevents its retry.
            Request::StoreSql { .. } if self.stored.len() > 20 * MAX_STORED_SQL => {
                self.strongest = Effect::Writes;
            }
            Request::StoreSql { sql_id, sql } => {
                let stored = self.stored.entry(*sql_id).or_default();
                *stored = Effect::of_all(sql).max(*stored);
            }
            Request::Describe(_)
            | Request::CloseSql { .. }
            | Request::GetAutocommit
            | Request::Close => {}
        }
    }

    fn text(&mut self, text: &Text) {
        let effect = text.resolve(
            |sql| Effect::of_all(sql),
            |id| self.stored.get(&id).copied(),
        );
        self.strongest = self.strongest.max(effect.unwrap_or(Effect::Writes));
    }
}
