//! Execution of dot commands.

use std::path::Path;

use super::catalog::missing::{self, NewDatabase};
use super::dot::{DotCommand, ParameterCommand};
use super::lines::Lines;
use super::output::Output;
use super::pager::Pager;
use super::runner::{Flow, Shell, counted};
use super::{catalog, commands, dump, import, staleness};
use crate::deletion;
use crate::error::{Error, Result};
use crate::render::cell;
use crate::servers::Servers;
use crate::sql::lexer::{TokenKind, tokens};
use crate::status::Status;
use crate::transfer::export;

/// The maximum nesting depth of `.read`.
const MAX_NESTED_READS: u32 = 16;

impl Shell {
    pub(super) async fn run_dot_command(&mut self, mut command: DotCommand) -> Result<Flow> {
        if let Some(path) = command.path_mut() {
            *path = ferrolite_text::expand::home_in(path).map_err(Error::input)?;
        }
        self.check_names(&command).await?;
        match command {
            DotCommand::Quit => return Ok(Flow::Quit),
            DotCommand::Read(file) => return self.read(&file).await,
            DotCommand::Help(about) => {
                let text = commands::help(about.as_deref()).map_err(Error::input)?;
                self.show_pages(&text)?;
            }
            DotCommand::ShowMode => {
                let mode = self.settings.mode.name();
                self.output.print(&format!("{mode}\n"))?;
            }
            DotCommand::Mode(mode, table) => self.settings.set_mode(mode, table),
            DotCommand::Separator(between, end) => {
                self.settings.details.separator = Some(between);
                self.settings.details.row_end = end;
            }
            DotCommand::Width(widths) => self.settings.details.widths = widths,
            DotCommand::Headers(on) => self.settings.headers = Some(on),
            DotCommand::NullValue(text) => self.settings.null_value = text,
            DotCommand::Timer(on) => self.settings.timer = on,
            DotCommand::Changes(on) => self.settings.changes = on,
            DotCommand::Echo(on) => self.settings.echo = on,
            DotCommand::Plans(on) => self.settings.plans = on,
            DotCommand::Pager(on) => self.settings.pager = Pager::of_user().filter(|_| on),
            DotCommand::Bail(on) => self.continue_on_error = !on,
            DotCommand::Print(text) => self.output.print(&format!("{text}\n"))?,
            DotCommand::Parameter(command) => self.set_parameter(command).await?,
            DotCommand::ChangeDirectory(path) => {
                let changed = std::env::set_current_dir(&path);
                changed.map_err(Error::file("cannot change directory to", path))?;
            }
            DotCommand::Timeout(ms) => {
                let sql = format!("PRAGMA busy_timeout = {ms}");
                self.connection.fetch(&sql).await?;
            }
            DotCommand::Version => {
                let rows = self.connection.fetch("SELECT sqlite_version()").await?;
                let sqlite = rows.first().and_then(|row| row.first());
                let sqlite = sqlite.map_or_else(String::new, |value| {
                    format!(", SQL as in SQLite {}", cell::text(value, ""))
                });
                let version = env!("CARGO_PKG_VERSION");
                self.output
                    .print(&format!("Ferrolite {version}{sqlite}\n"))?;
            }
            DotCommand::Show => self.show()?,
            DotCommand::Output(file) => {
                self.output.flush()?;
                self.output = open_output(file.as_deref())?;
            }
            DotCommand::Once(file) => {
                let output = open_output(Some(&file))?;
                self.after_once = Some(std::mem::replace(&mut self.output, output));
            }
            DotCommand::Backup(file) => self.back_up(file).await?,
            DotCommand::Use(database) => {
                self.refuse_in_transaction()?;
                self.connection.use_database(&database).await?;
                self.mention_file().await;
            }
            DotCommand::Stale(None) => {
                let shown = staleness::show(self.connection.staleness());
                self.output.print(&format!("{shown}\n"))?;
            }
            DotCommand::Stale(Some(staleness)) => {
                self.refuse_in_transaction()?;
                self.connection.set_staleness(staleness).await?;
            }
            DotCommand::Tables(pattern) => {
                let names = catalog::tables(&mut self.connection, pattern.as_deref()).await?;
                self.output
                    .print(&catalog::in_columns(&names, self.output.terminal_columns()))?;
            }
            DotCommand::Indexes(table) => {
                let names = catalog::indexes(&mut self.connection, table.as_deref()).await?;
                self.output
                    .print(&catalog::in_columns(&names, self.output.terminal_columns()))?;
            }
            DotCommand::Schema(table) => {
                let schema = catalog::schema(&mut self.connection, table.as_deref()).await?;
                self.show_pages(&schema)?;
            }
            DotCommand::Databases => {
                let report = catalog::databases(&self.connection).await?;
                self.print_report(&report)?;
            }
            DotCommand::Cluster => {
                let report = crate::cluster::nodes_report(&self.connection.client().await?).await?;
                self.print_report(&report)?;
            }
            DotCommand::Leader => {
                let leader = crate::cluster::leader(&self.connection.client().await?).await?;
                self.output
                    .print(&format!("{} (id {})\n", leader.address, leader.id))?;
            }
            DotCommand::Drop { database, yes } => self.drop_database(&database, yes).await?,
            DotCommand::Dump(table) => {
                dump::dump(&mut self.connection, table.as_deref(), &mut self.output).await?
            }
            DotCommand::DumpRows(table) => {
                dump::dump_rows(&mut self.connection, table.as_deref(), &mut self.output).await?
            }
            DotCommand::Import(mut options) => {
                self.refuse_in_transaction()?;
                if let (None, Some(text)) = (options.separator, self.settings.separator()) {
                    let separator = import::options::separator(text).map_err(Error::input)?;
                    options.separator = Some(separator);
                }
                let imported = import::import(&mut self.connection, &options).await?;
                let text = format!(
                    "{} imported into {}\n",
                    counted(imported.rows, "row"),
                    options.table
                );
                if self.is_interactive {
                    self.output.print(&text)?;
                } else {
                    eprint!("{text}");
                }
                if imported.short_rows > 0 {
                    let short = counted(imported.short_rows, "row");
                    eprintln!("-- {short} had too few fields; the missing values are NULL");
                }
            }
        }
        self.output.flush()?;
        Ok(Flow::Continue)
    }

