//! Streaming execution of an SQL script, such as a dump that is larger than memory.
//!
//! The script runs in one transaction. Most dumps contain their own; otherwise an implicit one is opened, in which
//! the transactions that the script begins later become savepoints.

use ferrolite_sql_text::dump::Loader;
use ferrolite_sql_text::lexer::{LexemeKind, Scanner, tokens};
use ferrolite_sql_text::settings::ForeignKeyActions;
use ferrolite_sql_text::{Splitter, TransactionEffect, classify};
use ferrolite_wire::ErrorCode;
use hyper::StatusCode;

use super::decoder::Decoder;
use super::disallowed::{DISALLOWED_PRAGMA, is_disallowed};
use super::foreign_keys::{ForeignKeys, Setting};
use super::state::{self, State};
use crate::access::AccessLevel;
use crate::body::budget::Reservation;
use crate::body::upload::Upload;
use crate::execution::named_parameters::Arguments;
use crate::execution::script_progress::{Observer, ScriptProgress};
use crate::execution::{control, sql};
use crate::failure::Failure;
use crate::memory::{Footprint, OUT_OF_MEMORY};
use crate::node::discard_rows::DiscardRows;
use crate::node::erased::AnySession;
use crate::node::{ExecSummary, Statement};
use crate::refusal::Refusal;

/// The savepoint that stands in for a transaction of the script.
const SAVEPOINT: &str = "ferrolite_script_transaction";
/// Maximum size of the [preamble](Script::preamble), in bytes.
const PREAMBLE_BYTES: usize = 1 << 20;
/// How often the text of a statement is in memory at once, counting the spare capacity of buffers.
const COPIES: usize = 4;

/// Which side opened the transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transaction {
    /// Only PRAGMAs have run so far.
    Undecided,
    FromScript,
    Implicit,
    /// The script has begun a transaction inside the implicit one.
    Nested,
}

/// See the [module](self).
pub(super) struct Script {
    session: AnySession,
    extent: AccessLevel,
    transaction: Transaction,
    state: State,
    loader: Loader,
    /// Leading schema changes, such as the DROP statements that a user has added before a dump. They are held back so that
    /// the dump's `PRAGMA foreign_keys = OFF` can precede the transaction. `sqlite3` and rqlite run them without foreign keys too.
    preamble: Vec<String>,
    preamble_bytes: usize,
    has_set_foreign_keys: bool,
    /// The outcome of the last statement.
    last: Option<ExecSummary>,
    progress: ScriptProgress,
}

impl Script {
    /// Creates a script whose statements run at the access level `extent`.
    pub(super) fn new(session: AnySession, extent: AccessLevel, foreign_keys: ForeignKeys) -> Self {
        Self {
            session,
            extent,
            transaction: Transaction::Undecided,
            state: State::new(foreign_keys),
            preamble: Vec::new(),
            preamble_bytes: 0,
            has_set_foreign_keys: false,
            loader: Loader::default(),
            last: None,
            progress: ScriptProgress::new(false),
        }
    }

    /// Runs the uploaded script and returns the outcome of its last statement. A failure rolls back the transaction.
    pub(super) async fn run(
        mut self,
        upload: &mut Upload,
        held: Reservation,
        memory: Footprint,
    ) -> Result<Result<ExecSummary, Failure>, Refusal> {
        let mut ran = self.run_upload(upload, held, memory).await;
        // A script with transactions of its own may have committed some of them.
        let note = self.progress.note(false).unwrap_or_default();
        // Release the write lock, then drain the upload: clients read the response only after they have sent everything.
        drop(self);
        if let Err(refusal) = &ran
            && (refusal.code == OUT_OF_MEMORY || refusal.status == StatusCode::SERVICE_UNAVAILABLE)
            && !refusal.is_undone()
        {
            if note.is_empty() {
                upload.discard(usize::MAX).await;
            } else {
                // After an error status, clients would send the committed part again.
                ran = Ok(Err(Failure::new(ErrorCode::NOMEM, &refusal.message)));
            }
        }
        if let Ok(Err(failure)) = &mut ran {
            failure.message += &note;
            let drained = async {
                while upload.next().await?.is_some() {}
                Ok(())
            };
            ran = drained.await.and(ran);
        }
        ran.map_err(|mut refusal| {
            refusal.message += &note;
            refusal
        })
    }

    async fn run_upload(
        &mut self,
        upload: &mut Upload,
        mut held: Reservation,
        mut memory: Footprint,
    ) -> Result<Result<ExecSummary, Failure>, Refusal> {
        match self.state.foreign_keys() {
            Setting::Off => control(&mut self.session, "PRAGMA foreign_keys = OFF").await?,
            Setting::On => self.session.set_foreign_key_actions(ForeignKeyActions::Run),
            Setting::Unset => {}
        }
        let (mut decoder, mut splitter) = (Decoder::default(), Splitter::new());
        // The splitter requires whole lines.
        let mut line = String::new();
        let mut may_be_empty = false;
        loop {
            let chunk = upload.next().await?;
            let is_last = chunk.is_none();
            let searched = line.len();
            let chunk = chunk.unwrap_or_default();
            memory.grow_to(COPIES * (searched + chunk.len() + splitter.pending_bytes()))?;
            decoder.decode(&chunk, is_last, &mut line)?;
            held.grow_to(line.len() + splitter.pending_bytes())?;
            let newline = line.get(searched..).and_then(|new| new.rfind('\n'));
            let rest = match newline {
                _ if is_last => String::new(),
                Some(at) => line.split_off(searched + at + 1),
                None => continue,
            };
            if is_last && !may_be_empty && has_runaway_comment(&line) {
                return Err(Refusal::bad_request(
                    "lines end in a carriage return, which does not end an SQL comment: convert them to LF or CRLF",
                ));
            }
            may_be_empty |= newline.is_some() || !is_failed_upload(&line);
            splitter.push(&line);
            line = rest;
            let ran = self.run_whole(&mut splitter, is_last).await;
            if let Err(failure) = ran {
                return Ok(Err(failure));
            }
            if is_last {
                break;
            }
        }
        if self.last.is_none() && !may_be_empty {
            return Err(Refusal::bad_request("no statements"));
        }
        let last = self.last.unwrap_or_default();
        Ok(self.finish().await.map(|()| last))
    }

