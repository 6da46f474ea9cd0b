//! The state of a connected shell, and its prompt loop.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use ferrolite_client::Staleness;

use super::batch_inserts::InsertBatch;
use super::catalog::missing::NewDatabase;
use super::connection::{Connection, Target};
use super::editor::{Editor, PromptInput};
use super::output::Output;
use super::pager::Pager;
use super::parameters::Parameters;
use super::settings::Settings;
use super::{ShellOptions, catalog};
use crate::error::{Error, Result};
use crate::interrupt::Interrupts;
use crate::probe;
use crate::render::{Details, Mode};
use crate::sql::dump::Loader;

/// Whether the shell continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flow {
    Continue,
    Quit,
}

/// A connected shell. See the [module documentation](super).
pub struct Shell {
    pub(super) connection: Connection,
    pub(super) output: Output,
    /// The output to restore after the next result, set by `.once`.
    pub(super) after_once: Option<Output>,
    pub(super) settings: Settings,
    pub(super) parameters: Parameters,
    /// Whether the shell is interactive.
    pub(super) is_interactive: bool,
    pub(super) continue_on_error: bool,
    pub(super) failures: u64,
    /// False while a command-line argument of one line runs.
    pub(super) has_line_numbers: bool,
    /// The current nesting depth of `.read`.
    pub(super) nested_reads: u32,
    pub(super) interrupts: Interrupts,
    pub(super) insert_batch: InsertBatch,
    pub(super) dump_loader: Loader,
    /// The rows changed by the last statement and in total, for `.changes`.
    pub(super) changed_rows: (u64, u64),
    /// The caret lines for the last error.
    pub(super) pointer: Option<String>,
}

impl Shell {
    /// Connects to the leader, or to any server for stale reads.
    ///
    /// # Errors
    /// Fails if no suitable server is found.
    pub async fn connect(options: &ShellOptions, is_interactive: bool) -> Result<Self> {
        let mut interrupts = Interrupts::listen();
        let notify = |text: &str| eprintln!("-- {text}");
        let target = Target {
            servers: options.servers.clone(),
            access: options.access.clone(),
            database: options.database.clone(),
            staleness: options.staleness,
        };
        let connecting = async {
            let waiting = probe::report_unreachable_nodes(&options.servers, &options.access);
            let connect = async {
                match options.foreign_keys_on {
                    true => Connection::connect_with_actions(target, notify).await,
                    false => Connection::connect(target, notify).await,
                }
            };
            tokio::select! {
                biased;
                connected = connect => connected,
                never = waiting => match never {},
            }
        };
        let connection = interrupts.or_interrupt(connecting).await?;
        let output = Output::standard();
        let default_mode = if output.is_terminal() {
            Mode::Box
        } else {
            Mode::List
        };
        let settings = Settings {
            mode: options.mode.unwrap_or(default_mode),
            headers: options.headers,
            null_value: options.null_value.clone(),
            details: Details::default(),
            timer: options.timer || is_interactive,
            changes: false,
            echo: false,
            plans: false,
            pager: Pager::of_user().filter(|_| is_interactive),
        };
        let mut shell = Self {
            connection,
            output,
            after_once: None,
            settings,
            parameters: Parameters::default(),
            is_interactive,
            continue_on_error: options.continue_on_error,
            failures: 0,
            has_line_numbers: true,
            nested_reads: 0,
            interrupts,
            insert_batch: InsertBatch::default(),
            dump_loader: Loader::default(),
            changed_rows: (0, 0),
            pointer: None,
        };
        shell.mention_file().await;
        Ok(shell)
    }

    /// Prints a hint if the database is new, because the user may have meant another one, or a local SQLite file.
    pub(super) async fn mention_file(&mut self) {
        let name = self.connection.database().to_owned();
        let is_file = is_sqlite_file(Path::new(&name));
        if !is_file && name != ":memory:" {
            if self.is_typed()
                && let Some(new) = NewDatabase::detect(&mut self.connection).await
            {
                eprintln!("{}", new.notice());
            }
            return;
        }
        // Errors are ignored here; the first statement reports them.
        let tables = catalog::tables(&mut self.connection, None).await;
        if !tables.is_ok_and(|tables| tables.is_empty()) {
            return;
        }
        if is_file {
            let stem = Path::new(&name).file_stem().unwrap_or_default();
            eprintln!(
                "-- created the new database {name}, but a local file has the same name. To import the file:"
            );
            eprintln!("--   ferrolite import {name} --database {}", stem.display());
        } else {
            eprintln!("-- :memory: is an ordinary database name here; the database is persistent");
        }
    }

    /// Whether the current input was typed at the prompt, and does not come from `.read`.
    pub(super) fn is_typed(&self) -> bool {
        self.is_interactive && self.nested_reads == 0
    }

