//! RUN: statements for drivers, whose results have declared types, exact values and a summary.

use ferrolite_wire::run::{Column, ResultPart, Summary};
use ferrolite_wire::{Response, Value};

use super::output::Output;
use super::rows::{BatchSink, UNCHARGED_BYTES};
use super::{Connection, find};
use crate::sessions::client_session::Effect;
use crate::sessions::failure::Failure;
use crate::sessions::functions::{self, SessionFunctions};
use crate::sessions::result_set::{Part, ResultHeader, ResultSet};
use crate::sessions::streaming::{Client, RowFormat};
use crate::sessions::text::Text;

/// Sends the parts of a result as they arrive. The last one waits for the state report that precedes it.
struct Parts<'a> {
    out: &'a mut Output,
    last: Option<Part>,
}

impl Client<ResultSet> for Parts<'_> {
    async fn take(&mut self, part: Part) -> Result<(), Failure> {
        if part.done.is_none() {
            return Box::pin(send_in_pieces(self.out, part)).await;
        }
        self.last = Some(part);
        Ok(())
    }
}

impl Connection {
    pub(super) async fn run(
        &mut self,
        db: u64,
        sql: String,
        runs: u64,
        params: Vec<Value>,
    ) -> Result<(), Failure> {
        let database = find(&mut self.databases, db)?;
        if let Some((declaration, is_for_others)) = functions::declaration(&sql) {
            if !(is_for_others && self.is_embedded) {
                let (handle, relay) = (&self.context.handle, self.context.relay.as_ref());
                let of_node = handle.store.functions();
                self.functions = Some(SessionFunctions::declared(declaration, &of_node, relay)?);
            }
            return self.respond(&Response::Part(
                ResultPart::without_rows(Summary::default()),
            ));
        }
        if let Some(functions) = &self.functions {
            database.set_functions(functions.current());
        }
        let text = Text::sql(sql, 0);
        database.expect_alone(&text).await?;
        if runs == 0 {
            let (head, _) = Box::pin(database.describe(&text)).await?;
            let mut part = ResultPart::without_rows(Summary::default());
            part.columns = Some(columns(&head));
            return self.respond(&Response::Part(part));
        }
        if runs > 1 {
            let repeated = database.exec_many(text, runs, params, &mut self.has_committed);
            let summary = summary(Box::pin(repeated).await?);
            return self.respond(&Response::Part(ResultPart::without_rows(summary)));
        }
        let mut parts = Parts {
            out: &mut self.out,
            last: None,
        };
        database
            .query::<ResultSet>(text, params, &mut parts)
            .await?;
        let mut last = parts.last.ok_or_else(Failure::engine_failed)?;
        if ResultSet::bytes(&last) <= UNCHARGED_BYTES {
            return self.respond(&Response::Part(take_content(&mut last)));
        }
        self.report_state(false);
        Box::pin(send_in_pieces(&mut self.out, last)).await
    }
}

/// The part keeps its charge until it has been sent.
async fn send_in_pieces(out: &mut Output, mut part: Part) -> Result<(), Failure> {
    let pieces = take_content(&mut part).into_pieces(UNCHARGED_BYTES)?;
    let is_split = pieces.len() > 1;
    if is_split {
        out.begin_message();
    }
    for piece in pieces {
        out.send(piece).await?;
    }
    if is_split {
        out.end_message().await?;
    }
    Ok(())
}

fn take_content(part: &mut Part) -> ResultPart {
    ResultPart {
        columns: part.head.take().as_ref().map(columns),
        values: std::mem::take(&mut part.values),
        summary: part.done.map(|done| summary(done.effect)),
    }
}

fn columns(head: &ResultHeader) -> Vec<Column> {
    let both = head.columns.names.iter().zip(&head.columns.declared);
    let column = |(name, declared): (&String, &Option<String>)| Column {
        name: name.clone(),
        declared_type: declared.clone().unwrap_or_default(),
    };
    both.map(column).collect()
}

fn summary(effect: Effect) -> Summary {
    Summary {
        last_insert_id: effect.last_insert_id,
        rows_affected: u64::try_from(effect.rows_affected).unwrap_or(0),
    }
}