    /// Commits the implicit transaction. A script that ends inside its own transaction, such as a truncated dump,
    /// fails.
    async fn finish(&mut self) -> Result<(), Failure> {
        if self.transaction != Transaction::Implicit && self.session.in_transaction() {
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
        if is_last && !self.preamble.is_empty() {
            self.begin().await?;
        }
        Ok(())
    }

    async fn step(&mut self, text: &str) -> Result<(), Failure> {
        if is_disallowed(text) {
            return Err(Failure::new(ErrorCode::ERROR, DISALLOWED_PRAGMA));
        }
        if self.transaction == Transaction::Undecided {
            let is_first = self.preamble.is_empty();
            let foreign_keys = sql::sets_foreign_keys(text);
            if sql::is_pragma(text)
                && (is_first || foreign_keys == Some(false) && !self.has_set_foreign_keys)
            {
                self.has_set_foreign_keys |= foreign_keys.is_some();
                return self.execute(text).await;
            }
            let kind = classify(text);
            if kind.changes_schema && self.preamble_bytes + text.len() < PREAMBLE_BYTES {
                self.preamble_bytes += text.len();
                self.preamble.push(text.to_owned());
                return Ok(());
            }
            if is_first && kind.transaction == TransactionEffect::Opens {
                self.transaction = Transaction::FromScript;
            } else {
                self.begin().await?;
            }
        }
        match self.transaction {
            Transaction::Implicit if sql::is_begin(text) => {
                self.check_syntax(text).await?;
                self.transaction = Transaction::Nested;
                self.execute(&format!("SAVEPOINT {SAVEPOINT}")).await
            }
            Transaction::Nested if classify(text).transaction == TransactionEffect::Closes => {
                self.check_syntax(text).await?;
                self.transaction = Transaction::Implicit;
                self.state.use_foreign_keys();
                if sql::starts_with(text, "rollback") {
                    self.execute(&format!("ROLLBACK TO {SAVEPOINT}")).await?;
                }
                self.execute(&format!("RELEASE {SAVEPOINT}")).await
            }
            _ => self.execute(text).await,
        }
    }

    /// Checks a statement that is replaced. Without its semicolon, it would swallow the next statement.
    async fn check_syntax(&mut self, text: &str) -> Result<(), Failure> {
        self.session.describe(text).await.map(drop)
    }

    /// Opens the implicit transaction, and runs the preamble.
    async fn begin(&mut self) -> Result<(), Failure> {
        control(&mut self.session, "BEGIN IMMEDIATE").await?;
        self.state.wrap();
        self.transaction = Transaction::Implicit;
        for text in std::mem::take(&mut self.preamble) {
            self.execute(&text).await?;
        }
        Ok(())
    }

    async fn execute(&mut self, text: &str) -> Result<(), Failure> {
        self.state.step(text)?;
        // A script has no arguments, so its first parameter decides. Listing all of them could take much memory.
        let first = Scanner::new(text).find(|it| it.kind == LexemeKind::Parameter);
        let checked = first.and_then(|it| text.get(..it.end()));
        let parameters = Arguments::default().exactly(checked.unwrap_or_default())?;
        let statement = Statement::single(text.into(), parameters, self.extent);
        let mut rows = DiscardRows;
        let mut rows = Observer::new(&mut rows);
        let mut done = self.session.run(statement, &mut rows).await?;
        self.progress
            .record(text, rows.writes, self.session.in_transaction());
        if !classify(text).counts_changes {
            // As in SQLite, the count of the last INSERT, UPDATE or DELETE is reported.
            done.changes = self.last.map_or(0, |last| last.changes);
        }
        self.last = Some(done);
        Ok(())
    }
}

/// Whether a body of one line without statements is a mistake rather than an empty script. `curl -d` removes line breaks,
/// which turns a script that starts with a comment into one long comment.
fn is_failed_upload(line: &str) -> bool {
    line.is_empty()
        || line
            .split_once("--")
            .is_some_and(|(_, comment)| comment.contains(';'))
}

/// Whether a body without line feeds ends in a comment that swallows the statements after a carriage return.
fn has_runaway_comment(line: &str) -> bool {
    let end = tokens(line).last().map_or(0, |last| last.range.end);
    let comment = line.get(end..).and_then(|tail| tail.split_once("--"));
    let swallowed = comment.and_then(|(_, comment)| comment.split_once('\r'));
    swallowed.is_some_and(|(_, rest)| !rest.trim().is_empty())
}