    /// Reads and runs input from the prompt until the user quits.
    ///
    /// # Errors
    /// Fails on a terminal error.
    pub async fn prompt(&mut self, editor: Editor) -> Result<()> {
        let from = match self.connection.staleness() {
            None => "leader",
            Some(Staleness::Within(bound)) if bound.is_zero() => "linearizable reads from",
            Some(_) => "stale reads from",
        };
        self.output.print(&format!(
            "Ferrolite shell. Database {}, {from} {}. Type .help for help.\n",
            self.connection.database(),
            self.connection.server()
        ))?;
        self.output.flush()?;
        let mut names_are_stale = true;
        let mut was_interrupted = false;
        // A user who interrupts a statement may press Ctrl-C more often than necessary.
        let mut has_stopped = false;
        loop {
            if std::mem::take(&mut names_are_stale) {
                let fetched = self
                    .interrupts
                    .or_interrupt(catalog::table_names(&mut self.connection))
                    .await;
                // A failure only limits completion. The next statement reports the error.
                editor.set_tables(fetched.unwrap_or_default());
                if let Some(client) = self.connection.known_client() {
                    editor.fetch_databases(client);
                }
            }
            let mark = if self.connection.in_transaction() {
                "*"
            } else {
                ""
            };
            let prompt = format!("{}{mark}> ", self.connection.database());
            let text = match editor.read(&prompt).await? {
                PromptInput::Text(text) => text,
                PromptInput::Cancelled => continue,
                PromptInput::Interrupted if self.connection.in_transaction() => {
                    eprintln!(
                        "-- a transaction is open: end it with COMMIT; or ROLLBACK; (Ctrl-D rolls it back and \
                         exits)"
                    );
                    continue;
                }
                PromptInput::Interrupted if has_stopped => {
                    eprintln!("-- press Ctrl-D to exit");
                    continue;
                }
                PromptInput::Interrupted if !std::mem::replace(&mut was_interrupted, true) => {
                    eprintln!("-- press Ctrl-C again or Ctrl-D to exit");
                    continue;
                }
                PromptInput::Interrupted | PromptInput::Leave => break,
            };
            was_interrupted = false;
            self.interrupts.forget();
            let database = self.connection.database().to_owned();
            let flow = self.run_text("input", &text, &mut names_are_stale).await;
            self.output.flush()?;
            names_are_stale |= database != self.connection.database();
            has_stopped = matches!(&flow, Err(error) if error.is_interrupted());
            match flow {
                Ok(Flow::Continue) => {}
                Ok(Flow::Quit) => break,
                // A failed output file does not end the prompt, but a failed terminal does.
                Err(error @ Error::Terminal { .. }) => return Err(error),
                Err(error) => self.report(&error),
            }
        }
        if self.connection.in_transaction() {
            eprintln!("-- the open transaction is rolled back");
        }
        Ok(())
    }

    /// Prints an error and its position.
    pub(super) fn report(&mut self, error: &Error) {
        eprintln!("{}", error.report());
        if let Some(pointer) = self.pointer.take() {
            eprintln!("{pointer}");
        }
    }
}

fn is_sqlite_file(path: &Path) -> bool {
    let mut start = [0; 16];
    // Check the file type first, because opening a pipe blocks until it has a writer.
    path.metadata().is_ok_and(|about| about.is_file())
        && File::open(path).is_ok_and(|mut file| file.read_exact(&mut start).is_ok())
        && start == *ferrolite_pager::format::MAGIC
}

/// `1 row`, `2 rows`.
pub fn counted(count: u64, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::scripted::{Leadership, Server};
    use crate::sql::Statement;

    /// After Ctrl-C interrupts `.read`, nothing more from the file is run and typed commands are recognized again.
    #[tokio::test]
    async fn nothing_is_left_of_a_file_that_was_stopped() {
        let server = Server::start(&Leadership::default(), |_, _| None).await;
        let options = ShellOptions::new([&server.address]);
        let mut shell = Shell::connect(&options, true).await.unwrap();
        shell.nested_reads = 1;
        let text = "INSERT INTO t VALUES(1);".to_owned();
        assert_eq!(shell.insert_batch.add(Statement { text, line: 1 }), None);
        let input = "UPDATE t SET a = 2;\nexit\n";
        let flow = shell.run_text("input", input, &mut false).await.unwrap();
        assert_eq!(flow, Flow::Quit);
        let sent: Vec<String> = server.sql().into_iter().map(|(_, sql)| sql).collect();
        let on_connect = "PRAGMA ferrolite_foreign_key_actions = refuse";
        assert_eq!(sent, [on_connect, "UPDATE t SET a = 2;"]);
    }

    /// Only SQLite files trigger the hint, not other files or directories with the database's name.
    #[test]
    fn only_databases_are_mistaken_for_one() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("app.db");
        assert!(!is_sqlite_file(&file) && !is_sqlite_file(directory.path()));
        std::fs::write(&file, "SQLite format 3").unwrap();
        assert!(!is_sqlite_file(&file));
        std::fs::write(&file, "SQLite format 3\0 and more").unwrap();
        assert!(is_sqlite_file(&file));
    }

    /// Counts are pluralized correctly.
    #[test]
    fn summaries_read_well() {
        assert_eq!(counted(1, "row"), "1 row");
        assert_eq!(counted(0, "row"), "0 rows");
    }
}
