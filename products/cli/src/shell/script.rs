//! Execution of input: splits it into statements and dot commands, and runs them in order.

use super::batch_inserts::BatchTransaction;
use super::dot::{self, DotCommand};
use super::editor::plain_command;
use super::lines::Lines;
use super::output::Output;
use super::runner::{Flow, Shell};
use crate::error::{Error, Result};
use crate::sql::dump::Loader;
use crate::sql::{Splitter, Statement, classify};

/// The maximum length of a statement. The server would reject a longer one.
const MAX_STATEMENT_BYTES: usize = 512 << 20;

impl Shell {
    /// Runs a script to its end.
    ///
    /// # Errors
    /// Returns the first error with its line or, with `continue_on_error`, the number of errors.
    pub async fn run_script(&mut self, lines: Lines) -> Result<()> {
        let ran = self.run_lines(lines).await;
        self.output.flush()?;
        ran?;
        self.check_failures()
    }

    /// Runs the SQL and the dot commands of the command line as one script.
    pub(super) async fn run_arguments(&mut self, arguments: &[String]) -> Result<()> {
        for text in arguments {
            self.has_line_numbers = text.trim_end().contains('\n');
            let name = match (arguments, self.has_line_numbers) {
                ([_], true) => "SQL".to_owned(),
                ([_], false) => String::new(),
                // The errors of dot commands name their subject.
                (_, false) if text.starts_with('.') => String::new(),
                _ => excerpt(text),
            };
            let ran = self.run_lines(Lines::of_text(&name, text.clone())?).await;
            self.output.flush()?;
            if ran? == Flow::Quit {
                break;
            }
        }
        self.check_failures()
    }

    fn check_failures(&self) -> Result<()> {
        match self.failures {
            0 => Ok(()),
            failures => Err(Error::ScriptFailures { failures }),
        }
    }

    pub(super) async fn run_lines(&mut self, lines: Lines) -> Result<Flow> {
        let ran = self.run_all(lines).await;
        // Discard any statements that are still batched after an error.
        self.insert_batch.take();
        self.dump_loader = Loader::default();
        ran
    }

    async fn run_all(&mut self, mut lines: Lines) -> Result<Flow> {
        let mut splitter = Splitter::new();
        loop {
            if !lines.is_ahead() {
                // Flush before blocking, because the script's producer may be waiting for the effects.
                self.flush_inserts(&lines.name).await?;
            }
            let Some((number, line)) = lines.next().await? else {
                break;
            };
            let flow = self
                .feed(&lines.name, &mut splitter, number, &line, &mut false)
                .await?;
            if flow == Flow::Quit {
                return Ok(Flow::Quit);
            }
        }
        self.flush_inserts(&lines.name).await?;
        if let Some(last) = splitter.finish() {
            let ran = self.run_statement(&last.text).await;
            self.handle_result(&lines.name, last.line, ran)?;
        }
        Ok(Flow::Continue)
    }

    /// Runs one input from the prompt. An error ends the input, because later statements may depend on the failed one.
    pub(super) async fn run_text(
        &mut self,
        name: &str,
        text: &str,
        changes_names: &mut bool,
    ) -> Result<Flow> {
        // Ctrl-C may have interrupted a `.read`. Discard its unsent statements and reset the nesting depth.
        self.insert_batch.take();
        self.dump_loader = Loader::default();
        self.nested_reads = 0;
        let mut splitter = Splitter::new();
        for (number, line) in (1..).zip(text.split_inclusive('\n')) {
            let flow = self
                .feed(name, &mut splitter, number, line, changes_names)
                .await;
            match flow {
                Ok(Flow::Continue) => {}
                Ok(Flow::Quit) => return Ok(Flow::Quit),
                // Typed input needs no line number.
                Err(Error::Script { source, .. }) => return Err(*source),
                Err(error) => return Err(error),
            }
        }
        if let Some(last) = splitter.finish() {
            self.run_statement(&last.text).await?;
        }
        Ok(Flow::Continue)
    }

    /// Processes one line: runs a dot command, or appends SQL and runs the statements that are complete.
    async fn feed(
        &mut self,
        name: &str,
        splitter: &mut Splitter,
        number: u64,
        line: &str,
        changes_names: &mut bool,
    ) -> Result<Flow> {
        if !splitter.is_pending() && line.starts_with('#') {
            // sqlite3 also treats such a line as a comment.
            splitter.push("\n");
            return Ok(Flow::Continue);
        }
        let command = plain_command(line).filter(|_| self.is_typed());
        let command = command.unwrap_or(line);
        if !splitter.is_pending() && command.trim_start().starts_with('.') {
            // Keep the splitter's line count in step.
            splitter.push("\n");
            while splitter.next_statement().is_some() {}
            self.flush_inserts(name).await?;
            if self.settings.echo {
                self.output.print(&format!("{}\n", command.trim_end()))?;
            }
            let once = self.after_once.take();
            let ran = self.run_command(command).await;
            self.end_once(once)?;
            // `.import` and `.read` can change the schema. Dot commands are rare enough to refresh the names after each
            // one.
            *changes_names = true;
            return match ran {
                Ok(flow) => Ok(flow),
                Err(error) => self
                    .handle_result(name, number, Err(error))
                    .map(|()| Flow::Continue),
            };
        }
        splitter.push(line);
        while let Some(statement) = splitter.next_statement() {
            let Statement { text, line } = statement;
            let adapted = self.dump_loader.adapt(&text);
            for text in adapted.unwrap_or_else(|| vec![text]) {
                let failures = self.failures;
                let ran = self
                    .batch_or_run(name, Statement { text, line }, changes_names)
                    .await;
                if ran.is_err() || self.failures != failures {
                    self.dump_loader = Loader::default();
                }
                ran?;
            }
        }
        if splitter.pending_bytes() > MAX_STATEMENT_BYTES {
            return Err(Error::input(format!(
                "{name} line {number}: a statement is longer than 512 MiB"
            )));
        }
        Ok(Flow::Continue)
    }

