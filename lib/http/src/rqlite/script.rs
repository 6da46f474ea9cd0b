//! Streaming execution of an SQL script, such as a dump that is larger than memory.
//!
//! The script runs in one transaction. Most dumps contain their own; otherwise an implicit one is opened.

use std::sync::Arc;

use ferrolite_sql_text::dump::Loader;
use ferrolite_sql_text::{Splitter, TransactionEffect, classify};
use ferrolite_wire::ErrorCode;

use super::sql;
use super::state::{self, State};
use crate::access::AccessLevel;
use crate::body_budget::Reservation;
use crate::execution::control;
use crate::execution::discard_rows::DiscardRows;
use crate::execution::named_parameters::Arguments;
use crate::node::{ExecSummary, Failure, Session, Statement};
use crate::refusal::Refusal;
use crate::upload::Upload;

/// Which side opened the transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transaction {
    /// Only PRAGMAs have run so far.
    Undecided,
    FromScript,
    Implicit,
}

/// See the [module](self).
pub(super) struct Script<S> {
    session: S,
    extent: AccessLevel,
    transaction: Transaction,
    state: State,
    loader: Loader,
    /// The outcome of the last statement.
    last: Option<ExecSummary>,
}

impl<S: Session> Script<S> {
    /// Creates a script whose statements run at the access level `extent`.
    pub(super) fn new(session: S, extent: AccessLevel) -> Self {
        Self {
            session,
            extent,
            transaction: Transaction::Undecided,
            state: State::default(),
            loader: Loader::default(),
            last: None,
        }
    }

    /// Runs the uploaded script and returns the outcome of its last statement. A failure rolls back the transaction.
    pub(super) async fn run(
        mut self,
        upload: &mut Upload,
        mut held: Reservation,
    ) -> Result<Result<ExecSummary, Failure>, Refusal> {
        let mut splitter = Splitter::new();
        // The splitter requires whole lines.
        let mut line = Vec::new();
        loop {
            let chunk = upload.next().await?;
            let is_last = chunk.is_none();
            let searched = line.len();
            line.extend_from_slice(&chunk.unwrap_or_default());
            held.grow_to(line.len() + splitter.pending_bytes())?;
            let newline = line.iter().skip(searched).rposition(|byte| *byte == b'\n');
            if newline.is_none() && !is_last {
                continue;
            }
            let end = newline.map_or(0, |at| searched + at + 1);
            let rest = if is_last {
                Vec::new()
            } else {
                line.split_off(end)
            };
            let lines = std::str::from_utf8(&line);
            splitter.push(lines.map_err(|_| {
                Refusal::bad_request("request body is neither an SQLite file nor UTF-8 text")
            })?);
            line = rest;
            let ran = self.run_whole(&mut splitter, is_last).await;
            if let Err(failure) = ran {
                // Release the write lock, then drain the upload: clients read the response only after they have sent
                // everything.
                drop(self);
                while upload.next().await?.is_some() {}
                return Ok(Err(failure));
            }
            if is_last {
                break;
            }
        }
        let Some(last) = self.last else {
            return Err(Refusal::bad_request("no statements"));
        };
        Ok(self.finish().await.map(|()| last))
    }

    /// Commits the implicit transaction. A script that ends inside its own transaction, such as a truncated dump,
    /// fails.
    async fn finish(&mut self) -> Result<(), Failure> {
        if self.transaction == Transaction::FromScript && self.session.in_transaction() {
            return Err(state::left_open());
        }
        self.state.finish()?;
        if self.transaction == Transaction::Implicit {
            control(&mut self.session, "COMMIT").await?;
        }
        Ok(())
    }

    /// Runs the statements that have arrived completely.
    async fn run_whole(&mut self, splitter: &mut Splitter, is_last: bool) -> Result<(), Failure> {
        while let Some(statement) = splitter.next_statement() {
            let adapted = self.loader.adapt(&statement.text);
            for text in adapted.unwrap_or_else(|| vec![statement.text]) {
                self.step(&text).await?;
            }
        }
        if is_last && let Some(statement) = splitter.finish() {
            self.step(&statement.text).await?;
        }
        Ok(())
    }

    async fn step(&mut self, text: &str) -> Result<(), Failure> {
        if sql::is_disallowed(text) {
            return Err(Failure::new(ErrorCode::ERROR, sql::DISALLOWED_PRAGMA));
        }
        if self.transaction == Transaction::Undecided && !sql::is_pragma(text) {
            self.transaction = if classify(text).transaction == TransactionEffect::Opens {
                Transaction::FromScript
            } else {
                control(&mut self.session, "BEGIN IMMEDIATE").await?;
                self.state.wrap();
                Transaction::Implicit
            };
        }
        self.state.step(text)?;
        let statement = Statement {
            sql: Arc::from(text),
            at: 0,
            parameters: Arguments::default().exactly(text)?,
            extent: self.extent,
            alone: true,
        };
        let mut done = self.session.run(statement, &mut DiscardRows).await?;
        if !classify(text).counts_changes {
            // As in SQLite, the count of the last INSERT, UPDATE or DELETE is reported.
            done.changes = self.last.map_or(0, |last| last.changes);
        }
        self.last = Some(done);
        Ok(())
    }
}