    /// Fails if a command would print nothing because its table or the database is misspelled.
    async fn check_names(&mut self, command: &DotCommand) -> Result<()> {
        use DotCommand::{Dump, DumpRows, Indexes, Schema, Tables};
        let table = match command {
            Dump(table) | DumpRows(table) | Indexes(table) | Schema(table) => table.as_deref(),
            Tables(_) => None,
            _ => return Ok(()),
        };
        // The prompt reports a new database when it opens one.
        if !self.is_interactive
            && let Some(new) = NewDatabase::detect(&mut self.connection).await
        {
            // Scripts list the tables of a new database to decide whether to create them, but an empty dump would pass for a
            // backup.
            if new.similar.is_some() || matches!(command, Dump(_) | DumpRows(_)) {
                return Err(new.into_error());
            }
            eprintln!("{}", new.notice());
        }
        match table {
            Some(table) => missing::require_table(&mut self.connection, table).await,
            None => Ok(()),
        }
    }

    /// Runs `.status`, which is equivalent to `ferrolite status`.
    pub(super) async fn show_status(&mut self) -> Result<()> {
        let (mut addresses, access) = self.connection.servers();
        // The nodes that the shell was started with may have failed since.
        match self.connection.known_client() {
            Some(client) => addresses = client.servers(),
            None if addresses.iter().any(|it| it == self.connection.server()) => {}
            None => addresses.push(self.connection.server().to_owned()),
        }
        let status = Status::probe(&Servers { addresses, access }).await?;
        self.print_report(&status.table())?;
        self.output.flush()?;
        for line in status.summary().await {
            match self.output.is_terminal() {
                true => self.output.print(&format!("{line}\n"))?,
                false => eprintln!("-- {line}"),
            }
        }
        self.output.flush()?;
        status.check()
    }