    async fn batch_or_run(
        &mut self,
        name: &str,
        mut statement: Statement,
        changes_names: &mut bool,
    ) -> Result<()> {
        if self.is_quiet() {
            let Some(other) = self.insert_batch.add(statement) else {
                if self.insert_batch.is_full() {
                    let statements = self.insert_batch.take_full();
                    self.send_all(name, &statements, statements.len()).await?;
                }
                return Ok(());
            };
            statement = other;
        }
        self.flush_inserts(name).await?;
        *changes_names |= classify(&statement.text).changes_schema;
        let once = self.after_once.take();
        let ran = self.run_statement(&statement.text).await;
        self.end_once(once)?;
        self.handle_result(name, statement.line, ran)
    }

    /// Whether INSERTs can be batched: they produce no output and have no parameters to bind.
    fn is_quiet(&self) -> bool {
        let prints = self.prints_summary()
            || self.settings.changes
            || self.settings.echo
            || self.settings.plans;
        !prints && self.parameters.is_empty() && self.after_once.is_none()
    }

    /// Sends the batched statements. The last one is sent alone.
    async fn flush_inserts(&mut self, name: &str) -> Result<()> {
        let statements = self.insert_batch.take();
        let others = statements.len().saturating_sub(1);
        self.send_all(name, &statements, others).await
    }

    /// Sends the first `count` statements as a batch and the rest individually. If the batch fails, sends all of them
    /// individually.
    async fn send_all(&mut self, name: &str, statements: &[Statement], count: usize) -> Result<()> {
        let (together, mut alone) = statements.split_at(count);
        if together.len() < 2 || !self.send_batch(name, together).await? {
            alone = statements;
        }
        for statement in alone {
            let ran = self.run_statement(&statement.text).await;
            self.handle_result(name, statement.line, ran)?;
        }
        Ok(())
    }

    /// Sends a batch. Returns false if it was rolled back and its statements must be run individually.
    async fn send_batch(&mut self, name: &str, statements: &[Statement]) -> Result<bool> {
        let transaction = BatchTransaction::new(self.connection.in_transaction());
        let (Some(text), Some(first)) = (transaction.together(statements), statements.first())
        else {
            return Ok(false);
        };
        let running = self.connection.run_batch(&text);
        let Err(error) = self.interrupts.or_interrupt(running).await else {
            return Ok(true);
        };
        if error.is_interrupted() {
            return Err(error);
        }
        let undoing = self.connection.undo_batch();
        let undone = self.interrupts.or_interrupt(undoing).await;
        // The failure may have ended the user's transaction.
        let is_over = undone.is_err();
        let error = match error {
            Error::Statement(source) if source.is_outcome_unknown() => Error::advised(
                source.to_string(),
                format!(
                    "the outcome is unknown for this batch of {} statements, which is atomic: check whether it was \
                     applied",
                    statements.len()
                ),
            ),
            error if is_over || error.is_state_lost() => error,
            _ => return Ok(false),
        };
        self.handle_result(name, first.line, Err(error))
            .map(|()| true)
    }

    /// Restores the output from before `.once`, unless `.once` has just been used again.
    fn end_once(&mut self, before: Option<Output>) -> Result<()> {
        match (before, &mut self.after_once) {
            (None, _) => Ok(()),
            (Some(before), Some(after)) => {
                *after = before;
                Ok(())
            }
            (Some(before), None) => {
                let flushed = self.output.flush();
                self.output = before;
                flushed
            }
        }
    }

    /// Decides whether an error ends a script.
    fn handle_result(&mut self, name: &str, line: u64, ran: Result<()>) -> Result<()> {
        let Err(error) = ran else {
            return Ok(());
        };
        let error = match self.pointer.take() {
            None => error,
            Some(pointer) => Error::Pointed {
                source: Box::new(error),
                pointer,
            },
        };
        let located = match error {
            // A nested script has already added its line.
            located @ Error::Script { .. } => located,
            source => Error::Script {
                script: name.to_owned(),
                line: if self.has_line_numbers || self.nested_reads > 0 {
                    line
                } else {
                    0
                },
                source: Box::new(source),
            },
        };
        let ends = located.is_interrupted() || located.is_output_error();
        if !self.continue_on_error || self.is_interactive || ends {
            return Err(located);
        }
        self.failures = self.failures.saturating_add(1);
        self.output.flush()?;
        self.report(&located);
        Ok(())
    }

    async fn run_command(&mut self, line: &str) -> Result<Flow> {
        let command = dot::parse(line).map_err(Error::input)?;
        if command == DotCommand::Quit {
            return Ok(Flow::Quit);
        }
        let mut interrupts = self.interrupts.clone();
        let running = Box::pin(async {
            match dot::is_status(line) {
                true => self.show_status().await.map(|()| Flow::Continue),
                false => self.run_dot_command(command).await,
            }
        });
        let ran = interrupts.or_interrupt(running).await;
        self.interrupts.forget();
        ran
    }
}

/// Identifies an argument by its beginning.
fn excerpt(text: &str) -> String {
    const MAX_CHARS: usize = 32;
    let text = text.trim();
    let start: String = text
        .chars()
        .take(MAX_CHARS)
        .take_while(|c| !c.is_control())
        .collect();
    let ellipsis = if start.len() < text.len() { "…" } else { "" };
    format!("in \"{start}{ellipsis}\"")
}
