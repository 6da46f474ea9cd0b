//! RUN: statements for drivers, whose results have declared types, exact values and a summary.

use ferrolite_wire::run::{Column, ResultPart, Summary};
use ferrolite_wire::{Response, Value};

use super::answer::Next;
use super::output::Output;
use super::rows::{BatchSink, UNCHARGED_BYTES};
use super::statements::Waiting;
use super::{Connection, find};
use crate::sessions::client_database::{ClientDatabase, Started};
use crate::sessions::client_session::Effect;
use crate::sessions::failure::Failure;
use crate::sessions::functions::{self, SessionFunctions};
use crate::sessions::params::Params;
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
    /// Executes a RUN that needs more than one statement does.
    pub(super) async fn run(
        &mut self,
        db: u64,
        sql: String,
        runs: u64,
        params: Vec<Value>,
    ) -> Result<Next, Failure> {
        self.database(db)?;
        let part = if let Some((declaration, is_for_others)) = functions::declaration(&sql) {
            if !(is_for_others && self.is_embedded) {
                let (handle, relay) = (&self.context.handle, self.context.relay.as_ref());
                let of_node = handle.store.functions();
                self.functions = Some(SessionFunctions::declared(declaration, &of_node, relay)?);
            }
            ResultPart::without_rows(Summary::default())
        } else {
            let (database, text) = (self.database_for_run(db)?, Text::sql(sql, 0));
            database.expect_alone(&text).await?;
            match runs {
                0 => {
                    let (head, _) = database.describe(&text).await?;
                    let mut part = ResultPart::without_rows(Summary::default());
                    part.columns = Some(columns(&head));
                    part
                }
                1 => return self.start_run(db, text, params),
                _ => {
                    let database = find(&mut self.databases, db)?;
                    let repeated = database.exec_many(text, runs, params, &mut self.has_committed);
                    ResultPart::without_rows(summary(Box::pin(repeated).await?))
                }
            }
        };
        self.respond(&Response::Part(part)).map(|()| Next::Done)
    }

    /// The open database with this ID, which gets the client's current functions.
    fn database_for_run(&mut self, db: u64) -> Result<&mut ClientDatabase, Failure> {
        let database = find(&mut self.databases, db)?;
        if let Some(functions) = &self.functions {
            database.set_functions(functions.current());
        }
        Ok(database)
    }

    pub(super) fn start_run(
        &mut self,
        db: u64,
        text: Text,
        params: Vec<Value>,
    ) -> Result<Next, Failure> {
        match (self.database_for_run(db)?).start::<ResultSet>(text, Params::new(params))? {
            Started::Done(mut part) => {
                let response = Response::Part(take_content(&mut part));
                self.respond(&response).map(|()| Next::Done)
            }
            started => Ok(Next::Wait(Waiting::Run(db, started))),
        }
    }

    pub(super) async fn finish_run(
        &mut self,
        db: u64,
        started: Started<ResultSet>,
    ) -> Result<(), Failure> {
        let mut parts = Parts {
            out: &mut self.out,
            last: None,
        };
        let database = find(&mut self.databases, db)?;
        database.finish(started, &mut parts).await?;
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
