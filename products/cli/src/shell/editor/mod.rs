//! The line editor of the interactive shell.
//!
//! Line editing blocks, so it runs on its own thread and the shell requests one input at a time. An input is a dot
//! command or SQL up to the end of a statement. While a statement is incomplete, Enter starts a new line and a hint
//! shows what is missing, so that the whole statement can be edited and is one history entry.

pub(super) mod complete;
mod external;
mod highlight;
mod history;
mod keys;
mod keywords;

use std::borrow::Cow;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;

use ferrolite_client::Client;
use parking_lot::Mutex;
use rustyline::completion::{Completer, FilenameCompleter, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::{CmdKind, Highlighter};
use rustyline::hint::{Hint, Hinter};
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{CompletionType, Context, Event, EventHandler, Helper};
use tokio::sync::oneshot;

use self::complete::{Completion, Names, TableNames};
use self::keys::Keys;
use crate::cluster;
use crate::error::{Error, Result};
use crate::sql::Splitter;

/// The maximum number of history entries.
const HISTORY_ENTRIES: usize = 10_000;

/// The result of reading from the prompt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PromptInput {
    /// An input, of one or several lines.
    Text(String),
    /// Ctrl-C with pending input, which is discarded.
    Cancelled,
    /// Ctrl-C at the empty prompt.
    Interrupted,
    /// Ctrl-D.
    Leave,
}

/// A line editor on a thread of its own.
pub struct Editor {
    requests: mpsc::Sender<Request>,
    names: Arc<Mutex<Names>>,
}

struct Request {
    prompt: String,
    answer: oneshot::Sender<Result<PromptInput>>,
}

impl Editor {
    /// Starts the editor. If the history file is unusable, the editor works without it and the second value holds a
    /// warning.
    ///
    /// # Errors
    /// Fails if the terminal cannot be set up or the thread cannot be started.
    pub fn start() -> Result<(Self, Option<String>)> {
        let names = Arc::new(Mutex::new(Names::default()));
        let interrupted = Arc::new(AtomicBool::new(false));
        let config = rustyline::Config::builder()
            .completion_type(CompletionType::List)
            .history_ignore_space(true)
            .max_history_size(HISTORY_ENTRIES)
            .map_err(terminal_error)?
            .build();
        let mut line_editor = without_signals(config)?;
        line_editor.set_helper(Some(SqlHelper {
            names: Arc::clone(&names),
            files: FilenameCompleter::new(),
        }));
        let keys = Keys::new(Arc::clone(&interrupted));
        line_editor.bind_sequence(Event::Any, EventHandler::Conditional(Box::new(keys)));

        let path = history::path();
        let mut warning = None;
        if let Some(path) = &path {
            let loaded = history::prepare(path).map_err(ReadlineError::from);
            if let Err(error) = loaded.and_then(|()| line_editor.load_history(path)) {
                warning = Some(format!(
                    "cannot use the history file {}: {error}",
                    path.display()
                ));
            }
        }
        let history_path = path.filter(|_| warning.is_none());

        let (requests, queue) = mpsc::channel();
        let prompt_loop = PromptLoop {
            line_editor,
            interrupted,
            history_path,
            last_statement: String::new(),
        };
        thread::Builder::new()
            .name("line-editor".to_owned())
            .spawn(move || prompt_loop.run(&queue))
            .map_err(Error::terminal("cannot start the line editor"))?;
        Ok((Self { requests, names }, warning))
    }

    /// Reads the next input.
    ///
    /// # Errors
    /// Fails on a terminal error.
    pub async fn read(&self, prompt: &str) -> Result<PromptInput> {
        let (answer, typed) = oneshot::channel();
        let request = Request {
            prompt: prompt.to_owned(),
            answer,
        };
        let gone = || Error::Terminal {
            doing: "cannot read from the terminal",
            source: io::Error::other("the line editor has stopped"),
        };
        self.requests.send(request).map_err(|_| gone())?;
        typed.await.map_err(|_| gone())?
    }

    /// Replaces the names of tables and columns that can be completed.
    pub fn set_tables(&self, tables: TableNames) {
        self.names.lock().tables = tables;
    }

    /// Fetches the database names in the background, because a dqlite server never responds to the request.
    pub fn fetch_databases(&self, client: &Client) {
        let (client, names) = (client.clone(), Arc::clone(&self.names));
        tokio::spawn(async move {
            // A failure only limits completion. `.databases` reports the error.
            if let Ok(listed) = cluster::databases(&client).await {
                let listed = listed.into_iter().map(|database| database.name).collect();
                names.lock().databases = listed;
            }
        });
    }
}

/// The state of the editor thread.
struct PromptLoop {
    line_editor: rustyline::Editor<SqlHelper, FileHistory>,
    interrupted: Arc<AtomicBool>,
    /// `None` if the history cannot be saved to a file.
    history_path: Option<PathBuf>,
    last_statement: String,
}

