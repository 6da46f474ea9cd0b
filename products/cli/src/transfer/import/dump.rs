//! Import of an SQL dump. All of it runs in one transaction, whatever transactions the dump has itself.

mod bound_rows;
mod omissions;
mod script;

use std::time::Instant;

use ferrolite_client::{Client, Error as ClientError, Transaction};
use ferrolite_sql_text::collations;

use self::omissions::{Omissions, Target};
use self::script::{Script, located};
use super::{ImportArgs, already_exists};
use crate::error::{Error, Result};
use crate::input::Input;
use crate::progress;
use crate::shell::batch_inserts::{BatchTransaction, InsertBatch, UNDO};
use crate::shell::dump::read_entries;
use crate::sql::dump::Entry;
use crate::sql::dump::HEADER_PRAGMAS;
use crate::sql::lexer::Scanner;
use crate::sql::virtual_table::VirtualTable;
use crate::sql::{Statement, classify, literal};
use crate::transfer::{rate, warn};

/// The amount of SQL between two updates of the progress bar.
const PROGRESS_BYTES: usize = 64 << 10;

/// Loads a dump. Returns a summary of the size and rate.
pub(super) async fn load(
    client: &Client,
    input: &Input,
    database: &str,
    args: &ImportArgs,
) -> Result<String> {
    let (name, started) = (input.name(), Instant::now());
    // The server checks a replacement of these databases only if it is an SQLite file.
    if ferrolite_client::users::is_internal(database) {
        return Err(Error::input(format!(
            "{database} is a system database, and can only be imported from an SQLite file"
        )));
    }
    let failed = || Error::client(format!("cannot import {name} into {database}"));
    let mut session = client
        .with_database(database)
        .session()
        .await
        .map_err(failed())?;
    session
        .execute("PRAGMA foreign_keys=OFF", ())
        .await
        .map_err(failed())?;
    let mut transaction = session.transaction().await.map_err(failed())?;
    let existing = read_entries(&mut transaction, "1").await?;
    let drops = drop_statements(&existing);
    if args.replace {
        let resets = HEADER_PRAGMAS.map(|name| format!("PRAGMA {name}=0"));
        for sql in drops.iter().chain(&resets) {
            execute(&mut transaction, sql).await.map_err(failed())?;
        }
    } else if !drops.is_empty() && !args.append {
        return Err(already_exists(database, ", or add to it with --append"));
    }
    let run = Run {
        name,
        transaction: &mut transaction,
        batch: InsertBatch::default(),
        omissions: Omissions::new(&args.without),
        postponed: Vec::new(),
        conversions: Vec::new(),
    };
    let warnings = run.all(input, args).await.map_err(|error| Error::Pointed {
        source: Box::new(error),
        pointer: "  nothing was imported".to_owned(),
    })?;
    transaction.commit().await.map_err(failed())?;
    let broken = client.with_database(database).check_triggers().await;
    warnings.iter().chain(&broken).for_each(|it| warn(it));
    Ok(rate(input.bytes(), started.elapsed()))
}

/// Returns the statements that empty a database. A virtual table drops its own shadow tables.
fn drop_statements(entries: &[Entry]) -> Vec<String> {
    let virtual_tables = entries
        .iter()
        .filter(|it| it.sql.as_deref().and_then(VirtualTable::parse).is_some());
    let others = entries
        .iter()
        .rev()
        .filter(|it| it.kind == "view" || it.is_user_table());
    let statement = |it: &Entry| {
        format!(
            "DROP {} IF EXISTS {}",
            it.kind,
            literal::identifier(&it.name)
        )
    };
    virtual_tables.chain(others).map(statement).collect()
}

/// Returns the warnings that the import of an SQLite file gives for a table with this definition.
fn conversions(sql: &str) -> Vec<String> {
    let mut words = Scanner::new(sql);
    if !["create", "table"]
        .iter()
        .all(|it| words.next().is_some_and(|word| word.is(it)))
    {
        return Vec::new();
    }
    let Some(name) = words.by_ref().take_while(|it| !it.is("(")).last() else {
        return Vec::new();
    };
    let words: Vec<_> = words.collect();
    let has = |a, b| {
        words
            .windows(2)
            .any(|pair| matches!(pair, [x, y] if x.is(a) && y.is(b)))
    };
    let found = [
        has(")", "stored").then_some("its STORED columns are now computed on read"),
        has("without", "rowid")
            .then_some("WITHOUT ROWID is emulated with an index on its primary key"),
    ];
    let warning = |what| format!("converted table {}: {what}", name.value());
    found.into_iter().flatten().map(warning).collect()
}

/// Runs a statement and discards its rows.
async fn execute(transaction: &mut Transaction<'_>, sql: &str) -> ferrolite_client::Result<()> {
    if !classify(sql).returns_rows {
        return transaction.execute(sql, ()).await.map(drop);
    }
    let mut rows = transaction.query_stream(sql, ()).await?;
    while rows.next().await?.is_some() {}
    Ok(())
}