    async fn drop_database(&mut self, name: &str, yes: bool) -> Result<()> {
        let client = self.connection.client().await?;
        let found = deletion::find(&client, name).await?;
        if !yes {
            let size = crate::progress::bytes(found.size_bytes);
            return Err(Error::advised(
                format!("this permanently deletes {name}, {size}, on all nodes"),
                format!("to confirm, run: .drop '{name}' --yes"),
            ));
        }
        let is_open = name == self.connection.database();
        if is_open {
            self.refuse_in_transaction()?;
        }
        deletion::delete(&client, name).await?;
        if is_open {
            // Reopen the name, so that the shell continues with a new, empty database.
            self.connection.use_database(name).await?;
        }
        self.output.print(&format!("{name} deleted\n"))
    }

    async fn read(&mut self, file: &str) -> Result<Flow> {
        if self.nested_reads >= MAX_NESTED_READS {
            return Err(Error::input(format!(
                "{file}: .read is nested more than {MAX_NESTED_READS} deep"
            )));
        }
        self.nested_reads += 1;
        let ran = match Lines::of_file(Path::new(file)) {
            Ok(lines) => self.run_lines(lines).await,
            Err(error) => Err(error),
        };
        self.nested_reads -= 1;
        // `.quit` in a file ends only that file.
        ran.map(|_| Flow::Continue)
    }

    async fn set_parameter(&mut self, command: ParameterCommand) -> Result<()> {
        match command {
            ParameterCommand::Clear => self.parameters.clear(),
            ParameterCommand::Unset(name) => self.parameters.unset(&name),
            ParameterCommand::List => self.output.print(&self.parameters.list())?,
            ParameterCommand::Set(name, text) => {
                // As in sqlite3, a value that is not an expression is a string. A semicolon would end the statement
                // early.
                let is_expression = tokens(&text).all(|token| token.kind != TokenKind::Semicolon);
                let sql = format!("SELECT {text}\n");
                let fetched = match is_expression {
                    true => self.connection.fetch(&sql).await,
                    false => Ok(Vec::new()),
                };
                let rows = match fetched {
                    Err(Error::Statement(_)) => Vec::new(),
                    fetched => fetched?,
                };
                let value = rows
                    .into_iter()
                    .next()
                    .and_then(|row| row.into_iter().next());
                self.parameters
                    .set(name, value.unwrap_or_else(|| text.into()));
            }
        }
        Ok(())
    }

    /// Runs `.backup`, which exports an SQLite file.
    async fn back_up(&mut self, file: String) -> Result<()> {
        if Path::new(&file).exists() {
            return Err(Error::advised(
                format!("{file} exists"),
                "choose another name, or delete it first",
            ));
        }
        let (addresses, access) = self.connection.servers();
        let database = self.connection.database().to_owned();
        export::to_sqlite_file(Servers { addresses, access }, database, file.into()).await
    }

    fn show(&mut self) -> Result<()> {
        let staleness = self.connection.staleness();
        let text = format!(
            "  database: {}\n{:>10}: {}\n     stale: {}\n    output: {}\n{}",
            self.connection.database(),
            if staleness.is_none() {
                "leader"
            } else {
                "server"
            },
            self.connection.server(),
            staleness::show(staleness),
            self.output.name(),
            self.settings.show(self.output.terminal_columns()),
        );
        self.output.print(&text)
    }

    /// Prints a report in the current output mode.
    fn print_report(&mut self, report: &crate::report::Report) -> Result<()> {
        let format = self.settings.format(self.output.terminal_columns());
        let written = report.write(&format, self.output.writer());
        written.map_err(|source| self.output.error(source))
    }

    fn refuse_in_transaction(&self) -> Result<()> {
        match self.connection.in_transaction() {
            true => Err(Error::advised(
                "a transaction is open",
                "COMMIT or ROLLBACK it first",
            )),
            false => Ok(()),
        }
    }
}

/// Opens the output file. No name, or sqlite3's names `stdout` and `-`, select standard output.
fn open_output(file: Option<&str>) -> Result<Output> {
    match file {
        None | Some("stdout" | "-") => Ok(Output::standard()),
        Some(path) => Output::file(path),
    }
}