impl PromptLoop {
    fn run(mut self, queue: &mpsc::Receiver<Request>) {
        for request in queue {
            let typed = self.read(&request.prompt);
            if request.answer.send(typed).is_err() {
                break;
            }
        }
        // Dropping the editor would remove the Ctrl-C handler that other tasks still need. See `without_signals`.
        std::mem::forget(self.line_editor);
    }

    fn read(&mut self, prompt: &str) -> Result<PromptInput> {
        let mut edited = String::new();
        loop {
            let read = (self.line_editor).readline_with_initial(prompt, (&edited, ""));
            let typed = interpret_input(read, self.interrupted.swap(false, Ordering::Relaxed))?;
            let PromptInput::Text(text) = &typed else {
                return Ok(typed);
            };
            if !external::is_requested(text) {
                if text.trim_start().starts_with(|first| first != '.') {
                    self.last_statement.clone_from(text);
                }
                return self.remember(text).map(|()| typed);
            }
            edited.clear();
            match external::edit(&self.last_statement) {
                Ok(text) => (self.last_statement, edited) = (text.clone(), text),
                Err(error) => eprintln!("-- nothing was edited: {error}"),
            }
        }
    }

    /// Appends an input to the history file immediately, so that none is lost if the shell is killed.
    fn remember(&mut self, text: &str) -> Result<()> {
        let text = text.trim_end();
        if text.is_empty() {
            return Ok(());
        }
        self.line_editor
            .add_history_entry(text)
            .map_err(terminal_error)?;
        if let Some(path) = &self.history_path {
            self.line_editor
                .append_history(path)
                .map_err(terminal_error)?;
        }
        Ok(())
    }
}

/// Interprets the line editor's result. `is_interrupted` is set if Ctrl-C ended the input.
fn interpret_input(read: rustyline::Result<String>, is_interrupted: bool) -> Result<PromptInput> {
    match read {
        Ok(text) if is_interrupted && text.is_empty() => Ok(PromptInput::Interrupted),
        Ok(_) if is_interrupted => Ok(PromptInput::Cancelled),
        Ok(text) => Ok(PromptInput::Text(text)),
        Err(ReadlineError::Eof) => Ok(PromptInput::Leave),
        Err(ReadlineError::Interrupted) => Ok(PromptInput::Cancelled),
        Err(ReadlineError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
            // Invalid input must not end the shell, which may be inside a transaction.
            eprintln!("-- input discarded: invalid UTF-8");
            Ok(PromptInput::Cancelled)
        }
        Err(error) => Err(terminal_error(error)),
    }
}

/// Creates a line editor that does not handle signals.
///
/// Rustyline installs handlers for SIGINT and SIGWINCH that write each signal to a socket, which is read only if the
/// signal interrupts the editor's own thread. After a few hundred signals the socket is full and the process hangs in
/// the handler. A dropped editor restores the handlers that it found, so a temporary editor is created before the real
/// one and dropped after it. That restores the runtime's handlers.
fn without_signals(config: rustyline::Config) -> Result<rustyline::Editor<SqlHelper, FileHistory>> {
    crate::sys::install_terminal_signal_handlers()
        .map_err(Error::terminal("cannot wait for signals"))?;
    let before = rustyline::DefaultEditor::new().map_err(terminal_error)?;
    let editor = rustyline::Editor::with_config(config).map_err(terminal_error)?;
    drop(before);
    Ok(editor)
}

fn terminal_error(error: ReadlineError) -> Error {
    Error::terminal("cannot edit lines on this terminal")(match error {
        ReadlineError::Io(source) => source,
        other => io::Error::other(other.to_string()),
    })
}

/// Provides completion, and decides whether Enter ends the input.
struct SqlHelper {
    names: Arc<Mutex<Names>>,
    files: FilenameCompleter,
}

impl Helper for SqlHelper {}

/// A hint that shows what would complete the statement. It cannot be accepted as input.
struct ContinuationHint(String);

impl Hint for ContinuationHint {
    fn display(&self) -> &str {
        &self.0
    }

    fn completion(&self) -> Option<&str> {
        None
    }
}

impl Hinter for SqlHelper {
    type Hint = ContinuationHint;

    fn hint(&self, line: &str, cursor: usize, _: &Context<'_>) -> Option<ContinuationHint> {
        let begins_line = line.ends_with('\n') && cursor == line.len();
        let next = begins_line.then(|| continuation_hint(line)).flatten()?;
        Some(ContinuationHint(format!(
            "   ...> {next}, Ctrl-C discards it"
        )))
    }
}

impl Highlighter for SqlHelper {
    fn highlight<'l>(&self, line: &'l str, _: usize) -> Cow<'l, str> {
        match highlight::applies(line) {
            true => highlight::colored(line).into(),
            false => line.into(),
        }
    }

    fn highlight_char(&self, line: &str, _: usize, kind: CmdKind) -> bool {
        kind != CmdKind::MoveCursor && highlight::applies(line)
    }

    fn highlight_hint<'h>(&self, hint: &'h str) -> Cow<'h, str> {
        format!("\x1b[2m{hint}\x1b[0m").into()
    }
}

