//! Decides which Hrana requests are safe to retry when their outcome is unknown.

use std::collections::HashMap;

use super::baton::{self, Loss};
use super::model::{Batch, Cursor, Pipeline, Request, Single, Stmt};
use crate::execution::read_only::Effect;

/// Whether a request cannot have changed a database.
pub(crate) fn only_reads(route: &str, body: &[u8]) -> bool {
    let mut scan = EffectScan::default();
    let baton = match route {
        "/v1/execute" => serde_json::from_slice(body).map(|single: Single| {
            scan.statement(&single.stmt);
            None
        }),
        "/v1/batch" | "/v3/cursor" => serde_json::from_slice(body).map(|cursor: Cursor| {
            scan.batch(&cursor.batch);
            cursor.baton
        }),
        _ => serde_json::from_slice(body).map(|pipeline: Pipeline| {
            for request in &pipeline.requests {
                scan.request(request);
            }
            pipeline.baton
        }),
    };
    match (scan.strongest, baton) {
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
            Request::Execute { stmt } => self.statement(stmt),
            Request::Batch { batch } => self.batch(batch),
            Request::Sequence(text) => self.text(text.sql.as_deref(), text.sql_id),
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

    fn batch(&mut self, batch: &Batch) {
        for step in &batch.steps {
            self.statement(&step.stmt);
        }
    }

    fn statement(&mut self, stmt: &Stmt) {
        self.text(stmt.sql.as_deref(), stmt.sql_id);
    }

    fn text(&mut self, sql: Option<&str>, id: Option<i64>) {
        let effect = match (sql, id) {
            (Some(sql), None) => Some(Effect::of_all(sql)),
            (None, Some(id)) => self.stored.get(&id).copied(),
            _ => None,
        };
        self.strongest = self.strongest.max(effect.unwrap_or(Effect::Writes));
    }
}