/// The execution of a dump's statements.
struct Run<'r, 't> {
    name: &'r str,
    transaction: &'r mut Transaction<'t>,
    batch: InsertBatch,
    omissions: Omissions,
    /// Writes to `sqlite_sequence` that precede the first AUTOINCREMENT table, as in Python's dumps.
    postponed: Vec<Statement>,
    conversions: Vec<String>,
}

impl Run<'_, '_> {
    /// Runs the dump, and returns the warnings.
    async fn all(mut self, input: &Input, args: &ImportArgs) -> Result<Vec<String>> {
        let mut script = Script::new(
            self.name,
            input.text_in(args.table.only_encoding())?,
            args.lossy,
        );
        let (bar, contents) = (
            progress::bytes_bar(input.bytes(), "importing"),
            input.contents(),
        );
        let mut unreported_bytes = 0;
        loop {
            let next = script.next();
            if !matches!(next, Ok(Some(_))) {
                // An error in the batch comes earlier in the file.
                self.flush().await?;
            }
            let Some(statement) = next? else { break };
            unreported_bytes += statement.text.len();
            if unreported_bytes >= PROGRESS_BYTES {
                unreported_bytes = 0;
                bar.set_position(contents.latest_position());
            }
            if self.omissions.omits(&statement) {
                continue;
            }
            let Statement { mut text, line } = statement;
            if let Some(replaced) = collations::replace(&text, &args.collation) {
                let name = self.name;
                (self.conversions).push(format!("{name} line {line}: its collations are replaced"));
                text = replaced;
            }
            for text in script.loader.adapt(&text).unwrap_or_else(|| vec![text]) {
                self.add(Statement { text, line }).await?;
            }
        }
        for shadow in &self.omissions.shadows {
            let sql = format!("DROP TABLE IF EXISTS {}", literal::identifier(shadow));
            execute(self.transaction, &sql)
                .await
                .map_err(Error::Statement)?;
        }
        let omitted = self.omissions.finish(self.name, args.skip_unsupported)?;
        Ok([omitted, self.conversions, script.warnings].concat())
    }

    async fn add(&mut self, statement: Statement) -> Result<()> {
        let other = self.batch.add(statement);
        if other.is_some() || self.batch.is_full() {
            self.flush().await?;
        }
        let Some(statement) = other else {
            return Ok(());
        };
        let creates_counters = !self.postponed.is_empty()
            && Scanner::new(&statement.text).any(|it| it.is("autoincrement"));
        self.send(statement).await?;
        if creates_counters {
            for statement in std::mem::take(&mut self.postponed) {
                self.send(statement).await?;
            }
        }
        Ok(())
    }

    /// Sends the batch. If it fails, its statements run one by one, which reveals the line.
    async fn flush(&mut self) -> Result<()> {
        let statements = self.batch.take();
        if let [first, .., last] = statements.as_slice()
            && let Some(sent) = self.send_together(&statements).await
        {
            let Err(error) = sent else {
                return Ok(());
            };
            // Without the savepoint the transaction has ended, and further statements would commit.
            if self.transaction.execute(UNDO, ()).await.is_err() {
                let place = format!("{} line {} to {}", self.name, first.line, last.line);
                // The client takes the batch's RELEASE for a possible commit.
                if error.is_outcome_unknown() {
                    let lost = std::io::Error::other("the connection to the leader was lost");
                    return Err(Error::file("cannot import", place)(lost));
                }
                return Err(Error::client(place)(error));
            }
        }
        for statement in statements {
            self.send(statement).await?;
        }
        Ok(())
    }

    /// Runs the statements of a batch in a savepoint. Returns `None` if they cannot be merged.
    async fn send_together(
        &mut self,
        statements: &[Statement],
    ) -> Option<ferrolite_client::Result<()>> {
        let savepoint = BatchTransaction::new(true);
        let alone = |sql: &str| (sql.to_owned(), Vec::new());
        let requests = match bound_rows::of(statements) {
            Some(mut inserts) => {
                inserts.insert(0, alone(savepoint.begin));
                inserts.push(alone(savepoint.end));
                inserts
            }
            None => vec![(savepoint.together(statements)?, Vec::new())],
        };
        for (sql, values) in requests {
            if let Err(error) = self.transaction.execute(&sql, values).await {
                return Some(Err(error));
            }
        }
        Some(Ok(()))
    }

    async fn send(&mut self, statement: Statement) -> Result<()> {
        let Err(error) = execute(self.transaction, &statement.text).await else {
            self.conversions.extend(conversions(&statement.text));
            return Ok(());
        };
        let line = statement.line;
        if let ClientError::Server { message, .. } = &error {
            let is_early = message.starts_with("no such table")
                && Target::of(&statement.text).is_some_and(|it| it.is("sqlite_sequence"));
            // BEGIN fails as long as the import's transaction is open.
            if (is_early || self.omissions.is_obstacle(&statement, message))
                && self.transaction.execute("BEGIN", ()).await.is_err()
            {
                self.postponed.extend(is_early.then_some(statement));
                return Ok(());
            }
        }
        Err(located(self.name, line, Error::Statement(error)))
    }
}