impl Completer for SqlHelper {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        context: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let names = self.names.lock();
        match names.complete(line, cursor) {
            Completion::FileName => self.files.complete(line, cursor, context),
            Completion::Words { start, words } => {
                let pair = |word: String| Pair {
                    display: word.clone(),
                    replacement: word,
                };
                Ok((start, words.into_iter().map(pair).collect()))
            }
        }
    }
}

impl Validator for SqlHelper {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        Ok(if is_finished(context.input()) {
            ValidationResult::Valid(None)
        } else {
            ValidationResult::Incomplete
        })
    }
}

/// Maps words that new users commonly try, such as `exit` and `help`, to dot commands.
pub fn plain_command(line: &str) -> Option<&'static str> {
    let word = line.trim().trim_end_matches(';').trim_end();
    match word.to_ascii_lowercase().as_str() {
        "exit" | "quit" | "\\q" => Some(".quit"),
        "help" | "?" | "\\?" | "\\h" => Some(".help"),
        "\\d" | "\\dt" | "show tables" => Some(".tables"),
        "\\l" | "show databases" => Some(".databases"),
        _ => None,
    }
}

/// Whether Enter ends this input: it is a dot command, or SQL without an incomplete statement.
fn is_finished(input: &str) -> bool {
    if input.trim_start().starts_with('.') {
        return true;
    }
    let mut splitter = Splitter::new();
    // A command may follow complete statements, for example in pasted text.
    for line in input.split_inclusive('\n') {
        let is_own = plain_command(line).is_some() || line.starts_with('#');
        if !splitter.is_pending() && is_own {
            continue;
        }
        splitter.push(line);
        while splitter.next_statement().is_some() {}
    }
    !splitter.is_pending()
}

/// Returns the hint to show after these lines.
fn continuation_hint(input: &str) -> Option<String> {
    if is_finished(input) {
        // Complete input that has not been submitted was pasted.
        return (!input.trim().is_empty()).then(|| "Enter runs this".to_owned());
    }
    let ends = [";", "';", "\";", "`;", "];", "*/ ;", "END;"];
    let finishes = |end: &&str| is_finished(&format!("{input}{end}"));
    let missing = ends.into_iter().find(finishes)?;
    Some(format!("{missing} ends the statement"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Neither invalid UTF-8 nor Ctrl-C ends the shell, which would abort an open transaction.
    #[test]
    fn only_ctrl_d_leaves() {
        let typed = |read, is_interrupted| interpret_input(read, is_interrupted).unwrap();
        let text = |text: &str| Ok(text.to_owned());
        assert_eq!(typed(text("a"), false), PromptInput::Text("a".to_owned()));
        assert_eq!(typed(text("a"), true), PromptInput::Cancelled);
        assert_eq!(typed(text(""), true), PromptInput::Interrupted);
        let stray = ReadlineError::from(io::ErrorKind::InvalidData);
        assert_eq!(typed(Err(stray), false), PromptInput::Cancelled);
        assert_eq!(typed(Err(ReadlineError::Eof), false), PromptInput::Leave);
        let gone = ReadlineError::from(io::ErrorKind::BrokenPipe);
        assert!(interpret_input(Err(gone), false).is_err());
    }

    /// Enter submits complete statements, and only those.
    #[test]
    fn enter_ends_whole_statements() {
        for (input, finished) in [
            ("", true),
            (".tables", true),
            ("SELECT 1", false),
            ("SELECT 1;", true),
            ("SELECT 1; -- done", true),
            ("SELECT 1; SELECT", false),
            ("exit", true),
            (" Quit ;", true),
            ("\\dt", true),
            ("help", true),
            ("SELECT 1;\nexit\n", true),
            ("SELECT 1\nexit", false),
            ("exit now", false),
            ("# a comment", true),
            ("SELECT 1\n# 2", false),
            ("SELECT ';", false),
            (
                "CREATE TRIGGER t AFTER INSERT ON a BEGIN DELETE FROM b;",
                false,
            ),
            (
                "CREATE TRIGGER t AFTER INSERT ON a BEGIN DELETE FROM b; END;",
                true,
            ),
        ] {
            assert_eq!(is_finished(input), finished, "{input:?}");
        }
    }

    /// The hint shows what an incomplete statement is missing.
    #[test]
    fn an_unfinished_statement_says_what_is_missing() {
        for (input, missing) in [
            ("SELECT 1\n", "; ends the statement"),
            ("SELECT 'it\n", "'; ends the statement"),
            ("SELECT /* why\n", "*/ ; ends the statement"),
            (
                "CREATE TRIGGER t AFTER INSERT ON a BEGIN DELETE FROM b;\n",
                "END; ends the statement",
            ),
            ("SELECT 1;\nSELECT 2;\n", "Enter runs this"),
        ] {
            assert_eq!(
                continuation_hint(input).as_deref(),
                Some(missing),
                "{input:?}"
            );
        }
        assert_eq!(continuation_hint("\n"), None);
    }
}
